"""The incident journal: written before the action, atomically, by one writer at a time."""

from __future__ import annotations

import multiprocessing
import subprocess
import sys
import time
from dataclasses import replace
from pathlib import Path

import pytest

from labhelpers.common.errors import BusyError
from labhelpers.common.locks import is_locked
from labhelpers.common.processes import Owner
from labhelpers.common.state_files import set_aside_of
from labhelpers.incidents.actions import Action, Freeze, Partition
from labhelpers.incidents.actions.network import SlowLink
from labhelpers.incidents.errors import JournalUnwritableError
from labhelpers.incidents.journal import Incident, Journal, new_incident


@pytest.fixture
def journal(tmp_path: Path) -> Journal:
    return Journal(tmp_path / "journal")


def entry_for(*nodes: str, minutes: float = 5, owner: Owner | None = None) -> Incident:
    return new_incident("primary-frozen", [nodes], Freeze(nodes), minutes=minutes, owner=owner)


@pytest.mark.parametrize("act", [Freeze(("pg-1",)), Partition((("pg-1",), ("e1", "e2"))), SlowLink("pg-3", 256)])
def test_journal_entry_round_trips(journal: Journal, act: Action) -> None:
    entry = replace(entry_for("pg-1", owner=Owner.of()), act=act, fault=act.fault)
    journal.write(entry)
    assert Journal(journal.directory).entries() == [entry]


def test_removed_entry_is_gone_and_removing_it_again_changes_nothing(journal: Journal) -> None:
    entry = entry_for("pg-1")
    journal.write(entry)
    journal.remove(entry.id)
    journal.remove(entry.id)
    assert journal.entries() == []


def test_half_written_entry_is_set_aside(journal: Journal) -> None:
    journal.write(entry_for("pg-1"))
    torn = journal.directory / "dcs-lost-000000.json"
    torn.write_text('{"id": "dcs-lost-0000')
    assert [entry.kind for entry in journal.entries()] == ["primary-frozen"]
    assert [path.name.partition(".damaged-")[0] for path in set_aside_of(torn)] == [torn.name]


def test_missing_journal_directory_has_no_entries(journal: Journal) -> None:
    assert journal.entries() == [] and journal.notebooks() == []


def test_full_disk_is_reported_and_leaves_no_file(tmp_path: Path) -> None:
    """A directory in which no file can be made stands for the full disk: for root too."""
    blocked_path = tmp_path / "journal"
    blocked_path.write_text("a file where the directory should be")
    with pytest.raises(JournalUnwritableError) as caught:
        Journal(blocked_path).write(entry_for("pg-1"))
    assert "nothing was injected" in str(caught.value)


@pytest.mark.root  # to mount a tiny disk
def test_full_disk_is_reported_and_leaves_no_entry(tmp_path: Path) -> None:
    disk = tmp_path / "disk"
    disk.mkdir()
    mount_result = subprocess.run(["mount", "-t", "tmpfs", "-o", "size=16k", "tmpfs", str(disk)], check=False)
    if mount_result.returncode != 0:
        pytest.skip("this machine lets nobody mount a tmpfs")
    try:
        journal = Journal(disk / "journal")
        journal.directory.mkdir()
        with pytest.raises(OSError):
            (disk / "filler").write_bytes(b"x" * 65536)
        with pytest.raises(JournalUnwritableError):
            journal.write(entry_for("pg-1"))
        assert journal.entries() == []
    finally:
        subprocess.run(["umount", str(disk)], check=True)


def test_entry_of_an_earlier_boot_has_no_time_left() -> None:
    entry = replace(entry_for("pg-1"), boot="another")
    assert entry.remaining_seconds == 0


def test_second_concurrent_injection_is_refused_immediately(journal: Journal) -> None:
    with journal.injecting("first"):
        began = time.monotonic()
        with (
            pytest.raises(BusyError, match="Another incident is being injected at this very moment") as caught,
            journal.injecting("second"),
        ):
            pytest.fail("both inject")
        assert time.monotonic() - began < 5
    assert "first" in str(caught.value)
    with journal.injecting("third"):
        pass


def test_error_during_an_injection_propagates(journal: Journal) -> None:
    with pytest.raises(OSError, match="mine"), journal.injecting("first"):
        raise OSError("mine")


def test_undoing_waits_for_a_bounded_time(journal: Journal) -> None:
    with (
        journal.locked("first"),
        pytest.raises(BusyError, match="has held the incident journal"),
        journal.locked("second", timeout=0.2),
    ):
        pytest.fail("both hold the journal")


def _hold(path: str, ready: multiprocessing.synchronize.Event) -> None:
    with Journal(Path(path)).locked("killed one"):
        ready.set()
        time.sleep(60)


def test_lock_dies_with_its_process(journal: Journal) -> None:
    context = multiprocessing.get_context("spawn")
    ready = context.Event()
    process = context.Process(target=_hold, args=(str(journal.directory), ready))
    process.start()
    assert ready.wait(30)
    assert is_locked(journal.directory / "journal.lock")
    process.kill()
    process.join()
    with journal.locked("the next", timeout=5):
        pass


def test_owner_is_alive_while_its_process_is() -> None:
    process = subprocess.Popen([sys.executable, "-c", "import time; time.sleep(60)"])
    owner = Owner.of(process.pid)
    assert owner is not None and owner.alive
    process.kill()
    process.wait()
    assert not owner.alive
    assert Owner.of(process.pid) is None


def test_owner_is_dead_if_its_pid_was_reused() -> None:
    owner = Owner.of()
    assert owner is not None
    assert not replace(owner, start_ticks=owner.start_ticks - 1).alive
    assert not replace(owner, boot="another").alive


def test_notebook_is_active_while_its_kernel_runs(journal: Journal) -> None:
    process = subprocess.Popen([sys.executable, "-c", "import time; time.sleep(60)"])
    kernel = Owner.of(process.pid)
    assert kernel is not None
    journal.open_notebook(kernel)
    assert journal.notebooks() == [kernel]
    process.kill()
    process.wait()
    assert journal.notebooks() == []
    assert list(journal.directory.glob("*.notebook")) == []


def test_process_with_a_non_utf8_name_is_identified() -> None:
    """The kernel truncates a process name at 15 bytes, even in the middle of a character."""
    naming = "open('/proc/self/comm', 'wb').write('caféafécaféé'.encode())"
    script = f"import sys; {naming}; print(flush=True); sys.stdin.read()"
    process = subprocess.Popen([sys.executable, "-c", script], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    assert process.stdout is not None
    process.stdout.readline()
    owner = Owner.of(process.pid)
    process.communicate(timeout=20)
    assert owner is not None and owner.pid == process.pid
