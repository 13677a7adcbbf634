"""The partition explorer: predicts the effect of a network partition, injects it, and compares the two.

Typical use in a notebook:

    explorer = partition.Explorer(lab)
    explorer.run("leader", "etcd")          # partition, wait for the effect, heal, compare
    explorer.run("leader,replica", "rest")  # every node is on a side
    explorer.show()                         # a map that does the same: each click puts a node on the next side
    explorer.table()                        # all partitions of this notebook, predicted and measured

A side is written as for ``workshop break partition``: nodes and groups with commas between them. A node on no side
reaches all others.
"""

from __future__ import annotations

import contextvars
import threading
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Literal, TypeAlias

from labhelpers import incidents
from labhelpers.common.errors import LabError, UsageError
from labhelpers.common.i18n import plural, tr
from labhelpers.common.waiting import timeout_factor, wait_until
from labhelpers.course.challenges.state import require_no_challenge
from labhelpers.incidents.journal import Group
from labhelpers.incidents.lab_state import LabState
from labhelpers.incidents.prediction import Prediction, Timing, predict
from labhelpers.jupyter.widgets import display
from labhelpers.jupyter.widgets.display import BAD, FAINT, GOOD, LINE, MONO, MUTED, escape
from labhelpers.jupyter.widgets.nodemap import group_titles
from labhelpers.lab.cluster import Cluster
from labhelpers.lab.nodes.topology import Topology
from labhelpers.recording import experiment
from labhelpers.recording.analysis.audit import lost_commits
from labhelpers.recording.analysis.outage import measure_outage
from labhelpers.recording.analysis.wording import Outage
from labhelpers.recording.comparison import Comparison
from labhelpers.recording.storage import Recording

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab
    from labhelpers.recording.session import Session

CLIENTS, REST = "clients", "rest"
SIDES = "ABC"
SIDE_COLOURS = ("#0072b2", "#d55e00", "#009e73")
"""The colours of the sides, from Okabe and Ito's palette. Each side also has a letter."""
SLACK_SECONDS = 30.0
PAUSE_SECONDS = 3.0
"""Seconds without a commit from which a client counts as blocked; a busy machine alone can cause a shorter pause."""
NOTHING = "—"

Leadership: TypeAlias = Literal["same", "another", "nobody"]


@dataclass(frozen=True, slots=True)
class PartitionOutcome:
    """The state of the cluster during a network partition.

    Attributes:
        leadership: Who is leader, compared with the time before the partition.
        is_writable: True if clients can write.
    """

    leadership: Leadership
    is_writable: bool

    def __str__(self) -> str:
        leader = {"same": tr("same leader"), "another": tr("another leader"), "nobody": tr("no leader")}
        writes = tr("clients can write") if self.is_writable else tr("clients can't write")
        return f"{leader[self.leadership]}, {writes}"

    @classmethod
    def predicted(cls, prediction: Prediction, leader: str) -> PartitionOutcome | None:
        """Return the outcome that a prediction describes.

        Args:
            prediction: The simulator's prediction for the partition.
            leader: The leader before the partition.

        Returns:
            The outcome, or None if it can't be predicted.
        """
        if prediction.mechanism == "unknown":
            return None
        later_leaders = prediction.leaders
        leadership: Leadership = "same" if leader in later_leaders else "another" if later_leaders else "nobody"
        return cls(leadership, prediction.mechanism not in ("read-only", "until-healed"))

    @classmethod
    def measured(cls, outage: Outage, recording: Recording) -> PartitionOutcome:
        """Return the outcome at the present end of a recording.

        The clients and the PostgreSQL nodes tell who accepts writes; the leader key is not used.

        Args:
            outage: The outage that was measured for the partition.
            recording: The recording, with the samples of the members.

        Returns:
            The outcome.
        """
        latest = {sample.member: sample for sample in recording.samples}
        writable = {member for member, sample in latest.items() if sample.in_recovery is False}
        leadership: Leadership = "same" if outage.is_over or outage.old_leader in writable else "nobody"
        return cls("another" if outage.failed_over else leadership, outage.is_over)


