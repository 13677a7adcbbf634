"""The checks of each chapter, of its tasks and of the state from which it starts."""
