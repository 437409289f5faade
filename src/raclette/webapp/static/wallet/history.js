// An account's transactions as items for the views. The browser fetches the whole history once, and then its changes.
import { DIRECTORY, ENTRIES, isName, NOTARY, PERMISSIONS, POLL, RESERVE } from "../lib/actions.js";
import { fromHex, reservedAddress, toHex } from "../lib/bytes.js";
import * as cache from "../lib/cache.js";
import { shortTitle, subjectOf } from "../lib/election-titles.js";
import { currency } from "../lib/local-amounts.js";
import { hasCipher, isSealed, openSealed } from "../lib/memos.js";
import { depthOf } from "../lib/outbox.js";
import { call } from "../lib/rpc.js";
import { t } from "../lib/texts.js";
import { firstGenesis, idOf, Losses } from "./losses.js";

/**
 * @import {Key} from "../lib/outbox.js"
 * @typedef {{hash: string, from: string, to: string | null, nonce: number, input: string, value?: string,
 *   delegates?: boolean}} Signed `delegates` says that it has authorizations of EIP-7702.
 * @typedef {Signed & {amount: string, fee: string, time: number, block: number, succeeded: boolean,
 *   isOfEarlierChain?: boolean, chainId?: number}} Row
 * @typedef {{rows: Row[], anchor: [number, string] | [], first: number, genesisHash?: string, chainId?: number}} Fetched
 *   Rows up to the anchor are settled.
 * @typedef {{known: Fetched, seen: Row[], newest: any, page: any, fresh: Row[]}} Reading An unfinished fetch.
 */

const ROWS_MAX = 20_000;
// Pages of a long history between two polls. The first poll reads one, so that the wallet draws at once.
const PAGES_AT_ONCE = 10;
const CUT = t("This page shows the newest {max} transactions. The command “raclette wallet history” has all.", {
  max: ROWS_MAX,
});
const VALIDATOR_REGISTRY = reservedAddress("roll");
/** @type {Map<string | null, {kind: string, capability: string}>} Without the capability, each is a plain account. */
const SERVICES = new Map([
  [DIRECTORY, { kind: "name", capability: "names" }],
  [POLL, { kind: "election", capability: "elections" }],
  [NOTARY, { kind: "stamp", capability: "stamps" }],
  [ENTRIES, { kind: "entry", capability: "entries" }],
]);
/** @type {Fetched} */
const NOTHING = { rows: [], anchor: [], first: 0 };

/** @param {string} address */
const cacheKey = address => `history/1/${address}`;
/** @param {string} address */
export const forgetHistory = address => Promise.all([cache.remove(cacheKey(address)), new Losses(address).forget()]);
/** @param {Fetched} fetched */
const settledRows = ({ rows, anchor: [settled = 0] }) => rows.filter(row => row.block <= settled);
/** @type {(row: Row) => string} What a payment shares with its repetition, whose signature may differ. */
const contentOf = ({ from, to, nonce, input, amount }) => [from, to, nonce, input, amount].join();

/**
 * Return the kind of the ledger's service that a transaction goes to, or null. No service takes money.
 * @param {Signed} transaction
 * @param {string[]} [capabilities] Those of its chain, if they are known.
 */
function serviceOf({ to, value = "0" }, capabilities) {
  const service = SERVICES.get(to);
  if (!service || BigInt(value)) return null;
  return !capabilities || capabilities.includes(service.capability) ? service.kind : null;
}

/**
 * Return an item's kind for an act in an election. Another account's act concerns only the voters that it enrols.
 * @param {string} actKind
 * @param {boolean} isOwn
 */
function kindInElection(actKind, isOwn) {
  if (!isOwn) return ["opening", "enrolment"].includes(actKind) ? "enrolment" : "election";
  return ["vote", "commitment", "ballot"].includes(actKind) ? "vote" : "election";
}

/** What a transaction means to the owner of a key. */
export class Item {
  amount = 0n;
  fee = 0n;
  state = "waiting";
  /** @type {number | undefined} */
  time;
  /** @type {number | undefined} */
  block;
  /** @type {number | undefined} For a lost transaction, the time at which the chain has executed an equal one. */
  repeatedAt;
  /** @type {string | undefined} The sender of an act in the treasury, unless that is a ticket or a new key. */
  author;
  /** @type {{kind: string, election: string, subject: string} | undefined} The act in an election. */
  act;
  /** @type {(() => string | null) | undefined} */
  #open;
  /** @type {string | null | undefined} */
  #text;

