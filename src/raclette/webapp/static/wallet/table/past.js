// The facts for `reconcile.js`: the open account's earlier payments, and the ids that they carry.
import { fromHex } from "../../lib/bytes.js";
import { refuseIfBehind } from "../../lib/horizon.js";
import { unsettled, WAITING } from "../../lib/outbox.js";
import { call, Unreachable } from "../../lib/rpc.js";
import { t } from "../../lib/texts.js";
import { signTransaction } from "../../lib/transactions.js";
import { personsIn, readEach, sentByFormerKeys } from "../persons.js";
import { refresh, session } from "../session.js";
import { asResaved, markOf, oldRowId, tableId } from "./ids.js";
import { originOf, readLog } from "./log.js";
import { grouped } from "./reconcile.js";

/**
 * @import {Item} from "../history.js"
 * @import {Rounds} from "./ids.js"
 * @import {Log} from "./log.js"
 * @import {Paid, Wanted} from "./reconcile.js"
 * @typedef {Paid & {item: Item}} Earlier
 */

// Release 0.27 sent a payee's rows in the order 1, 10, 11, 2, so an interruption leaves gaps among the ordinals.
const OLD_GAPS_MAX = 100;

/** The account's payments before a nonce. A payment that is missing here competes with the next one for it. */
export class Past {
  nonce = 0;
  isWhole = true;
  /** @type {Set<string>} The ids of this browser's payments that may be in the missing part of the history. */
  hiddenIds = new Set();
  /** @type {Item[]} Those of all its keys, the oldest first. */
  #payments = [];
  /** @type {Item[]} The present key's payments to the table's payees whose ids only their marks can tell. */
  #unidentified = [];
  /** @type {Map<string, any>} The node's transactions by hash. */
  #transactions = new Map();
  /** @type {Map<string, string>} The ids that the marks have shown, by hash. */
  #found = new Map();
  /** @type {(item: Item) => string} */
  #personOf = item => item.peer ?? "";

  /** @param {Log} log */
  constructor(log) {
    this.log = log;
  }

  /**
   * Read the nonce, and then the history. Throws while a transaction waits, or the history cannot be read.
   * @param {string[]} payees
   */
  static async read(payees) {
    const { address } = session.key;
    // The table's first payment would release a waiting one, which may be one of its rows.
    if (await call("page_hasQueued", address))
      throw new Error(
        t(
          "A payment of this account waits behind one that was lost. Your next single payment releases it. Then pay the table.",
        ),
      );
    const counts = ["latest", "pending"].map(block => call("eth_getTransactionCount", address, block));
    const [nonce, next] = (await Promise.all(counts)).map(Number);
    await refresh();
    refuseIfBehind();
    if (session.outage || session.historyProblem) throw new Error(session.outage || session.historyProblem);
    if (next !== nonce || unsettled(address).some(record => record.nonce >= nonce)) throw new Error(WAITING);
    const own = session.history?.items.filter(item => item.isOwn) ?? [];
    const former = await sentByFormerKeys(own);
    const past = new Past(await readLog());
    Object.assign(past, { nonce, isWhole: own.length >= nonce && former.isWhole });
    const shown = new Set(own.map(item => item.hash));
    // A fork can revive a row that has lost its nonce, until the rival is safe.
    if (unsettled(address).some(({ hash }) => hash in past.log.ids && !shown.has(hash))) throw new Error(WAITING);
    const hidden = Object.entries(past.log.ids).filter(([hash]) => own.length < nonce && !shown.has(hash));
    past.hiddenIds = new Set(hidden.flatMap(([, ids]) => ids));
    // A failed transaction has the amount 0.
    past.#payments = [...own, ...former.items].filter(item => item.amount < 0n).reverse();
    past.#personOf = await personsIn(past.#payments, payees);
    const [present, wanted] = [new Set(own), new Set(payees)];
    past.#unidentified = past.#payments.filter(
      item => present.has(item) && !(item.hash in past.log.ids) && wanted.has(past.#personOf(item)),
    );
    await readEach(past.#unidentified, item => past.#fetch(item));
    return past;
  }

  /** @param {Item} item */
  async #fetch({ hash }) {
    const sent = await call("eth_getTransactionByHash", hash);
    if (!sent) throw new Unreachable(); // the node has just lost or pruned its block
    this.#transactions.set(hash, sent);
  }

