// A click on a folded cell of a chapter only selects it. JupyterLab would unfold it, and show a solution or an answer.
// The cell's "•••" and the bar at its left still unfold it.

function keepFolded(event) {
  if (event.target.closest(".jp-InputPlaceholder") && !event.target.closest(".jp-MoreHorizIcon")) {
    event.stopPropagation();
  }
}

export async function createPlugin(importShared) {
  const { INotebookTracker } = await importShared("@jupyterlab/notebook");

  function activate(app, notebooks) {
    notebooks.widgetAdded.connect(async (_, panel) => {
      await panel.context.ready;
      if (panel.model.getMetadata("workshop")) panel.node.addEventListener("click", keepFolded, { capture: true });
    });
  }

  return { id: "patroni-workshop:folded-cells", autoStart: true, requires: [INotebookTracker], activate };
}
