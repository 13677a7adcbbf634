"""The releases of Patroni that the workshop supports, and their wheels, pinned by hash.

The simulator runs their code, and the nodes' own package is built from one. To add one: docs/contributing/locks.md.
"""

from __future__ import annotations

import hashlib
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from labhelpers.common.errors import HostError
from labhelpers.common.i18n import tr
from labhelpers.common.installation import DOWNLOADS

RELEASES = {
    "4.0.7": "f3dabbbb01d363d3f259538ad1ad47ec88b181b901832bca85cf172be33c0551",
    "4.0.8": "a045277084c4611fe405299a3e8d023d8a6f0d4bd526f74c3b10ad2ed9430faf",
    "4.0.9": "3a740c74a84b50e55af59c90eb63c1df293c3d3e652a2eafcd1f5b2d8e83aa6e",
    "4.0.10": "a4199fd03a90aad1760893233e7f691e5e46915c6e9052322deb98aad19069de",
    "4.0.11": "ab1015ceaae43dd6c266b5c0b9ee3620b1e9af4564d253db9c5f282560359502",
    "4.1.0": "c59286911f3099a66ef11e78216505100228caca2d53088b7199fe063bca0587",
    "4.1.1": "05f36d5debeb5332818f629a59c8206641cbf11478363e3fb0e16ffb27863747",
    "4.1.2": "c99d56f3ac08733c6b5c0c7dba1622c397c552a2d24b0fe750e7dd35e5bd97ab",
    "4.1.3": "5bab1d36658969ad06a4dde105b1f0b6a93b3413a2d1019850d8f27b6fa3cf7c",
    "4.1.4": "60c8d11da31e822c461480a0b38265de1b1accf9c87d82c93327a120ce92f264",
    "4.1.5": "7aad8c1539e6c51c269a8005169dd54ddc7668437b7900fa6099d7894e224c84",
    "4.1.6": "7b07f9eb19b66dfb25dab6a2d3951919ce19b313d66db997611c815c0443a343",
    "5.0.0": "89a81cbf50b0d291b4ecbc29146ed4dc0ba45a2ccdc9a849ae2c4a5fb56d5fc9",
}
"""The SHA-256 of each release's wheel, the oldest release first."""
CACHE = DOWNLOADS / "patroni"


def newest_release(series: str) -> str | None:
    """Return the newest release of a series such as ``5.0``; None if none is supported."""
    return next((release for release in reversed(RELEASES) if release.startswith(f"{series}.")), None)


def wheel(release: str) -> Path:
    """Return the verified wheel of a release. Only the first call needs a network, for ``pip download``.

    Args:
        release: A key of ``RELEASES``.

    Raises:
        HostError: The wheel is not cached, and none with the pinned hash could be downloaded and stored.
    """
    path = CACHE / f"patroni-{release}-py3-none-any.whl"
    try:
        if not path.exists() or hashlib.sha256(path.read_bytes()).hexdigest() != RELEASES[release]:
            _download(release, path)
    except subprocess.CalledProcessError as error:
        cause = next((line for line in error.stderr.splitlines() if line.startswith("ERROR: ")), error.stderr.strip())
        message = tr(
            "Patroni {release} could not be downloaded ({cause}). Check the network and pip's settings, or copy "
            "{wheel} into {directory}.",
            release=release,
            cause=cause.removeprefix("ERROR: ").partition(". ")[0],
            wheel=path.name,
            directory=CACHE,
        )
        raise HostError(message) from error
    except OSError as error:
        raise _unwritable(error) from error
    return path


def unpacked(release: str) -> Path:
    """Return a directory with the contents of a release's wheel, in which Python can cache the compiled modules.

    Raises:
        HostError: See ``wheel``.
    """
    directory = CACHE / release
    if not directory.exists():
        archive = wheel(release)
        try:
            with tempfile.TemporaryDirectory(dir=CACHE) as folder:
                shutil.unpack_archive(archive, Path(folder, release), "zip")
                Path(folder, release).rename(directory)
        except OSError as error:
            if not directory.exists():  # or else another process was faster
                raise _unwritable(error) from error
    return directory


def _unwritable(error: OSError) -> HostError:
    return HostError(tr("{file} can't be read or written: {reason}.", file=CACHE, reason=error.strerror))


def _download(release: str, path: Path) -> None:
    """Use pip, which knows the site's index, proxy and certificates, and checks the hash."""
    CACHE.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=CACHE) as folder:
        Path(folder, "pin.txt").write_text(f"patroni=={release} --hash=sha256:{RELEASES[release]}", encoding="utf-8")
        options = ["--no-deps", "--only-binary=:all:", "--no-input", "--retries=1", "--disable-pip-version-check"]
        argv = [sys.executable, "-P", "-m", "pip", "download", *options, "--requirement=pin.txt"]
        subprocess.run(
            argv, env=os.environ, cwd=folder, capture_output=True, text=True, errors="replace", check=True, umask=0o022
        )
        Path(folder, path.name).replace(path)
