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
  #cells;
  /** The chapter's number, language and so on. */
  chapter;

  /**
   * @param {NotebookModel} model
   * @param {{cells: CellJson[], metadata: {workshop: Record<string, string>}}} notebook The server's answer.
   */
  constructor(model, { cells, metadata }) {
    this.#model = model;
    this.#cells = new Map(cells.map(cell => [cell.id, { ...cell, source: [cell.source].flat().join("") }]));
    this.chapter = metadata.workshop;
  }

  /** Compare the notebook with the reference, update `originalOf`, and return whether it is the chapter. */
  recognise() {
    const cells = [...this.#model.cells];
    const claimants = cells.filter(cell => this.#cells.has(cell.id));
    const isChapter =
      claimants.length === this.#cells.size &&
      [...this.#cells.values()].every((original, index) => matches(claimants[index], original));
    for (const cell of cells) originals.set(cell, isChapter ? this.#cells.get(cell.id) : undefined);
    if (isChapter) cells.forEach(copyLocks);
    return isChapter;
  }

  /** Put the course's cells back, without outputs. The trainee's own cells stay, and so does what exercises contain. */
  restore() {
    const { sharedModel } = this.#model;
    /** @type {Map<string, CellJson[]>} Each of the course's cells, followed by the trainee's cells below it. */
    const groups = new Map([["", []]]);
    for (const [id, original] of this.#cells) groups.set(id, [structuredClone(original)]);
    let group = groups.get("");
    const present = /** @type {CellJson[]} */ (sharedModel.toJSON().cells);
    for (const { id, cell_type, source, metadata, attachments } of present) {
      const cell = { id, cell_type, source, metadata, attachments };
      if (this.#cells.has(id)) {
        group = groups.get(id);
        if (group[0].metadata.tags?.includes("exercise") && source.trim()) group[0].source = source;
      } else if (!isLocked(cell)) group.push(cell); // a locked one is from another chapter or version
    }
    sharedModel.transact(() => {
      sharedModel.deleteCellRange(0, sharedModel.cells.length);
      sharedModel.insertCells(0, [...groups.values()].flat());
    });
    this.#model.setMetadata("workshop", this.chapter);
    sharedModel.clearUndoHistory();
  }
}
