"""``%%file``: write the cell to a file on nodes, with each node's own values, and show what changed."""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from IPython.core.magic import cell_magic, magics_class
from IPython.core.magic_arguments import argument
from markupsafe import Markup

from labhelpers.common.errors import CommandFailedError, LabError, UsageError
from labhelpers.common.i18n import plural, tr
from labhelpers.course.authoring.placeholder import is_untouched, without_prompt
from labhelpers.jupyter.magics.arguments import interpolate, nodes_of, parse, with_arguments
from labhelpers.jupyter.magics.base import WorkshopMagics
from labhelpers.jupyter.magics.errors import CellInterruptedError
from labhelpers.jupyter.magics.shell.output import FOLD_ABOVE, pre
from labhelpers.jupyter.widgets.display import BAD, GOOD, MUTED, NotebookCanvas, colour_of, markup

_FIELD = re.compile(r"\{\{\s*([A-Za-z_][\w.-]*)\s*\}\}")


def fields_of(topology: Any, node: str) -> dict[str, str]:
    """Return the values that ``{{ field }}`` can stand for in a file on a node.

    Returns:
        By field name: the node's name and address, all addresses, and the names of the lab and the cluster.
    """
    return {
        **{f"addresses.{spec.name}": spec.address for spec in topology.nodes},
        **{name: str(getattr(topology, name)) for name in ("network", "subnet", "gateway", "scope", "lab")},
        "node": node,
        "address": topology.node(node).address,
        "version": topology.postgres_version,
        "client": topology.client_address,
    }


def render(body: str, fields: Mapping[str, str]) -> str:
    """Fill in each ``{{ field }}`` of a file. Nothing else is replaced.

    Args:
        fields: The values, by field name.

    Returns:
        The file's text, ending with one line feed.

    Raises:
        UsageError: A field is unknown.
    """

    def value(match: re.Match[str]) -> str:
        if match[1] not in fields:
            field_names = ", ".join(sorted(fields))
            raise UsageError(
                tr("There is no value {{{{ {name} }}}}. The values are: {listed}.", name=match[1], listed=field_names)
            )
        return fields[match[1]]

    return _FIELD.sub(value, body).rstrip("\n") + "\n"


def appended(present: str, addition: str) -> str:
    """Append lines to a file's text, unless it already contains them."""
    lines = addition.strip("\n")
    if f"\n{lines}\n" in f"\n{present}\n":
        return present
    if present and not present.endswith("\n"):
        present += "\n"
    return present + addition


def merged(diffs: Mapping[str, str]) -> list[tuple[list[str], str]]:
    """Group the nodes on which a file changed in the same way.

    Args:
        diffs: The unified diff of each node.

    Returns:
        Pairs of nodes and their change, in node order. The change has no file or hunk headers.
    """
    groups: dict[str, list[str]] = {}
    for node, diff in diffs.items():
        change = "\n".join(line for line in diff.splitlines()[2:] if not line.startswith("@@"))
        groups.setdefault(change, []).append(node)
    return [(nodes, change) for change, nodes in groups.items()]


def diff_html(nodes: Sequence[str], change: str, path: str, colour: str, *, folded: bool = False) -> Markup:
    """Render the change of a file on some nodes.

    Args:
        change: The lines of the diff; empty if nothing changed.
        folded: Show only the number of lines until the block is opened.
    """
    heading = Markup('<div style="{};font-size:0.9em">{}</div>')
    lines = []
    for line in change.splitlines():
        style = {"+": f"color:{GOOD}", "-": f"color:{BAD}"}.get(line[:1], MUTED)
        lines.append(markup('<span style="{};white-space:pre-wrap">{}</span>', style, line))
    body = pre(Markup("\n").join(lines)) if lines else heading.format(MUTED, tr("no change"))
    if folded and lines:
        count = plural("{count} changed line", "{count} changed lines", len(lines))
        summary = markup('<summary style="{MUTED};font-size:0.9em;cursor:pointer">{} · {}</summary>', path, count)
        content = markup("<details>{}{}</details>", summary, body)
    else:
        content = heading.format(MUTED, path) + body
    return markup(
        '<div style="display:flex;border-left:3px solid {colour};margin:0 0 5px 0">'
        '<div style="min-width:4.6em;padding:1px 10px;font-weight:600;{MONO};font-size:0.95em">{nodes}</div>'
        '<div style="flex:1 1 auto;min-width:0px;overflow-x:auto">{content}</div></div>',
        colour=colour,
        nodes=Markup("<br>").join(nodes),
        content=content,
    )


