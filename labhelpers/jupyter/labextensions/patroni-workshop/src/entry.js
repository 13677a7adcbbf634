// Registers the course's plugins with JupyterLab. docs/contributing/extension.md explains the extension.
//
// JupyterLab loads an extension as a container of webpack's module federation, an object with `init` and `get`
// (https://webpack.js.org/concepts/module-federation/#dynamic-remote-containers). This one is written by hand, so that
// neither installing the course nor changing it needs Node.js.
(() => {
  const EXECUTOR_FILE = "automatic_cells.js";
  const PLUGIN_FILES = [
    EXECUTOR_FILE,
    "copies.js",
    "export.js",
    "highlighting.js",
    "learning_paths.js",
    "layout.js",
    "next_chapter.js",
    "preparation.js",
    "protection.js",
    "reading_position.js",
    "renderers.js",
    "saving.js",
    "trust.js",
  ];
  const entryUrl = /** @type {HTMLScriptElement} */ (document.currentScript).src;
  /** @type {Record<string, Record<string, {loaded?: boolean, get(): Promise<() => any>}>>} */
  let sharedScope;

  /**
   * Return one of JupyterLab's own packages, such as "@jupyterlab/notebook".
   * @type {ImportShared}
   */
  async function importShared(name) {
    if (!sharedScope[name]) throw new Error(`JupyterLab has no package ${name}`);
    const versions = Object.values(sharedScope[name]);
    const factory = await (versions.find(version => version.loaded) ?? versions[0]).get();
    return factory();
  }

  /**
   * @param {App} app
   * @param {string} file
   * @param {Error} error
   */
  async function announceFailure(app, file, error) {
    console.error(error);
    const { Notification } = await importShared("@jupyterlab/apputils");
    const { PageConfig } = await importShared("@jupyterlab/coreutils");
    const texts = JSON.parse(PageConfig.getOption("workshopTexts"));
    const { pluginFailed } = texts[navigator.language.slice(0, 2)] ?? texts.en;
    await app.restored;
    Notification.warning(`${pluginFailed} (${file})`, { autoClose: false });
  }

  /**
   * Return a file's plugin. If it fails to load or to start, the others still work, and a notice names it.
   * @param {string} file
   * @returns {Promise<AppPlugin>}
   */
  async function loadPlugin(file) {
    // No notebook opens without a cell executor, and package.json disables JupyterLab's own.
    const { INotebookCellExecutor, runCell } = await importShared("@jupyterlab/notebook");
    const provides = file === EXECUTOR_FILE ? INotebookCellExecutor : undefined;
    /** @type {(app: App, error: Error) => unknown} */
    const fallBack = (app, error) => {
      void announceFailure(app, file, error);
      return provides && { runCell };
    };
    try {
      const { createPlugin } = await import(new URL(file, entryUrl).href);
      const plugin = await createPlugin(importShared);
      return {
        ...plugin,
        activate: (app, ...services) =>
          new Promise(resolve => resolve(plugin.activate(app, ...services))).catch(error => fallBack(app, error)),
      };
    } catch (error) {
      return { id: `patroni-workshop:${file}`, autoStart: true, provides, activate: app => fallBack(app, error) };
    }
  }

  document.head.append(
    Object.assign(document.createElement("link"), { rel: "stylesheet", href: new URL("style.css", entryUrl) }),
  );
  (window._JUPYTERLAB ??= {})["patroni-workshop"] = {
    /** @param {typeof sharedScope} scope */
    init(scope) {
      sharedScope = scope;
    },
    async get() {
      const plugins = await Promise.all(PLUGIN_FILES.map(loadPlugin));
      return () => ({ __esModule: true, default: plugins });
    },
  };
})();
