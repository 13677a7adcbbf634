"""The base class of the errors that a user can cause or meet, and the errors that several packages share.

A message should be short and say what to do next. It is written at the ``raise``. An error has a class of its own only
if a caller handles it or several modules raise it.
"""

from __future__ import annotations

import difflib
import re
from collections.abc import Iterable, Sequence
from unicodedata import category

from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.output_buffer import CommandResult, shortened
from labhelpers.common.suggested_commands import command_hint
from labhelpers.common.tls_errors import tls_remedy

STDERR_LINES = 5
LONGEST_QUOTE = 1_000
"""Maximum number of characters that an error quotes from one line."""
LONGEST_SUMMARY = 300
"""Maximum number of characters that a message quotes from a whole output."""
_ERROR_LINE = re.compile(r"\b(ERROR|FATAL|PANIC|CRITICAL|ALERT)\b|\b([Ee]rror|fatal|E): |\w(Error|Exception): ")


def printable(text: str) -> str:
    """Escape control characters, so that user input or a node's output cannot control a terminal.

    Args:
        text: The untrusted text.

    Returns:
        The text with each control character, except line feed and tab, written as its Python escape sequence.
    """
    return "".join(
        repr(character)[1:-1] if category(character) == "Cc" and character not in "\n\t" else character
        for character in text
    )


def quoted(output: str) -> str:
    """Return a node's output as one short line without control characters. A long one begins with its error."""
    lines = [" ".join(line.split()) for line in output.splitlines() if line.strip()]
    if len(" ".join(lines)) > LONGEST_SUMMARY:
        lines = lines[next((index for index, line in enumerate(lines) if _ERROR_LINE.search(line)), 0) :]
    return printable(shortened(" ".join(lines), LONGEST_SUMMARY))


def _last_lines(output: str, count: int) -> list[str]:
    """Return an output's last lines, preceded by its last error if hints have pushed that out of them."""
    lines = [line for line in output.splitlines() if line.strip()]
    if any(map(_ERROR_LINE.search, lines[-count:])):
        return lines[-count:]
    return [*filter(_ERROR_LINE.search, lines)][-1:] + lines[-count:]


def failure_reason(result: CommandResult) -> str:
    """Return a failed command's own error in one line or, if it printed none, its exit status."""
    last_lines = "\n".join(_last_lines(result.stderr, 3))
    return quoted(result.error or last_lines) or tr("exit status {status}", status=result.exited)


def did_you_mean(word: str, candidates: Iterable[str]) -> str:
    """Return a suggestion for a mistyped word, to append to an error message.

    Args:
        word: The word that the user typed.
        candidates: The valid words.

    Returns:
        A sentence with a leading space, such as " Did you mean 'heal'?"; empty if no candidate is similar.
    """
    by_lower_case = {candidate.lower(): candidate for candidate in candidates}
    nearest = difflib.get_close_matches(word.lower(), by_lower_case, n=1)
    return tr(" Did you mean {nearest!r}?", nearest=by_lower_case[nearest[0]]) if nearest else ""


class LabError(Exception):
    """The base class of all errors that a user can cause or meet.

    A notebook shows only the message, without a traceback: IPython asks an exception for ``_render_traceback_``.
    Papermill and nbval still see the cell fail.

    Args:
        message: What failed, where, why, and what to do next, in one sentence. Control characters are escaped.

    Attributes:
        exit_code: The exit status of a command that ends with this error.
        brief: What a notebook shows instead of the message, if the cell's output already has the details.
    """

    exit_code = 1
    brief: str | None = None

    def __init__(self, message: str) -> None:
        super().__init__(printable(message))

    def _render_traceback_(self) -> list[str]:
        return [self.brief or str(self)]


class BusyError(LabError):
    """Another operation is in progress; the same command succeeds once that operation has ended."""


class UsageError(LabError):
    """The input is wrong; the message names the valid values or the rule. The exit status is 2."""

    exit_code = 2


class UnknownNodeError(UsageError):
    """The lab has no node of that name.

    Attributes:
        name: The name that was requested.
        known: The names of the lab's nodes.
    """

    def __init__(self, name: str, known: Iterable[str]) -> None:
        self.name, self.known = name, tuple(known)
        message = tr("There is no node {name!r}. The nodes are: {listed}.", name=name, listed=", ".join(self.known))
        super().__init__(message + did_you_mean(name, self.known))


class LabNotFoundError(LabError):
    """The lab does not exist.

    Attributes:
        lab: The lab's name.
    """

    def __init__(self, lab: str) -> None:
        self.lab = lab
        super().__init__(tr("The lab {lab!r} does not exist. Build it: {up}", lab=lab, up=command_hint("up", lab)))


class HostError(LabError):
    """This machine lacks something that the lab needs; the message says what to do."""


