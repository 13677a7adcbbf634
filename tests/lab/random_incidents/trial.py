"""One trial: an incident is interrupted at a random moment, and then the lab must become healthy and clean in time."""

from __future__ import annotations

import os
import pty
import random
import signal
import subprocess
import sys
import threading
import time
from dataclasses import dataclass, field
from typing import Literal, get_args

import httpx2
from pexpect.fdpexpect import fdspawn

from labhelpers import incidents
from labhelpers.common.errors import LabError
from labhelpers.common.waiting import timeout_factor, wait_until
from labhelpers.incidents.actions import POWEROFF_SECONDS
from labhelpers.incidents.catalogue import CATALOGUE
from labhelpers.incidents.prediction import Prediction
from labhelpers.lab.lab import Lab
from tests.lab.random_incidents.judge import complaints_of_status, kept_copies, needless_rebuilds
from tests.support.cluster_lab import left_behind

Blow = Literal["kernel SIGKILL", "Ctrl-C", "SSH closed", "auto-undo killed", "heal at once"]
BLOWS: tuple[Blow, ...] = get_args(Blow)

CLEAN_TIMEOUT_SECONDS = 60.0
AUTO_UNDO_TIMEOUT_SECONDS = 30.0
"""10 s to notice, and what the undoing itself takes (a node that boots, a machine that is busy)."""
LONGEST_MOMENT_SECONDS = 6.0
HELD_SHARE = 0.3
"""Of the trials after which writes are to come back, these hold the incident until they do."""
TO_BE_HELD = ("failover", "restart")
HELD_SECONDS = 75.0


@dataclass(slots=True)
class Outcome:
    """What one trial found. ``outage_seconds`` None: it was not held long enough to know."""

    number: int
    kind: str
    blow: Blow
    moment_seconds: float
    nodes: tuple[str, ...] = ()
    healed_seconds: float | None = None  # from the blow until nothing is in the journal
    clean_seconds: float | None = None  # from then until healthy and free of residues
    outage_seconds: float | None = None
    predicted: tuple[float, float] | None = None
    problem: str = ""
    left: list[str] = field(default_factory=list)

    @property
    def passed(self) -> bool:
        return not self.problem

    @property
    def inside_prediction(self) -> bool | None:
        if self.outage_seconds is None or self.predicted is None:
            return None
        return self.predicted[0] <= self.outage_seconds <= self.predicted[1]


class WriteWatch:
    """When does a node accept writes again? Patroni's ``/primary`` of each node, ten times a second."""

    def __init__(self, lab: Lab, since: float) -> None:
        self._addresses = {node: lab.topology.node(node).address for node in lab.topology.postgres}
        self._since = since
        self._stop = threading.Event()
        self._lost = threading.Event()
        self.served_at: float | None = None
        self._answers: dict[str, tuple[float, bool]] = {}
        self._threads = [threading.Thread(target=self._ask, args=(node,), daemon=True) for node in self._addresses]
        for thread in self._threads:
            thread.start()

    def _ask(self, node: str) -> None:
        url = f"http://{self._addresses[node]}:8008/primary"
        with httpx2.Client(timeout=0.5, trust_env=False) as client:
            while not self._stop.is_set():
                try:
                    serves = client.get(url).status_code == httpx2.codes.OK
                except httpx2.HTTPError:
                    serves = False
                self._note(node, serves)
                self._stop.wait(0.1)

    def _note(self, node: str, serves: bool) -> None:
        now = time.monotonic()
        self._answers[node] = (now, serves)
        served = any(yes for _, yes in self._answers.values())
        if len(self._answers) == len(self._addresses) and not served:
            self._lost.set()
        elif served and self._lost.is_set() and self.served_at is None:
            self.served_at = now

    def stop(self) -> float | None:
        self._stop.set()
        for thread in self._threads:
            thread.join(2)
        return None if self.served_at is None else self.served_at - self._since


def run_trial(lab: Lab, number: int, dice: random.Random) -> Outcome:
    """The lab is healthy before. Whatever becomes of the trial, it is healed after."""
    predicted = [kind for kind, spec in CATALOGUE.items() if not spec.lab_only]
    kind = dice.choice([kind for kind in predicted if incidents.engine(lab).possible(kind) is None])
    held = dice.random() < HELD_SHARE
    blow: Blow = dice.choice(BLOWS)
    outcome = Outcome(number, kind, blow, dice.uniform(0, LONGEST_MOMENT_SECONDS))
    earlier_copies = kept_copies(lab)
    try:
        _carry_out(lab, outcome, held)
        incidents.heal(lab)  # the automatic undo may still wait for the DCS to list the members as they are
        outcome.problem = "; ".join([*needless_rebuilds(lab, earlier_copies), *complaints_of_status(lab)])
    except (LabError, OSError, subprocess.SubprocessError) as problem:
        outcome.problem = f"{type(problem).__name__}: {problem}"
    if outcome.problem:
        outcome.left = [*left_behind(lab), *incidents.heal(lab).sentences]  # healing says why
    return outcome


