"""The partition explorer: choose the sides of a cut, read what the simulation predicts, then cut and compare.

    explorer = partition.Explorer(lab)
    explorer.run("leader", "etcd")                # cut, wait for the effect, heal, compare
    explorer.run("leader,replica", "rest")        # nobody is left out
    explorer.show()                               # a map that does the same: each click puts a node on the next side
    explorer.table()                              # all cuts of this notebook, with what was predicted and seen

A side is written as for ``workshop break partition``: nodes and groups with commas between them. A node on no side
reaches all others.
"""

from __future__ import annotations

import contextvars
import threading
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Literal, TypeAlias

from labhelpers import incidents
from labhelpers.common.errors import LabError, UsageError
from labhelpers.common.i18n import plural, tr
from labhelpers.common.waiting import timeout_factor, wait_until
from labhelpers.course.challenges.state import require_no_challenge
from labhelpers.incidents.journal import Group
from labhelpers.incidents.lab_state import LabState
from labhelpers.incidents.prediction import Prediction, Timing, predict
from labhelpers.jupyter.widgets.nodemap import group_titles
from labhelpers.jupyter.widgets.output import (
    BAD,
    FAINT,
    GOOD,
    LINE,
    MONO,
    MUTED,
    NotebookCanvas,
    card,
    draw_widget,
    escape,
)
from labhelpers.lab.cluster_state import Cluster
from labhelpers.lab.nodes.topology import Topology
from labhelpers.recording import experiment
from labhelpers.recording.commit_audit import lost_commits
from labhelpers.recording.comparison import Comparison
from labhelpers.recording.history import Recording
from labhelpers.recording.outage import Outage, measure_outage

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab
    from labhelpers.recording.session import Session

CLIENTS, REST = "clients", "rest"
SIDES = "ABC"
SIDE_COLOURS = ("#0072b2", "#d55e00", "#009e73")
"""Of the sides, from Okabe and Ito's palette; the letter says the same."""
SLACK_SECONDS = 30.0
PAUSE_SECONDS = 3.0
"""A client that has had no commit for less time may only be slow: a busy machine pauses it for a second or two."""
NOTHING = "—"

Leadership: TypeAlias = Literal["same", "another", "nobody"]


@dataclass(frozen=True, slots=True)
class PartitionOutcome:
    """The state that a cut leads to: who is leader, and whether clients can write."""

    leadership: Leadership
    is_writable: bool

    def __str__(self) -> str:
        leader = {"same": tr("same leader"), "another": tr("another leader"), "nobody": tr("no leader")}
        return f"{leader[self.leadership]}, " + (
            tr("clients can write") if self.is_writable else tr("clients can't write")
        )

    @classmethod
    def predicted(cls, prediction: Prediction, leader: str) -> PartitionOutcome | None:
        """The predicted effect on a cluster with that leader; None if it can't be predicted."""
        if prediction.mechanism == "unknown":
            return None
        then = prediction.leaders
        leadership: Leadership = "same" if leader in then else "another" if then else "nobody"
        return cls(leadership, prediction.mechanism not in ("read-only", "until-healed"))

    @classmethod
    def seen(cls, outage: Outage, recording: Recording) -> PartitionOutcome:
        """The effect at the recording's present end. Who accepts writes is what the clients and the databases say, not
        the key."""
        latest = {sample.member: sample for sample in recording.samples}
        writable = {member for member, sample in latest.items() if sample.in_recovery is False}
        leadership: Leadership = "same" if outage.is_over or outage.old_leader in writable else "nobody"
        return cls("another" if outage.failed_over else leadership, outage.is_over)


@dataclass(frozen=True, slots=True)
class Cut:
    """A cut that was made and healed again, with its recording."""

    where: str
    setting: str
    predicted: PartitionOutcome | None
    seen: PartitionOutcome
    session: Session

    @property
    def another_leader(self) -> bool:
        """Whether another node became leader during the cut."""
        return self.seen.leadership == "another"

    @property
    def is_writable(self) -> bool:
        """Whether clients could write at the end of the cut."""
        return self.seen.is_writable

    @property
    def lost(self) -> int | None:
        """How many acknowledged commits are missing on the leader; None if they were not counted."""
        return lost_commits(self.session.accounts)

    def row(self) -> dict[str, str]:
        outage = self.session.outage()
        return {
            tr("partition"): self.where,
            tr("replication"): self.setting,
            "leader": {"same": tr("the same"), "another": tr("another"), "nobody": tr("nobody")}[self.seen.leadership],
            tr("clients can write"): tr("yes") if self.is_writable else tr("no"),
            tr("as predicted"): NOTHING if self.predicted is None else "✓" if self.predicted == self.seen else "✗",
            tr("no commit for"): (outage.waited_words if outage else None) or NOTHING,
            tr("commits lost"): NOTHING if self.lost is None else str(self.lost),
        }