  /**
   * @param {Signed} transaction With checksummed addresses.
   * @param {Key | {address: string}} key Without the secret, a message has no text.
   * @param {number} chainId
   * @param {string[]} [capabilities] Those of the transaction's chain, if they are known.
   */
  constructor(transaction, key, chainId, capabilities) {
    const { hash, from, to, nonce, input, value, delegates } = transaction;
    const data = fromHex(input);
    this.hash = hash;
    this.isOwn = from === key.address;
    this.peer = this.isOwn ? to : from;
    const isDirect = to && to !== VALIDATOR_REGISTRY && (this.isOwn || to === key.address);
    const service = serviceOf(transaction, capabilities);
    if (service === "election") {
      const { kind, election } = subjectOf(transaction);
      // A failed act can have any bytes in place of a name.
      const act = { kind, election: isName(election) ? election : "?" };
      this.act = { ...act, subject: shortTitle(act) };
      this.kind = kindInElection(kind, this.isOwn);
      this.peer = null;
    } else if (service && this.isOwn) {
      this.kind = service;
      this.peer = null;
      this.detail = to === DIRECTORY ? `@${new TextDecoder().decode(data.slice(33))}` : toHex(data);
    } else if (currency && (to === RESERVE || to === PERMISSIONS)) {
      this.words = new TextDecoder().decode(data).split(" ");
      this.kind = this.words[0] || "withdrawal";
      if (!["join", "claim"].includes(this.kind)) this.author = from;
      this.peer = null;
    } else if (from === to && value === "0" && !data.length) {
      this.kind = delegates ? "call" : "cancellation"; // see `useUpNonce`
      this.peer = null;
    } else if (isDirect && isSealed(data)) {
      this.kind = "message";
      if ("secret" in key) this.#open = () => openSealed(data, key, { chainId, from, to, nonce: BigInt(nonce) });
    } else {
      this.kind = isDirect && !data.length && !(delegates && value === "0") ? "payment" : "call";
      this.peer = isDirect ? this.peer : to;
    }
  }

