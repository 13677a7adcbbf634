"""The command line, ``workshop COMMAND``.

Start with ``main``, which lists the commands. Each command declares its own help.
"""
