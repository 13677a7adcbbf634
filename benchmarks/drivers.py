"""How three drivers get through an outage: ``python -m benchmarks.drivers [--lab NAME] [--rounds N]``.

The programs of ``notebooks/drivers`` run with and without their settings, directly and through HAProxy: all twelve in
each recording. A round has a switchover, a power cut, a frozen leader and a frozen synchronous standby. Prints the
table of the runbook page ``drivers`` in both languages; exit status 1 if a result is unknown. It needs Node.js, and
installs Java and its libraries with APT.
"""

from __future__ import annotations

import argparse
import itertools
import json
import platform
import subprocess
import sys
import tempfile
from collections import defaultdict
from collections.abc import Mapping, Sequence
from contextlib import closing, redirect_stdout
from importlib import metadata
from pathlib import Path

from benchmarks.progress import say
from labhelpers.course.execution import start_states
from labhelpers.lab.lab import open_lab
from labhelpers.lifecycle.up import ensure_up
from tests.support import drivers
from tests.support.drivers import Variant
from tests.support.options import lab_to_break

TIMEOUTS = {"switchover": 30.0, "primary-power-cut": 60.0, "primary-frozen": 60.0, drivers.STANDBY_FROZEN: 60.0}
"""For each incident, the seconds after which a program counts as hung. The page quotes them."""
VARIANTS = [Variant(*values) for values in itertools.product(drivers.COMMANDS, (False, True), (False, True))]
HEADINGS = {
    "en": ("driver", "route", "settings", "switchover", "power cut", "frozen leader", "frozen standby"),
    "fr": ("pilote", "route", "réglages", "switchover", "coupure de courant", "leader gelé", "secondaire gelé"),
}
WORDS = {
    "en": {},
    "fr": {
        "direct": "directe",
        "defaults": "par défaut",
        "ours": "les nôtres",
        "hung": "bloqué",
        "exited": "arrêté",
        "partly": "partiel",
        "unknown": "inconnu",
    },
}

type Outcomes = Mapping[tuple[Variant, str], Sequence[float | str]]


def cell(outcomes: Sequence[float | str], language: str) -> str:
    """Return the range of the outages, and each other outcome that occurred."""
    seconds = sorted({round(outcome) for outcome in outcomes if not isinstance(outcome, str)})
    parts = ["–".join(map(str, sorted({seconds[0], seconds[-1]}))) + " s"] if seconds else []
    failures = sorted({outcome for outcome in outcomes if isinstance(outcome, str)})
    return ", ".join(parts + [f"**{WORDS[language].get(word, word)}**" for word in failures])


def table(outcomes: Outcomes, language: str) -> str:
    rows: list[Sequence[str]] = [HEADINGS[language]]
    for variant in VARIANTS:
        labels = (
            variant.driver,
            "HAProxy" if variant.is_proxied else "direct",
            "ours" if variant.has_settings else "defaults",
        )
        cells = [cell(outcomes[variant, incident], language) for incident in TIMEOUTS]
        rows.append([*(WORDS[language].get(label, label) for label in labels), *cells])
    heading, *lines = (f"| {' | '.join(row)} |" for row in rows)
    return "\n".join([heading, "|---|---|---|" + "--:|" * len(TIMEOUTS), *lines])


def versions(directory: Path) -> str:
    """Return the page's sentence that names the versions, which is the same in both languages."""

    def output(*argv: str) -> str:
        return subprocess.run(argv, capture_output=True, text=True, timeout=60, check=True).stdout.strip()

    def debian(package: str) -> str:
        return output("dpkg-query", "-W", "-f", "${source:Upstream-Version}", package)

    [sqlalchemy] = metadata.distributions(name="sqlalchemy", path=[str(directory)])
    pg = json.loads((directory / "node_modules/pg/package.json").read_text())["version"]
    return (
        f"SQLAlchemy {sqlalchemy.version}, psycopg {metadata.version('psycopg')}, Python {platform.python_version()}. "
        f"node-postgres {pg}, Node.js {output('node', '--version').removeprefix('v')}. "
        f"pgJDBC {debian('libpostgresql-jdbc-java')}, HikariCP {debian('libhikaricp-java')}, "
        f"Java {output('java', '--version').split()[1]} (Debian)."
    )


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="benchmarks.drivers", description=__doc__)
    parser.add_argument("--lab", type=lab_to_break, default="test-drv", help="a lab for tests; it is left running")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args(arguments)
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    outcomes: defaultdict[tuple[Variant, str], list[float | str]] = defaultdict(list)
    ensure_up(options.lab)
    with tempfile.TemporaryDirectory() as folder, closing(open_lab(options.lab)) as lab, redirect_stdout(sys.stderr):
        drivers.install(Path(folder))
        used = versions(Path(folder))
        start_states.prepare(lab, "17", keep=False)
        drivers.prepare(lab)
        for number, incident in itertools.product(range(options.rounds), TIMEOUTS):
            delay = lab.patroni.config()["loop_wait"] * number / options.rounds
            rows = drivers.measure(lab, Path(folder), incident, VARIANTS, timeout=TIMEOUTS[incident], delay=delay)
            for variant, row in rows.items():
                outcomes[variant, incident].append(drivers.outcome(row))
                say(f"round {number + 1}, {incident}, {variant.name}: {drivers.outcome(row)}")
    for language in HEADINGS:
        print(table(outcomes, language), used, sep="\n\n", end="\n\n")
    return int(any("unknown" in runs for runs in outcomes.values()))


if __name__ == "__main__":
    sys.exit(main())
