// An account's transactions as items for the views. The browser fetches the whole history once, and then its changes.
import { DIRECTORY, ENTRIES, NOTARY, PERMISSIONS, POLL, RESERVE } from "../lib/actions.js";
import { fromHex, toHex } from "../lib/bytes.js";
import * as cache from "../lib/cache.js";
import { currency } from "../lib/local-amounts.js";
import { hasCipher, isSealed, openSealed } from "../lib/memos.js";
import { depthOf } from "../lib/outbox.js";
import { call } from "../lib/rpc.js";
import { t } from "../lib/texts.js";
import { idOf, Losses } from "./losses.js";

/**
 * @import {Key} from "../lib/outbox.js"
 * @typedef {{hash: string, from: string, to: string | null, nonce: number, input: string, value?: string}} Signed
 * @typedef {Signed & {amount: string, fee: string, time: number, block: number, succeeded: boolean}} Row
 * @typedef {{rows: Row[], anchor: [number, string] | [], first: number}} Fetched Rows up to the anchor are settled.
 */

const ROWS_MAX = 20_000;
const CUT = t("This page shows the newest {max} transactions. The command “raclette history” has all.", {
  max: ROWS_MAX,
});
/** @type {Map<string | null, string>} */
const KINDS = new Map([
  [DIRECTORY, "name"],
  [POLL, "vote"],
  [NOTARY, "stamp"],
  [ENTRIES, "entry"],
]);
/** @type {Fetched} */
const NOTHING = { rows: [], anchor: [], first: 0 };

/** @param {string} address */
const cacheKey = address => `history/1/${address}`;
/** @param {string} address */
export const forgetHistory = address => Promise.all([cache.remove(cacheKey(address)), new Losses(address).forget()]);
/** @param {Fetched} fetched */
const settledRows = ({ rows, anchor: [settled = 0] }) => rows.filter(row => row.block <= settled);

/** What a transaction means to the owner of a key. */
export class Item {
  amount = 0n;
  fee = 0n;
  state = "waiting";
  /** @type {number | undefined} */
  time;
  /** @type {number | undefined} */
  block;
  /** @type {number | undefined} For a lost transaction, the time at which the chain has executed the same bytes again. */
  repeatedAt;
  /** @type {(() => string | null) | undefined} */
  #open;
  /** @type {string | null | undefined} */
  #text;

  /**
   * @param {Signed} transaction With checksummed addresses.
   * @param {Key} key
   * @param {number} chainId
   */
  constructor({ hash, from, to, nonce, input, value }, key, chainId) {
    const data = fromHex(input);
    this.hash = hash;
    this.isOwn = from === key.address;
    this.peer = this.isOwn ? to : from;
    const isDirect = to && (this.isOwn || to === key.address);
    if ((this.isOwn && KINDS.has(to)) || to === POLL) {
      this.kind = this.isOwn ? KINDS.get(to) : "enrolment";
      this.peer = null;
      this.detail = to === DIRECTORY ? `@${new TextDecoder().decode(data.slice(33))}` : toHex(data);
    } else if (currency && (to === RESERVE || to === PERMISSIONS)) {
      this.kind = new TextDecoder().decode(data).split(" ")[0] || "withdrawal";
      this.peer = null;
    } else if (from === to && value === "0" && !data.length) {
      this.kind = "cancellation"; // see `useUpNonce`
      this.peer = null;
    } else if (isDirect && isSealed(data)) {
      this.kind = "message";
      this.#open = () => openSealed(data, key, { chainId, from, to, nonce: BigInt(nonce) });
    } else {
      this.kind = isDirect && !data.length ? "payment" : "call";
      this.peer = isDirect ? this.peer : to;
    }
  }

  /** The message. It is decrypted when it is first shown, which takes milliseconds. */
  get text() {
    if (this.#text === undefined && hasCipher()) this.#text = this.#open?.();
    return this.#text === null ? t("This message cannot be decrypted.") : this.#text;
  }

  get isDamaged() {
    return this.text !== this.#text;
  }
}

/** An account's history on one chain, newest first. */
export class History {
  /** @type {Item[]} */
  items = [];
  // The balance after the newest item, and why older items may be missing.
  balance = 0n;
  note = "";
  /** @type {Losses} */
  losses;
  /** @type {Fetched | undefined} */
  #fetched;
  /** @type {Item[]} */
  #lost = [];

