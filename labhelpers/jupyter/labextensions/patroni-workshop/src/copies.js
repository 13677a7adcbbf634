// Has the server keep a version of a notebook that another one replaces, and names the copy above the notebook.
//
// A save replaces the file, which another tab may have changed. A reload replaces the page's version. The server's side
// is labhelpers/jupyter/copies.py.

import { createBanner } from "./banner.js";
import { createClient, languageOf } from "./server.js";

/**
 * Return the parts of a notebook that can have typed text.
 * @param {any} notebook
 */
const withoutOutputs = notebook => ({
  cells: notebook.cells.map((/** @type {CellJson} */ { id, source, metadata }) => ({ id, source, metadata })),
});

/**
 * @param {ImportShared} importShared
 * @returns {Promise<AppPlugin>}
 */
export async function createPlugin(importShared) {
  const { showErrorMessage } = await importShared("@jupyterlab/apputils");
  const { PageConfig, PathExt } = await importShared("@jupyterlab/coreutils");
  const { INotebookTracker } = await importShared("@jupyterlab/notebook");
  const texts = JSON.parse(PageConfig.getOption("workshopTexts"));
  const request = await createClient(importShared, "copy");
  const showBanner = await createBanner(importShared, "workshop-copies", () => document.createElement("div"));

  /**
   * @param {App} app
   * @param {NotebookTracker} notebooks
   */
  function activate(app, notebooks) {
    /**
     * For each open file, the version that this page last read or wrote, and the copies that its banner names.
     * @type {WeakMap<NotebookPanel["context"], {seen: object, copies: Set<string>}>}
     */
    const files = new WeakMap();

    /**
     * @param {NotebookPanel["context"]} context
     * @param {string | null} copy
     */
    function announce(context, copy) {
      const panel = notebooks.find(other => other.context === context);
      if (!copy || !panel) return;
      const { versionKept, close } = texts[languageOf(panel)] ?? texts.en;
      const copies = files.get(context).copies.add(copy);
      /** @type {(textContent: string, onclick: () => void) => HTMLElement} */
      const button = (textContent, onclick) => Object.assign(document.createElement("button"), { textContent, onclick });
      /** @param {string} name */
      const open = name => app.commands.execute("docmanager:open", { path: PathExt.join(context.path, "..", name) });
      showBanner(panel, versionKept).replaceChildren(
        ...[...copies].map(name => button(name, () => open(name))),
        button(close, () => {
          copies.clear();
          showBanner(panel, "");
        }),
      );
    }

    // The server compares, because two tabs that save at the same moment both pass JupyterLab's check for a change.
    const { contents } = app.serviceManager;
    const save = contents.save.bind(contents);
    contents.save = async (path, options) => {
      const context = notebooks.find(panel => panel.context.path === path)?.context;
      const file = options?.type === "notebook" && files.get(context);
      if (!file) return save(path, options);
      /** @type {any} */
      const reply = await save(path, Object.assign({ workshop_seen: file.seen }, options));
      file.seen = withoutOutputs(options.content);
      announce(context, reply.workshop_copy);
      return reply;
    };

    notebooks.widgetAdded.connect(async (_, { context }) => {
      await context.ready;
      if (files.has(context)) return; // a second view
      const file = { seen: withoutOutputs(context.model.toJSON()), copies: new Set() };
      files.set(context, file);
      const revert = context.revert.bind(context);
      context.revert = async () => {
        const notebook = /** @type {object} */ (context.model.toJSON());
        const { copy } = await request("POST", { path: context.path }, notebook).catch(error => {
          void showErrorMessage(context.path, error);
          throw error;
        });
        announce(context, copy);
        await revert();
        if (!context.isDisposed) file.seen = withoutOutputs(context.model.toJSON());
      };
      // The page reverts next, and keeps its own version then. The file may have another tab's.
      const restoreCheckpoint = context.restoreCheckpoint.bind(context);
      context.restoreCheckpoint = id => context.save().then(() => restoreCheckpoint(id));
    });
  }

  return { id: "patroni-workshop:copies", autoStart: true, requires: [INotebookTracker], activate };
}
