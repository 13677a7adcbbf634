"""The slides of a class: for each chapter and language one page, which needs neither a network nor other files.

deck     what is on a chapter's slides, from its source and its executed notebook
making   writes the decks
reveal   the pinned reveal.js

>>> make_decks(["07"], [Path("runs")], Path("slides"))
"""

from __future__ import annotations

from labhelpers.trainer.slides.build import Decks, make_decks

__all__ = ["Decks", "make_decks"]
