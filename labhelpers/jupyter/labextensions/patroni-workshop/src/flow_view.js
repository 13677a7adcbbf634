// Shows the state of a chapter's flow: hides code and answers, and puts buttons below the step where it has stopped.

import { drawCells } from "./drawing.js";
import { isUnedited, originalOf } from "./reference.js";
import { buttonLabel, hasTag, isAutomatic, isQuestion, isStep, needsTrainee } from "./steps.js";

/** @typedef {{text: string, style?: string, onClick?: () => void, title?: string, disabled?: boolean}} Item */

// Fractions of the notebook's height, from its top.
const OUTPUT_LINE = 0.4;
const NEXT_STEP_LINE = 0.2;
const MARGIN_PIXELS = 40;

/**
 * The introduction is read while the lab is being prepared, and a case study is optional.
 * @param {Cell} step
 */
const concealsRest = step => !hasTag(step, "setup") && !originalOf(step).source.includes("%case_study");

/**
 * @param {string} tag
 * @param {string} className
 * @param {...(Node | string)} children
 */
function element(tag, className, ...children) {
  const node = Object.assign(document.createElement(tag), { className });
  node.append(...children);
  return node;
}

/**
 * Draw an item of a row: a button if it has `onClick`, otherwise a text.
 * @param {Item} item
 */
function drawItem({ text, style = "", onClick, ...properties }) {
  const node = element(onClick ? "button" : "span", style, text);
  return Object.assign(node, { onclick: onClick }, properties);
}

/** @param {Cell} cell */
const outputOf = cell => /** @type {CodeCell} */ (cell).outputArea.node;

export class FlowView {
  #notebook;
  #flow;
  #texts;
  #startAgain;
  /** @type {WeakMap<Cell, {key: string, nodes: HTMLElement[]}>} */
  #controls = new WeakMap();
  /** The steps above this index hide nothing, because the trainee has asked for what is below them. */
  #revealedIndex = 0;
  /**
   * The step that the trainee has just run. The selection moves on once something is shown below it.
   * @type {Cell | null}
   */
  #lastRun = null;
  showsAll = false;

