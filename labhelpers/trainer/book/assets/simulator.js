// The simulator: reads the controls, finds the answer in the table or asks Patroni, and draws it.
(() => {
  const one = (selector) => document.querySelector(`.simulator ${selector}`);
  const form = one("form");
  const { members, etcd_members, colours, incidents, first_fault, presets } = JSON.parse(form.dataset.controls);
  const words = JSON.parse(form.dataset.words);
  const language = document.documentElement.lang;
  const TAGS = { "": {}, nofailover: { nofailover: true }, nosync: { nosync: true }, priority: { failover_priority: 2 } };
  const [LEFT, ROW, BEFORE_SECONDS] = [100, 32, 5];
  const spelled = (values) => String(Object.entries(values).sort());
  const presetMenu = one(".presets select");
  let fault = first_fault;
  let worker, drawnSketch;
  let number = 0;

  function settings() {
    const found = {};
    for (const field of form.querySelectorAll(".settings [name]")) {
      const value = { number: field.valueAsNumber, checkbox: field.checked }[field.type] ?? field.value;
      if (value) found[field.name] = value;
    }
    return found;
  }

  function ask() {
    if (!form.reportValidity()) return;
    number += 1;
    for (const button of form.querySelectorAll(".faults button")) button.setAttribute("aria-pressed", button.value === fault);
    one(".what").textContent = `${incidents[fault].title} · ${incidents[fault].text}`;
    presetMenu.selectedIndex = presets.findIndex((preset) => spelled(preset) === spelled(settings()));
    const tags = Object.fromEntries(members.map((name) => [name, TAGS[form.elements[name]?.value ?? ""]]));
    const row = window.simulated.find((each) => each.fault === fault && spelled(each.settings) === spelled(settings()));
    worker?.postMessage({ number });
    if (row && Object.values(tags).every((each) => each === TAGS[""])) show(row);
    else simulate({ tags, etcd_members, settings: settings(), fault: incidents[fault].fault });
  }

  function simulate(question) {
    one(".other").open = true;
    if (!form.dataset.worker) return say(words.without_pyodide);
    if (!("Suspending" in WebAssembly)) return say(words.old_browser);
    if (location.protocol === "file:") return say(words.from_folder);
    say(words.simulating);
    worker ??= new Worker(form.dataset.worker, { type: "module" });
    worker.onerror = () => {
      worker = undefined;
      say(words.not_loaded);
    };
    worker.onmessage = ({ data }) => data.number === number && (data.error ? say(data.error) : show(data.sketch));
    worker.postMessage({ number, language, question });
  }

  function say(sentence) {
    one(".said").textContent = sentence;
    one(".run").hidden = true;
  }

  function show(sketch) {
    one(".said").textContent = sketch.said;
    one(".basis").textContent = `${sketch.basis} · ${sketch.used}`;
    one("pre").textContent = sketch.lines
      .map(([at, member, text, source]) => `${at.toFixed(1).padStart(5)} s  ${member}  ${source.padEnd(10)}  ${text}`)
      .join("\n");
    one(".run").hidden = false;
    draw((drawnSketch = sketch));
  }

  function draw({ seconds, states, keys, writes, runs }) {
    const svg = one("svg");
    const fullWidth = one(".drawing").clientWidth;
    const end = Math.max(seconds, ...runs);
    const x = (at) => LEFT + ((fullWidth - LEFT - 20) * Math.max(at + BEFORE_SECONDS, 0)) / (end + BEFORE_SECONDS);
    const colour = (member) => colours[members.indexOf(member)];
    let y = -ROW;

    function add(name, attributes, text = "") {
      const element = svg.appendChild(document.createElementNS(svg.namespaceURI, name));
      for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, value);
      element.textContent = text;
    }
    function row(title) {
      y += ROW;
      add("text", { x: LEFT - 10, y: y + 20, "text-anchor": "end" }, title);
    }
    // Each of the changes, [at, words, colour, opacity], lasts until the next that has other words.
    function lane(title, changes) {
      row(title);
      const kept = changes.filter((change, place) => change[1] !== changes[place - 1]?.[1]);
      kept.forEach(([at, text, fill, opacity], place) => {
        const left = place ? x(at) : LEFT;
        const width = x(kept[place + 1]?.[0] ?? seconds) - left;
        add("rect", { x: left, y: y + 3, width, height: ROW - 6, fill: fill ?? "grey", opacity });
        const label = [text, text.split(" · ").pop()].find((option) => width > 6.5 * option.length + 3);
        if (label) add("text", { x: left + 4, y: y + 20 }, label);
      });
    }

    svg.replaceChildren();
    lane(words.key, keys.map(([at, holder]) => [at, holder ?? words.nobody, colour(holder), holder ? 0.5 : 0.1]));
    const statesOf = (member) => states.filter((state) => state[1] === member);
    for (const member of members) {
      lane(member, statesOf(member).map(([at, , role, timeline]) =>
        role ? [at, `${words[role]} · TL ${timeline}`, colour(member), role === "primary" ? 0.5 : 0.17]
          : [at, words.silent, "grey", 0.1]));
    }
    row(words.lag);
    const most = Math.max(10_000, ...states.map((state) => state[4]));
    add("text", { x: LEFT + 5, y: y + 14, class: "soft" }, `${Math.round(most / 1000).toLocaleString(language)} kB`);
    for (const member of members) {
      const steps = statesOf(member).map(([at, , , , lag]) => `H${x(at)}V${y + ROW - 3 - ((ROW - 6) * lag) / most}`);
      add("path", { d: `M${LEFT} ${y + ROW - 3}${steps.join("")}H${x(seconds)}`, fill: "none", stroke: colour(member) });
    }
    row(words.commits);
    members.forEach((member, place) => {
      for (const [from, to] of writes[member]) {
        add("rect", { x: x(from), y: y + 5 + 8 * place, width: x(to) - x(from), height: 7, fill: colour(member) });
      }
    });
    if (runs.length) row(words.runs);
    for (const at of runs) add("path", { d: `M${x(at)} ${y + 7}v${ROW - 14}`, stroke: "currentColor" });
    y += ROW;
    add("path", { d: `M${x(0)} 0V${y}`, stroke: "currentColor", "stroke-dasharray": "3 3" });
    for (let at = 0; at <= end; at += 5 * Math.ceil((12 * end) / (fullWidth - LEFT))) {
      add("text", { x: x(at), y: y + 16, "text-anchor": "middle", class: "soft" }, `${at} s`);
    }
    svg.setAttribute("viewBox", `0 0 ${fullWidth} ${y + 24}`);
  }

  function fill(values) {
    for (const field of form.querySelectorAll("[name]")) {
      if (field.type === "checkbox") field.checked = values.has(field.name);
      else field.value = values.get(field.name) ?? field.defaultValue ?? "";
    }
  }

  function askAndLink() {
    history.replaceState(null, "", `?${new URLSearchParams([["fault", fault], ...new FormData(form)])}#simulator`);
    ask();
  }

  form.addEventListener("change", ({ target }) => {
    if (target === presetMenu) fill(new URLSearchParams(presets[presetMenu.selectedIndex]));
    askAndLink();
  });
  form.addEventListener("click", ({ target }) => {
    if (!target.matches(".faults button")) return;
    fault = target.value;
    askAndLink();
    one(".answer").scrollIntoView({ block: "nearest" });
  });
  addEventListener("resize", () => one(".run").hidden || draw(drawnSketch));
  if (location.protocol === "file:" && form.dataset.worker) {
    // On Windows, the path of a file's URL has a slash before the drive.
    const folder = decodeURIComponent(new URL("..", location).pathname).replace(/^\/(?=\w:)/, "");
    one(".serve pre").append(` -d '${folder.replaceAll("'", "'\\''")}'`);
    one(".serve").hidden = false;
  }
  const query = new URLSearchParams(location.search);
  fill(query);
  if (Object.hasOwn(incidents, query.get("fault"))) fault = query.get("fault");
  ask();
})();
