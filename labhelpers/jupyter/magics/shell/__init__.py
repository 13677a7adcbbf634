"""The magics ``%%on``, ``%%host`` and ``%%wait``, which run shell commands."""
