// An account's transactions as items for the views. The browser fetches the whole history once, and then its changes.
import { DIRECTORY, ENTRIES, NOTARY, PERMISSIONS, POLL, RESERVE } from "../lib/actions.js";
import { fromHex, toHex } from "../lib/bytes.js";
import * as cache from "../lib/cache.js";
import { currency } from "../lib/local-amounts.js";
import { hasCipher, isSealed, openSealed } from "../lib/memos.js";
import { depthOf } from "../lib/outbox.js";
import { call } from "../lib/rpc.js";
import { t } from "../lib/texts.js";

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
export const forgetHistory = address => cache.remove(cacheKey(address));

/** What a transaction means to the owner of a key. */
export class Item {
  amount = 0n;
  fee = 0n;
  state = "waiting";
  /** @type {number | undefined} */
  time;
  /** @type {number | undefined} */
  block;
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
  /** @type {Fetched | undefined} */
  #fetched;

  /**
   * @param {Key} key
   * @param {number} chainId
   */
  constructor(key, chainId) {
    this.key = key;
    this.chainId = chainId;
  }

  /**
   * Fetch what has changed. `onProgress` gets the number of transactions so far, if more are to come.
   * @param {(count: number) => void} onProgress
   */
  async refresh(onProgress) {
    const { address } = this.key;
    /** @type {Fetched} */
    let known = this.#fetched ?? (await cache.load(cacheKey(address))) ?? NOTHING;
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
    for (let page = newest; page.next && fresh.length < ROWS_MAX; fresh.push(...page.rows)) {
      onProgress(fresh.length);
      page = await fetchPage(page.next);
      if (!page) throw new Error(t("the chain has changed while the history was read"));
    }
    const [settled = 0] = known.anchor;
    const rows = [...fresh, ...known.rows.filter(row => row.block <= settled)].slice(0, ROWS_MAX);
    this.#fetched = {
      rows,
      anchor: [newest.safe, newest.safeHash],
      first: known === NOTHING ? newest.first : known.first,
    };
    if (fresh.length) cache.save(cacheKey(address), this.#fetched);

    const before = new Map(this.items.map(item => [item.hash, item]));
    this.items = rows.map(row =>
      Object.assign(before.get(row.hash) ?? new Item(row, this.key, this.chainId), {
        amount: BigInt(row.amount),
        fee: BigInt(row.fee),
        time: row.time,
        block: row.block,
        state: row.succeeded ? depthOf(row.block, newest) : "failed",
      }),
    );
    this.balance = BigInt(newest.balance);
    this.note = rows.length === ROWS_MAX ? CUT : newest.note;
  }
}
