"""An imported file is checked twice: its names before root unpacks it, and then the files on the disk."""

from __future__ import annotations

import gzip
import io
import json
import os
import subprocess
import tarfile
from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import asdict, replace
from pathlib import Path
from typing import Any

import pytest

from labhelpers.common.paths import LabPaths
from labhelpers.lab.nodes.host_root_commands import as_root
from labhelpers.lifecycle.snapshots import export_import
from labhelpers.lifecycle.snapshots.disks import DiskError, validate_imported_snapshot
from labhelpers.lifecycle.snapshots.disks.shift_uids import CAPABILITY, CAPABILITY_ROOT
from labhelpers.lifecycle.snapshots.errors import BadArchiveError
from labhelpers.lifecycle.snapshots.export_import import ATTRIBUTES, judge, record_in
from tests.unit.test_snapshots_records import SNAPSHOT

BASE = 1048576
ROOM = 1 << 30
EXPECTED = {"layers": list(SNAPSHOT.layers), "nodes": list(SNAPSHOT.nodes), "base": BASE}
LAYER = "layers/11111111/e1"


def entry(name: str, kind: bytes = tarfile.REGTYPE, uid: int = BASE, **more: object) -> tarfile.TarInfo:
    info = tarfile.TarInfo(name)
    info.type, info.uid, info.gid = kind, uid, uid
    for key, value in more.items():
        setattr(info, key, value)
    return info


def pack(path: Path, *entries: tarfile.TarInfo, first: str = "save.json", record: str | None = None) -> Path:
    text = (record if record is not None else json.dumps(asdict(SNAPSHOT))).encode()
    with tarfile.open(path, "w:gz", format=tarfile.PAX_FORMAT) as archive:
        head = tarfile.TarInfo(first)
        head.size = len(text)
        archive.addfile(head, io.BytesIO(text))
        for member in entries:
            # The header alone, whatever size it claims. Since Python 3.13, addfile refuses to write that.
            header = member.tobuf(archive.format)
            archive.fileobj.write(header)
            archive.offset += len(header)
    return path


def test_good_file_is_read(tmp_path: Path) -> None:
    file = pack(
        tmp_path / "x",
        entry("layers/11111111", tarfile.DIRTYPE, uid=0),
        entry(LAYER, tarfile.DIRTYPE),
        entry(f"{LAYER}/etc", tarfile.DIRTYPE),
        entry(f"{LAYER}/etc/shadow"),
        entry(f"{LAYER}/removed", tarfile.CHRTYPE, uid=0, devmajor=0, devminor=0),
        entry(f"{LAYER}/link", tarfile.SYMTYPE, linkname="/etc/passwd"),
        entry(f"{LAYER}/attributes", pax_headers={"SCHILY.xattr.trusted.overlay.opaque": "y"}),
        renamed("/etc/apt"),
    )
    assert record_in(file) == SNAPSHOT
    assert judge(file, SNAPSHOT, ROOM) == 0
    if os.geteuid() == 0:
        unpack(file, tmp_path)


def unpack(file: Path, tmp_path: Path) -> None:
    """As :func:`labhelpers.lifecycle.snapshots.export_import.take` does it."""
    part = tmp_path / "saves" / "part"
    part.mkdir(parents=True)
    subprocess.run(["tar", *ATTRIBUTES, "-xzpf", str(file), "-C", str(part)], check=True)
    validate_imported_snapshot.judge({"lab_dir": str(tmp_path), "part": "part", **EXPECTED})


def capability(revision: int, *root: int) -> dict[str, str]:
    value = CAPABILITY.pack(revision << 24 | 1, 1 << 13, 0, 0, 0) + b"".join(map(CAPABILITY_ROOT.pack, root))
    return {"SCHILY.xattr.security.capability": value.decode("utf-8", "surrogateescape")}


