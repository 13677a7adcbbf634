"""Declares chapter 00, the welcome to the course: it checks that the nodes run and answer."""

from __future__ import annotations

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.toolkit import ChapterSpec, Findings, check
from labhelpers.course.toolkit.check_helpers import all_running, run_probes
from labhelpers.course.toolkit.questions import LookupTask, question
from labhelpers.lab.lab import Lab


@check("00.nodes", title=LazyText("The nodes run and answer"))
def nodes(lab: Lab) -> Findings:
    """Check that every node is running and can execute a command."""
    stopped = list(all_running(lab, lab.topology.names))
    yield from stopped
    down = {finding.node for finding in stopped}
    _, unreachable = run_probes(lab, [name for name in lab.topology.names if name not in down], {"up": "true"})
    yield from unreachable


def _explain_release(lab: Lab, answer: str) -> str | None:
    if any(character.isdigit() for character in answer):
        return tr("the code name is one word, without the version number")
    return None


CHAPTER = ChapterSpec(
    "00",
    requires=("start.nodes",),
    checks=(nodes,),
    leaves_no_trace=True,
    tasks=(
        question(
            "debian-name",
            LazyText("Find the name of the nodes' Debian release"),
            LookupTask("pg-1", ". /etc/os-release; echo $VERSION_CODENAME"),
            LazyText("It is in the file /etc/os-release."),
            "cat /etc/os-release",
            explain=_explain_release,
        ),
    ),
)
