// The pace at which open pages ask the node. A hall has a thousand voters' pages, and few of organiser and trustees.
import { banner } from "../lib/components.js";
import { chainSince } from "../lib/continuity.js";
import { fill, h } from "../lib/dom.js";
import { stopWatching } from "../lib/horizon.js";
import { Unreachable } from "../lib/rpc.js";
import { t } from "../lib/texts.js";

/** Milliseconds between polls of a page that runs the election, watches it, waits for nothing, or has voted. */
export const PACE = { working: 1000, watching: 3000, resting: 10_000, done: 30_000 };
const HIDDEN_FACTOR = 4;
// Pauses are shorter by up to this share, so that pages that were opened together drift apart.
const JITTER = 0.2;

/**
 * @typedef {{id: string, uuid: string, phase: string, attempt: number, fingerprint: string | null, result: unknown,
 *   height: number, ballots: number, voted: number, closes_at: number}} Status
 */

/** A number that rises whenever the chain has gone back. An answer is kept only within its epoch. */
export let epoch = 0;
/** @type {Status | undefined} */
let previous;
/** @type {import("../lib/continuity.js").Seen | null} */
let seen = null;

/** Return the chain, and begin a new epoch if it lacks the last call's final block. Call it after the reads to be kept. */
export async function followChain() {
  const chain = await chainSince(seen);
  if (chain.hasGoneBack !== false) epoch += 1;
  seen = chain;
  return chain;
}

/**
 * If the election is gone or replaced, throw and reload: the start explains.
 * @param {Status | null} status
 */
export function followElection(status) {
  if (!status || (status.id === previous?.id && status.uuid !== previous.uuid)) {
    location.reload();
    throw new Error(t("Unknown election"));
  }
  previous = status;
}

/**
 * Return the facts whose change draws a screen anew. An extension is none, since a form would lose its input.
 * @param {Status} status
 */
export function stageOf({ phase, attempt, fingerprint, result, voted, closes_at }) {
  const ending = ["ceremony", "voting"].includes(phase) ? null : [voted, closes_at];
  return JSON.stringify([phase, attempt, fingerprint, result, ending]);
}

/**
 * Return the pace of a voter's page.
 * @param {{phase: string}} status
 * @param {{ballots: number} | null} [voter]
 */
export function paceOfVoter(status, voter) {
  if (!voter || status.phase === "ceremony") return PACE.watching;
  return voter.ballots && status.phase === "voting" ? PACE.done : PACE.resting;
}

/** The error of the last poll. */
export const trouble = h(".stack.screen", { role: "status" });

/** @param {Error} error */
function showTrouble(error) {
  const text = error instanceof Unreachable ? t("No connection to the node. This page keeps trying.") : error.message;
  fill(trouble, banner("bad", text));
}

/**
 * Run `step` now, after each pause of `pace()`, and when the reader or the network returns; one at a time.
 * Return a function that runs it at once.
 * @param {() => Promise<unknown>} step
 */
export function poll(step, pace = () => PACE.working) {
  let running = Promise.resolve();
  let timer = 0;

  async function run() {
    clearTimeout(timer);
    let pause;
    try {
      await step();
      fill(trouble);
      pause = pace();
    } catch (error) {
      showTrouble(/** @type {Error} */ (error));
      pause = Math.min(pace(), PACE.watching);
    }
    pause *= (document.hidden ? HIDDEN_FACTOR : 1) * (1 - JITTER * Math.random());
    timer = setTimeout(refresh, pause);
  }

  function refresh() {
    running = running.then(run);
    return running;
  }

  stopWatching();
  document.addEventListener("visibilitychange", () => document.hidden || refresh());
  addEventListener("online", refresh);
  refresh();
  return refresh;
}

/**
 * Return a function that calls `read` only if its `facts` or the epoch differ from those of the last successful call.
 * @returns {<T>(facts: unknown, read: () => Promise<T>) => Promise<T>}
 */
export function rereader() {
  /** @type {{key: string, value: any} | undefined} */
  let last;
  return async (facts, read) => {
    const key = JSON.stringify([epoch, facts]);
    if (key !== last?.key) last = { key, value: await read() };
    return last.value;
  };
}
