// Recognises a chapter by comparing a notebook with the server's reference (labhelpers/jupyter/reference.py).
//
// Invariant: a cell is the course's only while its notebook has every cell of one chapter, in order, with the same
// type, tags and text. Single cells would not do: without the button above it, a step would run on opening. Only
// the text of a visible command may differ, and cells may be added. Nothing else in the file is believed.

/** @type {WeakMap<CellModel, CellJson>} */
const originals = new WeakMap();

/**
 * Return a cell as the course has it; undefined if it is not the course's.
 * @param {Cell} cell
 */
export const originalOf = cell => originals.get(cell.model);

/**
 * Whether a cell is the course's and still has the course's text. No other cell is hidden, or run by a button.
 * @param {Cell} cell
 */
export const isUnedited = cell => !cell.isDisposed && cell.model.sharedModel.source === originalOf(cell)?.source;

/**
 * Save a notebook, and return a function that says whether nothing has been typed since the save began.
 * The flag `dirty` cannot tell: JupyterLab clears it when a save ends, whatever was typed meanwhile.
 * @param {NotebookPanel["context"]} context
 */
export async function save(context) {
  const texts = () => JSON.stringify(context.model.sharedModel.cells.map(cell => cell.source));
  const savedTexts = texts();
  await context.save();
  return () => {
    if (context.isDisposed) return false;
    if (texts() === savedTexts) return true;
    context.model.dirty = true;
    return false;
  };
}

/** @param {CellJson} cell */
const isLocked = ({ metadata }) => metadata.editable === false && metadata.deletable === false;

/**
 * @param {CellModel} cell
 * @param {CellJson} original
 */
const matches = (cell, original) =>
  cell.id === original.id &&
  cell.type === original.cell_type &&
  (!isLocked(original) || cell.sharedModel.source === original.source) &&
  JSON.stringify(cell.getMetadata("tags")) === JSON.stringify(original.metadata.tags);

/**
 * Lock a cell as the course does. A copy of a course's cell has its locks too, but is the trainee's.
 * @param {CellModel} cell
 */
function copyLocks(cell) {
  for (const key of ["deletable", "editable"]) {
    const mustLock = originals.get(cell)?.metadata[key] === false;
    if (mustLock === (cell.getMetadata(key) === false)) continue;
    if (mustLock) cell.setMetadata(key, false);
    else cell.deleteMetadata(key);
  }
}

export class Reference {
  #model;
  /** @type {Map<string, CellJson>} */
  #cells;
  /** @type {Record<string, string>} The chapter's number, language and so on. */
  chapter;

  /**
   * @param {NotebookModel} model
   * @param {NotebookJson} notebook The server's answer.
   */
  constructor(model, notebook) {
    this.#model = model;
    this.#load(notebook);
  }

  /** @param {NotebookJson} notebook */
  #load({ cells, metadata }) {
    this.#cells = new Map(cells.map(cell => [cell.id, cell]));
    this.chapter = metadata.workshop;
  }

  /** Whether the notebook says that it has other commands or tasks. The server has updated it if it could keep the progress. */
  get isOutdated() {
    return this.#model.getMetadata("workshop")?.version !== this.chapter.version;
  }

  /** Compare the notebook with the reference, update `originalOf`, and return whether it is the chapter. */
  recognise() {
    const cells = [...this.#model.cells];
    const claimants = cells.filter(cell => this.#cells.has(cell.id));
    const isChapter =
      !this.isOutdated &&
      claimants.length === this.#cells.size &&
      [...this.#cells.values()].every((original, index) => matches(claimants[index], original));
    for (const cell of cells) originals.set(cell, isChapter ? this.#cells.get(cell.id) : undefined);
    if (isChapter) cells.forEach(copyLocks);
    return isChapter;
  }

  /**
   * Put the course's cells back, without outputs, around the trainee's work (labhelpers/course/authoring/updates.py).
   * @param {(method: string, claim: Record<string, string>, cells: object) => Promise<any>} request
   * @param {() => Promise<() => boolean>} keepCopy Its result says whether the copy still has all that was typed.
   */
  async restore(request, keepCopy) {
    const { sharedModel } = this.#model;
    const version = this.isOutdated ? "" : this.chapter.version;
    let answer, isCopyCurrent;
    do {
      isCopyCurrent = await keepCopy();
      const present = sharedModel.cells.map(cell => cell.toJSON());
      answer = await request("POST", { ...this.chapter, version }, present);
    } while (!isCopyCurrent() && !this.#model.isDisposed);
    const { notebook, cells } = answer;
    this.#load(notebook);
    sharedModel.transact(() => {
      sharedModel.deleteCellRange(0, sharedModel.cells.length);
      sharedModel.insertCells(0, cells);
    });
    this.#model.setMetadata("workshop", this.chapter);
    sharedModel.clearUndoHistory();
  }
}
