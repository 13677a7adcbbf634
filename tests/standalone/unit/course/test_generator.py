"""Notebooks from sources: valid, the same bytes each time, and linked."""

from __future__ import annotations

import json
from pathlib import Path

import nbformat
import pytest
from nbformat import NotebookNode

from labhelpers.course.authoring.catalogue import chapter_files, choose, foundations
from labhelpers.course.authoring.errors import InvalidSourcesError, UnknownChapterError
from labhelpers.course.authoring.generator import PREDICT_CAPTION, generate, notebook_texts, outdated_paths
from tests.support.course_files import read_course

CHAPTER = """\
---
title: {{en: "{en}", fr: "{fr}"}}
minutes: 5{more}
---
+++ {{"lang": "en"}}
# {en}

+++ {{"lang": "fr"}}
# {fr}

```{{code-cell}} ipython3
print("hello")
```

+++ {{"lang": "en", "anchor": "end"}}
## The end

+++ {{"lang": "fr"}}
## La fin
"""


def write_chapter(directory: Path, name: str, en: str, fr: str, more: str = "") -> Path:
    path = directory / "src" / f"{name}.md"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(CHAPTER.format(en=en, fr=fr, more=more), encoding="utf-8")
    return path


@pytest.fixture
def course(tmp_path: Path) -> Path:
    write_chapter(tmp_path, "00_welcome", "Welcome", "Bienvenue")
    write_chapter(tmp_path, "03_etcd", "etcd", "etcd à trois")
    write_chapter(tmp_path, "90_further", "Further", "Plus loin", "\nbuilds_on: []")
    return tmp_path


def read(path: Path) -> NotebookNode:
    return nbformat.read(path, as_version=4)


def test_each_chapter_gives_a_notebook_in_each_language(course: Path) -> None:
    written_paths = generate(read_course(course), course)
    assert len(written_paths) == 6
    for language, kernel in (("en", "workshop-en"), ("fr", "workshop-fr")):
        notebook = read(course / language / "03_etcd.ipynb")
        nbformat.validate(notebook)
        assert (notebook.nbformat, notebook.nbformat_minor) == (4, 5)
        assert notebook.metadata.kernelspec.name == kernel
        assert notebook.metadata.workshop.language == language
        assert all(not cell.outputs and cell.execution_count is None for cell in notebook.cells if "outputs" in cell)


def test_generation_is_deterministic_and_the_check_agrees(course: Path) -> None:
    generate(read_course(course), course)
    before = {path: path.read_bytes() for path in course.rglob("*.ipynb")}
    assert generate(read_course(course), course) == []
    assert outdated_paths(notebook_texts(read_course(course), course), course) == []
    assert before == {path: path.read_bytes() for path in course.rglob("*.ipynb")}


def test_check_reports_outdated_missing_and_orphan_notebooks(course: Path) -> None:
    generate(read_course(course), course)
    edited, missing, orphan = (
        course / "en/03_etcd.ipynb",
        course / "fr/00_welcome.ipynb",
        course / "fr/04_old.ipynb",
    )
    edited.write_text(edited.read_text(encoding="utf-8") + " ", encoding="utf-8")
    orphan.write_bytes(missing.read_bytes())
    missing.unlink()
    assert outdated_paths(notebook_texts(read_course(course), course), course) == sorted([edited, missing, orphan])
    generate(read_course(course), course)
    assert outdated_paths(notebook_texts(read_course(course), course), course) == []
    assert not orphan.exists()


def test_same_cells_have_the_same_identity_in_both_languages(course: Path) -> None:
    generate(read_course(course), course)
    english, french = read(course / "en/03_etcd.ipynb"), read(course / "fr/03_etcd.ipynb")
    assert [cell.id for cell in english.cells] == [cell.id for cell in french.cells]
    assert len({cell.id for cell in english.cells}) == len(english.cells)


def test_only_the_title_and_the_navigation_link_to_the_other_language(course: Path) -> None:
    generate(read_course(course), course)
    cells = read(course / "en/03_etcd.ipynb").cells
    assert any(cell.source.startswith("## ") for cell in cells)
    linking = [cell for cell in cells if f"../fr/03_etcd.ipynb#cell-id={cell.id}" in cell.source]
    assert linking == [cells[0], cells[-1]]


