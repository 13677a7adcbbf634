"""Builds the disks of a new generation. It changes nothing that is in use, so it may fail or be killed at any time."""

from __future__ import annotations

import hashlib
import io
import os
from pathlib import Path
from typing import Any, TypedDict

from labhelpers.common.i18n import tr
from labhelpers.common.state_files import write_text
from labhelpers.lifecycle.snapshots.disks.hardlinks import keep_together
from labhelpers.lifecycle.snapshots.disks.merge import merge
from labhelpers.lifecycle.snapshots.disks.nofollow import is_directory
from labhelpers.lifecycle.snapshots.disks.overlay import shown
from labhelpers.lifecycle.snapshots.errors import DiskError
from labhelpers.lifecycle.snapshots.records import ID, are_secrets

AUTHORIZED = "root/.ssh/authorized_keys"

HOST_KEY = "etc/ssh/ssh_host_ed25519_key"


class Order(TypedDict):
    """The generation to build, from the save ``name``."""

    lab_dir: str
    generation: str
    name: str
    layers: list[str]
    secrets: dict[str, str]
    image_root: str
    id_base: int
    nodes: dict[str, str]
    """The address of each."""
    merge: bool
    """Whether to make one layer of all."""
    new_layers: dict[str, str]
    """For the layer of a new save, the generation whose disks it is."""


def build(order: Order) -> dict[str, Any]:
    """Give each node an empty disk above the layers. Raises :class:`DiskError` and ``OSError``."""
    lab = Path(order["lab_dir"])
    generation, disks = lab / "generations" / order["generation"], lab / "saves" / "disks" / order["generation"]
    os.umask(0o022)
    (lab / "saves" / "layers").mkdir(exist_ok=True)
    for layer, saved in order["new_layers"].items():
        (lab / "saves" / "layers" / layer).symlink_to(f"../disks/{saved}")
    layers = _checked_layers(order)
    _take_over_keys(order, layers, generation / "keys")
    for node in order["nodes"]:
        upper = disks / node
        upper.mkdir(parents=True)
        if layers:
            keep_together(layers[0] / node, upper)
        for name, (content, mode) in _own_files(order, node, [layer / node for layer in layers]).items():
            _write_own_file(order, upper, name, content, mode)
        _give_to_node(order, upper, 0o755)
    listed = [*(_merged(order, layers) if order["merge"] else layers), order["image_root"]]
    write_text(generation / "layers", "".join(f"{layer}\n" for layer in listed))
    owner = lab.stat()  # root may be working on a person's lab
    for path in (generation, *generation.rglob("*")):
        os.chown(path, owner.st_uid, owner.st_gid, follow_symlinks=False)
    return {}


def _checked_layers(order: Order) -> list[Path]:
    if not all(map(ID.fullmatch, order["layers"])) or not are_secrets(order["secrets"]):
        raise DiskError(
            tr(
                "The record of {name!r} is damaged: it contains unexpected names or secrets. Nothing was changed.",
                name=order["name"],
            )
        )
    layers = [Path(order["lab_dir"], "saves", "layers", layer) for layer in order["layers"]]
    for layer in layers:
        if not all(is_directory(layer / node) for node in order["nodes"]):
            raise DiskError(
                tr("The snapshot's layer {layer} is missing, so the snapshot can't be used.", layer=layer.name)
            )
    return layers


def _merged(order: Order, layers: list[Path]) -> list[Path]:
    """One layer that shows the same. If a node has made too deep directories for that, they stay as they are."""
    into = layers[0].with_name(order["generation"])
    into.mkdir()
    try:
        for node in order["nodes"]:
            merge([layer / node for layer in layers], Path(order["image_root"]), into / node)
    except (OSError, RecursionError):
        return layers
    return [into]


