// The payment of a table, such that repeating it pays exactly the missing rows, as `raclette send --table` does.
import { shortAddress } from "../../lib/bytes.js";
import { REASONS } from "../../lib/refusals.js";
import { Unreachable } from "../../lib/rpc.js";
import { dateTime, t } from "../../lib/texts.js";
import { findRecipient, remember } from "../contacts.js";
import { preparePayment } from "../pay.js";
import { readEach } from "../persons.js";
import { learnName, session, submit } from "../session.js";
import { dropTable } from "../unfinished-tables.js";
import { asResaved, compareRows, markOf, Rounds, rowId, tableId } from "./ids.js";
import { keepProgress, keepRows, keyOfTable } from "./kept.js";
import { changeLog, countFor } from "./log.js";
import { Past } from "./past.js";
import { grouped, reconcile, relatedIds } from "./reconcile.js";

/**
 * @import {Outgoing} from "../../lib/outbox.js"
 * @import {Table} from "./kept.js"
 * @import {Earlier} from "./past.js"
 * @import {Recipient, Row} from "./rows.js"
 * @typedef {object} Progress
 * @property {string} markedAs The id under which the row is signed.
 * @property {bigint} fee
 * @property {{hash: string, time?: number}} [paidBy]
 * @property {Earlier} [earlier] The payment that has paid the row, or may have.
 * @property {Earlier[]} [suspects] The person's payments of any amount that may have paid a doubtful row.
 * @property {"doubtful" | "taken"} [doubt] Until the user has answered.
 * @typedef {Row & Recipient & Progress} Part
 * @typedef {object} Plan
 * @property {Table} table
 * @property {Part[]} parts
 * @property {string} key That of the table while it is unfinished.
 * @property {Record<string, string>} keptUnder By id, the keys of other tables.
 * @property {number | null} round Null if the user has given the ids.
 * @property {boolean} isStale Whether it has no ids, and was partly paid so long ago that its next round may be meant.
 * @property {number} height The block of the account's last payment before the plan.
 * @property {number} nonce That of the next payment. Any other shows that the search is outdated.
 * @property {string} genesisHash
 * @property {boolean} isWhole Whether the search has covered all transactions of the account.
 */

// As in `wallet/send_records.py`.
const RETRIES_S = 12 * 3_600;

/** @param {{hash: string, time?: number}} payment */
export const referenceOf = ({ hash, time }) =>
  t("{time} · reference {hash}", { time: dateTime(time ?? session.chain.time), hash: shortAddress(hash) });

/**
 * Run a check on each row, whose error becomes the row's problem. Throws without a connection.
 * @template {Row} T
 * @param {T[]} rows
 * @param {(row: T) => Promise<void>} check
 */
async function checkEach(rows, check) {
  /** @param {T} row */
  const checked = row =>
    check(row).catch(error => {
      if (error instanceof Unreachable) throw error;
      row.problem ??= error.message;
    });
  await readEach(rows, checked);
}

/**
 * Return what the chain has paid of a table, or null if a row has a problem. Throws if the chain cannot be searched.
 * The rows gain their problems.
 * @param {Table} table
 * @param {number} [repeatedRound] A finished round that the user wants to pay again.
 * @returns {Promise<Plan | null>}
 */
export async function planTable(table, repeatedRound) {
  const { rows, name } = table;
  /** @type {Part[]} */
  const parts = [];
  await checkEach(rows, async row => {
    const recipient = await findRecipient(row.receiver);
    if (recipient.address === session.key.address) throw new Error(t("This is your own account. Delete the row."));
    learnName(recipient);
    parts.push(Object.assign(row, recipient, { markedAs: rowId(row.id), fee: 0n }));
  });
  if (rows.some(row => row.problem)) return null;
  parts.sort(compareRows);
  const past = await Past.read(parts.map(part => part.address));
  let round = null;
  if (rows[0].id) judge(past, parts, "rows");
  else if (name) judgeUnder(past, parts, "table", name, name);
  else round = judgeRound(past, parts, repeatedRound);
  if (missingParts(parts).some(part => past.hiddenIds.has(part.markedAs))) {
    throw new Error(
      t(
        "This browser has sent rows under this id that are missing from your history. Ask the recipients, and pay only the unpaid rows, under a new id.",
      ),
    );
  }
  if (parts.some(part => part.doubt)) await logListed(parts);
  parts.sort((a, b) => a.line - b.line);
  const { height, nonce, isWhole } = past;
  const ids = parts.map(part => part.markedAs);
  const key = keyOfTable(ids);
  const keptUnder = past.log.kept;
  const { genesisHash } = session.chain;
  const now = Date.now() / 1_000;
  const isStale = round !== null && parts.some(part => Math.abs(now - (part.paidBy?.time ?? now)) > RETRIES_S);
  return { table, parts, key, keptUnder, round, isStale, height, nonce, genesisHash, isWhole };
}