@dataclass(frozen=True, slots=True)
class PartitionRun:
    """A network partition that was injected and healed, with its recording.

    Attributes:
        where: The sides, described by roles.
        setting: The replication mode, as a translated word.
        predicted: The predicted outcome, or None if it could not be predicted.
        measured: The outcome at the end of the partition.
        session: The session that recorded the partition.
    """

    where: str
    setting: str
    predicted: PartitionOutcome | None
    measured: PartitionOutcome
    session: Session

    @property
    def another_leader(self) -> bool:
        """True if another node became leader during the partition."""
        return self.measured.leadership == "another"

    @property
    def is_writable(self) -> bool:
        """True if clients could write at the end of the partition."""
        return self.measured.is_writable

    @property
    def lost(self) -> int | None:
        """The number of acknowledged commits that are missing on the leader; None if they were not counted."""
        return lost_commits(self.session.accounts)

    def row(self) -> dict[str, str]:
        """Return this partition's row of the explorer's table, by translated column title."""
        outage = self.session.outage()
        leader = {"same": tr("the same"), "another": tr("another"), "nobody": tr("nobody")}
        return {
            tr("partition"): self.where,
            tr("replication"): self.setting,
            "leader": leader[self.measured.leadership],
            tr("clients can write"): tr("yes") if self.is_writable else tr("no"),
            tr("as predicted"): NOTHING if self.predicted is None else "✓" if self.predicted == self.measured else "✗",
            tr("no commit for"): (outage.waited_words if outage else None) or NOTHING,
            tr("commits lost"): NOTHING if self.lost is None else str(self.lost),
        }


def sides_of(topology: Topology, cluster: Cluster, *sides: str) -> tuple[Group, ...]:
    """Return the nodes on each side of a partition.

    Args:
        topology: The lab's nodes and groups.
        cluster: The cluster's present state, which gives the roles.
        *sides: For each side, nodes, groups and roles with commas between them. The roles are ``leader``, ``replicas``,
            ``replica`` (the synchronous standby if there is one) and ``rest`` (all other nodes).

    Returns:
        One group of node names for each side.

    Raises:
        UnknownNodeError: A word is no node, group or role.
        LabError: The cluster has no leader, or no replica.
    """
    if cluster.leader is None or not cluster.replicas:
        raise LabError(
            tr(
                "The cluster needs a leader and a replica for this, and is now: {cluster}. Wait, or heal the lab.",
                cluster=cluster,
            )
        )
    replicas = sorted(cluster.replicas, key=lambda member: not member.is_synchronous)
    roles = {
        "leader": [cluster.leader.node],
        "replica": [replicas[0].node],
        "replicas": [member.node for member in replicas],
        REST: [],
    }
    groups = [topology.expand(node for word in side.split(",") for node in roles.get(word, [word])) for side in sides]
    assigned_nodes = {node for group in groups for node in group}
    rest = [node for node in topology.names if node not in assigned_nodes]
    return tuple(tuple(rest if side == REST else group) for side, group in zip(sides, groups, strict=True))


def in_roles(topology: Topology, leader: str | None, groups: Sequence[Group], *, one_way: bool = False) -> str:
    """Describe the sides by roles, so that the description holds whichever node is leader.

    The backup server is named only where it is alone.

    Args:
        topology: The lab's nodes.
        leader: The present leader, if there is one.
        groups: The nodes on each side.
        one_way: Separate the sides with an arrow instead of a bar.

    Returns:
        A text such as ``leader + 1 replica | 1 replica + etcd``.
    """

    def words(group: Group) -> str:
        replicas = sum(node in topology.postgres and node != leader for node in group)
        etcd_members = [node for node in group if node in topology.etcd]
        others = [node for node in group if node not in (*topology.postgres, *topology.etcd)]
        parts = [tr("leader")] if leader in group else []
        if replicas:
            parts.append(plural("{count} replica", "{count} replicas", replicas))
        parts += ["etcd"] if len(etcd_members) == len(topology.etcd) else etcd_members
        return "\u00a0+\u00a0".join(parts or others)  # a table breaks the line at " + ", between two faults

    return (" → " if one_way else " | ").join(words(group) for group in groups)


