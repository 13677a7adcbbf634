// The toolbar's button that downloads a chapter as a readable page. labhelpers/trainer/exporter.py renders it.

import { languageOf } from "./server.js";

const FORMAT = "workshop"; // the exporter's entry point in pyproject.toml

/**
 * @param {ImportShared} importShared
 * @returns {Promise<AppPlugin>}
 */
export async function createPlugin(importShared) {
  const { ToolbarButton, showErrorMessage } = await importShared("@jupyterlab/apputils");
  const { PageConfig, PathExt } = await importShared("@jupyterlab/coreutils");
  const { INotebookTracker } = await importShared("@jupyterlab/notebook");
  const { ServerConnection } = await importShared("@jupyterlab/services");

  /**
   * JupyterLab's own command opens a window after saving, which a browser may block as a pop-up.
   * @param {NotebookPanel} panel
   */
  async function download({ context }) {
    if (context.model.dirty) await context.save();
    const url = PageConfig.getNBConvertURL({ path: context.path, format: FORMAT, download: true });
    const response = await ServerConnection.makeRequest(url, {}, ServerConnection.makeSettings());
    if (!response.ok) throw await ServerConnection.ResponseError.create(response);
    // As HTML, the blob's address would be a page with JupyterLab's origin.
    const href = URL.createObjectURL(new Blob([await response.blob()], { type: "application/octet-stream" }));
    const name = `${PathExt.basename(context.path, ".ipynb")}.html`;
    Object.assign(document.createElement("a"), { href, download: name }).click();
    URL.revokeObjectURL(href);
  }

  /**
   * @param {App} app
   * @param {NotebookTracker} notebooks
   */
  function activate(app, notebooks) {
    const texts = JSON.parse(PageConfig.getOption("workshopTexts"));
    notebooks.widgetAdded.connect(async (_, panel) => {
      await panel.context.ready;
      if (!panel.model?.getMetadata("workshop")) return;
      const { savePage: label, savePageHint: tooltip } = texts[languageOf(panel)] ?? texts.en;
      const onClick = () => download(panel).catch(error => showErrorMessage(label, error));
      panel.toolbar.insertAfter("spacer", "workshop-export", new ToolbarButton({ label, tooltip, onClick }));
    });
  }

  return { id: "patroni-workshop:export", autoStart: true, requires: [INotebookTracker], activate };
}
