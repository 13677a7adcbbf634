"use strict";
// Words in any order, the beginnings of words, with or without accents; a heading counts more than a text.
// A pasted log line has a time and names that no page has, so it is found by its longest phrase that a page has.
(() => {
  // The index's address comes from the same element as the nonce: an output named "body" would replace document.body.
  const script = document.currentScript;
  const words = JSON.parse(document.body.dataset.words);
  const box = document.querySelector("search");
  const field = box.querySelector("input");
  const count = box.querySelector(".count");
  const results = box.querySelector(".results");
  const contents = document.querySelector(".contents");
  const MOST = 30;
  const AROUND = 70; // characters shown on each side of what was found
  const SHORTEST_PHRASE = 10; // characters
  let index = null;

  // One character stays one character, so that a place in the folded text is the same place in the text.
  const plain = (text) => [...text].map((c) => (c.length === 1 ? c : "□")).join("");
  const fold = (text) => [...plain(text)].map((c) => c.normalize("NFD")[0].toLowerCase()[0]).join("");

  function load() {
    index ??= new Promise((done, failed) => {
      const tag = document.createElement("script");
      tag.nonce = script.nonce;
      tag.src = script.dataset.index;
      tag.onload = () => done(window.bookIndex.map((entry) => ({
        ...entry,
        text: plain(entry.text),
        title: plain(entry.title),
        foldedTitle: fold(entry.title),
        foldedText: fold(entry.text),
      })));
      tag.onerror = failed;
      document.head.append(tag);
    });
    return index;
  }

  const escaped = (word) => word.replace(/[.*+?^${}()|[\]\\]/g, "\\$&");
  // In a phrase, a space stands for any punctuation.
  const beginning = (word) =>
    new RegExp(`(?<![\\p{L}\\p{N}])${escaped(word).replaceAll(" ", "[^\\p{L}\\p{N}]+")}`, "gu");

  const anyOf = (asked) => new RegExp(asked.map((word) => beginning(word).source).join("|"), "gu");

  function longestPhrase(entries, parts) {
    const occurs = (pattern) => entries.some((entry) => entry.foldedText.search(pattern) >= 0);
    let longest = "";
    parts.forEach((first, position) => {
      let phrase = first;
      for (const part of parts.slice(position + 1)) {
        phrase += ` ${part}`;
        if (phrase.length > longest.length) {
          if (!occurs(beginning(phrase))) {
            break;
          }
          longest = phrase;
        }
      }
    });
    return longest.length >= SHORTEST_PHRASE ? longest : "";
  }

  function score(entry, asked) {
    let sum = 0;
    for (const word of asked) {
      const inTitle = (entry.foldedTitle.match(beginning(word)) || []).length;
      const inText = (entry.foldedText.match(beginning(word)) || []).length;
      if (!inTitle && !inText) {
        return 0;
      }
      sum += 20 * inTitle + Math.min(inText, 8);
    }
    return sum;
  }

  // The text from one place to another, with what was asked for marked.
  function marked(text, folded, asked, from = 0, to = text.length) {
    const line = document.createElement("span");
    let done = from;
    line.append(from ? "… " : "");
    for (const hit of folded.slice(from, to).matchAll(anyOf(asked))) {
      const mark = document.createElement("mark");
      const at = from + hit.index;
      mark.textContent = text.slice(at, at + hit[0].length);
      line.append(text.slice(done, at), mark);
      done = at + hit[0].length;
    }
    line.append(text.slice(done, to), to < text.length ? " …" : "");
    return line;
  }

  function snippet(entry, asked) {
    const found = asked.map((word) => entry.foldedText.search(beginning(word))).filter((at) => at >= 0);
    const middle = found.length ? Math.min(...found) : 0;
    const from = Math.max(0, middle - AROUND);
    return marked(entry.text, entry.foldedText, asked, from, Math.min(entry.text.length, middle + 2 * AROUND));
  }

  function result(entry, asked) {
    const item = document.createElement("li");
    const link = document.createElement("a");
    const title = document.createElement("strong");
    const chapter = document.createElement("small");
    link.href = `${entry.page}?${new URLSearchParams(asked.map((word) => ["find", word]))}#${entry.anchor}`;
    title.append(marked(entry.title, entry.foldedTitle, asked));
    chapter.textContent = entry.chapter;
    link.append(chapter, title, snippet(entry, asked));
    item.append(link);
    return item;
  }

  function ranked(entries, asked) {
    const found = entries.map((entry) => [score(entry, asked), entry]).filter(([points]) => points);
    return found.sort((one, other) => other[0] - one[0]).map(([, entry]) => [entry, asked]);
  }

  async function search() {
    const typed = field.value;
    const asked = fold(typed).split(/[^\p{L}\p{N}_.%-]+/u).filter(Boolean);
    const entries = asked.length ? await load() : [];
    if (typed !== field.value) {
      return; // more was typed meanwhile
    }
    const parts = fold(typed).match(/[\p{L}\p{N}]+/gu) ?? [];
    const phrase = longestPhrase(entries, parts);
    const byWords = ranked(entries, asked);
    const usesPhrase = phrase && (phrase === parts.join(" ") || !byWords.length);
    const byPhrase = usesPhrase ? ranked(entries, [phrase]) : [];
    const found = [...byPhrase, ...byWords.filter(([entry]) => !byPhrase.some(([other]) => other === entry))];
    results.replaceChildren(...found.slice(0, MOST).map(([entry, terms]) => result(entry, terms)));
    count.textContent = asked.length ? ([words.none, words.one][found.length] ?? `${found.length} ${words.found}`) : "";
    contents.hidden = asked.length > 0;
  }

  // Mark the first hit in the section that a result has led to, open the folds around it, and scroll to it.
  function showHit(asked, section) {
    const walker = document.createTreeWalker(section.closest("main"), NodeFilter.SHOW_TEXT);
    const nodes = [];
    for (walker.currentNode = section; walker.nextNode(); ) {
      const parent = walker.currentNode.parentElement;
      const isSearched = parent.closest(".prose, .listing, legend, .outputs table, .chart > .title, figcaption");
      if (isSearched && !parent.closest("button, .place, .folded")) {
        nodes.push(walker.currentNode);
      }
    }
    const text = nodes.map((node) => node.data).join("").replace(/[\ud800-\udfff]/g, "□");
    const hit = anyOf(asked).exec(fold(text));
    if (!hit) {
      return;
    }
    let offset = hit.index;
    while (offset >= nodes[0].length) {
      offset -= nodes.shift().length;
    }
    const range = new Range();
    const mark = document.createElement("mark");
    range.setStart(nodes[0], offset);
    range.setEnd(nodes[0], Math.min(offset + hit[0].length, nodes[0].length));
    range.surroundContents(mark);
    for (let closed; (closed = mark.closest("details:not([open])")); ) {
      closed.open = true;
    }
    mark.closest(".tall")?.nextElementSibling.click();
    mark.scrollIntoView({ block: "center", behavior: "instant" });
  }

  addEventListener("load", () => {
    const asked = new URLSearchParams(location.search).getAll("find").filter(Boolean);
    const section = document.querySelector("main :target");
    if (asked.length && section) {
      showHit(asked, section);
      history.replaceState(null, "", location.pathname + location.hash); // so the next result loads the page again
    }
  });
  box.hidden = false;
  field.addEventListener("focus", load, { once: true });
  field.addEventListener("input", search);
  addEventListener("keydown", (event) => {
    const typing = event.target.closest("input, textarea");
    if (event.key === "/" && !typing && !event.ctrlKey && !event.metaKey) {
      event.preventDefault();
      field.focus();
    } else if (event.key === "Escape" && event.target === field) {
      field.value = "";
      search();
    }
  });
})();
