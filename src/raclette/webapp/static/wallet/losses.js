// Transactions that this browser has seen settled and the chain has lost, as by a restore from a backup.
// Those with `isOfEarlierChain` are not lost: the server has another genesis now, whose balances may include them.
//
// Format 1: IndexedDB has the rows and the peers' names, which may be many. Local storage has the ids of dismissed
// rows, so that every tab hides them at once and none adds them again.
import * as cache from "../lib/cache.js";
import * as storage from "../lib/storage.js";

/** @import {Row} from "./history.js" */

// The length of "0x" and eight bytes.
const ID_DIGITS = 18;
const FIRST_GENESIS = "first-genesis/1";

/**
 * Identify one execution. After a restore, an equal payment gets the nonce of the lost one, and may get its hash.
 * @param {{hash: string, time?: number}} row
 */
export const idOf = ({ hash, time }) => `${hash.slice(0, ID_DIGITS)}/${time}`;

/**
 * Return the genesis hash of stored histories and paid requests that name none, as those of older releases do.
 * The first call fixes it to the chain that this browser has seen last, or else to the `current` one.
 * @param {string} current
 * @returns {string}
 */
export function firstGenesis(current) {
  const stored = storage.load(FIRST_GENESIS);
  if (stored) return stored;
  const first = storage.load("chain")?.genesisHash ?? current;
  storage.trySave(FIRST_GENESIS, first);
  return first;
}

export class Losses {
  /** @type {Row[]} Newest first. */
  rows = [];
  /** @type {Record<string, string>} Names by address. The chain may lose a name together with its payments. */
  names = {};
  #rowsKey;
  #namesKey;
  #dismissedKey;

  /** @param {string} address */
  constructor(address) {
    this.#rowsKey = `lost/1/${address}`;
    this.#namesKey = `names/1/${address}`;
    this.#dismissedKey = `lost-dismissed/1/${address}`;
  }

  /** @returns {Set<string>} */
  dismissed() {
    return new Set(storage.load(this.#dismissedKey));
  }

  /**
   * Hide transactions in every tab. Throws if the browser refuses.
   * @param {string[]} ids
   */
  dismiss(ids) {
    storage.save(this.#dismissedKey, [...this.dismissed(), ...ids]);
  }

  /**
   * Add rows to those of all tabs, and drop those that the chain has after all. Return whether the browser stored them.
   * @param {Row[]} missing
   * @param {Set<string>} present The ids of the chain's rows.
   */
  async update(missing, present) {
    const dismissed = this.dismissed();
    const absent = [...dismissed].filter(id => !present.has(id));
    if (absent.length < dismissed.size) storage.trySave(this.#dismissedKey, absent);
    /** @param {Row[]} stored */
    const merge = (stored = []) => {
      // The stored row wins: a payment that its own chain has lost stays lost on the next.
      const byId = new Map([...missing, ...this.rows, ...stored].map(row => [idOf(row), row]));
      const open = [...byId.values()].filter(row => !present.has(idOf(row)) && !dismissed.has(idOf(row)));
      return open.sort((a, b) => b.time - a.time);
    };
    const saved = await cache.update(this.#rowsKey, merge);
    this.rows = saved ?? merge();
    return Boolean(saved);
  }

  /** @param {Map<string, string | null>} names */
  async keepNames(names) {
    for (const [address, name] of names) {
      if (name) this.names[address] = name;
    }
    this.names = (await cache.update(this.#namesKey, stored => ({ ...stored, ...this.names }))) ?? this.names;
  }

  async forget() {
    storage.remove(this.#dismissedKey);
    await Promise.all([this.#rowsKey, this.#namesKey].map(cache.remove));
  }
}
