// The payments in a table's cells, with the columns of `wallet/payment_tables.py`.
// The browser reads the table, since the server must not see its messages.
import { readSheets } from "../../booth/lists/sheets.js";
import { privately } from "../../lib/dom.js";
import { payable, readAmounts } from "../../lib/local-amounts.js";
import { t } from "../../lib/texts.js";
import { normalId } from "./ids.js";

/**
 * @typedef {import("../../booth/lists/sheets.js").Row} Cells
 * @typedef {{address: string, name: string | null, publicKey: Uint8Array | null, former: string | null}} Recipient
 * @typedef {object} Row
 * @property {number} line
 * @property {string} receiver
 * @property {bigint} value
 * @property {string} message May be empty.
 * @property {string} id May be empty.
 * @property {string} [label] The name that stands beside an address. It is only shown.
 * @property {string} [problem] One row with a problem stops the whole table.
 * @typedef {{receiver: number, amount: number, message: number, id: number, label: number}} Columns -1 is absent.
 * @typedef {{header: Cells | null, body: Cells[], columns: Columns}} Table
 * @typedef {{title: string, samples: {line: number, value: string}[], hasAddresses: boolean}} Unread
 *   A filled column that is not read. `samples` has the first occurrence of each of its values.
 */

const ROWS_MAX = 1000;
const NAMES = ["name", t("Name")];
const RECEIVERS = [...NAMES, "receiver", "recipient", "payee", "to", "address", "account", t("Address")];
const AMOUNTS = ["amount", t("Amount")];
// An address, perhaps mistyped. The hash of a transaction is longer.
const ADDRESS = /^0x\w{36,44}$/i;
// An amount that contains a comma, whatever that separates, with an optional unit.
const AMOUNT_WITH_COMMA = /^(?:\d+|\d{1,3}(?:[.'’ ]\d{3})+)\.?,[.'’]?\d+(?:\.\d+)?\D*$/;
const HIDDEN_ROW = t("This row is hidden or struck through. Delete it, or show it plainly.");

/**
 * Return the rows of a file or a text, and the columns that the user must agree to ignore. Throws if it is no table of
 * payments.
 * @param {Uint8Array} bytes
 * @returns {Promise<{rows: Row[], unread: Unread[]}>}
 */
export async function readRows(bytes) {
  const sheets = await readSheets(bytes);
  if (sheets.length > 1) throw new Error(t("This workbook has several sheets. Copy the cells, and paste them here."));
  const all = (sheets[0]?.rows ?? []).filter(({ cells }) => !(cells.length === 1 && cells[0].startsWith("#")));
  refuseHiddenColumns(all);
  const header = all.length && [RECEIVERS, AMOUNTS].every(names => titled(all[0], names).length) ? all[0] : null;
  const body = header ? all.slice(1) : all;
  if (!body.length || body.length > ROWS_MAX)
    throw new Error(t("Pay 1 to {max} rows at a time, not {count}.", { max: ROWS_MAX, count: body.length }));
  if (header?.look) throw new Error(t("Row {line}: {row}", { line: header.line, row: HIDDEN_ROW }));
  const table = { header, body, columns: header ? columnsOf(header, body) : untitledColumns(body) };
  const rows = body.map(cells => rowOf(cells, table));
  for (const row of rows) {
    const first = rows.find(other => other.id === row.id) ?? row;
    if (row.id && first !== row) row.problem ??= t("Row {line} has this id too.", { line: first.line });
    const namesake = row.label && rows.find(other => other.label && isSame(other.receiver, row.receiver));
    if (namesake && !isSame(namesake.label, row.label))
      row.problem ??= t("Row {line} has this address under another name.", { line: namesake.line });
  }
  return { rows, unread: unreadColumns(table) };
}

const isSame = (one = "", other = "") => one.toLowerCase() === other.toLowerCase();

/**
 * Return the columns whose title is one of the names.
 * @type {(header: Cells, names: string[]) => number[]}
 */
const titled = ({ cells }, names) => [...cells.keys()].filter(index => names.some(name => isSame(name, cells[index])));

/**
 * Return the columns that have a value in any row, from left to right.
 * @param {Cells[]} body
 */
const filledColumns = body =>
  [...new Set(body.flatMap(({ cells }) => [...cells.keys()].filter(index => cells[index])))].sort((a, b) => a - b);

/** @type {(body: Cells[], column: number) => boolean} */
const hasAddresses = (body, column) => body.some(({ cells }) => ADDRESS.test(cells[column] ?? ""));

/**
 * Return a column's letters, as a spreadsheet shows them.
 * @type {(column: number) => string}
 */
const letters = column =>
  (column < 26 ? "" : letters(Math.floor(column / 26) - 1)) + String.fromCharCode(65 + (column % 26));

/** @type {(header: Cells | null, column: number) => string} */
const titleOf = (header, column) => letters(column) + (header?.cells[column] ? ` (${header.cells[column]})` : "");

/** @param {Cells[]} rows */
function refuseHiddenColumns(rows) {
  for (const { cells, hiddenColumns: [column] = [] } of rows) {
    if (column === undefined) continue;
    const values = { column: letters(column), value: privately(cells[column]) };
    throw new Error(t("Column {column} is hidden, but has “{value}”. Show the column, and check its values.", values));
  }
}

/**
 * Return the columns that a header names. Throws if two columns could have one meaning.
 * @type {(header: Cells, body: Cells[]) => Columns}
 */
function columnsOf(header, body) {
  /** @param {string[]} names */
  function column(names) {
    const found = titled(header, names);
    const titles = found.map(index => header.cells[index]).join(", ");
    if (found.length > 1)
      throw new Error(t("These columns have the same meaning: {names}. Keep one.", { names: titles }));
    return found[0] ?? -1;
  }
  const others = { amount: column(AMOUNTS), message: column(["message", "memo", t("Message")]), id: column(["id"]) };
  const label = column(NAMES);
  const addresses = filledColumns(body).filter(
    index => !Object.values(others).includes(index) && hasAddresses(body, index),
  );
  // Beside a title such as "receiver", which says who is paid, addresses may be anything, such as those of tokens.
  if (label < 0 || addresses.every(index => index === label))
    return { ...others, receiver: column(RECEIVERS), label: -1 };
  if (addresses.length > 1) {
    const [one, other] = addresses.map(index => titleOf(header, index));
    throw new Error(
      t(
        "Columns {one} and {other} both have addresses. Keep only the recipients' addresses, and only rows in this chain's money.",
        { one, other },
      ),
    );
  }
  return { ...others, receiver: addresses[0], label };
}

/**
 * Return the columns of a table without a header. Throws if its first row may be a header with unknown titles.
 * @type {(body: Cells[]) => Columns}
 */
function untitledColumns(body) {
  const { line, cells } = body[0];
  if (!cells.some(cell => /\p{Nd}/u.test(cell))) {
    const values = { line, cells: privately(cells.filter(Boolean).join(", ")) };
    throw new Error(t("Row {line} has no amount, and lacks the titles “name” and “amount”: {cells}", values));
  }
  const [receiver] = filledColumns(body);
  return { receiver, amount: receiver + 1, message: -1, id: -1, label: -1 };
}

/** @type {(table: Table) => Unread[]} */
function unreadColumns({ header, body, columns }) {
  const unread = filledColumns(body).filter(column => !Object.values(columns).includes(column));
  return unread.map(column => {
    /** @type {Map<string, number>} */
    const lines = new Map();
    for (const { line, cells } of body) if (cells[column] && !lines.has(cells[column])) lines.set(cells[column], line);
    const samples = [...lines].map(([value, line]) => ({ value, line }));
    return { title: titleOf(header, column), samples, hasAddresses: hasAddresses(body, column) };
  });
}

/** @type {(cells: Cells, table: Table) => Row} */
function rowOf(source, table) {
  const { line, cells, look, width } = source;
  const { header, columns } = table;
  const [receiver = "", amount = "", message = "", id = "", label = ""] = [
    cells[columns.receiver],
    cells[columns.amount],
    cells[columns.message],
    cells[columns.id],
    cells[columns.label],
  ];
  const row = { line, receiver, value: 0n, message, id: normalId(id), label };
  try {
    if (look) throw new Error(HIDDEN_ROW);
    // Below a header, even an empty further cell may come from an amount that its comma has cut in two: `12,50,`.
    if (header ? width > header.width : cells.length > columns.amount + 1)
      throw new Error(t("This row has too many cells. Name all columns in a first row, and quote cells with commas."));
    refuseCutAmount(source, table);
    if (columns.label >= 0 && !ADDRESS.test(receiver)) {
      const column = titleOf(header, columns.receiver);
      throw new Error(t("Other rows have an address in column {column}. Give this row its own.", { column }));
    }
    if (columns.id >= 0 && !row.id) throw new Error(t("This row has no id."));
    return { ...row, value: valueIn(amount) };
  } catch (error) {
    return { ...row, problem: /** @type {Error} */ (error).message };
  }
}

/**
 * Throw for a row such as `eva,12,50`, whose amount may continue in the next cell.
 * @type {(cells: Cells, table: Table) => void}
 */
function refuseCutAmount({ cells, written = "" }, { body, columns }) {
  const [amount, rest = ""] = cells.slice(columns.amount);
  const value = `${amount},${rest}`;
  // Another delimiter, quotes or a space between the cells show that they are two.
  if (!AMOUNT_WITH_COMMA.test(value) || !written.replace(/\s+/g, " ").includes(value)) return;
  // Every row needs an id, so a column that numbers all rows is not the rest of their amounts.
  if (columns.id === columns.amount + 1 && body.every(row => /^\d+$/.test(row.cells[columns.id] ?? ""))) return;
  const values = { value: privately(value), one: privately(`"${value}"`), two: privately(`${amount},"${rest}"`) };
  throw new Error(
    t("“{value}” may be one amount or two cells. Write {one} for one amount, or {two} for two cells.", values),
  );
}

/**
 * Return a cell's amount in wei. Throws unless it has exactly one meaning that can be paid.
 * @param {string} cell
 */
function valueIn(cell) {
  if (/\p{L}/u.test(cell)) {
    const values = { value: privately(cell) };
    throw new Error(
      t("“{value}” is not an amount. Check the order of the columns, and write amounts without a unit.", values),
    );
  }
  const [value, other] = readAmounts(cell);
  if (other !== undefined)
    throw new Error(t("“{value}” may have decimals or thousands. Write thousands without a mark.", { value: cell }));
  if (!value) throw new Error(t("Enter an amount above 0."));
  return payable(value);
}
