"""The cells and chapters that build a chapter's starting state, and the changes that invalidate that state."""

from __future__ import annotations

from pathlib import Path

import pytest

from labhelpers.course.authoring.build_cells import (
    all_chapter_code,
    digest,
    left_out,
    required_chapters,
)
from tests.support.course_files import read_course

CODE = "```{{code-cell}} ipython3\n:tags: [{tags}]\n\n{code}\n```\n"
PROSE = '+++ {"lang": "en"}\nWords.\n'
BUILDS = "solution, builds"


def write(
    directory: Path,
    name: str,
    *,
    builds_on: str | None = None,
    code: str = "1 + 1",
    prose: str = PROSE,
    tags: str = BUILDS,
) -> None:
    header = "---\ntitle: {en: T, fr: T}\n" + (f"builds_on: {builds_on}\n" if builds_on else "") + "---\n"
    (directory / "src").mkdir(exist_ok=True)
    (directory / "src" / f"{name}.md").write_text(header + prose + CODE.format(code=code, tags=tags))


@pytest.fixture
def course(tmp_path: Path) -> Path:
    write(tmp_path, "00_welcome", builds_on="[]")
    write(tmp_path, "02_infrastructure", builds_on="[]")
    write(tmp_path, "03_etcd", builds_on="[]")
    write(tmp_path, "04_patroni", builds_on='["03"]')
    write(tmp_path, "05_switchover")
    write(tmp_path, "08_configuration", builds_on="[04]")
    write(tmp_path, "99_glossary", builds_on="[]")
    return tmp_path


def numbers(course: Path, chapter: str) -> list[str]:
    return [code.number for code in required_chapters(chapter, all_chapter_code(course))]


def test_first_chapters_start_from_fresh_nodes(course: Path) -> None:
    assert [numbers(course, number) for number in ("00", "02", "03")] == [[], [], []]


def test_start_state_is_the_end_state_of_the_prerequisites(course: Path) -> None:
    assert numbers(course, "04") == ["03"]
    assert numbers(course, "08") == ["03", "04"]


def test_prerequisite_defaults_to_the_previous_chapter(course: Path) -> None:
    assert numbers(course, "05") == ["03", "04"]


def test_skipped_intermediate_chapters_are_listed(course: Path) -> None:
    assert [code.number for code in left_out("08", all_chapter_code(course))] == ["05"]
    assert left_out("05", all_chapter_code(course)) == ()


def test_glossary_needs_no_start_state(course: Path) -> None:
    needing_nothing = [code.number for code in all_chapter_code(course) if code.needs_nothing]
    assert needing_nothing == ["99"]


def state_of(course: Path, chapter: str) -> str:
    return digest(required_chapters(chapter, all_chapter_code(course)))


def test_changed_build_code_changes_the_start_state(course: Path) -> None:
    before = state_of(course, "08")
    write(course, "03_etcd", builds_on="[]", code="2 + 22")
    assert state_of(course, "08") != before


def test_changed_prose_keeps_the_start_state(course: Path) -> None:
    before = state_of(course, "08")
    write(course, "03_etcd", builds_on="[]", prose='+++ {"lang": "en"}\nOther words, more of them.\n')
    assert state_of(course, "08") == before


def test_non_build_cells_do_not_affect_the_start_state(course: Path) -> None:
    before = state_of(course, "08")
    write(course, "03_etcd", builds_on="[]", prose=PROSE + CODE.format(code="4 + 4", tags="hide-input"))
    assert state_of(course, "08") == before


def test_a_chapter_that_builds_nothing_leaves_the_state_of_those_before_it(course: Path) -> None:
    write(course, "05_switchover", tags="solution")
    write(course, "06_dcs_loss")
    assert numbers(course, "06") == ["03", "04"]
    assert state_of(course, "06") == state_of(course, "05")


def test_unrelated_chapter_does_not_affect_the_start_state(course: Path) -> None:
    before = state_of(course, "08")
    write(course, "05_switchover", code="3 + 33")
    assert state_of(course, "08") == before


def test_every_chapter_has_a_reachable_start_state() -> None:
    course = all_chapter_code()
    for chapter in course:
        assert all(code.number < chapter.number for code in required_chapters(chapter.number, course))


def test_cells_that_build_are_those_that_the_notebooks_tag() -> None:
    """They are found without parsing the sources as notebooks."""
    for code, chapter in zip(all_chapter_code(), read_course(), strict=True):
        assert code.builds == tuple(cell.text for cell in chapter.cells if "builds" in cell.metadata.get("tags", []))


def test_a_chapter_that_builds_opens_the_lab_first() -> None:
    building = [chapter for chapter in all_chapter_code() if chapter.builds]
    assert [chapter.number for chapter in building] == ["03", "04", "07", "09"]
    for chapter in building:
        assert f"%chapter {chapter.number}" in chapter.builds[0]
