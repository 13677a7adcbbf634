"""The files and commands that the documents name exist."""

from __future__ import annotations

import re
from importlib.util import find_spec
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
PATTERNS = ("*.md", "docs/**/*.md", "notebooks/??/runbooks/*.md")
DOCUMENTS = sorted(str(path.relative_to(ROOT)) for pattern in PATTERNS for path in ROOT.glob(pattern))
PATH = re.compile(r"(?<![\w/.-])(?:labhelpers|tests|notebooks|benchmarks)/[\w/.-]*[\w/]")
LINK = re.compile(r"\]\((?!https?:)([^)#]+)[^)]*\)")
FENCED_CODE = re.compile(r"^```.*?^```$", re.M | re.S)
MODULE = re.compile(r"python -m ((?:labhelpers|tests|benchmarks)[\w.]*)")
MADE_BY_READER = ("notebooks/mine", "NN", "acme")
"""In the names of files that a reader makes."""


@pytest.mark.parametrize("document", DOCUMENTS)
def test_every_path_and_module_named_in_the_documentation_exists(document: str) -> None:
    text = (ROOT / document).read_text(encoding="utf-8")
    paths = [(path, ROOT / path) for path in PATH.findall(text)]
    paths += [(link, (ROOT / document).parent / link) for link in LINK.findall(FENCED_CODE.sub("", text))]
    missing = [name for name, path in paths if not path.exists() and not any(part in name for part in MADE_BY_READER)]
    assert missing == []
    assert [module for module in sorted(set(MODULE.findall(text))) if find_spec(module) is None] == []


def test_index_lists_every_page() -> None:
    docs = ROOT / "docs"
    pages = {str(path.relative_to(docs)) for path in docs.rglob("*.md")} - {"index.md"}
    assert pages - set(LINK.findall((docs / "index.md").read_text(encoding="utf-8"))) == set()
