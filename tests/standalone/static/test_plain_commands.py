"""What a trainee reads is what a DBA would type, and the waits are in hidden cells."""

from __future__ import annotations

import re
import subprocess
from itertools import pairwise

import pytest

from labhelpers.course.authoring.tasks import tasks_of
from labhelpers.lab.edition import DEFAULT_EDITION, NEXT_EDITION, Edition
from tests.support.course_files import read_course

SHELL_MAGICS = ("%%on", "%%host", "%%wait", "%watch")
WAITING_LOOP = re.compile(r"^ *(until|while) ", re.M)
WAIT = re.compile(rf"{WAITING_LOOP.pattern}|\A%%wait ", re.M)
WAITING_CALL = re.compile(
    r"^[^%\n]*\b(wait_for_(?!leader)|wait_for\(|wait_until|write_again|finish\(\))|consumer\.count", re.M
)
CLUTTER = re.compile(rf"{WAIT.pattern}|\bsleep \d|--until |\w\(\) \{{|\| cut -c", re.M)
LESSONS = ("while kill -0", "etcdctl lease grant")
"""The cells in which a loop shows a change over time: the nodes start, and a lease expires."""

pytestmark = pytest.mark.parametrize("edition", [DEFAULT_EDITION, NEXT_EDITION], ids=["default", "next"])


def test_visible_cell_has_no_wait_function_or_truncated_output(edition: Edition) -> None:
    problems = [
        f"{chapter.path.name}:{cell.line}: {match[0]}"
        for chapter in read_course(edition=edition)
        for cell in chapter.cells
        if cell.text.startswith(SHELL_MAGICS) and not cell.is_automatic
        if (match := CLUTTER.search(cell.text)) and not any(lesson in cell.text for lesson in LESSONS)
    ]
    assert problems == []


def test_solution_on_a_card_has_no_wait_function_or_truncated_output(edition: Edition) -> None:
    problems = [
        f"{chapter.path.name}:{task.card.line}: {match[0]}"
        for chapter in read_course(edition=edition)
        for task in tasks_of(chapter, "en")
        if (match := CLUTTER.search(task.solution_markdown))
    ]
    assert problems == []


def test_hidden_wait_has_a_time_limit_and_builds_if_its_command_does(edition: Edition) -> None:
    for chapter in read_course(edition=edition):
        for command, cell in pairwise(cell for cell in chapter.cells if cell.kind == "code"):
            if cell.is_automatic and cell.text.startswith(SHELL_MAGICS) and WAIT.search(cell.text):
                place = f"{chapter.path.name}:{cell.line}"
                assert "$SECONDS -lt" in cell.text or "--timeout" in cell.text, place
                if "builds" in command.metadata.get("tags", ()):
                    assert "builds" in cell.metadata["tags"], place


def test_cell_that_only_waits_has_no_loop_of_its_own(edition: Edition) -> None:
    """A button's script may have to clean up after its wait, and a solution stays plain shell."""
    problems = [
        f"{chapter.path.name}:{cell.line}"
        for chapter in read_course(edition=edition)
        for cell in chapter.cells
        if cell.is_automatic and cell.text.startswith(SHELL_MAGICS) and WAITING_LOOP.search(cell.text)
        if "button" not in cell.metadata
    ]
    assert problems == []


def test_python_has_short_lines_and_indexes_no_result_twice_by_position(edition: Edition) -> None:
    problems = [
        f"{chapter.path.name}:{cell.line}: {line}"
        for chapter in read_course(edition=edition)
        for cell in chapter.cells
        if cell.kind == "code" and not (code := re.sub(r"\A%%solution .*\n", "", cell.text)).startswith("%%")
        for line in code.splitlines()
        if len(line) > 100 or re.search(r"\[-?\d+\]\[-?\d+\]", line)
    ]
    assert problems == []


def test_hidden_wait_says_what_it_waits_for(edition: Edition) -> None:
    """A button's label does so too, and ``%watch`` shows its condition."""
    problems = [
        f"{chapter.path.name}:{cell.line}"
        for chapter in read_course(edition=edition)
        for cell in chapter.cells
        if cell.is_automatic and (WAIT.search(cell.text) or WAITING_CALL.search(cell.text))
        if not cell.text.startswith(("%%solution", "%watch")) and not {"awaits", "button"} & cell.metadata.keys()
    ]
    assert problems == []


def test_bash_accepts_the_syntax_of_each_shell_cell(edition: Edition) -> None:
    cells = [cell.text for chapter in read_course(edition=edition) for cell in chapter.cells if cell.kind == "code"]
    bodies = [
        match[1] for text in cells if (match := re.search(r"^%%(?:on|host|wait)\b[^\n]*\n(.+)", text, re.M | re.S))
    ]
    script = "".join(f"{{\n{body}\n}}\n" for body in bodies)
    result = subprocess.run(["bash", "-n"], input=script, text=True, capture_output=True, check=False)
    assert bodies
    assert (result.returncode, result.stderr) == (0, "")


def test_wait_for_a_replica_after_a_failover_allows_for_a_rewind(edition: Edition) -> None:
    """On a busy machine, a rewind and the start after it have taken 83 s."""
    old_leader_returns = r"(?:lxc-unfreeze [^\n]* pg-\d|heal --no-wait)(?:(?!--until).)*--until "
    wait = re.compile(rf"(?:--until leader!=\S*,|{old_leader_returns})(?:streaming=\d|healthy) --timeout (\d+)", re.S)
    code = {
        chapter.number: "\n".join(c.text for c in chapter.cells if c.kind == "code")
        for chapter in read_course(edition=edition)
    }
    limits = {(number, int(limit)) for number, text in code.items() for limit in wait.findall(text)}
    assert limits and {(number, limit) for number, limit in limits if limit < 180} == set()
