/* global Reveal, RevealNotes */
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
