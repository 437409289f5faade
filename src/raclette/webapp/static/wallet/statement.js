// An account's statement and its lost transactions as CSV, in the locale's way of writing numbers.
import { formatAmount } from "../lib/amounts.js";
import { asText, formatTable } from "../lib/csv.js";
import { currency, decimalMark } from "../lib/local-amounts.js";
import { rest } from "../lib/slices.js";
import { localTime, zone } from "./local-time.js";

/** @import {Item} from "./history.js" */
/** @typedef {import("../lib/csv.js").Cell | bigint} Cell Amounts are in wei. */
/** @typedef {(address: string) => string | null} NameOf */

const COLUMNS = ["kind", "name", "address", "message", "amount", "fee", "balance", "status", "transaction"];
const ALWAYS = { first: "", last: "", zone: "", start: 0, end: Infinity };
const ROWS_BETWEEN_REPORTS = 100;
const UNLISTED = "From genesis, block rewards, or transactions that this history lacks";

/**
 * Return an item's cells from the time to the fee.
 * @param {Item} item
 * @param {NameOf} nameOf
 */
function cellsOf({ time = 0, kind, peer, text, amount, fee }, nameOf) {
  const about = [kind === "message" && amount ? "payment" : kind, asText(peer && nameOf(peer)), peer, asText(text)];
  return [localTime(time), ...about, amount, fee];
}

/** @type {(wei: bigint, mark: string) => {number: string}} */
export const amountCell = (wei, mark) => ({
  number: (wei < 0n ? `-${formatAmount(-wei)}` : formatAmount(wei)).replace(".", mark),
});

/** A CSV file that grows by rows. A chain with its own money adds a column for that. */
class Table {
  /**
   * @param {string[]} columns Those after the time.
   * @param {string} [locale]
   */
  constructor(columns, locale) {
    this.mark = decimalMark(locale);
    /** @type {";" | ","} */
    this.separator = this.mark === "," ? ";" : ",";
    const titles = [`time (${zone()})`, ...columns];
    this.text = formatTable([currency ? [...titles, "currency"] : titles], this.separator);
  }

  /** @param {Cell[]} row */
  add(row) {
    const cells = row.map(cell => (typeof cell === "bigint" ? amountCell(cell, this.mark) : cell));
    // Only the first row has a byte order mark.
    this.text += formatTable([currency ? [...cells, currency.symbol] : cells], this.separator).slice(1);
  }
}

/**
 * Return the statement, oldest first. Each row's balance is the one before it, plus amount, minus fee.
 * @param {{items: Item[], balance: bigint, note?: string}} history The note says why items are missing.
 * @param {NameOf} nameOf
 * @param {string} [locale]
 * @param {{period?: import("./periods.js").Period, onProgress?: (done: number, count: number) => void}} options
 */
export async function statementOf({ items, balance, note }, nameOf, locale, { period = ALWAYS, onProgress } = {}) {
  const since = items.filter(({ amount, fee, time = 0 }) => (amount || fee) && time >= period.start).reverse();
  const moves = since.filter(({ time = 0 }) => time < period.end);
  let running = since.reduce((left, item) => left - item.amount + item.fee, balance);
  const table = new Table(COLUMNS, locale);
  const about = (period.first || period.last) && `Period ${period.first} to ${period.last}, time zone ${period.zone}`;
  const remark = [about || UNLISTED, note].filter(Boolean).join(". ");
  if (running || about || note) table.add(["", "opening", "", "", remark, running, 0n, running, "", ""]);
  for (const [place, item] of moves.entries()) {
    if (place % ROWS_BETWEEN_REPORTS === 0) onProgress?.(place + 1, moves.length);
    await rest();
    running += item.amount - item.fee;
    table.add([...cellsOf(item, nameOf), running, item.state, item.hash]);
  }
  return table.text;
}

/**
 * Return lost transactions, oldest first, in the statement's columns without the balance.
 * @param {Item[]} items
 * @param {NameOf} nameOf
 * @param {string} [note] What the node lacks.
 */
export function lossesOf(items, nameOf, note) {
  const table = new Table(COLUMNS.filter(column => column !== "balance"));
  for (const item of [...items].reverse()) table.add([...cellsOf(item, nameOf), item.state, item.hash]);
  if (note) table.add(["", "note", "", "", note, "", "", "", ""]);
  return table.text;
}
