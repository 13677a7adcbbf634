// Shows only text, pictures and sanitised HTML in the outputs of an untrusted notebook.
//
// Each renderer declares by itself whether it is safe for those. Plotly's does, but a map's attribution can run a script.

const SAFE_MIME_TYPES = /^(text\/(html|latex|markdown|plain)|image\/.*|application\/vnd\.jupyter\.(error|stderr|stdout))$/;

/** @param {NotebookPanel} panel */
function restrictRenderers({ content: { rendermime } }) {
  for (const mimeType of rendermime.mimeTypes) {
    if (!SAFE_MIME_TYPES.test(mimeType)) Object.assign(rendermime.getFactory(mimeType), { safe: false });
  }
}

/** @returns {AppPlugin} */
export function createPlugin() {
  /** @param {App} app */
  function activate(app) {
    // By then the other plugins have added their renderers, and the notebook has not drawn its outputs yet.
    app.docRegistry.addWidgetExtension("Notebook", { createNew: restrictRenderers });
  }

  return { id: "patroni-workshop:renderers", autoStart: true, activate };
}