def sides_of(topology: Topology, cluster: Cluster, *sides: str) -> tuple[Group, ...]:
    """The nodes on each side. Besides nodes and groups, a side may have roles.

    ``leader``; ``replicas``; ``replica``, the synchronous standby if there is one; ``rest``, all other nodes.
    Raises :class:`UnknownNodeError`, and :class:`LabError` without a leader.
    """
    if cluster.leader is None or not cluster.replicas:
        raise LabError(tr("The cluster has no leader with a replica now: {cluster}. Wait, or heal.", cluster=cluster))
    replicas = sorted(cluster.replicas, key=lambda member: not member.is_synchronous)
    roles = {
        "leader": [cluster.leader.node],
        "replica": [replicas[0].node],
        "replicas": [member.node for member in replicas],
        REST: [],
    }
    found = [topology.expand(node for word in side.split(",") for node in roles.get(word, [word])) for side in sides]
    taken = {node for group in found for node in group}
    rest = [node for node in topology.names if node not in taken]
    return tuple(tuple(rest if side == REST else group) for side, group in zip(sides, found, strict=True))


def in_roles(topology: Topology, leader: str | None, groups: Sequence[Group], *, one_way: bool = False) -> str:
    """The sides in words that hold whichever node is leader: ``leader + 1 replica | 1 replica + etcd``.

    The backup server is named only where it is alone.
    """

    def words(group: Group) -> str:
        replicas = sum(node in topology.postgres and node != leader for node in group)
        arbiters = [node for node in group if node in topology.etcd]
        others = [node for node in group if node not in (*topology.postgres, *topology.etcd)]
        said = [tr("leader")] if leader in group else []
        said += [plural("{count} replica", "{count} replicas", replicas)] if replicas else []
        said += ["etcd" if len(arbiters) == len(topology.etcd) else " + ".join(arbiters)] if arbiters else []
        return " + ".join(said or others)

    return (" → " if one_way else " | ").join(words(group) for group in groups)


def watch_seconds(prediction: Prediction, timing: Timing) -> float:
    """How long a cut must last until its effect is certain, in seconds.

    A leader that is to stay must outlast the time in which it could give up. Otherwise somebody could take its place
    until the lease has ended.
    """
    stays = prediction.leaders == (prediction.old_leader,)
    latest = max(each.high_seconds for each in (prediction, *prediction.otherwise)) + PAUSE_SECONDS * timeout_factor()
    return max(timing.given_up_seconds if stays else timing.taken_over_seconds, latest)


class Explorer:
    """The explorer of one lab. It remembers its cuts for the table."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.cuts: list[Cut] = []
        self._engine = incidents.engine(lab)
        self._running = threading.Lock()

    @property
    def leader(self) -> str | None:
        """The present leader, or None."""
        return self.lab.patroni.known_leader()

    def predict(self, *sides: str, one_way: bool = False) -> Prediction:
        """What a cut would do now, without making it. Raises what :func:`sides_of` raises."""
        situation = self._engine.lab_state()
        kind, groups = _incident(situation, sides, one_way=one_way)
        targets = self._engine.targets(incidents.kind_of(kind), groups, situation)
        return predict(incidents.kind_of(kind).question(situation, *targets))

    def run(self, *sides: str, one_way: bool = False) -> Cut:
        """Record a client, cut the network, wait for the effect, heal, and compare it with the prediction.

        ``one_way``: what the first side sends no longer arrives on the second. ``run("leader", "clients")`` cuts the
        clients off from the leader. Raises what the incident raises, and :class:`LabError` if another cut is running or
        the lab is not healthy afterwards.
        """
        if not self._running.acquire(blocking=False):
            raise LabError(tr("A network partition is already in place. Wait until it is healed."))
        try:
            require_no_challenge(self.lab)
            return self._run(sides, one_way)
        finally:
            self._running.release()

    def _run(self, sides: Sequence[str], one_way: bool) -> Cut:
        before = self._engine.lab_state()
        kind, groups = _incident(before, sides, one_way=one_way)
        where = in_roles(before.topology, before.leader, groups, one_way=one_way)
        where = where or f"{tr('clients')} | {tr('leader')}"
        canvas = NotebookCanvas()
        with experiment.start(self.lab, f"cut-{len(self.cuts) + 1}") as session:
            with incidents.incident(self.lab, kind, *groups) as running:
                canvas.draw(*_picture(before, groups, running.prediction))
                seen = PartitionOutcome.seen(_wait_for_effect(session, running.prediction), session.recording)
            report = incidents.heal(self.lab)
            if not report.ok:
                raise LabError(str(report))
            experiment.wait_for_writes(session)
        predicted = PartitionOutcome.predicted(running.prediction, before.leader or "")
        cut = Cut(where, _replication(before), predicted, seen, session)
        self.cuts.append(cut)
        canvas.draw(*_picture(before, groups, running.prediction, cut))
        return cut

    def table(self) -> Comparison:
        """The truth table: one row for each cut. Raises :class:`UsageError` if there was none."""
        if not self.cuts:
            raise UsageError(tr("There has been no network partition yet: run one first."))
        return Comparison([cut.row() for cut in self.cuts])

    def show(self) -> None:
        """Show the map with its buttons; without a kernel, the nodes and their roles."""
        situation = self._engine.lab_state()
        draw_widget(NotebookCanvas(), _Map(self, situation.topology).widget, *_picture(situation, ()))


def _incident(situation: LabState, sides: Sequence[str], *, one_way: bool) -> tuple[str, tuple[Group, ...]]:
    """The catalogue's incident for these sides, and its groups; none if it finds the leader itself."""
    if CLIENTS in sides:
        if set(sides) != {CLIENTS, "leader"} or one_way:
            raise UsageError(tr('Clients can only be cut off from the leader: run("leader", "clients").'))
        return "primary-cut-from-client", ()
    cluster = situation.cluster or Cluster(situation.topology.scope)
    return "one-way-partition" if one_way else "partition", sides_of(situation.topology, cluster, *sides)


