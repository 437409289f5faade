// The sheets that save an account's statement. It continues with the keys that the account had before its recoveries.
import { checksummed } from "../lib/bytes.js";
import { form, sheet } from "../lib/components.js";
import { download, fill, h } from "../lib/dom.js";
import { horizonNote } from "../lib/horizon.js";
import { call, chainInfo } from "../lib/rpc.js";
import { t } from "../lib/texts.js";
import { Item } from "./history.js";
import { fileName, periodFields, periodOf } from "./periods.js";
import { fetchNames, isFaucet, knownName, labelOf, notify, refresh, session } from "./session.js";
import { statementOf } from "./statement.js";

/** @import {Period} from "./periods.js" */
/** @typedef {(text: string) => void} Tell It throws once its sheet is closed. */

/** @param {number} count */
const reading = count => t("Reading your history: {count} transactions so far…", { count });

/**
 * Fetch all transactions of an account whose key is not here, and so without their messages.
 * @param {string} address
 * @param {Tell} tell
 */
async function publicHistory(address, tell) {
  /** @type {Item[]} */
  const items = [];
  const newest = await call("page_activity", address, null);
  for (let page = newest; page; page = page.next && (await call("page_activity", address, page.next))) {
    for (const row of page.rows)
      items.push(new Item(row, { address }, 0, session.chain.capabilities).executed(row, newest));
    tell(reading(items.length));
  }
  return { items, balance: BigInt(newest.balance), note: newest.note };
}

/** @param {Tell} tell */
async function ownHistory(tell) {
  do {
    tell(reading(session.history?.items.length ?? 0));
    await refresh(false);
  } while (session.history?.isReading && !session.outage && session.readsOn);
  await refresh(false);
  const problem = session.outage || session.historyProblem;
  if (problem || !session.history) throw new Error(problem);
  const { items, balance, note, isCut } = session.history;
  if (!isCut) return { items, balance, note };
  const whole = await publicHistory(session.key.address, tell);
  const withMessages = new Map(items.map(item => [item.hash, item]));
  return { ...whole, items: whole.items.map(item => withMessages.get(item.hash) ?? item) };
}

/**
 * Append the items of the account's earlier keys. A recovery is no payment, so neither side of it stays.
 * @param {Item[]} items
 * @param {Tell} tell
 * @returns {Promise<Item[]>}
 */
async function acrossRecoveries(items, tell) {
  const claim = items.find(item => item.kind === "claim" && item.isOwn && item.state !== "failed");
  if (!claim?.words) return items;
  const earlier = await publicHistory(checksummed(claim.words[1]), tell);
  return [...items, ...(await acrossRecoveries(earlier.items, tell))].filter(item => item.hash !== claim.hash);
}

/**
 * @param {string} address
 * @param {Period} period
 * @param {(text: string) => boolean} progress It returns whether its sheet is still open.
 */
async function save(address, period, progress) {
  /** @type {Tell} */
  const tell = text => {
    if (!progress(text)) throw new Error("the sheet is closed");
  };
  await chainInfo();
  const lack = horizonNote(); // before the reads, after which the node may have caught up
  const history = await (address === session.key.address ? ownHistory(tell) : publicHistory(address, tell));
  const items = await acrossRecoveries(history.items, tell);
  await fetchNames([...new Set([address, ...items.flatMap(item => item.peer ?? [])])].filter(one => !knownName(one)));
  /** @type {import("./statement.js").NameOf} */
  const nameOf = peer => (isFaucet(peer) ? labelOf(peer) : knownName(peer));
  /** @type {(done: number, count: number) => void} */
  const onProgress = (done, count) => tell(t("Writing row {done} of {count}…", { done, count }));
  const note = [history.note, lack].filter(Boolean).join(" ");
  const text = await statementOf({ ...history, items, note }, nameOf, undefined, { period, onProgress });
  download(fileName(`statement-${knownName(address) ?? address.slice(0, 10)}`, period), text, "text/csv");
}

/** Save the whole statement of an account, by default the open one. */
export async function saveStatement(address = session.key.address) {
  const status = h("p.muted", { role: "status" });
  const opened = sheet(t("Statement (CSV)"), h(".spinner"), status);
  try {
    await save(address, periodOf(), text => {
      fill(status, text);
      return opened.dialog.open;
    });
  } catch (error) {
    const problem = /** @type {Error} */ (error).message;
    if (opened.dialog.open) notify(t("No statement was saved. {problem}", { problem }));
  }
  opened.close();
}

/** Ask for a period, and save that part of the statement. */
export function openPeriod(address = session.key.address) {
  /** @type {import("../lib/components.js").Submit} */
  const submit = async (values, progress) => {
    await save(address, periodOf(values), progress);
    opened.close();
  };
  const opened = sheet(t("Statement (CSV)"), form(t("Save as CSV"), submit, periodFields()));
}