/**
 * Sign a draft of each missing row, which checks all that a single payment's preview checks. Return whether all pass.
 * @param {Plan} plan
 */
export async function checkMissing({ parts }) {
  const missing = missingParts(parts);
  if (missing.length && session.member?.status === "suspended") throw new Error(REASONS["not-permitted"]);
  await checkEach(missing, async part => {
    part.fee = BigInt((await preparePayment(part, part.value, part.message)).fee);
  });
  return !parts.some(part => part.problem);
}

/** @param {Part[]} parts */
export const missingParts = parts => parts.filter(part => !part.paidBy);

/**
 * Give each part its verdict.
 * @type {(past: Past, parts: Part[], ids: import("./reconcile.js").Ids) => void}
 */
function judge(past, parts, ids) {
  const rows = parts.map(({ address, value, markedAs }) => ({ payee: address, value, id: markedAs }));
  if (ids === "rows") past.searchRows(rows);
  const payments = past.payments(rows.map(row => row.id));
  const payees = new Set(rows.map(row => row.payee));
  const unfinished = payments.filter(one => one.origin === "unfinished" && payees.has(one.payee));
  const related = relatedIds(
    rows.map(row => row.id),
    unfinished,
  );
  const begun = Math.min(...[...related].map(id => past.log.unfinished[id] ?? Infinity));
  const begunAt = payments.filter(({ item }) => (item.block ?? 0) <= begun).length;
  for (const [at, { state, payment, suspects }] of reconcile(rows, payments, ids, begunAt).entries()) {
    const doubt = state === "doubtful" || state === "taken" ? state : undefined;
    Object.assign(parts[at], {
      earlier: payment,
      suspects,
      paidBy: state === "paid" ? payment?.item : undefined,
      doubt,
    });
  }
}

/** @type {(past: Past, parts: Part[], ids: "table" | "none", name: string, oldName: string) => void} */
function judgeUnder(past, parts, ids, name, oldName) {
  for (const part of parts) part.markedAs = tableId(name);
  past.searchTable(name, oldName);
  judge(past, parts, ids);
}

/**
 * Judge the parts in the last round that has begun, or in the next one, and return its number.
 * @type {(past: Past, parts: Part[], repeatedRound?: number) => number}
 */
function judgeRound(past, parts, repeatedRound) {
  const rounds = new Rounds(parts);
  const round = Math.max(past.lastRound(rounds), 1);
  judgeUnder(past, parts, "none", rounds.name(round), rounds.oldName(round));
  if (round !== repeatedRound || parts.some(part => !part.earlier)) return round;
  const seen = new Set(parts.map(part => part.paidBy));
  judgeUnder(past, parts, "none", rounds.name(round + 1), rounds.oldName(round + 1));
  for (const part of parts)
    if (part.doubt && !part.suspects && seen.has(part.earlier?.item)) answer(part, { isPaid: false });
  return round + 1;
}

/**
 * Take the user's word on whether a doubtful row's earlier payment was meant for it.
 * @type {(part: Part, word: {isPaid: boolean}) => void}
 */
export function answer(part, { isPaid }) {
  Object.assign(part, { doubt: undefined, paidBy: isPaid ? part.earlier?.item : undefined });
}

/**
 * Give each of the equal rows that are to be skipped a payment of its own. Throws, and changes none, if there are too few.
 * @type {(parts: Part[], skipped: Part[]) => void}
 */
