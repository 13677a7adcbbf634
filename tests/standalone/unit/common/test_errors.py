"""A shortened output keeps the line with the error."""

from __future__ import annotations

import pytest

from labhelpers.common.errors import CommandFailedError, failure_reason, quoted
from labhelpers.common.output_buffer import CommandResult

BEGIN = "P00   INFO: backup command begin 2.55.1: " + "--option=value " * 30


@pytest.mark.parametrize(
    "error",
    [
        "P00 ERROR: [072]: backup command must be run on the repository host",
        "pg_basebackup: error: connection to server failed",
        "[ALERT] (7) : config : unknown keyword 'chek'",
        "yaml.parser.ParserError: while parsing a block mapping",
    ],
)
def test_error_stays_between_a_long_beginning_and_many_hints(error: str) -> None:
    output = "\n".join([BEGIN, error, *["HINT: is the stanza's name correct?"] * 6])
    result = CommandResult("pg-1", "", 1, "", output, 0.1)
    for message in (quoted(output), failure_reason(result), str(CommandFailedError([result]))):
        assert error in message


def test_short_output_is_quoted_whole() -> None:
    assert quoted("INFO: begin\n\n  ERROR: no\n") == "INFO: begin ERROR: no"
