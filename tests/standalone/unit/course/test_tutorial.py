"""The tutorial's copy for the notebooks' folder."""

from __future__ import annotations

from labhelpers.course.authoring.tutorial import tutorial_pages


def test_each_link_leads_into_the_notebooks_folder_or_says_that_it_needs_a_clone() -> None:
    tutorial = "[a](reference/lab.md#the-nodes) [b](../notebooks/en/runbooks/x.md) [c](batches.md) [d](https://e.org)"
    reference = {"lab": "## The `nodes`\n[e](../experiment.md) [f](errors.md)", "errors": "# Errors"}
    guides = {"experiment.md": tutorial + "\n## Go on", "programs.md": "[g](experiment.md#go-on)"}
    pages = {name: text.partition("-->\n\n")[2] for name, text in tutorial_pages(guides, reference).items()}
    assert pages == {
        "experiment.md": "[a](reference-lab.md#the-nodes) [b](../en/runbooks/x.md) c (`docs/batches.md` in a clone) "
        '[d](https://e.org)\n<a id="go-on"></a>\n\n## Go on\n',
        "programs.md": "[g](experiment.md#go-on)\n",
        "reference-lab.md": '<a id="the-nodes"></a>\n\n## The `nodes`\n'
        "[e](experiment.md) f (`docs/reference/errors.md` in a clone)\n",
    }
