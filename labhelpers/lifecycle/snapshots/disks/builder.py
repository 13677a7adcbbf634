"""Builds the disks of a new generation. It changes nothing that is in use, so it may fail or be killed at any time."""

from __future__ import annotations

import hashlib
import io
import os
from pathlib import Path
from typing import Any, TypedDict

from labhelpers.common.i18n import tr
from labhelpers.common.state_files import write_text
from labhelpers.lifecycle.snapshots.disks.layers import keep_together, merge
from labhelpers.lifecycle.snapshots.disks.overlay import shown
from labhelpers.lifecycle.snapshots.disks.safe_files import is_directory
from labhelpers.lifecycle.snapshots.errors import DiskError
from labhelpers.lifecycle.snapshots.records import ID, are_secrets

AUTHORIZED = "root/.ssh/authorized_keys"

HOST_KEY = "etc/ssh/ssh_host_ed25519_key"


class Order(TypedDict):
    """The description of the generation to build.

    Attributes:
        lab_dir: The lab's directory.
        generation: The new generation's id.
        name: The name of the snapshot at which it begins.
        layers: That snapshot's layers, the uppermost first.
        secrets: That snapshot's secrets, by name.
        image_root: The root directory of the image below the layers.
        id_base: The id of the nodes' root user on this machine.
        nodes: The address of each node, by name.
        merge: Whether to merge all layers into one.
        new_layers: For the layer of a new snapshot, the id of the generation whose disks become that layer.
    """

    lab_dir: str
    generation: str
    name: str
    layers: list[str]
    secrets: dict[str, str]
    image_root: str
    id_base: int
    nodes: dict[str, str]
    merge: bool
    new_layers: dict[str, str]


def build(order: Order) -> dict[str, Any]:
    """Give each node an empty disk above the layers.

    Args:
        order: The generation to build.

    Returns:
        An empty dict.

    Raises:
        DiskError: The record or a host key is damaged, a layer is missing, or hard links could not be copied.
        OSError: A file could not be read or written.
    """
    lab = Path(order["lab_dir"])
    generation, disks = lab / "generations" / order["generation"], lab / "snapshots" / "disks" / order["generation"]
    os.umask(0o022)
    (lab / "snapshots" / "layers").mkdir(exist_ok=True)
    for layer, kept_generation in order["new_layers"].items():
        (lab / "snapshots" / "layers" / layer).symlink_to(f"../disks/{kept_generation}")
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
    lower_directories = [*(_merged(order, layers) if order["merge"] else layers), order["image_root"]]
    write_text(generation / "layers", "".join(f"{layer}\n" for layer in lower_directories))
    owner = lab.stat()  # root may be working on a person's lab
    for path in (generation, *generation.rglob("*")):
        os.chown(path, owner.st_uid, owner.st_gid, follow_symlinks=False)
    return {}


def _checked_layers(order: Order) -> list[Path]:
    if not all(map(ID.fullmatch, order["layers"])) or not are_secrets(order["secrets"]):
        message = tr(
            "The metadata of the snapshot {name!r} is damaged: it contains unexpected names or secrets. Nothing was "
            "changed.",
            name=order["name"],
        )
        raise DiskError(message)
    layers = [Path(order["lab_dir"], "snapshots", "layers", layer) for layer in order["layers"]]
    for layer in layers:
        if not all(is_directory(layer / node) for node in order["nodes"]):
            message = tr("The snapshot's layer {layer} is missing, so the snapshot can't be used.", layer=layer.name)
            raise DiskError(message)
    return layers


def _merged(order: Order, layers: list[Path]) -> list[Path]:
    """Return one layer with the same content, or the given layers if a node's directories are too deep to merge."""
    target = layers[0].with_name(order["generation"])
    target.mkdir()
    try:
        for node in order["nodes"]:
            merge([layer / node for layer in layers], Path(order["image_root"]), target / node)
    except (OSError, RecursionError):
        return layers
    return [target]


