// The film's inspector: one replica's events, each with its effects, the state after it, and the pending timers.
// `film/inspection.py` writes the data. Its strings are inserted only as text, never as HTML.

/** @typedef {[path: number, value: number][]} Changes Indexes into `texts`; the value -1 removes a row. */
/** @typedef {[number, number, number[], Changes | null, Changes, number]} EncodedStep */
/** @typedef {{time: number, event: string, effects: string[], state: Changes | null, timers: Changes, remark: string}} Step */
/** @typedef {{value?: string, before?: string, since: number}} Row */

const LISTED_MAX = 200;

/** @param {string} name */
const part = name => /** @type {HTMLInputElement} */ (document.getElementById(`inspector-${name}`));

/** @type {{texts: string[], replicas: {name: string, lies: boolean, steps: EncodedStep[]}[], opening: number[], broke: string}} */
const data = JSON.parse(part("data").textContent ?? "");
const { texts } = data;
const replicas = data.replicas.map(replica => ({ ...replica, steps: replica.steps.map(decode) }));
let [chosen, position] = data.opening;

/**
 * @param {EncodedStep} encoded
 * @returns {Step}
 */
function decode([time, event, effects, state, timers, remark]) {
  return { time, event: texts[event], effects: effects.map(each => texts[each]), state, timers, remark: texts[remark] };
}

/**
 * @param {string} tag
 * @param {(string | Node)[]} children
 */
function element(tag, ...children) {
  const made = document.createElement(tag);
  made.append(...children);
  return made;
}

/** @param {Step} step */
const timeOf = step => `${(step.time / 1e6).toFixed(4)} s`;

/** Returns the positions of the steps that pass both filters. */
function matching() {
  const wanted = part("search").value.trim().toLowerCase();
  const skipsIdle = part("busy").checked;
  return replicas[chosen].steps.flatMap((step, number) => {
    const changes = (step.state ?? []).flat().map(each => texts[each] ?? "");
    if (skipsIdle && step.state?.length === 0) return [];
    return [step.event, ...step.effects, ...changes].some(text => text.toLowerCase().includes(wanted)) ? [number] : [];
  });
}

/**
 * Returns the rows after the current step, with those that it has removed.
 * @param {"state" | "timers"} kind
 */
function rowsOf(kind) {
  /** @type {Map<string, Row>} */
  const rows = new Map();
  replicas[chosen].steps.slice(0, position + 1).forEach((step, since) => {
    for (const [path, value] of step[kind] ?? []) {
      rows.set(texts[path], { value: texts[value], before: rows.get(texts[path])?.value, since });
    }
  });
  /** @param {[string, Row]} row */
  const rank = ([path, { since }]) => (since === position ? 0 : 2) + Number(/(^|\.)_/.test(path));
  return [...rows]
    .filter(([, row]) => row.value !== undefined || row.since === position)
    .sort((a, b) => rank(a) - rank(b) || a[0].localeCompare(b[0], "en", { numeric: true }));
}

/**
 * @param {number} number
 * @param {(string | Node)[]} label
 */
function linkTo(number, ...label) {
  const button = element("button", ...label);
  button.addEventListener("click", () => {
    show(number);
    // The button is gone now, and the arrow keys must go on working.
    part("step").focus({ preventScroll: true });
  });
  return button;
}

/** @param {[string, Row]} row */
function drawRow([path, { value, before, since }]) {
  const cell = element("dd");
  const line = element("div", element("dt", path), cell);
  if (since === position) {
    line.className = "changed";
    if (before !== undefined) cell.append(element("del", before), " → ");
    cell.append(element("ins", value ?? "(gone)"));
  } else {
    cell.append(value ?? "", " ", since ? linkTo(since, `since step ${since + 1}`) : "");
  }
  return line;
}

function drawList() {
  const { steps } = replicas[chosen];
  const found = matching();
  const first = Math.max(0, found.findLastIndex(number => number <= position) - LISTED_MAX / 2);
  const listed = found.slice(first, first + LISTED_MAX);
  const list = part("list");
  const items = listed.map(number => {
    const step = steps[number];
    const link = linkTo(number, element("span", `${number + 1} · ${timeOf(step)}`), " ", step.event);
    link.tabIndex = -1;
    if (number === position) link.setAttribute("aria-current", "step");
    return element("li", link);
  });
  list.replaceChildren(...items);
  list.scrollTop = (items[listed.findLastIndex(number => number <= position)]?.offsetTop ?? 0) - list.clientHeight / 2;
  const cut = listed.length < found.length ? `; the nearest ${listed.length} are listed` : "";
  part("count").textContent = `${found.length} of ${steps.length} steps match${cut}.`;
}

/** @param {number | undefined} number The step to show; without one, the current step stays. */
function show(number) {
  position = number ?? position;
  const { name, lies, steps } = replicas[chosen];
  const step = steps[position];
  const isCulprit = data.broke && chosen === data.opening[0] && position === data.opening[1];
  part("replica").value = String(chosen);
  part("liar").hidden = !lies;
  part("place").textContent = `Step ${position + 1} of ${steps.length}, at ${timeOf(step)}`;
  part("broke").textContent = isCulprit ? `The check “${data.broke}” failed here.` : "";
  part("event").textContent = `${name} ${step.event}`;
  part("effects").replaceChildren(...step.effects.map(effect => element("li", effect)));
  part("remark").textContent = step.remark;
  part("timers").replaceChildren(...rowsOf("timers").map(drawRow));
  part("no-timer").hidden = part("timers").hasChildNodes();
  part("state").replaceChildren(...(step.state ? rowsOf("state").map(drawRow) : []));
  drawList();
}

/** @type {Record<string, () => void>} */
const MOVES = {
  ArrowLeft: () => show(matching().findLast(number => number < position)),
  ArrowRight: () => show(matching().find(number => number > position)),
  Home: () => show(matching().at(0)),
  End: () => show(matching().at(-1)),
};

function chooseReplica() {
  const { time } = replicas[chosen].steps[position];
  chosen = Number(part("replica").value);
  const sameMoment = replicas[chosen].steps.findLastIndex(step => step.time <= time);
  show(Math.max(0, sameMoment));
}

/** @param {KeyboardEvent} event */
function press(event) {
  event.stopPropagation(); // the film listens to the same keys
  const isTyping = event.target === part("search") || event.target === part("replica");
  if (isTyping || event.ctrlKey || event.metaKey || event.altKey || !MOVES[event.key]) return;
  event.preventDefault();
  MOVES[event.key]();
  if (document.activeElement === document.body) part("step").focus({ preventScroll: true });
}

part("replica").append(
  ...replicas.map(({ name, lies }, number) => new Option(lies ? `${name} (Byzantine)` : name, String(number))),
);
part("replica").addEventListener("change", chooseReplica);
part("back").addEventListener("click", MOVES.ArrowLeft);
part("on").addEventListener("click", MOVES.ArrowRight);
part("opening").addEventListener("click", () => {
  [chosen, position] = data.opening;
  show(position);
});
part("search").addEventListener("input", drawList);
part("busy").addEventListener("change", drawList);
part("panel").addEventListener("keydown", press);
part("panel").hidden = false;
show(position);
if (document.body.classList.contains("finding")) part("step").focus({ preventScroll: true });
