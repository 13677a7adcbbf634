// Shows only text, pictures and sanitised HTML in the outputs of an untrusted notebook, and a chart's file as text.
//
// Each renderer declares by itself whether it is safe for those. Plotly's does, but a map's attribution can run a script.

const SAFE_MIME_TYPES = /^(text\/(html|latex|markdown|plain)|image\/.*|application\/vnd\.jupyter\.(error|stderr|stdout))$/;
const SAFE_VIEWERS = ["JSON", "JSONLines", "PDF"];

/** @param {NotebookPanel} panel */
function restrictRenderers({ content: { rendermime } }) {
  for (const mimeType of rendermime.mimeTypes) {
    if (!SAFE_MIME_TYPES.test(mimeType)) Object.assign(rendermime.getFactory(mimeType), { safe: false });
  }
}

/**
 * @param {ImportShared} importShared
 * @returns {Promise<AppPlugin>}
 */
export async function createPlugin(importShared) {
  const { MimeDocumentFactory } = await importShared("@jupyterlab/docregistry");
  /** @param {{name: string}} viewer */
  const isSafe = viewer => !(viewer instanceof MimeDocumentFactory) || SAFE_VIEWERS.includes(viewer.name);

  /**
   * A renderer can bring a viewer for files, which never asks for trust, and which no setting removes.
   * @param {App["docRegistry"]} registry
   */
  function restrictViewers(registry) {
    const viewersFor = registry.preferredWidgetFactories.bind(registry);
    const viewerNamed = registry.getWidgetFactory.bind(registry);
    registry.preferredWidgetFactories = path => viewersFor(path).filter(isSafe);
    // A workspace, which may also come from a file, asks for a viewer by its name.
    registry.getWidgetFactory = name => (isSafe(viewerNamed(name)) ? viewerNamed(name) : undefined);
  }

  /** @param {App} app */
  function activate(app) {
    restrictViewers(app.docRegistry);
    // By then the other plugins have added their renderers, and the notebook has not drawn its outputs yet.
    app.docRegistry.addWidgetExtension("Notebook", { createNew: restrictRenderers });
  }

  return { id: "patroni-workshop:renderers", autoStart: true, activate };
}