def watch_seconds(prediction: Prediction, timing: Timing) -> float:
    """Return how long a partition must last until its effect is certain.

    A leader that is predicted to stay must outlast the time in which it could demote itself. In the other cases,
    another member could take over until the lease has expired.

    Args:
        prediction: The prediction for the partition.
        timing: Patroni's timing settings.

    Returns:
        The duration in seconds.
    """
    leader_stays = prediction.leaders == (prediction.old_leader,)
    latest = max(alternative.high_seconds for alternative in (prediction, *prediction.otherwise))
    latest += PAUSE_SECONDS * timeout_factor()
    return max(timing.given_up_seconds if leader_stays else timing.taken_over_seconds, latest)


class Explorer:
    """The partition explorer of one lab.

    Args:
        lab: The lab whose network is partitioned.

    Attributes:
        runs: The partitions so far, oldest first, for ``table``.
    """

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.runs: list[PartitionRun] = []
        self._engine = incidents.engine(lab)
        self._running = threading.Lock()

    @property
    def leader(self) -> str | None:
        """The present leader, or None."""
        return self.lab.patroni.known_leader()

    def predict(self, *sides: str, one_way: bool = False) -> Prediction:
        """Predict the effect of a partition on the present cluster, without injecting it.

        Args:
            *sides: The sides, as for ``run``.
            one_way: Block only the packets from the first side to the second.

        Returns:
            The simulator's prediction.

        Raises:
            UnknownNodeError: A side names an unknown node.
            LabError: The cluster has no leader with a replica, or the partition is not possible.
        """
        lab_state = self._engine.lab_state()
        kind, groups = _incident(lab_state, sides, one_way=one_way)
        targets = self._engine.targets(incidents.kind_of(kind), groups, lab_state)
        return predict(incidents.kind_of(kind).question(lab_state, *targets))

    def run(self, *sides: str, one_way: bool = False) -> PartitionRun:
        """Record a client, partition the network, wait for the effect, heal, and compare with the prediction.

        Args:
            *sides: For each side, nodes, groups and roles (``leader``, ``replica``, ``replicas``, ``rest``) with commas
                between them. ``run("leader", "clients")`` separates the clients from the leader.
            one_way: Block only the packets from the first side to the second.

        Returns:
            The partition, with its predicted and its measured outcome.

        Raises:
            LabError: The incident can't be injected, another partition is in place, or the lab is not healthy
                afterwards.
        """
        if not self._running.acquire(blocking=False):
            raise LabError(tr("A network partition is already in place. Wait until it is healed."))
        try:
            require_no_challenge(self.lab)
            return self._run(sides, one_way)
        finally:
            self._running.release()

    def _run(self, sides: Sequence[str], one_way: bool) -> PartitionRun:
        initial_state = self._engine.lab_state()
        kind, groups = _incident(initial_state, sides, one_way=one_way)
        where = in_roles(initial_state.topology, initial_state.leader, groups, one_way=one_way)
        where = where or f"{tr('clients')} | {tr('leader')}"
        canvas = display.NotebookCanvas()
        with experiment.start(self.lab, f"cut-{len(self.runs) + 1}") as session:
            with incidents.incident(self.lab, kind, *groups) as incident:
                canvas.draw(*_picture(initial_state, groups, incident.prediction))
                measured = PartitionOutcome.measured(_wait_for_effect(session, incident.prediction), session.recording)
            report = incidents.heal(self.lab)
            if not report.ok:
                raise LabError(str(report))
            experiment.wait_for_writes(session)
        predicted = PartitionOutcome.predicted(incident.prediction, initial_state.leader or "")
        run = PartitionRun(where, _replication(initial_state), predicted, measured, session)
        self.runs.append(run)
        canvas.draw(*_picture(initial_state, groups, incident.prediction, run))
        return run

    def table(self) -> Comparison:
        """Return a table with one row for each partition so far.

        Raises:
            UsageError: There has been no partition yet.
        """
        if not self.runs:
            raise UsageError(tr("There has been no network partition yet: run one first."))
        return Comparison([run.row() for run in self.runs])

    def show(self) -> None:
        """Show the map with its buttons; without a kernel, the nodes and their roles."""
        lab_state = self._engine.lab_state()
        display.draw_widget(display.NotebookCanvas(), _Map(self, lab_state.topology).widget, *_picture(lab_state, ()))