def _describe(result: CommandResult) -> str:
    if result.exited is None:
        return f"{result.node}: {result.error}"
    sentence = tr("{node}: exit status {exited}", node=result.node, exited=result.exited)
    last_lines = _last_lines(result.stderr, STDERR_LINES)
    return sentence + (" — " + "\n".join(shortened(line, LONGEST_QUOTE) for line in last_lines) if last_lines else "")


class CommandFailedError(LabError):
    """A command failed on at least one node.

    Attributes:
        results: The results of all nodes, including the successful ones.
        failed: The results of the nodes on which the command failed.
    """

    def __init__(self, results: Sequence[CommandResult]) -> None:
        self.results = tuple(results)
        self.failed = tuple(result for result in results if result.failed)
        nodes = ", ".join(result.node for result in self.failed)
        details = "; ".join(_describe(result) for result in self.failed)
        super().__init__(tr("The command failed on {nodes}. {details}", nodes=nodes, details=details))


class CommandSucceededError(LabError):
    """A command succeeded although the lesson needs it to fail.

    Attributes:
        nodes: The names of the nodes on which it succeeded.
    """

    def __init__(self, nodes: Iterable[str]) -> None:
        self.nodes = tuple(nodes)
        message = tr(
            "The command was expected to fail, but it succeeded on {listed}: the lab is not in the state that this "
            "step needs.",
            listed=", ".join(self.nodes),
        )
        super().__init__(message)


class WaitTimeoutError(LabError):
    """A wait timed out; the message gives the time that was waited, and the last observed state.

    Attributes:
        goal: The awaited condition, as a noun phrase.
        timeout: Seconds that were waited.
        last_seen: A description of the last observed state; None if there is none.
    """

    def __init__(self, goal: str, timeout: float, last_seen: str | None) -> None:
        self.goal = goal
        self.timeout = timeout
        self.last_seen = last_seen
        message = tr("Timed out after {within:g} s waiting for {what}.", within=timeout, what=goal)
        if last_seen:
            message += " " + tr("Last seen: {state}.", state=last_seen.removesuffix("."))
        super().__init__(message)


class ServiceUnreachableError(LabError):
    """A service on a node does not answer.

    Args:
        node: The name of the node that was contacted.
        reason: Why the request failed, in a few words.
        lab: The lab to name in the suggested command; None for the default lab.

    Attributes:
        service: The service's name, set by each subclass.
        has_answered: Whether the service did answer, with an error.
    """

    service = ""
    has_answered = False

    def __init__(self, node: str, reason: str, lab: str | None = None) -> None:
        self.node, self.reason = node, reason
        template = (
            LazyText("{service} on {node} answers with an error ({reason}). Look for the cause: {status}")
            if self.has_answered
            else LazyText("{service} does not answer on {node} ({reason}). See what runs: {status}")
        )
        message = template.translate(service=self.service, node=node, reason=reason, status=command_hint("status", lab))
        super().__init__(message)


class EtcdUnreachableError(ServiceUnreachableError):
    """An etcd member does not answer."""

    service = "etcd"


class EtcdRefusedError(EtcdUnreachableError):
    """An etcd member answers, but refuses the request; ``reason`` says why."""

    has_answered = True


class PatroniUnreachableError(ServiceUnreachableError):
    """Patroni's REST API gives no usable answer.

    Attributes:
        status: The HTTP status, or None if there was no response.
    """

    service = "Patroni"

    def __init__(self, node: str, reason: str, lab: str | None = None, status: int | None = None) -> None:
        self.status, self.has_answered = status, status is not None
        super().__init__(node, reason, lab)


class PatroniRefusedError(PatroniUnreachableError):
    """Patroni's REST API requires another password, certificate or address than the node's own file specifies."""

    def __init__(self, node: str, reason: str, lab: str | None = None) -> None:
        super().__init__(node, reason, lab)
        remedy = rest_api_access_hint(reason)
        message = tr(
            "Patroni on {node} refuses the request ({reason}). {remedy}", node=node, reason=reason, remedy=remedy
        )
        self.args = (printable(message),)


def rest_api_access_hint(reason: str) -> str:
    """Return the remedy for a Patroni REST API that refuses other nodes or this machine.

    Args:
        reason: The message of the refusal.

    Returns:
        Complete sentences in the user's language.
    """
    if remedy := tls_remedy(reason):
        return tr("See restapi and ctl in each node's Patroni file: {remedy}. Then reload Patroni.", remedy=remedy)
    return tr(
        "In each node's Patroni file, give restapi the same authentication, and let its allowlist name all nodes and "
        "this machine. If it has a certfile, ctl needs the cacert that signed it; if it has verify_client, ctl also "
        "needs a certfile and keyfile. Then reload Patroni."
    )


class PostgresUnreachableError(ServiceUnreachableError):
    """PostgreSQL does not answer."""

    service = "PostgreSQL"