def _carry_out(lab: Lab, outcome: Outcome, held: bool) -> None:
    before = lab.patroni.known_leader()
    terminal, process = _start_victim(lab, outcome.kind)
    try:
        watch = WriteWatch(lab, time.monotonic()) if held else None
        if watch is not None:
            watch._since = wait_until(lambda: _acted_at(lab), goal="the injection", timeout=30)
            [incident] = incidents.active(lab)
            if incident.prediction.mechanism in TO_BE_HELD:
                _hold(watch)
            outcome.outage_seconds = watch.stop()
            if outcome.outage_seconds is not None:
                _require_predicted(lab, incident.prediction, before)
                outcome.predicted = (incident.prediction.low_seconds, incident.prediction.high_seconds)
        else:
            deadline = time.monotonic() + outcome.moment_seconds
            wait_until(
                lambda: time.monotonic() >= deadline, goal="the moment", timeout=outcome.moment_seconds + 5, every=0.01
            )
        outcome.nodes = tuple(node for incident in incidents.active(lab) for node in incident.nodes)
        struck_at = time.monotonic()
        _strike(lab, outcome.blow, terminal, process)
        # A node that shuts down in order is let finish before it is started again.
        undo_timeout = AUTO_UNDO_TIMEOUT_SECONDS + (POWEROFF_SECONDS if outcome.kind == "primary-shutdown" else 0)
        wait_until(lambda: not incidents.active(lab), goal="the healing", timeout=undo_timeout)
        healed_at = time.monotonic()
        outcome.healed_seconds = healed_at - struck_at
        wait_until_clean(lab)
        outcome.clean_seconds = time.monotonic() - healed_at
    finally:
        process.kill()
        process.wait()
        if outcome.blow != "SSH closed":
            os.close(terminal)


def wait_until_clean(lab: Lab) -> None:
    """Wait until the lab is healthy without any help. Raises :class:`WaitTimeoutError`, with what is left."""
    left: list[str] = []

    def is_well() -> bool:
        left[:] = left_behind(lab)
        return not left

    wait_until(
        is_well, goal="a healthy lab", timeout=CLEAN_TIMEOUT_SECONDS, every=0.5, last_state=lambda: "; ".join(left)
    )


def _acted_at(lab: Lab) -> float | None:
    """The moment of the fault (monotonic seconds); None before it."""
    return next((incident.acted_monotonic for incident in incidents.active(lab)), None)


def _require_predicted(lab: Lab, prediction: Prediction, before: str | None) -> None:
    """Writes are accepted again: by whom it was predicted? The DCS hears of it a moment later."""

    def is_as_predicted() -> bool:
        leader = lab.patroni.known_leader()
        return leader in prediction.leaders and (leader != before) == prediction.another_leader

    wait_until(
        is_as_predicted, goal=prediction.short(), timeout=15, last_state=lambda: f"{lab.patroni.known_leader()} leads"
    )


def _hold(watch: WriteWatch) -> None:
    try:
        wait_until(lambda: watch.served_at is not None, goal="writes", timeout=HELD_SECONDS)
    except LabError:
        return


def _start_victim(lab: Lab, kind: str) -> tuple[int, subprocess.Popen[bytes]]:
    """On a terminal of its own, as over SSH; it is about to inject when this returns."""
    ours, theirs = pty.openpty()
    process = subprocess.Popen(
        [sys.executable, "-m", "tests.lab.random_incidents.victim", lab.name, kind],
        stdin=theirs,
        stdout=theirs,
        stderr=subprocess.DEVNULL,
        start_new_session=True,
        preexec_fn=_take_terminal,
    )
    os.close(theirs)
    fdspawn(ours, timeout=60 * timeout_factor()).expect(b"injecting")
    return ours, process


def _take_terminal() -> None:
    """The child's standard input becomes its controlling terminal: its end is a hang-up.

    Ctrl-C and the hang-up reach it as in a terminal, even where these trials themselves run in the background.
    """
    import fcntl
    import termios

    signal.signal(signal.SIGINT, signal.SIG_DFL)
    signal.signal(signal.SIGHUP, signal.SIG_DFL)
    fcntl.ioctl(0, termios.TIOCSCTTY, 0)


def _strike(lab: Lab, blow: Blow, terminal: int, process: subprocess.Popen[bytes]) -> None:
    if blow == "kernel SIGKILL":
        process.kill()
    elif blow == "Ctrl-C":
        os.write(terminal, b"\x03")
    elif blow == "SSH closed":
        os.close(terminal)
    else:
        if blow == "auto-undo killed":
            number = incidents.auto_undo.pid(lab)
            if number is not None:
                os.kill(number, signal.SIGKILL)
            process.kill()
            process.wait()
        heal = subprocess.run(
            [sys.executable, "-m", "labhelpers.cli", "heal", "--lab", lab.name],
            env={**os.environ, "WORKSHOP_LANGUAGE": "en"},
            capture_output=True,
            text=True,
            timeout=150 * timeout_factor(),
            check=False,
        )
        if blow == "heal at once":
            process.kill()  # it may have been about to inject while the healing looked
        came_too_early = blow == "heal at once" and "began during the healing" in heal.stdout
        if heal.returncode != 0 and not came_too_early:  # else the automatic undo must clean up
            raise LabError(f"workshop heal: {heal.stderr.strip()[-300:]} {heal.stdout.strip()[-300:]}")