def _incident(lab_state: LabState, sides: Sequence[str], *, one_way: bool) -> tuple[str, tuple[Group, ...]]:
    """Return the catalogue's incident for these sides, and its groups: none if the incident finds the leader itself."""
    if CLIENTS in sides:
        if set(sides) != {CLIENTS, "leader"} or one_way:
            raise UsageError(tr('Clients can only be cut off from the leader: run("leader", "clients").'))
        return "primary-cut-from-client", ()
    cluster = lab_state.cluster or Cluster(lab_state.topology.scope)
    return "one-way-partition" if one_way else "partition", sides_of(lab_state.topology, cluster, *sides)


def _replication(lab_state: LabState) -> str:
    return tr("asynchronous") if lab_state.settings.synchronous == "off" else tr("synchronous")


def is_certain(outage: Outage, watch_for_seconds: float) -> bool:
    """Return whether the effect of a partition can no longer change.

    Args:
        outage: The outage as measured so far.
        watch_for_seconds: How long the partition must last at least; see ``watch_seconds``.

    Returns:
        True if clients write to another leader, or if the partition has lasted long enough and the client has not just
        begun to wait.
    """
    if outage.failed_over and outage.is_over:
        return True
    waits_since = None if outage.is_over else outage.last_commit_at
    is_pausing = waits_since is not None and outage.observed_until - waits_since < PAUSE_SECONDS
    return outage.observed_until - outage.fault_at > watch_for_seconds and not is_pausing


def _wait_for_effect(session: Session, prediction: Prediction) -> Outage:
    """Wait until clients write to another leader, or until that can no longer happen. Raises ``WaitTimeoutError``."""
    watch_for_seconds = watch_seconds(prediction, session.settings.timing)

    def effect() -> Outage | None:
        session.check()
        outage = measure_outage(session.recording, prediction=prediction)
        return outage if outage is not None and is_certain(outage, watch_for_seconds) else None

    return wait_until(
        effect, goal=tr("the effect of the network partition"), timeout=watch_for_seconds + SLACK_SECONDS, every=0.5
    )


# Rendering


