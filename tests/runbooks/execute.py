"""Executes a runbook's terminal blocks on the nodes that their captions name."""

from __future__ import annotations

import time

from labhelpers.common.waiting import timeout_factor
from labhelpers.lab.lab import Lab
from tests.support.runbook_text import blocks_of, runbook_texts

BLOCK_TIMEOUT_SECONDS = 90


class Runbook:
    """The English text of a runbook, and the lab on which to execute it."""

    def __init__(self, lab: Lab, name: str) -> None:
        self._lab, self._blocks = lab, blocks_of(runbook_texts("en")[name])

    def run(self, *headings: str) -> dict[str, str]:
        """Execute the blocks under each heading, on one node after the other, and return each node's output.

        A command that fails ends the test, as it should end the reader's work.
        """
        outputs: dict[str, str] = {}
        for heading in headings:
            blocks = [block for block in self._blocks if heading in block.headings]
            assert blocks, f"The runbook has no commands under {heading!r}."
            for block in blocks:
                for node in block.nodes:
                    print(f"{time.strftime('%T')} {block.user}@{node}$ {block.script}", end="")
                    result = self._lab.nodes[node].run(
                        f"set -e -o pipefail\n{block.script}",
                        user=block.user,
                        login=True,
                        timeout=BLOCK_TIMEOUT_SECONDS * timeout_factor(),
                    )
                    print(result.stdout, result.stderr, sep="")
                    outputs[node] = outputs.get(node, "") + result.stdout
        return outputs
