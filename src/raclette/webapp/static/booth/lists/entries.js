// The rows of a list as voters, under a layout, each with the doubts about it.
import { privately } from "../../lib/dom.js";
import { t } from "../../lib/texts.js";
import { compareRows } from "./doubts.js";
import { columnsOf, isAddress, isComment, isTitle, mailbox, means, titlesOf } from "./layout.js";

/** @typedef {import("./sheets.js").Row} Row */
/** @typedef {import("./doubts.js").Entry} Entry */
/** @typedef {Generator<import("./doubts.js").Doubt>} Doubts */

export const WEIGHT_MAX = 10 ** 9;
// The text of a formula without a stored result, in the style of a spreadsheet's errors.
export const NO_RESULT = "#FORMULA!";
const ERROR = /#[A-Z/0]+[!?]|#N\/A/;
// The apostrophe that a mail-merge file has before a formula.
const GUARD = /(^|;)'(?=[\s"]*[-=+@\uff1d\uff0b\uff0d\uff20])/g;
const INVISIBLE = /^[\s\p{Cf}]+|(?<![\s\p{Cf}])[\s\p{Cf}]+$/gu;

/** @param {string} text */
const quoted = (text = "") => `"${text.slice(0, 60)}"`;

/**
 * Return the row's cells in these columns, as one text.
 * @param {Row} row
 * @param {number[]} columns
 */
export const textAt = (row, columns) =>
  columns
    .map(column => row.cells[column]?.replace(INVISIBLE, "").replace(GUARD, "$1"))
    .filter(Boolean)
    .join(" ");

/**
 * Return the rows that may be voters: all but header, titles and comments. Those `leftOut` repeat no other.
 * @param {Row[]} rows
 * @param {import("./layout.js").Layout} layout
 * @param {Set<number>} leftOut
 */
export function readEntries(rows, layout, leftOut = new Set()) {
  const titles = titlesOf(rows, layout.header);
  const header = rows.find(row => row.line === layout.header) ?? { line: 0, cells: [], look: "", width: 0 };
  const [names, addresses, weights, unused] = ["name", "address", "weight", "unused"].map(role =>
    columnsOf(layout.roles, role),
  );
  /** @param {number} column */
  const rank = column => ["last", "first"].findIndex(kind => means(kind, titles[column]));
  names.sort((a, b) => rank(b) - rank(a));
  const body = rows.filter(row => row.line > header.line);
  const denials = new Map(unused.map(column => [column, denialsOf(body, column, titles[column])]));
  const above = rows.filter(row => row.line < header.line && row.cells.length > 1 && row.cells.some(isAddress));
  const entries = [...above, ...body.filter(row => !isComment(row))].map(row => {
    const [shown, email] = mailbox(textAt(row, addresses));
    const weight = weights.length ? textAt(row, weights) : "1";
    /** @type {Entry} */
    const entry = { row, name: textAt(row, names) || shown, email, weight: weightOf(weight), doubts: [] };
    entry.doubts.push(...ofLooks(row, header, denials), ...ofValues(entry, weight));
    return entry;
  });
  compareRows(entries, leftOut);
  return entries;
}

/**
 * Return the values by which a column denies a vote: if its title is about that, and it has other values too.
 * @param {Row[]} body
 * @param {number} column
 * @param {string} title
 */
function denialsOf(body, column, title) {
  const isStanding = means("standing", title);
  const values = new Set(isStanding || means("status", title) ? body.map(row => row.cells[column] ?? "") : []);
  const found = [...values].filter(value => means("no", value));
  const blanks = ["", "-"].filter(value => values.has(value));
  // A blank denies only beside a value that allows.
  if (isStanding && found.length + blanks.length < values.size) found.push(...blanks);
  return new Set(found.length === values.size ? [] : found);
}

/**
 * Return a cell's weight; 0 if it is none.
 * @param {string} cell
 */
function weightOf(cell) {
  const weight = Number(/^(\d{1,10})([.,]00?)?$/.exec(cell.replace(/(?<=\d)[\s'’](?=\d{3})/g, ""))?.[1]);
  return weight <= WEIGHT_MAX ? weight : 0;
}

/**
 * @param {Row} row
 * @param {Row} header
 * @param {Map<number, Set<string>>} denials
 * @returns {Doubts}
 */
function* ofLooks({ line, cells, look }, header, denials) {
  if (look) yield { kind: look, text: look === "hidden" ? t("is hidden or filtered out") : t("is struck out") };
  if (line < header.line) yield { kind: "above", text: t("stands above the header") };
  const all = cells.join("\n");
  if (all === header.cells.join("\n") || (!all.includes("@") && cells.filter(isTitle).length > 1)) {
    yield { kind: "header", text: t("looks like the names of columns") };
  }
  if (header.width > 1 && cells.length > header.width) {
    yield {
      kind: "cells",
      text: t("has {count} cells below a header of {width}", { count: cells.length, width: header.width }),
    };
  }
  if (/^#\D/.test(cells[0]) && cells[0].search(ERROR) !== 0) {
    yield { kind: "comment", text: t("begins with #, and may be a comment") };
  }
  for (const [column, values] of denials) {
    if (values.has(cells[column] ?? "")) {
      yield {
        kind: "standing",
        text: t("has {cell} under {column}", { cell: quoted(cells[column]), column: quoted(header.cells[column]) }),
      };
    }
  }
}

/**
 * @param {Entry} entry
 * @param {string} written
 * @returns {Doubts}
 */
function* ofValues({ name, email, weight }, written) {
  const error = ERROR.exec(`${name} ${written}`)?.[0];
  if (error) {
    const text =
      error === NO_RESULT ? t("has a formula without a stored result") : t("has the error {error}", { error });
    yield { kind: "error", text, isFault: true };
  } else if (!weight) {
    const text = t(
      "has the weight {weight}, instead of a whole number from 1 (for fractions, multiply all weights by 10 or 100)",
      { weight: quoted(written) },
    );
    yield { kind: "weight", text, isFault: true };
  }
  if (!name && !email) yield { kind: "empty", text: t("has neither a name nor a mail address"), isFault: true };
  if (email && !isAddress(email)) {
    const cell = privately(quoted(email));
    yield { kind: "bad-address", text: t("has {cell}, which is not one valid mail address", { cell }) };
  }
}
