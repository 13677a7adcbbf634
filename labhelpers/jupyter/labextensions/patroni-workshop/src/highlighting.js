// Highlights a cell in the language that its magic runs or writes, and not as Python.

/** @type {[RegExp, string][]} The first match decides. */
const MIME_TYPES = [
  [/^%%(on|host|wait)\b/, "text/x-sh"],
  [/^%%sql\b/, "text/x-pgsql"],
  [/^%%file +\S+\.ya?ml\s/, "text/x-yaml"],
  [/^%%file +(\S+\.(sh|profile)\s|\/etc\/default\/|.*\n#!.*sh\b)/, "text/x-sh"],
  [/^%%file\b/, "text/plain"],
];

/**
 * @param {ImportShared} importShared
 * @returns {Promise<AppPlugin>}
 */
export async function createPlugin(importShared) {
  const { IEditorLanguageRegistry } = await importShared("@jupyterlab/codemirror");
  const { INotebookTracker } = await importShared("@jupyterlab/notebook");

  /**
   * @param {App} app
   * @param {NotebookTracker} notebooks
   * @param {import("@jupyterlab/codemirror").IEditorLanguageRegistry} languages
   */
  function activate(app, notebooks, languages) {
    notebooks.widgetAdded.connect((_, { content: notebook }) => {
      const highlight = async () => {
        // An editor keeps the language that finishes loading last, which must not be the notebook's.
        await languages.getLanguage(notebook.codeMimetype);
        for (const cell of notebook.model?.cells ?? []) {
          if (cell.type !== "code") continue;
          const source = cell.sharedModel.source.replace(/^%%solution .*\n/, "");
          cell.mimeType = MIME_TYPES.find(([pattern]) => pattern.test(source))?.[1] ?? notebook.codeMimetype;
        }
      };
      // This includes the metadata of a new kernel, with which JupyterLab resets every cell's language.
      notebook.modelContentChanged.connect(highlight);
      void highlight();
    });
  }

  const requires = [INotebookTracker, IEditorLanguageRegistry];
  return { id: "patroni-workshop:highlighting", autoStart: true, requires, activate };
}
