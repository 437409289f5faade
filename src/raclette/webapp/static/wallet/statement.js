// An account's statement and its lost transactions as CSV, in the locale's way of writing numbers.
import { formatAmount } from "../lib/amounts.js";
import { formatTable } from "../lib/csv.js";
import { currency, decimalMark } from "../lib/local-amounts.js";

/** @import {Item} from "./history.js" */
/** @typedef {import("../lib/csv.js").Cell | bigint} Cell Amounts are in wei. */
/** @typedef {(address: string) => string | null} NameOf */

const COLUMNS = [
  "time (UTC)",
  "kind",
  "name",
  "address",
  "message",
  "amount",
  "fee",
  "balance",
  "status",
  "transaction",
];
const UNLISTED = "From genesis, block rewards, or transactions that this history lacks";

/**
 * Keep a spreadsheet from reading a text such as "007" or "3-4" as a number or date.
 * @param {string | null | undefined} text
 */
const asText = text => text?.replace(/^(?=\d[\d\s.,:/%e-]*$)/i, "'");

/**
 * Return an item's cells from the time to the fee.
 * @param {Item} item
 * @param {NameOf} nameOf
 */
function cellsOf({ time = 0, kind, peer, text, amount, fee }, nameOf) {
  const moment = new Date(1000 * time).toISOString().slice(0, 19).replace("T", " ");
  const about = [kind === "message" && amount ? "payment" : kind, asText(peer && nameOf(peer)), peer, asText(text)];
  return [moment, ...about, amount, fee];
}

/**
 * @param {Cell[][]} rows The first has the columns' names.
 * @param {string} [locale]
 */
function tableOf(rows, locale) {
  const mark = decimalMark(locale);
  /** @param {bigint} wei */
  const number = wei => ({ number: (wei < 0n ? `-${formatAmount(-wei)}` : formatAmount(wei)).replace(".", mark) });
  const written = rows.map(row => row.map(cell => (typeof cell === "bigint" ? number(cell) : cell)));
  const labelled = written.map((row, place) => (currency ? [...row, place ? currency.symbol : "currency"] : row));
  return formatTable(labelled, mark === "," ? ";" : ",");
}

/**
 * Return the statement, oldest first. Each row's balance is the one before it, plus amount, minus fee.
 * @param {{items: Item[], balance: bigint}} history
 * @param {NameOf} nameOf
 * @param {string} [locale]
 */
export function statementOf({ items, balance }, nameOf, locale) {
  const moves = items.filter(item => item.amount || item.fee).reverse();
  let running = moves.reduce((rest, item) => rest - item.amount + item.fee, balance);
  /** @type {Cell[][]} */
  const rows = [COLUMNS];
  if (running) rows.push(["", "opening", "", "", UNLISTED, running, 0n, running, "", ""]);
  for (const item of moves) {
    running += item.amount - item.fee;
    rows.push([...cellsOf(item, nameOf), running, item.state, item.hash]);
  }
  return tableOf(rows, locale);
}

/**
 * Return lost transactions, oldest first, in the statement's columns without the balance.
 * @param {Item[]} items
 * @param {NameOf} nameOf
 */
export function lossesOf(items, nameOf) {
  const rows = items.map(item => [...cellsOf(item, nameOf), item.state, item.hash]).reverse();
  return tableOf([COLUMNS.filter(column => column !== "balance"), ...rows]);
}
