// Virtual time for the whole process. It stands still while a page computes or the node answers.
import { setImmediate as nextTurn } from "node:timers/promises";

// A message channel and the reading of a blob each take a turn of the event loop.
const TURNS = 3;
const events = new Set();
let startedAt = Date.now();
export let now = 0;

/** Run `action` after a time. No other event runs until its result has settled. */
export function after(milliseconds, action) {
  const event = { at: now + milliseconds, action };
  events.add(event);
  return event;
}

/** Let time pass, and call `observe` between events. */
export async function pass(milliseconds, observe) {
  const end = now + milliseconds;
  for (;;) {
    for (let turn = 0; turn < TURNS; turn++) await nextTurn();
    observe();
    const [next] = [...events].sort((one, other) => one.at - other.at);
    if (!next || next.at > end) break;
    events.delete(next);
    now = next.at;
    await next.action();
  }
  now = end;
}

/** Advance the date without running timers, as in a sleeping phone. */
export function sleep(milliseconds) {
  startedAt += milliseconds;
}

Date.now = () => startedAt + now;
performance.now = () => now;
globalThis.setTimeout = (callback, milliseconds = 0) => after(milliseconds, () => void callback());
globalThis.clearTimeout = event => events.delete(event);
AbortSignal.timeout = milliseconds => {
  const controller = new AbortController();
  after(milliseconds, () => controller.abort());
  return controller.signal;
};
