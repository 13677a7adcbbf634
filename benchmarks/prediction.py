"""How soon does the panel know what each incident will do? ``python -m benchmarks.prediction``

Once for settings that the table has, and once for new ones. It needs no lab. Prints a Markdown table; exit status 1 if
the first estimates take too long.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Callable

from labhelpers.common.waiting import wait_until
from labhelpers.incidents.precompute_predictions import in_health
from labhelpers.incidents.prediction import BackgroundPredictor, SimQuery, cached_prediction
from labhelpers.jupyter.widgets.panel_model import panel_state
from labhelpers.lab.nodes.topology import load_topology

TARGET_SECONDS = 2.0


def measured(ttl: int) -> tuple[float, float]:
    """The seconds until every card has an answer, and until each is from all runs."""
    situation, predictor = in_health(load_topology("main"), {"ttl": ttl}), BackgroundPredictor()
    started_at = time.monotonic()
    questions = [card.question for card in panel_state(situation).cards]
    predictor.want(questions)

    def until_all(answer: Callable[[SimQuery | None], object]) -> float:
        wait_until(lambda: all(map(answer, questions)), goal="the predictions", timeout=600, every=0.05)
        return time.monotonic() - started_at

    return until_all(predictor.so_far), until_all(cached_prediction)


def main() -> int:
    usual, new = measured(30), measured(35)
    print("| all incidents | a first estimate | from all runs |\n|---|--:|--:|")
    for title, (first, whole) in (("a chapter's settings", usual), ("new settings", new)):
        print(f"| {title} | {first:.2f} s | {whole:.2f} s |")
    return 0 if new[0] <= TARGET_SECONDS else 1


if __name__ == "__main__":
    sys.exit(main())
