"""Reading and writing JSON state, with real files."""

from __future__ import annotations

import datetime
import json
import os
import shutil
import subprocess
import sys
import threading
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Literal

import pytest

from labhelpers.common import state_files
from labhelpers.common.state_files import (
    StateFileDamagedError,
    StateFileTooNewError,
    read,
    set_aside_of,
    try_read,
    write,
    write_text,
)


@dataclass(frozen=True, slots=True)
class Inner:
    seconds: float


@dataclass(frozen=True, slots=True)
class Thing:
    name: str
    kind: Literal["one", "two"]
    at: datetime.datetime
    layers: tuple[str, ...]
    inner: Inner
    count: int | None = None
    format: int = 2


THING = Thing("é", "one", datetime.datetime(2026, 12, 1, tzinfo=datetime.UTC), ("a", "b"), Inner(1.5))
WHOLE = b'{"name":"x","kind":"one","at":"2026-12-01T00:00:00Z","layers":[],"inner":{"seconds":1}}'

DAMAGE: dict[str, bytes] = {
    "truncated": WHOLE[:40],
    "empty": b"",
    "blank": b" \n",
    "null": b"null",
    "list": b"[]",
    "garbage": b"\x00\x01{{{",
    "no UTF-8": WHOLE.replace(b"x", b"\xe9"),
    "wrong type": WHOLE.replace(b'"x"', b"5"),
    "wrong choice": WHOLE.replace(b"one", b"three"),
    "wrong moment": WHOLE.replace(b"2026-12-01T00:00:00Z", b"yesterday"),
    "wrong inside": WHOLE.replace(b'"seconds":1', b'"seconds":"1"'),
    "a field too few": WHOLE.replace(b'"name":"x",', b""),
    "deep": b'{"name":' + b"[" * 100_000,
    "deep where nobody looks": WHOLE[:-1] + b',"more":' + b"[" * 1_000_000 + b"]" * 1_000_000 + b"}",
}


@pytest.fixture
def path(tmp_path: Path) -> Path:
    state_files._reported.clear()
    return tmp_path / "thing.json"


def test_byte_order_mark_of_an_editor_is_no_damage(path: Path) -> None:
    path.write_bytes(b"\xef\xbb\xbf" + WHOLE)
    assert read(path, Thing).name == "x"


def test_state_file_round_trips(path: Path) -> None:
    write(path, THING, mode=0o600)
    assert read(path, Thing) == THING == try_read(path, Thing)
    assert path.stat().st_mode & 0o777 == 0o600
    assert json.loads(path.read_text(encoding="utf-8"))["name"] == "é"
    assert [file.name for file in path.parent.iterdir()] == ["thing.json"]


def test_unknown_fields_in_a_state_file_are_ignored(path: Path) -> None:
    path.write_bytes(WHOLE[:-1] + b',"added_later":{"x":[1]}}')
    assert read(path, Thing).name == "x"


