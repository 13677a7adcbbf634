// Saves and closes a finished chapter when the trainee follows its link "Next", and ends its kernel, which takes 200 MB.

import { isUnedited, save } from "./reference.js";
import { Steps, hasTag } from "./steps.js";

const KERNEL_IS_NEEDED = "__import__('labhelpers.jupyter.activity', fromlist=['_']).is_kernel_needed(get_ipython())";

/**
 * Any file can imitate the link, so it counts only in the course's own text.
 * @param {NotebookPanel} panel
 * @param {Element} link
 */
const hasLink = ({ content }, link) =>
  content.widgets.some(cell => hasTag(cell, "navigation") && isUnedited(cell) && cell.node.contains(link));

/** @param {NotebookPanel} panel */
const isRunning = ({ content }) =>
  content.widgets.some(cell => /** @type {CodeCell} */ (cell).model.executionState === "running");

/**
 * Whether a cell, an incident, a recording or a case study is active. A kernel that cannot tell stays too.
 * @param {NotebookPanel} panel
 */
async function isActive(panel) {
  const kernel = panel.sessionContext.session?.kernel;
  if (!kernel || isRunning(panel)) return Boolean(kernel);
  const request = { code: "", silent: true, user_expressions: { isNeeded: KERNEL_IS_NEEDED } };
  /** @type {{content: any}} */
  const { content } = await kernel.requestExecute(request).done;
  return content.user_expressions?.isNeeded.data?.["text/plain"] !== "False";
}

/**
 * @param {App} app
 * @param {NotebookPanel} panel
 */
async function close(app, panel) {
  if (!new Steps(panel.content).isAtEnd || (await isActive(panel))) return;
  const isSaved = await save(panel.context);
  if (panel.isDisposed || !isSaved() || panel.isVisible || isRunning(panel)) return; // the trainee has come back meanwhile
  const sessionId = panel.sessionContext.session?.id;
  panel.dispose();
  if (sessionId) await app.serviceManager.sessions.shutdown(sessionId);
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
    /** @type {NotebookPanel | undefined} The chapter whose link was clicked. It closes once the next one is in front. */
    let leaving;

    /** @param {MouseEvent} event */
    function onClick(event) {
      const link = /** @type {Element} */ (event.target).closest?.(".workshop-next a");
      leaving = link ? notebooks.find(panel => hasLink(panel, link)) : undefined;
    }

    document.addEventListener("click", onClick, { capture: true });
    notebooks.currentChanged.connect((_, panel) => {
      if (!leaving || panel === leaving) return;
      void close(app, leaving);
      leaving = undefined;
    });
  }

  return { id: "patroni-workshop:next-chapter", autoStart: true, requires: [INotebookTracker], activate };
}
