// Gives each chapter a flow (flow.js) and its view, and passes Shift+Enter and "Run All" through that flow.
//
// This replaces JupyterLab's cell executor, which package.json disables. Other notebooks run as usual, and so
// does one that differs from the chapter it claims to be (reference.js).

import { createBanner } from "./banner.js";
import { Flow } from "./flow.js";
import { FlowView } from "./flow_view.js";
import { createReader } from "./no_lab.js";
import { PREPARE } from "./preparation.js";
import { Reference, isUnedited, save } from "./reference.js";
import { createClient } from "./server.js";
import { buttonLabel, hasTag, isAutomatic, isOwn, isQuestion, isStep } from "./steps.js";

/**
 * Wait while a kernel is connecting. A restart during its first connection can leave the notebook without replies.
 * @param {NotebookPanel["sessionContext"]} context
 */
function kernelConnection(context) {
  return new Promise(resolve => {
    const check = () => {
      if (context.session?.kernel?.connectionStatus === "connecting") return;
      context.connectionStatusChanged.disconnect(check);
      resolve(undefined);
    };
    context.connectionStatusChanged.connect(check);
    check();
  });
}

/**
 * Resolve once a widget is on the screen. A chapter in a background tab must not start.
 * @param {Widget} widget
 * @returns {Promise<void>}
 */
function shown(widget) {
  return new Promise(resolve => {
    const observer = new ResizeObserver(() => {
      if (!widget.isVisible) return;
      observer.disconnect();
      resolve();
    });
    observer.observe(widget.node);
  });
}

/**
 * @param {ImportShared} importShared
 * @returns {Promise<AppPlugin>}
 */
