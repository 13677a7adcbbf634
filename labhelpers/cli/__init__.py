"""The command line, ``workshop COMMAND``. Each command declares its help; ``main`` lists the commands."""