def _own_files(order: Order, node: str, layers: list[Path]) -> dict[str, tuple[bytes, int]]:
    """Return the files that a node needs on top of its layers, each with its content and mode.

    These are all identity files when fresh; key and resolver for a snapshot from before the lab was built again; a host
    key if OpenSSH can't use the one in the layers. An ``OSError`` means that the lab itself lacks one of these.
    """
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
    private_key = shown(layers, HOST_KEY)
    is_unusable = private_key is not None and key_of(lab / "keys", node, private_key) is None
    host_key_files = own_host_key(lab, node) if is_unusable else {}
    authorized_keys = shown(layers, AUTHORIZED) or b""
    words = key.split()
    if len(words) > 1 and words[1] in authorized_keys:
        return host_key_files
    if authorized_keys and not authorized_keys.endswith(b"\n"):
        authorized_keys += b"\n"
    resolver = (lab / "resolv.conf").read_bytes()
    return {AUTHORIZED: (authorized_keys + key, 0o600), "etc/resolv.conf": (resolver, 0o644), **host_key_files}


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
    """Adopt the host keys and secrets of a snapshot, with which the lab reaches its nodes and PostgreSQL.

    A key that OpenSSH can't use is ignored, and the known one stays.
    """
    known_hosts = ""
    for node, address in order["nodes"].items():
        private_key = shown([layer / node for layer in layers], HOST_KEY)
        public = key_of(keys, node, private_key)
        if private_key and public and private_key != (keys / "host" / node).read_bytes():
            write_text(keys / "host" / node, private_key, mode=0o600)
            write_text(keys / "host" / f"{node}.pub", f"{public}\n")
        if not (lab_public_key := key_of(keys, node, None)):
            message = tr(
                "The lab's own SSH host key of {node} is damaged: {lab}/keys/host/{node}. Nothing was changed.",
                node=node,
                lab=order["lab_dir"],
            )
            raise DiskError(message)
        known_hosts += f"{node},{address} {lab_public_key}\n"
    write_text(keys / "known_hosts", known_hosts)
    for name, secret in order["secrets"].items():
        write_text(keys / f"{name}.secret", secret, mode=0o600)


def own_host_key(lab: Path, node: str) -> dict[str, tuple[bytes, int]]:
    """Return the files of the host key that the lab created for a node.

    Returns:
        The content and the mode of the private and the public key, by their paths on the node.
    """
    key_file = lab / "keys" / "host" / node
    public = f"{key_of(lab / 'keys', node, None)}\n".encode()
    return {HOST_KEY: (key_file.read_bytes(), 0o600), f"{HOST_KEY}.pub": (public, 0o644)}


def key_of(keys: Path, node: str, private_key: bytes | None) -> str | None:
    """Return the public host key of a node.

    Args:
        private_key: The private key on the node's disk; None to use the lab's own for that node.

    Returns:
        The key's type and base64 text; None if OpenSSH can't use the private key.
    """
    key_file, public_file = keys / "host" / node, keys / "host" / f"{node}.pub"
    if private_key is None or private_key == key_file.read_bytes():
        text = public_file.read_text(errors="replace") if public_file.exists() else ""
        return " ".join(text.split()[:2]) if _is_public_key(text) else public_key(key_file.read_bytes())
    return public_key(private_key)


def public_key(private: bytes) -> str | None:
    """Derive the public key from a private key. The separate file with the public key is ignored, as sshd does.

    Args:
        private: The content of an Ed25519 private key file; it is not trusted.

    Returns:
        ``ssh-ed25519 AAAA…``, or None if OpenSSH can't use the key.
    """
    import paramiko  # imported here because it is only needed for keys that are not the lab's own

    try:
        key = paramiko.Ed25519Key.from_private_key(io.StringIO(private.decode("ascii")))
    except Exception:  # a parser may raise anything for a file that a node has written
        return None
    return f"{key.get_name()} {key.get_base64()}"


def _is_public_key(text: str) -> bool:
    words = text.split()
    return len(words) >= 2 and words[0].startswith("ssh-") and words[1].startswith("AAAA")
