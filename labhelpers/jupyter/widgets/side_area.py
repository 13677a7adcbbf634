"""A sidecar at the right edge of JupyterLab that leaves the notebook wide enough to read.

A sidecar beside the notebook would take half of its width. One without a neighbour takes 38 % of the whole main area:
JupyterLab does so if the requested neighbour does not exist (``_addToMainArea``,
https://github.com/jupyterlab/jupyterlab/blob/main/packages/application/src/shell.ts; ``GOLDEN_RATIO``,
https://github.com/jupyterlab/lumino/blob/main/packages/widgets/src/docklayout.ts).
"""

from __future__ import annotations

from typing import Any

import ipywidgets
import traitlets
from sidecar import Sidecar


class _Nobody(ipywidgets.HTML):
    """A neighbour that is never shown."""

    _widget_id = traitlets.Unicode("nobody").tag(sync=True)


class EdgeSidecar(Sidecar):
    """A sidecar at the right edge."""

    ref = traitlets.Instance(ipywidgets.Widget).tag(sync=True, **ipywidgets.widget_serialization)

    def __init__(self, **options: Any) -> None:
        super().__init__(anchor="split-right", ref=_Nobody(), **options)

    def _validate_ref_anchor(self, *_: object) -> None:
        """Replaces the sidecar's own method, which asks the neighbour for its anchor."""

    def close(self) -> None:
        self.ref.close()
        super().close()
