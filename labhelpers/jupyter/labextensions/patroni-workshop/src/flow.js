// Runs the steps of a chapter in order, one at a time, and stops wherever the trainee has to act.
//
// Invariant: a visible cell, a cell with a button and a solution run only on the trainee's request. A new kernel gets
// only the cells tagged `setup` and the predictions' answers. The kernel's side is labhelpers/jupyter/flow.py.
//
// A file can claim any progress. So a step runs by itself only if this page or its kernel saw the step above it end.

import { isUnedited } from "./reference.js";
import { Steps, hasTag, isAutomatic, isQuestion, isStep, needsTrainee, runsByItself } from "./steps.js";

const REQUEST_MIME = "application/vnd.patroni-workshop.request+json";
const SUBMISSION_KEY = "workshop_submission";
const INCIDENT_POLL_MILLISECONDS = 2000;
const KERNEL_STEPS = "getattr(get_ipython(), 'workshop_steps', None)";

/**
 * Whether a kernel needs this cell. A visible one may have been edited, and then runs only on request.
 * @param {Cell} cell
 */
const setsUpKernel = cell => hasTag(cell, "setup") && isUnedited(cell);

export class Flow extends EventTarget {
  #panel;
  #executeCell;
  #readLabState;
  /** The IDs of the steps that only the file says are finished. */
  #unconfirmed;
  #queue = Promise.resolve();
  #isKernelReady = false;
  #hasStartPassed = false;
  steps;
  /**
   * The `cell` that runs or waits for the kernel, `since` when, and the `activity` that the kernel has reported.
   * @type {{cell: Cell, since: number, activity?: string} | null}
   */
  running = null;
  /**
   * The task or prediction whose card waits for the trainee.
   * @type {Cell | null}
   */
  open = null;
  /**
   * The step that has failed. It does not run again by itself.
   * @type {Cell | null}
   */
  failed = null;
  /**
   * The step at which the chapter was resumed in a new kernel.
   * @type {Cell | null}
   */
  resumedAt = null;
  /**
   * The step that is to undo an incident which has ended without it, for example with the kernel.
   * @type {Cell | null}
   */
  needlessUndo = null;
  /** Whether the lab was reset or replaced since the chapter began. No step runs until the trainee has decided. */
  isLabReplaced = false;

  /**
   * `executeCell` is JupyterLab's `CodeCell.execute`.
   * @param {NotebookPanel} panel
   * @param {typeof import("@jupyterlab/cells").CodeCell.execute} executeCell
   * @param {() => Promise<{id: string | null, has_incident: boolean}>} readLabState Asks the server.
   */
  constructor(panel, executeCell, readLabState) {
    super();
    this.#panel = panel;
    this.#executeCell = executeCell;
    this.#readLabState = readLabState;
    this.steps = new Steps(panel.content);
    this.#unconfirmed = new Set(Object.keys(this.steps.finished));
  }

  /** The current step, if it would run by itself but for the file's unconfirmed progress. A question only asks. */
  get held() {
    const { all, current } = this.steps;
    const isHeld = current && !needsTrainee(current) && this.#unconfirmed.has(all[all.indexOf(current) - 1]?.model.id);
    return isHeld ? current : undefined;
  }

