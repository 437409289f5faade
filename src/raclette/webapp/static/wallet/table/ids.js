// The ids of tables and rows, and their *marks*: the extra entropy of a payment's signature (RFC 6979, section 3.6).
// Marks are in chains, so all bytes here must stay those of `wallet/payment_ids.py`, which explains them.
import { sha256 } from "@noble/hashes/sha2.js";
import { fromHex, toHex, utf8 } from "../../lib/bytes.js";

/** @typedef {{address: string, value: bigint, message: string}} Payment */

// Control and format characters, and others without a glyph, as in `primitives/spelling.py`.
const INVISIBLE = /[\p{Cc}\p{Cf}\u115f\u1160\u3164\uffa0]|\u034f|\p{Variation_Selector}/gu;
/** @type {Record<string, string>} */
const ESCAPES = { "\\": "\\\\", "\t": "\\t", "\n": "\\n", "\r": "\\r" };

/**
 * Normalise an id as `id_key` does, so that ids which look equal are equal.
 * @param {string} text
 */
export const normalId = text =>
  text
    .replace(/\p{White_Space}/gu, " ")
    .replace(INVISIBLE, "")
    .trim()
    .normalize("NFC");

/**
 * Return an id as a spreadsheet may save it, which drops a number's leading zeros.
 * @param {string} id
 */
export const asResaved = id => id.replace(/(^| )0+(\d+)$/, "$1$2");

/** @param {string} name */
export const rowId = name => `payment id 0 ${name}`;
/** @param {string} name */
export const tableId = name => `table id ${name}`;
/**
 * Return the id that release 0.27 gave one of a table's rows to an address.
 * @type {(name: string, address: string, ordinal: number) => string}
 */
export const oldRowId = (name, address, ordinal) => rowId(`${name} ${address.slice(2).toLowerCase()} ${ordinal}`);
/**
 * Return the name that the user has given an id; empty for that of a round.
 * @param {string} id
 */
export const nameIn = id => id.replace(/^(table id table [0-9a-f]{64} round \d+$|table id |payment id \d+ )/, "");
/** @param {string} id */
export const markOf = id => sha256(utf8(`raclette ${id}`));

/**
 * Quote a text as Python's `repr` does, for the digests of release 0.27.
 * @param {string} text
 * @param {RegExp} unprintable
 */
function pythonQuoted(text, unprintable) {
  const quote = text.includes("'") && !text.includes('"') ? '"' : "'";
  const letters = [...text].map(letter => {
    if (letter === quote) return `\\${quote}`;
    if (letter in ESCAPES) return ESCAPES[letter];
    if (letter === " " || !unprintable.test(letter)) return letter;
    const digits = (letter.codePointAt(0) ?? 0).toString(16);
    if (digits.length <= 2) return `\\x${digits.padStart(2, "0")}`;
    return digits.length <= 4 ? `\\u${digits.padStart(4, "0")}` : `\\U${digits.padStart(8, "0")}`;
  });
  return quote + letters.join("") + quote;
}

/** @type {<T>(a: T, b: T) => number} */
const compare = (a, b) => Number(a > b) - Number(a < b);

/** @param {string} text */
const inHex = text => toHex(utf8(text)).slice(2);

/**
 * Compare rows as the command does for its order of sending. UTF-8 has the order of the code points.
 * @type {(a: Payment & {id?: string}, b: Payment & {id?: string}) => number}
 */
export const compareRows = (a, b) =>
  compare(inHex(a.id ?? ""), inHex(b.id ?? "")) ||
  compare(a.address.toLowerCase(), b.address.toLowerCase()) ||
  compare(a.value, b.value) ||
  compare(inHex(a.message), inHex(b.message));

/** The names of the rounds of a table without ids, whatever the order of its rows. */
export class Rounds {
  #prefix;
  #oldPrefix;

  /** @param {Payment[]} payments */
  constructor(payments) {
    const sorted = payments.toSorted(compareRows);
    const lines = sorted.map(one => `${one.address.slice(2).toLowerCase()} ${one.value} ${inHex(one.message)}\n`);
    const tuples = sorted.map(({ address, value, message }) => {
      const bytes = pythonQuoted(String.fromCharCode(...fromHex(address)), /[^ -~]/);
      return `(b${bytes}, ${value}, ${pythonQuoted(message, /[\p{C}\p{Z}]/u)})`;
    });
    /** @param {string} text */
    const prefixOf = text => `table ${toHex(sha256(utf8(text))).slice(2)} round `;
    this.#prefix = prefixOf(lines.join(""));
    this.#oldPrefix = prefixOf(`[${tuples.join(", ")}]`);
  }

  /** @param {number} round */
  name(round) {
    return this.#prefix + round;
  }

  /** @param {number} round */
  oldName(round) {
    return this.#oldPrefix + round;
  }

  /**
   * Return the number of the round with this id; 0 for any other id.
   * @param {string} id
   */
  numberIn(id) {
    const start = tableId(this.#prefix);
    return id.startsWith(start) ? Number(id.slice(start.length)) : 0;
  }
}
