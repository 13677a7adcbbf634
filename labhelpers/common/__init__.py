"""What every other part uses.

Messages:

i18n                 the language that a person reads: sentences and numbers
messages             the catalogue of messages, made from the code
errors               the errors that a person can cause or meet
commands             the commands of ``workshop`` and their help
documents            what commands print with ``--json``
command_output       a command's output, in bounded memory
selected_lab         which lab a command is for, and how a message names it

Files and processes:

logs                 the log file, ``--debug``, and errors that are logged instead of raised
paths                where a lab's state lies
state_files          a lab's state as JSON, checked when read and replaced in one step
locks                locks that end with their process
process_identity     identifies a process beyond the reuse of its number
child_environment    which of a person's settings a child process inherits
site_pip             pip with this site's package index
waiting              the one way to wait for a condition, and the factor for slow machines
"""
