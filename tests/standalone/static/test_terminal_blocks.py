"""Each terminal block can be pasted whole into one shell, which its caption names.

Bash reads a paste whole. In a block that begins with ``ssh pg-1``, the other lines therefore run on the host, after
the logout.
"""

from __future__ import annotations

import re
import subprocess
import textwrap
from itertools import pairwise

import pytest

from labhelpers.course.authoring.catalogue import notebooks_directory
from labhelpers.course.authoring.runbook_pages import course_pages
from labhelpers.course.authoring.tasks import tasks_of
from labhelpers.lab.edition import DEFAULT_EDITION, NEXT_EDITION, Edition
from tests.support.course_files import read_course

BLOCK = re.compile(r"^ *```(?:bash|sh|shell|console)\n(.*?)^ *```$", re.M | re.S)
NODE = r"(?:e[123]|pg-[123]|backup|\$\w+)"
USER = r"`(?:root|postgres)`"
CAPTION = {
    "en": re.compile(
        r"In the cell, below its first line:|"
        r"On (the host|your laptop|"
        rf"(the leader|each replica|each node involved|etcd's leader|`{NODE}`((,| and) `{NODE}`)*), as {USER})"
        r"(, in a second terminal)?:"
    ),
    "fr": re.compile(
        r"Dans la cellule, sous sa première ligne :|"
        r"Sur (l'hôte|votre poste|"
        rf"(le leader|chaque secondaire|chaque nœud concerné|le leader d'etcd"
        rf"|`{NODE}`((,| et) `{NODE}`)*), en tant que {USER})"
        r"(, dans un second terminal)? :"
    ),
}
HERE_DOCUMENT = re.compile(r"<<'?(\w+)'?([^\n]*)\n.*?^\1$", re.M | re.S)
COMMENT = re.compile(r"\s+# .*")
CHANGES_SHELL = re.compile(
    rf"^\s*((\S*workshop )?ssh (-\w )*(root@)?({NODE}|[A-Z]+)|sudo( -\w+)+( postgres)?|(sudo )?su( -l?)?( \w+)?)$"
    r"|(^|; *)(exit|logout)( \d+)?(;|$)|^set -e"
)
"""Opens or closes a shell. So does ``set -e`` at the first error, unless it is indented in a subshell."""
PLACEHOLDER = re.compile(r"…|^\w+=[#>] ")
INTERACTIVE = re.compile(
    r"(^|\s)(editor|nano|vim?|less|watch|read|systemctl edit|tail -f|journalctl -\w*f\w*)\s"
    r"|^ssh( -\w( \S+)?)* \S+$"
    r"|\\password"
    r"|patronictl list.* -e?w"
    r"|patronictl (edit-config|switchover|failover|restart|reinit|remove|flush)\b(?!.*--force)"
    r"|^(sudo -iu postgres )?psql\b(?!.*( -\w*[cf] |<<|\|))"
)
"""Reads the keyboard or runs until Ctrl-C, and so must end its block."""


def problems_of(text: str, language: str) -> list[str]:
    """Return what is wrong with the terminal blocks of a prose cell."""
    problems = []
    for block in BLOCK.finditer(text):
        script = HERE_DOCUMENT.sub(r"<<\2", textwrap.dedent(block[1]))
        lines = re.sub(r"(?:\\|(\|))\n", r"\1", COMMENT.sub("", script)).strip().splitlines()
        paragraph = text[: block.start()].rstrip().rpartition("\n\n")[2].strip()
        if not CAPTION[language].fullmatch(paragraph):
            problems.append(f"no caption: {lines[0]}")
        problems += [f"changes the shell: {line}" for line in lines if CHANGES_SHELL.search(line)]
        problems += [f"cannot be pasted: {line}" for line in lines if PLACEHOLDER.search(line)]
        problems += [f"must end its block: {line}" for line in lines[:-1] if INTERACTIVE.search(line)]
    return problems


@pytest.mark.parametrize("edition", [DEFAULT_EDITION, NEXT_EDITION], ids=["default", "next"])
def test_each_block_has_a_caption_and_can_be_pasted_whole(edition: Edition) -> None:
    problems = [
        f"{chapter.path.name}:{cell.line}: {problem}"
        for chapter in read_course(edition=edition)
        for cell in chapter.cells
        if cell.kind == "markdown" and cell.lang
        for problem in problems_of(cell.text, cell.lang)
    ]
    for path, text in course_pages(notebooks_directory(), edition).items():
        problems += [f"{path}: {problem}" for problem in problems_of(text.replace("\xa0", " "), path.parts[0])]
    assert problems == []


def test_solution_that_is_shown_for_the_cell_has_the_first_line_of_that_cell() -> None:
    for chapter in read_course():
        below = dict(pairwise(cell.id for cell in chapter.cells_in("en")))
        first_lines = {cell.id: cell.text.partition("\n")[0] for cell in chapter.cells_in("en")}
        for task in tasks_of(chapter, "en"):
            exercise = first_lines[below[task.card.id]]
            is_for_cell = "below its first line" in task.solution_markdown
            if task.solution and (is_for_cell or re.match("%%sql|%%file|.*--secret", exercise)):
                assert is_for_cell and task.solution.text.splitlines()[1] == exercise, task.check


def test_bash_accepts_the_syntax_of_each_block() -> None:
    texts = [cell.text for chapter in read_course() for cell in chapter.cells if cell.kind == "markdown"]
    texts += course_pages(notebooks_directory()).values()
    script = "".join(f"{{\n{block}}}\n" for text in texts for block in BLOCK.findall(text))
    result = subprocess.run(["bash", "-n"], input=script, text=True, capture_output=True, check=False)
    assert (result.returncode, result.stderr) == (0, "")


@pytest.mark.parametrize(
    "script",
    [
        "ssh e3\nrm -rf member",
        "ssh pg-1  # and: pg-2\npg_dropcluster 17 shop",
        "workshop ssh e1\nhostname",
        "sudo -iu postgres\npatronictl list",
        "su - postgres\npatronictl list",
        "sleep 12; exit\nworkshop heal",
        "set -e\nfalse",
        "psql -d app\nselect 1;",
        "vim patroni.yml\nsystemctl reload patroni",
        "patronictl edit-config\npatronictl list",
        "patronictl list -ew 1\nworkshop heal",
        "cd …/playbook",
    ],
)
def test_unsafe_block_is_rejected(script: str) -> None:
    assert problems_of(f"On the host:\n\n```bash\n{script}\n```", "en")


def test_commands_for_one_shell_are_accepted() -> None:
    script = "ssh pg-1 bash <<'END'\nexit 1\nEND\npsql -c 'select 1'\npatronictl list -ew 1"
    assert problems_of(f"On `pg-2` and `pg-3`, as `postgres`:\n\n```bash\n{script}\n```", "en") == []


@pytest.mark.parametrize("above", ["", "In a terminal:", "On `pg-1`:", "Sur l'hôte :"])
def test_block_without_a_caption_is_rejected(above: str) -> None:
    assert problems_of(f"{above}\n\n```bash\nhostname\n```", "en") == ["no caption: hostname"]


def test_no_terminal_section_stands_directly_above_a_prediction() -> None:
    """Its commands can only come from a cell below the prediction, such as a button."""
    problems = [
        f"{chapter.path.name}:{text.line}"
        for chapter in read_course()
        for text, following in pairwise(chapter.cells_in("en"))
        if "<summary>In a terminal" in text.text and "predict" in following.metadata.get("tags", ())
    ]
    assert problems == []
