"""Downloads pinned npm packages for the slides, and caches them in the Python environment."""

from __future__ import annotations

import base64
import hashlib
import io
import logging
import os
import subprocess
import tarfile
import tempfile
from dataclasses import dataclass
from http.client import HTTPException
from pathlib import Path
from urllib.request import urlopen

from labhelpers.common.environment import for_kernel
from labhelpers.common.errors import HostError
from labhelpers.common.i18n import tr
from labhelpers.common.installation import DOWNLOADS
from labhelpers.common.logs import suppress_and_log

CACHE = DOWNLOADS / "npm"
REGISTRY = "https://registry.npmjs.org"
NPM_TIMEOUT_SECONDS = 120
SOCKET_TIMEOUT_SECONDS = 15

logger = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class NpmPackage:
    """One pinned version of an npm package.

    Attributes:
        name: The package's name in the registry.
        version: The exact version.
        sha512: The archive's hash in base64, as ``npm view NAME@VERSION dist.integrity`` prints it.
    """

    name: str
    version: str
    sha512: str

    def read(self, *paths: str) -> dict[str, bytes]:
        """Read files of the package. It is downloaded unless the cache has it.

        Args:
            *paths: The files, relative to the root of the package.

        Returns:
            The content of each path.

        Raises:
            HostError: No archive with the pinned hash could be downloaded. The message has the last cause.
        """
        cached = CACHE / self._archive_name
        for source in (cached.read_bytes, self._download_with_npm, self._download):
            try:
                archive = source()
            except (OSError, HTTPException, subprocess.SubprocessError) as error:
                logger.debug("%s: %s failed: %s", cached.name, source.__name__, error)
                cause = str(getattr(error, "reason", error))
                continue
            if hashlib.sha512(archive).digest() == base64.b64decode(self.sha512):
                _store(cached, archive)
                with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
                    return {path: file.read() for path in paths if (file := tar.extractfile(f"package/{path}"))}
            logger.debug("%s: %s returned an archive with another hash", cached.name, source.__name__)
            cause = tr("the archive has another checksum")
        raise HostError(tr("{package} could not be downloaded ({cause}).", package=self.name, cause=cause))

    @property
    def _archive_name(self) -> str:
        """The name that ``npm pack`` gives to the archive, also of a scoped package."""
        return f"{self.name.removeprefix('@').replace('/', '-')}-{self.version}.tgz"

    def _download_with_npm(self) -> bytes:
        """Use npm, which knows the site's registry and its credentials."""
        options = ["--prefer-offline", "--ignore-scripts", "--fetch-retries=0"]
        argv = ["npm", "pack", *options, f"{self.name}@{self.version}"]
        with tempfile.TemporaryDirectory() as folder:
            subprocess.run(
                argv, cwd=folder, env=for_kernel(), capture_output=True, timeout=NPM_TIMEOUT_SECONDS, check=True
            )
            return Path(folder, self._archive_name).read_bytes()

    def _download(self) -> bytes:
        registry = os.environ.get("NPM_CONFIG_REGISTRY", REGISTRY).rstrip("/")
        address = f"{registry}/{self.name}/-/{self.name.rpartition('/')[2]}-{self.version}.tgz"
        with urlopen(address, timeout=SOCKET_TIMEOUT_SECONDS) as response:
            return response.read()


def _store(path: Path, archive: bytes) -> None:
    """Write the archive to the cache. A partial file is harmless, because each read checks the hash."""
    with suppress_and_log(OSError):
        if not path.exists() or path.read_bytes() != archive:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(archive)
