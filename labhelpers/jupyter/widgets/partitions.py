"""The partition explorer: predicts the effect of a network partition, injects it, and compares the two.

Typical use in a notebook:

    explorer = partition.Explorer(lab)
    explorer.run("leader", "etcd")          # partition, wait for the effect, heal, compare
    explorer.run("leader,replica", "rest")  # every node is on a side
    explorer.show()                         # a map that does the same: each click puts a node on the next side
    explorer.table()                        # this explorer's partitions, predicted and measured

A side is written as for ``workshop break partition``: nodes and groups with commas between them. A node on no side
reaches all others.
"""

from __future__ import annotations

import contextvars
import threading
from collections.abc import Callable, Sequence
from itertools import combinations
from typing import TYPE_CHECKING

from markupsafe import Markup

from labhelpers import incidents
from labhelpers.common.errors import LabError, UsageError
from labhelpers.common.i18n import tr
from labhelpers.course.challenges.state import require_no_challenge
from labhelpers.incidents.journal import Group
from labhelpers.incidents.lab_state import LabState
from labhelpers.incidents.prediction import Prediction, predict
from labhelpers.jupyter.widgets import display
from labhelpers.jupyter.widgets.display import BAD, GOOD, LINE, markup
from labhelpers.jupyter.widgets.nodemap import group_titles
from labhelpers.jupyter.widgets.partition_runs import (
    PartitionOutcome,
    PartitionRun,
    in_roles,
    incident_for,
    replication_mode,
    wait_for_effect,
)
from labhelpers.lab.nodes.topology import Topology
from labhelpers.recording import experiment
from labhelpers.recording.text_table import TextTable

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

SIDES = "ABC"
SIDE_COLOURS = ("#0072b2", "#d55e00", "#009e73")
"""The colours of the sides, from Okabe and Ito's palette. Each side also has a letter."""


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
            one_way: Block only the packets from each side to the sides after it.

        Returns:
            The simulator's prediction.

        Raises:
            UnknownNodeError: A side names an unknown node.
            LabError: The cluster has no leader with a replica, or the partition is not possible.
        """
        lab_state = self._engine.lab_state()
        kind, groups = incident_for(lab_state, sides, one_way=one_way)
        targets = self._engine.targets(incidents.kind_of(kind), groups, lab_state)
        return predict(incidents.kind_of(kind).question(lab_state, *targets))

    def run(self, *sides: str, one_way: bool = False) -> PartitionRun:
        """Record a client, partition the network, wait for the effect, heal, and compare with the prediction.

        Args:
            *sides: For each side, nodes, groups and roles (``leader``, ``replica``, ``replicas``, ``rest``) with commas
                between them. ``run("leader", "clients")`` separates the clients from the leader.
            one_way: Block only the packets from each side to the sides after it.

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
        kind, groups = incident_for(initial_state, sides, one_way=one_way)
        where = in_roles(initial_state.topology, initial_state.leader, groups, one_way=one_way)
        where = where or f"{tr('clients')} | {tr('leader')}"
        canvas = display.NotebookCanvas()
        with experiment.start(self.lab, f"cut-{len(self.runs) + 1}") as session:
            with incidents.incident(self.lab, kind, *groups) as incident:
                canvas.draw(*_picture(initial_state, groups, incident.prediction))
                measured = PartitionOutcome.measured(wait_for_effect(session, incident.prediction), session.recording)
            report = incidents.heal(self.lab)
            if not report.ok:
                raise LabError(str(report))
            experiment.wait_for_writes(session)
        predicted = PartitionOutcome.predicted(incident.prediction, initial_state.leader or "")
        run = PartitionRun(where, replication_mode(initial_state), predicted, measured, session)
        self.runs.append(run)
        canvas.draw(*_picture(initial_state, groups, incident.prediction, run))
        return run

    def table(self) -> TextTable:
        """Return a table with one row for each partition so far.

        Raises:
            UsageError: There has been no partition yet.
        """
        if not self.runs:
            raise UsageError(tr("No network partition has been run since the kernel started: run one first."))
        return TextTable([run.row() for run in self.runs])

    def show(self) -> None:
        """Show the map with its buttons; without a kernel, the nodes and their roles."""
        lab_state = self._engine.lab_state()
        display.draw_widget(display.NotebookCanvas(), _Map(self, lab_state.topology).widget, *_picture(lab_state, ()))


