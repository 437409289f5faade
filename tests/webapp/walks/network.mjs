// The way to the node, on which requests are delayed, stalled, dropped, refused or repeated, or lose their answer.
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
// The statuses with which a proxy answers in the node's place: before the node has got the request, and afterwards.
const HTTP_ERRORS = { refused: [403, 429, 502, 503], "cut off": [500, 502, 504] };
const FAULTS = { delayed: 1, dropped: 1, unanswered: 1, repeated: 1, refused: 1, "cut off": 1 };
// The weights of a request's fates.
export const CONDITIONS = {
  sound: { read: { served: 1 }, send: { served: 1 } },
  flaky: { read: { served: 30, ...FAULTS }, send: { served: 1, ...FAULTS } },
  "losing answers": { read: { served: 1 }, send: { unanswered: 1, repeated: 2 } },
  "stalling transactions": { read: { served: 1 }, send: { dropped: 8, delayed: 1 } },
  overloaded: { read: { served: 2, refused: 1, "cut off": 1 }, send: { refused: 1, "cut off": 1 } },
  stalled: { read: { stalled: 1 }, send: { stalled: 1 } },
  down: { read: { dropped: 1 }, send: { dropped: 1 } },
};
let condition = CONDITIONS.sound;
// Answers to reads, until the node's next change.
const answers = new Map();
/** The transactions in the walk's blocks, by hash. */
export const included = new Map();
/** The signed transactions that have left the browser. */
export const departed = new Set();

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

export async function makeBlock() {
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

const responseOf = (status, body) => ({ status, headers: new Map(), json: async () => JSON.parse(body) });

/** Return a page's answer. A request goes on after its page has closed or given up. */
export function post(window, { body, signal }) {
  const [serve, fates] = body.includes("eth_sendRawTransaction") ? [send, condition.send] : [read, condition.read];
  const fate = weighted(Object.entries(fates));
  const legs = [HOP_MS, ["delayed", "repeated"].includes(fate) ? pick(DELAYS_MS) : HOP_MS];
  const [back, there] = fate === "delayed" ? pick([legs, legs.toReversed()]) : legs;
  if (serve === send) departed.add(JSON.parse(body).params[0]);
  if (serve === send && fate !== "dropped") note(`a transaction leaves, and is ${fate}`);
  return new Promise((resolve, reject) => {
    const fail = () => window.closed || reject(new TypeError("Failed to fetch"));
    signal?.addEventListener("abort", fail);
    if (fate === "stalled") return;
    if (fate === "repeated") after(HOP_MS, () => serve(body));
    after(there, async () => {
      if (fate === "dropped") return fail();
      const answer = fate === "refused" ? null : await serve(body);
      const response = fate in HTTP_ERRORS ? responseOf(pick(HTTP_ERRORS[fate]), "<html>") : responseOf(200, answer);
      after(back, fate === "unanswered" ? fail : () => window.closed || resolve(response));
    });
  });
}

function withPlantedBug(url, source) {
  const edits = plan.edits.filter(([script]) => url.endsWith(`/${script}`));
  return edits.reduce((edited, [, old, planted]) => edited.replace(old, planted), source);
}

/** Fetch a file of the page, which always arrives. */
export async function download(url) {
  if (texts.has(url)) return;
  await new Promise(done => after(0, async () => done(texts.set(url, withPlantedBug(url, await exchange(url))))));
}