def _replication(situation: LabState) -> str:
    return tr("asynchronous") if situation.settings.synchronous == "off" else tr("synchronous")


def is_certain(outage: Outage, lasts: float) -> bool:
    """Whether the effect is there to stay: clients write to another leader, or the cut has lasted for so many seconds
    and the client has not just begun to wait."""
    if outage.failed_over and outage.is_over:
        return True
    waits_since = None if outage.is_over else outage.last_commit_at
    is_pausing = waits_since is not None and outage.observed_until - waits_since < PAUSE_SECONDS
    return outage.observed_until - outage.fault_at > lasts and not is_pausing


def _wait_for_effect(session: Session, prediction: Prediction) -> Outage:
    """Wait until clients write to another leader, or until that can no longer happen. Raises ``WaitTimeoutError``."""
    lasts = watch_seconds(prediction, session.settings.timing)

    def effect() -> Outage | None:
        session.check()
        outage = measure_outage(session.recording, prediction=prediction)
        return outage if outage is not None and is_certain(outage, lasts) else None

    return wait_until(effect, what=tr("the effect of the network partition"), timeout=lasts + SLACK_SECONDS, every=0.5)


# What it looks like


def _picture(
    situation: LabState, groups: Sequence[Group], prediction: Prediction | None = None, cut: Cut | None = None
) -> tuple[str, str]:
    """The map with the sides, the prediction, and the outcome once it is known: as HTML and as text."""
    topology, leader = situation.topology, situation.leader
    side = {node: place for place, group in enumerate(groups) for node in group}
    blocks, lines = "", []
    for role, nodes in (("etcd", topology.etcd), ("postgres", topology.postgres)):
        title = group_titles()[role][0]
        chips = "".join(_chip(node, side.get(node), leads=node == leader) for node in nodes)
        blocks += (
            f'<div style="background-color:{FAINT};border-radius:8px;padding:8px 3px 4px 10px;margin:0 9px 9px 0">'
            f'<b>{escape(title)}</b><div style="display:flex;flex-wrap:wrap;margin:6px 0 0 0">{chips}</div></div>'
        )
        marked = [f"{node} {_letter(side[node])}" if node in side else node for node in nodes]
        lines.append(f"{title}: {', '.join(marked)}")
    said = [(tr("predicted"), prediction.short())] if prediction else []
    said += [(tr("measured"), str(cut.seen))] if cut else []
    lines += [f"{what}: {text}" for what, text in said]
    rows = "".join(f'<div><span style="{MUTED}">{what}:</span> {escape(text)}</div>' for what, text in said)
    verdict = cut.predicted == cut.seen if cut and cut.predicted else None
    colour = LINE if verdict is None else GOOD if verdict else BAD
    if verdict is not None:
        mark = tr("✓ as predicted") if verdict else tr("✗ not as predicted")
        rows += f'<div style="color:{colour}">{mark}</div>'
        lines.append(mark)
    html = f'<div style="display:flex;flex-wrap:wrap">{blocks}</div>' + (card(rows, colour) if rows else "")
    return html, "\n".join(lines)


def _letter(side: int) -> str:
    return SIDES[side % len(SIDES)]