  /**
   * @param {Notebook} notebook
   * @param {import("./flow.js").Flow} flow
   * @param {Texts} texts
   * @param {() => void} startAgain
   */
  constructor(notebook, flow, texts, startAgain) {
    this.#notebook = notebook;
    this.#flow = flow;
    this.#texts = texts;
    this.#startAgain = startAgain;
    notebook.addClass("workshop-chapter");
    flow.addEventListener("changed", () => this.draw());
    flow.addEventListener("ended", event => this.#showNext(/** @type {CustomEvent} */ (event).detail));
    notebook.model.cells.changed.connect(() => this.#arrange(), notebook);
    const timer = setInterval(() => flow.running && this.#drawControls(flow.running.cell, this.#limit()), 1000);
    notebook.disposed.connect(() => clearInterval(timer));
    this.draw();
  }

  createSwitch() {
    const checkbox = Object.assign(document.createElement("input"), { type: "checkbox" });
    checkbox.onchange = () => {
      this.showsAll = checkbox.checked;
      this.draw();
    };
    return element("label", "workshop-switch", checkbox, this.#texts.showAll);
  }

  /** @param {Cell} cell */
  isConcealed(cell) {
    return cell.hasClass("workshop-concealed");
  }

  /**
   * Show the chapter down to the first unfinished step from this index on.
   * @param {number} index
   */
  reveal(index) {
    this.#revealedIndex = index;
    this.draw();
  }

  /**
   * Return the index of the next cell that has something to read or to do, or the same index if there is none.
   * @param {number} index
   */
  nextIndex(index) {
    /** @param {Cell} cell */
    const isDue = cell =>
      isStep(cell) && needsTrainee(cell) && !hasTag(cell, "task") && !this.#flow.steps.isFinished(cell);
    const next = this.#notebook.widgets.findIndex(
      (cell, other) => other > index && !cell.isHidden && (this.showsAll || !isAutomatic(cell) || isDue(cell)),
    );
    return next < 0 ? index : next;
  }

  goToCurrentStep() {
    const cell = this.#flow.steps.current;
    drawCells(this.#notebook); // a cell that came later would push the step out of the view
    this.#notebook.mode = "command";
    this.#notebook.activeCellIndex = this.#notebook.widgets.indexOf(cell);
    cell.node.scrollIntoView({ block: "center" });
  }

  draw() {
    const limit = this.#limit();
    let isBelowLimit = false;
    this.#notebook.toggleClass("workshop-guided", !this.showsAll && this.#flow.steps.all.length > 0);
    for (const cell of this.#notebook.widgets) {
      const isConcealed = isBelowLimit && isUnedited(cell);
      // The arrow keys skip a hidden cell. The class keeps it hidden when a heading is expanded.
      if (isConcealed !== this.isConcealed(cell)) cell.setHidden(isConcealed);
      cell.toggleClass("workshop-concealed", isConcealed);
      if (isAutomatic(cell) || cell.hasClass("workshop-automatic")) {
        cell.syncCollapse = false; // the file keeps the folding that a plain Jupyter needs
        cell.inputHidden = !this.showsAll && isAutomatic(cell) && isUnedited(cell);
        cell.toggleClass("workshop-automatic", cell.inputHidden);
      }
      if (cell.model.type === "code") this.#drawControls(cell, limit);
      isBelowLimit ||= cell === limit;
    }
    this.#arrange();
    if (this.#lastRun && this.#flow.steps.isFinished(this.#lastRun)) this.#selectNext();
  }

  /**
   * Display each task's card below the trainee's cells, so that the verdict and "Continue" follow their output.
   *
   * In the file the card comes first, because a plain Jupyter shows it only once it has been run.
   */
  #arrange() {
    const cells = this.#notebook.widgets;
    cells.forEach((cell, index) => {
      const solution = !this.showsAll && hasTag(cell, "task") && this.#flow.steps.solutionOf(cell);
      cell.node.style.order = `${solution ? 2 * cells.indexOf(solution) - 1 : 2 * index}`;
    });
  }

  /**
   * Return the open card if it is displayed directly below this cell, otherwise the cell.
   * @param {Cell} cell
   */
  #cardBelow(cell) {
    const { open } = this.#flow;
    return open && Number(open.node.style.order) === Number(cell.node.style.order) + 1 ? open : cell;
  }

  /**
   * Show the output of a cell that the trainee has run, with the task's card if both fit. Then select what follows it.
   * @param {Cell} cell
   */
  follow(cell) {
    if (cell.isDisposed) return;
    this.#lastRun = cell;
    this.draw();
    requestAnimationFrame(() => {
      const frame = this.#notebook.outerNode.getBoundingClientRect();
      if (cell.node.getBoundingClientRect().top > frame.bottom) return; // the trainee has scrolled up meanwhile
      const { top } = outputOf(cell).getBoundingClientRect();
      const { bottom } = outputOf(this.#cardBelow(cell)).getBoundingClientRect();
      const distance = Math.min(bottom + MARGIN_PIXELS - frame.bottom, top - MARGIN_PIXELS - frame.top);
      if (distance > 0) this.#notebook.outerNode.scrollBy({ top: distance, behavior: "smooth" });
    });
  }

  #selectNext() {
    const notebook = this.#notebook;
    if (notebook.activeCell === this.#lastRun && notebook.mode !== "edit") {
      const next = this.nextIndex(notebook.activeCellIndex);
      if (next === notebook.activeCellIndex) return;
      this.#select(next);
    }
    this.#lastRun = null;
  }

  /** @param {number} index */
  #select(index) {
    const notebook = this.#notebook;
    notebook.activeCellIndex = index;
    const focus = document.activeElement;
    if (focus === document.body || notebook.node.contains(focus)) {
      notebook.activeCell.node.focus({ preventScroll: true });
    }
  }

  /** Return the last cell to show, because the text below a step describes its result; undefined to show all. */
  #limit() {
    const { steps, open } = this.#flow;
    if (this.showsAll) return undefined;
    const cells = this.#notebook.widgets.slice(this.#revealedIndex);
    const step = cells.find(cell => isStep(cell) && !steps.isFinished(cell) && concealsRest(cell));
    return (step && [open, steps.current].includes(step) && steps.solutionOf(step)) || step;
  }

  /**
   * @param {Cell} cell
   * @param {Cell} limit
   */
  #drawControls(cell, limit) {
    const state = this.#stateOf(cell);
    cell.node.dataset.step = state;
    const limitItems = cell === limit ? this.#limitItems(state) : [];
    const rows = [[...this.#stepRow(cell, state), ...limitItems], this.#incidentRow(cell), this.#resumeRow(cell)];
    // A button that is replaced loses the focus, and a click that has begun.
    const key = JSON.stringify(rows);
    const previous = this.#controls.get(cell);
    if (previous?.key === key) return;
    const nodes = rows.filter(row => row.length).map(row => element("div", "workshop-controls", ...row.map(drawItem)));
    previous?.nodes.forEach(node => node.remove());
    cell.node.append(...nodes);
    this.#controls.set(cell, { key, nodes });
  }

  /** @param {Cell} cell */
  #stateOf(cell) {
    const { steps, running, failed, open } = this.#flow;
    if (cell === running?.cell) return "running";
    if (!isStep(cell)) return "none";
    if (steps.isFinished(cell)) return "finished";
    if (cell === failed) return "failed";
    if (cell === open) return "open";
    const isDue = cell === steps.current && ((needsTrainee(cell) && !isQuestion(cell)) || cell === this.#flow.held);
    return isDue && !running ? "due" : "later";
  }

  /**
   * @param {Cell} cell
   * @param {string} state
   */
  #stepRow(cell, state) {
    const flow = this.#flow;
    const texts = this.#texts;
    const label = state === "due" && cell === flow.needlessUndo ? texts.continue : buttonLabel(cell);
    const run = {
      style: "workshop-primary",
      onClick: () => {
        void flow.request(cell, "run").then(() => this.follow(cell));
        this.#moveOn(cell, () => (isAutomatic(cell) ? cell.node : outputOf(cell)).getBoundingClientRect().top);
      },
    };
    const skip = { text: texts.skip, title: texts.skipHint, onClick: () => flow.request(cell, "skip") };
    if (hasTag(cell, "exercise")) {
      const hasRun = /** @type {CodeCell} */ (cell).model.executionCount !== null;
      return this.#stepAbove(cell) === flow.open && !hasRun ? [{ text: texts.exerciseHint }] : [];
    }
    // A button of the course must not run what somebody else may have written.
    if (["due", "failed"].includes(state) && !isUnedited(cell)) return [{ text: texts.edited }, skip];
    switch (state) {
      case "running": {
        const seconds = Math.floor((Date.now() - flow.running.since) / 1000);
        const text = `${label ?? (flow.running.activity || texts.running)} … ${seconds ? `${seconds} s` : ""}`;
        return isAutomatic(cell) ? [{ text, style: "workshop-running" }] : [];
      }
      case "failed":
        return [{ ...run, text: texts.tryAgain, style: "" }, { ...skip, text: texts.continueAnyway }];
      case "due":
        return [{ ...run, text: label ?? texts.run }, ...(isAutomatic(cell) ? [] : [{ text: texts.runHint }]), skip];
      case "finished":
        if (flow.steps.finished[cell.model.id].action !== "skip") return label ? [{ text: `✓ ${label}` }] : [];
        if (!label || cell !== flow.steps.latestOfTrainee) return [{ text: texts.skipped }];
        return [{ text: texts.skipped }, { text: label, onClick: () => flow.runSkipped(cell) }];
      default:
        return label ? [{ ...run, text: label, disabled: true, title: texts.afterSteps }] : [];
    }
  }

  /** @param {Cell} cell */
  #stepAbove(cell) {
    const cells = this.#notebook.widgets;
    return cells.slice(0, cells.indexOf(cell)).findLast(isStep);
  }

