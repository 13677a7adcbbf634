"""A trainer's chapter, as "A chapter of your own" has it; and a faulty one, which fails only itself."""

from __future__ import annotations

import re
import unicodedata
from pathlib import Path

import nbformat
import pytest
from bs4 import BeautifulSoup
from nbconvert.filters import markdown2html

from labhelpers.common.errors import UsageError
from labhelpers.course.authoring.catalogue import chapter_numbers, notebooks_directory
from labhelpers.course.authoring.errors import InvalidSourcesError, UnknownChapterError
from labhelpers.course.authoring.installer import install
from labhelpers.course.checks import checks_of, find_check
from labhelpers.course.validation import select_usable, usable_own_chapters
from labhelpers.lab.edition import DEFAULT_EDITION
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.topology import load_topology
from tests.support.own_chapter import FILES, WITHOUT_LAB, add_chapter_without_lab, save_chapter, type_in

pytestmark = pytest.mark.slow

NESTED = "[" * 2000 + "]" * 2000


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("WORKSHOP_CHAPTERS", str(tmp_path / "acme"))
    monkeypatch.setenv("WORKSHOP_NOTEBOOKS", str(tmp_path / "mine"))
    return save_chapter(tmp_path)


def edit(path: Path, right: str, wrong: str) -> int:
    """Replace a text, and return the number of its first line."""
    text = path.read_text(encoding="utf-8")
    path.write_text(text.replace(right, wrong), encoding="utf-8")
    return text[: text.index(right)].count("\n") + 1


def test_one_language_gives_both_notebooks_its_text_and_its_button(folder: Path, tmp_path: Path) -> None:
    chapters, errors = usable_own_chapters()
    assert errors == []
    install(DEFAULT_EDITION, chapters)
    for language in ("en", "fr"):
        cells = nbformat.read(tmp_path / "mine" / language / "50_acme.ipynb", as_version=4).cells
        assert "Acme wants a failover" in cells[0].source and "data:image/svg" in cells[0].source
        assert [cell.metadata.button for cell in cells if "button" in cell.metadata] == ["Freeze the leader"]
    assert [check.name for check in checks_of("50")] == ["50.timing"]
    assert not list(notebooks_directory().glob("[ef][nr]/50_*"))
    assert {str(path.relative_to(tmp_path)) for path in folder.rglob("*") if path.is_file()} == set(FILES)


SAVED = {
    "on Windows": lambda text: "\ufeff" + text.replace("\n", "\r\n"),
    "with trailing blanks": lambda text: text.replace("\n", " \t\n"),
    "with trailing spaces after markup": lambda text: re.sub(r"(?m)^(```|\+\+\+|\{%).*", r"\g<0>  ", text),
    "with separate accents": lambda text: unicodedata.normalize("NFD", text),
    "from a web page": lambda text: text.replace(" ", "\u00a0"),
}


@pytest.mark.parametrize("how", SAVED)
def test_chapter_is_the_same_however_it_was_saved(folder: Path, how: str) -> None:
    path = folder / "50_acme.md"
    edit(path, "**Your turn.**", "{% if true %}\n**À vous.**\n{% endif %}\n")
    edit(path, "expire.\n", "expire.\n\n```{terminal} pg-1\npatronictl list\n```\n")
    [expected], _ = usable_own_chapters()
    path.write_bytes(SAVED[how](path.read_text(encoding="utf-8")).encode())
    checks = path.with_suffix(".py")
    checks.write_bytes(SAVED["on Windows"](checks.read_text(encoding="utf-8")).encode())
    assert usable_own_chapters() == ([expected], [])


def test_two_trailing_spaces_remain_a_line_break(folder: Path) -> None:
    edit(folder / "50_acme.md", "Acme wants ", "Acme wants  \n")
    assert "<br" in markdown2html(usable_own_chapters()[0][0].cells[0].text)


@pytest.mark.parametrize("encoding", ["cp1252", "utf-16"])
@pytest.mark.parametrize("name", ["50_acme.md", "50_acme.py", "part.md"])
def test_another_encoding_is_named_as_the_cause(folder: Path, name: str, encoding: str) -> None:
    (folder / "part.md").write_text("Acme wants", encoding="utf-8")
    edit(folder / "50_acme.md", "Acme wants", '{% include "part.md" %}')
    (folder / name).write_text((folder / name).read_text(encoding="utf-8").replace("Acme", "Acmé"), encoding=encoding)
    [error] = usable_own_chapters()[1]
    assert "not in UTF-8" in error.why


@pytest.mark.parametrize("name", ["50_acme.py.txt", "50_acme.PY"])
def test_checks_with_an_editors_extension_are_named_as_the_cause(folder: Path, name: str) -> None:
    (folder / "50_acme.py").rename(folder / name)
    [error] = usable_own_chapters()[1]
    assert error.path.name == name and "50_acme.py" in error.why


def test_picture_may_have_its_extension_in_capitals(folder: Path) -> None:
    (folder / "figures/acme.svg").rename(folder / "figures/acme.SVG")
    edit(folder / "50_acme.md", "acme.svg", "acme.SVG")
    assert usable_own_chapters()[1] == []


