"""The wrong states: a module for each chapter, with the cases of its checks in ``CASES``."""
