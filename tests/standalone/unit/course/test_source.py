"""Parsing of a chapter's source: the resulting cells, and errors with file and line."""

from __future__ import annotations

import dataclasses
import textwrap
from pathlib import Path

import pytest

from labhelpers.course.authoring.errors import InvalidSourcesError
from labhelpers.course.authoring.source import Chapter, parse_chapter

HEADER = """\
---
title: {en: Switchover, fr: Bascule}
minutes: 30
builds_on: "04"
---
"""

BODY = """\
+++ {"lang": "en", "anchor": "start"}
# Switchover

Text.

+++ {"lang": "fr"}
# Bascule

Texte.

```{code-cell} ipython3
:tags: [solution, hide-input]

%%on pg-1
patronictl list
```

+++ {"lang": "en"}
After.

+++ {"lang": "fr"}
Après.
"""


def parse(text: str, name: str = "05_switchover.md") -> Chapter:
    return parse_chapter(Path(name), textwrap.dedent(text))


def errors_of(text: str) -> list[tuple[int, str]]:
    with pytest.raises(InvalidSourcesError) as caught:
        parse(text)
    return [(error.line, error.why) for error in caught.value.errors]


def test_header_gives_titles_minutes_and_what_it_builds_on() -> None:
    chapter = parse(HEADER + BODY)
    assert (chapter.number, chapter.slug, chapter.name) == ("05", "switchover", "05_switchover")
    assert chapter.title == {"en": "Switchover", "fr": "Bascule"}
    assert (chapter.minutes, chapter.builds_on) == (30, ("04",))


@pytest.mark.parametrize(
    ("written", "read"), [("04", ("04",)), ('["03", "04"]', ("03", "04")), ("[]", ()), ("8", ("08",))]
)
def test_builds_on_may_be_a_number_or_a_list(written: str, read: tuple[str, ...]) -> None:
    assert parse(HEADER.replace('"04"', written) + BODY).builds_on == read


def test_each_language_has_its_prose_and_the_shared_code() -> None:
    chapter = parse(HEADER + BODY)
    english, french = list(chapter.cells_in("en")), list(chapter.cells_in("fr"))
    assert [cell.text.split("\n")[0] for cell in english] == ["# Switchover", "%%on pg-1", "After."]
    assert [cell.text.split("\n")[0] for cell in french] == ["# Bascule", "%%on pg-1", "Après."]
    assert [cell.id for cell in english] == [cell.id for cell in french]


@pytest.mark.parametrize(("tags", "folded"), [("solution", True), ("hide-input", True), ("exercise", False)])
def test_tags_pass_through_and_some_fold_the_source(tags: str, folded: bool) -> None:
    chapter = parse(HEADER + BODY.replace("solution, hide-input", tags))
    code = next(cell for cell in chapter.cells if cell.kind == "code")
    assert code.metadata["tags"] == [tags]
    assert code.metadata.get("jupyter", {}).get("source_hidden", False) is folded


def test_anchor_is_the_cell_id_in_both_languages() -> None:
    cells = parse(HEADER + BODY).cells
    assert [cell.id for cell in cells[:2]] == ["start", "start"]


def test_cell_ids_do_not_depend_on_earlier_cells() -> None:
    before = {cell.text: cell.id for cell in parse(HEADER + BODY).cells}
    new_cells = '+++ {"lang": "en"}\nNew.\n\n+++ {"lang": "fr"}\nNeuf.\n\n'
    after = {cell.text: cell.id for cell in parse(HEADER + new_cells + BODY).cells}
    assert all(after[text] == identity for text, identity in before.items())


def test_identical_cells_get_distinct_ids() -> None:
    cells = parse(HEADER + "```{code-cell} ipython3\n%check\n```\n\n```{code-cell} ipython3\n%check\n```\n").cells
    assert len({cell.id for cell in cells}) == 2


def test_prose_without_a_language_is_refused_with_its_line() -> None:
    assert errors_of(HEADER + "Hello.\n") == [
        (6, 'prose without a language: put a line +++ {"lang": "en"} or "fr" before it')
    ]