  /**
   * Take the outcome from the transaction's row.
   * @param {Row} row
   * @param {Parameters<typeof depthOf>[1]} chain
   */
  executed({ amount, fee, time, block, succeeded }, chain) {
    const state = succeeded ? depthOf(block, chain) : "failed";
    return Object.assign(this, { amount: BigInt(amount), fee: BigInt(fee), time, block, state });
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
  /** @type {Item[]} Settled items in blocks that the node has yet to get. */
  awaited = [];
  // The balance after the newest item, and why older items may be missing.
  balance = 0n;
  note = "";
  /** @type {Losses} */
  losses;
  /** @type {Fetched | undefined} */
  #fetched;
  /** @type {Item[]} */
  #absent = [];
  /** @type {Reading | null} */
  #reading = null;
  /** @type {Fetched} */
  #stored = NOTHING;

  /**
   * @param {Key} key
   * @param {{chainId: number, genesisHash: string, capabilities?: string[]}} chain
   * @param {History | null} earlier The account's history before the chain was restarted.
   */
  constructor(key, { chainId, genesisHash, capabilities }, earlier = null) {
    this.key = key;
    this.chainId = chainId;
    this.capabilities = capabilities;
    this.genesisHash = genesisHash;
    this.firstGenesis = firstGenesis(genesisHash);
    this.losses = earlier?.losses ?? new Losses(key.address);
    if (earlier) this.#fetched = earlier.#fetched;
  }

  /** The items that the chain has lost and those of earlier chains, until they are dismissed. */
  get absent() {
    const dismissed = this.losses.dismissed();
    return this.#absent.filter(item => !dismissed.has(idOf(item)));
  }

  get lost() {
    return this.absent.filter(item => item.state !== "earlier-chain");
  }

  get ofEarlierChains() {
    return this.absent.filter(item => item.state === "earlier-chain");
  }

  /** Whether the browser has used another chain before this one. */
  get hasEarlierChain() {
    return this.firstGenesis !== this.genesisHash;
  }

  /** @param {{genesisHash?: string}} stored */
  isOfEarlierChain({ genesisHash = this.firstGenesis }) {
    return genesisHash !== this.genesisHash;
  }

  /** Whether `items` lacks rows that the next calls of `refresh` will bring. */
  get isReading() {
    return this.#reading !== null;
  }

  get isCut() {
    return this.items.length === ROWS_MAX;
  }

  /** Read the stored rows. Call this before each `refresh`, since another tab may have seen rows that this one has not. */
  async recall() {
    if (!this.#reading) this.#stored = (await cache.load(cacheKey(this.key.address))) ?? NOTHING;
  }

  /** Fetch what has changed, or the next part of that. After an error, the next call continues with the same page. */
  async refresh() {
    const pages = this.#reading ? PAGES_AT_ONCE : 0;
    this.#reading ??= await this.#begin();
    const reading = this.#reading;
    const { known, fresh, newest } = reading;
    const hasMore = () => reading.page.next && fresh.length < ROWS_MAX;
    for (let count = 0; count < pages && hasMore(); count++) {
      const page = await call("page_activity", this.key.address, reading.page.next, ...known.anchor);
      if (!page) {
        this.#reading = null;
        throw new Error(t("the chain has changed while the history was read"));
      }
      reading.page = page;
      fresh.push(...page.rows);
    }
    const rows = [...fresh, ...settledRows(known)].slice(0, ROWS_MAX);
    if (!hasMore()) await this.#finish(reading, rows);
    // An earlier item keeps its decrypted message.
    const before = new Map(this.items.map(item => [item.hash, item]));
    this.items = rows.map(row => (before.get(row.hash) ?? this.#itemOf(row)).executed(row, newest));
    this.balance = BigInt(newest.balance);
    this.note = this.isCut ? CUT : newest.note;
  }

  /** @param {Row} row */
  #itemOf(row) {
    return new Item(row, this.key, row.chainId ?? this.chainId, row.isOfEarlierChain ? undefined : this.capabilities);
  }

  /** @returns {Promise<Reading>} */
  async #begin() {
    const { address } = this.key;
    const stored = this.#stored;
    let known = this.#fetched ?? stored;
    const seen = [known, stored].flatMap(fetched =>
      settledRows(fetched).map(row => ({
        ...row,
        isOfEarlierChain: this.isOfEarlierChain(fetched),
        chainId: fetched.chainId,
      })),
    );
    let newest = await call("page_activity", address, null, ...known.anchor);
    // The node's chain lacks the anchor, or it has older blocks than at the first fetch.
    if (!newest || newest.first < known.first) {
      known = NOTHING;
      newest = await call("page_activity", address, null);
    }
    return { known, seen, newest, page: newest, fresh: [...newest.rows] };
  }

  /**
   * Note the rows that the chain has lost, and store the others.
   * @param {Reading} reading
   * @param {Row[]} rows
   */
  async #finish({ known, seen, newest, page, fresh }, rows) {
    const { address } = this.key;
    // Up to this block, a row may be absent because the node has pruned it or the list is cut.
    const incomplete = Math.max(page.first, rows[ROWS_MAX - 1]?.block ?? 0);
    const present = new Set(rows.map(idOf));
    const missing = seen.filter(
      row => row.succeeded && (row.isOfEarlierChain || row.block > incomplete) && !present.has(idOf(row)),
    );
    // A node that is catching up may still get those blocks. Until then, the earlier copies stay.
    const isBehind = !newest.ready && missing.some(row => !row.isOfEarlierChain && row.block > newest.safe);
    /** @param {Row} row */
    const itemOf = row => this.#itemOf(row).executed(row, newest);
    this.awaited = isBehind ? missing.map(itemOf) : [];
    const areLossesStored = await this.losses.update(isBehind ? [] : missing, present);
    if (!isBehind) {
      const first = known === NOTHING ? newest.first : known.first;
      const { genesisHash, chainId } = this;
      this.#fetched = { rows, anchor: [newest.safe, newest.safeHash], first, genesisHash, chainId };
      // A message opens only with the id of its own chain, which releases before 0.20 did not store.
      const hasNews = fresh.length || missing.length || (rows.length && !known.chainId);
      if (areLossesStored && hasNews) await cache.save(cacheKey(address), this.#fetched);
    }

    const times = new Map(rows.filter(row => row.succeeded).map(row => [contentOf(row), row.time]));
    this.#absent = this.losses.rows.map(row => {
      const item = itemOf(row);
      if (row.isOfEarlierChain) return Object.assign(item, { state: "earlier-chain" });
      const repeatedAt = times.get(contentOf(row));
      return Object.assign(item, { state: repeatedAt ? "repeated" : "lost", repeatedAt });
    });
    this.#reading = null;
  }
}
