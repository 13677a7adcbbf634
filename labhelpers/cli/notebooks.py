"""``workshop notebooks``: generates the notebooks from their sources."""

from __future__ import annotations

import click

from labhelpers.cli.decorators import workshop_command
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.common.suggested_commands import program


@workshop_command(tr("Generate the notebooks from notebooks/src."), examples={"notebooks": ""})
@click.option("--check", is_flag=True, help=tr("Write nothing; fail with the names of the files that differ."))
@click.option("--keep-blocks", is_flag=True, help=tr("Confirm that the terminal blocks of changed cells are correct."))
def notebooks(check: bool, keep_blocks: bool) -> None:
    from labhelpers.course.authoring import block_lock
    from labhelpers.course.authoring.catalogue import clone_root, notebooks_directory, read_course
    from labhelpers.course.authoring.errors import InvalidSourcesError
    from labhelpers.course.authoring.generator import notebook_texts, outdated_paths, write_outdated
    from labhelpers.lab.edition import NEXT_EDITION

    directory = notebooks_directory()
    course = read_course(directory)
    editions = [*course, *read_course(directory, NEXT_EDITION)]
    lock_file = directory / block_lock.LOCK_FILE
    stale_blocks = [] if keep_blocks else block_lock.stale_blocks(editions, lock_file)
    texts = notebook_texts(course, directory)
    if not stale_blocks:
        texts[lock_file] = block_lock.lock_text(editions)
    outdated = outdated_paths(texts, directory)
    names = [str(path.relative_to(clone_root())) for path in outdated]
    if not check:
        write_outdated(texts, directory)
        click.echo("\n".join([*names, tr("Generated files that changed: {count}.", count=len(names))]))
    if stale_blocks:
        raise InvalidSourcesError(stale_blocks)
    if check and outdated:
        message = tr(
            "These files differ from their source: {listed}. Generate them: {generate}",
            listed=", ".join(names),
            generate=f"{program()} notebooks",
        )
        raise LabError(message)
    if check:
        click.echo(tr("The generated files agree with their sources."))
