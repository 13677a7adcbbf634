"""Generates ``notebooks/tutorial`` from the ``GUIDES`` in ``docs``, so that users without a clone can read them too.

The folder also gets the pages of the reference that the guides link to. Every link must open where the notebooks are
delivered, so one to any other document becomes text.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Mapping

GUIDES = ("experiment.md", "programs.md")
LINK = re.compile(r"\[(?P<text>[^]]+)\]\((?!\w+:)(?P<path>[^)#\s]+)(?P<fragment>#[^)]*|)\)")
COMMENT = re.compile(r"^<!--.*-->\n+", re.M)
HEADING = re.compile(r"^##+ (?P<text>.+)", re.M)
NOTEBOOKS = "../notebooks/"


def tutorial_pages(guides: Mapping[str, str], reference: Mapping[str, str]) -> dict[str, str]:
    """Return the folder's pages by file name.

    Args:
        guides: The Markdown of each guide, by its file name.
        reference: The Markdown of each page in ``docs/reference``, by its stem.
    """
    linked_paths = {link["path"] for text in guides.values() for link in LINK.finditer(text)}
    documents = {f"reference/{stem}.md": text for stem, text in reference.items()}
    documents = dict(guides) | {path: text for path, text in documents.items() if path in linked_paths}
    fragments = set(re.findall(r"\]\([^)#]*#([^)]+)\)", "".join(documents.values())))

    def with_anchor(heading: re.Match[str]) -> str:
        """JupyterLab and the book do not name a heading as a forge does."""
        slug = re.sub(r"[^\w -]", "", heading["text"].lower()).replace(" ", "-")
        return f'<a id="{slug}"></a>\n\n{heading[0]}' if slug in fragments else heading[0]

    return {
        _file_name(path): f"<!-- Generated from docs/{path} of the course's clone. -->\n\n"
        + HEADING.sub(with_anchor, _with_local_links(COMMENT.sub("", text), path, documents)).rstrip()
        + "\n"
        for path, text in documents.items()
    }


def _file_name(path: str) -> str:
    return path.replace("/", "-")


def _with_local_links(text: str, path: str, documents: Mapping[str, str]) -> str:
    def local(link: re.Match[str]) -> str:
        target = posixpath.normpath(posixpath.join(posixpath.dirname(path), link["path"]))
        if target in documents:
            return f"[{link['text']}]({_file_name(target)}{link['fragment']})"
        if target.startswith(NOTEBOOKS):
            return f"[{link['text']}](../{target.removeprefix(NOTEBOOKS)}{link['fragment']})"
        return f"{link['text']} (`{posixpath.normpath(f'docs/{target}')}` in a clone)"

    return LINK.sub(local, text)
