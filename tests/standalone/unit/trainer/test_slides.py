"""The slides: their contents, the speaker notes, and the message for chapters without slides."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from bs4 import BeautifulSoup, Tag

from labhelpers.cli.main import main
from labhelpers.common.errors import UsageError
from labhelpers.course.authoring.generator import generate
from labhelpers.course.authoring.source import parse_chapter
from labhelpers.recording.analysis.audit import account_for
from labhelpers.recording.charts.embedding import bundle
from labhelpers.recording.charts.incident import incident_figure
from labhelpers.recording.storage import Recording
from labhelpers.trainer.selection import Selection
from labhelpers.trainer.slides import Decks, build, make_decks
from labhelpers.trainer.slides.build import FILES
from labhelpers.trainer.slides.exhibits import exhibit
from labhelpers.trainer.slides.lesson import lesson_of
from labhelpers.trainer.slides.notes import notes_of
from tests.support import executed_course, scenes
from tests.support.course_files import read_course

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")

SLIDES = """---
title: {en: Loss, fr: Perte}
---
+++ {"lang": "en", "slide": "text"}

# 07 · Loss

+++ {"lang": "fr", "slide": "text"}

# 07 · Perte

+++ {"lang": "en", "slide": "notes"}

Cut nothing.

+++ {"lang": "fr", "slide": "notes"}

Ne coupez rien.

+++ {"lang": "en"}

It fails at night. See [chapter 05](05_switchover.ipynb).

+++ {"lang": "fr"}

Il tombe en panne la nuit. Voir le [chapitre 05](05_switchover.ipynb).

+++ {"lang": "en", "slide": "question"}

## Who leads?

+++ {"lang": "fr", "slide": "question"}

## Qui est leader ?

```{code-cell} ipython3
:lang: en

%%predict who
question: Which node leads?
answers:
  - pg-2 <now>: value == 'pg-2'
  - nobody
```

```{code-cell} ipython3
:lang: fr

%%predict who
question: Quel nœud est-il leader ?
answers:
  - pg-2 <maintenant>: value == 'pg-2'
  - personne
```

+++ {"lang": "en"}

**Your turn.** Is pg-1 a replica?

+++ {"lang": "fr"}

**À vous.** pg-1 est-il un secondaire ?

```{code-cell} ipython3
%task task.kernel
```

```{code-cell} ipython3
:tags: [solution]

%%solution task.kernel
%%sql pg-1
SELECT pg_is_in_recovery();
```

```{code-cell} ipython3
%outcome who --unit s 26.7
```

+++ {"lang": "en", "slide": "output"}

## The outage

+++ {"lang": "fr", "slide": "output"}

## L'interruption

```{code-cell} ipython3
rec.stop()
```

+++ {"lang": "en"}

The lease ran out.

+++ {"lang": "fr"}

Le bail a expiré.

+++ {"lang": "en", "slide": "output", "lines": "Leader"}

## The members

+++ {"lang": "fr", "slide": "output", "lines": "Leader"}

## Les membres

```{code-cell} ipython3
%%on pg-1
patronictl list
```
"""


@pytest.fixture(scope="module", autouse=True)
def stub_of_reveal() -> Iterator[None]:
    """Keep these tests offline. The browser tests use the real reveal.js."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(build, "reveal_files", lambda: {path: f"/* {path} */" for path in FILES})
        yield


@pytest.fixture(scope="module")
def course(tmp_path_factory: pytest.TempPathFactory) -> Path:
    notebooks = executed_course.write_course(tmp_path_factory.mktemp("course") / "notebooks")
    (notebooks / "src" / "07_loss.md").write_text(SLIDES, encoding="utf-8")
    generate(read_course(notebooks), notebooks)
    return notebooks


@pytest.fixture(scope="module")
def decks(course: Path, tmp_path_factory: pytest.TempPathFactory) -> Decks:
    runs = tmp_path_factory.mktemp("runs")
    executed_course.execute(course, runs, "07_loss", "en")
    return make_decks(Selection(notebooks=course), [runs], tmp_path_factory.mktemp("slides"))


