// What the node says of itself in `page_chain`: the banners above every page, the note of files, and the refusal to sign.
import { banner } from "./components.js";
import { fill, h } from "./dom.js";
import { t } from "./texts.js";

/** @typedef {{horizon?: {behind: boolean, note: string | null}, condition?: string | null, halted?: boolean}} Health */

const WATCH_MS = 3000;

const banners = h(".node-notices", { role: "status" });
document.body.prepend(banners);
/** @type {Health} */
let last = {};
let isGone = false;
let isWatching = false;

/** Return one banner for the lag and the condition, since the condition is often the cause of the lag. */
function healthBanner() {
  const { horizon, condition, halted } = last;
  if (halted && condition)
    return banner("bad", t("The chain has halted ({condition}). What you send waits until it resumes.", { condition }));
  const lag = horizon?.behind
    ? t("The node is behind. What you see may be old or missing, and you can send nothing until it has caught up.")
    : horizon?.note && t("The node may be behind. What you see may be old or missing.");
  const problem = condition && t("The node reports a problem to its operator ({condition}).", { condition });
  const text = [lag, problem].filter(Boolean).join(" ");
  return text ? banner(horizon?.behind ? "warn" : "info", text) : null;
}

function draw() {
  if (isGone) fill(banners, banner("bad", t("No connection to the node. This page keeps trying.")));
  else fill(banners, healthBanner());
}

/**
 * Show what an answer of `page_chain` says of the node, and return that answer.
 * @template {Health} T
 * @param {T} chain
 */
export function noteHealth(chain) {
  last = chain;
  isGone = false;
  draw();
  return chain;
}

/**
 * Throw if the node is known to be behind: nothing is signed from an old state.
 * @param {Health} chain An answer of `page_chain`; by default the last one.
 */
export function refuseIfBehind(chain = last) {
  if (chain.horizon?.behind)
    throw new Error(t("Nothing was signed, since the node is behind. Try again when it has caught up."));
}

/** Return whether a banner shows the node's last answer, which may be outdated by now. */
export const hasHealthBanner = () => Boolean(last.horizon?.note || last.condition);

/** Return what the node lacked at its last answer, in English as all of an exported file; "" if nothing. */
export const horizonNote = () => last.horizon?.note ?? "";

/**
 * Return the last row of an exported table, as in `store/spreadsheets.py`; none without a note.
 * @param {number} width The table's number of columns.
 */
export const noteRows = (width, note = horizonNote()) =>
  note ? [[`note: ${note}`, ...Array(width - 1).fill("")]] : [];

/**
 * Keep the banners current on screens that do not poll, until `stopWatching`.
 * @param {() => Promise<unknown>} chainInfo
 */
export function watchNode(chainInfo) {
  async function look() {
    if (!isWatching) return;
    try {
      if (!document.hidden) await chainInfo();
    } catch {
      isGone = isWatching;
      draw();
    }
    setTimeout(look, WATCH_MS);
  }
  isWatching = true;
  setTimeout(look, WATCH_MS);
}

/** End `watchNode`: the page now has its own poll, which reports a lost connection. */
export function stopWatching() {
  isWatching = false;
  isGone = false;
  draw();
}
