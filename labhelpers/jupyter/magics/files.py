"""``%%file``: write the cell to a file on nodes, with each node's own values, and show what changed."""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from IPython.core import magic_arguments
from IPython.core.magic import cell_magic, magics_class, no_var_expand

from labhelpers.common.errors import CommandFailedError, LabError, UsageError
from labhelpers.common.i18n import plural, tr
from labhelpers.jupyter.magics.arguments import interpolate, nodes_of, parse
from labhelpers.jupyter.magics.base import WorkshopMagics
from labhelpers.jupyter.magics.blocks import FOLD_ABOVE
from labhelpers.jupyter.magics.errors import CellInterruptedError
from labhelpers.jupyter.widgets.output import BAD, GOOD, MONO, MUTED, NotebookCanvas, colour_of, escape

_FIELD = re.compile(r"\{\{\s*([A-Za-z_][\w.-]*)\s*\}\}")


def fields_of(topology: Any, node: str) -> dict[str, str]:
    """The fields for a file on a node: its name and address, all addresses, and the cluster's names."""
    fields = {f"addresses.{spec.name}": spec.address for spec in topology.nodes}
    fields.update(
        node=node,
        address=topology.node(node).address,
        network=topology.network,
        subnet=str(topology.subnet),
        gateway=topology.gateway,
        scope=topology.scope,
        version=topology.postgres_version,
        lab=topology.lab,
        client=topology.client_address,
    )
    return fields


def render(body: str, fields: Mapping[str, str]) -> str:
    """The body with each ``{{ field }}`` replaced, ending with one line feed. Nothing else is replaced.

    Raises :class:`UsageError` for an unknown field.
    """

    def value(match: re.Match[str]) -> str:
        if match[1] not in fields:
            listed = ", ".join(sorted(fields))
            raise UsageError(
                tr("There is no value {{{{ {name} }}}}. The values are: {listed}.", name=match[1], listed=listed)
            )
        return fields[match[1]]

    return _FIELD.sub(value, body).rstrip("\n") + "\n"


def appended(present: str, addition: str) -> str:
    """``present`` with ``addition`` at its end, unless it already contains that."""
    lines = addition.strip("\n")
    if f"\n{lines}\n" in f"\n{present}\n":
        return present
    if present and not present.endswith("\n"):
        present += "\n"
    return present + addition


def merged(diffs: Mapping[str, str]) -> list[tuple[list[str], str]]:
    """The changes, grouped by equal ones: ``(nodes, change)`` in node order. The change has no file headers."""
    groups: dict[str, list[str]] = {}
    for node, diff in diffs.items():
        change = "\n".join(line for line in diff.splitlines()[2:] if not line.startswith("@@"))
        groups.setdefault(change, []).append(node)
    return [(nodes, change) for change, nodes in groups.items()]


def diff_html(nodes: Sequence[str], change: str, path: str, colour: str, *, folded: bool = False) -> str:
    """The nodes, and what changed on them; ``folded``: only how many lines, until it is opened."""
    head = f"{MUTED};font-size:0.9em"
    lines = []
    for line in change.splitlines():
        look = {"+": f"color:{GOOD}", "-": f"color:{BAD}"}.get(line[:1], MUTED)
        lines.append(f'<span style="{look}">{escape(line)}</span>')
    body = (
        f'<pre style="margin:0;padding:0;background-color:transparent;white-space:pre;{MONO};line-height:1.35">'
        + "\n".join(lines)
        + "</pre>"
        if lines
        else f'<div style="{head}">{tr("no change")}</div>'
    )
    if folded and lines:
        count = plural("{count} changed line", "{count} changed lines", len(lines))
        summary = f'<summary style="{head};cursor:pointer">{escape(path)} · {count}</summary>'
        told = f"<details>{summary}{body}</details>"
    else:
        told = f'<div style="{head}">{escape(path)}</div>{body}'
    return (
        f'<div style="display:flex;border-left:3px solid {colour};margin:0 0 5px 0">'
        f'<div style="min-width:4.6em;padding:1px 10px;font-weight:600;{MONO};font-size:0.95em">'
        f"{'<br>'.join(escape(node) for node in nodes)}</div>"
        f'<div style="flex:1 1 auto;min-width:0px;overflow-x:auto">{told}</div></div>'
    )


