"use strict";
// plotly.js is large: it is loaded when the first chart comes near, and each chart is drawn when it does.
// A plain figure has no picture for paper, so it is drawn on load. Where this script is inline, plotly.js is too.
(() => {
  const script = document.currentScript;
  const colours = JSON.parse(script.dataset.colours ?? "{}");
  const drawn = new Set();
  let library = script.src ? null : window.Plotly;

  function plotly() {
    library ??= new Promise((done, failed) => {
      const tag = document.createElement("script");
      tag.nonce = script.nonce;
      tag.src = new URL("plotly.min.js", script.src).href;
      tag.onload = () => done(window.Plotly);
      tag.onerror = failed;
      document.head.append(tag);
    });
    return library;
  }

  function figure(chart) {
    const text = chart.querySelector("script").textContent;
    const mine = colours[document.documentElement.dataset.theme] ?? {};
    return JSON.parse(text, (_, value) => (typeof value === "string" && mine[value]) || value);
  }

  async function draw(chart) {
    const library = await plotly();
    drawn.add(chart);
    const { data, layout = {}, config } = figure(chart); // only now: the theme may have changed meanwhile
    if (matchMedia("(any-pointer: coarse)").matches) {
      layout.dragmode = false; // a swipe scrolls the page
    }
    const place = chart.querySelector(".drawn");
    if (layout.width > place.clientWidth) {
      delete layout.width;
    }
    if (place.clientWidth < 640) { // a legend at the side would leave no room for the plot
      const below = { orientation: "h", x: 0, xanchor: "left", y: 0, yanchor: "bottom", yref: "container" };
      layout.legend = { ...layout.legend, ...below };
      layout.margin = { r: 20, ...layout.margin };
    }
    await library.react(place, data, layout, { ...config, responsive: true });
    if (chart.matches(".plain:not(.live)")) {
      const picture = new Image();
      picture.alt = "";
      picture.src = await library.toImage(figure(chart), { format: "svg" });
      chart.querySelector(".still").replaceChildren(picture);
    }
    chart.classList.add("live");
  }

  const near = new IntersectionObserver((entries) => {
    for (const entry of entries.filter((one) => one.isIntersecting)) {
      near.unobserve(entry.target);
      draw(entry.target.closest("figure.chart"));
    }
  }, { rootMargin: "600px" });
  if (script.src) {
    document.querySelectorAll("figure.chart:not(.plain) .drawn").forEach((place) => near.observe(place));
  }
  addEventListener("load", () => document.querySelectorAll("figure.chart.plain").forEach(draw));
  addEventListener("workshop-theme", () => drawn.forEach(draw));
})();
