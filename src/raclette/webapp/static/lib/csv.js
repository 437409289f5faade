// CSV files for spreadsheets, in which other people's text stays text.

/** @typedef {string | number | null | undefined | {number: string}} Cell `{number}` gets no apostrophe. */

// What an English or German spreadsheet may read as a number, date, time or truth value, as in `store/spreadsheets.py`.
const MONTH =
  "jan(uary?)?|feb(ruary?)?|mar(ch)?|märz?|mrz|apr(il)?|ma[iy]|jun[ei]?|jul[iy]?|aug(ust)?|sep(t|tember)?" +
  "|(oct|okt)(ober)?|nov(ember)?|de[cz](ember)?";
const FIGURES = "[\\d\\s.,:/%()$€£+-]*";
const NUMERIC = `${FIGURES}((${MONTH}|e|t\\d\\d:)${FIGURES})?([ap]m${FIGURES})?`;
const VALUE = new RegExp(`^(true|false|wahr|falsch|(?=\\D*\\d)${NUMERIC})$`, "i");

/**
 * Keep a spreadsheet from reading a text such as "007" or "jan-2" as a number or date.
 * @param {string | null | undefined} text
 */
export const asText = text => (text && VALUE.test(text) ? `'${text}` : text);

/**
 * Quote a cell that has either separator: by default, LibreOffice splits at both.
 * @param {string} text
 */
const quoted = text => (/[",;]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text);

/**
 * Return CSV with a byte order mark. Text that a spreadsheet would evaluate as a formula gets an apostrophe, as in
 * `store/spreadsheets.py`; also behind the other separator, at which a spreadsheet of another locale splits.
 * @param {Cell[][]} rows
 * @param {"," | ";"} separator
 */
export function formatTable(rows, separator = ",") {
  const formula = new RegExp(`(^|${separator === "," ? ";" : ","})(?=[\\s"]*[-=+@\uff1d\uff0b\uff0d\uff20])`, "g");
  /** @param {Cell} value */
  const cell = value => {
    if (value && typeof value === "object") return value.number;
    return String(value ?? "")
      .replace(/\p{Cc}+/gu, " ")
      .replace(formula, "$1'");
  };
  return `\ufeff${rows.map(row => `${row.map(cell).map(quoted).join(separator)}\r\n`).join("")}`;
}
