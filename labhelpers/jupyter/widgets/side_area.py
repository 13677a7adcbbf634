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


class _AbsentNeighbour(ipywidgets.HTML):
    """A neighbour that is never shown."""

    _widget_id = traitlets.Unicode("nobody").tag(sync=True)


class EdgeSidecar(Sidecar):
    """A sidecar at the right edge of JupyterLab's main area.

    Args:
        **options: Passed on to ``Sidecar``, for example ``title``.
    """

    ref = traitlets.Instance(ipywidgets.Widget).tag(sync=True, **ipywidgets.widget_serialization)

    def __init__(self, **options: Any) -> None:
        super().__init__(anchor="split-right", ref=_AbsentNeighbour(), **options)

    def _validate_ref_anchor(self, *_: object) -> None:
        """Do nothing, unlike the inherited method, which asks the neighbour for its anchor."""

    def close(self) -> None:
        """Close the sidecar and its invisible neighbour."""
        self.ref.close()
        super().close()
