// A line above a notebook that stays in sight while the notebook scrolls.

/**
 * Return a function that shows a text and a control above a notebook, or hides them if there is no text.
 * @param {ImportShared} importShared
 * @param {string} className
 * @param {(panel: NotebookPanel) => HTMLElement} createControl
 * @returns {Promise<(panel: NotebookPanel, text: string) => HTMLElement>}
 */
export async function createBanner(importShared, className, createControl) {
  const { Widget } = await importShared("@lumino/widgets");
  const banners = new WeakMap();

  return (panel, text) => {
    if (!banners.has(panel)) {
      const banner = new Widget();
      banner.node.classList.add("workshop-banner", className);
      banner.node.append(document.createElement("span"), createControl(panel));
      panel.contentHeader.addWidget(banner);
      banners.set(panel, banner);
    }
    const banner = banners.get(panel);
    const [label, control] = banner.node.children;
    label.textContent = text;
    banner.setHidden(!text);
    return control;
  };
}
