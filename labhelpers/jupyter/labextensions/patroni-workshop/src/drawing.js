// Draws a notebook's cells from the reader's place outwards.
//
// JupyterLab draws them either all at once, which blocks a slow browser for ten seconds, or from the top and in idle
// time, of which a live chart leaves too little.

const CELLS_AT_ONCE = 10;
const PAUSE_MILLISECONDS = 500;

/**
 * Return the cells that wait to be drawn. If the user has chosen another mode, JupyterLab alone decides.
 * @param {Notebook} notebook
 */
const undrawnCells = ({ notebookConfig, widgets }) =>
  notebookConfig.windowingMode === "defer" ? widgets.filter(cell => !cell.parent) : [];

/**
 * Draw cells now, as JupyterLab would later.
 * @param {Notebook} notebook
 */
export function drawCells(notebook, cells = undrawnCells(notebook)) {
  for (const cell of cells) {
    const above = notebook.widgets.slice(0, notebook.widgets.indexOf(cell));
    cell.dataset.windowedListIndex = `${above.length}`;
    notebook.layout.insertWidget(above.filter(other => other.parent).length, cell);
  }
}

/**
 * @param {Notebook} notebook
 * @param {() => number} placeIndex Returns the index of the cell at the top of the view.
 */
export function drawOutwards(notebook, placeIndex) {
  let timer = 0;

  function drawNearest() {
    const middle = placeIndex() + CELLS_AT_ONCE / 2 - 1;
    /** @param {Cell} cell */
    const distance = cell => Math.abs(notebook.widgets.indexOf(cell) - middle);
    const cells = undrawnCells(notebook).sort((a, b) => distance(a) - distance(b));
    if (notebook.isVisible) drawCells(notebook, cells.slice(0, CELLS_AT_ONCE));
    if (cells.length) drawLater();
  }

  // A chapter is invisible until the server has answered, and drawing would delay each answer.
  function drawLater() {
    clearTimeout(timer);
    timer = setTimeout(() => (notebook.hasClass("workshop-loading") ? drawLater() : drawNearest()), PAUSE_MILLISECONDS);
  }

  // The notebook has its widgets only after this signal.
  notebook.model.cells.changed.connect((_, { type }) => type === "add" && queueMicrotask(drawNearest), notebook);
}
