// Protects a chapter's cells from stray keys and clicks, where nbformat's `deletable` and `editable` do not.
//
// JupyterLab moves any cell, and converts, merges or splits any editable one, such as a visible command.

import { createNotice } from "./notice.js";
import { languageOf } from "./server.js";
import { isAutomatic, isOwn } from "./steps.js";

const NOTICE_MILLISECONDS = 10000;

/** @param {Notebook} notebook */
const selection = notebook => notebook.widgets.filter(cell => notebook.isSelectedOrActive(cell));
/** @param {Notebook} notebook */
const automaticSelection = notebook => selection(notebook).filter(isAutomatic);

/**
 * The cells that each of JupyterLab's `NotebookActions` could harm, given its arguments.
 * @type {Record<string, (notebook: Notebook, option: unknown) => Cell[]>}
 */
const AFFECTED_CELLS = {
  changeCellType: selection,
  setMarkdownHeader: selection,
  splitCell: selection,
  // The cell would stay, but pasting would then add a second one with its ID.
  cut: selection,
  cutToSystemClipboard: selection,
  // A copy would run a solution or an incident out of turn, or take over a task's card.
  copy: automaticSelection,
  copyToSystemClipboard: automaticSelection,
  duplicate: automaticSelection,
  mergeCells(notebook, isAbove) {
    const cells = selection(notebook);
    const neighbour = notebook.widgets[notebook.activeCellIndex + (isAbove ? -1 : 1)];
    return cells.length === 1 && neighbour ? [...cells, neighbour] : cells;
  },
};

/**
 * Ignore text that is typed into a chapter outside an editor, because it was meant for the terminal.
 *
 * Settings could only disable shortcuts one by one, and not the spaces and the Enter that press the focused button.
 * @param {Notebook} notebook
 * @param {() => void} onTyping
 */
function ignoreTyping(notebook, onTyping) {
  let isTyping = false;
  notebook.node.addEventListener("pointerdown", () => (isTyping = false), { capture: true });
  /** @param {KeyboardEvent} event */
  function onKey(event) {
    const { key, ctrlKey, metaKey, altKey, shiftKey } = event;
    const isField = /** @type {Element} */ (event.composedPath()[0]).matches(":read-write, select");
    if (!notebook.hasClass("workshop-guided") || isField || ["Shift", "AltGraph", "Backspace"].includes(key)) return;
    const isCharacter = key.length === 1 && (event.getModifierState("AltGraph") || !(ctrlKey || metaKey || altKey));
    const isText = isCharacter && (key !== " " || isTyping);
    if (isText || (isTyping && key === "Enter" && !shiftKey && !ctrlKey)) {
      event.preventDefault();
      event.stopPropagation();
      if (!isTyping) onTyping();
    }
    isTyping = isText;
  }
  notebook.node.addEventListener("keydown", onKey, { capture: true });
}

/**
 * @param {ImportShared} importShared
 * @returns {Promise<AppPlugin>}
 */
export async function createPlugin(importShared) {
  const { PageConfig } = await importShared("@jupyterlab/coreutils");
  const { INotebookTracker, NotebookActions } = await importShared("@jupyterlab/notebook");
  const texts = JSON.parse(PageConfig.getOption("workshopTexts"));
  const showNotice = await createNotice(importShared, "info", NOTICE_MILLISECONDS);

  /**
   * @param {Notebook} notebook
   * @param {string} name
   */
  function notify(notebook, name) {
    const panel = /** @type {NotebookPanel} */ (notebook.parent);
    showNotice((texts[languageOf(panel)] ?? texts.en)[name]);
  }

  /**
   * Return whether these cells may be changed, and say so if not.
   * @param {Notebook} notebook
   * @param {Cell[]} cells
   */
  function permit(notebook, cells) {
    const isPermitted = cells.every(isOwn);
    if (!isPermitted) notify(notebook, "protectedCell");
    return isPermitted;
  }

  /**
   * @param {App} app
   * @param {NotebookTracker} notebooks
   */
  function activate(app, notebooks) {
    /** @type {Record<string, Function>} */
    const actions = /** @type {any} */ (NotebookActions);
    for (const [name, affectedCells] of Object.entries(AFFECTED_CELLS)) {
      const action = actions[name];
      /** @type {(notebook: Notebook, ...options: unknown[]) => unknown} */
      actions[name] = (notebook, ...options) =>
        permit(notebook, affectedCells(notebook, options[0])) ? action(notebook, ...options) : undefined;
    }
    notebooks.widgetAdded.connect((_, { content: notebook }) => {
      const moveCell = notebook.moveCell.bind(notebook);
      notebook.moveCell = (from, to, count = 1) => {
        if (permit(notebook, notebook.widgets.slice(from, from + count))) moveCell(from, to, count);
      };
      ignoreTyping(notebook, () => notify(notebook, "strayTyping"));
    });
  }

  return { id: "patroni-workshop:protection", autoStart: true, requires: [INotebookTracker], activate };
}