def _picture(
    lab_state: LabState, groups: Sequence[Group], prediction: Prediction | None = None, run: PartitionRun | None = None
) -> tuple[Markup, str]:
    """Return the map with the sides, the prediction and, once it is known, the outcome, as HTML and as text."""
    topology, leader = lab_state.topology, lab_state.leader
    side = {node: place for place, group in enumerate(groups) for node in group}
    blocks, lines = Markup(), []
    for role, nodes in (("etcd", topology.etcd), ("postgres", topology.postgres)):
        title = group_titles()[role][0]
        blocks += markup(
            '<div style="background-color:{FAINT};border-radius:8px;padding:8px 3px 4px 10px;margin:0 9px 9px 0">'
            '<b>{}</b><div style="display:flex;flex-wrap:wrap;margin:6px 0 0 0">{}</div></div>',
            title,
            Markup().join(_chip(node, side.get(node), leads=node == leader) for node in nodes),
        )
        node_labels = [f"{node} {_letter(side[node])}" if node in side else node for node in nodes]
        lines.append(f"{title}: {', '.join(node_labels)}")
    results = [(tr("predicted"), prediction.short())] if prediction else []
    if run:
        results.append((tr("measured"), str(run.measured)))
    results = [(label + tr(":"), text) for label, text in results]
    lines += map(" ".join, results)
    rows = Markup().join(markup('<div><span style="{MUTED}">{}</span> {}</div>', *result) for result in results)
    verdict = run.predicted == run.measured if run and run.predicted else None
    colour = LINE if verdict is None else GOOD if verdict else BAD
    if verdict is not None:
        mark = tr("✓ as predicted") if verdict else tr("✗ not as predicted")
        rows += markup('<div style="color:{}">{}</div>', colour, mark)
        lines.append(mark)
    html = markup('<div style="display:flex;flex-wrap:wrap">{}</div>{}', blocks, rows and display.card(rows, colour))
    return html, "\n".join(lines)


def _letter(side: int) -> str:
    return SIDES[side % len(SIDES)]


def _chip(node: str, side: int | None, *, leads: bool) -> Markup:
    colour = LINE if side is None else SIDE_COLOURS[side % len(SIDE_COLOURS)]
    label = markup('<b style="{MONO}">{}</b>', node)
    if leads:
        label += markup(' <span style="{MUTED};font-size:0.9em">{}</span>', tr("leader"))
    if side is not None:
        label += markup(' <b style="color:{}">{}</b>', colour, _letter(side))
    style = f"border:2px solid {colour};border-radius:6px;padding:3px 9px;margin:0 7px 6px 0"
    return markup('<div style="{}">{}</div>', style, label)


class _Map:
    """The explorer's widgets: a button for each node, which moves it to the next side, and one that partitions."""

    def __init__(self, explorer: Explorer, topology: Topology) -> None:
        import ipywidgets as w

        self._explorer, self._side = explorer, dict.fromkeys((*topology.etcd, *topology.postgres), 0)
        # A click has a context of its own, whose output JupyterLab drops.
        self._cell_context = contextvars.copy_context()
        self._buttons = {node: w.Button(layout=w.Layout(width="6.5em")) for node in self._side}
        self._one_way = w.Checkbox(indent=False, layout=w.Layout(width="auto"))
        self._run_button = w.Button(
            description=tr("Partition and compare"),
            button_style="primary",
            disabled=True,
            layout=w.Layout(width="auto"),
        )
        self._message, self._leader = w.HTML(), w.HTML()
        rows = []
        for role, nodes in (("etcd", topology.etcd), ("postgres", topology.postgres)):
            title = w.HTML(markup("<b>{}</b>", group_titles()[role][0]), layout=w.Layout(width="7em"))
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
        letters = [SIDES[side - 1] for side in sorted(set(self._side.values())) if side]
        directions = ", ".join(map(" → ".join, combinations(letters, 2))) or "A → B"
        self._one_way.description = tr("block only {directions}", directions=directions)

    def _show_leader(self) -> None:
        leader = self._explorer.leader or tr("nobody")
        self._leader.value = markup('<span style="margin-left:1em">{}</span>', tr("Leader: {leader}", leader=leader))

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
            message = f"{tr('predicted')}{tr(':')} {self._explorer.predict(*sides, one_way=one_way).sentence()}"
        except LabError as error:
            message = str(error)
        if (sides, one_way) == (self.sides, self._one_way.value) and not self._run_button.disabled:
            self._show_message(message)

    def _start(self) -> None:
        """Run the partition in a thread, so that the kernel stays free; its output appears below the map."""
        self._disable(True)
        self._show_message(tr("The experiment is running. The links are restored once the effect is clear."))
        self._in_thread(self._run)

    def _disable(self, is_disabled: bool) -> None:
        for control in (*self._buttons.values(), self._one_way, self._run_button):
            control.disabled = is_disabled

    def _run(self, sides: Sequence[str], one_way: bool) -> None:
        try:
            run = self._explorer.run(*sides, one_way=one_way)
        except Exception as error:  # no caller would show an error of this thread
            self._show_message(str(error))
        else:
            self._show_message(f"{tr('measured')}{tr(':')} {run.measured}")
        finally:
            self._show_leader()
            self._disable(False)

    def _show_message(self, sentence: str) -> None:
        self._message.value = markup('<div style="max-width:60em;line-height:1.4">{}</div>', sentence)