def _own_files(order: Order, node: str, layers: list[Path]) -> dict[str, tuple[bytes, int]]:
    """Files this node needs on top of its layers: all identity files when fresh; key and resolver for an imported save;
    a host key if OpenSSH can't use theirs. Raises ``OSError`` if the lab itself lacks one of these."""
    lab = Path(order["lab_dir"])
    key = (lab / "keys" / "id_ed25519.pub").read_bytes()
    if not order["layers"]:
        serial = (lab / "serial").read_bytes().strip()
        machine = hashlib.md5(f"{lab.name}/{node}/".encode() + serial).hexdigest()
        return {
            "etc/hostname": (f"{node}\n".encode(), 0o644),
            "etc/hosts": ((lab / "hosts").read_bytes(), 0o644),
            "etc/resolv.conf": ((lab / "resolv.conf").read_bytes(), 0o644),
            "etc/machine-id": (f"{machine}\n".encode(), 0o644),
            AUTHORIZED: (key, 0o600),
            **own_host_key(lab, node),
        }
    found = shown(layers, HOST_KEY)
    unusable = found is not None and key_of(lab / "keys", node, found) is None
    own = own_host_key(lab, node) if unusable else {}
    written = shown(layers, AUTHORIZED) or b""
    words = key.split()
    if len(words) > 1 and words[1] in written:
        return own
    kept = written if written.endswith(b"\n") or not written else written + b"\n"
    resolver = (lab / "resolv.conf").read_bytes()
    return {AUTHORIZED: (kept + key, 0o600), "etc/resolv.conf": (resolver, 0o644), **own}


def _write_own_file(order: Order, upper: Path, name: str, content: bytes, mode: int) -> None:
    """Write a file and the directories above it, owned by the node's root, in a tree that no node has used yet."""
    path = upper / name
    for parent in reversed(path.relative_to(upper).parents[:-1]):
        if not (upper / parent).is_dir():
            (upper / parent).mkdir()
            _give_to_node(order, upper / parent, 0o700 if parent.parts[0] == "root" else 0o755)
    path.write_bytes(content)
    _give_to_node(order, path, mode)


def _give_to_node(order: Order, path: Path, mode: int) -> None:
    os.chown(path, order["id_base"], order["id_base"])
    path.chmod(mode)


def _take_over_keys(order: Order, layers: list[Path], keys: Path) -> None:
    """Take over the host keys and secrets of an imported save, by which the lab knows its nodes and its database.

    A key that OpenSSH can't use is ignored, and the known one stays.
    """
    known_hosts = ""
    for node, address in order["nodes"].items():
        found = shown([layer / node for layer in layers], HOST_KEY)
        public = key_of(keys, node, found)
        if found and public and found != (keys / "host" / node).read_bytes():
            write_text(keys / "host" / node, found, mode=0o600)
            write_text(keys / "host" / f"{node}.pub", f"{public}\n")
        if not (known := key_of(keys, node, None)):
            raise DiskError(
                tr(
                    "The lab's own SSH host key of {node} is damaged: {lab}/keys/host/{node}. Nothing was changed.",
                    node=node,
                    lab=order["lab_dir"],
                )
            )
        known_hosts += f"{node},{address} {known}\n"
    write_text(keys / "known_hosts", known_hosts)
    for name, secret in order["secrets"].items():
        write_text(keys / f"{name}.secret", secret, mode=0o600)


def own_host_key(lab: Path, node: str) -> dict[str, tuple[bytes, int]]:
    """The key that the lab created for the node, and its public key."""
    ours = lab / "keys" / "host" / node
    return {
        HOST_KEY: (ours.read_bytes(), 0o600),
        f"{HOST_KEY}.pub": (f"{key_of(lab / 'keys', node, None)}\n".encode(), 0o644),
    }


def key_of(keys: Path, node: str, found: bytes | None) -> str | None:
    """The public key of the node whose disk has the private key ``found``, or of the lab's own if it has none.

    None if OpenSSH can't use that private key.
    """
    ours, twin = keys / "host" / node, keys / "host" / f"{node}.pub"
    if found is None or found == ours.read_bytes():
        written = twin.read_text(errors="replace") if twin.exists() else ""
        return " ".join(written.split()[:2]) if _is_public_key(written) else public_key(ours.read_bytes())
    return public_key(found)


def public_key(private: bytes) -> str | None:
    """``ssh-ed25519 AAAA…``, the public key of this private key; None if OpenSSH can't use it.

    The separate file with the public key is ignored, as sshd does.
    """
    import paramiko  # imported here because it is only needed for keys that are not the lab's own

    try:
        key = paramiko.Ed25519Key.from_private_key(io.StringIO(private.decode("ascii")))
    except Exception:  # a parser may raise anything for a stranger's data
        return None
    return f"{key.get_name()} {key.get_base64()}"


def _is_public_key(text: str) -> bool:
    words = text.split()
    return len(words) >= 2 and words[0].startswith("ssh-") and words[1].startswith("AAAA")
