// An account's statement as CSV, in the locale's way of writing numbers.
import { formatAmount } from "../lib/amounts.js";
import { formatTable } from "../lib/csv.js";
import { currency, decimalMark } from "../lib/local-amounts.js";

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
 * Return the statement, oldest first. Each row's balance is the one before it, plus amount, minus fee.
 * @param {{items: import("./history.js").Item[], balance: bigint}} history
 * @param {(address: string) => string | null} nameOf
 * @param {string} [locale]
 */
export function statementOf({ items, balance }, nameOf, locale) {
  const mark = decimalMark(locale);
  /** @param {bigint} wei */
  const number = wei => ({ number: (wei < 0n ? `-${formatAmount(-wei)}` : formatAmount(wei)).replace(".", mark) });
  const moves = items.filter(item => item.amount || item.fee).reverse();
  let running = moves.reduce((rest, item) => rest - item.amount + item.fee, balance);
  /** @type {import("../lib/csv.js").Cell[][]} */
  const rows = [COLUMNS];
  if (running) rows.push(["", "opening", "", "", UNLISTED, number(running), number(0n), number(running), "", ""]);
  for (const { time = 0, kind, peer, text, amount, fee, state, hash } of moves) {
    running += amount - fee;
    const moment = new Date(1000 * time).toISOString().slice(0, 19).replace("T", " ");
    const about = [kind === "message" && amount ? "payment" : kind, asText(peer && nameOf(peer)), peer, asText(text)];
    rows.push([moment, ...about, number(amount), number(fee), number(running), state, hash]);
  }
  const labelled = rows.map((row, place) => (currency ? [...row, place ? currency.symbol : "currency"] : row));
  return formatTable(labelled, mark === "," ? ";" : ",");
}
