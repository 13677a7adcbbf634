// The types that the JSDoc comments name. Only TypeScript reads this file (tests/browser/extension/test_linters.py).

type App = import("@jupyterlab/application").JupyterFrontEnd;
type AppPlugin = import("@jupyterlab/application").JupyterFrontEndPlugin<unknown>;
type Shell = import("@jupyterlab/application").ILabShell;
type Cell = import("@jupyterlab/cells").Cell;
type CellModel = import("@jupyterlab/cells").ICellModel;
type CodeCell = import("@jupyterlab/cells").CodeCell;
type Notebook = import("@jupyterlab/notebook").Notebook;
type NotebookModel = import("@jupyterlab/notebook").INotebookModel;
type NotebookPanel = import("@jupyterlab/notebook").NotebookPanel;
type NotebookTracker = import("@jupyterlab/notebook").INotebookTracker;
type RunOptions = import("@jupyterlab/notebook").INotebookCellExecutor.IRunCellOptions;
type Widget = import("@lumino/widgets").Widget;
type DockPanel = import("@lumino/widgets").DockPanel;

interface SharedPackages {
  "@jupyterlab/application": typeof import("@jupyterlab/application");
  "@jupyterlab/apputils": typeof import("@jupyterlab/apputils");
  "@jupyterlab/cells": typeof import("@jupyterlab/cells");
  "@jupyterlab/codemirror": typeof import("@jupyterlab/codemirror");
  "@jupyterlab/coreutils": typeof import("@jupyterlab/coreutils");
  "@jupyterlab/docregistry": typeof import("@jupyterlab/docregistry");
  "@jupyterlab/notebook": typeof import("@jupyterlab/notebook");
  "@jupyterlab/services": typeof import("@jupyterlab/services");
  "@lumino/widgets": typeof import("@lumino/widgets");
}

type ImportShared = <Name extends keyof SharedPackages>(name: Name) => Promise<SharedPackages[Name]>;

/** `TEXTS` of labhelpers/jupyter/flow.py, in one language. */
type Texts = Record<string, string>;

/** How a step ended: an `Action` of labhelpers/jupyter/flow.py, and the index of a prediction's answer.
 * `isLost`: the step began an experiment, which has ended with its kernel. */
type Ending = { action: "run" | "continue" | "solve" | "skip"; answer?: number; isLost?: boolean };

/** A cell in nbformat's JSON, with its text in one string. */
type CellJson = { id: string; cell_type: string; source: string; metadata: Record<string, any>; attachments?: any };

type NotebookJson = { cells: CellJson[]; metadata: { workshop: Record<string, string> } };

interface Window {
  _JUPYTERLAB?: Record<string, object>;
}