@pytest.mark.skipif(os.geteuid() != 0, reason="without a lab, there is nobody to ask for a password")
def test_root_writes_to_no_file_that_another_user_puts_in_the_way(
    state: Path, tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    paths, shared_directory = LabPaths("test"), tmp_path_factory.mktemp("shared")
    for node in SNAPSHOT.nodes:
        (paths.snapshots / "layers" / "11111111" / node).mkdir(parents=True)
    victim = shared_directory / "victim"
    victim.write_text("untouched")

    def as_root_beside_an_attacker(argv: list[str], **options: Any) -> Any:
        if argv[0] == "tar":
            (shared_directory / "mine.part").unlink()
            (shared_directory / "mine.part").symlink_to(victim)
        return as_root(argv, **options)

    monkeypatch.setattr(export_import, "as_root", as_root_beside_an_attacker)
    monkeypatch.setattr(export_import, "locked", lambda *_: nullcontext())
    monkeypatch.setattr(export_import, "call", lambda *_: {"11111111": 0})
    export_import.export(replace(SNAPSHOT, layers=("11111111",)), paths, shared_directory / "mine")
    assert victim.read_text() == "untouched"


def renamed(was: str) -> tarfile.TarInfo:
    """A directory that the overlay has renamed."""
    return entry(f"{LAYER}/d", tarfile.DIRTYPE, pax_headers={"SCHILY.xattr.trusted.overlay.redirect": was})


BAD_NAMES: dict[str, Callable[[], tarfile.TarInfo]] = {
    "outside": lambda: entry("etc/passwd"),
    "dots": lambda: entry(f"{LAYER}/../../../../etc/passwd"),
    "absolute": lambda: entry("/etc/passwd"),
    "a layer that the save does not name": lambda: entry("layers/99999999/e1/x"),
    "a second record": lambda: entry("save.json"),
    "less than nothing": lambda: entry(f"{LAYER}/x", size=-512),
}
BAD_FILES: dict[str, Callable[[], tarfile.TarInfo]] = {
    "a node that the save does not name": lambda: entry("layers/11111111/other/x"),
    "a disk": lambda: entry(f"{LAYER}/disk", tarfile.BLKTYPE, devmajor=8, devminor=0),
    "memory": lambda: entry(f"{LAYER}/mem", tarfile.CHRTYPE, devmajor=1, devminor=1),
    "this machine's root": lambda: entry(f"{LAYER}/shell", uid=0),
    "another user": lambda: entry(f"{LAYER}/x", uid=1000),
    "an attribute": lambda: entry(f"{LAYER}/x", pax_headers={"SCHILY.xattr.security.selinux": "x"}),
    "a directory of this machine's": lambda: renamed("../../../etc"),
    "a path that leads out of the layers": lambda: renamed("/../../etc"),
    "another file's data": lambda: entry(f"{LAYER}/x", pax_headers={"SCHILY.xattr.trusted.overlay.metacopy": "x"}),
    "a capability on this machine": lambda: entry(f"{LAYER}/x", pax_headers=capability(2)),
    "another root's capability": lambda: entry(f"{LAYER}/x", pax_headers=capability(3, BASE + 1)),
    "a node that is a link": lambda: entry("layers/11111111/pg-1", tarfile.SYMTYPE, linkname="/etc"),
}


@pytest.mark.parametrize("what", BAD_NAMES)
def test_file_that_names_anything_else_is_not_unpacked(tmp_path: Path, what: str) -> None:
    with pytest.raises(BadArchiveError):
        judge(pack(tmp_path / "x", BAD_NAMES[what]()), SNAPSHOT, ROOM)


def test_invalid_header_does_not_hide_the_members_after_it(tmp_path: Path) -> None:
    content = gzip.decompress(pack(tmp_path / "x", entry(f"{LAYER}/x"), entry("outside")).read_bytes())
    (tmp_path / "x").write_bytes(gzip.compress(content.replace(f"{LAYER}/x".encode(), f"{LAYER}/y".encode())))
    with pytest.raises(BadArchiveError, match="bad checksum"):
        judge(tmp_path / "x", SNAPSHOT, ROOM)


@pytest.mark.skipif(os.geteuid() != 0, reason="owners, devices and attributes are given by root")
@pytest.mark.parametrize("what", BAD_FILES)
def test_what_no_node_could_have_written_is_refused(tmp_path: Path, what: str) -> None:
    file = pack(tmp_path / "x", entry(LAYER, tarfile.DIRTYPE), BAD_FILES[what]())
    with pytest.raises(DiskError):
        unpack(file, tmp_path)


@pytest.mark.skipif(os.geteuid() != 0, reason="attributes are given by root")
def test_capability_of_the_nodes_own_root_is_taken(tmp_path: Path) -> None:
    ping = entry(f"{LAYER}/ping", pax_headers=capability(3, BASE))
    unpack(pack(tmp_path / "x", entry(LAYER, tarfile.DIRTYPE), ping), tmp_path)


@pytest.mark.skipif(os.geteuid() != 0, reason="owners are given by root")
def test_link_to_a_file_of_this_machine_is_refused(tmp_path: Path) -> None:
    """The file is refused however it got there."""
    (tmp_path / "shadow").touch()
    os.chown(tmp_path / "shadow", BASE, BASE)
    (tmp_path / "saves/part" / LAYER).mkdir(parents=True)
    os.chown(tmp_path / "saves/part" / LAYER, BASE, BASE)
    os.link(tmp_path / "shadow", tmp_path / "saves/part" / LAYER / "shadow")
    with pytest.raises(DiskError, match="shadow"):
        validate_imported_snapshot.judge({"lab_dir": str(tmp_path), "part": "part", **EXPECTED})


def test_file_that_unpacks_to_more_than_there_is_room_is_not_read_to_its_end(tmp_path: Path) -> None:
    file = pack(tmp_path / "x", entry(f"{LAYER}/zeros", size=1 << 50))
    assert judge(file, SNAPSHOT, ROOM) == 1 << 50


def test_file_with_holes_needs_no_room_for_them(tmp_path: Path) -> None:
    """``truncate -s 1T`` in a node: packing the zeros would block the lab for hours."""
    node = tmp_path / "layers/11111111/e1"
    node.mkdir(parents=True)
    with (node / "holes").open("wb") as file:
        file.truncate(1 << 40)
    (tmp_path / "save.json").write_text(json.dumps(asdict(SNAPSHOT)))
    tar = ["tar", *ATTRIBUTES, "--sparse", "--format=posix", "-C", str(tmp_path), "-czf", str(tmp_path / "x")]
    subprocess.run([*tar, "save.json", "layers/11111111"], check=True, timeout=30)
    assert judge(tmp_path / "x", SNAPSHOT, ROOM) < 4096


def test_header_that_would_fill_the_memory_is_not_read(tmp_path: Path) -> None:
    head = entry("x", tarfile.XHDTYPE, size=1 << 40).tobuf(tarfile.GNU_FORMAT)
    (tmp_path / "x").write_bytes(gzip.compress(head + b"0" * 512))
    with pytest.raises(BadArchiveError, match="MB"):
        record_in(tmp_path / "x")


ODD: list[dict[str, object]] = [
    {"layers": ["../../etc"]},
    {"expected": []},
    {"id_base": 0},
    {"id_base": "x"},
    {"secrets": {"../../x": "s"}},
    {"secrets": None},
    {"created_at": 5},
    {"expected": {"etcd": True, "replicas": 1, "first": "none-1"}},
    {"name": 7},
]


@pytest.mark.parametrize("record", ["", "{}", "[]", *(json.dumps({**asdict(SNAPSHOT), **odd}) for odd in ODD)])
def test_file_with_a_bad_record_is_refused(tmp_path: Path, record: str) -> None:
    with pytest.raises(BadArchiveError):
        record_in(pack(tmp_path / "x", record=record))


def test_file_that_begins_otherwise_is_refused(tmp_path: Path) -> None:
    with pytest.raises(BadArchiveError):
        record_in(pack(tmp_path / "x", first="other.json"))


@pytest.mark.parametrize("content", [b"", b"hello", b"\x1f\x8b\x08\0\0\0\0\0\0\3"])
def test_what_is_no_archive_is_refused(tmp_path: Path, content: bytes) -> None:
    file = tmp_path / "x"
    file.write_bytes(content)
    with pytest.raises(BadArchiveError):
        record_in(file)


def test_cut_off_file_is_refused(tmp_path: Path) -> None:
    whole = pack(tmp_path / "x", *(entry(f"{LAYER}/{n}") for n in range(200))).read_bytes()
    file = tmp_path / "y"
    file.write_bytes(whole[: len(whole) // 2])
    with pytest.raises(BadArchiveError):
        judge(file, SNAPSHOT, ROOM)
