"""Each runbook is complete, safe to paste, documented, and executed by ``tests/lab/runbooks``."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from labhelpers.course.authoring.catalogue import PRODUCTION
from tests.support.runbook_text import GUIDES, Block, blocks_of, runbook_texts

ROOT = Path(__file__).parents[3]
PAGES = ROOT / "notebooks" / "en" / "runbooks"
ENGLISH, FRENCH = runbook_texts("en"), runbook_texts("fr")
STOPS = "If a block stops"
SECTIONS = ["Variables", "Preconditions", "Steps", "Verification", STOPS, "Rollback"]
EMERGENCIES = {
    "full-wal-disk", "manual-failover", "point-in-time-recovery", "promote-standby-site", "replace-etcd-member",
    "replace-replica", "restore-etcd", "site-loss", "split-brain", "stop-start-cluster",
}  # fmt: skip
PREPARES_THE_SHELL = re.compile(r"((\. /root/runbook\.sh |\w+=)[^\n]*\n)+", re.S)
MISTAKES = {
    # `set -e` ignores a negated command, and each one before the last of an && list.
    "silent guard": r"^ *(!|test|\[|grep -q|(is|has|are|can)_\w+)( (?!.*\|\|).*)?$|&&$|curl -(?!\w*S)\w*s",
    "unbounded loop": r"(^|[;&]) *(until|while) ",
    "unbounded request": r"curl (?!.*-m \d)",
    "plain HTTP": r"^(?!.*without TLS).*(http://|:(800\d|2379)\b)",
    "name of a lab's node": r"\b(pg-|e)[123]\b",
    "position from the control file": r"pg_controldata",
    "leader named twice in a stanza that lists all members": r"--pg1-host",
    "one replication mode": r"/(sync|quorum)\b",
    "backup that expires older ones": r"pgbackrest (?!.*--no-expire-auto).* backup$",
    "own restore without archiving, or with a time limit": r"--archive-mode|timeout .*archive-get",
    "grant on the whole namespace": r"grant-permission .*keys%",
}
EMPTY_UNLOGGED_TABLES = [
    "convert-standalone", "major-upgrade", "manual-failover", "minor-update", "point-in-time-recovery",
    "promote-standby-site", "restore-etcd", "site-loss", "site-switchover", "stop-start-cluster", "switchover",
]  # fmt: skip
NEED_REPAIRS = sorted(EMERGENCIES - {"replace-etcd-member", "replace-replica"})

each_runbook = pytest.mark.parametrize("name", ENGLISH)


def _acting_blocks(name: str) -> list[Block]:
    return [block for block in blocks_of(ENGLISH[name]) if not PREPARES_THE_SHELL.fullmatch(block.script)]


def _is_printed(quotation: str, name: str) -> bool:
    scripts = (PRODUCTION / "runbook.sh").read_text() + "".join(block.script for block in _acting_blocks(name))
    return re.search(re.escape(quotation).replace("…", ".+"), scripts) is not None


def _mistakes(script: str) -> set[str]:
    return {mistake for mistake, pattern in MISTAKES.items() if re.search(pattern, script.replace("\\\n", ""), re.M)}


@each_runbook
def test_runbook_says_when_how_and_at_what_cost_before_its_sections(name: str) -> None:
    assert re.match(r"# .+\n\n\*\*When:.+\n\n\*\*Plan:.+\n\n\*\*Cost:.+\n\n## ", ENGLISH[name])
    sections = [section for section in SECTIONS if section != STOPS or name in EMERGENCIES]
    assert re.findall(r"^## (?!Afterwards)(.+)", ENGLISH[name], re.M) == sections
    assert re.findall(r"^#+ \d*", FRENCH[name], re.M) == re.findall(r"^#+ \d*", ENGLISH[name], re.M)


@each_runbook
def test_steps_are_numbered_and_say_what_to_expect(name: str) -> None:
    steps = re.findall(r"^### (.*?)(?=^###? )", ENGLISH[name], re.M | re.S)
    for number, step in enumerate(steps, start=1):
        assert step.startswith(f"{number}. ")
        assert "**Expect**" in step
    assert all(len(block.headings) > 1 or block.headings == ("Rollback",) for block in _acting_blocks(name))
    assert FRENCH[name].count("**Résultat attendu") == ENGLISH[name].count("**Expect**")


@each_runbook
def test_expected_lines_are_claims_of_the_blocks(name: str) -> None:
    for claim in re.findall(r"`OK: (.+?)`", ENGLISH[name] + FRENCH[name]):
        assert _is_printed(claim, name), claim


@pytest.mark.parametrize("name", sorted(EMERGENCIES))
def test_first_command_of_an_emergency_comes_within_200_words(name: str) -> None:
    beginning = ENGLISH[name].partition(_acting_blocks(name)[0].script)[0]
    assert len(beginning.split()) <= 200


@pytest.mark.parametrize("name", sorted(EMERGENCIES))
def test_table_of_stops_quotes_what_the_blocks_print(name: str) -> None:
    first_cells = re.findall(r"^\| (`.*?) \|", ENGLISH[name].partition(f"## {STOPS}")[2], re.M)
    assert first_cells
    for quotation in re.findall(r"`(.+?)`", " ".join(first_cells)):
        assert _is_printed(quotation, name), quotation


@each_runbook
def test_each_block_checks_its_host_and_ends_at_the_first_failure(name: str) -> None:
    assert len(blocks_of(ENGLISH[name])) == ENGLISH[name].count("```bash") == FRENCH[name].count("```bash")
    for block in _acting_blocks(name):
        assert block.script.startswith(f"(\n  set -euo pipefail; on {' '.join(block.nodes)}\n")
        assert block.script.endswith("\n)\n")


@each_runbook
def test_no_block_has_a_known_kind_of_mistake(name: str) -> None:
    for block in _acting_blocks(name):
        assert not _mistakes(block.script), block.script


@pytest.mark.parametrize(
    ("script", "mistake"),
    [
        ("curl -sf $api/config > config.json", "silent guard"),
        ("  ! pg_ctl status", "silent guard"),
        ("  is_leader $leader", "silent guard"),
        ("test -d $data && rm -r $data.old", "silent guard"),
        ("until is_primary; do sleep 1; done", "unbounded loop"),
        ("curl -fsS -m 5 $leader:8008/primary", "plain HTTP"),
    ],
)
def test_runbook_lint_detects_known_mistakes(script: str, mistake: str) -> None:
    assert mistake in _mistakes(script)


@pytest.mark.parametrize("name", EMPTY_UNLOGGED_TABLES)
def test_cost_names_the_unlogged_tables(name: str) -> None:
    assert re.search(r"^\*\*Cost:.*[Uu]nlogged tables", ENGLISH[name], re.M)
    assert re.search(r"^\*\*Coût.*tables non journalisées", FRENCH[name], re.M)


@pytest.mark.parametrize("name", NEED_REPAIRS)
def test_emergency_that_can_lose_commits_links_to_the_repairs(name: str) -> None:
    assert "](index.md#repairs)" in ENGLISH[name]
    assert "](index.md#repairs)" in FRENCH[name]


@each_runbook
def test_copy_on_another_machine_is_restored_without_archiving_or_subscriptions(name: str) -> None:
    assert not re.search(r"on another machine(?!,? with `--archive-mode=off`)", ENGLISH[name])
    assert not re.search(r"sur une autre machine(?!,? avec `--archive-mode=off`)", FRENCH[name])
    for text in ENGLISH[name], FRENCH[name]:
        assert text.count("`max_logical_replication_workers=0`") == text.count("`--archive-mode=off`")


@each_runbook
def test_advice_to_resume_links_to_its_check(name: str) -> None:
    assert not re.search(r"patronictl resume|and resume\.", ENGLISH[name])


@each_runbook
def test_each_runbook_is_executed_by_a_test(name: str) -> None:
    tests = "".join(path.read_text() for path in (ROOT / "tests/lab/runbooks").glob("*.py"))
    assert re.search(rf'Runbook\(\s*(cluster\.)?lab, "{name}"', tests)


@each_runbook
def test_index_links_to_each_runbook_with_its_chapter(name: str) -> None:
    [number] = re.findall(r"Background: \[chapter (\d\d)", (PAGES / f"{name}.md").read_text())
    assert re.search(rf"\]\({name}\.md\)( \| | \(){number}", (PAGES / "index.md").read_text())


def test_each_page_has_a_runbook() -> None:
    assert {path.stem for path in PAGES.glob("*.md")} == {*GUIDES, *ENGLISH}
