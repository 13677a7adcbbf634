"""What the generator makes of a source's variables, conditions and commands."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

import pytest

from labhelpers.common.i18n import Language
from labhelpers.course.authoring.build_cells import all_chapter_code
from labhelpers.course.authoring.errors import InvalidSourcesError
from labhelpers.course.authoring.source import Chapter, parse_chapter
from labhelpers.lab.edition import DEFAULT_EDITION, NEXT_EDITION, Edition

HEADER = "---\ntitle: {en: Test, fr: Essai}\n---\n"


def prose(english: str = "Text.", french: str = "Texte.", options: str = "") -> str:
    return f'+++ {{"lang": "en"{options}}}\n{english}\n\n+++ {{"lang": "fr"{options}}}\n{french}\n\n'


def code(text: str, tags: str = "") -> str:
    return "```{code-cell} ipython3\n" + (f":tags: [{tags}]\n\n" if tags else "") + f"{text}\n```\n"


def solution(text: str) -> str:
    return code(f"%%solution a\n{text}", "solution")


def terminal(arguments: str, script: str) -> str:
    return f"```{{terminal}} {arguments}\n{script}\n```\n"


def parse(*parts: str, edition: Edition = DEFAULT_EDITION) -> Chapter:
    return parse_chapter(Path("05_test.md"), HEADER + "".join(parts), edition)


def texts(chapter: Chapter, language: Language = "en") -> list[str]:
    return [cell.text for cell in chapter.cells_in(language)]


def blocks(*parts: str, language: Language = "en") -> list[tuple[str, str]]:
    """Return the caption and the script of each terminal block."""
    return re.findall(r"([^\n]*)\n\n```bash\n(.*?)\n```", "\n".join(texts(parse(prose(), *parts), language)), re.S)


@pytest.mark.parametrize("command", [solution("%%on pg-1\nfirst"), code("%%on pg-1\nfirst")])
def test_block_after_a_command_is_shown_after_it_and_outside_a_solution(command: str) -> None:
    *_, before, fold, _ = texts(parse(prose(), command, terminal("host", "workshop heal"), code("x", "hide-input")))
    assert before.endswith("first")
    assert fold.startswith("<details><summary>In a terminal") and "workshop heal" in fold


def test_variables_are_filled_in_and_other_braces_stay() -> None:
    source = code("a = '${{ patroni_unit }} ${{ data_dir }} {{ address }} ${#list} {x}'")
    assert texts(parse(source)) == ["a = 'patroni@17-main /var/lib/postgresql/17/main {{ address }} ${#list} {x}'"]
    assert "patroni@18-main /var/lib/postgresql/18/main" in texts(parse(source, edition=NEXT_EDITION))[0]


def test_version_specific_text_and_cells_appear_only_for_their_version() -> None:
    english = 'One{% if version >= 18 %} more{% endif %}\n{% if patroni_version >= "4.1" %}\nNew.\n{% endif %}\nEnd.'
    source = prose(english) + "{% if version < 18 %}\n" + code("old = 1") + "{% endif %}\n"
    assert texts(parse(source)) == ["One\nEnd.", "old = 1"]
    assert texts(parse(source, edition=NEXT_EDITION)) == ["One more\nNew.\nEnd."]


def test_cells_that_build_a_start_state_use_the_labs_software_versions(tmp_path: Path) -> None:
    (tmp_path / "src").mkdir()
    (tmp_path / "src" / "04_test.md").write_text(HEADER + code("%%on pg-1\nls ${{ bin_dir }}", "builds"))
    assert all_chapter_code(tmp_path, NEXT_EDITION)[0].builds == ("%%on pg-1\nls /usr/lib/postgresql/18/bin",)


def test_terminal_block_above_a_cell_is_folded_in_each_language() -> None:
    chapter = parse(prose(), terminal("pg-1 pg-2 --user postgres", "patronictl list"), code("a = 1"))
    block = "\n\n```bash\npatronictl list\n```\n</details>"
    assert texts(chapter)[0] == (
        "Text.\n\n<details><summary>In a terminal</summary>\n\nOn `pg-1` and `pg-2`, as `postgres`:" + block
    )
    assert texts(chapter, "fr")[0] == (
        "Texte.\n\n<details><summary>Dans un terminal</summary>\n\nSur `pg-1` et `pg-2`, en tant que `postgres` :"
        + block
    )


@pytest.mark.parametrize(
    ("cell", "caption", "script"),
    [
        ("%%on etcd\nls", "On `e1`, `e2` and `e3`, as `root`:", "ls"),
        ('%%host\nsudo lxc-freeze -P "$LXC_PATH" -n e1', "On the host:", 'sudo lxc-freeze -P "$LXC_PATH" -n e1'),
    ],
)
def test_shell_solution_is_the_same_in_a_terminal(cell: str, caption: str, script: str) -> None:
    assert blocks(solution(cell))[-1] == (caption, script)


def test_pasted_script_leaves_an_old_shell_open_and_unchanged() -> None:
    script = "set -e\nexport CHANGED=1\ncat <<'END'\n text\nEND\nfalse"
    [(_, pasted)] = blocks(solution(f"%%on e1\n{script}"))
    shell = subprocess.run(["bash"], input=f"{pasted}\necho open$CHANGED", text=True, capture_output=True)
    assert (shell.stdout, shell.stderr) == (" text\nopen\n", "")


@pytest.mark.parametrize(
    ("first_line", "lexer", "text"),
    [
        ("%%on leader --secret PGPASSWORD=app", "bash", "export PGUSER=app\npsql -c ''"),
        ("%%sql leader --as-postgres", "sql", "select 'a'"),
        ("%%file /a e1 --mode 600", "", "text"),
    ],
)
def test_solution_that_needs_its_cell_is_shown_as_typed_there(first_line: str, lexer: str, text: str) -> None:
    shown = texts(parse(prose(), solution(f"{first_line}\n{text}")))[1]
    assert shown.endswith(f"</summary>\n\nIn the cell, below its first line:\n\n```{lexer}\n{text}\n```\n</details>")


def test_secret_of_a_terminal_block_is_shown_on_the_host() -> None:
    host, _ = blocks(terminal("pg-1 --secret app", "psql -c ''"), language="fr")
    assert host[0] == "Sur l'hôte :" and 'secret("app")' in host[1]


@pytest.mark.parametrize("cell", ["%%host\nls", "%%on e1\nls", "%%sql leader\nselect 1", "%%file /a e1\ntext"])
def test_visible_cell_is_not_repeated_in_a_terminal_block(cell: str) -> None:
    assert texts(parse(prose(), code(cell))) == ["Text.", cell]


def test_handwritten_terminal_block_replaces_the_generated_one_of_the_next_solution_only() -> None:
    parts = (
        terminal("pg-3 pg-1 --second", "vim a  # save  # fr: enregistrez"),
        solution("%%on e1\nsed"),
        solution("%%on e2\nls"),
    )
    assert blocks(*parts) == [
        ("On `pg-3` and `pg-1`, as `root`, in a second terminal:", "vim a  # save"),
        ("On `e2`, as `root`:", "ls"),
    ]
    assert blocks(*parts, language="fr")[0][1] == "vim a  # enregistrez"


@pytest.mark.parametrize("explanation", ["", "\n\nBecause."])
def test_solution_shows_its_commands_after_its_explanation(explanation: str) -> None:
    opening = f"<details><summary>Solution</summary>{explanation}"
    written = prose(f"{opening}\n</details>", f"{opening}\n</details>") if explanation else ""
    chapter = parse(prose(), code("%task a"), written, code("%%solution a\n%%host\nls", "solution"))
    assert texts(chapter)[:3] == ["Text.", "%task a", f"{opening}\n\nOn the host:\n\n```bash\nls\n```\n</details>"]


def test_texts_and_the_terminal_blocks_between_them_make_one_cell() -> None:
    first = prose("## A", "## A")
    chapter = parse(first, terminal("host", "ls"), prose(), terminal("host", "id"), prose("## B", "## B"))
    assert texts(chapter, "fr") == [
        "## A\n\nSur l'hôte :\n\n```bash\nls\n```\n\nTexte.\n\nSur l'hôte :\n\n```bash\nid\n```",
        "## B",
    ]


def test_included_file_is_rendered_and_later_cells_keep_their_source_line(tmp_path: Path) -> None:
    (tmp_path / "shared.md").write_text(prose("On ${{ instance }}."))
    start = HEADER + prose("## A", "## A") + '{% include "shared.md" %}\n'
    chapter = parse_chapter(tmp_path / "05_test.md", start + code("a = 1"))
    assert texts(chapter) == ["## A", "On 17-main.", "a = 1"]
    assert chapter.cells[-1].line == (start + code("a = 1")).splitlines().index("a = 1") + 1
    with pytest.raises(InvalidSourcesError, match=r"there is no file shared\.md"):
        parse_chapter(Path("05_test.md"), start)


def test_runbook_block_with_a_host_guard_must_name_its_nodes_by_shell_variables() -> None:
    script = "(\n  set -euo pipefail; on $old $new\n  ls\n)"
    assert blocks(terminal("$old $new --guarded", "ls")) == [("On `$old` and `$new`, as `root`:", script)]
    with pytest.raises(InvalidSourcesError, match="by variables"):
        blocks(terminal("pg-1 --guarded", "ls"))


def test_french_text_repeats_the_english_block_at_the_same_position() -> None:
    chapter = parse(prose("```\none\n```\n```ini\na=1\n```", "```\nun\n```\n${{ same_block }}"))
    assert texts(chapter, "fr") == ["```\nun\n```\n```ini\na=1\n```"]


@pytest.mark.parametrize(
    ("source", "line", "reason"),
    [
        (prose("a\n${{ instanse }}"), 3, "'instanse' is undefined.*instance"),
        (prose("${{ version } }"), 2, "unexpected"),
        (prose("{% if patroni_version >= 4.1 %}a{% endif %}"), 2, 'patroni_version >= "4.1"'),
        (prose() + terminal("pg-9", "ls"), 7, "no caption can be made for 'pg-9'"),
        (prose() + terminal("e1 --usr root", "ls"), 7, "not --usr"),
        (prose() + terminal("e1 --user", "ls"), 7, "--user needs a value"),
        (prose() + terminal("e1", "ls") + "\nMore.\n", 11, "prose after a terminal block"),
        (prose("a\n" + terminal("e1", "ls")), 3, "after the French text"),
        (prose() + code("a = 1") + terminal("e1", "ls"), 10, "after a text, or above a code cell"),
        (prose() + terminal("e1", "ls") + '+++ {"lang": "en"}\nMore.\n', 11, "no French neighbour"),
        (prose() + solution("%%on $node\nls"), 8, "write one above this cell"),
        (prose(french="${{ same_block }}"), 5, "as many fenced blocks"),
        ('+++ {"lang": "en"}\nAlone.\n', 2, "not followed by its French neighbour"),
    ],
)
def test_error_names_the_line_of_the_source_even_after_omitted_text(source: str, line: int, reason: str) -> None:
    omitted = "{% if version < 10 %}\n" + prose() + "{% endif %}\n"
    with pytest.raises(
        InvalidSourcesError, match=rf"^05_test.md:{(HEADER + omitted).count(chr(10)) + line}: .*{reason}"
    ):
        parse(omitted, source)


def test_solution_that_writes_a_file_shows_the_files_content() -> None:
    cell = solution("%%file /etc/patroni/dcs.yml pg-1\netcd3: {}")
    assert "```\netcd3: {}\n```" in texts(parse(prose(), cell))[1]
