"""Checks of what is made by hand for a release, and may be out of date between releases."""