@pytest.mark.parametrize("damage", DAMAGE)
def test_damaged_file_is_renamed_reported_once_and_read_as_none(
    damage: str, path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    path.write_bytes(DAMAGE[damage])
    assert try_read(path, Thing) is None
    [aside] = set_aside_of(path)
    assert aside.read_bytes() == DAMAGE[damage] and not path.exists()
    stderr = capfd.readouterr().err
    assert stderr.count(str(path)) == 1 and aside.name in stderr and stderr.count("\n") == 1
    assert try_read(path, Thing) is None
    assert capfd.readouterr().err == ""


def test_read_only_access_does_not_rename_a_damaged_file(path: Path) -> None:
    path.write_bytes(b"[]")
    with pytest.raises(StateFileDamagedError) as error_info:
        read(path, Thing)
    assert path.exists() and str(path) in str(error_info.value)


def test_links_pipes_and_directories_are_neither_followed_nor_waited_for(path: Path, tmp_path: Path) -> None:
    target = tmp_path / "target"
    target.write_bytes(WHOLE)
    makers = {
        "link": lambda: path.symlink_to(target),
        "link to nothing": lambda: path.symlink_to(tmp_path / "nothing"),
        "pipe": lambda: os.mkfifo(path),
        "directory": path.mkdir,
    }
    for number, make in enumerate(makers.values(), 1):
        make()
        reader = threading.Thread(target=try_read, args=(path, Thing), daemon=True)
        reader.start()
        reader.join(5)
        assert not reader.is_alive()
        assert not path.is_symlink() and not path.exists() and len(set_aside_of(path)) == number
    assert target.read_bytes() == WHOLE


def test_oversized_state_file_counts_as_damaged(path: Path) -> None:
    path.write_bytes(WHOLE + b" " * 100)
    assert read(path, Thing, largest=len(WHOLE) + 100).name == "x"
    with pytest.raises(StateFileDamagedError):
        read(path, Thing, largest=len(WHOLE) + 99)


def test_an_endless_file_is_read_up_to_the_bound_only(path: Path) -> None:
    with path.open("wb") as file:
        file.truncate(1 << 40)  # a hole: no byte of it is on the disk
    assert try_read(path, Thing) is None


def test_state_file_of_a_later_version_is_left_unchanged(path: Path) -> None:
    for later in (b'{"format":3,"name":["now a list"]}', b'{"format":3,"name":"still a name"}'):
        path.write_bytes(later)
        for use in (lambda: read(path, Thing), lambda: try_read(path, Thing), lambda: write(path, THING)):
            with pytest.raises(StateFileTooNewError, match="format 3"):
                use()
        assert path.read_bytes() == later
    path.write_bytes(b'{"format":2,"name":["never a list"]}')
    assert try_read(path, Thing) is None
    assert not path.exists()


def test_damaged_copies_are_not_overwritten_and_are_limited_in_number(path: Path) -> None:
    for number in range(8):
        path.write_text(f"[{number}]")
        assert try_read(path, Thing) is None
    contents = {file.read_text() for file in set_aside_of(path)}
    assert len(contents) == state_files.SET_ASIDE_KEPT and "[7]" in contents


def test_a_file_that_somebody_repaired_meanwhile_is_not_set_aside(path: Path) -> None:
    path.write_text("[]")
    with pytest.raises(StateFileDamagedError) as error_info:
        read(path, Thing)
    write(path, THING)
    assert state_files.set_aside(error_info.value).aside is None
    assert read(path, Thing) == THING


@pytest.mark.root  # who gives up the privileges for this
def test_damaged_file_is_only_reported_without_permission_to_rename(
    path: Path, tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    path.write_text("[]")
    tmp_path.chmod(0o755)
    child = os.fork()
    if child == 0:
        os.chdir(tmp_path)  # the directories above are closed to others
        os.setgid(65534)
        os.setuid(65534)
        os._exit(0 if [try_read(Path(path.name), Thing) for _ in range(2)] == [None, None] else 1)
    assert os.waitpid(child, 0)[1] == 0
    assert capfd.readouterr().err.count("thing.json") == 1 and path.exists()


def test_failed_write_keeps_the_old_file_and_leaves_no_temporary_file(path: Path) -> None:
    write(path, THING)
    with pytest.raises(TypeError):
        write(path, replace(THING, name=object()))
    path.parent.joinpath("full").mkdir()
    with pytest.raises(OSError):
        write_text(path.parent / "full", "x")  # a directory can't be replaced by a file
    assert read(path, Thing) == THING
    assert sorted(file.name for file in path.parent.iterdir()) == ["full", "thing.json"]


@pytest.mark.slow
def test_the_new_file_is_private_from_its_first_byte(path: Path) -> None:
    strace = shutil.which("strace")
    if strace is None:
        pytest.skip("no strace here")
    writing = "import sys; from pathlib import Path; from labhelpers.common.state_files import write\n"
    writing += "write(Path(sys.argv[1]), {}, mode=0o600)"
    process = subprocess.run(
        [strace, "-f", "-e", "trace=openat,fchmod,fsync,rename", sys.executable, "-c", writing, str(path)],
        capture_output=True,
        text=True,
        check=True,
    )
    calls = [
        line for line in process.stderr.splitlines() if "thing.json" in line or "fsync" in line or "fchmod" in line
    ]
    kinds = [call.partition("(")[0].split()[-1] for call in calls]
    assert kinds == ["openat", "fchmod", "fsync", "rename", "fsync"]
    assert "0600" in calls[0]


def test_concurrent_writers_do_not_corrupt_the_file(path: Path) -> None:
    texts = [json.dumps([number] * 50_000) for number in range(4)]

    def over_and_over(text: str) -> None:
        for _ in range(10):
            write_text(path, text)

    threads = [threading.Thread(target=over_and_over, args=(text,)) for text in texts]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert path.read_text() in texts
    assert [file.name for file in path.parent.iterdir()] == ["thing.json"]


def test_state_files_are_readable_without_msgspec(path: Path) -> None:
    path.write_text('{"kind": "named"}')
    blocking_code = (
        "import sys; sys.modules['msgspec'] = None\nfrom pathlib import Path\n"
        "from labhelpers.common.state_files import try_read\nprint(try_read(Path(sys.argv[1]), dict))"
    )
    run = subprocess.run([sys.executable, "-c", blocking_code, str(path)], capture_output=True, text=True, check=False)
    assert run.stdout == "{'kind': 'named'}\n", run.stderr


def test_state_files_module_imports_quickly() -> None:
    process = subprocess.run(
        [sys.executable, "-c", "import sys, labhelpers.common.state_files; print('msgspec' in sys.modules)"],
        capture_output=True,
        text=True,
        check=True,
    )
    assert process.stdout == "False\n"
