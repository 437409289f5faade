// The sheets of a list's file: those of a workbook, or the one of a text.
import { t } from "../../lib/texts.js";
import { QUOTED_CELL, splitRecords, takeDelimiter } from "./delimited.js";
import { isAddress, isQuantity, isTitle } from "./layout.js";
import { recipientRows } from "./recipients.js";

/**
 * A row with values, without the empty cells at its end; in a text, `width` counts those too. `look` is hidden, struck
 * or empty.
 * @typedef {object} Row
 * @property {number} line
 * @property {string[]} cells
 * @property {string} look
 * @property {number} width
 * @property {string} [written] In a text, the row with its quotes and spaces.
 * @property {number[]} [hiddenColumns] In a workbook, the indexes of the values that stand in hidden columns.
 */
/** @typedef {{name: string, rows: Row[], isHidden?: boolean}} Sheet */

export const FILE_BYTES_MAX = 5_000_000;
const COLUMNS_MAX = 100;
// A quoted cell, then perhaps a mail address, and any spaces before the cell's end.
const QUOTED_WITH_TAIL = new RegExp(`${QUOTED_CELL.source}( *<[^<>"\\n]*>)?(?: +(?=[,;|\\t\\n]|$))?`, "g");
const NO_TEXT = t(
  "This file is neither text nor an .xlsx workbook. In Excel or LibreOffice, choose Save As and the type CSV; or copy the cells and paste them here.",
);
const NOT_UTF8 = t(
  "This file is not saved as UTF-8, so letters such as é would be garbled. Save it as CSV UTF-8 or as .xlsx; or copy the cells and paste them here.",
);

/** @type {(bytes: Uint8Array, ...marks: number[]) => boolean} */
const starts = (bytes, ...marks) => marks.every((mark, i) => bytes[i] === mark);

/**
 * Return the sheets with values. Throws for another kind of file.
 * @param {Uint8Array} bytes
 * @returns {Promise<Sheet[]>}
 */
export async function readSheets(bytes) {
  const sheets = starts(bytes, 0x50, 0x4b, 3, 4)
    ? (await import("./workbook.js")).readWorkbook(bytes)
    : [{ name: "", rows: parseRows(decode(bytes)) }];
  return sheets.filter(sheet => sheet.rows.length);
}

/**
 * Return the text of a file in UTF-8 or UTF-16. Throws for another encoding, which only a guess could name.
 * @param {Uint8Array} bytes
 */
function decode(bytes) {
  let encoding = "utf-8";
  if (starts(bytes, 0xff, 0xfe) || bytes[1] === 0) encoding = "utf-16le";
  else if (starts(bytes, 0xfe, 0xff) || bytes[0] === 0) encoding = "utf-16be";
  const text = new TextDecoder(encoding).decode(bytes);
  if (text.includes("\0") || starts(bytes, 0xd0, 0xcf, 0x11, 0xe0)) throw new Error(NO_TEXT);
  if (text.includes("\ufffd")) throw new Error(NOT_UTF8);
  return text.replace(/\r\n?/g, "\n");
}

/**
 * Split a list of recipients, or else a table, into rows.
 * @param {string} whole
 * @returns {Row[]}
 */
function parseRows(whole) {
  const recipients = recipientRows(whole);
  if (recipients) return recipients;
  const [delimiter, text] = takeDelimiter(whole);
  const rows = rowsOf(text, delimiter ?? delimiterOfWords(text));
  if (rows.length === 1 && rows[0].cells.every(isAddress)) {
    // A row of a spreadsheet: one voter for each cell.
    return rows[0].cells.map((cell, place) => ({ line: place + 1, cells: [cell], look: "", width: 1 }));
  }
  const titled = text.includes("@") ? [] : rows.filter(row => row.cells.some(isTitle));
  const hasNumbers = rows.some(row => row.cells.slice(1).some(isQuantity));
  if (titled.length && !hasNumbers && titled.every(row => row.width === 1)) {
    // Names such as Meier, Ann.
    return rows.map(row => ({ ...row, cells: [row.cells.join(", ")], width: 1 }));
  }
  const wide = rows.find(row => row.cells.length > COLUMNS_MAX);
  if (wide)
    throw new Error(
      t("Row {line} has {count} columns; accepted: at most {max}.", {
        line: wide.line,
        count: wide.cells.length,
        max: COLUMNS_MAX,
      }),
    );
  return rows;
}

/**
 * Return a space if that separates titles, or one word and an address. Else return the comma, which leaves lines whole.
 * @param {string} text
 */
function delimiterOfWords(text) {
  const first = text.trim().split("\n", 1)[0].trim();
  const hasTitles = !isTitle(first) && first.split(/\s+/).every(isTitle);
  return hasTitles || /^[^\s@]+ +[^\s@<]+@\S+( +[0-9]+)?$/.test(first) ? " " : ",";
}

/**
 * Return the rows that are not empty, with cleaned cells.
 * @param {string} source
 * @param {string} delimiter
 * @returns {Row[]}
 */
function rowsOf(source, delimiter) {
  // Move the closing quote of `"Meier, Ann" <ann@example.org>` to the cell's end, where CSV needs it.
  const text = source.replace(
    QUOTED_WITH_TAIL,
    (_, before, quoted, address = "") => `${before}${quoted.slice(0, -1)}${address}"`,
  );
  const lines = text.split("\n");
  return [...splitRecords(text, delimiter)].flatMap(({ line, cells: writtenCells }) => {
    const lineCount = writtenCells.join("").split("\n").length;
    const written = lines.slice(line - 1, line - 1 + lineCount).join("\n");
    const mayHaveComment = writtenCells.length === 1 && !/^ *"/.test(lines[line - 1]);
    const cells = writtenCells.map(cell => cleaned(mayHaveComment ? cell.replace(/\s#(\D.*)?$/, "") : cell));
    while (cells.at(-1) === "") cells.pop();
    return cells.length ? [{ line, cells, look: "", width: writtenCells.length, written }] : [];
  });
}

/**
 * Return a cell on one line, without a stray separator at its end or single quotes around it.
 * @param {string} cell
 */
const cleaned = cell =>
  cell
    .replace(/\s+/g, " ")
    .trim()
    .replace(/ ?[,;]$/, "")
    .replace(/^'(.*)'$/, "$1");
