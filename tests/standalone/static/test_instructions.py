"""The chapters' instructions and cards do no harm when they are followed literally, or twice."""

from __future__ import annotations

import re
from collections.abc import Iterator

from babel.messages.pofile import read_po

from labhelpers.course.authoring.catalogue import clone_root
from labhelpers.course.authoring.source import Cell
from tests.support.course_files import read_course

BACKUP_NAME = r"\S*(?:before|\.open|\.paris|\.orig|\.bak|\.old|snapshot\.db|shop-configuration)[^\s;']*"
WRITES_BACKUP = re.compile(rf"(?:\bcp(?: [^\s|;&]+)+(?= \S+$)| >|\btee|snapshot save) ({BACKUP_NAME})", re.M)
FAIL_EARLIER = ("before_the_mistake", "/root/shop-configuration", "~postgres/config_before.json")
"""The backups before which a second run fails, because the first has dropped, created or upgraded something."""
NO_BACKUPS = ("~/before-26/validation",)

EDITOR_BLOCK = re.compile(
    r"^(?:editor|vim?|nano|systemctl edit|patronictl edit-config(?! -| \S+ -))\b(?P<rest>.*)\n```"
    r"(?:\n\n```(?P<lexer>\w*))?",
    re.M,
)
WHOLE_INSTRUCTION = re.compile(r"# (add|remove|set|type) .*[:=]")

DESTROYS = re.compile(r"\breinit\b|\brebuilds? (it|the node)|new copy|restore again|Empty it|--replace")
SAVES = re.compile(r"\b([Ss]ave|rescue|keeps a copy|copy the data|no data worth)\b")


def cells(language: str = "en") -> Iterator[tuple[str, Cell]]:
    for chapter in read_course():
        yield from (
            (f"{chapter.path.name}:{cell.line}", cell) for cell in chapter.cells if cell.lang in (None, language)
        )


def overwritten_backups(script: str) -> list[str]:
    unguarded = [
        path
        for path in WRITES_BACKUP.findall(script)
        if path not in (*FAIL_EARLIER, *NO_BACKUPS)
        and not re.search(rf"(test|\[)( !)? -[es] {re.escape(path)} ", script)
    ]
    return re.findall(r"sed (?:-\w+ )*-\w*i\.\S+", script) + unguarded


def test_cell_that_is_run_twice_keeps_its_first_backup() -> None:
    scripts = {place: cell.text for place, cell in cells() if cell.kind == "code"}
    assert {place: paths for place, script in scripts.items() if (paths := overwritten_backups(script))} == {}


def test_overwritten_backup_is_found() -> None:
    assert all(map(overwritten_backups, ["sed -i.open s/a/b/ f", "cp -p f f.open", "show-config > config_before.yml"]))
    assert not any(map(overwritten_backups, ["test -e f.open || cp -p f f.open", "cp f.open f"]))


def test_instruction_for_an_editor_gives_the_exact_change() -> None:
    """A YAML excerpt would be appended, and its sections would then replace those of the same names."""
    problems = [
        f"{place}: {block[0].splitlines()[0]}"
        for place, cell in cells()
        if cell.kind == "markdown"
        for block in EDITOR_BLOCK.finditer(cell.text)
        if block["lexer"] == "yaml" or not ("```diff" in cell.text or WHOLE_INSTRUCTION.search(block["rest"]))
    ]
    problems += [place for place, cell in cells() if re.search(r"```yaml\n(bootstrap|postgresql):", cell.text)]
    assert problems == []


def test_text_for_an_editor_says_what_replaces_its_placeholders() -> None:
    texts = {place: cell.text for place, cell in cells() if cell.kind == "markdown" and EDITOR_BLOCK.search(cell.text)}
    assert [place for place, text in texts.items() if "{{ " in text and "replace `{{" not in text] == []


def test_card_that_names_a_destructive_way_out_says_what_to_save() -> None:
    with (clone_root() / "labhelpers/locale/fr/LC_MESSAGES/labhelpers.po").open("rb") as file:
        entries = [entry for entry in read_po(file) if any("/course/chapters/" in path for path, _ in entry.locations)]
    destructive = [text for entry in entries if DESTROYS.search(text := str(entry.id))]
    assert destructive
    assert [text for text in destructive if not SAVES.search(text)] == []


def test_task_whose_exercise_runs_on_the_host_says_so() -> None:
    problems = []
    for language, opening, host in (("en", "Your turn", "host"), ("fr", "À vous", "hôte")):
        task = ""
        for place, cell in cells(language):
            if cell.kind == "markdown":
                text = cell.text.partition("<details><summary>Solution")[0]
                task = text[text.rindex(opening) :] if opening in text else task + text
            elif cell.text == "%%host" and not re.search(rf"\b{host}\b", task):
                problems.append(f"{place} ({language})")
    assert problems == []


def test_visible_first_line_does_not_use_postgres_for_both_the_nodes_and_the_user() -> None:
    lines = {place: cell.text for place, cell in cells() if cell.kind == "code" and not cell.is_automatic}
    assert [place for place, text in lines.items() if text.startswith("%%on postgres --user postgres")] == []
