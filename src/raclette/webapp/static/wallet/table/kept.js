// The rows of unfinished tables. They are encrypted, since a locked wallet must not give away their messages.
import { xchacha20poly1305 } from "@noble/ciphers/chacha.js";
import { managedNonce } from "@noble/ciphers/utils.js";
import { hmac } from "@noble/hashes/hmac.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { toHex, utf8 } from "../../lib/bytes.js";
import * as cache from "../../lib/cache.js";
import * as storage from "../../lib/storage.js";
import { session } from "../session.js";
import { unfinishedPrefix } from "../unfinished-tables.js";

/**
 * @import {Row} from "./rows.js"
 * @typedef {{rows: Row[], name: string}} Table `name` is the id that the user has given it, or empty.
 */

const cipher = () =>
  managedNonce(xchacha20poly1305)(hmac(sha256, session.key.secret, utf8("raclette unfinished table")));

/**
 * Return the key under which a table is kept. A table's id replaces the rows that it had before.
 * @param {string[]} ids
 */
export const keyOfTable = ids => unfinishedPrefix() + toHex(sha256(utf8([...new Set(ids)].sort().join("\n"))));

/** @type {(key: string, table: Table) => Promise<unknown>} */
export function keepRows(key, { rows, name }) {
  const cells = rows.map(({ line, receiver, label, value, message, id }) => [
    line,
    receiver,
    label,
    `${value}`,
    message,
    id,
  ]);
  return cache.save(key, cipher().encrypt(utf8(JSON.stringify({ name, cells }))));
}

/**
 * Note a table's progress for the banner.
 * @type {(key: string, name: string, paid: number, all: number) => void}
 */
export const keepProgress = (key, name, paid, all) => storage.trySave(key, { name, paid, all });

/**
 * Return a kept table; null if the browser has lost its rows.
 * @param {string} key
 * @returns {Promise<Table | null>}
 */
export async function keptTable(key) {
  const sealed = await cache.load(key);
  if (!sealed) return null;
  /** @type {{name: string, cells: [number, string, string, string, string, string][]}} */
  const { name, cells } = JSON.parse(new TextDecoder().decode(cipher().decrypt(sealed)));
  const rows = cells.map(([line, receiver, label, value, message, id]) => ({
    line,
    receiver,
    label,
    value: BigInt(value),
    message,
    id,
  }));
  return { rows, name };
}
