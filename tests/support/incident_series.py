"""Artificial recordings of many incidents, whose outages and losses are known."""

from __future__ import annotations

import random
from dataclasses import dataclass

from labhelpers.common.patroni.settings import Settings
from labhelpers.recording.analysis.audit import account_for
from labhelpers.recording.archive import PastSession
from labhelpers.recording.records import Attempt, ClientEnd, ClientInfo, KeyEvent, Mark, Record
from labhelpers.recording.storage import Recording
from tests.support import scenes

CLIENTS = {"multi-host": "app-000000", "reports": "reports-000000", "shop": "program:shop"}
"""The name of each client in the records, by its name in the tables."""
STEP_SECONDS, LATENCY_SECONDS = 0.1, 0.004


@dataclass(frozen=True)
class Truth:
    """What an incident did. The dictionaries are by the clients' names in the tables."""

    kind: str
    old_leader: str
    new_leader: str
    outages: dict[str, float]
    lost: dict[str, int]


class Series:
    """A recording that grows by one incident at a time, with ten commits a second from each client."""

    def __init__(self, calm_seconds: float = 12) -> None:
        self.truths: list[Truth] = []
        self._calm_seconds = calm_seconds
        self._now, self._timeline = scenes.ZERO, 1
        self._records: list[Record] = [scenes.header(), KeyEvent(self._now, "held", self._leader)]
        self._records += [ClientInfo(self._now, client, rate=1 / STEP_SECONDS) for client in CLIENTS.values()]
        self._commits: dict[str, list[Attempt]] = {name: [] for name in CLIENTS}
        self._lost: dict[str, set[int]] = {name: set() for name in CLIENTS}
        self._write_for(calm_seconds)

    @property
    def _leader(self) -> str:
        return scenes.MEMBERS[(self._timeline - 1) % 3]

    def _write_for(self, seconds: float, resume_at: dict[str, float] | None = None) -> None:
        for _ in range(round(seconds / STEP_SECONDS)):
            self._now += STEP_SECONDS
            for name, commits in self._commits.items():
                if resume_at is None or self._now > resume_at[name] - STEP_SECONDS / 2:
                    commits.append(self._commit(name, len(commits) + 1))

    def _commit(self, name: str, number: int) -> Attempt:
        now, client = self._now, CLIENTS[name]
        if name == "shop":
            return Attempt(now, now, client, number, 1, "acknowledged", key=f"key-{number}")
        return Attempt(now - LATENCY_SECONDS, now, client, number, 1, "acknowledged", self._leader, self._timeline)

    def harmless(self) -> Series:
        """Add an incident that no client notices."""
        mark = Mark(self._now + 0.01, f"m{len(self.truths)}", "etcd-node-lost", ("e1",), until=self._now + 5)
        self._records.append(mark)
        outages, lost = dict.fromkeys(CLIENTS, 0.0), dict.fromkeys(CLIENTS, 0)
        self.truths.append(Truth(mark.what, self._leader, self._leader, outages, lost))
        self._write_for(5 + self._calm_seconds)
        return self

    def failover(self, kind: str, outages: dict[str, float], lost: int = 0, isolated_seconds: float = 0) -> Series:
        """Add a failover that loses each client's last commits, and those that the isolated leader still accepts."""
        at, old_leader = self._now + 0.01, self._leader
        self._write_for(isolated_seconds)
        lost += round(isolated_seconds / STEP_SECONDS)
        for name, commits in self._commits.items():
            self._lost[name] |= {commit.sequence for commit in commits[len(commits) - lost :]}
        self._timeline += 1
        taken_at = self._now + min(outages.values()) - 0.5
        self._records += [KeyEvent(taken_at - 1, "absent"), KeyEvent(taken_at, "held", self._leader)]
        self._write_for(max(outages.values()) + 2, {name: self._now + outages[name] for name in CLIENTS})
        self._records.append(Mark(at, f"m{len(self.truths)}", kind, (old_leader,), until=self._now))
        self.truths.append(Truth(kind, old_leader, self._leader, outages, dict.fromkeys(CLIENTS, lost)))
        self._write_for(self._calm_seconds)
        return self

    def draw(self, dice: random.Random) -> Series:
        """Add an incident of a random kind."""
        kind = dice.choice(["etcd-node-lost", "primary-power-cut", "primary-shutdown", "partition"])
        if kind == "etcd-node-lost":
            return self.harmless()
        outages = {name: dice.randrange(20, 120) / 10 for name in CLIENTS}
        isolated_seconds = dice.randrange(1, 6) if kind == "partition" else 0
        return self.failover(kind, outages, dice.choice([0, 0, 1, 17]), isolated_seconds)

    def records(self) -> list[Record]:
        """Return the records, in the order in which they would be written."""
        commits = [commit for commits in self._commits.values() for commit in commits]
        ends = [ClientEnd(self._now, client) for client in CLIENTS.values()]
        return sorted([*self._records, *commits, *ends], key=lambda record: getattr(record, "finished", record.at))

    def session(self) -> PastSession:
        """Return the audited recording."""
        accounts = []
        for name, client in CLIENTS.items():
            rows = {commit.sequence for commit in self._commits[name]} - self._lost[name]
            accounts.append(account_for(client, self._commits[name], {self._leader: {client: rows}}, self._leader))
        return PastSession("series", Recording(self.records()), Settings(), accounts)
