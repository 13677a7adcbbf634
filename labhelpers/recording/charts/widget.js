// Draws the figure of a ChartWidget (widget.py) with plotly.js, which a page loads once.

// After a drawing, the chart rests this many times as long as it took. A slow browser would otherwise do nothing else.
const REST_FACTOR = 3;

function library(model) {
  const address = () => URL.createObjectURL(new Blob([model.get("library")], { type: "text/javascript" }));
  const failed = (error) => { globalThis.workshopPlotly = undefined; throw error; };
  globalThis.workshopPlotly ??= import(address()).then(() => globalThis.Plotly, failed);
  return globalThis.workshopPlotly;
}

export default {
  async render({ model, el }) {
    const drawing = await model.widget_manager.get_model(model.get("drawing_id"));
    const Plotly = await library(model);
    const plot = el.appendChild(document.createElement("div"));
    el.classList.add("workshop-chart");
    let isDrawing = false, tried = null;

    async function draw() {
      if (isDrawing) return;
      isDrawing = true;
      // A chart in a hidden tab has no width. It is drawn when it gets one.
      while (el.clientWidth && tried !== drawing.get("figure").number) {
        const colours = model.get("colours")[document.body.dataset.jpThemeLight === "false" ? "dark" : "light"];
        const recoloured = (_, value) => (typeof value === "string" && colours[value]) || value;
        const { number, data, layout } = JSON.parse(JSON.stringify(drawing.get("figure")), recoloured);
        // A busy kernel learns the size late. Until then the figure is stretched.
        const height = model.get("fills") ? Math.max(el.clientHeight, layout.height) : layout.height;
        const size = { autosize: false, width: el.clientWidth, height, dragmode: false };
        const begin = performance.now();
        tried = number;
        try {
          await Plotly.react(plot, data, { ...layout, ...size }, { displayModeBar: false });
        } catch (error) {
          console.error(error);
        }
        if (el.clientWidth) drawing.set("size", [el.clientWidth, el.clientHeight]);
        drawing.set("drawn", number);
        drawing.save_changes();
        await new Promise(resolve => setTimeout(resolve, REST_FACTOR * (performance.now() - begin)));
      }
      isDrawing = false;
    }

    const redraw = () => { tried = null; draw(); };
    const fitting = new ResizeObserver(() => requestAnimationFrame(redraw)), theme = new MutationObserver(redraw);
    drawing.on("change:figure", draw);
    draw();
    fitting.observe(el);
    theme.observe(document.body, { attributeFilter: ["data-jp-theme-light"] });
    return () => { drawing.off("change:figure", draw); fitting.disconnect(); theme.disconnect(); Plotly.purge(plot); };
  },
};