def own_decks(directory: Path, source: str) -> Decks:
    """The decks of this source of chapter 07, from a complete run in English."""
    course = executed_course.write_course(directory / "notebooks")
    (course / "src" / "07_loss.md").write_text(source, encoding="utf-8")
    executed_course.execute(course, directory / "runs", "07_loss", "en")
    return make_decks(Selection(["07"], notebooks=course), [directory / "runs"], directory / "slides")


def slides(decks: Decks, language: str) -> list[Tag]:
    page = (decks.directory / language / "07_loss.html").read_text(encoding="utf-8")
    return list(BeautifulSoup(page, "html.parser").select("section"))


def text_of(part: Tag | None) -> str:
    assert part is not None
    return " ".join(part.get_text(" ").replace("¶", "").split())


def test_slides_follow_the_lesson(decks: Decks) -> None:
    kinds = [slide["class"][0] for slide in slides(decks, "en")]
    assert kinds == ["title", "question", "turn", "answer", "output", "output", "title"]


def test_speaker_notes_are_the_trainers_lines_and_the_prose_up_to_the_next_slide(decks: Decks) -> None:
    notes = [text_of(slide.select_one(".notes")) for slide in slides(decks, "en")[:-1]]
    assert (notes[0], notes[4]) == ("Cut nothing. It fails at night. See chapter 05.", "The lease ran out.")


def test_question_comes_from_its_cell(decks: Decks) -> None:
    question = slides(decks, "fr")[1].select_one(".quiz")
    assert text_of(question) == "Quel nœud est\N{NON-BREAKING HYPHEN}il leader ? pg-2 <maintenant> personne"


def test_task_has_its_title_on_a_slide_and_its_text_and_solution_in_the_notes(decks: Decks) -> None:
    question, turn = slides(decks, "en")[1:3]
    assert text_of(turn.select_one(".page")).startswith(
        "Your turn Chapter 07 , “Loss” Find the version of the kernel on e1 Stop at the result of your prediction."
    )
    assert "SELECT pg_is_in_recovery();" in turn.select(".notes")[0].get_text()
    assert "Is pg-1 a replica? Hints" in text_of(turn.select_one(".notes"))
    assert "Is pg-1 a replica?" not in text_of(question)


def test_title_that_is_a_state_reads_as_a_goal(tmp_path: Path) -> None:
    decks = own_decks(tmp_path, SLIDES.replace("task.kernel", "task.pg-1-frozen"))
    goals = [text_of(slides(decks, language)[2].select_one(".page li")) for language in ("en", "fr")]
    assert goals == ["Done when: pg-1 is frozen", "Terminé quand : pg-1 est gelé"]


def test_answer_has_what_the_run_measured(decks: Decks) -> None:
    question, _, answer = slides(decks, "en")[1:4]
    assert question.select(".right, .result") == []
    assert (text_of(answer.select_one(".right")), text_of(answer.select_one(".result"))) == (
        "nobody",
        "Measured: 26.7 s",
    )


def test_chart_keeps_the_number_of_lost_commits_and_each_entry_of_its_legend_whole() -> None:
    recording = Recording(scenes.frozen_primary(end=60))
    account = account_for("app-1", recording.attempts[:10], {"pg-2": {}}, "pg-2")
    cell = {"source": "", "outputs": [{"data": bundle(incident_figure(recording, None, [account]), "")}]}
    chart = BeautifulSoup(exhibit(cell, 500, {}) or "", "html.parser")
    assert "10 of 10 acknowledged commits were lost." in chart.select(".headline")[0].get_text()
    assert chart.select(".entry")[0].get_text() == "1\u00a0pg-1 frozen"


def test_chart_comes_from_the_executed_notebook(decks: Decks) -> None:
    chart = slides(decks, "en")[4].select_one(".chart svg")
    assert chart is not None
    assert "pg-2 took over" in str(chart["aria-label"])


