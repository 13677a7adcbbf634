(function () {
  const box = document.getElementById("FIGURE_ID");
  function draw() {
    if (!box || !window.Plotly || box.dataset.drawn) return;
    box.dataset.drawn = "1";
    const figure = JSON.parse(box.querySelector("script[type='application/json']").textContent);
    box.querySelector(".still").style.display = "none";
    window.Plotly.newPlot(box.querySelector(".drawn"), figure.data, figure.layout, figure.config);
  }
  draw();
  window.addEventListener("load", draw);
})();
