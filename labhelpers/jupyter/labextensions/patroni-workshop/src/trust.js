// Extends "Trust Notebook" to what the server withholds from an untrusted notebook (labhelpers/jupyter/contents.py).
//
// JupyterLab's command only marks the cells and saves them, which the server cannot tell from any other save.

import { save } from "./reference.js";

/**
 * @param {ImportShared} importShared
 * @returns {Promise<AppPlugin>}
 */
export async function createPlugin(importShared) {
  const { showErrorMessage } = await importShared("@jupyterlab/apputils");
  const { URLExt } = await importShared("@jupyterlab/coreutils");
  const { NotebookActions } = await importShared("@jupyterlab/notebook");
  const { ServerConnection } = await importShared("@jupyterlab/services");

  /**
   * @param {App["serviceManager"]} services
   * @param {NotebookPanel} panel
   */
  async function trustFile({ contents, serverSettings }, { context }) {
    const isSaved = await save(context);
    /** @type {CellJson[]} */
    const cells = (await contents.get(context.path)).content.cells;
    if (cells.some(cell => cell.metadata.trusted)) return; // nothing was withheld
    const url = URLExt.join(serverSettings.baseUrl, "api/contents", URLExt.encodeParts(context.path), "trust");
    const response = await ServerConnection.makeRequest(url, { method: "POST" }, serverSettings);
    if (!response.ok) throw await ServerConnection.ResponseError.create(response);
    if (isSaved()) await context.revert();
  }

  /** @param {App} app */
  function activate(app) {
    const trustCells = NotebookActions.trust;
    /** @type {typeof trustCells} */
    const trust = async (notebook, translator) => {
      const panel = /** @type {NotebookPanel} */ (notebook.parent);
      // Otherwise JupyterLab reports success without its warning.
      const asksFirst = notebook.widgets.some(cell => !cell.model.trusted);
      const result = await trustCells(notebook, translator);
      if (asksFirst && result.trusted) {
        await trustFile(app.serviceManager, panel).catch(error => showErrorMessage(panel.title.label, error));
      }
      return result;
    };
    Object.assign(NotebookActions, { trust });
  }

  return { id: "patroni-workshop:trust", autoStart: true, activate };
}
