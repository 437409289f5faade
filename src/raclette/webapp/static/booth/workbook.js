// The rows of a workbook (.xlsx). A number is read without its format, so a date becomes a number of days.
import { unzipSync } from "fflate/browser.js";
import { Parser } from "saxen";

/** @typedef {{line: number, cells: string[], width: number}} Row */
/** @typedef {{name: string, attributes: Record<string, string>, text: string, children: Tag[]}} Tag */
/** @typedef {(text: string) => string} Decode */

// Bounds on the time and memory that a small archive can demand.
const UNPACKED_BYTES_MAX = 2 ** 25;
const COLUMNS_MAX = 100;
const STRINGS = "xl/sharedStrings.xml";
const SHEET = /^xl\/worksheets\/[^/]+\.xml$/;

/**
 * Return the rows of the only sheet with values, as `parseTable` does. Throws for any other archive.
 * @param {Uint8Array} bytes
 * @returns {Row[]}
 */
export function readWorkbook(bytes) {
  try {
    const { [STRINGS]: shared, ...files } = unpack(bytes);
    const strings = shared ? tags(parse(shared), "si").map(textOf) : [];
    const sheets = Object.values(files).map(file => rowsOf(parse(file), strings));
    const filled = sheets.filter(rows => rows.length);
    if (filled.length !== 1) throw new Error(`it has ${filled.length} .xlsx sheets with values, instead of one`);
    return filled[0];
  } catch (error) {
    const cause = error instanceof Error ? error.message : error;
    throw new Error(
      `This workbook cannot be read: ${cause}. In Excel or LibreOffice, choose Save As and the type CSV.`,
    );
  }
}

/**
 * @param {Uint8Array} bytes
 * @returns {Record<string, Uint8Array>}
 */
function unpack(bytes) {
  let total = 0;
  /** @param {{name: string, size: number, originalSize: number}} file */
  const filter = file => {
    total += Math.max(file.size, file.originalSize);
    if (total > UNPACKED_BYTES_MAX) throw new Error(`it has more than ${UNPACKED_BYTES_MAX} bytes when unpacked`);
    return file.name === STRINGS || SHEET.test(file.name);
  };
  return unzipSync(bytes, { filter });
}

/**
 * Return the root of an XML file. The pages' security policy forbids the browser's own parser.
 * @param {Uint8Array} file
 */
function parse(file) {
  /** @type {Tag[]} */
  const open = [{ name: "", attributes: {}, text: "", children: [] }];
  const parser = new /** @type {any} */ (Parser)();
  parser.on("openTag", (/** @type {string} */ name, /** @type {() => Record<string, string>} */ attributes) => {
    const tag = { name: name.replace(/^.*:/, ""), attributes: attributes(), text: "", children: [] };
    open[open.length - 1].children.push(tag);
    open.push(tag);
  });
  parser.on("closeTag", () => open.pop());
  parser.on("text", (/** @type {string} */ text, /** @type {Decode} */ decode) => {
    open[open.length - 1].text += decode(text);
  });
  parser.parse(new TextDecoder().decode(file));
  return open[0].children[0];
}

/**
 * @param {Tag} parent
 * @param {string} name
 */
const tags = (parent, name) => parent.children.filter(child => child.name === name);

/**
 * Return a string, which may consist of runs with their own formats.
 * @param {Tag} string
 */
const textOf = string => [string, ...tags(string, "r")].flatMap(run => tags(run, "t").map(tag => tag.text)).join("");

/**
 * @param {Tag} sheet
 * @param {string[]} strings
 */
function rowsOf(sheet, strings) {
  const rows = [];
  let line = 0;
  for (const row of tags(sheet, "sheetData").flatMap(data => tags(data, "row"))) {
    line = Number(row.attributes.r ?? line + 1);
    const cells = [];
    let column = 0;
    for (const cell of tags(row, "c")) {
      const letters = [...(cell.attributes.r ?? "").replace(/\d/g, "")];
      column = letters.reduce((number, letter) => 26 * number + Number.parseInt(letter, 36) - 9, 0) || column + 1;
      const text = cellText(cell, strings, line).replace(/\s+/g, " ").trim();
      if (text && column > COLUMNS_MAX) throw new Error(`row ${line} has more than ${COLUMNS_MAX} columns`);
      if (text) cells[column - 1] = text;
    }
    if (cells.length) rows.push({ line, cells: Array.from(cells, text => text ?? ""), width: cells.length });
  }
  return rows;
}

/**
 * @param {Tag} cell
 * @param {string[]} strings
 * @param {number} line
 */
function cellText(cell, strings, line) {
  const kind = cell.attributes.t ?? "n";
  const value = tags(cell, "v")[0]?.text ?? "";
  if (kind === "inlineStr") return tags(cell, "is").map(textOf).join("");
  if (!value && kind === "n" && tags(cell, "f").length)
    throw new Error(`a formula in row ${line} has no stored result`);
  if (!value) return "";
  if (kind === "s") return strings[Number(value)];
  if (kind === "b") return value === "1" ? "True" : "False";
  return kind === "n" ? String(Number(Number(value).toPrecision(15))) : value;
}
