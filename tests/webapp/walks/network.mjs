// The way to the node, on which requests are delayed, dropped or repeated, or lose their answer.
import { once } from "node:events";
import { request } from "node:http";
import { text } from "node:stream/consumers";
import { texts } from "../../../tools/crowd/visitors/connection.mjs";
import { plan } from "../../../tools/crowd/visitors/plan.mjs";
import { pick, weighted } from "./chance.mjs";
import { after } from "./clock.mjs";
import { note, short } from "./log.mjs";

const HOP_MS = 20;
const DELAYS_MS = [500, 3000, 8000, 30_000];
const BLOCK_MS = [10, 300, 2000];
const FAULTS = { delayed: 1, dropped: 1, unanswered: 1, repeated: 1 };
// The weights of a request's fates.
export const CONDITIONS = {
  sound: { read: { served: 1 }, send: { served: 1 } },
  flaky: { read: { served: 20, ...FAULTS }, send: { served: 1, ...FAULTS } },
  "losing answers": { read: { served: 1 }, send: { unanswered: 1, repeated: 2 } },
  "stalling transactions": { read: { served: 1 }, send: { dropped: 8, delayed: 1 } },
  down: { read: { dropped: 1 }, send: { dropped: 1 } },
};
let condition = CONDITIONS.sound;
// Answers to reads, until the node's next change.
const answers = new Map();
/** The transactions in the walk's blocks, by hash. */
export const included = new Map();

export function setCondition(name) {
  note(`the network is ${name}`);
  condition = CONDITIONS[name];
}

async function exchange(url, body) {
  const options = body ? { method: "POST", headers: { "content-type": "application/json" } } : {};
  const [response] = await once(request(url, { ...options, agent: false }).end(body), "response");
  if (response.statusCode !== 200) throw new Error(`${url} answers with status ${response.statusCode}`);
  return text(response);
}

/** Call a method of `walk_world.py`, without faults. */
export async function control(method) {
  const { result, error } = JSON.parse(await exchange(plan.origin, JSON.stringify({ jsonrpc: "2.0", id: 1, method })));
  if (error) throw new Error(`${method}: ${error.message}`);
  answers.clear();
  return result;
}

async function makeBlock() {
  for (const transaction of await control("walk_block")) {
    note(`${short(transaction.hash)} ${transaction.succeeded ? "is executed" : "fails in its block"}`);
    included.set(transaction.hash, transaction);
  }
}

async function read(body) {
  if (!answers.has(body)) answers.set(body, await exchange(plan.origin, body));
  return answers.get(body);
}

async function send(body) {
  const answer = await exchange(plan.origin, body);
  const { result, error } = JSON.parse(answer);
  note(error ? `the node refuses: ${error.message}` : `the node accepts ${short(result)}`);
  answers.clear();
  after(pick(BLOCK_MS), makeBlock);
  return answer;
}

/** Return a page's answer. A request goes on after its page has closed or given up. */
export function post(window, { body, signal }) {
  const [serve, fates] = body.includes("eth_sendRawTransaction") ? [send, condition.send] : [read, condition.read];
  const fate = weighted(Object.entries(fates));
  const legs = [HOP_MS, ["delayed", "repeated"].includes(fate) ? pick(DELAYS_MS) : HOP_MS];
  const [back, there] = fate === "delayed" ? pick([legs, legs.toReversed()]) : legs;
  if (serve === send && fate !== "dropped") note(`a transaction leaves, and is ${fate}`);
  return new Promise((resolve, reject) => {
    const fail = () => window.closed || reject(new TypeError("Failed to fetch"));
    signal?.addEventListener("abort", fail);
    if (fate === "repeated") after(HOP_MS, () => serve(body));
    after(there, async () => {
      if (fate === "dropped") return fail();
      const answer = await serve(body);
      const response = { status: 200, headers: new Map(), json: async () => JSON.parse(answer) };
      after(back, fate === "unanswered" ? fail : () => window.closed || resolve(response));
    });
  });
}

/** Fetch a file of the page, which always arrives. */
export async function download(url) {
  if (texts.has(url)) return;
  await new Promise(done => after(0, async () => done(texts.set(url, await exchange(url)))));
}
