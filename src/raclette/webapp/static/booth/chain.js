// Queries of an election, and the submission of its actions through the outbox.
import { POLL } from "../lib/actions.js";
import { quantity, toHex } from "../lib/bytes.js";
import { consentAt } from "../lib/consent.js";
import { send, settle, unsettled } from "../lib/outbox.js";
import { call, chainInfo } from "../lib/rpc.js";
import { rest } from "../lib/slices.js";
import { t } from "../lib/texts.js";
import { signTransaction } from "../lib/transactions.js";
import * as actions from "./actions.js";
import { findCounts, plainPoints, sumOf } from "./belenios/tally.js";
import { askAbout } from "./held.js";
import { epoch } from "./polling.js";

export const FINAL = "finalized", LATEST = "latest";
const FAILED = t("The chain did not accept this, since the election has changed meanwhile or the account lacks the right. Nothing was changed.");
export const pause = milliseconds => new Promise(done => setTimeout(done, milliseconds));

export { rest };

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

async function finality(sending) {
  let found = await sending;
  for (let wait = 150; ["waiting", "held", "included", "safe"].includes(found.state); wait = Math.min(1.5 * wait, 2000)) {
    await pause(wait);
    found = await (found.state === "held" ? askAbout(found) : settle(found));
  }
  if (found.state === "cancelling") throw new Error(t("A transaction of this account is being cancelled. Open the wallet page to finish that."));
  if (found.state === "cancelled") throw new Error(t("Another tab has stopped sending it."));
  if (found.state === "failed") throw new Error(found.block ? FAILED : found.problem);
  return found;
}

/** Wait for the account's transactions from before a reload. Throws if one fails. */
export async function resume(address) {
  for (const record of unsettled(address)) await finality(settle(record));
}

/** Sign the action that `make(nonce)` returns, and wait until it is in a final block. Throws if it fails. */
export async function submit(key, make) {
  await resume(key.address);
  const [{ chainId, genesisHash, finalized, time }, count] = await Promise.all([chainInfo(), call("eth_getTransactionCount", key.address, "pending")]);
  const nonce = Number(count), { data, gas } = await make(nonce);
  const signed = signTransaction(key, { chainId, nonce, to: POLL, gas, data });
  return finality(send({ ...signed, value: "0", fee: "0", from: key.address, to: POLL, nonce, input: toHex(data), genesisHash, anchor: finalized, consent: consentAt(time) }));
}

export const isDecrypted = status => status.trustees.filter(one => one.decrypted).length >= status.threshold;

/** Submit an action that may fail because another trustee has published the result meanwhile. */
export async function submitUnlessCounted(key, name, action) {
  try {
    await submit(key, () => action);
  } catch (error) {
    if ((await ask(LATEST, "election", name)).phase !== "counted") throw error;
  }
}

/** Compute the counts from the trustees' decryptions, and publish them. The validators check them. */
export async function publish(key, status) {
  const tally = await askAt(status, "tally"), { threshold, trustees, id } = status;
  const points = plainPoints(sumOf(tally), tally.decryptions.slice(0, threshold), threshold < trustees.length);
  await submitUnlessCounted(key, id, actions.publish(id, await findCounts(points, status.voted_weight, rest)));
}
