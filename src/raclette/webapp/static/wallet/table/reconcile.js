// The decision whether a row was paid. It equals `wallet/reconciliation.py`, which explains the terms.
import { asResaved } from "./ids.js";

/**
 * @typedef {"single" | "rows" | "table" | "none"} Ids
 * @typedef {"settled" | "unfinished" | "dismissed" | "foreign"} Origin
 * @typedef {"" | "version" | "listed"} Tie
 * @typedef {{payee: string, value: bigint, id: string}} Wanted
 * @typedef {{payee: string, value: bigint, ids: string[], origin: Origin, table?: string, tie?: Tie}} Paid
 */
/**
 * @template {Paid} P
 * @typedef {{state: "paid" | "taken" | "doubtful" | "unpaid", payment?: P, suspects?: P[]}} Verdict
 */

/**
 * Group as `Map.groupBy` does, which the oldest supported browsers lack.
 * @type {<T>(values: Iterable<T>, keyOf: (value: T) => string) => Map<string, T[]>}
 */
export function grouped(values, keyOf) {
  const groups = new Map();
  for (const value of values) {
    if (!groups.has(keyOf(value))) groups.set(keyOf(value), []);
    groups.get(keyOf(value)).push(value);
  }
  return groups;
}

/** @param {Wanted | Paid} one */
const purposeOf = ({ payee, value }) => `${payee} ${value}`;

/**
 * Return each row's verdict. Each payment pays at most one row.
 * @template {Paid} P
 * @param {Wanted[]} rows
 * @param {P[]} payments The oldest first.
 * @param {Ids} ids
 * @param {number} [begunAt] The number of payments before the table, if this browser has it as unfinished.
 * @returns {Verdict<P>[]}
 */
export function reconcile(rows, payments, ids, begunAt = payments.length) {
  const verdicts = matchById(rows, payments);
  /** @type {(state: Verdict<P>["state"], paymentFor: (row: Wanted) => P | undefined) => void} */
  function judgeOpenRows(state, paymentFor) {
    for (const [at, row] of rows.entries()) {
      const payment = verdicts[at].payment ? undefined : paymentFor(row);
      if (payment) verdicts[at] = { state, payment };
    }
  }

  const explained = new Set(verdicts.map(verdict => verdict.payment));
  if (ids === "single" || ids === "rows") {
    const carriers = new Map(payments.toReversed().flatMap(payment => payment.ids.map(id => [id, payment])));
    judgeOpenRows("taken", row => carriers.get(row.id));
  }
  if (ids === "rows") {
    const undecided = payments.filter(one => !explained.has(one) && one.origin !== "dismissed");
    const carriers = new Map(undecided.flatMap(one => one.ids.map(id => [`${one.payee} ${asResaved(id)}`, one])));
    judgeOpenRows("doubtful", row => carriers.get(`${row.payee} ${asResaved(row.id)}`));
    for (const [at, { state, payment }] of verdicts.entries())
      if (state === "doubtful" && payment?.value === rows[at].value) explained.add(payment);
  }
  const tableIds = new Set(rows.map(row => row.id));
  /** @param {P} payment */
  const carriesId = payment => payment.ids.some(id => tableIds.has(id));
  const first = ids === "table" ? payments.findIndex(carriesId) : -1;
  const shared = payments.findIndex(payment => payment.origin === "foreign" && carriesId(payment));
  const start = ids === "none" || shared >= 0 ? 0 : Math.min(begunAt, first < 0 ? begunAt : first);
  const unexplained = payments.filter(payment => !explained.has(payment));
  const trusted = new Set(payments.slice(0, start).filter(one => one.origin === "settled" && !one.tie));
  const equal = equalSuspects(unexplained.toReversed(), trusted);
  const newestEqual = new Map([...equal].map(([purpose, candidates]) => [purpose, candidates[0]]));
  for (const [at, row] of rows.entries()) {
    const { state, payment: carrying } = verdicts[at];
    const candidates = equal.get(purposeOf(row)) ?? [];
    const isMoved = state === "taken" && ids === "rows" && (candidates[0]?.tie || carrying?.payee !== row.payee);
    const payment = !carrying || isMoved ? candidates.shift() : undefined;
    if (payment) verdicts[at] = { state: carrying ? state : "doubtful", payment };
  }
  if (ids !== "single") {
    const listed = new Set(verdicts.flatMap(({ payment }, at) => (payment?.payee === rows[at].payee ? [payment] : [])));
    const later = new Set(payments.slice(shared < 0 ? begunAt : Math.min(shared, begunAt)));
    const related = relatedIds(tableIds, listed);
    const newestRow = new Map(payments.filter(one => one.table).map(one => [purposeOf(one), one]));
    const copied = new Set(ids === "none" ? rows.flatMap(row => newestRow.get(purposeOf(row))?.table ?? []) : []);
    /** @param {P} payment */
    const isRelated = payment =>
      payment.tie === "listed" || copied.has(payment.table ?? "") || payment.ids.some(id => related.has(id));
    const edited = unexplained
      .filter(payment => !listed.has(payment) && payment.origin !== "dismissed")
      .filter(payment => payment.origin === "unfinished" || later.has(payment) || isRelated(payment));
    const byPayee = grouped(edited.toReversed(), payment => payment.payee);
    judgeOpenRows("doubtful", row => byPayee.get(row.payee)?.[0]);
    for (const [at, verdict] of verdicts.entries())
      if (verdict.state === "doubtful") verdict.suspects = byPayee.get(rows[at].payee);
  }
  judgeOpenRows("doubtful", row => newestEqual.get(purposeOf(row)));
  return verdicts;
}

/**
 * Return the rows' ids, and those of their payments: an edited table without ids has another id than before.
 * @type {(ids: Iterable<string>, matched: Iterable<Paid | undefined>) => Set<string>}
 */
export const relatedIds = (ids, matched) => new Set([...ids, ...[...matched].flatMap(payment => payment?.ids ?? [])]);

/** @type {<P extends Paid>(rows: Wanted[], payments: P[]) => Verdict<P>[]} */
function matchById(rows, payments) {
  /** @type {Verdict<(typeof payments)[number]>[]} */
  const verdicts = rows.map(() => ({ state: "unpaid" }));
  const unmatched = grouped(rows.keys(), at => `${purposeOf(rows[at])} ${rows[at].id}`);
  for (const payment of payments) {
    const waiting = payment.ids.map(id => unmatched.get(`${purposeOf(payment)} ${id}`));
    const at = waiting.find(positions => positions?.length)?.shift();
    if (at !== undefined) verdicts[at] = { state: "paid", payment };
  }
  return verdicts;
}

/** @type {<P extends Paid>(newestFirst: P[], trusted: Set<P>) => Map<string, P[]>} */
function equalSuspects(newestFirst, trusted) {
  const cleared = new Set();
  const found = newestFirst.filter(payment => {
    if (payment.origin !== "dismissed" && !trusted.has(payment))
      return payment.origin === "unfinished" || payment.tie || !cleared.has(purposeOf(payment));
    cleared.add(purposeOf(payment));
    return false;
  });
  return grouped(found, purposeOf);
}
