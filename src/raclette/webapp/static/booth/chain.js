// Queries of an election.
import { quantity } from "../lib/bytes.js";
import { call } from "../lib/rpc.js";
import { epoch } from "./polling.js";

export const FINAL = "finalized", LATEST = "latest";
export const pause = milliseconds => new Promise(done => setTimeout(done, milliseconds));

/** Run the query `secret_PATH` in a block. */
export const ask = (block, path, ...values) => call("raclette_query", `secret_${path}`, values, block);
/** Run a query of an election in the block of its `status`. */
export const askAt = (status, path, ...values) => ask(quantity(status.height), path, status.id, ...values);
export const ceremonyAt = async status => ({ threshold: status.threshold, messages: await askAt(status, "ceremony") });

/** Return the entries of a query's pages, until there are `most`. */
export async function pagesAt(status, path, most = Infinity) {
  const entries = [];
  for (let start = 0; start !== null && entries.length < most;) {
    const page = await askAt(status, path, start);
    entries.push(...page.entries);
    start = page.entries.length ? page.next : null;
  }
  return entries;
}

let weighted;
/** Return all voters, read again only after a change; none if each has one vote. */
export async function weightedVoters(status) {
  if (status.weight === status.voters) return [];
  const state = [epoch, status.uuid, status.phase, status.voters, status.weight, status.removed].join();
  if (state !== weighted?.state) weighted = { state, voters: await pagesAt(status, "voters") };
  return weighted.voters;
}

export const isDecrypted = status => status.trustees.filter(one => one.decrypted).length >= status.threshold;
