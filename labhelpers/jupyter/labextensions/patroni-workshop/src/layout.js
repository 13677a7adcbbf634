// Keeps the course's layout where JupyterLab's settings cannot: notebooks above the terminal, the panel at the right.

const NOTEBOOK_HEIGHT = 0.64; // as in settings.py
const PANEL_WIDTH = 0.42;

/** @param {Widget} widget */
const dockOf = widget => /** @type {DockPanel} */ (widget.parent);
/** @param {Widget & {content?: Widget}} widget */
const isTerminal = widget => widget.content?.hasClass("jp-Terminal");
/** @param {Widget} widget */
const isPanel = widget => widget.hasClass("jupyterlab-sidecar");

/**
 * Give a widget's pane this share of the split that contains it, if the split has two parts.
 * @param {Widget} widget
 * @param {number} share
 */
function resize(widget, share) {
  const dock = dockOf(widget);
  const layout = dock.saveLayout();
  /** @param {import("@lumino/widgets").DockLayout.AreaConfig} area */
  const visit = area => {
    if (area.type !== "split-area") return;
    const index = area.children.findIndex(child => child.type === "tab-area" && child.widgets.includes(widget));
    if (index < 0) area.children.forEach(visit);
    else if (area.children.length === 2) area.sizes = index === 0 ? [share, 1 - share] : [1 - share, share];
  };
  visit(layout.main);
  dock.restoreLayout(layout);
}

/**
 * The settings open a notebook in the first pane, which is the terminal's once all notebooks have been closed.
 * @param {NotebookPanel} notebook
 */
function leaveTerminalPane(notebook) {
  const dock = dockOf(notebook);
  const tabBar = [...(dock?.tabBars?.() ?? [])].find(bar => bar.titles.includes(notebook.title));
  const tabs = tabBar?.titles.map(title => title.owner).filter(widget => widget !== notebook) ?? [];
  if (tabs.length === 0 || !tabs.every(isTerminal)) return;
  dock.addWidget(notebook, { mode: "split-top", ref: tabs[0] });
  resize(notebook, NOTEBOOK_HEIGHT);
  dock.activateWidget(notebook);
}

/**
 * Close the file list. The panel of a second chapter becomes a tab beside the first one, and not a third column.
 * @param {Shell} shell
 * @param {Widget} panel
 */
function placePanel(shell, panel) {
  const dock = dockOf(panel);
  const otherPanel = [...shell.widgets("main")].findLast(widget => widget !== panel && isPanel(widget));
  panel.title.closable = false; // it closes with its notebook, whose cell that opens it is hidden
  shell.collapseLeft();
  if (otherPanel) dock.addWidget(panel, { mode: "tab-after", ref: otherPanel });
  for (const widget of [...shell.widgets("main")]) {
    if (isPanel(widget) && widget.node.querySelector(".workshop-stale")) widget.dispose();
  }
  resize(panel, PANEL_WIDTH);
  dock.selectWidget(panel);
}

/**
 * @param {Shell} shell
 * @param {string} path
 */
function panelsOf(shell, path) {
  /** @param {Widget} panel */
  const owner = panel => panel.node.querySelector("[data-notebook]")?.getAttribute("data-notebook");
  return [...shell.widgets("main")].filter(widget => isPanel(widget) && owner(widget)?.endsWith(path));
}

/**
 * A panel gets its updates through its notebook's kernel, so it must not seem to outlive either.
 * @param {Shell} shell
 * @param {NotebookPanel} notebook
 */
function tiePanel(shell, notebook) {
  const { path, sessionContext } = notebook.context;
  const markStale = () => {
    for (const { node } of panelsOf(shell, path)) node.querySelector(".workshop-panel").classList.add("workshop-stale");
  };
  sessionContext.kernelChanged.connect((_, { oldValue }) => oldValue && markStale());
  sessionContext.statusChanged.connect((_, status) => {
    if (["restarting", "autorestarting", "dead"].includes(status)) markStale();
  });
  notebook.context.disposed.connect(() => panelsOf(shell, path).forEach(panel => panel.dispose()));
}

/**
 * @param {ImportShared} importShared
 * @returns {Promise<AppPlugin>}
 */
export async function createPlugin(importShared) {
  const { ILabShell } = await importShared("@jupyterlab/application");
  const { INotebookTracker } = await importShared("@jupyterlab/notebook");

  /**
   * @param {App} app
   * @param {Shell} shell
   * @param {NotebookTracker} notebooks
   */
  function activate(app, shell, notebooks) {
    const placedPanels = new WeakSet();
    shell.layoutModified.connect(() => {
      const panel = [...shell.widgets("main")].find(widget => isPanel(widget) && !placedPanels.has(widget));
      if (!panel || shell.mode !== "multiple-document") return;
      placedPanels.add(panel);
      placePanel(shell, panel);
    });
    notebooks.widgetAdded.connect((_, notebook) => tiePanel(shell, notebook));
    notebooks.currentChanged.connect((_, notebook) => {
      if (!notebook || shell.mode !== "multiple-document") return;
      for (const panel of panelsOf(shell, notebook.context.path)) dockOf(panel).selectWidget(panel);
    });
    notebooks.widgetAdded.connect(async (_, notebook) => {
      await notebook.context.ready;
      // The two languages of a chapter have the same file name: style.css tells their tabs apart.
      const language = notebook.model.getMetadata("workshop")?.language;
      if (language) notebook.title.dataset = { ...notebook.title.dataset, language };
    });
    // A restored arrangement is the trainee's own.
    void app.restored.then(() =>
      notebooks.widgetAdded.connect(async (_, notebook) => {
        await notebook.context.ready;
        if (shell.mode === "multiple-document") leaveTerminalPane(notebook);
      }),
    );
  }

  return { id: "patroni-workshop:layout", autoStart: true, requires: [ILabShell, INotebookTracker], activate };
}
