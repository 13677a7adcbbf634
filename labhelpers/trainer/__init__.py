"""Tools for a trainer: batch runs, the book, the slides and the machines of a class."""
