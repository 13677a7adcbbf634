"""Follows ``docs/own-chapter.md`` in a directory outside the clone."""

from __future__ import annotations

import os
import re
import subprocess
import sysconfig
from pathlib import Path

from labhelpers.course.authoring.catalogue import clone_root

GUIDE = (clone_root() / "docs" / "own-chapter.md").read_text(encoding="utf-8")
FILE = re.compile(r"^Save this as `(?P<path>[^`]+)`.*?^(?P<fence>`{3,})\w+\n(?P<text>.*?)^(?P=fence)$", re.M | re.S)
FILES = {file["path"]: file["text"] for file in FILE.finditer(GUIDE)}
PREPARATION, COMMANDS, SWEEP = re.findall(r"^```sh\n(.*?)^```", GUIDE, re.M | re.S)

WITHOUT_LAB = """\
---
title: {en: Sums}
builds_on: []
---
# 51 · Sums
```{code-cell} ipython3
%load_ext labhelpers
%chapter 51
```
```{code-cell} ipython3
:tags: [parameters]

count = 2
```
```{code-cell} ipython3
:tags: [predict]

%%predict total
question: How many?
answers: [four, six]
```
```{code-cell} ipython3
:tags: [hide-input, answer]

open("written", "w").close()
print("There are", 2 * count, "of them.")
```
+++ {"tags": ["answer"]}
Each one counts twice.
"""


def save_chapter(directory: Path) -> Path:
    """Save the guide's files below a directory, and return their folder."""
    for name, text in FILES.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text, encoding="utf-8")
    return directory / "acme"


def add_chapter_without_lab(folder: Path) -> None:
    (folder / "51_sums.md").write_text(WITHOUT_LAB, encoding="utf-8")
    declaration = 'from labhelpers.chapter_tools import ChapterSpec\nCHAPTER = ChapterSpec("51", needs_lab=False)\n'
    (folder / "51_sums.py").write_text(declaration, encoding="utf-8")


def type_in(directory: Path, commands: str, **variables: str) -> subprocess.CompletedProcess[str]:
    """Run commands after the guide's first ones, until one fails. The results go to ``mine`` in that directory."""
    path = os.pathsep.join([sysconfig.get_path("scripts"), os.environ["PATH"]])
    environment = {**os.environ, "PATH": path, "WORKSHOP_NOTEBOOKS": str(directory / "mine"), **variables}
    argv = ["sh", "-ec", PREPARATION + commands]
    return subprocess.run(argv, cwd=directory, env=environment, capture_output=True, text=True, check=False)