def write_on_nodes(
    lab: Any, names: Sequence[str], path: str, body: str, *, owner: str, mode: str, append: bool
) -> dict[str, str | LabError]:
    """Write the file on the nodes side by side: one that does not answer does not delay the others.

    Returns each node's change ("" if there was none), or why it failed. Everything is rendered before anything is
    written. Raises :class:`CellInterruptedError` where a person stopped it.
    """
    texts = {name: render(body, fields_of(lab.topology, name)) for name in names}

    def change(name: str) -> str | LabError:
        node = lab.nodes[name]
        try:
            wanted = appended(present(node, path), texts[name]) if append else texts[name]
            return str(node.write(path, wanted, owner=owner, mode=mode))
        except LabError as error:
            return error

    pool = ThreadPoolExecutor(len(names))
    try:
        return dict(zip(names, pool.map(change, names), strict=True))
    except KeyboardInterrupt:
        for name in names:  # an interrupt reaches only the waiting thread
            lab.nodes[name].close()
        raise CellInterruptedError(names) from None
    finally:
        pool.shutdown(wait=False, cancel_futures=True)


def present(node: Any, path: str) -> str:
    """The file's text, "" where there is none. Raises :class:`CommandFailedError` if it can't be read, because its text
    would be lost when the file is replaced."""
    there = node.try_run(f"test -e {shlex.quote(path)}")
    if there.exited == 1:
        return ""
    if not there.ok:
        raise CommandFailedError([there])
    return str(node.read(path))


@magics_class
class FileMagics(WorkshopMagics):
    """Files on nodes."""

    @no_var_expand
    @magic_arguments.magic_arguments()
    @magic_arguments.argument("path", metavar="PATH", help="where, from the root")
    @magic_arguments.argument("nodes", nargs="+", metavar="NODE", help="nodes or groups")
    @magic_arguments.argument("--owner", default="root:root", help="user:group (default: root:root)")
    @magic_arguments.argument("--mode", default="644", help="in octal (default: 644)")
    @magic_arguments.argument("--append", action="store_true", help="add to the file's end what is not in it yet")
    @cell_magic
    def file(self, line: str, cell: str) -> None:
        """Write the cell to a file on nodes. {{ node }}, {{ address }}, {{ addresses.e1 }}, {{ scope }},
        {{ network }} and their like are filled in for each node; the change is shown."""
        args = parse(self.file, line)
        if not args.path.startswith("/"):
            raise UsageError(tr("{path}: write an absolute path.", path=args.path))
        if not re.fullmatch(r"[0-7]{3,4}", args.mode):
            raise UsageError(tr("--mode {mode}: write an octal mode, such as 644.", mode=args.mode))
        lab = self.session.lab()
        names = nodes_of(lab, interpolate(args.nodes, self.names))
        written = write_on_nodes(lab, names, args.path, cell, owner=args.owner, mode=args.mode, append=args.append)
        html, plain = "", []
        changes = merged({name: said for name, said in written.items() if isinstance(said, str)})
        left = FOLD_ABOVE
        for nodes, change in changes:
            left -= len(change.splitlines()) + 1
            html += diff_html(nodes, change, args.path, colour_of(nodes[0], lab.topology), folded=left < 0)
            plain.append(f"{' '.join(nodes)}  {args.path}\n{change or tr('no change')}")
        if html:
            NotebookCanvas().draw(html, "\n".join(plain))
        if details := "; ".join(f"{name}: {said}" for name, said in written.items() if isinstance(said, LabError)):
            raise LabError(tr("{path} could not be written. {details}", path=args.path, details=details))