export async function createPlugin(importShared) {
  const { Dialog, showDialog, showErrorMessage } = await importShared("@jupyterlab/apputils");
  const { CodeCell } = await importShared("@jupyterlab/cells");
  const { PageConfig, PathExt } = await importShared("@jupyterlab/coreutils");
  const { INotebookCellExecutor, NotebookActions, runCell } = await importShared("@jupyterlab/notebook");
  const { Widget } = await importShared("@lumino/widgets");
  const requestReference = await createClient(importShared, "reference");
  const requestLabState = await createClient(importShared, "lab-state");
  const openForReading = await createReader(importShared);
  const showBanner = await createBanner(importShared, "workshop-warning", () => document.createElement("div"));

  /**
   * @param {string} title
   * @param {string} body
   * @param {string} cancel
   * @param {string} accept
   */
  async function confirm(title, body, cancel, accept) {
    const buttons = [Dialog.cancelButton({ label: cancel }), Dialog.warnButton({ label: accept })];
    return (await showDialog({ title, body, buttons, defaultButton: 0 })).button.accept;
  }

  class Chapter {
    #app;
    #panel;
    #reference;
    #texts;
    #flow;
    #view;
    /**
     * The cells that one command of JupyterLab is handing over, one by one but without a pause.
     * @type {{requests: RunOptions[], index: number, result: Promise<boolean>} | null}
     */
    #command = null;
    #queued = new Set();
    #warning = "";
    /** Whether the notebook has all the chapter's cells. */
    isRecognised;

    /**
     * @param {App} app
     * @param {NotebookPanel} panel
     * @param {Reference} reference
     * @param {Texts} texts
     */
    constructor(app, panel, reference, texts) {
      const notebook = panel.content;
      this.#app = app;
      this.#panel = panel;
      this.#texts = texts;
      this.#reference = reference;
      this.isRecognised = reference.recognise();
      const readLabState = () => requestLabState("GET", { chapter: reference.chapter.chapter });
      this.#flow = new Flow(panel, CodeCell.execute, readLabState);
      this.#flow.addEventListener("changed", () => this.#drawWarning());
      this.#view = new FlowView(notebook, this.#flow, texts, () => this.#startAgain());
      panel.toolbar.insertAfter("cellType", "workshop-switch", new Widget({ node: this.#view.createSwitch() }));
      notebook.activeCellChanged.connect(() => this.#onSelected());
      NotebookActions.outputCleared.connect((_, { cell }) => {
        if (cell === this.#flow.open) void this.#flow.request(cell, "run");
      }, panel);
      this.#drawWarning();
      this.#watchCells(shown(panel).then(() => this.#flow.start()));
    }

    /**
     * Recognise the chapter again after each change, which may also come from a reload of the file.
     * @param {Promise<void>} started
     */
    #watchCells(started) {
      const panel = this.#panel;
      const fingerprint = () => panel.content.widgets.map(cell => `${isOwn(cell)} ${isUnedited(cell)}`).join();
      let isScheduled = false;
      let drawn = fingerprint();
      const update = () => {
        isScheduled = false;
        if (panel.isDisposed) return;
        const previous = fingerprint();
        this.isRecognised = this.#reference.recognise();
        if (previous !== fingerprint()) void started.then(() => this.#flow.enqueue());
        else if (drawn === fingerprint()) return; // only an output has changed
        drawn = fingerprint();
        this.#view.draw();
        this.#drawWarning();
      };
      panel.model.contentChanged.connect(() => {
        if (!isScheduled) queueMicrotask(update); // JupyterLab changes cells in several steps
        isScheduled = true;
      }, panel);
    }

    #drawWarning() {
      const { damaged, updated, labReplaced, startAgain, continueAnyway } = this.#texts;
      const difference = this.#reference.isOutdated ? updated : damaged;
      const text = !this.isRecognised ? difference : this.#flow.isLabReplaced ? labReplaced : "";
      if (text === this.#warning) return;
      this.#warning = text;
      /** @type {(textContent: string, onclick: () => void) => HTMLElement} */
      const button = (textContent, onclick) => Object.assign(document.createElement("button"), { textContent, onclick });
      const buttons = [button(startAgain, () => this.#startAgain())];
      if (this.isRecognised) buttons.push(button(continueAnyway, () => this.#flow.acceptLab()));
      showBanner(this.#panel, text).replaceChildren(...(text ? buttons : []));
    }

    /**
     * Take over a cell that JupyterLab wants to run.
     * @param {RunOptions} options
     */
    runCell(options) {
      this.#command ??= {
        requests: [],
        index: this.#panel.content.activeCellIndex,
        result: Promise.resolve().then(() => {
          const requests = this.#command.requests.filter(({ cell }) => cell.model.type === "code");
          this.#command = null;
          if (requests.length === 0) return true;
          return requests.length === 1 ? this.#runOne(requests[0]) : this.#runMany(requests);
        }),
      };
      this.#command.requests.push(options);
      return options.cell.model.type === "code" ? this.#command.result : runCell(options);
    }

    /** @param {RunOptions} options */
    async #runOne(options) {
      const cell = /** @type {CodeCell} */ (options.cell);
      const flow = this.#flow;
      const hasButton = [flow.failed, flow.held].includes(cell) || (buttonLabel(cell) && !flow.steps.isFinished(cell));
      // preparation.js runs the first step again. Below another one, that class can only come from the file.
      const offersPreparation = cell === flow.steps.all[0] && cell.node.querySelector(".workshop-prepare");
      if (isAutomatic(cell) && !hasButton && !offersPreparation && !this.#view.showsAll) return true;
      // The offer appears before its cell ends, and that run will not see the preparation.
      if (!offersPreparation && (this.#queued.has(cell) || cell === flow.running?.cell)) return true;
      this.#queued.add(cell);
      cell.model.executionState = "running";
      try {
        return await flow.enqueue(async () => {
          if (!(await this.#reach(cell))) return false;
          const hasSucceeded = await this.#run(options);
          this.#view.follow(cell);
          return hasSucceeded;
        });
      } finally {
        this.#queued.delete(cell);
        if (!cell.isDisposed) cell.model.executionState = "idle";
      }
    }

    /**
     * Ask before a cell skips steps, and return whether to run it.
     * @param {Cell} cell
     */
    async #reach(cell) {
      const { steps } = this.#flow;
      const step = isStep(cell) ? cell : steps.taskOf(cell);
      if (!isOwn(cell) && cell !== steps.all[0] && !(await this.#flow.checkLab())) return false;
      if (!step || steps.isFinished(step) || step === steps.current) return true;
      const { aheadTitle, aheadText, goToStep, aheadAccept } = this.#texts;
      const isAccepted = await confirm(aheadTitle, aheadText, goToStep, aheadAccept);
      if (isAccepted) await this.#flow.skipTo(step);
      else this.#view.goToCurrentStep();
      return isAccepted;
    }

    /** @param {RunOptions} options */
    async #run(options) {
      const { cell } = options;
      if (isStep(cell) || this.#flow.steps.taskOf(cell)) return this.#flow.run(cell);
      return runCell(options).catch(error => {
        if (error.message.startsWith("KernelReplyNotOK")) return false; // the cell shows its error
        throw error;
      });
    }

    /** @param {RunOptions[]} requests */
    async #runMany(requests) {
      const flow = this.#flow;
      const cells = requests.map(({ cell }) => cell);
      const { runAllTitle, runAllText, cancel, runAllAccept } = this.#texts;
      const mustAsk = cells.some(cell => isQuestion(cell) || hasTag(cell, "solution") || buttonLabel(cell));
      if (mustAsk && !(await confirm(runAllTitle, runAllText, cancel, runAllAccept))) return false;
      let isFollowing = true;
      for (const type of ["wheel", "pointerdown"]) {
        this.#panel.content.node.addEventListener(type, () => (isFollowing = false), { once: true, passive: true });
      }
      return flow.enqueue(async () => {
        if (!(await this.#reach(cells.find(isStep) ?? cells[0]))) return false;
        const { finished } = flow.steps;
        flow.reopen(cells.filter(isStep));
        for (const options of requests) {
          const { cell } = options;
          const result = hasTag(cell, "predict") ? flow.settle(cell, finished[cell.model.id]) : this.#run(options);
          if (isFollowing) cell.node.scrollIntoView({ block: "center" });
          if (!(await result)) return false;
        }
        return true;
      });
    }

    /** Shift+Enter selects the next cell, even a hidden one, and "Run All" the last. JupyterLab then scrolls there. */
    #onSelected() {
      const notebook = this.#panel.content;
      if (this.#command) {
        const { requests, index } = this.#command;
        notebook.activeCellIndex = requests.length > 1 ? index : this.#view.nextIndex(index);
      } else if (notebook.activeCell && this.#view.isConcealed(notebook.activeCell)) {
        this.#view.reveal(notebook.activeCellIndex); // from the table of contents, or a search
      }
    }

    /** @param {string} fragment The target of a link that leads into the chapter. */
    revealTarget(fragment) {
      const cells = this.#panel.content.widgets;
      const index = cells.findIndex(cell => fragment === `#cell-id=${cell.model.id}`);
      if (fragment && index < 0) this.#view.reveal(Infinity);
      else if (index >= 0 && this.#view.isConcealed(cells[index])) this.#view.reveal(index);
    }

    /** Return the trainee's choice: whether to start again, and whether to reset the lab too. */
    async #askToStartAgain() {
      const { startAgain, startAgainText, copyText, labText, resetLab, cancel } = this.#texts;
      const { id: labState } = await requestLabState("GET", { chapter: this.#reference.chapter.chapter });
      const body = [startAgainText, copyText, labState && labText].filter(Boolean).join(" ");
      const labels = labState ? [startAgain, resetLab] : [startAgain];
      const buttons = [Dialog.cancelButton({ label: cancel }), ...labels.map(label => Dialog.warnButton({ label }))];
      const { button } = await showDialog({ title: startAgain, body, buttons, defaultButton: 0 });
      return { isAccepted: button.accept, resetsLab: button.label === resetLab };
    }

    /** Keep the notebook with its outputs beside the chapter. Jupyter names the copy. */
    async #keepCopy() {
      const { context } = this.#panel;
      const isSaved = await save(context);
      await this.#app.serviceManager.contents.copy(context.path, PathExt.dirname(context.path));
      return isSaved;
    }

    async #startAgain() {
      const { startAgain } = this.#texts;
      const { isAccepted, resetsLab } = await this.#askToStartAgain();
      if (!isAccepted) return;
      const { content: notebook, sessionContext: session } = this.#panel;
      await kernelConnection(session);
      if (!session.hasNoKernel) await session.restartKernel();
      await this.#flow.enqueue(async () => {
        try {
          const { chapter } = this.#reference.chapter;
          if (resetsLab && !(await this.#app.commands.execute(PREPARE, { chapter, confirmed: "yes" }))) return;
          await this.#reference.restore(requestReference, () => this.#keepCopy());
        } catch (error) {
          return showErrorMessage(startAgain, /** @type {Error} */ (error));
        }
        this.isRecognised = this.#reference.recognise();
        this.#flow.reopen(this.#flow.steps.all);
        this.#flow.open = null;
        notebook.activeCellIndex = 0;
        this.#view.reveal(0);
        notebook.outerNode.scrollTo(0, 0);
      });
      await this.#flow.enqueue(); // the kernel is not set up while the chapter is damaged or its lab replaced
    }
  }

  /** @param {App} app */
  function activate(app) {
    const texts = JSON.parse(PageConfig.getOption("workshopTexts"));
    const chapters = new WeakMap();
    /** The notebooks that wait for the server's reference. */
    const pending = new WeakSet();

    /** @param {NotebookPanel} panel */
    async function adopt(panel) {
      const { model } = panel;
      const { chapter, language, edition } = model.getMetadata("workshop");
      const claim = { chapter: `${chapter}`, language: `${language}`, edition: `${edition}` };
      const { notebook } = await requestReference("GET", claim);
      if (!notebook || panel.isDisposed) return;
      const reference = new Reference(model, notebook);
      const reader = await openForReading(app, panel, reference);
      if (panel.isDisposed) return;
      chapters.set(model, { panel, chapter: reader ?? new Chapter(app, panel, reference, texts[claim.language]) });
      panel.disposed.connect(() => chapters.delete(model));
    }

    /** @param {NotebookPanel} panel */
    async function inspect(panel) {
      await panel.context.ready;
      const { model } = panel;
      // A notebook that papermill has executed is a report. A second view of a chapter must not run it twice.
      if (!model?.getMetadata("workshop") || model.getMetadata("papermill")) return;
      if (chapters.has(model) || pending.has(model)) return;
      panel.content.addClass("workshop-loading"); // its answers are not concealed yet
      pending.add(model);
      await adopt(panel).catch(error => {
        void showErrorMessage(panel.title.label, error);
      });
      pending.delete(model);
      panel.content.removeClass("workshop-loading");
    }

    /**
     * @param {RunOptions} options
     * @returns {Promise<boolean>}
     */
    function execute(options) {
      if (pending.has(options.notebook)) return Promise.resolve(false); // no cell is on the screen yet
      const { panel, chapter } = chapters.get(options.notebook) ?? {};
      const isInChapter = chapter?.isRecognised && panel.content.widgets.includes(options.cell);
      return isInChapter ? chapter.runCell(options) : runCell(options);
    }

    // The notebook tracker requires this plugin, so this plugin cannot require the tracker.
    /** @type {(panel: NotebookPanel) => undefined} */
    const createNew = panel => {
      const inspected = inspect(panel);
      // JupyterLab has no signal for a link that leads into a notebook. One that opens it arrives before the reference.
      const setFragment = panel.content.setFragment.bind(panel.content);
      panel.content.setFragment = async fragment => {
        await inspected;
        if (panel.isDisposed) return;
        const entry = chapters.get(panel.model);
        if (entry?.panel === panel) entry.chapter.revealTarget(fragment);
        return setFragment(fragment);
      };
    };
    app.docRegistry.addWidgetExtension("Notebook", { createNew });
    return { runCell: execute };
  }

  return { id: "patroni-workshop:automatic-cells", autoStart: true, provides: INotebookCellExecutor, activate };
}
