"""The course bundle for classroom machines: it delivers the course and preserves the trainees' work."""

from __future__ import annotations

import os
import subprocess
import tarfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
import yaml
from jinja2 import Template

from labhelpers.common.errors import HostError
from labhelpers.course.validation import usable_own_chapters
from labhelpers.lab.nodes.topology import PLAYBOOK
from labhelpers.trainer.classroom import bundle
from labhelpers.trainer.classroom.playbook import PLAYBOOKS
from tests.support.own_chapter import WITHOUT_LAB, save_chapter

GIT = ("git", "-c", "user.name=Ada", "-c", "user.email=ada@example.org")


def git(clone: Path, *arguments: str) -> str:
    argv = [*GIT, "-C", str(clone), *arguments]
    return subprocess.run(argv, check=True, capture_output=True, text=True).stdout.strip()


@pytest.fixture
def course(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The trainer's clone, with two commits. The trainee's home is ``tmp_path``."""
    monkeypatch.setenv("HOME", str(tmp_path))
    course = tmp_path / "course"
    course.mkdir()
    git(course, "init", "-q")
    for text in ("first", "second"):
        (course / "chapter").write_text(text, encoding="utf-8")
        git(course, "add", "chapter")
        git(course, "commit", "-q", "-m", text)
    return course


def step(name: str, **variables: object) -> str:
    """The script of that step of ``setup.yml``."""
    [play] = yaml.safe_load((PLAYBOOKS / "setup.yml").read_text(encoding="utf-8"))
    [script] = [task["ansible.builtin.shell"] for task in play["tasks"] if task["name"] == name]
    return Template(script).render(variables)


def unpack(home: Path, course: Path) -> None:
    """Run the steps that ``setup.yml`` runs on a machine after the course is copied."""
    git(course, "bundle", "create", "-q", str(home / ".patroni-workshop.bundle"), "HEAD")
    subprocess.run(["sh", "-c", step("Unpack the course", commit=git(course, "rev-parse", "HEAD"))], check=True)


@contextmanager
def commit_in_editor(clone: Path) -> Iterator[None]:
    """A ``git commit`` that holds the clone's lock while its editor is open. It must succeed afterwards."""
    (clone / "chapter").write_text("mine", encoding="utf-8")
    argv = [*GIT, "-C", str(clone), "commit", "-qa"]
    environment = {**os.environ, "GIT_EDITOR": "echo open; read closed; echo mine >"}
    with subprocess.Popen(argv, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as commit:
        assert commit.stdout.readline() == "open\n"
        yield
        commit.communicate("\n")
    assert commit.returncode == 0


@pytest.mark.slow
def test_course_update_keeps_a_trainees_changes_and_commits(course: Path, tmp_path: Path) -> None:
    unpack(tmp_path, course)
    checkout = tmp_path / "patroni-workshop"
    assert git(checkout, "branch", "--format=%(refname:short)") == "main"
    (checkout / "chapter").write_text("mine", encoding="utf-8")
    git(checkout, "commit", "-q", "-a", "-m", "mine")
    local_commit = git(checkout, "rev-parse", "--short", "HEAD")
    (checkout / "notes").write_text("my notes", encoding="utf-8")
    git(course, "commit", "-q", "--allow-empty", "-m", "third")
    unpack(tmp_path, course)
    assert (checkout / "chapter").read_text(encoding="utf-8") == "second"
    assert git(checkout, "show", f"before-{local_commit}:chapter") == "mine"
    assert git(checkout, "show", "stash@{0}^3:notes") == "my notes"


@pytest.mark.slow
def test_course_update_keeps_commits_on_main_while_another_branch_is_checked_out(course: Path, tmp_path: Path) -> None:
    unpack(tmp_path, course)
    checkout = tmp_path / "patroni-workshop"
    git(checkout, "commit", "-q", "--allow-empty", "-m", "mine")
    local_commit = git(checkout, "rev-parse", "HEAD")
    git(checkout, "checkout", "-q", "-b", "other", "HEAD~")
    git(course, "commit", "-q", "--allow-empty", "-m", "third")
    unpack(tmp_path, course)
    assert git(checkout, "branch", "--contains", local_commit)


@pytest.mark.slow
def test_set_up_that_was_killed_in_the_middle_continues(course: Path, tmp_path: Path) -> None:
    checkout, partial_checkout = tmp_path / "patroni-workshop", tmp_path / ".patroni-workshop.new"
    for directory, text in ((partial_checkout, "third"), (checkout, "fourth")):
        (course / "chapter").write_text(text, encoding="utf-8")
        git(course, "commit", "-q", "-a", "-m", text)
        git(tmp_path, "init", "-q", str(directory))
        (directory / ".git" / "index.lock").touch()
        (directory / "chapter").write_text("half", encoding="utf-8")
        unrelated = tmp_path / f"patroni-workshop-{text}"
        git(tmp_path, "clone", "-q", str(course), str(unrelated))
        with commit_in_editor(unrelated):
            unpack(tmp_path, course)
        assert (checkout / "chapter").read_text(encoding="utf-8") == text
    assert not partial_checkout.exists()


@pytest.mark.slow
def test_course_update_leaves_the_lock_of_a_running_git(course: Path, tmp_path: Path) -> None:
    unpack(tmp_path, course)
    checkout = tmp_path / "patroni-workshop"
    git(course, "commit", "-q", "--allow-empty", "-m", "third")
    with commit_in_editor(checkout), pytest.raises(subprocess.CalledProcessError):
        unpack(tmp_path, course)
    assert git(checkout, "show", "HEAD:chapter") == "mine"


@pytest.mark.slow
def test_shallow_clone_is_refused_before_it_is_copied(
    course: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shallow = tmp_path / "shallow"
    git(tmp_path, "clone", "-q", "--depth", "1", f"file://{course}", str(shallow))
    monkeypatch.setattr(bundle, "clone_root", lambda: shallow)
    with pytest.raises(HostError, match="git fetch --unshallow"):
        bundle.prepare(tmp_path / "class")


@pytest.mark.parametrize(
    ("given_away", "free"),
    [
        ("", 1048576),
        ("ada:100000:65536\ncontainers:2147483647:2147483648\n", 1048576),  # as Podman's manual has it
        ("containers:1200000:65536\nada:1000000:150000\n", 1310720),
        ("root:1048576:65536\n", 1048576),
    ],
)
def test_nodes_get_unused_subordinate_ids(tmp_path: Path, given_away: str, free: int) -> None:
    """Only a machine on which the trainer's ids are free takes the trainer's image; any other one builds its own."""
    for name in ("subuid", "subgid"):
        (tmp_path / name).write_text(given_away, encoding="ascii")
    look = step("See whether the image is needed", images=tmp_path, image="none", id_base=1048576)
    warmup = (PLAYBOOK / "warmup.sh").read_text(encoding="utf-8")
    own_range = warmup[warmup.index("free_ids() {") : warmup.index("# Debian's own repositories")]
    lines = [
        subprocess.run(
            ["bash", "-c", script.replace("/etc/sub", f"{tmp_path}/sub")],
            env={**os.environ, "STATE": str(tmp_path)},
            check=True,
            capture_output=True,
            text=True,
        ).stdout.strip()
        for script in (look, f"{own_range}\nown_id_range")
    ]
    assert lines == ["yes" if free == 1048576 else "", str(free)]
    assert f"root:{free}:65536\n" in (tmp_path / "subuid").read_text(encoding="ascii")


@pytest.mark.slow
def test_only_usable_chapters_are_packed_with_their_checks_and_figures(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    folder = save_chapter(tmp_path)
    monkeypatch.setenv("WORKSHOP_CHAPTERS", str(folder))
    (folder / "51_sums.md").write_text(WITHOUT_LAB + "\n![](figures/drawn.svg)\n", encoding="utf-8")
    picture = (folder / "figures/acme.svg").read_text(encoding="utf-8")
    for name in ("figures/drawn.svg.j2", "figures/shapes.j2", "figures/unused.svg", "52_draft.md", "offer.md", ".env"):
        (folder / name).write_text(picture, encoding="utf-8")
    figures = ["figures/acme.svg", "figures/drawn.svg.j2", "figures/shapes.j2"]
    assert pack(tmp_path)[0] == ["50_acme.md", "50_acme.py", "51_sums.md", *figures]


def pack(directory: Path) -> tuple[list[str], list[str]]:
    """The names in the archive, and the errors."""
    errors = bundle.pack_chapters(usable_own_chapters()[0], directory / "chapters.tar")
    with tarfile.open(directory / "chapters.tar") as packed:
        return packed.getnames(), list(map(str, errors))


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The guide's chapter with a drawn figure, one that builds on it, and an independent one; named through a link."""
    folder = save_chapter(tmp_path)
    (folder / "figures/acme.svg").rename(folder / "figures/acme.svg.j2")
    (folder / "figures/shapes.j2").touch()
    (folder / "51_sums.md").write_text(WITHOUT_LAB, encoding="utf-8")
    (folder / "52_more.md").write_text('---\ntitle: {en: More}\nbuilds_on: ["50"]\n---\n# More', encoding="utf-8")
    (tmp_path / "current").symlink_to(folder)
    monkeypatch.setenv("WORKSHOP_CHAPTERS", str(tmp_path / "current"))
    return tmp_path / "current"


@pytest.mark.slow
@pytest.mark.parametrize("name", ["50_acme.md", "50_acme.py", "figures", "figures/acme.svg.j2", "figures/shapes.j2"])
def test_chapter_with_a_file_outside_the_folder_is_left_out(folder: Path, tmp_path: Path, name: str) -> None:
    (folder / name).symlink_to((folder / name).rename(tmp_path / "private"))
    names, errors = pack(tmp_path)
    assert names == ["51_sums.md"]
    assert errors[0].startswith(f"{folder}/{name}") and f"{tmp_path}/private" in errors[0]
    assert errors[1].startswith(f"{folder}/52_more.md:1: builds_on names 50")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "use"),
    [
        ("50_acme.md", '{% include "figures/part.txt" %}'),
        ("figures/acme.svg.j2", '{% include "part.txt" %}'),
        ("50_acme.py", 'import pathlib; (pathlib.Path(__file__).parent / "figures/part.txt").read_text()'),
    ],
)
def test_chapter_that_needs_an_unpacked_file_is_left_out(folder: Path, tmp_path: Path, name: str, use: str) -> None:
    (folder / "figures/part.txt").touch()
    with (folder / name).open("a", encoding="utf-8") as file:
        file.write(f"{use}\n")
    assert usable_own_chapters()[1] == []
    names, errors = pack(tmp_path)
    assert names == ["51_sums.md"]
    assert errors[0].startswith(f"{folder}/50_acme.") and "part.txt" in errors[0]
    assert os.environ["WORKSHOP_CHAPTERS"] == str(folder)
