// The sheets of a workbook (.xlsx) as text, with what makes a row look absent, as `store/workbooks.py` reads them.
import { unzipSync } from "fflate/browser.js";
import { Parser } from "saxen";
import { t } from "../../lib/texts.js";
import { NO_RESULT } from "./entries.js";

/** @typedef {{strings: Tag[], styles: {isDate: boolean, isStruck: boolean}[], epoch: number}} Book */
/** @typedef {{name: string, attributes: Record<string, string>, text: string, children: Tag[]}} Tag */
/** @typedef {(text: string) => string} Decode */

// Bounds on the time and memory that a small archive can demand.
const UNPACKED_BYTES_MAX = 2 ** 25;
const COLUMNS_MAX = 100;
// No text is legible in a row of fewer points.
const HEIGHT_MIN = 3;
// Nor in a column that is narrower than this many characters.
const WIDTH_MIN = 0.5;
// The built-in number formats of dates and times (ECMA-376, part 1, 18.8.30).
const DATE_FORMATS = [14, 15, 16, 17, 18, 19, 20, 21, 22, 45, 46, 47];
// Days from a workbook's day 0 to 1970, in its two systems of dates; and the days up to the year 9999.
const [EPOCH_1900, EPOCH_1904, DAYS_MAX] = [25_569, 24_107, 2_957_000];

/** @param {string} [value] */
const isTrue = value => value === "1" || value === "true";

/**
 * Return the sheets. Throws for any other archive.
 * @param {Uint8Array} bytes
 * @returns {import("./sheets.js").Sheet[]}
 */
