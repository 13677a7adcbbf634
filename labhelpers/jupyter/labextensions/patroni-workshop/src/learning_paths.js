// A click on a learning path begins to prepare the lab, "Next" follows that path, and the first page shows the progress.
//
// A path is an ordinary link to a notebook, with the class `workshop-start-NAME`. The server's side, with all texts, is
// labhelpers/jupyter/learning_paths.py. The classes of the "Next" links are set in generator.py.
// With a chapter's number as its NAME, the link is a short cut: it prepares that chapter, and ends the one it is in.

import { createBanner } from "./banner.js";
import { PREPARE } from "./preparation.js";
import { isUnedited } from "./reference.js";
import { createClient, languageOf } from "./server.js";
import { METADATA_KEY, Steps, hasTag, isStep } from "./steps.js";

const START_CLASS = "workshop-start-";
const FIRST_PAGE = "00";
const CHAPTER_NUMBER = /^\d\d$/;

/** @param {NotebookPanel} panel */
const chapterOf = panel => panel.model?.getMetadata("workshop")?.chapter;

/**
 * Any file can imitate a path's link, so it counts only in the course's own text.
 * @param {Cell} cell
 * @param {Element} link
 */
const isCourseText = (cell, link) => cell.model.type === "markdown" && cell.node.contains(link) && isUnedited(cell);

/**
 * Return how far the trainee is in a chapter, as a `Place` of learning_paths.py.
 * @param {NotebookPanel} panel
 */
function placeIn(panel) {
  const steps = new Steps(panel.content);
  const tasks = steps.all.filter(cell => hasTag(cell, "task"));
  return {
    chapter: chapterOf(panel),
    tasks_done: tasks.filter(cell => steps.isFinished(cell)).length,
    tasks: tasks.length,
    is_end: steps.isAtEnd,
    language: languageOf(panel),
    has_skipped: tasks.some(cell => steps.finished[cell.model.id]?.action === "skip"),
  };
}

/**
 * @param {ImportShared} importShared
 * @returns {Promise<AppPlugin>}
 */
export async function createPlugin(importShared) {
  const { showErrorMessage } = await importShared("@jupyterlab/apputils");
  const { INotebookTracker } = await importShared("@jupyterlab/notebook");
  const request = await createClient(importShared, "bookmark");
  const showBanner = await createBanner(importShared, "workshop-bookmark", () => document.createElement("button"));

  /**
   * @param {App} app
   * @param {NotebookTracker} notebooks
   */
  function activate(app, notebooks) {
    const style = document.head.appendChild(document.createElement("style"));

    /** @param {NotebookPanel} panel */
    async function showBookmark(panel) {
      if (!panel) return;
      await panel.context.ready;
      const { path, text, label, notebook } = await request("GET", { language: languageOf(panel) });
      style.textContent = path && `.workshop-next:not(.workshop-on-${CSS.escape(path)}) { display: none }`;
      if (chapterOf(panel) !== FIRST_PAGE) return;
      Object.assign(showBanner(panel, text), {
        textContent: label,
        hidden: !notebook || notebook === panel.context.path,
        onclick: () => app.commands.execute("docmanager:open", { path: notebook }),
      });
    }

    /**
     * @param {Record<string, string>} parameters
     * @param {object} [place]
     */
    async function record(parameters, place) {
      await request("POST", parameters, place);
      await showBookmark(notebooks.currentWidget);
    }

    /** @param {MouseEvent} event */
    async function onClick(event) {
      /** @type {HTMLAnchorElement} */
      const link = /** @type {Element} */ (event.target).closest?.(`a[class^="${START_CLASS}"]`);
      if (!link || !event.isTrusted) return; // the click below is not trusted, and reaches JupyterLab
      const panel = notebooks.find(({ content }) => content.widgets.some(cell => isCourseText(cell, link)));
      if (!panel) return;
      event.preventDefault();
      event.stopPropagation();
      if (link.ariaBusy) return;
      const name = link.classList[0].slice(START_CLASS.length);
      const isShortCut = CHAPTER_NUMBER.test(name);
      link.ariaBusy = "true";
      try {
        if (!(await app.commands.execute(PREPARE, isShortCut ? { chapter: name } : { path: name }))) return;
        link.click();
        if (isShortCut) await record({}, { ...placeIn(panel), is_end: true });
        else await record({ path: name });
      } catch (error) {
        void showErrorMessage(link.textContent, error);
      } finally {
        link.ariaBusy = null;
      }
    }

    document.addEventListener("click", onClick, { capture: true });
    notebooks.currentChanged.connect((_, panel) => showBookmark(panel));
    notebooks.widgetAdded.connect(async (_, panel) => {
      await panel.context.ready;
      // Merely opening a chapter does not change that metadata.
      panel.model.metadataChanged.connect((_, { key }) => {
        if (key === METADATA_KEY && panel.content.widgets.some(isStep)) void record({}, placeIn(panel));
      }, panel);
      await showBookmark(panel);
    });
  }

  return { id: "patroni-workshop:learning-paths", autoStart: true, requires: [INotebookTracker], activate };
}
