"""The command line, ``workshop COMMAND``; this file imports nothing, so that the help works before installation."""
