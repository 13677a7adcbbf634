"""Looks for a lab's secrets in everything that is shared: notebooks, outputs, logs, the repository."""

from __future__ import annotations

import subprocess
from collections.abc import Iterable, Mapping
from pathlib import Path

PRIVATE_LINES = slice(2, None)
"""The secret lines of an OpenSSH key's body. Line 1 is the same in all keys, and line 2 holds the public key."""
SHORTEST = 16
"""Minimum length in characters: a key's last line may be short enough to occur elsewhere by chance."""


def secrets_of(keys: Path) -> dict[str, str]:
    """Return each secret, and each secret line of a private key, by the place where it is stored."""
    secrets = {path.name: path.read_text(encoding="ascii").strip() for path in keys.rglob("*.secret")}
    for path in keys.rglob("*"):
        if not path.is_file() or "PRIVATE KEY" not in (text := path.read_text(encoding="ascii")):
            continue
        body = [line for line in text.splitlines() if not line.startswith("-----")]
        for number, line in enumerate(body[PRIVATE_LINES]):
            secrets[f"{path.relative_to(keys)}, line {number}"] = line
    return {source: value for source, value in secrets.items() if len(value) >= SHORTEST}


def leaks(secrets: Mapping[str, str], places: Iterable[Path]) -> list[str]:
    """Each file in these directories that holds a secret, and which."""
    findings = []
    for place in places:
        for path in sorted(path for path in place.rglob("*") if path.is_file()):
            content = path.read_bytes()
            findings += [f"{path}: {name}" for name, value in secrets.items() if value.encode() in content]
    return findings


def leaks_in_git(secrets: Mapping[str, str], repository: Path) -> list[str]:
    """Each tracked file that holds a secret: its name alone."""
    patterns = "".join(f"{value}\n" for value in secrets.values())
    process = subprocess.run(
        ["git", "-C", str(repository), "grep", "--fixed-strings", "--files-with-matches", "-f", "-"],
        input=patterns,
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    if process.returncode not in (0, 1):  # 1: nothing was found
        raise AssertionError(process.stderr)
    return process.stdout.splitlines()
