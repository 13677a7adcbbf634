"""The nbconvert format ``workshop``: a trainee's notebook as one readable page, in the book's rendering."""

from __future__ import annotations

from typing import Any

from nbconvert.exporters import Exporter


class PageExporter(Exporter):
    """The exporter behind the button "Save as a page", and behind ``jupyter nbconvert --to workshop``."""

    export_from_notebook = "Readable page"
    output_mimetype = "text/html"

    def from_notebook_node(  # type: ignore[override]  # as in nbconvert's own exporters of text
        self, nb: Any, resources: dict[str, Any] | None = None, **kw: Any
    ) -> tuple[str, dict[str, Any]]:
        """Return the page's HTML, and nbconvert's resources.

        Args:
            nb: The notebook. It is not changed.
            resources: The data that nbconvert passes along with a notebook, such as its name.
            **kw: Ignored.
        """
        from labhelpers.trainer.book.pages import standalone_page  # Jupyter imports every exporter to list them

        resources = {**self._init_resources(resources), "output_extension": ".html"}
        return standalone_page(nb, resources["metadata"]["name"]), resources
