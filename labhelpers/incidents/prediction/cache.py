"""Answers a question: from the table, from this process's memory, or by simulating it.

**Invariant.** Simulations run in a process of their own, so that no kernel, client or sampler waits for Python's lock
behind them. That process ends when nobody reads its answers.

``table.json`` has the questions that the course asks most. ``python -m labhelpers.incidents.precompute`` makes it.
"""

from __future__ import annotations

import json
import subprocess
import tempfile
import threading
from collections.abc import Generator, Iterable, Sequence
from contextlib import closing
from functools import cache
from pathlib import Path

from labhelpers.common.child_environment import as_child, for_python, python_argv
from labhelpers.common.state_files import decode, read
from labhelpers.incidents.prediction.query import SimQuery
from labhelpers.simulation.model import RUNS
from labhelpers.simulation.prediction import Prediction

TABLE = Path(__file__).with_name("table.json")

_simulating = threading.Lock()


def predict(question: SimQuery | None) -> Prediction:
    """The prediction; a new one takes a second or two. Without a question, or if the simulation fails, it says so."""
    if question is not None and cached_prediction(question) is None:
        with _simulating:
            if cached_prediction(question) is None:  # another thread may have asked the same
                [_answers()[question.key]] = simulated([(question, RUNS)])
    return cached_prediction(question) or Prediction("unknown")


def cached_prediction(question: SimQuery | None) -> Prediction | None:
    """The prediction if it is there already, else None."""
    return Prediction("unknown") if question is None else _read(question, _answers().get(question.key))


def _read(question: SimQuery, answer: str | None) -> Prediction | None:
    return None if answer is None else decode(question.with_names(answer), Prediction)


@cache
def _answers() -> dict[str, str]:
    """As JSON, by the question's key. The table counts only for the Patroni that made it."""
    from patroni.version import __version__

    table = read(TABLE, dict)
    return {key: json.dumps(answer) for key, answer in table.get(__version__, {}).items()}


def simulated(asked: Sequence[tuple[SimQuery, int]], *, is_urgent: bool = True) -> Generator[str, None, None]:
    """For each question the answer from so many runs, as JSON and as soon as it is there."""
    argv = [*([] if is_urgent else ["nice"]), *python_argv("labhelpers.incidents.prediction.worker")]
    left = list(asked)
    while left:
        with tempfile.TemporaryFile("w+") as questions, tempfile.TemporaryFile("w+") as errors:
            questions.writelines(f"{runs} {question.text}\n" for question, runs in left)
            questions.seek(0)
            with subprocess.Popen(
                argv, stdin=questions, stdout=subprocess.PIPE, stderr=errors, text=True, process_group=0,
                **as_child(for_python()),
            ) as process:  # fmt: skip
                try:
                    for answer in process.stdout or ():
                        del left[0]
                        yield answer
                finally:
                    process.kill()
            if left:  # it has failed at this question, and another process gets the rest
                del left[0]
                errors.seek(0)
                said = errors.read().strip().rpartition("\n")[2] or f"exit {process.returncode}"
                yield json.dumps({"mechanism": "unknown", "failure": said})


class BackgroundPredictor:
    """Answers many questions in the background: first each from a single run, then from all."""

    def __init__(self) -> None:
        self._wanted: dict[str, SimQuery] = {}
        self._estimates: dict[str, str] = {}

    def want(self, questions: Iterable[SimQuery | None]) -> None:
        """Work on these from now on, and on no others. It returns at once."""
        wanted = {question.key: question for question in questions if question is not None}
        if wanted.keys() != self._wanted.keys():
            self._wanted = wanted
            threading.Thread(target=self._work, args=(wanted,), name="foresight", daemon=True).start()

    def so_far(self, question: SimQuery | None) -> Prediction | None:
        """The best answer that there is now, or None."""
        return cached_prediction(question) or (_read(question, self._estimates.get(question.key)) if question else None)

    def _work(self, wanted: dict[str, SimQuery]) -> None:
        new = [question for key, question in wanted.items() if key not in _answers()]
        asked = [(one, 1) for one in new if one.key not in self._estimates] + [(one, RUNS) for one in new]
        with closing(simulated(asked, is_urgent=False)) as answers:
            for (question, runs), answer in zip(asked, answers, strict=True):
                (_answers() if runs == RUNS else self._estimates)[question.key] = answer
                if self._wanted is not wanted:
                    return