def test_command_is_shown_with_the_chosen_lines_of_its_output(decks: Decks) -> None:
    assert slides(decks, "en")[5].select(".terminal")[0].get_text().splitlines() == [
        "On pg-1, as root",
        "patronictl list",
        "| pg-1 | Leader | running |",
        "…",
    ]


def test_chosen_lines_keep_their_node_and_a_wide_table_its_chosen_columns() -> None:
    def shown(text: str, **options: str) -> list[str]:
        cell = {"source": "%%on e1 e2\nls", "outputs": [{"text": text}]}
        return BeautifulSoup(exhibit(cell, 500, options) or "", "html.parser").get_text().splitlines()[2:]

    assert shown("e1 noise\n   INFO won\ne2 noise\n   INFO lost", lines="INFO") == ["e1 INFO won", "e2 INFO lost", "…"]
    assert shown("e1 | ID | TERM |\n   | 8e | 2 |", columns="TERM") == ["| TERM | …", "| 2 | …"]


def test_slide_has_each_table_of_its_cell_and_each_part_names_its_rows() -> None:
    import pandas

    wide = pandas.DataFrame({"client": ["till"], **{f"seconds_of_attempt_{number}": [1] for number in range(8)}})
    tables = [pandas.DataFrame({"site": ["lyon"]}), wide]
    cell = {"source": "show()", "outputs": [{"data": {"text/html": table.to_html()}} for table in tables]}
    first, *parts = BeautifulSoup(exhibit(cell, 500, {}) or "", "html.parser").select("table")
    assert "lyon" in first.text and len(parts) > 1 and all("till" in part.text for part in parts)


def test_watched_output_keeps_its_last_line() -> None:
    cell = {"source": "%watch e1 -- ls", "outputs": [{"data": {"text/plain": "$ ls\ne1 first\n   last"}}]}
    assert BeautifulSoup(exhibit(cell, 500, {}) or "", "html.parser").get_text().splitlines()[2:] == ["first", "last"]


@pytest.mark.parametrize("option", ['"lines": "Leeder"', '"columns": "Rôle"'])
def test_filter_that_matches_nothing_is_reported_and_asks_for_no_run(option: str, tmp_path: Path) -> None:
    decks = own_decks(tmp_path, SLIDES.replace('"lines": "Leader"', option))
    [error] = decks.empty_slides
    assert error.why == f"nothing in the next cell's output matches {option}"
    assert SLIDES.splitlines()[error.line - 1] == "## The members"
    assert [deck.language for deck in decks.without_outputs] == ["fr"]


def test_filter_is_not_blamed_for_a_cell_that_failed(course: Path, tmp_path: Path) -> None:
    executed_course.execute(course, tmp_path / "runs", "07_loss", "en", stop=True)
    decks = make_decks(Selection(["07"], ["en"], notebooks=course), [tmp_path / "runs"], tmp_path / "slides")
    assert (decks.empty_slides, len(decks.without_outputs)) == ((), 1)


def test_output_on_a_slide_runs_no_script() -> None:
    table = f"<table><tr><td>{executed_course.HOSTILE}</td></tr></table>"
    html = exhibit({"source": "rows", "outputs": [{"data": {"text/html": table}}]}, 500, {}) or ""
    assert "bold" in html
    assert BeautifulSoup(html, "html.parser").select("script, link, img, [onclick]") == []


def test_answer_comes_before_an_output_that_would_give_it_away() -> None:
    outcome = "```{code-cell} ipython3\n%outcome who --unit s 26.7\n```\n"
    chapter = parse_chapter(Path("07_loss.md"), SLIDES.replace(outcome, "") + f"\n{outcome}")
    assert [entry.kind for entry in lesson_of(chapter, "en")][2:] == ["turn", "answer", "output", "output"]


