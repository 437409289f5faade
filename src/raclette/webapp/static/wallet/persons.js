// Accounts as persons: a recovery gives a member of a community a new address, and its payments remain its own.
import { checksummed } from "../lib/bytes.js";
import { call, query } from "../lib/rpc.js";
import { t } from "../lib/texts.js";
import { Item } from "./history.js";
import { can, knownName, session } from "./session.js";

const RECOVERIES_MAX = 100;
// Reads that share a request.
const READS_AT_ONCE = 8;

/** @type {<T>(values: T[], read: (value: T) => Promise<unknown>) => Promise<void>} */
export async function readEach(values, read) {
  for (let start = 0; start < values.length; start += READS_AT_ONCE)
    await Promise.all(values.slice(start, start + READS_AT_ONCE).map(read));
}

/** @param {string} first */
async function presentAddress(first) {
  let address = first;
  for (let count = 0; count < RECOVERIES_MAX; count++) {
    const { successor } = await query("member", address);
    if (!successor) break;
    address = successor;
  }
  return address;
}

/**
 * Return a function that gives an item's payee by its present address, at least if that is one of the `wanted`.
 * @param {Item[]} payments
 * @param {string[]} wanted
 * @returns {Promise<(item: Item) => string>}
 */
export async function personsIn(payments, wanted) {
  // A retired account shows its successor's name.
  const names = new Set([null, ...wanted.map(knownName)]);
  const peers = new Set(can("treasury") ? payments.flatMap(item => item.peer ?? []) : []);
  const asked = [...peers].filter(peer => !wanted.includes(peer) && names.has(knownName(peer)));
  /** @type {Map<string | null, string>} */
  const present = new Map();
  await readEach(asked, async peer => present.set(peer, await presentAddress(peer)));
  return item => present.get(item.peer) ?? item.peer ?? "";
}

/**
 * Return what the account has sent from its keys before a recovery, newest first, and whether the node has all of it.
 * @param {Item[]} own The transactions of its present key.
 */
export async function sentByFormerKeys(own) {
  /** @type {Item[]} */
  const items = [];
  let isWhole = true;
  for (let address = claimedIn(own); address;) {
    const sent = [];
    let cursor = null;
    do {
      /** @type {any} */
      const page = await call("page_activity", address, cursor);
      if (!page) throw new Error(t("the chain has changed while the history was read"));
      for (const row of page.rows)
        if (row.from === address) sent.push(new Item(row, { address }, session.chain.chainId).executed(row, page));
      isWhole &&= !page.note;
      cursor = page.next;
    } while (cursor);
    items.push(...sent);
    address = claimedIn(sent);
  }
  return { items, isWhole };
}

/**
 * Return the address that one of an account's transactions has recovered, or null.
 * @param {Item[]} sent
 */
function claimedIn(sent) {
  const old = sent.find(item => item.kind === "claim" && item.block && item.state !== "failed")?.words?.[1];
  return old ? checksummed(old) : null;
}
