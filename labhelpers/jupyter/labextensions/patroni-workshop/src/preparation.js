// Has the server prepare the lab for a chapter. Shows the progress of that, and of the lab's build, above the notebooks.
//
// The server's side, with all texts, is labhelpers/jupyter/preparation.py. `%chapter` draws the button "Prepare the lab".

import { createBanner } from "./banner.js";
import { createNotice } from "./notice.js";
import { isUnedited, originalOf } from "./reference.js";
import { createClient, languageOf } from "./server.js";
import { isStep } from "./steps.js";

/** The command that prepares the lab for a `path` or a `chapter`. It returns whether the trainee can go on. */
export const PREPARE = "patroni-workshop:prepare-lab";
const BUTTON = "button.workshop-prepare";
const UNFINISHED = ["running", "build-failed"];
const POLL_MILLISECONDS = 500;
const NOTICE_MILLISECONDS = 15000;

/** @typedef {{kind: string, title: string, text: string, chapter: string, buttons: Texts}} Status */

/**
 * Return a chapter's first step and its button, if it offers to prepare the lab. Any file can imitate that button,
 * so it counts only there, only for that chapter, and only in an output that this user's kernel has produced.
 * @param {NotebookPanel} panel
 */
function offerIn({ content }) {
  const cell = content.widgets.find(isStep);
  /** @type {HTMLButtonElement} */
  const button = cell?.model.trusted ? cell.node.querySelector(BUTTON) : null;
  return button && originalOf(cell).source.split("\n").includes(`%chapter ${button.value}`) ? { cell, button } : {};
}

/**
 * @param {ImportShared} importShared
 * @returns {Promise<AppPlugin>}
 */
export async function createPlugin(importShared) {
  const { Dialog, showDialog, showErrorMessage } = await importShared("@jupyterlab/apputils");
  const { INotebookTracker, NotebookActions } = await importShared("@jupyterlab/notebook");
  const request = await createClient(importShared, "preparation");
  const showNotice = await createNotice(importShared, "success", NOTICE_MILLISECONDS);
  const showBanner = await createBanner(importShared, "workshop-preparation", () => document.createElement("progress"));
  const showFailure = await createBanner(importShared, "workshop-build-failure", () => document.createElement("button"));

  /** @param {Status} status */
  async function ask({ title, text, buttons: { cancel, keep, restore } }) {
    const buttons = [
      Dialog.cancelButton({ label: cancel }),
      Dialog.okButton({ label: keep }),
      Dialog.warnButton({ label: restore }),
    ];
    return (await showDialog({ title, body: text, buttons, defaultButton: 1 })).button;
  }

  /** @param {Status} status */
  function announce({ kind, title, text }) {
    if (kind === "failed") void showErrorMessage(title, text);
    if (kind === "ready") showNotice(text);
  }

  /**
   * @param {App} app
   * @param {NotebookTracker} notebooks
   */
  function activate(app, notebooks) {
    /**
     * @param {string} method
     * @param {object} [parameters]
     */
    const send = (method, parameters) => request(method, { ...parameters, language: languageOf(notebooks.currentWidget) });
    let isFollowing = false;
    /** The chapter that waits for the lab's build. */
    let awaitedChapter = "";

    /**
     * @param {NotebookPanel} panel
     * @param {Partial<Status>} status
     */
    function draw(panel, { kind, text, buttons }) {
      showBanner(panel, kind === "running" ? text : "");
      const button = showFailure(panel, kind === "build-failed" ? text : "");
      if (kind !== "build-failed") return;
      button.textContent ||= buttons.retry;
      button.onclick = () => prepare({ chapter: awaitedChapter }).catch(error => showErrorMessage(buttons.retry, error));
    }

    /**
     * Show a build or a preparation until it ends, and a failed build until the lab is up.
     * @param {Status} status
     */
    async function follow(status) {
      if (isFollowing || !UNFINISHED.includes(status.kind)) return;
      isFollowing = true;
      try {
        while (UNFINISHED.includes(status.kind)) {
          notebooks.forEach(panel => draw(panel, status));
          await new Promise(resolve => setTimeout(resolve, POLL_MILLISECONDS));
          const hadFailed = status.kind === "build-failed";
          status = await send("GET");
          if (hadFailed && status.kind !== "build-failed") retryFailedStarts();
        }
        announce(status);
        if (status.kind === "ready") retryStart(awaitedChapter); // a cell that was already checking the lab
      } finally {
        isFollowing = false;
        awaitedChapter = "";
        notebooks.forEach(panel => draw(panel, {}));
      }
    }

    /** Run the first steps again that have failed for want of a lab. */
    function retryFailedStarts() {
      notebooks.forEach(({ content, sessionContext }) => {
        const cell = content.widgets.find(isStep);
        if (cell?.node.dataset.step === "failed" && isUnedited(cell)) void NotebookActions.runCells(content, [cell], sessionContext);
      });
    }

    /**
     * Run the cells again that offer to prepare this chapter. They wait until the lab is ready.
     * @param {string} chapter
     */
    function retryStart(chapter) {
      notebooks.forEach(panel => {
        const { cell, button } = offerIn(panel);
        if (button?.value === chapter) void NotebookActions.runCells(panel.content, [cell], panel.sessionContext);
      });
    }

    /**
     * @param {object} parameters
     * @returns {Promise<boolean>}
     */
    async function prepare(parameters) {
      const status = await send("POST", parameters);
      if (status.kind === "question") {
        const { accept, label } = await ask(status);
        return label === status.buttons.restore ? prepare({ ...parameters, confirmed: "yes" }) : accept;
      }
      announce(status);
      if (status.kind === "failed") return false;
      awaitedChapter = status.chapter;
      void follow(status);
      retryStart(status.chapter);
      return true;
    }

    /** @param {MouseEvent} event */
    async function onClick(event) {
      /** @type {HTMLButtonElement} */
      const button = /** @type {Element} */ (event.target).closest?.(BUTTON);
      if (!button || !notebooks.find(panel => offerIn(panel).button === button)) return;
      button.disabled = true;
      try {
        await prepare({ chapter: button.value, confirmed: "yes" });
      } catch (error) {
        void showErrorMessage(button.textContent, error);
      } finally {
        button.disabled = false;
      }
    }

    app.commands.addCommand(PREPARE, { execute: prepare });
    document.addEventListener("click", onClick);
    void app.restored.then(() => send("GET")).then(follow);
  }

  return { id: "patroni-workshop:preparation", autoStart: true, requires: [INotebookTracker], activate };
}