export function giveOwnPayments(parts, skipped) {
  const equal = parts.filter(part => part.doubt !== "taken" && !part.suspects && part.earlier?.value === part.value);
  /** @type {Map<Part, Earlier | undefined>} */
  const given = new Map();
  for (const group of grouped(equal, part => `${part.address} ${part.value}`).values()) {
    const [paid, wanting] = [group.filter(part => part.paidBy), group.filter(part => skipped.includes(part))];
    const free = new Set([...wanting, ...group].map(part => part.earlier));
    for (const part of paid) free.delete(part.earlier);
    if (wanting.length > free.size) {
      const sharing = grouped([...paid, ...wanting], part => part.earlier?.item.hash ?? "").values();
      const [first, second] = ([...sharing].find(some => some.length > 1) ?? []).map(part => part.line);
      throw new Error(
        t("Rows {first} and {second} are listed with the same payment. Skip only one of them.", { first, second }),
      );
    }
    for (const [at, earlier] of [...free].slice(0, wanting.length).entries()) given.set(wanting[at], earlier);
  }
  for (const [part, earlier] of given) part.earlier = earlier;
}

/**
 * Log the doubts, so that a change of other rows' ids does not end them.
 * @param {Part[]} parts
 */
const logListed = parts =>
  changeLog(({ listed }) => {
    for (const { markedAs, doubt, earlier } of parts)
      if (doubt && earlier)
        listed[earlier.item.hash] = [...new Set([...(listed[earlier.item.hash] ?? []), asResaved(markedAs)])];
  });

/**
 * Log the table as unfinished, with the payments that count for it and the user's answers.
 * @param {Plan} plan
 */
function logBegun({ parts, key, height }) {
  const counted = new Set(parts.flatMap(part => part.paidBy?.hash ?? []));
  const repeated = missingParts(parts).filter(part => part.earlier);
  return changeLog(log => {
    const ids = [...new Set(parts.map(part => part.markedAs))];
    if (ids.some(id => !(id in log.tables))) log.tableIds[key] = ids.map(asResaved);
    for (const { markedAs, paidBy, earlier } of parts) {
      log.unfinished[markedAs] ??= height;
      log.kept[markedAs] = key;
      log.tables[markedAs] ??= key;
      if (!paidBy || earlier?.item !== paidBy) continue;
      if (earlier.origin === "foreign" && earlier.ids[0] === markedAs) log.shared[paidBy.hash] = markedAs;
      log.ids[paidBy.hash] ??= earlier.ids;
      countFor(log, paidBy.hash, markedAs);
    }
    for (const { markedAs, earlier, suspects } of repeated) {
      for (const { item } of [earlier ?? [], suspects ?? []].flat())
        if (!counted.has(item.hash))
          log.dismissed[item.hash] = [...new Set([...(log.dismissed[item.hash] ?? []), markedAs])];
    }
  });
}

/**
 * Keep the table until it is finished or dropped.
 * @param {Plan} plan
 */
export async function begin(plan) {
  await logBegun(plan);
  await keepRows(plan.key, plan.table);
  noteProgress(plan);
}

/** @param {Plan} plan */
const noteProgress = ({ key, table, parts }) =>
  keepProgress(key, table.name, parts.length - missingParts(parts).length, parts.length);

/**
 * Note that the user sees the table paid, so that its payments raise no doubt under a new id.
 * @param {Plan} plan
 */
export async function finish(plan) {
  await logBegun(plan);
  await changeLog(log => {
    for (const { markedAs } of plan.parts) {
      delete log.unfinished[markedAs];
      delete log.kept[markedAs];
    }
  });
  dropTable(plan.key);
}

/**
 * Sign the plan's next payment. Throws if the account has sent anything else since the search.
 * @type {(plan: Plan, part: Part) => Promise<Outgoing>}
 */
export async function preparePart(plan, part) {
  const record = await preparePayment(part, part.value, part.message, markOf(part.markedAs));
  if (record.nonce !== plan.nonce || record.genesisHash !== plan.genesisHash)
    throw new Error(t("This account has sent something else meanwhile, perhaps from another tab or device."));
  return record;
}

/**
 * Send a part's payment, and wait for its block. Throws unless it is paid.
 * @type {(plan: Plan, part: Part, record: Outgoing) => Promise<void>}
 */
export async function payPart(plan, part, record) {
  remember(part);
  await changeLog(log => countFor(log, record.hash, part.markedAs));
  const { block } = await submit(record);
  if (!block)
    throw new Error(t("This payment was cancelled, or waits for your decision on the wallet's first screen."));
  part.paidBy = { hash: record.hash, time: session.chain.time };
  plan.nonce++;
  noteProgress(plan);
}
