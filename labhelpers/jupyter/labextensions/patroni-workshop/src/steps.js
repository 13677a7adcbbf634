// The steps of a chapter, and which of them are finished. generator.py sets the tags.
//
// A step is a code cell of the course. A task is one step, its card: the exercise and the solution belong to it.

export const METADATA_KEY = "workshop_steps"; // as in server_extension.py
const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

/**
 * @param {Cell} cell
 * @param {string} tag
 */
export const hasTag = (cell, tag) => cell.model.getMetadata("tags")?.includes(tag) ?? false;
/**
 * JupyterLab gives a UUID to a cell that the trainee adds or pastes; the generator never does.
 * @param {Cell} cell
 */
export const isOwn = cell => UUID.test(cell.model.id);
/** @param {Cell} cell */
export const isAutomatic = cell => hasTag(cell, "automatic") && !isOwn(cell);
/** @param {Cell} cell */
export const isQuestion = cell => hasTag(cell, "task") || hasTag(cell, "predict");
/** @param {Cell} cell */
export const buttonLabel = cell => cell.model.getMetadata("button");
/** @param {Cell} cell */
export const runsByItself = cell => isAutomatic(cell) && !buttonLabel(cell);
/** @param {Cell} cell */
export const needsTrainee = cell => !runsByItself(cell) || isQuestion(cell);
/** @param {Cell} cell */
export const isStep = cell =>
  cell.model.type === "code" && !isOwn(cell) && !hasTag(cell, "exercise") && !hasTag(cell, "solution");

export class Steps {
  #notebook;
  /** How each finished step ended, by the cell's ID: its `action`, and a prediction's `answer`. */
  finished;

  /** @param {Notebook} notebook */
  constructor(notebook) {
    this.#notebook = notebook;
    this.finished = notebook.model.getMetadata(METADATA_KEY) ?? {};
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

  /** Whether the trainee has done more than open the chapter. */
  get isBegun() {
    return this.latestOfTrainee !== undefined;
  }

  /** @param {Cell} cell */
  isFinished(cell) {
    return cell.model.id in this.finished;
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
    if (this.isBegun) this.#notebook.model.setMetadata(METADATA_KEY, finished);
    else this.#notebook.model.deleteMetadata(METADATA_KEY);
  }
}