  /** @param {Cell} cell */
  #incidentRow(cell) {
    const { steps, needlessUndo, resumedAt, failed } = this.#flow;
    const isAffected = needlessUndo && cell === steps.current && [needlessUndo, resumedAt, failed].includes(cell);
    return isAffected && !steps.isExperimentLost ? [{ text: this.#texts.incidentOver }] : [];
  }

  /** @param {Cell} cell */
  #resumeRow(cell) {
    const { steps, resumedAt, running } = this.#flow;
    const startAgain = { text: this.#texts.startAgain, style: "workshop-link", onClick: this.#startAgain };
    if (cell === steps.current && steps.isExperimentLost) {
      const repeat = { text: this.#texts.repeat, style: "workshop-primary", onClick: () => this.#repeatExperiment() };
      return running ? [] : [{ text: this.#texts.experimentLost }, repeat, startAgain];
    }
    if (cell === resumedAt && !steps.isFinished(cell)) return [{ text: this.#texts.restarted }, startAgain];
    if (!hasTag(cell, "setup") || cell !== steps.all[0] || !steps.isBegun) return [];
    return steps.current ? [this.#goToStepLink(), startAgain] : [startAgain];
  }

  #repeatExperiment() {
    const [first] = this.#flow.steps.experiment;
    void this.#flow.repeatExperiment().then(() => this.follow(first));
    this.#select(this.#notebook.widgets.indexOf(first));
    first.node.scrollIntoView({ block: "center" });
  }

  /** @param {string} state */
  #limitItems(state) {
    const texts = this.#texts;
    const { open } = this.#flow;
    const showRest = { text: texts.showRest, style: "workshop-link", onClick: () => this.reveal(Infinity) };
    if (state === "running") return [];
    if (state === "due" || state === "failed") return [showRest];
    if (!open || this.#notebook.widgets.indexOf(open) < this.#revealedIndex) {
      return [{ text: texts.afterSteps }, this.#goToStepLink(), showRest];
    }
    if (hasTag(open, "predict")) return [{ text: texts.afterPrediction }, showRest];
    return [{ text: texts.afterTask }, showRest];
  }

  #goToStepLink() {
    return { text: this.#texts.goToStep, style: "workshop-link", onClick: () => this.goToCurrentStep() };
  }

  /**
   * Bring into view what follows a step that has ended. A solution's output is new too.
   * @param {Cell} cell
   */
  #showNext(cell) {
    const edge = hasTag(cell, "solution") ? "top" : "bottom";
    this.#moveOn(cell, () => cell.node.getBoundingClientRect()[edge], NEXT_STEP_LINE);
  }

  /**
   * After a click, select what follows, and make room for it. Nothing that is new leaves the view.
   * @param {Cell} cell
   * @param {() => number} startOfNew Returns the position in the window, in pixels, at which the new content begins.
   * @param {number} line The position to scroll it to.
   */
  #moveOn(cell, startOfNew, line = OUTPUT_LINE) {
    const notebook = this.#notebook;
    this.draw();
    if (notebook.mode === "edit") return; // the trainee is typing elsewhere by now
    this.#select(this.nextIndex(notebook.widgets.indexOf(cell)));
    requestAnimationFrame(() => {
      const frame = notebook.outerNode.getBoundingClientRect();
      const distance = startOfNew() - frame.top - line * frame.height;
      if (distance <= 0 || distance > 2 * frame.height) return; // the trainee has scrolled elsewhere meanwhile
      notebook.outerNode.scrollBy({ top: distance, behavior: "smooth" });
    });
  }
}
