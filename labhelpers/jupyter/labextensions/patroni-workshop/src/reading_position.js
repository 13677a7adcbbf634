// Keeps the reader's place in a notebook: after a reload or a closed tab, and when the panel makes the text narrower.
//
// A place is a cell's ID and its distance from the top of the view, in pixels.

import { drawOutwards } from "./drawing.js";

const RETRY_MILLISECONDS = 250;

/**
 * Return the place of the selected or else the first cell that begins in the view, or of the cell that fills it.
 * @param {Notebook} notebook
 */
function placeInView(notebook) {
  const frame = notebook.outerNode.getBoundingClientRect();
  const places = notebook.widgets
    .filter(cell => cell.node.offsetHeight > 0)
    .map(cell => ({ id: cell.model.id, offset: cell.node.getBoundingClientRect().top - frame.top }))
    .filter(({ offset }) => offset < frame.height);
  const beginnings = places.filter(({ offset }) => offset >= 0);
  return beginnings.find(({ id }) => id === notebook.activeCell?.model.id) ?? beginnings[0] ?? places.at(-1);
}

/**
 * @param {Notebook} notebook
 * @param {{id: string, offset: number}} place
 */
function scrollToPlace(notebook, { id, offset }) {
  const node = notebook.widgets.find(cell => cell.model.id === id)?.node;
  if (!node?.offsetParent) return;
  const distance = node.getBoundingClientRect().top - notebook.outerNode.getBoundingClientRect().top - offset;
  if (Math.abs(distance) > 1) notebook.outerNode.scrollTop += distance;
}

/** @param {NotebookPanel} panel */
function keepPlace(panel) {
  const notebook = panel.content;
  const view = notebook.outerNode;
  const key = `patroni-workshop:place:${panel.context.path}`;
  let place = JSON.parse(localStorage.getItem(key));
  let width = 0;
  /** @type {number | undefined} */
  let timer;

  // JupyterLab returns to the top while it arranges its panes and draws the cells, and has no signal for the end of
  // that (https://github.com/jupyterlab/jupyterlab/issues/14106). So the place is held until the reader acts.
  function hold() {
    if (place) timer ??= setInterval(() => scrollToPlace(notebook, place), RETRY_MILLISECONDS);
  }

  function release() {
    clearInterval(timer);
    timer = undefined;
  }

  const listeners = new AbortController();
  const options = { capture: true, passive: true, signal: listeners.signal };
  for (const type of ["wheel", "pointerdown", "keydown"]) {
    document.addEventListener(type, () => notebook.isVisible && release(), options);
  }
  view.addEventListener("scroll", () => {
    if (timer || view.clientWidth !== width) return;
    place = placeInView(notebook) ?? place;
    localStorage.setItem(key, JSON.stringify(place));
  });
  const observer = new ResizeObserver(() => {
    if (view.clientWidth === 0 || (view.clientWidth === width && !timer)) return;
    width = view.clientWidth;
    if (place) scrollToPlace(notebook, place);
  });
  observer.observe(view);
  observer.observe(notebook.viewportNode); // it grows with each cell that is drawn

  const setFragment = panel.setFragment.bind(panel);
  panel.setFragment = fragment => {
    if (fragment) {
      release();
      place = fragment.startsWith("#cell-id=") ? { id: fragment.split("=")[1], offset: 0 } : null;
      hold();
    }
    setFragment(fragment);
  };
  panel.disposed.connect(() => {
    release();
    listeners.abort();
    observer.disconnect();
  });
  hold();
  const placeIndex = () => notebook.widgets.findIndex(cell => cell.model.id === place?.id);
  drawOutwards(notebook, placeIndex);
  void panel.revealed.then(() => {
    // Shift+Enter on the first cell would scroll back to it. A code cell is not selected, because it may have run.
    const cells = notebook.widgets.slice(0, placeIndex() + 1);
    notebook.activeCellIndex = cells.findLastIndex(cell => cell.model.type === "markdown" && !cell.isHidden);
    notebook.activeCellChanged.connect((_, cell) => cell?.model.id !== place?.id && release());
  });
}

/** @returns {AppPlugin} */
export function createPlugin() {
  /** @param {App} app */
  function activate(app) {
    // The notebook tracker would announce a notebook only after its link has been followed.
    app.docRegistry.addWidgetExtension("Notebook", { createNew: keepPlace });
  }

  return { id: "patroni-workshop:reading-position", autoStart: true, activate };
}