  /** The block of the account's last payment. */
  get height() {
    return this.#payments.at(-1)?.block ?? 0;
  }

  /**
   * Return the payments, the oldest first.
   * @param {string[]} wanted The ids of the table.
   * @returns {Earlier[]}
   */
  payments(wanted) {
    const { tables, tableIds, listed } = this.log;
    const present = new Set(wanted.map(asResaved));
    const versions = new Set(Object.keys(tableIds).filter(key => tableIds[key].some(id => present.has(id))));
    return this.#payments.map(item => {
      const found = this.#found.get(item.hash);
      const ids = this.log.ids[item.hash] ?? (found ? [found] : []);
      return {
        item,
        payee: this.#personOf(item),
        value: -item.amount,
        ids,
        origin: originOf(this.log, item, ids, wanted),
        table: tables[ids[0]],
        tie: listed[item.hash]?.some(id => present.has(id)) ? "listed" : versions.has(tables[ids[0]]) ? "version" : "",
      };
    });
  }

  /**
   * Search for the rows' own ids.
   * @param {Wanted[]} rows In the order of their sending.
   */
  searchRows(rows) {
    const candidates = grouped(this.#unidentified, this.#personOf);
    for (const { payee, id } of rows) this.#take(candidates.get(payee) ?? [], id, id);
  }

  /**
   * Search for a table's id, and for the ids that release 0.27 gave its rows.
   * @param {string} name
   * @param {string} oldName
   */
  searchTable(name, oldName) {
    const id = tableId(name);
    for (const item of this.#unidentified) if (this.#carries(item, id)) this.#found.set(item.hash, id);
    for (const [address, remaining] of grouped(this.#unidentified, item => item.peer ?? "")) {
      let gapsLeft = this.#take(remaining, oldRowId(oldName, address, 1), id) ? OLD_GAPS_MAX : 0;
      // Older payments are of other tables.
      const first = this.#payments.find(item => item.peer === address && this.#found.get(item.hash) === id);
      const later = remaining.filter(item => (item.block ?? 0) >= (first?.block ?? 0));
      for (let ordinal = 2; gapsLeft && later.length; ordinal++)
        if (!this.#take(later, oldRowId(oldName, address, ordinal), id)) gapsLeft--;
    }
  }

  /**
   * Return the number of the last round that has begun; 0 if none has.
   * @param {Rounds} rounds
   */
  lastRound(rounds) {
    const unidentified = new Set(this.#unidentified);
    /** @param {string[]} ids */
    const lastIn = ids => Math.max(0, ...ids.map(id => rounds.numberIn(id)));
    let round = 0;
    for (const item of this.#payments) {
      const firstIds = [tableId(rounds.name(round + 1)), oldRowId(rounds.oldName(round + 1), item.peer ?? "", 1)];
      if (unidentified.has(item) && firstIds.some(id => this.#carries(item, id))) round++;
      round = Math.max(round, lastIn(this.log.ids[item.hash] ?? []));
    }
    return Math.max(round, lastIn(Object.keys(this.log.unfinished)));
  }

  /**
   * Remove the candidate that is signed under an id, and note it as one of `countsFor`. Return whether there is one.
   * The next search begins behind it, where the next row is.
   * @param {Item[]} candidates
   * @param {string} id
   * @param {string} countsFor
   */
  #take(candidates, id, countsFor) {
    const at = candidates.findIndex(item => this.#carries(item, id));
    if (at < 0) return false;
    this.#found.set(candidates[at].hash, countsFor);
    candidates.push(...candidates.splice(0, at + 1).slice(0, -1));
    return true;
  }

  /**
   * Return whether a payment has an id's mark: signing it again with that mark gives the same hash.
   * @param {Item} item
   * @param {string} id
   */
  #carries({ hash }, id) {
    const sent = this.#transactions.get(hash);
    if (!sent.maxFeePerGas) return false; // an older type of transaction, which gets no mark
    const [chainId, nonce, gas, value, maxFee, tip] = [
      sent.chainId,
      sent.nonce,
      sent.gas,
      sent.value,
      sent.maxFeePerGas,
      sent.maxPriorityFeePerGas,
    ].map(BigInt);
    const fields = {
      chainId,
      nonce,
      gas,
      value,
      maxFee,
      tip,
      to: sent.to,
      data: fromHex(sent.input),
      mark: markOf(id),
    };
    return signTransaction(session.key, fields).hash === hash;
  }
}
