"""Reads the JUnit files that pytest writes with ``--junitxml``."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import Literal
from xml.etree import ElementTree


@dataclass(frozen=True)
class Case:
    """The result of one test. ``module`` is dotted, such as ``tests.unit.test_locks``; an error counts as failed."""

    module: str
    name: str
    outcome: Literal["passed", "failed", "skipped"]
    reason: str = ""

    @property
    def failed(self) -> bool:
        return self.outcome == "failed"

    def __str__(self) -> str:
        return f"{self.module} {self.name}: {self.reason}".strip()


def read_cases(path: Path) -> list[Case]:
    """The tests of a JUnit file. One that was interrupted has no name there, and is left out."""
    return [_case(element) for element in ElementTree.parse(path).iter("testcase") if element.get("name")]


def _case(element: ElementTree.Element) -> Case:
    module, name = element.get("classname", ""), element.attrib["name"]
    for child in element:
        if child.tag in ("failure", "error"):
            return Case(module, name, "failed", child.get("message", "").partition("\n")[0])
    return Case(module, name, "passed" if element.find("skipped") is None else "skipped")
