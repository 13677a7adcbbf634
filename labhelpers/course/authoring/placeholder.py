"""The comment that the generator puts into each exercise cell, and how the magics recognise an untouched cell."""

from __future__ import annotations

from labhelpers.common.i18n import LANGUAGES, Language, LazyText

PROMPT = LazyText("type your commands below, or use the terminal")
FILE_PROMPT = LazyText("type the contents of the file below, or edit it in the terminal")


def with_prompt(first_line: str, language: Language) -> str:
    """Return the text of an exercise cell. IPython rejects a cell magic that has no body.

    Args:
        first_line: The cell's magic, such as ``%%on pg-1 --user postgres``.
    """
    prompt = FILE_PROMPT if first_line.startswith("%%file") else PROMPT
    return f"{first_line}\n{'--' if first_line.startswith('%%sql') else '#'} {prompt.translate(language)}\n"


def without_prompt(body: str) -> str:
    """Return the body of a cell magic without the generated comment, in either language.

    Args:
        body: The cell's text after its first line.
    """
    prompts = [prompt.translate(language) for prompt in (PROMPT, FILE_PROMPT) for language in LANGUAGES]
    comments = {f"{mark} {prompt}" for mark in ("#", "--") for prompt in prompts}
    return "".join(line for line in body.splitlines(keepends=True) if line.strip() not in comments)


def is_untouched(body: str) -> bool:
    """Return whether a cell holds the generated comment and nothing else, so that there is nothing to run.

    Args:
        body: The cell's text after its first line.
    """
    return bool(body.strip()) and not without_prompt(body).strip()
