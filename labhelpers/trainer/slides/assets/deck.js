/* global Reveal, RevealNotes */
// A table or a command's output that is too long continues on copies of its slide. Only a browser knows its fonts.
const rowsOf = slide => [...slide.querySelectorAll(".table > table > tbody > tr, .terminal > span")];

function removeRows(rows) {
  for (const row of rows) {
    const table = row.closest("table");
    row.remove();
    if (table && !table.querySelector("td")) table.remove();
  }
}

function paginate(slide) {
  const box = slide.querySelector(".page > :is(.table, .terminal)");
  const excess = () => Math.max(box.scrollHeight / box.clientHeight, box.scrollWidth / box.clientWidth);
  slide.style.display = "block";
  if (excess() > 1) box.classList.add("dense");
  const rows = rowsOf(slide), bottom = box.getBoundingClientRect().bottom;
  let end = rows.findIndex((row, index) => index && row.getBoundingClientRect().bottom > bottom + 1);
  // The next part of a wide table begins on the next slide, rather than being torn.
  if (end > 0) end = rows.findIndex(row => row.parentNode === rows[end].parentNode) || end;
  const next = end > 0 && slide.cloneNode(true);
  if (next) {
    removeRows(rows.slice(end));
    removeRows(rowsOf(next).slice(0, end));
    slide.after(next);
  }
  const zoom = 1 / excess(); // below 1 if a single row is too large
  if (zoom < 1) for (const part of box.children) part.style.zoom = zoom;
  slide.style.display = "";
  return [slide, ...(next ? paginate(next) : [])];
}

for (const slide of document.querySelectorAll(".slides > section:has(> .page > :is(.table, .terminal))")) {
  const slides = paginate(slide);
  if (slides.length === 1) continue;
  slides.forEach((part, index) => part.querySelector("footer")?.append(` (${index + 1}/${slides.length})`));
}
Reveal.initialize({
  width: 1280, height: 720, margin: 0, center: false, hash: true, transition: "none", plugins: [RevealNotes],
  pdfSeparateFragments: false,
});
// A presenter's remote control sends only keys, so the key that leaves the last slide opens the next deck.
// Its address is in a <link>, which an output cannot contain.
addEventListener("keydown", event => {
  const next = document.querySelector("link[rel=next]");
  const isForward = [" ", "ArrowRight", "PageDown"].includes(event.key) && !event.shiftKey;
  if (next && isForward && Reveal.isLastSlide()) location.assign(next.href);
}, { capture: true });
