"""Words a challenge's introduction and its end for a terminal."""

from __future__ import annotations

import shutil
import textwrap
from collections.abc import Sequence
from dataclasses import dataclass

from labhelpers.common.i18n import tr
from labhelpers.common.suggested_commands import command_hint
from labhelpers.course.challenges.catalogue import CHALLENGES, find
from labhelpers.course.challenges.state import (
    ChallengeRecord,
)
from labhelpers.lab.nodes.topology import load_topology


def explanation(record: ChallengeRecord, lab: str) -> str:
    """Explain a challenge that has ended.

    Returns:
        A heading, and an item for each fault with the problem and a good repair, in the order of the repairs.
    """
    challenge, topology = find(record.name), load_topology(lab)
    lines = []
    for fault in reversed(challenge.faults):
        if fault.explanation:
            lines.append(fault.explanation.translate(**record.values))
        else:
            candidates = (challenge, *CHALLENGES.values())
            guidance = next(other.guidance for other in candidates if other.guidance and fault in other.faults)
            _, problem, repair = guidance.texts(record.values, topology)
            lines.append(f"{problem} {repair}")
    return "\n".join([tr("The cause, and a good repair:"), *(wrapped(f"- {line}") for line in lines)])


def wrapped(text: str) -> str:
    """Break a paragraph between words, which a terminal does not do."""
    return textwrap.fill(text, shutil.get_terminal_size().columns, break_long_words=False, break_on_hyphens=False)


@dataclass(frozen=True, slots=True)
class Solved:
    """The result of a solved challenge.

    Attributes:
        record: The challenge's final record, with its hints and cost.
        at: The time of the repair, before the test, in seconds since 1970.
        lab: The lab's name.
        remarks: What is bad practice in the repair.
    """

    record: ChallengeRecord
    at: float
    lab: str
    remarks: Sequence[str] = ()

    def __str__(self) -> str:
        goto_command = command_hint(f"goto {self.record.snapshot_name}", self.lab)
        summary = self.record.summary(self.at)
        lines = [tr("Solved in {took}, and the repair holds.", took=summary)]
        lines += [wrapped(tr("It works, but it is bad practice. {remark}", remark=remark)) for remark in self.remarks]
        if self.record.can_write:
            lines.append(str(self.record.cost))
        lines.append(explanation(self.record, self.lab))
        lines.append(tr("Return the lab to its state before the challenge: {back}", back=goto_command))
        return "\n".join(lines)


def introduction(record: ChallengeRecord, lab: str) -> str:
    """Return a challenge's symptom, and the commands with which the trainee goes on in the lab of that name."""
    shell = command_hint(tr("ssh NODE"), lab)
    hints, end = command_hint("challenge --hint", lab), command_hint("challenge --give-up", lab)
    repeat_command = command_hint(f"challenge --seed {record.seed} {record.name}", lab)
    lines = (
        wrapped(find(record.name).symptom(record.values)),
        "",
        tr("Find the cause and repair it, in a free terminal: {shell}. The challenge ends by itself.", shell=shell),
        tr("A hint: {hints}. Give up: {end}", hints=hints, end=end),
        tr("Give somebody else the same challenge: {again}", again=repeat_command),
    )
    return "\n".join(lines)


def gone() -> str:
    """Return the message for a challenge that is no longer in the lab."""
    return tr("The challenge has ended: it was given up, or the lab was put into another state.")