def _picture(
    lab_state: LabState, groups: Sequence[Group], prediction: Prediction | None = None, run: PartitionRun | None = None
) -> tuple[str, str]:
    """Return the map with the sides, the prediction and, once it is known, the outcome, as HTML and as text."""
    topology, leader = lab_state.topology, lab_state.leader
    side = {node: place for place, group in enumerate(groups) for node in group}
    blocks, lines = "", []
    for role, nodes in (("etcd", topology.etcd), ("postgres", topology.postgres)):
        title = group_titles()[role][0]
        chips = "".join(_chip(node, side.get(node), leads=node == leader) for node in nodes)
        blocks += (
            f'<div style="background-color:{FAINT};border-radius:8px;padding:8px 3px 4px 10px;margin:0 9px 9px 0">'
            f'<b>{escape(title)}</b><div style="display:flex;flex-wrap:wrap;margin:6px 0 0 0">{chips}</div></div>'
        )
        node_labels = [f"{node} {_letter(side[node])}" if node in side else node for node in nodes]
        lines.append(f"{title}: {', '.join(node_labels)}")
    results = [(tr("predicted"), prediction.short())] if prediction else []
    if run:
        results.append((tr("measured"), str(run.measured)))
    lines += [f"{label}: {text}" for label, text in results]
    rows = "".join(f'<div><span style="{MUTED}">{label}:</span> {escape(text)}</div>' for label, text in results)
    verdict = run.predicted == run.measured if run and run.predicted else None
    colour = LINE if verdict is None else GOOD if verdict else BAD
    if verdict is not None:
        mark = tr("✓ as predicted") if verdict else tr("✗ not as predicted")
        rows += f'<div style="color:{colour}">{mark}</div>'
        lines.append(mark)
    html = f'<div style="display:flex;flex-wrap:wrap">{blocks}</div>' + (display.card(rows, colour) if rows else "")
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
    """The explorer's widgets: a button for each node, which moves it to the next side, and one that partitions."""

    def __init__(self, explorer: Explorer, topology: Topology) -> None:
        import ipywidgets as w

        self._explorer, self._side = explorer, dict.fromkeys((*topology.etcd, *topology.postgres), 0)
        # A click has a context of its own, whose output JupyterLab drops.
        self._cell_context = contextvars.copy_context()
        self._buttons = {node: w.Button(layout=w.Layout(width="6.5em")) for node in self._side}
        self._one_way = w.Checkbox(description=tr("only from A to B"), indent=False, layout=w.Layout(width="auto"))
        self._run_button = w.Button(
            description=tr("Partition and compare"),
            button_style="primary",
            disabled=True,
            layout=w.Layout(width="auto"),
        )
        self._message, self._leader = w.HTML(), w.HTML()
        rows = []
        for role, nodes in (("etcd", topology.etcd), ("postgres", topology.postgres)):
            title = w.HTML(f"<b>{group_titles()[role][0]}</b>", layout=w.Layout(width="7em"))
            rows.append(w.HBox([title, *(self._buttons[node] for node in nodes)]))
        rows[-1].children += (self._leader,)
        self.widget = w.VBox([*rows, w.HBox([self._run_button, self._one_way]), self._message])
        for node, button in self._buttons.items():
            button.on_click(lambda _, node=node: self._move(node))
        self._one_way.observe(lambda _: self._start_prediction(), names="value")
        self._run_button.on_click(lambda _: self._start())
        self._label_buttons()
        self._show_leader()
        self._show_message(tr("Click a node to put it on side A, B or C. A node on no side reaches all others."))

    @property
    def sides(self) -> list[str]:
        """The sides that have nodes, in the form that ``Explorer.run`` takes."""
        groups = [[node for node, side in self._side.items() if side == number] for number in (1, 2, 3)]
        return [",".join(group) for group in groups if group]

    def _move(self, node: str) -> None:
        self._side[node] = (self._side[node] + 1) % (len(SIDES) + 1)
        self._label_buttons()
        self._start_prediction()

    def _label_buttons(self) -> None:
        for node, button in self._buttons.items():
            side = self._side[node]
            button.description = f"{node} · {SIDES[side - 1]}" if side else node
            button.style.button_color = SIDE_COLOURS[side - 1] if side else None
            button.style.text_color = "white" if side else None

    def _show_leader(self) -> None:
        leader = self._explorer.leader or tr("nobody")
        self._leader.value = f'<span style="margin-left:1em">{escape(tr("Leader: {leader}", leader=leader))}</span>'

    def _start_prediction(self) -> None:
        self._run_button.disabled = len(self.sides) < 2
        if self._run_button.disabled:
            self._show_message(tr("A network partition needs two sides."))
            return
        self._show_message(tr("Simulating …"))
        self._in_thread(self._predict)

    def _in_thread(self, work: Callable[[Sequence[str], bool], None]) -> None:
        arguments = (work, self.sides, self._one_way.value)
        threading.Thread(target=self._cell_context.copy().run, args=arguments, name="partition", daemon=True).start()

    def _predict(self, sides: Sequence[str], one_way: bool) -> None:
        """Show the prediction; runs in a thread, so that the next click need not wait."""
        try:
            message = f"{tr('predicted')}: {self._explorer.predict(*sides, one_way=one_way).sentence()}"
        except LabError as error:
            message = str(error)
        if (sides, one_way) == (self.sides, self._one_way.value):
            self._show_message(message)

    def _start(self) -> None:
        """Run the partition in a thread, so that the kernel stays free; its output appears below the map."""
        self._run_button.disabled = True
        self._in_thread(self._run)

    def _run(self, sides: Sequence[str], one_way: bool) -> None:
        try:
            run = self._explorer.run(*sides, one_way=one_way)
        except Exception as error:  # no caller would show an error of this thread
            self._show_message(str(error))
        else:
            self._show_message(f"{tr('measured')}: {run.measured}")
        finally:
            self._show_leader()
            self._run_button.disabled = False

    def _show_message(self, sentence: str) -> None:
        self._message.value = f'<div style="max-width:60em;line-height:1.4">{escape(sentence)}</div>'
