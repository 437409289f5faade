// The doubts that come from comparing a list's rows: sums, gaps and repetitions.
import { t } from "../../lib/texts.js";

/** @type {Record<string, (line: number) => string>} */
const SAME = {
  voter: line => t("has the same voter as row {line}", { line }),
  name: line => t("has the same name as row {line}", { line }),
  address: line => t("has the same address as row {line}", { line }),
};

/**
 * What is odd about a row. One with a fault can only be left out.
 * @typedef {{kind: string, text: string, isFault?: boolean}} Doubt
 */
/**
 * A row, the voter that it is read as, and the doubts about that. An invalid weight is 0.
 * @typedef {{row: import("./sheets.js").Row, name: string, email: string, weight: number, doubts: Doubt[]}} Entry
 */

// A row with a mail address is suspected only as the total of so many others: 1, 2 and 3 are ordinary weights.
const SUMMANDS_MIN = 3;

/** @param {Entry} entry */
const hasAddress = entry => entry.email.includes("@");

/**
 * Return a text in a form that ignores case and the order of its words.
 * @param {string} text
 */
export const wordsOf = text =>
  text
    .normalize()
    .toLowerCase()
    .split(/[\s,]+/)
    .sort()
    .join(" ")
    .trim();

/**
 * Add these doubts to the entries.
 * @param {Entry[]} entries
 * @param {Set<number>} leftOut
 */
export function compareRows(entries, leftOut) {
  const weighed = entries.filter(entry => entry.weight);
  for (const entry of new Set([...sums(weighed), ...sums([...weighed].reverse())])) {
    entry.doubts.push({ kind: "sum", text: t("looks like a row of sums") });
  }
  markGaps(entries);
  markRepetitions(entries, leftOut);
}

/**
 * Yield the rows whose weight is the sum of the voters before them: of all, or of those since the last sum.
 * @param {Entry[]} entries
 */
function* sums(entries) {
  let [count, total, subtotal] = [0, 0, 0];
  for (const entry of entries) {
    // Subtotals that were taken for voters have doubled the total.
    const isHalf = entry === entries.at(-1) && count > SUMMANDS_MIN && 2 * entry.weight === total;
    const isSum = hasAddress(entry)
      ? entry === entries.at(-1) && count >= SUMMANDS_MIN && entry.weight === total
      : isHalf || (count > 1 && [total, subtotal].includes(entry.weight));
    if (isSum) {
      subtotal = 0;
      yield entry;
    } else {
      [count, total, subtotal] = [count + 1, total + entry.weight, subtotal + entry.weight];
    }
  }
}

/**
 * Mark the rows without a name or an address; in a list without addresses, those without a usual cell.
 * @param {Entry[]} entries
 */
function markGaps(entries) {
  const hasMail = entries.some(entry => entry.email);
  const hasNames = entries.some(entry => entry.name);
  const columns = new Set(hasMail ? [] : entries.flatMap(entry => [...entry.row.cells.keys()]));
  const usual = [...columns].filter(i => 2 * entries.filter(entry => entry.row.cells[i]).length >= entries.length);
  for (const { row, name, email, doubts } of entries.filter(entry => entry.name || entry.email)) {
    if (hasMail && !email) doubts.push({ kind: "no-address", text: t("has no mail address, unlike other rows") });
    else if (hasNames && !name) doubts.push({ kind: "no-name", text: t("has no name, unlike other rows") });
    else if (!usual.every(i => row.cells[i])) doubts.push({ kind: "gap", text: t("lacks a cell that most rows have") });
  }
}

/**
 * @param {Entry[]} entries
 * @param {Set<number>} leftOut
 */
function markRepetitions(entries, leftOut) {
  const lines = new Map();
  for (const { row, name, email, doubts } of entries) {
    const texts = { voter: `${name} ${email}`.trim(), name: wordsOf(name), address: email };
    const keys = Object.entries(texts).flatMap(([what, text]) =>
      text ? `${what} ${text.normalize().toLowerCase()}` : [],
    );
    const same = keys.find(key => lines.has(key));
    if (same) {
      const [what] = same.split(" ", 1);
      const text = SAME[what](lines.get(same));
      doubts.push({ kind: `same-${what}`, text, isFault: what === "voter" });
    }
    for (const key of leftOut.has(row.line) ? [] : keys) {
      if (!lines.has(key)) lines.set(key, row.line);
    }
  }
}
