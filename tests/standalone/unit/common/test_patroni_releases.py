"""The pinned wheels of Patroni: real pip takes them from a folder that stands in for the index."""

from __future__ import annotations

import hashlib
import os
import zipfile

import pytest

from labhelpers.common.errors import HostError
from labhelpers.common.patroni import releases

NAME = "patroni-9.0.0-py3-none-any.whl"


@pytest.fixture
def published(tmp_path, monkeypatch):
    """The wheel of a made-up release, which is pinned, and is all that pip can find."""
    path = tmp_path / NAME
    with zipfile.ZipFile(path, "w") as archive:
        archive.writestr("patroni-9.0.0.dist-info/METADATA", "Metadata-Version: 2.1\nName: patroni\nVersion: 9.0.0\n")
        archive.writestr("patroni-9.0.0.dist-info/WHEEL", "Wheel-Version: 1.0\nTag: py3-none-any\n")
    monkeypatch.setitem(releases.RELEASES, "9.0.0", hashlib.sha256(path.read_bytes()).hexdigest())
    monkeypatch.setattr(releases, "CACHE", tmp_path / "cache")
    for name, value in {"PIP_NO_INDEX": "1", "PIP_FIND_LINKS": str(tmp_path), "PIP_CONFIG_FILE": os.devnull}.items():
        monkeypatch.setenv(name, value)
    return path


def test_newest_release_is_found_by_number():
    assert [releases.newest_release(series) for series in ("4.0", "5.0", "3.3")] == ["4.0.11", "5.0.0", None]


@pytest.mark.slow
def test_damaged_wheel_is_downloaded_again_and_then_needs_no_index(published):
    content = published.read_bytes()
    releases.CACHE.mkdir()
    (releases.CACHE / NAME).write_bytes(b"truncated")
    assert releases.wheel("9.0.0").read_bytes() == content
    published.unlink()
    assert releases.wheel("9.0.0").read_bytes() == content


@pytest.mark.slow
def test_wheel_with_another_hash_is_refused(published):
    with zipfile.ZipFile(published, "a") as archive:
        archive.writestr("patroni/__init__.py", "")
    with pytest.raises(HostError, match=r"Patroni 9\.0\.0 could not be downloaded \(.*HASHES"):
        releases.wheel("9.0.0")
    assert not list(releases.CACHE.iterdir())