def test_navigation_leads_to_neighbours_that_exist(course: Path) -> None:
    generate(read_course(course), course)
    last = read(course / "fr/03_etcd.ipynb").cells[-1].source
    assert "Précédent\u00a0: [00 Bienvenue](00_welcome.ipynb)" in last
    assert "Suivant\u00a0: [90 Plus loin](90_further.ipynb)" in last
    assert "[English](../en/03_etcd.ipynb#cell-id=navigation)" in last
    first = read(course / "en/00_welcome.ipynb").cells[-1].source
    assert "Previous" not in first and "Next: [03 etcd](03_etcd.ipynb)" in first
    end = read(course / "en/90_further.ipynb").cells[-1].source
    assert "Next" not in end


def test_french_punctuation_gets_no_break_spaces_except_in_code(tmp_path: Path) -> None:
    source = tmp_path / "src" / "03_etcd.md"
    source.parent.mkdir()
    source.write_text(
        """---
title: {en: etcd, fr: etcd}
---
+++ {"lang": "en"}
Why ? `a : b`
+++ {"lang": "fr"}
Pourquoi ? `a : b`
```{code-cell} ipython3
:lang: en
%%predict term
question: Why ?
```
```{code-cell} ipython3
:lang: fr
%%predict term
question: Pourquoi ?
```
```{code-cell} ipython3
print("Pourquoi ?")
```
""",
        encoding="utf-8",
    )
    generate(read_course(tmp_path), tmp_path)
    english, french = (
        [cell.source for cell in read(tmp_path / language / "03_etcd.ipynb").cells[:-1]] for language in ("en", "fr")
    )
    assert english == [
        "Why ? `a : b`",
        f"%%predict term  # {PREDICT_CAPTION.translate('en')}\nquestion: Why ?",
        'print("Pourquoi ?")',
    ]
    narrow = "\u202f"
    assert french == [
        f"Pourquoi{narrow}? `a : b`",
        f"%%predict term  # {PREDICT_CAPTION.translate('fr')}\nquestion: Pourquoi{narrow}?",
        'print("Pourquoi ?")',
    ]


def test_notebooks_are_readable_json_with_accents(course: Path) -> None:
    generate(read_course(course), course)
    text = (course / "fr/03_etcd.ipynb").read_text(encoding="utf-8")
    assert "etcd à trois" in text
    assert text.endswith("}\n") and json.loads(text)


def test_chapters_are_chosen_by_number_in_the_courses_order(course: Path) -> None:
    files = chapter_files(course)
    assert [file.number for file in choose(["3", "00"], files)] == ["00", "03"]
    assert [file.number for file in choose(["03_etcd"], files)] == ["03"]
    assert [file.number for file in choose([], files)] == ["00", "03", "90"]


@pytest.mark.parametrize("name", ["99", "etcd", "", "-1", "³", "0003"])
def test_unknown_chapter_error_lists_the_chapters(course: Path, name: str) -> None:
    with pytest.raises(UnknownChapterError, match="00, 03, 90") as caught:
        choose([name], chapter_files(course))
    assert caught.value.exit_code == 2


def test_chapter_depends_on_the_previous_one_by_default(course: Path) -> None:
    write_chapter(course, "04_patroni", "Patroni", "Patroni")
    assert foundations(read_course(course)) == {
        "00": frozenset(),
        "03": frozenset({"00"}),
        "04": frozenset({"00", "03"}),
        "90": frozenset(),
    }


def test_all_sources_errors_are_reported_at_once(course: Path) -> None:
    write_chapter(course, "04_patroni", "Patroni", "Patroni", "\nbuilds_on: 07")
    write_chapter(course, "03_again", "etcd", "etcd")
    (course / "src" / "notes.md").write_text("nothing", encoding="utf-8")
    with pytest.raises(InvalidSourcesError) as caught:
        read_course(course)
    message = str(caught.value)
    assert "04_patroni.md:1: builds_on names 07" in message
    assert "the number 03 is another chapter's" in message
    assert "notes.md:1: a chapter's file is named" in message


def test_cells_that_operate_the_course_are_automatic_and_a_button_is_translated(course: Path) -> None:
    button = ":tags: [hide-input]\n:button: {en: Start, fr: Démarrer}\n\nstart()"
    with (course / "src" / "03_etcd.md").open("a", encoding="utf-8") as source:
        for code in ("%chapter 03", "if lost:\n    %outcome lost lost", "%check", button):
            source.write(f"\n```{{code-cell}} ipython3\n{code}\n```\n")
    generate(read_course(course), course)
    visible, *others = (cell for cell in read(course / "fr" / "03_etcd.ipynb").cells if cell.cell_type == "code")
    assert "tags" not in visible.metadata
    assert [cell.metadata.tags[-1] for cell in others] == ["automatic"] * 4
    assert others[-1].metadata.button == "Démarrer"
