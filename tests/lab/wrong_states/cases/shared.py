"""Steps that the wrong states of several chapters use."""

from __future__ import annotations

from labhelpers.course.checks import run_check
from labhelpers.lab.lab import Lab
from tests.lab.wrong_states.case import Step, edited, on, put_aside, stored
from tests.support.instance import CONFIG

_ROLE = """psql -X -v ON_ERROR_STOP=1 <<'SQL'
create role wrong_rewind login password 'rewind-pass';
grant execute on function pg_ls_dir(text, boolean, boolean) to wrong_rewind;
grant execute on function pg_stat_file(text, boolean) to wrong_rewind;
grant execute on function pg_read_binary_file(text) to wrong_rewind;
grant execute on function pg_read_binary_file(text, bigint, bigint, boolean) to wrong_rewind;
SQL"""
_NO_ROLE = "psql -X -c 'drop owned by wrong_rewind' -c 'drop role wrong_rewind'"
_LET_IN = "patronictl show-config | sed '{}' | patronictl edit-config --replace - --force"
_LINE = r"/pg_hba:/a\  - host postgres wrong_rewind samenet scram-sha-256"
_LOGIN = "sed -i 's/^  authentication:/&\\n    rewind:\\n"
_LOGIN += "      username: wrong_rewind\\n      password: rewind-pass/' $f"


def where_missing(check: str, *steps: Step) -> Step:
    """Steps that make the check pass; nothing where it does already."""
    applied_steps: list[Step] = []

    def do(lab: Lab) -> None:
        if run_check(lab, check).passed:
            return
        for step in steps:
            applied_steps.append(step)
            step.do(lab)

    def undo(lab: Lab) -> None:
        while applied_steps:
            applied_steps.pop().undo(lab)

    return Step(do, undo)


REWIND = where_missing(
    "07.rewind",
    on("leader", _ROLE, _NO_ROLE, user="postgres"),
    on("leader", _LET_IN.format(_LINE), _LET_IN.format("/wrong_rewind/d"), user="postgres"),
    edited(CONFIG, "pg-1 pg-2 pg-3", _LOGIN),
)
LIBRARY = "/var/lib/pgbackrest"
EMPTY_STANZA = (
    put_aside(f"{LIBRARY}/backup", "backup"),
    put_aside(f"{LIBRARY}/archive", "backup"),
    on("leader", "pgbackrest --stanza main stanza-create", "true", user="postgres"),
)
PAUSED = stored({"pause": True}, {"pause": None})
