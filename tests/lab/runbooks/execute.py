"""Pastes a runbook's blocks into interactive shells, and judges them as a reader does: by what they print."""

from __future__ import annotations

import copy
import re
import shlex
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

import pytest

from labhelpers.common.waiting import timeout_factor
from labhelpers.course.authoring.catalogue import PRODUCTION
from labhelpers.lab.lab import Lab, open_lab
from tests.support.runbook_text import Block, blocks_of, runbook_texts

BLOCK_TIMEOUT_SECONDS = 330
SHELL = "cd; PS1= PS2= HISTFILE= exec bash --norc --noediting -i 2>&1"
BEGIN, END = "The shell is open.", "The shell is still open."
ASSIGNMENT = re.compile(r"^(?P<name>\w+)=(?P<value>.*)$", re.M)


class StoppedError(AssertionError):
    """A block did not end with ``DONE``. The message is its output."""


def paste(lab: Lab, node: str, text: str) -> str:
    """Paste text into a new interactive root shell, which must survive it, and return what it prints."""
    typed = f"echo {BEGIN}\n{text}echo {END}\n"
    output = (
        lab.nodes[node].run(SHELL, login=True, input=typed, timeout=BLOCK_TIMEOUT_SECONDS * timeout_factor()).stdout
    )
    assert END in output, output
    return output.partition(BEGIN)[2].partition(END)[0].strip()


def install_functions(lab: Lab) -> None:
    """Do the common setup of the runbooks' index."""
    functions = (PRODUCTION / "runbook.sh").read_text(encoding="utf-8")
    lab.nodes.run(lab.topology.names, "cat > /root/runbook.sh", input=functions)


class Runbook:
    """The English text of a runbook, and the lab on which to execute it.

    Attributes:
        variables: The values that replace those of the runbook's example. Nothing else in the text is changed.
    """

    def __init__(self, lab: Lab, name: str, **variables: str) -> None:
        blocks = blocks_of(runbook_texts("en")[name])
        self._lab, self._name, self.variables = lab, name, variables
        self._blocks = [block for block in blocks if block.is_guarded]
        self._example = "".join(block.script for block in blocks if not block.is_guarded)

    def run(self, *headings: str, only_on: str | None = None) -> dict[str, str]:
        """Paste the blocks under each heading on the nodes that their captions name, and return each node's output.

        Raises:
            StoppedError: A block told the reader not to continue.
        """
        outputs: dict[str, str] = {}
        for heading in headings:
            for block in self.blocks_under(heading):
                for node in [only_on] if only_on else self._nodes(block):
                    outputs[node] = outputs.get(node, "") + self.run_block(block, node)
        return outputs

    @contextmanager
    def running(self, heading: str, *, only_on: str | None = None) -> Iterator[None]:
        """Like :meth:`run`, while the ``with`` block acts in a second shell."""
        runbook = copy.copy(self)
        with closing(open_lab(self._lab.name)) as runbook._lab, ThreadPoolExecutor() as pool:
            step = pool.submit(runbook.run, heading, only_on=only_on)
            yield
            step.result()

    def assert_stops(self, heading: str, *, because: str, only_on: str | None = None) -> None:
        """Assert that a block under the heading stops, and prints this reason."""
        with pytest.raises(StoppedError, match=f"STOP: .*{re.escape(because)}.*\nSTOPPED"):
            self.run(heading, only_on=only_on)

    def blocks_under(self, heading: str) -> list[Block]:
        blocks = [block for block in self._blocks if heading in block.headings]
        assert blocks, f"The runbook has no commands under {heading!r}."
        return blocks

    def run_block(self, block: Block, node: str) -> str:
        print(f"--- {time.strftime('%T')} {self._name}, {block.headings[-1]}, on {node}", flush=True)
        output = paste(self._lab, node, self._assignments() + block.script)
        print(output, flush=True)
        if not output.endswith(f"DONE on {node}"):
            raise StoppedError(output)
        assert "STOP" not in output, "The block went on after a failed guard."
        return f"{output}\n"

    def type(self, node: str, command: str) -> str:
        """Run a command that the text gives outside its blocks, in a shell that has the variables."""
        output = paste(self._lab, node, f"{self._assignments()}{command}\n")
        print(f"--- {command}, on {node}\n{output}", flush=True)
        return f"{output}\n"

    def _assignments(self) -> str:
        def replaced(line: re.Match[str]) -> str:
            name = line["name"]
            return f"{name}={shlex.quote(self.variables[name])}" if name in self.variables else line[0]

        assert self.variables.keys() <= dict(ASSIGNMENT.findall(self._example)).keys()
        return ASSIGNMENT.sub(replaced, self._example)

    def _nodes(self, block: Block) -> list[str]:
        values = dict(ASSIGNMENT.findall(self._assignments()))
        return [node for name in block.nodes for node in shlex.split(values[name[1:]], comments=True)[0].split()]
