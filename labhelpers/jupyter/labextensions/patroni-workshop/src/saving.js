// Saves a notebook one request after the other.
//
// JupyterLab compares the file's hash with the one it knows, writes the file, and only then asks for the new hash
// (`_maybeSave`, https://github.com/jupyterlab/jupyterlab/blob/main/packages/docregistry/src/context.ts). Autosave does
// not wait for that. On a busy machine, the next save therefore takes the previous one for somebody else's change, and
// opens the dialog "File Changed".

/** @param {NotebookPanel["context"]} context */
function saveInTurn(context) {
  const save = context.save.bind(context);
  let latest = Promise.resolve();
  let isWaiting = false;
  let hasChanged = false;
  context.model.contentChanged.connect(() => (hasChanged = true));

  /** @param {Promise<void>} previous */
  async function saveAfter(previous) {
    isWaiting = true;
    await Promise.allSettled([previous]); // its caller gets its error
    isWaiting = hasChanged = false;
    if (context.isDisposed) return;
    await save();
    // JupyterLab also counts as saved what changed during the request.
    if (hasChanged && !context.isDisposed) context.model.dirty = true;
  }

  context.save = () => (isWaiting ? latest : (latest = saveAfter(latest)));
}

/**
 * @param {ImportShared} importShared
 * @returns {Promise<AppPlugin>}
 */
export async function createPlugin(importShared) {
  const { INotebookTracker } = await importShared("@jupyterlab/notebook");

  /**
   * @param {App} app
   * @param {NotebookTracker} notebooks
   */
  function activate(app, notebooks) {
    notebooks.widgetAdded.connect((_, { context }) => saveInTurn(context));
  }

  return { id: "patroni-workshop:saving", autoStart: true, requires: [INotebookTracker], activate };
}
