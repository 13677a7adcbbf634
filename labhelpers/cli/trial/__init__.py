"""``workshop trial``: its options, and its text, JSON and page."""
