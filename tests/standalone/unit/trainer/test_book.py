"""The reading edition: its sources, its output directory, and its self-contained pages."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import nbformat
import pytest
from bs4 import BeautifulSoup, Tag

from labhelpers.cli.main import main
from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import LANGUAGES, Language, LazyText
from labhelpers.course.authoring.catalogue import notebooks_directory
from labhelpers.course.authoring.generator import notebook_json
from labhelpers.course.quiz import parse_question
from labhelpers.jupyter.magics.base import NotebookSession
from labhelpers.jupyter.magics.predict import PredictionMagics
from labhelpers.trainer.book import Book, build_book
from labhelpers.trainer.book.chapter import render_chapter, terms_of
from labhelpers.trainer.book.code_listing import Listing, listings
from labhelpers.trainer.predictions import Outcome, Predictions
from labhelpers.trainer.selection import Selection, Translation
from labhelpers.trainer.titles import Question
from tests.support import executed_course
from tests.support.book_links import broken
from tests.support.course_files import read_course

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")


@pytest.fixture(scope="module")
def course(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return executed_course.write_course(tmp_path_factory.mktemp("course") / "notebooks")


@pytest.fixture(scope="module")
def book(course: Path, tmp_path_factory: pytest.TempPathFactory) -> Book:
    runs = executed_course.execute_all(course, tmp_path_factory.mktemp("runs"))
    return build_book(Selection(notebooks=course), [runs], tmp_path_factory.mktemp("made") / "book")


@pytest.fixture
def runs(course: Path, tmp_path: Path) -> Path:
    executed_course.execute(course, tmp_path / "runs" / "one", "05_switchover", "en")
    return tmp_path / "runs"


def soup(book: Book, page: str) -> BeautifulSoup:
    return BeautifulSoup((book.directory / page).read_text(encoding="utf-8"), "html.parser")


def first(page: Tag, selector: str) -> Tag:
    element = page.select_one(selector)
    assert element is not None, f"nothing is {selector}"
    return element


def translation(book: Book, number: str, language: str = "en") -> Translation:
    return next(
        candidate
        for candidate in book.material.translations
        if (candidate.chapter.number, candidate.language) == (number, language)
    )


# --- Sources of a page


@pytest.mark.slow
def test_book_uses_the_newest_complete_run_of_a_chapter(course: Path, runs: Path, tmp_path: Path) -> None:
    executed_course.execute(course, runs / "two", "05_switchover", "en", at="2026-11-25T03:00:00")
    executed_course.execute(course, runs / "three", "05_switchover", "en", at="2026-11-26T03:00:00", stop=True)
    book = build_book(Selection(notebooks=course), [runs], tmp_path / "book")
    assert "2026-11-25" in first(soup(book, "en/05_switchover.html"), "main > footer").get_text()


@pytest.mark.slow
def test_several_directories_are_one_book(course: Path, runs: Path, tmp_path: Path) -> None:
    executed_course.execute(course, tmp_path / "elsewhere", "06_loss", "fr")
    book = build_book(Selection(notebooks=course), [runs, tmp_path / "elsewhere"], tmp_path / "book")
    assert [translation(book, *key).state for key in (("05", "en"), ("06", "fr"), ("06", "en"))] == [
        "executed",
        "executed",
        "unexecuted",
    ]


@pytest.mark.slow
def test_unfinished_run_is_used_with_a_notice_if_there_is_no_other(course: Path, tmp_path: Path) -> None:
    executed_course.execute(course, tmp_path / "runs", "05_switchover", "en", stop=True)
    book = build_book(Selection(notebooks=course), [tmp_path / "runs"], tmp_path / "book")
    page = soup(book, "en/05_switchover.html")
    notice = "The run that this chapter comes from did not finish; some cells have no outputs."
    assert first(page, ".notice").get_text() == notice
    assert "waited 30 s" in first(page, ".outputs .error").get_text()


@pytest.mark.parametrize("language", LANGUAGES)
def test_chapter_without_a_run_says_so_on_its_page_and_in_the_contents(book: Book, language: Language) -> None:
    notice = LazyText("This chapter was not executed for this edition, so its cells have no outputs.")
    assert first(soup(book, f"{language}/06_loss.html"), ".notice").get_text() == notice.translate(language)
    titles = [item.get_text() for item in soup(book, f"{language}/index.html").select(".chapters li")]
    assert [LazyText("without outputs").translate(language) in item for item in titles] == [False, True, False]


def test_executed_chapter_and_glossary_have_no_missing_output_notice(book: Book) -> None:
    for page in ("05_switchover", "99_glossary"):
        assert not soup(book, f"en/{page}.html").select("main > .notice")


def test_book_without_executed_notebooks_suggests_the_run_command(course: Path, tmp_path: Path) -> None:
    shutil.copytree(course, tmp_path / "runs")
    with pytest.raises(UsageError, match=r"No run of these chapters .*workshop run.* --from DIR"):
        build_book(Selection(notebooks=course), [tmp_path / "runs"], tmp_path / "book")
    assert not (tmp_path / "book").exists()


def test_command_exits_with_2_where_nothing_was_executed(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "runs").mkdir()
    with pytest.raises(SystemExit) as exit_info:
        main(["book", "--from", str(tmp_path / "runs"), "--output", str(tmp_path / "book")])
    assert exit_info.value.code == 2
    stderr = capsys.readouterr().err
    assert "workshop run" in stderr
    assert "Traceback" not in stderr


@pytest.mark.parametrize("text", ["", "{", "[]", '{"cells": 3, "nbformat": 4, "nbformat_minor": 5, "metadata": {}}'])
@pytest.mark.slow
def test_invalid_notebook_is_skipped_with_a_warning(course: Path, runs: Path, tmp_path: Path, text: str) -> None:
    (runs / "broken.ipynb").write_text(text, encoding="utf-8")
    book = build_book(Selection(notebooks=course), [runs], tmp_path / "book")
    assert book.material.unreadable == (runs / "broken.ipynb",)


# --- Output directory


def test_book_does_not_overwrite_an_unrelated_directory(course: Path, runs: Path, tmp_path: Path) -> None:
    (tmp_path / "mine").mkdir()
    (tmp_path / "mine" / "book.json").write_text('{"kind": "diary"}', encoding="utf-8")
    with pytest.raises(UsageError, match="exists and is not a book of this course") as error:
        build_book(Selection(notebooks=course), [runs], tmp_path / "mine")
    assert error.value.exit_code == 2
    assert [path.name for path in (tmp_path / "mine").iterdir()] == ["book.json"]


def test_book_does_not_overwrite_a_file(course: Path, runs: Path, tmp_path: Path) -> None:
    (tmp_path / "mine").write_text("a diary", encoding="utf-8")
    with pytest.raises(UsageError, match="exists and is not a book of this course"):
        build_book(Selection(notebooks=course), [runs], tmp_path / "mine")
    with pytest.raises(UsageError, match="Name another directory"):
        build_book(Selection(notebooks=course), [runs], tmp_path / "mine" / "book")
    assert (tmp_path / "mine").read_text(encoding="utf-8") == "a diary"


def test_book_does_not_overwrite_a_symlink(course: Path, runs: Path, tmp_path: Path) -> None:
    (tmp_path / "link").symlink_to(build_book(Selection(notebooks=course), [runs], tmp_path / "book").directory)
    with pytest.raises(UsageError, match="exists and is not a book of this course"):
        build_book(Selection(notebooks=course), [runs], tmp_path / "link")
    assert (tmp_path / "link").is_symlink()


def test_invalid_output_name_gives_a_clear_error(course: Path, runs: Path, tmp_path: Path) -> None:
    with pytest.raises(UsageError, match=r"--output DIR|Autre"):
        build_book(Selection(notebooks=course), [runs], tmp_path / ("x" * 300))


@pytest.mark.slow
def test_earlier_book_is_replaced_and_an_empty_directory_is_taken(course: Path, runs: Path, tmp_path: Path) -> None:
    (tmp_path / "book").mkdir()
    build_book(Selection(notebooks=course), [runs], tmp_path / "book")
    build_book(Selection(["05"], ["en"], notebooks=course), [runs], tmp_path / "book")
    assert not (tmp_path / "book" / "en" / "06_loss.html").exists()
    assert not (tmp_path / "book" / "fr").exists()
    assert sorted(path.name for path in tmp_path.iterdir()) == ["book", "runs"]


@pytest.mark.slow
def test_interruption_leaves_the_earlier_book(course: Path, runs: Path, tmp_path: Path) -> None:
    def interrupt(translation: Translation, position: int, total: int) -> None:
        if position == total:
            raise KeyboardInterrupt

    build_book(Selection(notebooks=course), [runs], tmp_path / "book")
    before = {path: path.read_bytes() for path in (tmp_path / "book").rglob("*") if path.is_file()}
    with pytest.raises(KeyboardInterrupt):
        build_book(Selection(notebooks=course), [runs], tmp_path / "book", on_page=interrupt)
    assert {path: path.read_bytes() for path in (tmp_path / "book").rglob("*") if path.is_file()} == before
    assert sorted(path.name for path in tmp_path.iterdir()) == ["book", "runs"]


@pytest.mark.slow
def test_directory_of_a_killed_build_is_removed_by_the_next(course: Path, runs: Path, tmp_path: Path) -> None:
    script = (
        "import os, sys; from pathlib import Path; from labhelpers.trainer.book.build import Selection, build_book\n"
        "course, runs, book = map(Path, sys.argv[1:])\n"
        "build_book(Selection(notebooks=course), [runs], book, on_page=lambda *page: os.kill(os.getpid(), 9))"
    )
    subprocess.run([sys.executable, "-c", script, course, runs, tmp_path / "book"], check=False)
    assert len(list(tmp_path.glob(".book.*"))) == 1
    users_folder = tmp_path / ".book.20270103"
    users_folder.mkdir()
    (users_folder / "notes.txt").touch()
    build_book(Selection(notebooks=course), [runs], tmp_path / "book")
    assert list(tmp_path.glob(".book.*")) == [users_folder]


@pytest.mark.slow
def test_users_files_in_the_book_stay(course: Path, runs: Path, book: Book, tmp_path: Path) -> None:
    output = shutil.copytree(book.directory, tmp_path / "book")
    own_files = [output / "en/handout.pdf", output / "fr/handout.pdf", output / "CNAME", tmp_path / "outside"]
    for path in own_files:
        path.write_text("mine")
    mark = json.loads((output / "book.json").read_text())
    (output / "book.json").write_text(json.dumps(mark | {"files": [*mark.get("files", ()), "../outside"]}))
    build_book(Selection(["05"], ["en"], notebooks=course), [runs], output)
    assert [path.read_text() for path in own_files] == ["mine"] * 4
    (output / "en/06_loss.html").write_text("mine")
    with pytest.raises(UsageError, match=r"06_loss\.html was not written by this command"):
        build_book(Selection(languages=["en"], notebooks=course), [runs], output)
    assert (output / "en/06_loss.html").read_text() == "mine"


@pytest.mark.slow
def test_next_build_completes_a_move_that_was_interrupted(
    course: Path, runs: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    replace, output = Path.replace, tmp_path / "book"

    def interrupted_replace(path: Path, target: Path) -> None:
        replace(path, target)
        if target.name == "06_loss.html":
            raise KeyboardInterrupt

    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr(Path, "replace", interrupted_replace)
        build_book(Selection(languages=["en"], notebooks=course), [runs], output)
    build_book(Selection(["05"], ["en"], notebooks=course), [runs], output)
    assert broken(output) == []
    assert not (output / "en/06_loss.html").exists()


@pytest.mark.slow
def test_book_build_is_reproducible(course: Path, runs: Path, book: Book, tmp_path: Path) -> None:
    books = [build_book(Selection(notebooks=course), [runs], tmp_path / name).directory for name in ("one", "two")]
    files = [{path.relative_to(at): path.read_bytes() for path in at.rglob("*") if path.is_file()} for at in books]
    assert files[0] == files[1]


# --- Content


def test_book_is_complete_and_self_contained(book: Book) -> None:
    assert broken(book.directory) == []


def test_link_check_finds_external_and_broken_links(book: Book, tmp_path: Path) -> None:
    copy = tmp_path / "book"
    shutil.copytree(book.directory, copy)
    page = copy / "en" / "06_loss.html"
    page.write_text(
        '<script src="https://example.org/x.js"></script><img src="no.png"><a href="#no">', encoding="utf-8"
    )
    assert [line.split(": ")[1] for line in broken(copy) if "06_loss" in line.split(": ")[0]] == [
        "https://example.org/x.js",
        "no.png",
        "#no (no such anchor)",
    ]


def test_outputs_cannot_run_scripts_in_the_page(book: Book) -> None:
    page = soup(book, "en/05_switchover.html")
    scripts = page.select("main script:not([type='application/json'])")
    assert scripts == page.select("main link") == page.select("main [onclick]") == []
    assert "a map" in page.get_text()


def test_book_includes_plotly_once(book: Book) -> None:
    assert [path.relative_to(book.directory).as_posix() for path in book.directory.rglob("plotly*")] == [
        "assets/plotly.min.js"
    ]
    assert "Plotly.newPlot" not in (book.directory / "en" / "05_switchover.html").read_text(encoding="utf-8")


def test_chart_has_data_a_static_image_and_a_description(book: Book) -> None:
    chart = first(soup(book, "en/05_switchover.html"), "figure.chart")
    assert len(json.loads(first(chart, "script").get_text())["data"]) > 1
    assert chart.select_one(".still svg")
    assert first(chart, "figcaption").get_text().startswith("pg-2 took over")


def test_anchors_are_the_same_in_both_languages(book: Book) -> None:
    for name in ("05_switchover", "06_loss", "99_glossary"):
        places = [[tag["id"] for tag in soup(book, f"{lang}/{name}.html").select("main [id]")] for lang in LANGUAGES]
        assert places[0] == places[1]
        assert places[0]
    link = first(soup(book, "en/05_switchover.html"), "#healthy .heading a[lang=fr]")
    assert link["href"] == "../fr/05_switchover.html#healthy"


def test_book_omits_notebook_only_content(book: Book) -> None:
    text = first(soup(book, "en/05_switchover.html"), "article").get_text()
    assert "Français" not in text
    assert "Next:" not in text


def test_new_words_lead_to_the_glossary_in_each_language(book: Book) -> None:
    for language, word in (("en", "lease"), ("fr", "bail")):
        [term] = soup(book, f"{language}/05_switchover.html").select("a.term")
        assert (term.get_text(), term["href"]) == (word, "99_glossary.html#lease")


@pytest.mark.parametrize("language", LANGUAGES)
def test_glossary_terms_and_synonyms_map_to_their_anchors(language: Language) -> None:
    notebook = nbformat.read(notebooks_directory() / language / "99_glossary.ipynb", as_version=4)
    ids = re.findall(r'<a id="([^"]+)"></a>\*\*', "\n".join(cell.source for cell in notebook.cells))
    terms = terms_of(notebook)
    assert len(ids) > 30
    assert set(terms.values()) == set(ids)
    assert terms["pg_hba.conf"] == "pg-hba" and terms["watchdog"] == "watchdog" and terms["streaming"] == "streaming"
    if language == "fr":
        assert terms["retard"] == terms["lag"] == terms["retard (lag)"] == "lag"
    else:
        assert terms["standby"] == "replica"


def test_what_the_trainee_sees_is_unfolded(book: Book) -> None:
    page = soup(book, "en/05_switchover.html")
    assert [first(fold, "summary").get_text() for fold in page.select("details")] == ["In a terminal"] * 2
    assert page.select("details[open]") == []
    commands = [block.get_text().strip() for block in page.select(".cell > .listing pre")]
    assert commands == ["patronictl list", "SELECT pg_is_in_recovery();", "rec.show()", "lab.patroni.cluster()"]


@pytest.mark.parametrize("language", LANGUAGES)
def test_book_omits_notebook_control_cells(book: Book, language: Language) -> None:
    text = first(soup(book, f"{language}/05_switchover.html"), "article").get_text()
    plumbing = r"%%?[a-z]+|import |ttl = |adjust|task\.recovery|for the trainee|value [<>]"
    assert re.findall(plumbing, text) == []


@pytest.mark.parametrize(
    ("language", "text"),
    [
        ("en", "Task 1 Your turn. Is pg-1 a replica? Worked solution Ask PostgreSQL itself. SQL on pg-1"),
        ("fr", "Tâche 1 À vous. pg-1 est-il un secondaire ? Solution Interrogez PostgreSQL. SQL sur pg-1"),
    ],
)
def test_book_shows_a_tasks_goal_and_solution(book: Book, language: Language, text: str) -> None:
    task = first(soup(book, f"{language}/05_switchover.html"), ".task")
    assert " ".join(task.get_text(" ").split()).startswith(text)
    assert "SELECT pg_is_in_recovery" in task.get_text()
    assert first(task, ".outputs").get_text() == "f"


def test_solution_of_only_captions_and_commands_stays_folded(runs: Path) -> None:
    notebook = nbformat.read(runs / "one" / "05_switchover.ipynb", as_version=4)
    cell = next(cell for cell in notebook.cells if "Ask PostgreSQL itself." in cell.source)
    cell.source = cell.source.replace("Ask PostgreSQL itself.", "On the host:\n\n```bash\nworkshop status\n```")
    page = BeautifulSoup(render_chapter(notebook, "en", "05.html", {}, "99.html").html, "html.parser")
    assert first(page, ".task details").get_text(" ").split()[:6] == ["In", "a", "terminal", "On", "the", "host:"]


def test_goal_below_a_heading_is_part_of_its_task(runs: Path) -> None:
    notebook = nbformat.read(runs / "one" / "05_switchover.ipynb", as_version=4)
    cell = next(cell for cell in notebook.cells if "**Your turn.**" in cell.source)
    cell.source = "## Your turn: recovery\n\nIs pg-1 a replica?"
    page = BeautifulSoup(render_chapter(notebook, "en", "05.html", {}, "99.html").html, "html.parser")
    assert first(page, ".task > .prose").get_text() == "Is pg-1 a replica?"


def test_goal_above_a_prediction_is_part_of_its_task() -> None:
    notebook = nbformat.read(notebooks_directory() / "en" / "16_lag_and_slots.ipynb", as_version=4)
    page = BeautifulSoup(render_chapter(notebook, "en", "16.html", {}, "99.html").html, "html.parser")
    task = first(page, ".task:has(> .prediction)")
    assert "Make it the leader" in first(task, ".prose").get_text()


def test_prediction_has_no_answer_filled_in_and_knows_the_right_one(book: Book) -> None:
    page = soup(book, "en/05_switchover.html")
    labels = page.select(".prediction label")
    assert [(label.get_text(strip=True), label["class"]) for label in labels] == [
        ("under ten seconds", ["wrong"]),
        ("longer", ["right"]),
    ]
    assert page.select("input[checked]") == []
    assert "The answer: longer Measured: 26.7 s" in " ".join(first(page, ".outcome").get_text().split())


@pytest.mark.parametrize(("expression", "measured"), [("--unit s 2.5", "2.5 s"), ("None", None), ("[]", None)])
def test_book_reads_what_the_magic_reports_as_the_outcome(
    monkeypatch: pytest.MonkeyPatch, expression: str, measured: str | None
) -> None:
    body = "question: Is it lost?\nanswers:\n  - no: value == 0\n  - yes: value != 0"
    outputs: list[dict[str, Any]] = []
    monkeypatch.setattr("IPython.display.display", lambda *_, metadata, **__: outputs.append({"metadata": metadata}))
    session = NotebookSession()
    session.predictions["lost"] = parse_question("lost", body)
    magics: Any = PredictionMagics(None, session)
    magics.outcome(f"lost {expression}")
    cells: list[dict[str, Any]] = [
        {"cell_type": "code", "source": f"%%predict lost  # caption\n{body}", "outputs": []},
        {"cell_type": "code", "source": "%outcome", "outputs": [{"output_type": "display_data", **outputs[0]}]},
    ]
    question = Question("lost", "Is it lost?", ("no", "yes"))
    assert Predictions(cells).outcome_of(question) == Outcome(question, measured, ("yes",))


@pytest.mark.parametrize("first_line", ["%load_ext", "%task", "%outcome", "experiment.adjust"])
def test_cell_that_failed_is_shown_whole_and_grades_nothing(runs: Path, first_line: str) -> None:
    notebook = nbformat.read(runs / "one" / "05_switchover.ipynb", as_version=4)
    cell = next(cell for cell in notebook.cells if cell.source.startswith(first_line))
    cell.outputs.append(nbformat.v4.new_output("error", ename="LabError", evalue="no leader", traceback=[]))
    page = BeautifulSoup(render_chapter(notebook, "en", "05.html", {}, "99.html").html, "html.parser")
    section = first(page, "section:has(.error)").get_text()
    assert first_line in section and "no leader" in section
    assert bool(page.select(".prediction .right")) == (first_line != "%outcome")


@pytest.mark.slow
def test_run_with_parameters_says_so(course: Path, runs: Path, tmp_path: Path) -> None:
    notebook = nbformat.read(runs / "one" / "05_switchover.ipynb", as_version=4)
    notebook.metadata.papermill["parameters"] = {"ttl": 60}
    nbformat.write(notebook, runs / "one" / "05_switchover.ipynb")
    book = build_book(Selection(notebooks=course), [runs], tmp_path / "book")
    assert "ttl = 60" in first(soup(book, "en/05_switchover.html"), ".notice").get_text()


@pytest.mark.slow
def test_links_to_chapters_outside_the_selection_do_not_break(course: Path, runs: Path, tmp_path: Path) -> None:
    book = build_book(Selection(["05"], ["en"], "Acme", "Ada", notebooks=course), [runs], tmp_path / "book")
    assert broken(book.directory) == []
    assert not (book.directory / "fr").exists()
    assert "The words are in the glossary." in soup(book, "en/05_switchover.html").get_text()
    assert {"Acme", "Ada"} <= set(first(soup(book, "en/handout.html"), "header").get_text(" ").split())


def test_handout_has_solutions_and_answers_only_at_the_end_of_their_chapter(book: Book) -> None:
    lesson, _, answers = first(soup(book, "en/handout.html"), "#c05").get_text().partition("Solutions and answers")
    assert "Is pg-1 a replica?" in lesson and "How long is the outage?" in lesson
    assert [text for text in ("Ask PostgreSQL itself.", "pg_is_in_recovery", "26.7 s") if text in lesson] == []
    assert [answers.count(text) for text in ("Ask PostgreSQL itself.", "pg_is_in_recovery", "26.7 s")] == [1, 1, 1]


def test_handout_finds_the_answer_of_a_case_study_by_its_class(tmp_path: Path) -> None:
    course = executed_course.write_course(tmp_path / "notebooks")
    folds = (
        '<details class="case-answer"><summary>What did it cost?</summary>\n\nA shorter lease.\n</details>\n\n'
        "<details><summary>Afterwards, in production</summary>\n\nTell your colleagues.\n</details>\n"
    )
    source = f"---\ntitle: {{en: Acme}}\n---\n# 50 · Acme\n\n{folds}"
    (course / "src" / "50_acme.md").write_text(source, encoding="utf-8")
    runs = executed_course.execute_all(course, tmp_path / "runs")
    book = build_book(Selection(["05", "50"], ["en"], notebooks=course), [runs], tmp_path / "book")
    lesson, _, answers = first(soup(book, "en/handout.html"), "#c50").get_text().partition("Solutions and answers")
    assert "Tell your colleagues." in lesson and "A shorter lease." not in lesson
    assert "A shorter lease." in answers
    assert not first(soup(book, "en/50_acme.html"), "details.case-answer").has_attr("open")


def test_each_case_study_of_the_course_has_its_answer_marked() -> None:
    for chapter in read_course():
        for language in LANGUAGES:
            text = "\n".join(cell.text for cell in chapter.cells_in(language))
            assert text.count('<details class="case-answer">') == text.count("\n%case_study "), chapter.name


def test_handout_does_not_repeat_a_solution_for_the_terminal(book: Book) -> None:
    assert "psql" in soup(book, "en/05_switchover.html").get_text()
    assert "psql" not in soup(book, "en/handout.html").get_text()


@pytest.mark.slow
@pytest.mark.parametrize("language", LANGUAGES)
def test_real_chapter_has_each_heading_as_a_section_and_each_solution_once(language: Language) -> None:
    [chapter] = [chapter for chapter in read_course() if chapter.number == "11"]
    notebook = nbformat.reads(notebook_json(chapter, language, [chapter], for_batch=True), as_version=4)
    rendered = render_chapter(notebook, language, "11.html", {}, "99.html")
    page = BeautifulSoup(rendered.html, "html.parser")
    assert [first(page, f"[id='{section.anchor}'] :is(h1, h2, h3)") for section in rendered.sections] == page.select(
        "h1, h2, h3"
    )
    assert page.get_text().count("alter role clicks set synchronous_commit") == 1


def test_handout_prints_a_long_output_without_the_title_of_its_fold(runs: Path, course: Path, tmp_path: Path) -> None:
    notebook = nbformat.read(runs / "one" / "05_switchover.ipynb", as_version=4)
    folded = "<details><summary>29 earlier lines</summary><pre>the first rule</pre></details><pre>the last rule</pre>"
    next(cell for cell in notebook.cells if cell.source.startswith("%%on")).outputs = [
        nbformat.v4.new_output("display_data", data={"text/html": folded}),
    ]
    nbformat.write(notebook, runs / "one" / "05_switchover.ipynb")
    book = build_book(Selection(["05"], ["en"], notebooks=course), [runs], tmp_path / "book")
    text = soup(book, "en/handout.html").get_text()
    assert [text.count(part) for part in ("earlier lines", "the first rule", "the last rule")] == [0, 1, 1]


def test_previous_and_next_follow_the_course(book: Book) -> None:
    links = soup(book, "fr/06_loss.html").select(".pages a")
    assert [(link["rel"], link["href"]) for link in links] == [
        (["prev"], "05_switchover.html"),
        (["next"], "99_glossary.html"),
    ]


@pytest.mark.parametrize(
    ("language", "title", "command"),
    [
        ("en", "Begin with a healthy cluster", "On pg-1, as postgres patronictl list"),
        ("fr", "Partir d'un cluster en bonne santé", "SQL sur pg-1 SELECT pg_is_in_recovery();"),
    ],
)
def test_index_has_every_section_with_its_text(book: Book, language: str, title: str, command: str) -> None:
    script = (book.directory / "assets" / f"index-{language}.js").read_text(encoding="utf-8")
    entries = json.loads(script.removeprefix("window.bookIndex = ").rstrip(";\n"))
    assert len(entries) == 5
    match = next(entry for entry in entries if entry["title"] == title)
    assert soup(book, f"{language}/{match['page']}").find(id=match["anchor"])
    assert command in match["text"]
    assert not match["text"].startswith(title[:12])


def test_python_that_jupyterlab_hides_is_folded_and_not_searched() -> None:
    notebook = nbformat.read(notebooks_directory() / "en/06_dcs_loss.ipynb", as_version=4)
    chapter = render_chapter(notebook, "en", "06.html", {}, "")
    folds = BeautifulSoup(chapter.html, "html.parser").select("details.folded")
    assert [fold for fold in folds if "two.outage()" in fold.get_text()]
    assert not [section for section in chapter.sections if "two.outage()" in section.text]


@pytest.mark.slow
def test_handout_has_no_output_right_below_the_prediction_that_it_answers(tmp_path: Path) -> None:
    [chapter] = [chapter for chapter in read_course() if chapter.number == "11"]
    notebook = nbformat.reads(notebook_json(chapter, "en", [chapter], for_batch=True), as_version=4)
    for cell in (cell for cell in notebook.cells if cell.cell_type == "code"):
        cell.execution_count = 1
        cell.outputs = executed_course.outcomes(cell.source, executed_course.questions_of(notebook))
        for code, text in (("power_outage.sentence()", "Writes stopped."), ("power.account()", "All rows counted.")):
            cell.outputs += [nbformat.v4.new_output("stream", text=text)] if code in cell.source else []
    nbformat.write(notebook, tmp_path / "11.ipynb")
    book = build_book(Selection(["11"], ["en"]), [tmp_path], tmp_path / "book")
    lesson, _, answers = first(soup(book, "en/handout.html"), "#c11").get_text().partition("Solutions and answers")
    assert "All rows counted." in lesson
    for spoiler in ("Writes stopped.", "so the lease had to expire"):
        assert spoiler not in lesson
        assert answers.index("Prediction 2") < answers.index(spoiler) < answers.index("Prediction 3")


@pytest.mark.parametrize(
    ("source", "caption", "body", "lexer"),
    [
        ("%%on pg-1\npatronictl list", "On pg-1, as root", "patronictl list", "bash"),
        ("%%on postgres --user postgres\nls", "On each PostgreSQL node, as postgres", "ls", "bash"),
        ('%%host --input "\\ny"\nls', "On the host · answers to its prompts: Enter, y", "ls", "bash"),
        ("%%sql leader --into rows\nSELECT 1", "SQL on the leader", "SELECT 1", "postgresql"),
        ("%%file /etc/patroni/dcs.yml pg-1 pg-2\na: 1", "File /etc/patroni/dcs.yml on pg-1, pg-2", "a: 1", "yaml"),
        ("%%file /etc/pgbackrest.conf pg-1\n[main]", "File /etc/pgbackrest.conf on pg-1", "[main]", "ini"),
        ("%%file /etc/default/etcd e1 --append\nA=1", "Appended to /etc/default/etcd on e1", "A=1", "bash"),
        ("%%file /etc/hosts e1\n::1 a", "File /etc/hosts on e1", "::1 a", "text"),
        ("%watch e1 --until healthy -- ls -l", "On e1, as root · repeated; its last output is shown", "ls -l", "bash"),
        ('panel.inject("primary-frozen");', "Incident injected: Freeze the primary", "", "text"),
        ("%%on 'pg-1\nls", "%%on 'pg-1", "ls", "text"),
        ("freeze.stop()", "Python", "freeze.stop()", "ipython3"),
    ],
)
def test_cell_is_shown_as_what_it_runs(source: str, caption: str, body: str, lexer: str) -> None:
    [listing] = listings(source)
    assert listing == Listing(caption, body, lexer)
    assert bool(listing.html) == bool(body)


def test_watched_command_stands_between_the_python_around_it() -> None:
    source = "freeze.start()\n%watch pg-1 -- patronictl list\nfreeze.stop()"
    assert [listing.body for listing in listings(source)] == ["freeze.start()", "patronictl list", "freeze.stop()"]
