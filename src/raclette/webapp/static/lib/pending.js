// What every page shows of an act until its outcome is known. A `title` names the act as a sentence's subject.
import { dismissNote } from "./attempts.js";
import { banner } from "./components.js";
import { fill, h } from "./dom.js";
import { discard, sendAgain, settle } from "./outbox.js";
import { dateTime, t } from "./texts.js";

/**
 * @import {Outgoing} from "./outbox.js"
 * @typedef {object} Act
 * @property {Outgoing} record
 * @property {string} title
 * @property {() => unknown} [send] Sends a held record after all.
 * @property {() => unknown} [discard] Drops a held record.
 * @property {() => unknown} [cancel] Stops a record that is held or on its way.
 */

const FIRST_PAUSE_MS = 150;
const PAUSE_MAX_MS = 2000;
const KEEP_OPEN = t(
  "Keep this page open. If the connection is lost or the page reloads, it keeps trying for five minutes, and then asks you. It never sends twice.",
);

/** @type {(act: Act) => boolean} */
const asksToFill = ({ record, cancel }) => Boolean(cancel && record.isBehindGap && !record.fillsGap);

/** @param {Act} act */
function sentenceOf(act) {
  const { state, consent, replacesUnseen } = act.record;
  const { title } = act;
  if (asksToFill(act)) {
    return t(
      "{title} waits behind an earlier transaction that the chain has lost. Cancel fills that gap with empty payments, which releases every waiting transaction of this account: they may then go through.",
      { title },
    );
  }
  if (state === "cancelling") {
    return t(
      "{title} is being cancelled. It may have reached the node, so it can still go through: wait before you pay in another way. On a chain with fees, cancelling costs one.",
      { title },
    );
  }
  if (state !== "held") return t("{title} is on its way", { title });
  if (replacesUnseen) {
    return t(
      "{title} would replace one that was cast meanwhile, perhaps on another device. Do you still want to send it?",
      { title },
    );
  }
  if (!consent) return t("{title} did not reach the chain. Do you still want to send it?", { title });
  const date = dateTime(consent.device);
  return t("{title} did not reach the chain on {date}. Do you still want to send it?", { title, date });
}

/**
 * Return the buttons that the record's state allows, or false.
 * @param {Act} act
 */
export function choicesOf(act) {
  const { state = "waiting", hash } = act.record;
  /** @type {(label: string, onclick?: () => unknown) => unknown} */
  const button = (label, onclick) => onclick && h("button.link", { onclick, "data-key": `${label} ${hash}` }, label);
  const cancel = button(t("Cancel"), act.cancel);
  if (state !== "held") return (state === "waiting" || asksToFill(act)) && cancel;
  return h(".stack.tight", button(t("Send now"), act.send), button(t("Discard"), act.discard), cancel);
}

/** @param {Act} act */
const isStopped = act => ["held", "cancelling"].includes(act.record.state ?? "") || asksToFill(act);

/**
 * Return an act's state as a banner, to stand beside other content.
 * @param {Act} act
 */
export const pendingBanner = act => banner(isStopped(act) ? "warn" : "info", sentenceOf(act), choicesOf(act));

/**
 * Return the banner of an act that was confirmed, but not signed. `more` is a sentence on the consequence.
 * @param {import("./attempts.js").Note} note
 * @param {string} title
 */
export function unsentBanner(note, title, more = "", date = dateTime(note.time)) {
  const advice = t("You confirmed it on {date}. Repeat it if you still want it.", { date });
  const attributes = { type: "button", onclick: () => dismissNote(note), "data-key": note.id };
  const text = [h("b", t("{title} has not been sent.", { title })), " ", advice, more && ` ${more}`];
  return banner("bad", text, h("button.link", attributes, t("Dismiss")));
}

/**
 * Return an act's state as the content of a page or sheet; without an act, only that the page is working.
 * @param {Act} [act]
 */
export function pendingScreen(act) {
  if (act && isStopped(act)) return h(".stack", banner("warn", sentenceOf(act)), choicesOf(act));
  return h(
    ".stack.tight.centre.outcome",
    h(".spinner"),
    h("small", t("Working…")),
    act && [h("h2", sentenceOf(act)), h("p.muted", KEEP_OPEN), choicesOf(act)],
  );
}

/** A panel that takes the place of an element. The element keeps its input, and offers no control meanwhile. */
export class Cover {
  #panel = h(".stack", { role: "status", tabindex: -1 });
  /** @type {HTMLElement | null} */
  #focused = null;

  /** @param {HTMLElement} covered The last child of its parent. */
  constructor(covered) {
    this.covered = covered;
  }

  /** @param {unknown[]} children */
  show(...children) {
    fill(this.#panel, children);
    if (this.covered.hidden) return;
    this.#focused = /** @type {HTMLElement | null} */ (document.activeElement);
    this.covered.hidden = true;
    this.covered.parentNode?.append(this.#panel);
    this.#panel.focus();
  }

  lift() {
    if (!this.covered.hidden) return;
    this.#panel.remove();
    this.covered.hidden = false;
    const heading = this.covered.querySelector(".outcome h2") ?? this.covered.querySelector("h1");
    /** @type {HTMLElement | null} */ (this.covered.contains(this.#focused) ? this.#focused : heading)?.focus();
  }
}

/**
 * Drop a held record and throw, unless another tab has sent it meanwhile.
 * @param {Outgoing} record
 */
async function discardHeld(record) {
  const found = await settle(record);
  if (found.state !== "held") return found;
  if (discard(record)) throw new Error(t("It was discarded."));
  throw new Error(t("It was discarded. An earlier attempt may still arrive: check this page again later."));
}

/**
 * Send a stored record, and `draw` each of its states until it `isDone`. For pages that do nothing else meanwhile.
 * Throws if it fails or is stopped; the error has the record's `reason` and `block`.
 * @param {Outgoing} stored
 * @param {{title: string, draw: (act?: Act) => void, isDone: (record: Outgoing) => unknown}} page
 */
export async function awaitOutcome(stored, { title, draw, isDone }) {
  let record = stored;
  /** @type {typeof settle | null} The user's decision, which the next round carries out. */
  let decision = null;
  /** @param {typeof settle} step */
  const decide = step => () => {
    decision = step;
    draw();
  };
  const choices = { send: decide(held => sendAgain(held).catch(() => held)), discard: decide(discardHeld) };
  for (let pause = 0; ; pause = Math.min(1.5 * pause || FIRST_PAUSE_MS, PAUSE_MAX_MS)) {
    if (!decision) draw({ record, title, ...choices });
    if (pause) await new Promise(done => setTimeout(done, pause));
    const step = decision ?? settle;
    decision = null;
    record = await step(record);
    const { state, problem, reason, block } = record;
    if (state === "failed") throw Object.assign(new Error(problem), { reason, block });
    if (state === "cancelled") throw new Error(t("Another tab has stopped sending it."));
    if (isDone(record)) return;
  }
}
