"""The random numbers of the tests, the same in every run unless ``WORKSHOP_TEST_SEED`` sets another seed."""

from __future__ import annotations

import os
import random

SEED = int(os.environ.get("WORKSHOP_TEST_SEED") or 1)


def dice(number: int = 0) -> random.Random:
    """Return a random generator for this run. Different tests pass a different ``number``."""
    print(f"To draw the same again: WORKSHOP_TEST_SEED={SEED}")
    return random.Random(SEED + number)
