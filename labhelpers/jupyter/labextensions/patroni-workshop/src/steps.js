// The steps of a chapter, and which of them are finished. generator.py sets the tags, and reference.js has them.
//
// A step is a code cell of the course. A task is one step, its card: the exercise and the solution belong to it.

import { originalOf } from "./reference.js";

export const METADATA_KEY = "workshop_steps"; // as in server_extension.py
const UPDATED_KEY = "workshop_updated"; // as in updates.py
const LAB_KEY = "workshop_lab";
const ACTIONS = ["run", "continue", "solve", "skip"];

/**
 * @param {Cell} cell
 * @param {string} tag
 */
export const hasTag = (cell, tag) => originalOf(cell)?.metadata.tags?.includes(tag) ?? false;
/**
 * Whether a cell is not the course's: the trainee, or the author of the file, has added it.
 * @param {Cell} cell
 */
export const isOwn = cell => !originalOf(cell);
/** @param {Cell} cell */
export const isAutomatic = cell => hasTag(cell, "automatic");
/** @param {Cell} cell */
export const isQuestion = cell => hasTag(cell, "task") || hasTag(cell, "predict");
/** @param {Cell} cell */
export const buttonLabel = cell => originalOf(cell)?.metadata.button;
/** @param {Cell} cell */
export const runsByItself = cell => isAutomatic(cell) && !buttonLabel(cell);
/** @param {Cell} cell */
export const needsTrainee = cell => !runsByItself(cell) || isQuestion(cell);
/** @param {Cell} cell */
export const isStep = cell =>
  originalOf(cell)?.cell_type === "code" && !hasTag(cell, "exercise") && !hasTag(cell, "solution");
/** A crash of PostgreSQL does not count: Patroni repairs it, so no step has to undo it. */
const INCIDENT_CALL = /(?<=\b(?:panel|incidents)\.)(?:inject(?![^)]*postgres-crash)|undo|heal)(?=\()/g;
/**
 * Return what a step does to incidents, in order: "inject", "undo" or "heal".
 * @param {Cell} cell
 */
const incidentCalls = cell => originalOf(cell).source.match(INCIDENT_CALL);
/** @param {Cell} cell */
const startsExperiment = cell => /\.(?:start|inject)\(/.test(originalOf(cell).source);

/**
 * Return the well-formed endings in a notebook's metadata, which may be anything.
 * @param {any} saved
 * @returns {Record<string, Ending>}
 */
function readEndings(saved) {
  const entries = Object.entries(saved ?? {}).filter(([, ending]) => ACTIONS.includes(ending?.action));
  return Object.fromEntries(
    entries.map(([id, { action, answer, isLost }]) => [
      id,
      { action, ...(Number.isInteger(answer) && { answer }), ...(isLost === true && { isLost }) },
    ]),
  );
}

export class Steps {
  #notebook;
  /** How each finished step ended, by the cell's ID: its `action`, and a prediction's `answer`. */
  finished;
  /**
   * The ID of the lab's state in which they were run; null if the chapter does not depend on it.
   * @type {string | null}
   */
  labState;

  /** @param {Notebook} notebook */
  constructor(notebook) {
    this.#notebook = notebook;
    this.finished = readEndings(notebook.model.getMetadata(METADATA_KEY));
    this.labState = notebook.model.getMetadata(LAB_KEY) ?? null;
  }

  get all() {
    return this.#notebook.widgets.filter(isStep);
  }

  /** The first step that is not finished; undefined at the end of the chapter. */
  get current() {
    return this.all.find(cell => !this.isFinished(cell));
  }

  /** The last finished step that needed the trainee. */
  get latestOfTrainee() {
    return this.all.findLast(cell => this.isFinished(cell) && needsTrainee(cell));
  }

  /** The step that is to undo the incident that a finished step has injected. */
  get pendingUndo() {
    const steps = this.all.filter(incidentCalls);
    const index = steps.findIndex(cell => !this.isFinished(cell));
    if (index < 1 || this.finished[steps[index - 1].model.id].action === "skip") return undefined;
    const isPending = incidentCalls(steps[index - 1]).at(-1) === "inject" && incidentCalls(steps[index])[0] !== "inject";
    return isPending ? steps[index] : undefined;
  }

  /** The finished steps of the experiment that a task from the current step on needs; none if there is no such task. */
  get experiment() {
    const { all, current } = this;
    const index = current ? all.indexOf(current) : all.length;
    const next = all.slice(index).find(cell => hasTag(cell, "experiment") || hasTag(cell, "needs-experiment"));
    const first = all.slice(0, index).findLastIndex(cell => hasTag(cell, "experiment"));
    return next && hasTag(next, "needs-experiment") && first >= 0 ? all.slice(first, index) : [];
  }

  /** Whether that experiment has ended with its kernel. */
  get isExperimentLost() {
    return this.experiment.some(cell => this.finished[cell.model.id].isLost);
  }

  /** Note that the kernel is gone, in the file too: a page that is reloaded later finds only the new kernel. */
  loseExperiment() {
    const start = this.experiment.find(cell => startsExperiment(cell) && this.finished[cell.model.id].action === "run");
    if (start) this.finish(start, { ...this.finished[start.model.id], isLost: true });
  }

  /** Whether an update has changed the steps below the finished ones, and none has been finished since. */
  get isUpdated() {
    return Boolean(this.#notebook.model.getMetadata(UPDATED_KEY));
  }

  /** Whether the chapter is done. A case study may follow its last check, and is optional. */
  get isAtEnd() {
    const { all } = this;
    const end = all.findLast(cell => /^%check$/m.test(originalOf(cell).source)) ?? all.at(-1);
    return end !== undefined && this.isFinished(end);
  }

  /** Whether the trainee has done more than open the chapter. */
  get isBegun() {
    return this.latestOfTrainee !== undefined;
  }

  /** @param {Cell} cell */
  isFinished(cell) {
    return originalOf(cell)?.id in this.finished;
  }

  /** @param {Cell} cell */
  unfinishedAbove(cell) {
    const cells = this.#notebook.widgets;
    return cells.slice(0, cells.indexOf(cell)).filter(other => isStep(other) && !this.isFinished(other));
  }

  /** @param {Cell} step */
  solutionOf(step) {
    const cells = this.#notebook.widgets;
    const next = cells.slice(cells.indexOf(step) + 1).find(cell => isStep(cell) || hasTag(cell, "solution"));
    return next && hasTag(step, "task") && !isStep(next) ? next : undefined;
  }

  /** @param {Cell} solution */
  taskOf(solution) {
    return this.all.find(cell => hasTag(cell, "task") && this.solutionOf(cell) === solution);
  }

  /**
   * @param {Cell} cell
   * @param {Ending} ending
   */
  finish(cell, ending) {
    if (!this.isFinished(cell)) this.#notebook.model.deleteMetadata(UPDATED_KEY);
    this.replace({ ...this.finished, [cell.model.id]: ending });
  }

  /** @param {Cell[]} cells */
  reopen(cells) {
    const ids = cells.map(cell => cell.model.id);
    this.replace(Object.fromEntries(Object.entries(this.finished).filter(([id]) => !ids.includes(id))));
  }

  /** @param {Record<string, Ending>} finished */
  replace(finished) {
    this.finished = finished;
    const { model } = this.#notebook;
    if (this.isBegun && this.labState) model.setMetadata(LAB_KEY, this.labState);
    else model.deleteMetadata(LAB_KEY);
    if (this.isBegun) model.setMetadata(METADATA_KEY, finished);
    else model.deleteMetadata(METADATA_KEY);
  }
}