def test_folder_is_read_only_when_it_is_named(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(folder)
    monkeypatch.setenv("WORKSHOP_CHAPTERS", "")
    with pytest.raises(UnknownChapterError, match="name their folder in WORKSHOP_CHAPTERS"):
        select_usable(["50"])
    monkeypatch.setenv("WORKSHOP_CHAPTERS", "missing")
    with pytest.raises(UsageError, match="acme/missing, which can't be read"):
        chapter_numbers()


def test_another_folder_withdraws_the_notebook_but_a_forgotten_variable_does_not(
    folder: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, is_delivered in ((folder, True), ("", True), (folder / "figures", False)):
        monkeypatch.setenv("WORKSHOP_CHAPTERS", str(name))
        install(DEFAULT_EDITION, usable_own_chapters()[0])
        assert (tmp_path / "mine/en/50_acme.ipynb").exists() == is_delivered


@pytest.mark.parametrize(
    ("name", "right", "wrong", "message"),
    [
        ("50_acme.md", "minutes: 10", "minutes: 10: 5", "the header can't be read"),
        pytest.param("50_acme.md", "minutes: 10", f"minutes: {NESTED}", "more than 100 levels", id="nested header"),
        pytest.param("50_acme.md", "The leader freezes.", NESTED, "more than 100 levels", id="nested question"),
        ("50_acme.md", "minute.\n\n!", "minute. ![](figures/acne.svg)\n\n!", "Did you mean 'acme.svg'?"),
        ("50_acme.md", ":button:", ":buton:", "Did you mean 'button'?"),
        ("50_acme.md", "%task task.acme-timing", "%task task.acme-timng", "Did you mean 'task.acme-timing'?"),
        ("50_acme.md", "%chapter 50", "%chapter 07", "this is chapter 50"),
        ("50_acme.md", "The leader freezes.", "The leader freezes:", "quotes around a text that has a colon"),
        ("50_acme.md", "loop_wait = 5", "loop_wait = 5 s", "the parameters can't be read"),
        ("50_acme.py", "import Lab\n", "import Lap\n", "ImportError"),
        ("50_acme.py", "-> None:", "-> None", "SyntaxError"),
        ("50_acme.py", 'ChapterSpec(\n    "50"', 'ChapterSpec(\n    "51"', 'must define CHAPTER = ChapterSpec("50"'),
        ("50_acme.py", '"start.rewind"', '"start.rewnd"', "'start.rewnd' is none of start.nodes"),
        ("50_acme.py", '.alias("50.timing")', "", "begins with its chapter's number"),
        ("50_acme.py", '"acme-timing"', '"kernel"', "another task is already named 'kernel'"),
    ],
)
def test_faulty_draft_fails_only_itself(folder: Path, name: str, right: str, wrong: str, message: str) -> None:
    add_chapter_without_lab(folder)
    line = edit(folder / name, right, wrong)
    chapters, errors = usable_own_chapters()
    assert [chapter.number for chapter in chapters] == ["51"]
    assert errors[0].path == folder / name and message in errors[0].why
    assert line - 4 <= errors[0].line <= line, "a cell's mistake is reported at the cell's beginning"
    with pytest.raises(InvalidSourcesError):
        select_usable(["50"])
    assert find_check("07.rewind")


@pytest.mark.parametrize("name", ["07_acme.md", "50_beta.md", "52-Acme.md"])
def test_file_with_a_wrong_name_or_number_is_reported_and_replaces_nothing(folder: Path, name: str) -> None:
    for other in (name, "README.md", "2026-03-notes.md"):
        (folder / other).write_text(WITHOUT_LAB, encoding="utf-8")
    chapters, errors = usable_own_chapters()
    assert [chapter.name for chapter in chapters] == ["50_acme"]
    assert [error.path.name for error in errors] == [name]


@pytest.mark.parametrize(
    ("body", "message"), [("1 / 0", ":12: ZeroDivisionError"), ("return False", "returns nothing")]
)
def test_faulty_check_does_not_pass(folder: Path, body: str, message: str) -> None:
    edit(folder / "50_acme.py", "config = lab.patroni.config()", body)
    [finding] = find_check("task.acme-timing").body(Lab(load_topology("test-none")))
    assert "50_acme.py:" in finding.observed and message in finding.observed


def test_sweep_and_handout_work_beside_a_faulty_chapter(folder: Path, tmp_path: Path) -> None:
    add_chapter_without_lab(folder)
    edit(folder / "50_acme.py", "import Lab\n", "import Lap\n")
    commands = "workshop run 51 --language en -p count 2 -p count 3\nworkshop book 51 --language en\nworkshop run 50"
    result = type_in(tmp_path, commands, WORKSHOP_LAB="test-none")
    assert "50_acme.py:1: ImportError" in result.stderr and "Traceback" not in result.stderr, result.stdout
    assert len(list(tmp_path.glob("mine/runs/**/written"))) == 2 and not (folder / "written").exists()
    handout = BeautifulSoup((tmp_path / "mine/book/en/handout.html").read_text(encoding="utf-8"), "html.parser")
    [answers] = handout.select(".answers")
    assert "There are 4 of them." in answers.get_text() and "counts twice" in answers.get_text()
    assert "count = 2" not in handout.get_text(), "the default is no changed parameter"
