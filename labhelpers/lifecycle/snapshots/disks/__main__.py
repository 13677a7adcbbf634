"""The entry point of the helper program that works on the nodes' disks as root.

python -m labhelpers.lifecycle.snapshots.disks VERB < document.json
"""

from __future__ import annotations

import json
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.common.locks import held
from labhelpers.lifecycle.snapshots.disks import (
    LONGEST_WORK_SECONDS,
    archive_check,
    build_generation,
    layer_usage,
    shift_uids,
)

VERBS: dict[str, Callable[[Any], object]] = {
    "build": build_generation.build,
    "scan": layer_usage.scan,
    "sizes": layer_usage.sizes,
    "collect": layer_usage.collect,
    "named": layer_usage.keep_named,
    "judge": archive_check.judge,
    "shift": shift_uids.shift,
}


def main() -> None:
    """Run the verb in ``sys.argv`` on the JSON document from stdin, under the lock, and print the result as JSON."""
    document = json.load(sys.stdin)
    try:
        # A command that was killed may have left this program running.
        with held(Path(document["lab_dir"], layer_usage.LOCK), sys.argv[1], timeout=LONGEST_WORK_SECONDS):
            print(json.dumps(VERBS[sys.argv[1]](document)))
    except FileNotFoundError as error:
        sys.exit(
            tr(
                "The lab's own file {file} can't be read ({reason}). Nothing was changed.",
                file=error.filename,
                reason=error.strerror,
            )
        )
    except (LabError, OSError) as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
