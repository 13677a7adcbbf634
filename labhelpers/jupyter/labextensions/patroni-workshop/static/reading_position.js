// Keeps the reader's place in a notebook: after a reload of the page, and while "Run All" executes the cells.

const RETRY_MILLISECONDS = 500;

const storageKey = panel => `patroni-workshop:active-cell:${panel.context.path}`;

/**
 * Scroll to a cell again and again, until the reader acts. JupyterLab returns to the top while it restores the layout
 * and draws the notebook, and has no signal for the end of that (https://github.com/jupyterlab/jupyterlab/issues/14106).
 */
function keepInViewUntilInput(notebook, cell) {
  const timer = setInterval(() => {
    if (notebook.isDisposed || notebook.activeCell !== cell) return clearInterval(timer);
    const frame = notebook.node.getBoundingClientRect();
    const { top, bottom } = cell.node.getBoundingClientRect();
    if (notebook.isVisible && (bottom <= frame.top || top >= frame.bottom)) {
      void notebook.scrollToItem(notebook.activeCellIndex, "center");
    }
  }, RETRY_MILLISECONDS);
  for (const type of ["wheel", "pointerdown", "keydown"]) {
    document.addEventListener(type, () => notebook.isVisible && clearInterval(timer), { capture: true, passive: true });
  }
}

/** Return to the cell that was active in this browser tab, once the notebook is visible, and remember later ones. */
async function rememberActiveCell(panel) {
  const notebook = panel.content;
  const cellId = sessionStorage.getItem(storageKey(panel));
  await panel.revealed;
  const index = notebook.widgets.findIndex(cell => cell.model.id === cellId);
  if (index > 0) {
    notebook.activeCellIndex = index;
    keepInViewUntilInput(notebook, notebook.activeCell);
  }
  notebook.activeCellChanged.connect((_, cell) => cell && sessionStorage.setItem(storageKey(panel), cell.model.id));
  panel.disposed.connect(() => sessionStorage.removeItem(storageKey(panel)));
}

/** "Run All" selects the last cell. Show the running cell instead, until the reader selects another one. */
function showRunningCell(notebook) {
  if (notebook.activeCellIndex !== notebook.widgets.length - 1) return;
  const index = notebook.widgets.findIndex(cell => cell.model.executionState === "running");
  if (index >= 0) void notebook.scrollToItem(index, "center");
}

export async function createPlugin(importShared) {
  const { INotebookTracker, NotebookActions } = await importShared("@jupyterlab/notebook");

  function activate(app, notebooks) {
    notebooks.widgetAdded.connect((_, panel) => void rememberActiveCell(panel));
    NotebookActions.executed.connect((_, { notebook }) => showRunningCell(notebook));
  }

  return { id: "patroni-workshop:reading-position", autoStart: true, requires: [INotebookTracker], activate };
}