  async start() {
    const session = this.#panel.sessionContext;
    void this.enqueue();
    const timer = setInterval(() => this.#checkIncident().catch(console.warn), INCIDENT_POLL_MILLISECONDS);
    this.#panel.disposed.connect(() => clearInterval(timer));
    await session.ready;
    session.iopubMessage.connect((_, message) => this.#onMessage(message), this.#panel);
    session.kernelChanged.connect(() => this.#onKernelLost(), this.#panel);
    session.statusChanged.connect((_, status) => status.endsWith("restarting") && this.#onKernelLost(), this.#panel);
  }

  /**
   * Run a job after the earlier ones, and then the automatic cells that are due. Return the job's result.
   * @param {() => boolean | void | Promise<boolean | void>} job
   * @returns {Promise<boolean>}
   */
  enqueue(job = () => true) {
    const result = this.#queue.then(async () => {
      if (this.#panel.isDisposed) return false;
      if (!this.#isKernelReady && this.steps.all.length && (await this.checkLab())) await this.#prepareKernel();
      return Boolean(await job());
    });
    this.#queue = result
      .then(() => this.#advance())
      .catch(error => {
        // JupyterLab cancels the requests to a kernel that restarts or is shut down.
        if (!error.message.startsWith("Canceled")) console.error(error);
        this.failed = this.steps.current;
      })
      .then(() => this.#stop());
    return result;
  }

  /**
   * Do what the trainee chose at the step where the notebook has stopped. A second click has no effect.
   * @param {Cell} cell
   * @param {Ending["action"]} action
   * @param {number} [answer]
   */
  request(cell, action, answer) {
    return this.enqueue(() => {
      if (cell !== this.steps.current && cell !== this.failed) return false;
      return action === "run" ? isUnedited(cell) && this.run(cell) : this.#end(cell, { action, answer });
    });
  }

  /** Within a job, return whether the lab is still the one on which the chapter began. */
  async checkLab() {
    const { all, labState } = this.steps;
    const hasStarted = all.length > 0 && this.steps.isFinished(all[0]);
    this.isLabReplaced = hasStarted && labState !== ((await this.#readLabState()).id);
    return !this.isLabReplaced;
  }

  /** Continue the chapter on a lab that was reset. */
  async acceptLab() {
    await this.enqueue(async () => {
      this.steps.labState = (await this.#readLabState()).id;
      this.steps.replace(this.steps.finished);
      this.isLabReplaced = false;
      this.open = null; // its card may have closed already
    });
    await this.enqueue();
  }

  /**
   * Run a step that the trainee has just skipped, and the automatic cells below it again.
   * @param {Cell} cell
   */
  runSkipped(cell) {
    void this.enqueue(() => {
      const { all, finished } = this.steps;
      if (finished[cell.model.id]?.action !== "skip") return false;
      this.reopen(all.slice(all.indexOf(cell)));
      return this.run(cell);
    });
  }

  /** Go back to the first step of an experiment that has ended with its kernel. Predictions keep their answers. */
  repeatExperiment() {
    return this.enqueue(() => {
      const { experiment, current, isExperimentLost } = this.steps;
      if (!isExperimentLost) return false;
      this.reopen([...experiment.filter(cell => !hasTag(cell, "predict")), current]);
      return isUnedited(experiment[0]) && this.run(experiment[0]);
    });
  }

  /**
   * Within a job, run a step or a solution. Return whether the notebook can go on.
   * @param {Cell} cell
   */
  async run(cell) {
    if (!isStep(cell)) return this.#end(this.steps.taskOf(cell), { action: "solve" });
    const isFirst = cell === this.steps.all[0];
    // The first step checks the lab itself, and waits while it is prepared.
    if ((!isFirst || this.steps.isBegun) && !(await this.checkLab())) return false;
    const isResumed = isFirst && (this.#hasStartPassed || this.steps.isFinished(cell));
    if (isQuestion(cell)) this.steps.reopen([cell]);
    // If the page misses the end of a cell that runs by itself, it runs the cell again to get its output.
    // A setup cell that is repeated on the file's word must not confirm that word.
    const { id } = cell.model;
    const finishes = runsByItself(cell) || this.#unconfirmed.has(id) ? {} : { [id]: { action: "run" } };
    const { status, ename } = await this.#execute(cell, { isResumed, finishes });
    // Another try cannot bring back a variable of an earlier kernel. The cell's output says so.
    const canGoOn = status === "ok" || (ename === "NameError" && !needsTrainee(cell));
    if (!canGoOn) {
      if (cell === this.steps.current) this.failed = cell;
    } else if (isQuestion(cell)) this.open = cell;
    else this.steps.finish(cell, { action: status === "ok" ? "run" : "skip" });
    return canGoOn;
  }

  /**
   * Within a job, close a prediction without asking it.
   * @param {Cell} cell
   * @param {Ending} ending
   */
  async settle(cell, ending = { action: "skip" }) {
    await this.#execute(cell, ending);
    this.steps.finish(cell, ending);
    return true;
  }

  /**
   * Within a job, skip the steps above a cell, except those that set up the kernel.
   * @param {Cell} cell
   */
  async skipTo(cell) {
    for (const step of this.steps.unfinishedAbove(cell)) {
      if (hasTag(step, "predict")) await this.settle(step);
      else if (step === this.open || hasTag(step, "setup")) await this.#end(step, { action: "skip" });
      else this.steps.finish(step, { action: "skip" });
    }
    this.failed = null;
  }

  /**
   * Forget that these steps were run.
   * @param {Cell[]} cells
   */
  reopen(cells) {
    this.steps.reopen(cells);
    for (const cell of cells) this.#unconfirmed.delete(cell.model.id);
    this.#hasStartPassed = false;
    if (cells.includes(this.open)) this.open = null;
    if (cells.includes(this.steps.all[0])) this.isLabReplaced = false;
    this.failed = this.resumedAt = null;
  }

  /**
   * @param {Cell} cell
   * @param {Ending} ending
   */
  async #end(cell, ending) {
    if (!(await this.checkLab())) return false;
    const solution = this.steps.solutionOf(cell);
    if (solution) {
      const { status } = await this.#execute(solution, { ...ending, finishes: { [cell.model.id]: ending } });
      if (status !== "ok" && ending.action === "solve") return false; // the card is still open
    } else if (setsUpKernel(cell)) {
      await this.#execute(cell, { isResumed: true }); // later cells need its imports
    }
    this.steps.finish(cell, ending);
    this.open = this.failed = null;
    this.#save();
    this.dispatchEvent(new CustomEvent("ended", { detail: solution ?? cell }));
    return true;
  }

  async #advance() {
    while (!this.#panel.isDisposed && this.#isKernelReady && !this.isLabReplaced) {
      const cell = this.steps.current;
      if (!cell || !runsByItself(cell) || [this.open, this.failed, this.held].includes(cell)) return;
      await this.run(cell);
    }
  }

  async #checkIncident() {
    const undo = this.steps.pendingUndo;
    const needlessUndo = undo && !(await this.#readLabState()).has_incident ? undo : null;
    if (needlessUndo === this.needlessUndo || this.#panel.isDisposed) return;
    if (needlessUndo && (undo === this.running?.cell || undo !== this.steps.pendingUndo)) return; // it was that step
    this.needlessUndo = needlessUndo;
    this.dispatchEvent(new Event("changed"));
  }

  #stop() {
    if (this.#panel.isDisposed) return;
    this.#setRunning(null);
    this.#save();
  }

  /** A card that has closed since the last autosave would come back from a reload as a broken widget. */
  #save() {
    const { context } = this.#panel;
    if (context.model.dirty && context.canSave) void context.save();
  }

  /**
   * @param {Cell} cell
   * @param {object} request
   * @returns {Promise<{status: string, ename?: string}>}
   */
  async #execute(cell, request) {
    if (this.#panel.sessionContext.hasNoKernel) throw new Error("Canceled: the notebook has no kernel");
    if (!isUnedited(cell) && (isAutomatic(cell) || !isStep(cell))) throw new Error("Canceled: the cell has changed");
    if (cell === this.failed) this.failed = null;
    this.#setRunning(cell);
    const confirmed = Object.entries(this.steps.finished).filter(([id]) => !this.#unconfirmed.has(id));
    const submission = cell.model.getMetadata(SUBMISSION_KEY);
    const workshop = { finished: Object.fromEntries(confirmed), finishes: {}, submission, ...request };
    const reply = await this.#executeCell(/** @type {CodeCell} */ (cell), this.#panel.sessionContext, { workshop });
    if (cell === this.steps.all[0] && !this.steps.isBegun) {
      this.steps.labState = (await this.#readLabState()).id;
      this.isLabReplaced = false;
    }
    this.running = null;
    return reply ? reply.content : { status: "ok" }; // an empty cell has no reply
  }

  /** @param {Cell} cell */
  #setRunning(cell) {
    this.running = cell ? { cell, since: Date.now() } : null;
    this.dispatchEvent(new Event("changed"));
  }

  /** Catch up with a kernel that went on without this page, or set up a new one. */
  async #prepareKernel() {
    const { steps } = this;
    this.open = this.failed = null;
    this.#setRunning(steps.current);
    const kernelSteps = await this.#askKernel();
    const [first] = steps.all;
    const lastFinished = steps.all.findLast(cell => steps.isFinished(cell))?.model.id;
    for (const id in kernelSteps) {
      if (!(steps.isUpdated && id === lastFinished)) this.#unconfirmed.delete(id); // the trainee starts a new step
    }
    if (kernelSteps && !steps.isBegun) steps.labState = (await this.#readLabState()).id; // the file has none yet
    steps.replace({ ...kernelSteps, ...steps.finished });
    if (!steps.isBegun) {
      // Its outputs were not saved. The trainee may have changed the lab for the first task, though.
      this.#hasStartPassed = steps.isFinished(first) && !this.#unconfirmed.has(first.model.id);
      this.#unconfirmed.clear();
      steps.replace({});
    } else if (!kernelSteps) {
      steps.loseExperiment();
      const nextOfTrainee = steps.all.find(cell => !steps.isFinished(cell) && needsTrainee(cell));
      this.resumedAt = steps.isAtEnd ? null : (this.held ?? nextOfTrainee);
      for (const cell of steps.all.filter(step => steps.isFinished(step))) {
        if (hasTag(cell, "predict")) await this.settle(cell, steps.finished[cell.model.id]);
        else if (setsUpKernel(cell) && !(await this.run(cell))) steps.reopen([cell]);
      }
      this.#hasStartPassed = true;
    }
    this.#isKernelReady = true;
  }

  /**
   * Return the steps that the kernel has seen finish, once it is idle; undefined if it is new.
   * @returns {Promise<Record<string, Ending> | undefined>}
   */
  async #askKernel() {
    const session = this.#panel.sessionContext;
    await session.ready;
    if (session.hasNoKernel) await session.startKernel();
    const request = { code: "", silent: true, user_expressions: { steps: KERNEL_STEPS } };
    /** @type {{content: any}} JupyterLab's types have the status "abort", and ipykernel sends "aborted". */
    const { content } = await session.session.kernel.requestExecute(request).done;
    // A cell that fails aborts the requests that wait behind it.
    return content.status === "aborted" ? this.#askKernel() : content.user_expressions.steps.data["application/json"];
  }

  /** @returns {void} */
  #onKernelLost() {
    if (this.#panel.isDisposed) return;
    this.#isKernelReady = false;
    this.open = null;
    if (this.#panel.sessionContext.session?.kernel) return void this.enqueue();
    this.failed = this.steps.current; // "Try again" starts a kernel
    this.#setRunning(null);
  }

  /** @param {{content: any, parent_header: {session?: string}}} message */
  #onMessage({ content, parent_header: cause }) {
    const request = content.data?.[REQUEST_MIME];
    if (!request) return;
    if ("activity" in request) {
      // The view draws it within a second, so a short activity does not flicker.
      if (this.running?.cell.model.id === request.cellId) this.running.activity = request.activity;
      return;
    }
    // Two browser tabs with the same notebook must not both run its solution.
    if (request.action === "solve" && cause.session !== this.#panel.sessionContext.session.kernel.clientId) return;
    const cell = this.steps.all.find(step => step.model.id === request.cellId);
    if (cell && request.submission) {
      cell.model.setMetadata(SUBMISSION_KEY, request.submission);
      this.#save();
    } else if (cell) void this.request(cell, request.action, request.answer);
  }
}
