"""A step says what is true now. The server's answers about the lab are scripted."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from playwright.sync_api import Browser, Locator, expect

from labhelpers.incidents import CATALOGUE
from tests.support.jupyterlab import JupyterLab, open_notebook, page_of, save
from tests.support.small_chapter import NAME, SETUP, code, install_chapter, notes, task
from tests.support.trainee import Trainee

PATH = f"en/{NAME}.ipynb"
OFFER = """from IPython.display import HTML
from labhelpers.jupyter.magics.errors import WrongStateError
if not os.path.exists('prepared'):
    display(HTML('<button class="workshop-prepare" value="90">Prepare the lab</button>'))
    wait_for('checked')
    raise WrongStateError('not ready')"""


@pytest.fixture
def trainee(browser: Browser, jupyterlab: JupyterLab) -> Iterator[Trainee]:
    with page_of(browser) as page:
        yield Trainee(page)
    jupyterlab.close_kernels()


def test_offer_that_is_accepted_while_its_cell_runs_starts_the_chapter(
    trainee: Trainee, jupyterlab: JupyterLab
) -> None:
    folder = install_chapter(jupyterlab, code(f"{SETUP}\n{OFFER}"), code("note('next')")).parent
    ready = {"kind": "ready", "chapter": "90", "text": "It is ready."}
    trainee.page.goto(jupyterlab.url(f"lab/workspaces/busy/tree/{PATH}"))  # its kernel stays busy
    button = trainee.page.get_by_role("button", name="Prepare the lab")
    expect(button).to_be_visible()
    trainee.page.route("**/workshop/preparation?*", lambda route: route.fulfill(json=ready))
    (folder / "prepared").touch()
    button.click()
    expect(trainee.page.get_by_text("It is ready.")).to_be_visible()
    (folder / "checked").touch()
    expect(trainee.cells("due")).to_contain_text("note('next')")
    expect(button).to_have_count(0)


def test_step_without_a_result_counts_as_skipped(trainee: Trainee, jupyterlab: JupyterLab) -> None:
    steps = code("print(measured)", "hide-input"), code("%outcome count measured"), code("note('next')")
    install_chapter(jupyterlab, code(SETUP), code("measured = 1"), *steps)
    open_notebook(trainee.page, jupyterlab, PATH)
    trainee.finish(trainee.stop("due", "measured = 1"), "Skip")
    trainee.stop("due", "note('next')")
    without_result = trainee.cells("finished").filter(has_text="This step needs the result of an earlier step")
    expect(without_result).to_contain_text(["Skipped", "Skipped"])


def test_step_offers_to_undo_an_incident_only_while_it_lasts(trainee: Trainee, jupyterlab: JupyterLab) -> None:
    panel = "from unittest.mock import Mock; panel = Mock()"
    freeze, thaw = code("panel.inject('x');", "hide-input", "Freeze"), code("panel.undo('x');", "hide-input", "Thaw")
    install_chapter(jupyterlab, code(f"{SETUP}\n{panel}"), freeze, thaw)
    state: dict[str, object] = {"id": None}
    trainee.page.route("**/workshop/lab-state?*", lambda route: route.fulfill(json=state))
    open_notebook(trainee.page, jupyterlab, PATH)
    trainee.press("Freeze")
    step = trainee.stop("due")
    for has_incident, label in ((False, "Continue"), (True, "Thaw"), (False, "Continue")):
        state["has_incident"] = has_incident
        expect(step.locator(".workshop-primary")).to_have_text(label)
        expect(step.get_by_text("The incident has already been undone")).to_have_count(0 if has_incident else 1)
    trainee.finish(step)


def test_incident_is_not_called_undone_after_a_crash_or_during_its_undo(
    trainee: Trainee, jupyterlab: JupyterLab
) -> None:
    kinds = [kind for kind, spec in CATALOGUE.items() if spec.is_left_to_patroni]
    folder = install_chapter(
        jupyterlab,
        code(f"{SETUP}\nfrom unittest.mock import Mock; panel = Mock()"),
        code("".join(f'panel.inject("{kind}");' for kind in kinds), "hide-input", "Crash"),
        code("panel.heal();", "hide-input", "End"),
        code("panel.inject('x');", "hide-input", "Freeze"),
        code("panel.undo('x'); wait_for('thawed')", "hide-input", "Thaw"),
    ).parent
    state: dict[str, object] = {"id": None, "has_incident": False}
    trainee.page.route("**/workshop/lab-state?*", lambda route: route.fulfill(json=state))
    trainee.page.clock.install()
    open_notebook(trainee.page, jupyterlab, PATH)

    def assert_no_note(step: Locator, label: str) -> None:
        for _ in range(3):  # the page polls every two seconds; its answer comes before that of a later request
            trainee.page.clock.run_for(2000)
            trainee.page.evaluate("fetch('/workshop/lab-state?chapter=90').then(response => response.json())")
        assert label in (text := step.inner_text()) and "undone" not in text

    trainee.press("Crash")
    assert_no_note(trainee.stop("due"), "End")
    trainee.press("End")
    state["has_incident"] = True
    trainee.press("Freeze")
    trainee.stop("due").get_by_role("button", name="Thaw").click()
    expect(step := trainee.cells("running")).to_contain_text("Thaw")
    state["has_incident"] = False
    assert_no_note(step, "Thaw")
    (folder / "thawed").touch()


def test_first_page_does_not_call_a_chapter_with_a_skipped_task_done(trainee: Trainee, jupyterlab: JupyterLab) -> None:
    install_chapter(jupyterlab, code(SETUP), task("first"))
    open_notebook(trainee.page, jupyterlab, PATH)
    trainee.task(1).get_by_role("button", name="Show solution").click()
    with trainee.page.expect_request(lambda request: '"is_end":true' in (request.post_data or "")) as place:
        trainee.finish(trainee.task(1), "Skip")
    assert (place.value.post_data_json or {})["has_skipped"]


def test_task_offers_to_repeat_the_experiment_that_a_restart_has_ended(
    trainee: Trainee, jupyterlab: JupyterLab
) -> None:
    folder = install_chapter(
        jupyterlab,
        code(f"{SETUP}\nfrom unittest.mock import Mock; experiment = Mock()"),
        code("note('prepared')", "hide-input, experiment", "Prepare"),
        code("%%predict count\nquestion: How many?\nanswers:\n  - only one: 1\n  - a pair: 2", "predict"),
        code("experiment.start(); note('started')", "hide-input", "Begin"),
        task("first").replace("[hide-input]", "[hide-input, needs-experiment]"),
        task("second"),
    ).parent
    (folder / "notes").unlink(missing_ok=True)
    offer = trainee.page.get_by_role("button", name="Run the experiment again")
    open_notebook(trainee.page, jupyterlab, PATH)
    trainee.press("Prepare")
    trainee.predict("a pair")
    trainee.restart_kernel()
    trainee.press("Begin")  # no experiment had begun, so none was lost
    trainee.task(1)
    expect(offer).to_have_count(0)

    trainee.restart_kernel()
    expect(trainee.task(1)).not_to_contain_text("You can continue here")
    expect(offer).to_be_visible()
    save(trainee.page)
    trainee.page.reload()
    trainee.task(1)
    offer.click()
    trainee.press("Begin")  # the prediction is not asked again
    trainee.task(1)
    expect(offer).to_have_count(0)
    assert notes(folder) == "setup prepared setup started setup prepared started"

    trainee.give_up(trainee.task(1))
    trainee.restart_kernel()
    expect(trainee.task(2)).to_contain_text("You can continue here")
