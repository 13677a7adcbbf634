"""The messages of the book's pages."""

from __future__ import annotations

from labhelpers.course.kernels import KERNELS
from labhelpers.support.i18n import Language, Message, in_each_language

TITLE = "Patroni Workshop"
_WORDS: dict[str, Message] = {
    "lead": Message("PostgreSQL high availability on a real cluster: what seven machines did, and how to read it."),
    "reading": Message(
        "This is the reading edition of the course; its outputs come from a real cluster. To do all of it yourself, "
        "clone the course and type ./workshop start."
    ),
    "contents": Message("Contents"),
    "chapters": Message("Chapters"),
    "minutes": Message("min"),
    "skip": Message("Skip to the text"),
    "search": Message("Search the book"),
    "none": Message("Nothing found"),
    "found": Message("places"),
    "theme": Message("Light or dark"),
    "previous": Message("Previous"),
    "next": Message("Next"),
    "pages": Message("Previous and next chapter"),
    "copy": Message("Copy"),
    "copied": Message("Copied"),
    "all": Message("Show all"),
    "less": Message("Show less"),
    "link": Message("Link to “{title}”"),
    "source": Message("Show the cell"),
    "table": Message("Table"),
    "there": Message("The same place in English"),
    "executed": Message("Outputs of"),
    "unexecuted": Message("This chapter was not executed for this edition, so its cells have no outputs."),
    "stopped": Message("The run that this chapter comes from did not finish; some cells have no outputs."),
    "unexecuted_short": Message("without outputs"),
    "stopped_short": Message("in part"),
    "simulator": Message("Simulator"),
    "simulate": Message("Try this chapter's experiment in the simulator, with other settings too."),
}
SIMULATOR_WORDS = in_each_language({
    "about": Message(
        "Three databases, three arbiters, and pg-1 is the leader. Patroni's own code runs on virtual time, so this is "
        "a prediction and not a measurement. Nothing is installed, and nothing is sent."
    ),
    "settings": Message("Settings"),
    "tags": Message("Tags"),
    "incidents": Message("Incidents"),
    "choose": Message("Click an incident."),
    "typical": Message("A typical run"),
    "log": Message("What Patroni's members say"),
    "key": Message("leader key"),
    "nobody": Message("nobody"),
    "primary": Message("primary"),
    "replica": Message("replica"),
    "silent": Message("no answer"),
    "lag": Message("lag"),
    "commits": Message("commits"),
    "runs": Message("all runs"),
    "simulating": Message("Simulating …"),
    "from_folder": Message(
        "These settings need a web server: type “python3 -m http.server -b localhost” in the book's folder, and open "
        "http://localhost:8000."
    ),
    "old_browser": Message("This browser shows only the chapters' settings. For others, use a recent Chrome or Edge."),
    "without_pyodide": Message("This book has only the chapters' settings. For others, install npm and make it again."),
    "not_loaded": Message("The simulation could not be loaded. Reload the page."),
})  # fmt: skip

WORDS: dict[Language, dict[str, str]] = {
    of: {"name": KERNELS[of].display_name, **words} for of, words in in_each_language(_WORDS).items()
}
