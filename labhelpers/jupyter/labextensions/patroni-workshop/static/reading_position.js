// Keeps the reader's place in a notebook: after a reload of the page, and while "Run All" executes the cells.

const storageKey = panel => `patroni-workshop:active-cell:${panel.context.path}`;

/** Return to the cell that was active in this browser tab, once the notebook is visible, and remember later ones. */
async function rememberActiveCell(panel) {
  const notebook = panel.content;
  const cellId = sessionStorage.getItem(storageKey(panel));
  await panel.revealed;
  const index = notebook.widgets.findIndex(cell => cell.model.id === cellId);
  if (index > 0) {
    notebook.activeCellIndex = index;
    void notebook.scrollToItem(index, "center");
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