def test_prose_after_code_without_a_mark_is_refused() -> None:
    [(line, reason)] = errors_of(HEADER + BODY + "\n```{code-cell} ipython3\n1\n```\n\nForgotten.\n")
    assert "prose without a language" in reason
    assert (HEADER + BODY + "\n```{code-cell} ipython3\n1\n```\n\nForgotten.\n").splitlines()[line - 1] == "Forgotten."


def test_lang_on_a_line_of_its_own_is_refused() -> None:
    [(_, reason)] = errors_of(HEADER + "+++\nlang: en\n\nHello.\n")
    assert "prose without a language" in reason


def test_english_without_its_french_neighbour_is_refused() -> None:
    assert errors_of(HEADER + '+++ {"lang": "en"}\nAlone.\n') == [
        (7, "this English cell is not followed by its French neighbour")
    ]


def test_french_without_its_english_neighbour_is_refused() -> None:
    [(line, reason)] = errors_of(HEADER + '+++ {"lang": "fr"}\nSeul.\n')
    assert (line, reason) == (7, "this French cell does not follow its English neighbour")


def test_code_between_english_and_french_cells_is_refused() -> None:
    text = '+++ {"lang": "en"}\nA.\n\n```{code-cell} ipython3\n1\n```\n\n+++ {"lang": "fr"}\nB.\n'
    assert len(errors_of(HEADER + text)) == 2


def test_code_with_a_language_is_refused() -> None:
    text = '```{code-cell} ipython3\n---\nlang: en\n---\nprint("hello")\n```\n'
    [(_, reason)] = errors_of(HEADER + text)
    assert "code is the same in both languages" in reason


def test_prediction_cell_appears_only_in_the_notebook_of_its_language() -> None:
    cells = "".join(
        f"```{{code-cell}} ipython3\n---\nlang: {language}\n---\n%%predict leader\nquestion: {text}\n```\n\n"
        for language, text in (("en", "Who?"), ("fr", "Qui ?"))
    )
    chapter = parse(HEADER + cells)
    assert [cell.text.splitlines()[1] for cell in chapter.cells_in("fr")] == ["question: Qui ?"]
    assert not any("lang" in cell.metadata for cell in chapter.cells)


@pytest.mark.parametrize(
    "directive", ["```{note}\nHello\n```", ":::{tip}\nHello\n:::", "- 1\n  ```{code-cell}\n  1\n  ```"]
)
def test_directives_that_jupyterlab_cannot_render_are_refused_with_their_line(directive: str) -> None:
    text = HEADER + f'+++ {{"lang": "en"}}\nA.\n\n{directive}\n\n+++ {{"lang": "fr"}}\nB.\n'
    [(line, reason)] = errors_of(text)
    assert "shows raw in JupyterLab" in reason
    assert "{" in text.splitlines()[line - 1]


def test_ordinary_fences_and_details_are_prose() -> None:
    fence = "<details><summary>Terminal</summary>\n\n```bash\nssh pg-1\n```\n\n</details>"
    text = f'+++ {{"lang": "en"}}\n{fence}\n\n+++ {{"lang": "fr"}}\n{fence}\n'
    assert len(parse(HEADER + text).cells) == 2


def test_anchors_are_unique_and_in_both_languages() -> None:
    pair = '+++ {"lang": "en"}\n<a id="x"></a> A\n\n+++ {"lang": "fr"}\n<a id="x"></a> B\n\n'
    parse(HEADER + pair)
    assert [reason for _, reason in errors_of(HEADER + pair + pair)] == [
        "the anchor 'x' is already at line 7",
        "the anchor 'x' is already at line 10",
    ]
    [(_, reason)] = errors_of(HEADER + pair.replace('<a id="x"></a> B', "B"))
    assert reason == "the anchor 'x' is not in the other language's cell"