@pytest.mark.parametrize("lead", ["**Your turn.** ", "## Your turn\n\n", ""])
def test_only_the_goal_moves_to_the_notes_of_its_task(lead: str) -> None:
    introduction = "Intro.\n\n<details><summary>More</summary>x</details>"
    source = SLIDES.replace("**Your turn.** ", f"{introduction}\n\n{lead}")
    _, before, task, _ = notes_of(parse_chapter(Path("07_loss.md"), source), "en").values()
    assert before.strip() == introduction
    assert f"{lead}Is pg-1 a replica?" in task


def test_deck_without_a_run_says_so_and_invents_nothing(decks: Decks) -> None:
    assert [(deck.chapter.number, deck.language) for deck in decks.without_outputs] == [("07", "fr")]
    results = slides(decks, "fr")[3:6]
    assert [len(slide.select(".missing")) for slide in results] == [1, 1, 1]
    assert [slide.select(".right, .result, .chart, .terminal") for slide in results] == [[], [], []]


def test_agenda_links_the_chapters_and_each_leads_to_the_next(tmp_path: Path) -> None:
    english = make_decks(Selection(["07", "05"], ["en"], "Acme", "Ada"), [], tmp_path).directory / "en"
    pages = {path.name: BeautifulSoup(path.read_text(encoding="utf-8"), "html.parser") for path in english.iterdir()}
    assert [link["href"] for link in pages["index.html"].select("td a")] == ["05_switchover.html", "07_failover.html"]
    assert text_of(pages["index.html"].select_one(".title")) == "Acme Ada"
    assert {name: [link["href"] for link in page.select("a[rel=next]")] for name, page in pages.items()} == {
        "index.html": ["05_switchover.html"],
        "05_switchover.html": ["07_failover.html"],
        "07_failover.html": [],
    }
    assert not (tmp_path / "fr").exists()


def test_draft_with_an_unknown_task_fails_only_itself(tmp_path: Path) -> None:
    course = executed_course.write_course(tmp_path / "notebooks")
    (course / "src" / "07_loss.md").write_text(SLIDES, encoding="utf-8")
    (course / "src" / "50_draft.md").write_text(SLIDES.replace("task.kernel", "task.kernle"), encoding="utf-8")
    decks = make_decks(Selection(languages=["en"], notebooks=course), [], tmp_path / "slides")
    assert [deck.chapter.number for deck in decks.translations] == ["07"]
    assert ["50_draft.md" in str(error) and "task.kernle" in str(error) for error in decks.material.errors] == [True]


@pytest.mark.parametrize("name", ["index.html", "07_loss.html"])
def test_slides_replace_only_earlier_slides(course: Path, tmp_path: Path, name: str) -> None:
    selection = Selection(["07"], ["en"], notebooks=course)
    for _ in range(2):
        make_decks(selection, [], tmp_path)
    (tmp_path / "en" / name).write_text("mine")
    with pytest.raises(UsageError, match=f"{name} was not written by this command"):
        make_decks(selection, [], tmp_path)
    assert (tmp_path / "en" / name).read_text() == "mine"


def test_slide_deck_is_self_contained(decks: Decks) -> None:
    page = BeautifulSoup((decks.directory / "en" / "07_loss.html").read_text(encoding="utf-8"), "html.parser")
    assert page.select("script[src], link[rel=stylesheet], img[src^=http], iframe") == []
    assert [path for path in FILES if f"/* {path} */" not in str(page)] == []


def test_chapters_without_slides_are_left_out(decks: Decks, course: Path, tmp_path: Path) -> None:
    assert decks.left_out == ("05", "06", "99")
    with pytest.raises(UsageError, match="05"):
        make_decks(Selection(["5"], notebooks=course), [], tmp_path)


def test_slides_command_reports_skipped_chapters_and_missing_charts(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit) as exit_info:
        main(["slides", "06", "99", "--from", str(tmp_path), "--output", str(tmp_path / "out")])
    assert exit_info.value.code == 0
    output = capsys.readouterr()
    assert f"The slides: {tmp_path.as_uri()}/out/fr/index.html\n" in output.out
    assert "left out: 99." in output.err
    assert "run 06 --language en" in output.err
    assert (tmp_path / "out" / "fr" / "06_dcs_loss.html").is_file()
