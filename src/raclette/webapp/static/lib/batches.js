// Reads that a page begins together share one request. The node answers a batch's calls in their order.
import { post } from "./server.js";

// Few enough that their answers stay far below the node's limit for one response.
const CALLS_MAX = 8;

/** @typedef {{method: string, params: unknown[]}} Call */

/** @type {{calls: Call[], answers: Promise<any[]>} | undefined} */
let open;

/**
 * Return the answer to each call.
 * @param {Call[]} calls
 * @returns {Promise<any[]>}
 */
async function exchange(calls) {
  const messages = calls.map((call, place) => ({ jsonrpc: "2.0", id: place + 1, ...call }));
  /** @param {unknown} body */
  const ask = async body => (await post(JSON.stringify(body))).json();
  if (messages.length > 1) {
    const answers = await ask(messages);
    if (Array.isArray(answers)) return messages.map(({ id }) => answers.find(answer => answer?.id === id));
  }
  // There is one call, or the node's `max_batch` is lower.
  const answers = [];
  for (const message of messages) answers.push(await ask(message));
  return answers;
}

function openBatch() {
  /** @type {Call[]} */
  const calls = [];
  const answers = Promise.resolve().then(async () => {
    open = undefined;
    // One request at a time: out of order, the outbox's reads would call an executed payment failed.
    const found = [];
    for (let start = 0; start < calls.length; start += CALLS_MAX) {
      found.push(...(await exchange(calls.slice(start, start + CALLS_MAX))));
    }
    return found;
  });
  return { calls, answers };
}

/**
 * Return the answer to a call that may be repeated. Throws without a connection.
 * @param {Call} call
 */
export async function read(call) {
  open ??= openBatch();
  const place = open.calls.push(call) - 1;
  return (await open.answers)[place];
}