@pytest.mark.parametrize("anchor", ["Two Words", "é", ""])
def test_malformed_anchors_are_refused(anchor: str) -> None:
    text = f'+++ {{"lang": "en", "anchor": "{anchor}"}}\nA\n\n+++ {{"lang": "fr"}}\nB\n'
    assert any("an anchor is made of" in reason for _, reason in errors_of(HEADER + text))


def test_header_errors_are_all_reported_at_once() -> None:
    header = "---\ntitle: Switchover\nminutes: soon\nbuilds_on: etcd\nauthor: me\n---\n"
    reason = " / ".join(reason for _, reason in errors_of(header + BODY))
    assert "a title in each language" in reason
    assert "minutes is a whole number" in reason
    assert "builds_on is a list" in reason
    assert "unknown key 'author'" in reason


def test_source_file_name_needs_a_number_and_a_slug() -> None:
    with pytest.raises(InvalidSourcesError, match="NN_slug"):
        parse(HEADER + BODY, name="switchover.md")


def test_broken_yaml_is_reported_in_one_line() -> None:
    with pytest.raises(InvalidSourcesError) as caught:
        parse("---\ntitle: {en: x\n---\n" + BODY)
    assert "\n" not in str(caught.value)
    assert str(caught.value).startswith("05_switchover.md:")


SLIDE = '+++ {{"lang": "en", "slide": "{kind}"}}\n## One\n\n+++ {{"lang": "fr", "slide": "{kind}"}}\n## Un\n\n'


def test_slides_are_omitted_from_notebooks_and_keep_cell_ids_unchanged() -> None:
    chapter = parse(HEADER + SLIDE.format(kind="text") + BODY)
    assert chapter.cells == tuple(dataclasses.replace(cell, line=cell.line + 6) for cell in parse(HEADER + BODY).cells)
    assert [(slide.lang, slide.text) for slide in chapter.slides] == [("en", "## One"), ("fr", "## Un")]


@pytest.mark.parametrize(
    ("slide", "why"),
    [
        (SLIDE.format(kind="chart"), "a slide is one of text, output, question, notes, not 'chart'"),
        (SLIDE.format(kind="question"), "the code cell after this slide is not a question (%%predict)"),
        (SLIDE.format(kind="text").replace("## ", ""), "a slide is prose that begins with a heading, # or ##"),
    ],
)
def test_a_slide_that_shows_nothing_is_refused(slide: str, why: str) -> None:
    assert errors_of(HEADER + slide + BODY) == [(7, why), (10, why)]


@pytest.mark.parametrize("option", ['"lines": "(Leader"', '"columns": "*"', '"lines": 3', '"columns": ["Role"]'])
def test_filter_of_a_slide_must_be_a_regular_expression(option: str) -> None:
    errors = errors_of(HEADER + SLIDE.format(kind="output").replace('"output"', f'"output", {option}') + BODY)
    assert [line for line, _ in errors] == [7, 10]
    assert errors[0][1].startswith(f"{option.partition(':')[0]} is not a regular expression: ")


def test_output_slide_without_a_code_cell_is_refused() -> None:
    errors = errors_of(HEADER + BODY + "\n" + SLIDE.format(kind="output"))
    assert {reason for _, reason in errors} == {"the code cell after this slide has no output to show"}


def test_a_slide_in_one_language_is_refused() -> None:
    [(_, reason)] = errors_of(HEADER + SLIDE.format(kind="text").partition('+++ {"lang": "fr"')[0] + BODY)
    assert reason == "this English cell is not followed by its French neighbour"


@pytest.mark.parametrize(
    ("options", "reason"),
    [(":tags: [hide-input]\n:button: Start", "each language"), (":button: {en: Start, fr: Démarrer}", "hide-input")],
)
def test_button_cell_requires_both_labels_and_must_be_hidden(options: str, reason: str) -> None:
    [(_, why)] = errors_of(HEADER + f"```{{code-cell}} ipython3\n{options}\n\nstart()\n```\n")
    assert reason in why
