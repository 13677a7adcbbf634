"""What users type for an incident's strength and target, and the words in which they read the strength."""

from __future__ import annotations

import pytest

from labhelpers.cli.main import main
from labhelpers.common.errors import UsageError
from labhelpers.recording.marks import labels_of
from labhelpers.trainer.batch.parameters import parse_parameters


@pytest.mark.parametrize(
    ("option", "text", "words"),
    [
        ("--loss-percent", "100,5", "--loss-percent must be a number from 0 to 100, not 100.5"),
        ("--minutes", "120,5", "not 120.5"),
        ("--fsync-ms", "15,000", "could mean 15000 or 15"),
        ("--fsync-ms", "2,5", "takes --loss-percent, not --fsync-ms"),
    ],
)
def test_option_takes_a_decimal_comma_and_is_named_in_a_refusal(capsys, option, text, words) -> None:
    with pytest.raises(SystemExit):
        main(["break", option, text, "--lab", "test-absent", "packet-loss"])
    assert words in capsys.readouterr().err


def test_batch_reads_a_decimal_comma_only_where_it_expects_a_number() -> None:
    given = [("pace", "2,5"), ("fsync_ms", "15,000"), ("ports", "1,2")]
    assert parse_parameters(given)[0] == {"pace": 2.5, "fsync_ms": "15,000", "ports": "1,2"}


@pytest.mark.parametrize(
    ("groups", "message"),
    [
        (["pg-1,", "e1"], "name is missing in 'pg-1,'"),
        (["pg-1", ()], "name is missing in"),
        (["PG-1", "e1"], "Did you mean 'pg-1'"),
        (["Sync-Standby", "e1"], "Did you mean 'sync-standby'"),
    ],
)
def test_mistyped_target_is_explained(engine, groups, message) -> None:
    with pytest.raises(UsageError, match=message):
        engine.inject("distance", groups)


def test_legend_has_the_strength_in_each_languages_words(engine) -> None:
    english, french = labels_of("packet-loss", engine.inject("packet-loss", strength={"loss_percent": 2.5}))
    assert english.startswith("pg-1, 2.5 % lost") and french.startswith("pg-1, 2,5 % perdus")
