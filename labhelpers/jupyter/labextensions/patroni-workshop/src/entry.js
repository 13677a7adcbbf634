// Registers the course's plugins with JupyterLab.
//
// JupyterLab loads an extension as a container of webpack's module federation, an object with `init` and `get`
// (https://webpack.js.org/concepts/module-federation/#dynamic-remote-containers). This one is written by hand, so that
// neither installing the course nor changing it needs Node.js.
(() => {
  const PLUGIN_FILES = [
    "automatic_cells.js",
    "learning_paths.js",
    "layout.js",
    "preparation.js",
    "reading_position.js",
    "saving.js",
  ];
  const entryUrl = document.currentScript.src;
  let sharedScope;

  /** Return one of JupyterLab's own packages, such as "@jupyterlab/notebook". */
  async function importShared(name) {
    const versions = Object.values(sharedScope[name]);
    const factory = await (versions.find(version => version.loaded) ?? versions[0]).get();
    return factory();
  }

  async function loadPlugin(file) {
    const { createPlugin } = await import(new URL(file, entryUrl));
    return createPlugin(importShared);
  }

  document.head.append(
    Object.assign(document.createElement("link"), { rel: "stylesheet", href: new URL("style.css", entryUrl) }),
  );
  (window._JUPYTERLAB ??= {})["patroni-workshop"] = {
    init(scope) {
      sharedScope = scope;
    },
    async get() {
      const plugins = await Promise.all(PLUGIN_FILES.map(loadPlugin));
      return () => ({ __esModule: true, default: plugins });
    },
  };
})();
