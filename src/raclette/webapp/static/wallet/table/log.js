// What this browser knows of an account's tables, as `wallet/signing_log.py` does for the command. If the browser loses
// it, the payments count as another wallet's, so the page only asks more.
import * as cache from "../../lib/cache.js";
import * as storage from "../../lib/storage.js";
import { session } from "../session.js";
import { logKey } from "../unfinished-tables.js";

/**
 * @import {Item} from "../history.js"
 * @typedef {object} Log
 * @property {Record<string, string[]>} ids Those for which a payment counts, by its hash, the latest last.
 * @property {Record<string, string[]>} dismissed By a payment's hash, the ids for which it was not meant.
 * @property {Record<string, string>} kept By id, the key under which its table was last kept.
 * @property {Record<string, string>} tables By id, the key of the first table that has had it.
 * @property {Record<string, string[]>} tableIds By that key, its ids `asResaved`.
 * @property {Record<string, string[]>} listed By a payment's hash, the ids of the rows for which it was shown, likewise.
 * @property {Record<string, string>} shared By its hash, the id under which another wallet has made a payment.
 * @property {Record<string, number>} unfinished By id, the chain's height before its table was begun.
 */

const keyOfLog = () => logKey(session.key.address);
/** @type {() => Log} */
const emptyLog = () => ({
  ids: {},
  dismissed: {},
  kept: {},
  tables: {},
  tableIds: {},
  listed: {},
  shared: {},
  unfinished: {},
});

/** @returns {Promise<Log>} */
export const readLog = async () => (await cache.load(keyOfLog())) ?? emptyLog();

/** @param {(log: Log) => void} change */
export const changeLog = change =>
  cache.update(keyOfLog(), (log = emptyLog()) => {
    change(log);
    return log;
  });

/** @type {(log: Log, hash: string, id: string) => void} */
export function countFor(log, hash, id) {
  if (log.ids[hash]?.at(-1) !== id) log.ids[hash] = [...(log.ids[hash] ?? []), id];
}

/**
 * @param {Log} log
 * @param {Item} payment
 * @param {string[]} ids
 * @param {string[]} wanted The ids of the table in question.
 * @returns {import("./reconcile.js").Origin}
 */
export function originOf(log, { hash, peer, amount }, ids, wanted) {
  const [id, dismissedFor] = [ids.at(-1) ?? "", log.dismissed[hash] ?? []];
  // That a payment was not meant for one table says nothing of another, which may be its own under changed ids.
  if (dismissedFor.some(one => wanted.includes(one))) return "dismissed";
  if (wanted.includes(log.shared[hash])) return "foreign"; // that wallet may have skipped other rows
  // Release 0.27 stored the last payment of each amount to each account, if the user had given it an id.
  const isOwn = hash in log.ids || storage.load(`table/${session.key.address}/${peer}/${-amount}`) === hash;
  // A dropped table's payment raises its doubt only once more.
  if (id in log.unfinished && (storage.load(log.kept[id]) || !dismissedFor.length))
    return isOwn || !wanted.includes(id) ? "unfinished" : "foreign";
  return isOwn ? "settled" : "foreign";
}
