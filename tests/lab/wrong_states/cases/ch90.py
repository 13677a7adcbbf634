"""Wrong states for chapter 90."""

from __future__ import annotations

from tests.lab.wrong_states.case import Case, Step, on, wrong
from tests.support.instance import CONFIG, UNIT


def _tagged(value: str, back: str) -> Step:
    """The tag nofailover of pg-3, in the file and in use."""

    def script(setting: str) -> str:
        return (
            f"grep -q nofailover: {CONFIG} || printf 'tags:\\n  nofailover: false\\n' >>{CONFIG}; "
            f"sed -i -E 's/nofailover: (true|false)/nofailover: {setting}/' {CONFIG}; "
            f"systemctl reload {UNIT}; "
            f"until [ \"$(curl -s http://pg-3:8008/patroni | jq '.tags.nofailover == true')\" = {setting} ]; "
            "do sleep 0.5; done"
        )

    return on("pg-3", script(value), script(back))


CASES: tuple[Case, ...] = (
    wrong("nobody said that the last member must not lead", "90.never-leads", "tag-not-in-use", None,
          _tagged("false", "true"), fast=True).given(_tagged("true", "false")),
)  # fmt: skip