def _chip(node: str, side: int | None, *, leads: bool) -> str:
    colour = LINE if side is None else SIDE_COLOURS[side % len(SIDE_COLOURS)]
    letter = "" if side is None else f' <b style="color:{colour}">{_letter(side)}</b>'
    role = f' <span style="{MUTED};font-size:0.9em">{tr("leader")}</span>' if leads else ""
    return (
        f'<div style="border:2px solid {colour};border-radius:6px;padding:3px 9px;margin:0 7px 6px 0">'
        f'<b style="{MONO}">{escape(node)}</b>{role}{letter}</div>'
    )


class _Map:
    """The widgets: a button for each node, which puts it on the next side, and one that makes the cut."""

    def __init__(self, explorer: Explorer, topology: Topology) -> None:
        import ipywidgets as w

        self._explorer, self._side = explorer, dict.fromkeys((*topology.etcd, *topology.postgres), 0)
        self._cell = contextvars.copy_context()  # a click has a context of its own, whose output JupyterLab drops
        self._buttons = {node: w.Button(layout=w.Layout(width="6.5em")) for node in self._side}
        self._one_way = w.Checkbox(description=tr("only from A to B"), indent=False, layout=w.Layout(width="auto"))
        self._cut = w.Button(description=tr("Partition and compare"), button_style="primary", disabled=True)
        self._said, self._leader = w.HTML(), w.HTML()
        rows = [
            w.HBox([w.HTML(f"<b>{group_titles()[role][0]}</b>", layout=w.Layout(width="7em")),
                    *(self._buttons[node] for node in nodes)])
            for role, nodes in (("etcd", topology.etcd), ("postgres", topology.postgres))
        ]  # fmt: skip
        rows[-1].children += (self._leader,)
        self.widget = w.VBox([*rows, w.HBox([self._cut, self._one_way]), self._said])
        for node, button in self._buttons.items():
            button.on_click(lambda _, node=node: self._move(node))
        self._one_way.observe(lambda _: self._start_prediction(), names="value")
        self._cut.on_click(lambda _: self._start())
        self._label()
        self._name_leader()
        self._tell(tr("Click a node to put it on side A, B or C. A node on no side reaches all others."))

    @property
    def sides(self) -> list[str]:
        """The sides with nodes, as :meth:`Explorer.run` takes them."""
        groups = [[node for node, side in self._side.items() if side == number] for number in (1, 2, 3)]
        return [",".join(group) for group in groups if group]

    def _move(self, node: str) -> None:
        self._side[node] = (self._side[node] + 1) % (len(SIDES) + 1)
        self._label()
        self._start_prediction()

    def _label(self) -> None:
        for node, button in self._buttons.items():
            side = self._side[node]
            button.description = f"{node} · {SIDES[side - 1]}" if side else node
            button.style.button_color = SIDE_COLOURS[side - 1] if side else None
            button.style.text_color = "white" if side else None

    def _name_leader(self) -> None:
        leader = self._explorer.leader or tr("nobody")
        self._leader.value = f'<span style="margin-left:1em">{escape(tr("Leader: {leader}", leader=leader))}</span>'

    def _start_prediction(self) -> None:
        self._cut.disabled = len(self.sides) < 2
        if self._cut.disabled:
            self._tell(tr("A network partition needs two sides."))
            return
        self._tell(tr("Simulating …"))
        run = self._cell.copy().run
        threading.Thread(target=run, args=(self._predict, self.sides, self._one_way.value), daemon=True).start()

    def _predict(self, sides: Sequence[str], one_way: bool) -> None:
        """In a thread, so that the next click need not wait."""
        try:
            said = f"{tr('predicted')}: {self._explorer.predict(*sides, one_way=one_way).sentence()}"
        except LabError as problem:
            said = str(problem)
        if (sides, one_way) == (self.sides, self._one_way.value):
            self._tell(said)

    def _start(self) -> None:
        """Make the cut in a thread, so that the kernel stays free; its output appears below the map."""
        self._cut.disabled = True
        chosen: Mapping[str, Any] = {"sides": self.sides, "one_way": self._one_way.value}
        run = self._cell.copy().run
        threading.Thread(target=run, args=(self._run,), kwargs=chosen, name="partition", daemon=True).start()

    def _run(self, sides: Sequence[str], one_way: bool) -> None:
        try:
            cut = self._explorer.run(*sides, one_way=one_way)
        except Exception as problem:  # a thread has nobody above it who would show it
            self._tell(str(problem))
        else:
            self._tell(f"{tr('measured')}: {cut.seen}")
        finally:
            self._name_leader()
            self._cut.disabled = False

    def _tell(self, sentence: str) -> None:
        self._said.value = f'<div style="max-width:60em;line-height:1.4">{escape(sentence)}</div>'
