// Gives each chapter a flow (flow.js) and its view, and passes Shift+Enter and "Run All" through that flow.
//
// This replaces JupyterLab's cell executor, which package.json disables. Other notebooks run as usual.

import { Flow } from "./flow.js";
import { FlowView } from "./flow_view.js";
import { buttonLabel, hasTag, isAutomatic, isQuestion, isStep } from "./steps.js";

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
  const { Dialog, showDialog } = await importShared("@jupyterlab/apputils");
  const { CodeCell } = await importShared("@jupyterlab/cells");
  const { PageConfig } = await importShared("@jupyterlab/coreutils");
  const { INotebookCellExecutor, NotebookActions, runCell } = await importShared("@jupyterlab/notebook");
  const { Widget } = await importShared("@lumino/widgets");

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
    #panel;
    #texts;
    #flow;
    #view;
    /**
     * The cells that one command of JupyterLab is handing over, one by one but without a pause.
     * @type {{requests: RunOptions[], index: number, result: Promise<boolean>} | null}
     */
    #command = null;
    #queued = new Set();

    /**
     * @param {NotebookPanel} panel
     * @param {Texts} texts
     */
    constructor(panel, texts) {
      const notebook = panel.content;
      this.#panel = panel;
      this.#texts = texts;
      this.#flow = new Flow(panel, CodeCell.execute);
      this.#view = new FlowView(notebook, this.#flow, texts, () => this.#startAgain());
      panel.toolbar.insertAfter("cellType", "workshop-switch", new Widget({ node: this.#view.createSwitch() }));
      notebook.activeCellChanged.connect(() => this.#onSelected());
      NotebookActions.outputCleared.connect((_, { cell }) => {
        if (cell === this.#flow.open) void this.#flow.request(cell, "run");
      }, panel);
      this.#revealLinkTargets();
      void shown(panel).then(() => {
        void this.#flow.start();
        panel.model.cells.changed.connect(() => void this.#flow.enqueue(), panel); // the current step may be deleted
      });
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
      const hasButton = cell === flow.failed || (buttonLabel(cell) && !flow.steps.isFinished(cell));
      const offersPreparation = cell.node.querySelector(".workshop-prepare"); // preparation.js runs it again
      if (isAutomatic(cell) && !hasButton && !offersPreparation && !this.#view.showsAll) return true;
      if (this.#queued.has(cell) || cell === flow.running?.cell) return true;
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

    /** JupyterLab has no signal for a link that leads into a notebook. */
    #revealLinkTargets() {
      const notebook = this.#panel.content;
      const setFragment = notebook.setFragment.bind(notebook);
      notebook.setFragment = fragment => {
        const index = notebook.widgets.findIndex(cell => fragment === `#cell-id=${cell.model.id}`);
        if (fragment && index < 0) this.#view.reveal(Infinity);
        else if (index >= 0 && this.#view.isConcealed(notebook.widgets[index])) this.#view.reveal(index);
        return setFragment(fragment);
      };
    }

    async #startAgain() {
      const { startAgain, startAgainText, cancel } = this.#texts;
      if (!(await confirm(startAgain, startAgainText, cancel, startAgain))) return;
      const { content: notebook, sessionContext: session } = this.#panel;
      if (!session.hasNoKernel) await session.restartKernel();
      await this.#flow.enqueue(() => {
        this.#flow.reopen(this.#flow.steps.all);
        notebook.activeCellIndex = 0;
        NotebookActions.clearAllOutputs(notebook);
        this.#view.reveal(0);
        notebook.outerNode.scrollTo(0, 0);
      });
    }
  }

  /** @param {App} app */
  function activate(app) {
    const texts = JSON.parse(PageConfig.getOption("workshopTexts"));
    const chapters = new WeakMap();

    /** @param {NotebookPanel} panel */
    async function adopt(panel) {
      await panel.context.ready;
      const { model } = panel;
      // A notebook that papermill has executed is a report. A second view of a chapter must not run it twice.
      if (model.getMetadata("papermill") || chapters.has(model) || !panel.content.widgets.some(isAutomatic)) return;
      chapters.set(model, { panel, chapter: new Chapter(panel, texts[model.getMetadata("workshop").language]) });
      panel.disposed.connect(() => chapters.delete(model));
    }

    // The notebook tracker requires this plugin, so this plugin cannot require the tracker.
    /** @type {(panel: NotebookPanel) => undefined} */
    const createNew = panel => void adopt(panel);
    app.docRegistry.addWidgetExtension("Notebook", { createNew });
    return {
      /** @param {RunOptions} options */
      runCell(options) {
        const { panel, chapter } = chapters.get(options.notebook) ?? {};
        return panel?.content.widgets.includes(options.cell) ? chapter.runCell(options) : runCell(options);
      },
    };
  }

  return { id: "patroni-workshop:automatic-cells", autoStart: true, provides: INotebookCellExecutor, activate };
}