def write_on_nodes(
    lab: Any, names: Sequence[str], path: str, body: str, *, owner: str, mode: str, append: bool
) -> dict[str, str | LabError]:
    """Write a file on nodes in parallel, so that one that does not answer does not delay the others.

    The file is rendered for all nodes before anything is written.

    Args:
        body: The file's text, with its ``{{ field }}`` placeholders.
        owner: The file's ``user:group``.
        mode: The file's mode, in octal.
        append: Add the text to the end of the file, unless the file already contains it.

    Returns:
        For each node, its diff ("" if nothing changed) or the error with which it failed.

    Raises:
        UsageError: A field is unknown.
        CellInterruptedError: A person stopped the cell.
    """
    texts = {name: render(body, fields_of(lab.topology, name)) for name in names}

    def change(name: str) -> str | LabError:
        node = lab.nodes[name]
        try:
            content = appended(present(node, path), texts[name]) if append else texts[name]
            return str(node.write(path, content, owner=owner, mode=mode))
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
    """Read a file on a node.

    Args:
        node: The node, from ``lab.nodes``.

    Returns:
        The file's text, or "" if it does not exist.

    Raises:
        CommandFailedError: The file can't be read. Its text would be lost if it were replaced.
    """
    result = node.try_run(f"test -e {shlex.quote(path)}")
    if result.exited == 1:
        return ""
    if not result.ok:
        raise CommandFailedError([result])
    return str(node.read(path))


@magics_class
class FileMagics(WorkshopMagics):
    """The magic ``%%file``."""

    @with_arguments
    @argument("path", metavar="PATH", help="where, from the root")
    @argument("nodes", nargs="+", metavar="NODE", help="nodes or groups")
    @argument("--owner", default="root:root", help="user:group (default: root:root)")
    @argument("--mode", default="644", help="in octal (default: 644)")
    @argument("--append", action="store_true", help="add to the file's end what is not in it yet")
    @cell_magic
    def file(self, line: str, cell: str) -> None:
        """Write the cell to a file on nodes, and show the change.

        {{ node }}, {{ address }}, {{ addresses.e1 }}, {{ scope }}, {{ network }} and their like are filled in for each
        node.
        """
        args = parse(self.file, line)
        if is_untouched(cell):
            return
        if not args.path.startswith("/"):
            raise UsageError(tr("{path}: write an absolute path.", path=args.path))
        if not re.fullmatch(r"[0-7]{3,4}", args.mode):
            raise UsageError(tr("--mode {mode}: write an octal mode, such as 644.", mode=args.mode))
        lab = self.session.lab()
        names = nodes_of(lab, interpolate(args.nodes, self.names))
        body = without_prompt(cell)
        results = write_on_nodes(lab, names, args.path, body, owner=args.owner, mode=args.mode, append=args.append)
        html, plain = Markup(), []
        changes = merged({name: result for name, result in results.items() if isinstance(result, str)})
        lines_left = FOLD_ABOVE
        for nodes, change in changes:
            lines_left -= len(change.splitlines()) + 1
            html += diff_html(nodes, change, args.path, colour_of(nodes[0], lab.topology), folded=lines_left < 0)
            plain.append(f"{' '.join(nodes)}  {args.path}\n{change or tr('no change')}")
        if html:
            NotebookCanvas().draw(html, "\n".join(plain))
        failures = [f"{name}: {result}" for name, result in results.items() if isinstance(result, LabError)]
        if details := "; ".join(failures):
            raise LabError(tr("{path} could not be written. {details}", path=args.path, details=details))