export function readWorkbook(bytes) {
  try {
    const files = unpack(bytes);
    /** @param {string} path */
    const take = path => {
      const name = path.startsWith("/") ? path.slice(1) : `xl/${path}`;
      const file = files[name];
      if (!file) throw new Error(`it is no .xlsx file, since it lacks ${name}`);
      delete files[name]; // so that many sheets cannot name one large part
      return parse(file);
    };
    const root = take("workbook.xml");
    const links = new Map(
      take("_rels/workbook.xml.rels").children.map(({ attributes }) => [attributes.Id, attributes.Target]),
    );
    const book = {
      strings: files["xl/sharedStrings.xml"] ? tags(take("sharedStrings.xml"), "si") : [],
      styles: files["xl/styles.xml"] ? stylesOf(take("styles.xml")) : [],
      epoch: isTrue(tags(root, "workbookPr")[0]?.attributes.date1904) ? EPOCH_1904 : EPOCH_1900,
    };
    return below(root, "sheets").map(({ attributes: { name, id, state = "visible" } }) => ({
      name,
      rows: rowsOf(take(links.get(id) ?? id), book),
      isHidden: state !== "visible",
    }));
  } catch (error) {
    const cause = error instanceof Error ? error.message : error;
    throw new Error(
      t("This workbook cannot be read: {cause}. In Excel or LibreOffice, choose Save As and the type CSV.", { cause }),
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
    return /^xl\/.*\.(xml|rels)$/.test(file.name);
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
  /** @param {string} name */
  const local = name => name.slice(name.indexOf(":") + 1);
  /** @type {(name: string, attributes: () => Record<string, string>, decode: Decode) => void} */
  const onOpen = (name, attributes, decode) => {
    const pairs = Object.entries(attributes()).map(([key, value]) => [local(key), decode(value)]);
    const tag = { name: local(name), attributes: Object.fromEntries(pairs), text: "", children: [] };
    open[open.length - 1].children.push(tag);
    open.push(tag);
  };
  parser.on("openTag", onOpen);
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
 * Return the children of the parent's element of this name.
 * @param {Tag} parent
 * @param {string} name
 */
const below = (parent, name) => tags(parent, name)[0]?.children ?? [];

/** @param {Tag} [font] */
const strikes = font => Boolean(font && tags(font, "strike").some(tag => isTrue(tag.attributes.val ?? "1")));

/** @param {Tag} styles */
function stylesOf(styles) {
  const fonts = below(styles, "fonts");
  const codes = new Map(below(styles, "numFmts").map(({ attributes }) => [attributes.numFmtId, attributes.formatCode]));
  return below(styles, "cellXfs").map(({ attributes: { numFmtId, fontId } }) => {
    // A format shows a date if it has such a letter outside literal texts, colours and locales.
    const code = codes.get(numFmtId)?.replace(/"[^"]*"|\[[^[\]]*\]|[\\_]./g, "");
    const isDate = code === undefined ? DATE_FORMATS.includes(Number(numFmtId)) : /^[^;]*[dmhys]/i.test(code);
    return { isDate, isStruck: strikes(fonts[Number(fontId)]) };
  });
}

/**
 * @param {Tag} sheet
 * @param {Book} book
 */
function rowsOf(sheet, book) {
  const rows = [];
  const hiddenRanges = tags(sheet, "cols")
    .flatMap(list => list.children.map(column => column.attributes))
    .filter(({ hidden, width }) => isTrue(hidden) || Number(width) < WIDTH_MIN);
  const isHidden = Array.from({ length: COLUMNS_MAX }, (_, index) =>
    hiddenRanges.some(({ min, max }) => Number(min) <= index + 1 && index + 1 <= Number(max)),
  );
  let line = 0;
  for (const row of below(sheet, "sheetData")) {
    line = Number(row.attributes.r ?? line + 1);
    const cells = [];
    let column = 0;
    let look = isTrue(row.attributes.hidden) || Number(row.attributes.ht) < HEIGHT_MIN ? "hidden" : "";
    for (const cell of tags(row, "c")) {
      const letters = [...(cell.attributes.r ?? "").replace(/\d/g, "")];
      column = letters.reduce((number, letter) => 26 * number + Number.parseInt(letter, 36) - 9, 0) || column + 1;
      const { text, isStruck } = readCell(cell, book);
      if (!text) continue;
      if (column > COLUMNS_MAX) throw new Error(`row ${line} has more than ${COLUMNS_MAX} columns`);
      cells[column - 1] = text;
      if (isStruck) look ||= "struck";
    }
    const hiddenColumns = cells.flatMap((_, index) => (isHidden[index] ? index : []));
    if (cells.length) rows.push({ line, cells: Array.from(cells, text => text ?? ""), look, width: 0, hiddenColumns });
  }
  return rows;
}

/**
 * @param {Tag} cell
 * @param {Book} book
 */
function readCell(cell, book) {
  const { t: kind = "n", s: styled = "0" } = cell.attributes;
  const style = book.styles[Number(styled)];
  const value = tags(cell, "v")[0]?.text ?? "";
  const string = kind === "s" && value ? book.strings[Number(value)] : tags(cell, "is")[0];
  let text = string ? textOf(string) : value;
  if (kind === "b" && value) text = value === "1" ? "True" : "False";
  if (kind === "n" && value) text = numberText(Number(value), style?.isDate ? book.epoch : 0);
  if (kind === "n" && !value && tags(cell, "f").length) text = NO_RESULT;
  text = text.replace(/_x([0-9a-fA-F]{4})_/g, (_, code) => String.fromCharCode(Number.parseInt(code, 16)));
  const runs = string ? tags(string, "r") : [];
  const isStruck = style?.isStruck || runs.some(run => strikes(tags(run, "rPr")[0]));
  return { text: text.replace(/\s+/g, " ").trim(), isStruck };
}

/**
 * Format a number; with an `epoch`, as a date or a time of day.
 * @param {number} value
 * @param {number} epoch
 */
function numberText(value, epoch) {
  if (!(epoch && value >= 0 && value < DAYS_MAX)) {
    // Write 1.234 as "1.2340", so that its point cannot be mistaken for a thousands separator.
    return String(Number(value.toPrecision(15))).replace(/^-?[1-9]\d*\.\d{3}$/, "$&0");
  }
  const [day, time] = new Date(Math.round((value - epoch) * 86_400_000)).toISOString().split(/[T.]/);
  return value < 1 ? time : `${day} ${time}`.replace(" 00:00:00", "");
}