  /**
   * @param {Key} key
   * @param {number} chainId
   * @param {History | null} earlier The account's history before the chain was restarted.
   */
  constructor(key, chainId, earlier = null) {
    this.key = key;
    this.chainId = chainId;
    this.losses = earlier?.losses ?? new Losses(key.address);
    if (earlier) this.#fetched = earlier.#fetched;
  }

  /** The items that the chain has lost, until they are dismissed. */
  get lost() {
    const dismissed = this.losses.dismissed();
    return this.#lost.filter(item => !dismissed.has(idOf(item)));
  }

  /**
   * Fetch what has changed. `onProgress` gets the number of transactions so far, if more are to come.
   * @param {(count: number) => void} onProgress
   */
  async refresh(onProgress) {
    const { address } = this.key;
    // Read each time, since another tab may have seen rows that this one has not.
    /** @type {Fetched} */
    const stored = (await cache.load(cacheKey(address))) ?? NOTHING;
    let known = this.#fetched ?? stored;
    const seen = [known, stored].flatMap(settledRows);
    /** @param {string | null} cursor */
    const fetchPage = cursor => call("page_activity", address, cursor, ...known.anchor);
    let newest = await fetchPage(null);
    // The node's chain lacks the anchor, or it has older blocks than at the first fetch.
    if (!newest || newest.first < known.first) {
      known = NOTHING;
      newest = await fetchPage(null);
    }
    /** @type {Row[]} */
    const fresh = [...newest.rows];
    let page = newest;
    while (page.next && fresh.length < ROWS_MAX) {
      onProgress(fresh.length);
      page = await fetchPage(page.next);
      if (!page) throw new Error(t("the chain has changed while the history was read"));
      fresh.push(...page.rows);
    }
    const rows = [...fresh, ...settledRows(known)].slice(0, ROWS_MAX);

    // Up to this block, a row may be absent because the node has pruned it or the list is cut.
    const incomplete = Math.max(page.first, rows[ROWS_MAX - 1]?.block ?? 0);
    const present = new Set(rows.map(idOf));
    const missing = seen.filter(row => row.succeeded && row.block > incomplete && !present.has(idOf(row)));
    // A node that is catching up may still get those blocks. Until then, the earlier copies stay.
    const isBehind = !newest.ready && missing.some(row => row.block > newest.safe);
    const areLossesStored = await this.losses.update(isBehind ? [] : missing, present);
    if (!isBehind) {
      const first = known === NOTHING ? newest.first : known.first;
      this.#fetched = { rows, anchor: [newest.safe, newest.safeHash], first };
      if (areLossesStored && (fresh.length || missing.length)) await cache.save(cacheKey(address), this.#fetched);
    }

    const before = new Map(this.items.map(item => [item.hash, item]));
    this.items = rows.map(row =>
      this.#itemOf(row, row.succeeded ? depthOf(row.block, newest) : "failed", before.get(row.hash)),
    );
    const times = new Map(rows.filter(row => row.succeeded).map(row => [row.hash, row.time]));
    this.#lost = this.losses.rows.map(row => {
      const repeatedAt = times.get(row.hash);
      return Object.assign(this.#itemOf(row, repeatedAt ? "repeated" : "lost"), { repeatedAt });
    });
    this.balance = BigInt(newest.balance);
    this.note = rows.length === ROWS_MAX ? CUT : newest.note;
  }

  /**
   * @param {Row} row
   * @param {string} state
   * @param {Item} item An earlier one keeps its decrypted message.
   */
  #itemOf(row, state, item = new Item(row, this.key, this.chainId)) {
    const { time, block } = row;
    return Object.assign(item, { amount: BigInt(row.amount), fee: BigInt(row.fee), time, block, state });
  }
}
