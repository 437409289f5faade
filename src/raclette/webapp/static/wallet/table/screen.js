// The sheet that pays a table: its input, the preview of all rows, the progress and the outcome.
import { FILE_BYTES_MAX } from "../../booth/lists/sheets.js";
import { shortAddress, utf8 } from "../../lib/bytes.js";
import { banner, facts, field, form, minorForm, row } from "../../lib/components.js";
import { fill, h, privately } from "../../lib/dom.js";
import { coins, showPrice } from "../../lib/local-amounts.js";
import * as storage from "../../lib/storage.js";
import { t } from "../../lib/texts.js";
import { KEYLESS } from "../pay.js";
import { lookalikeWarning } from "../recipients.js";
import { follow, notify, session } from "../session.js";
import { dropTable } from "../unfinished-tables.js";
import { compareRows, nameIn, normalId } from "./ids.js";
import { keptTable } from "./kept.js";
import {
  answer,
  begin,
  checkMissing,
  finish,
  giveOwnPayments,
  missingParts,
  payPart,
  planTable,
  preparePart,
  referenceOf,
} from "./plan.js";
import { readRows } from "./rows.js";

/**
 * @import {Table} from "./kept.js"
 * @import {Part, Plan} from "./plan.js"
 * @import {Row, Unread} from "./rows.js"
 * @typedef {ReturnType<typeof import("../../lib/components.js").sheet>} Sheet
 * @typedef {object} Screen
 * @property {Sheet} opened
 * @property {Table} table
 * @property {Unread[]} unread
 * @property {string} [replaces] The key of the unfinished table that it continues.
 * @property {() => void} [edit] Returns to the input. A table that is continued has none.
 */

const TITLE = t("Pay a table");
const SAMPLES_MAX = 3;
/** @param {bigint[]} amounts */
const sum = amounts => amounts.reduce((total, amount) => total + amount, 0n);
/** @param {bigint} wei */
const money = wei => coins(wei, showPrice(wei));
/** @param {Screen} screen */
const editButton = screen => screen.edit && h("button.link", { type: "button", onclick: screen.edit }, t("Edit"));

/**
 * Show the input in an open sheet.
 * @param {Sheet} opened
 * @param {string} pasted
 * @param {string} name The id of the table.
 */
export function showTable(opened, pasted, name = "") {
  /** @type {import("../../lib/components.js").Submit} */
  async function next({ cells, file, id }) {
    if (file.name && cells.trim()) throw new Error(t("Give either pasted rows or a file, not both."));
    if (file.size > FILE_BYTES_MAX) throw new Error(t("This file is too large for a table of payments."));
    const { rows, unread } = await readRows(file.name ? await bytesOf(file) : utf8(cells));
    if (rows[0].id && id.trim()) throw new Error(t("The rows have ids of their own. Leave the table's id empty."));
    await check({ opened, edit, table: { rows, name: normalId(id) }, unread });
  }

  const entry = form(
    t("Preview"),
    next,
    field(
      t("Rows"),
      { name: "cells", rows: 6, autofocus: true },
      t(
        "Paste a name and an amount in each row. For more columns, begin with a row of titles: name, amount, message, id.",
      ),
    ),
    field(t("Or a file (CSV or .xlsx)"), { name: "file", type: "file" }),
    field(
      t("Id of the table"),
      { name: "id", value: name, placeholder: t("Optional") },
      t("Such as wages-may. Under a new id, the same rows are paid again."),
    ),
  );
  entry.elements.cells.value = pasted;
  // Some browsers offer no way to remove a chosen file.
  entry.elements.cells.addEventListener("input", () => {
    entry.elements.file.value = "";
  });
  const edit = () => opened.show(TITLE, entry);
  edit();
}

/** @param {File} file */
async function bytesOf(file) {
  try {
    return new Uint8Array(await file.arrayBuffer());
  } catch {
    throw new Error(t("The file has changed since you chose it, or cannot be read. Choose it again."));
  }
}

/**
 * Show the preview of an unfinished table, or the input if the browser has lost its rows.
 * @param {Sheet} opened
 * @param {string} key
 */
export async function continueTable(opened, key) {
  const table = await keptTable(key);
  if (!table) return showTable(opened, "", storage.load(key)?.name);
  const resume = form(t("Check the table again"), () => check({ opened, table, unread: [], replaces: key }));
  opened.show(TITLE, resume);
  resume.requestSubmit();
}

/**
 * Search the chain for the table's payments, and show the problems, the doubts or the preview.
 * @type {(screen: Screen, repeatedRound?: number) => Promise<void>}
 */
async function check(screen, repeatedRound) {
  const table = structuredClone(screen.table);
  const plan = await planTable(table, repeatedRound);
  if (plan) await showNext(screen, plan);
  else showProblems(screen, table.rows);
}

/** @type {(screen: Screen, plan: Plan) => Promise<void>} */
async function showNext(screen, plan) {
  if (plan.parts.some(part => part.doubt)) return showDoubts(screen, plan);
  if (!(await checkMissing(plan))) return showProblems(screen, plan.parts);
  // A look at only the paid rows of an unfinished table does not finish it.
  const ids = plan.parts.flatMap(part => [part.markedAs, ...(part.earlier?.ids ?? [])]);
  const keys = new Set([plan.key, ...ids.flatMap(id => plan.keptUnder[id] ?? [])]);
  const isPart = [...keys].some(key => (storage.load(key)?.all ?? 0) > plan.parts.length);
  if (!missingParts(plan.parts).length && !isPart) await end(screen, plan);
  showPlan(screen, plan);
}

/**
 * Drop the unfinished tables that this one continues under other ids or addresses.
 * @type {(screen: Screen, plan: Plan) => void}
 */
function dropReplaced({ replaces }, { key, keptUnder, parts }) {
  const skipped = parts.flatMap(part =>
    part.earlier?.origin === "unfinished" && part.earlier.item === part.paidBy ? part.earlier.ids : [],
  );
  for (const other of new Set([replaces, ...skipped.map(id => keptUnder[id])]))
    if (other && other !== key) dropTable(other);
}

/** @type {(screen: Screen, plan: Plan) => Promise<void>} */
async function end(screen, plan) {
  await finish(plan);
  dropReplaced(screen, plan);
}

/**
 * List the rows that may be paid, each with its earlier payment, and ask about the ticked ones.
 * @type {(screen: Screen, plan: Plan) => void}
 */
function showDoubts(screen, plan) {
  const doubtful = plan.parts.filter(part => part.doubt);
  const shown = new Set(doubtful.map(part => part.earlier));
  const ticks = doubtful.map(() => /** @type {HTMLInputElement} */ (h("input", { type: "checkbox", checked: true })));
  /** @param {boolean} isPaid */
  function reply(isPaid) {
    const ticked = doubtful.filter((_, at) => ticks[at].checked);
    const taken = ticked.find(part => part.doubt === "taken");
    if (taken && !isPaid)
      throw new Error(
        t("The id of row {line} has paid something else. To pay that row, give it a new id.", { line: taken.line }),
      );
    if (plan.isStale && !isPaid)
      throw new Error(
        t(
          "This table has no id, and was begun over twelve hours ago. To pay all of it once more, give it an id. Otherwise skip these rows, and pay any missing one separately.",
        ),
      );
    // A stale table has no other answer than to skip, and its rest is paid separately.
    if (isPaid && !plan.isStale) giveOwnPayments(plan.parts, ticked);
    for (const part of ticked) answer(part, { isPaid });
    return showNext(screen, plan);
  }
  const text = t(
    "{count} row may be paid already. Your answer applies to the ticked rows.|{count} rows may be paid already. Your answer applies to the ticked rows.",
    { count: doubtful.length },
  );
  screen.opened.show(
    t("Preview"),
    banner("bad", text),
    doubtful.map((part, at) => {
      // A person's further suspects stand under the first of that person's rows.
      const further = (part.suspects ?? []).filter(one => !shown.has(one));
      for (const one of further) shown.add(one);
      const texts = [part.earlier, ...further].map(earlier => h("div", doubtText({ ...part, earlier })));
      return h("label.choice", ticks[at], h("div", texts));
    }),
    form(t("They are paid: skip them"), () => reply(true)),
    minorForm(t("That was for something else: pay them"), () => reply(false)),
    editButton(screen),
  );
}

/** @param {Part} part */
function doubtText({ line, name, address, value, earlier }) {
  if (!earlier) return "";
  const id = nameIn(earlier.ids[0] ?? "");
  const values = {
    line,
    name: privately(name ?? shortAddress(address)),
    amount: showPrice(value),
    paid: showPrice(earlier.value),
    payment: referenceOf(earlier.item),
    id: privately(id),
  };
  return id
    ? t("Row {line}, {amount} to {name}: the id “{id}” has already paid {paid} ({payment}).", values)
    : t("Row {line}, {amount} to {name}: you have already paid {paid} ({payment}).", values);
}

/**
 * Return the element of a row, with its state below its amount, and a note below its message.
 * @param {Row & Partial<Part>} entry
 */
function rowElement({ line, receiver, label, name, address, value, message, problem, paidBy, earlier }, state = "") {
  const isKnown = address !== undefined;
  const isSkipped = earlier?.item === paidBy && earlier?.value !== value;
  return row({
    picture: h("small.number", line),
    title: h("bdi", isKnown ? (name ?? address) : receiver),
    detail: [
      name && address && h("div", shortAddress(address)),
      label && h("div", t("In the table: {name}", { name: privately(label) })),
      message && h("div", h("bdi", message)),
      problem ? h("div.moved", problem) : paidBy && h("div", referenceOf(paidBy)),
    ],
    end: [
      value > 0n && h("b", showPrice(value)),
      paidBy && !problem ? h("small.good", isSkipped ? t("Skipped") : t("Paid")) : state && h("small", state),
    ],
  });
}

/** @type {(screen: Screen, rows: Row[]) => void} */
function showProblems(screen, rows) {
  const [wrong, others] = [rows.filter(one => one.problem), rows.filter(one => !one.problem)];
  const text = t("{count} row is wrong, so nothing is sent.|{count} rows are wrong, so nothing is sent.", {
    count: wrong.length,
  });
  const elements = [...wrong, ...others].map(one => rowElement(one));
  screen.opened.show(t("Preview"), banner("bad", text), h(".rows", elements), editButton(screen));
}

/**
 * Return the groups of warnings that need a tick, each with the label of its tick.
 * @param {Plan} plan
 */
function doubtsOf({ parts, isWhole }) {
  /** @param {(part: Part) => string | false | null | undefined} warningOf */
  const warnings = warningOf =>
    missingParts(parts).flatMap(part => {
      const text = warningOf(part);
      return text ? t("Row {line}: {row}", { line: part.line, row: text }) : [];
    });
  const firstEqual = new Map(parts.toReversed().map(part => [`${part.address} ${part.value}`, part]));
  /** @param {Part} part */
  function repeat(part) {
    const first = firstEqual.get(`${part.address} ${part.value}`);
    // A row with another id or message is meant, and one of a begun table was confirmed before.
    const isCopy = first && first !== part && !first.paidBy && !part.id && first.message === part.message;
    return isCopy && t("Row {line} pays the same account the same amount.", { line: first.line });
  }
  // Rows that this table has paid were compared with the others when it was begun.
  const begun = parts.filter(part => part.paidBy).map(part => part.address);
  /** @param {Part} part */
  const move = ({ name, former }) =>
    former &&
    t("“{name}” had another address when you last saw it: {former}. This may be a different person.", { name, former });
  /** @param {Part} part */
  const loss = ({ address }) =>
    KEYLESS.test(address) && t("This address has no owner. Coins that are sent to it are lost.");
  const gap = isWhole ? [] : [t("Your history is incomplete, so the page cannot tell whether this is paid already.")];
  return [
    { texts: warnings(repeat), consent: t("Pay a second time") },
    { texts: gap, consent: t("I have checked that these rows are not paid") },
    { texts: warnings(move), consent: t("I have checked the new address") },
    { texts: warnings(part => lookalikeWarning(part, begun)), consent: t("I have checked the spelling") },
    { texts: warnings(loss), consent: t("Send them anyway") },
  ].filter(doubt => doubt.texts.length);
}

/**
 * Return the warning of a column that is not read, and the label of its tick.
 * @param {Unread} unread
 */
function doubtOfColumn({ title: column, samples, hasAddresses }) {
  const shown = samples
    .slice(0, SAMPLES_MAX)
    .map(({ value, line }) => t("“{value}” (row {line})", { value: privately(value), line }));
  const values = [...shown, ...(samples.length > SAMPLES_MAX ? ["…"] : [])].join(", ");
  const texts = [
    t(
      "Column {column} is not read, but has {values}. Every row is paid in full, in this chain's money, whatever that column says.",
      { column, values },
    ),
  ];
  if (hasAddresses)
    texts.push(t("The recipients' addresses are paid only if the column of names has the title “name”."));
  return { texts, consent: t("Ignore column {column}", { column }) };
}

/** @type {(screen: Screen, plan: Plan) => void} */
function showPlan(screen, plan) {
  const { parts, round } = plan;
  const missing = missingParts(parts);
  const [total, due] = [parts, missing].map(list => sum(list.map(part => part.value)));
  const [fee, balance] = [sum(missing.map(part => part.fee)), session.balance ?? 0n];
  const overview = [
    facts(
      [t("Total"), money(total)],
      due !== total && [t("Still to pay"), money(due)],
      fee > 0n && [t("Fee"), t("at most {amount}", { amount: showPrice(fee) })],
      [t("Balance"), money(balance)],
    ),
    h(
      ".rows",
      parts.map(part => rowElement(part)),
    ),
  ];
  /** @param {unknown[]} content */
  const show = (...content) => screen.opened.show(t("Preview"), content, editButton(screen));
  if (!missing.length) {
    const withoutIds = { name: "", rows: screen.table.rows.map(one => ({ ...one, id: "" })) };
    const again =
      round !== null
        ? minorForm(t("Pay the whole table again"), () => check(screen, round))
        : parts[0].id &&
          minorForm(t("Check it without the column of ids"), () => check({ ...screen, table: withoutIds }));
    return show(banner("good", t("This table is already paid.")), overview, again);
  }
  if (due + fee > balance) {
    const values = { cost: money(due + fee), balance: money(balance) };
    return show(banner("bad", t("This needs {cost}, with any fee, but you have {balance}.", values)), overview);
  }
  const doubts = [...screen.unread.map(doubtOfColumn), ...doubtsOf(plan)];
  const ticks = doubts.map(({ texts, consent }, index) => [
    texts.map(text => banner("bad", text)),
    h("label.choice", h("input", { type: "checkbox", name: index }), consent),
  ]);
  /** @type {import("../../lib/components.js").Submit} */
  function confirm(values) {
    const open = doubts.find((_, index) => !values[index]);
    if (open) throw new Error(t("Tick “{consent}”, or close this sheet.", { consent: open.consent }));
    return pay(screen, plan);
  }
  show(form(t("Pay {amount}", { amount: money(due) }), confirm, overview, ticks));
}

/**
 * Pay the missing rows in turn, until one is not paid or the sheet is closed.
 * @type {(screen: Screen, plan: Plan) => Promise<void>}
 */
async function pay(screen, plan) {
  const { opened } = screen;
  const { parts } = plan;
  const paid = () => parts.length - missingParts(parts).length;
  const counted = () => t("Rows paid: {paid} of {all}.", { paid: paid(), all: parts.length });
  const slots = new Map(parts.map(part => [part, h("div", rowElement(part, t("Not sent")))]));
  const list = h(".rows", [...slots.values()]);
  const status = h("p", { role: "status" });
  const bar = h("progress", { max: parts.length, "aria-label": TITLE });
  const advice = t("Keep this sheet open. If it is interrupted, the wallet offers to continue the table.");
  const outage = h("div");
  opened.show(t("Sending"), outage, status, bar, h("small", advice), list);
  follow(opened, () => fill(outage, session.outage && banner("bad", session.outage)));
  await begin(plan);
  dropReplaced(screen, plan);
  let problem = "";
  // In the command's order: payers that run at once must give a row the same nonce, however their tables are sorted.
  for (const part of missingParts(parts).sort(compareRows)) {
    fill(status, counted());
    bar.value = paid();
    fill(slots.get(part), rowElement(part, t("Sending…")));
    try {
      const record = await preparePart(plan, part);
      if (!opened.dialog.open) break;
      await payPart(plan, part, record);
    } catch (error) {
      problem = /** @type {Error} */ (error).message;
      fill(slots.get(part), rowElement({ ...part, problem }));
      break;
    }
    fill(slots.get(part), rowElement(part));
  }
  if (paid() === parts.length) {
    await end(screen, plan);
    const done = h("button.primary", { onclick: opened.close }, t("Done"));
    return opened.show(t("Paid"), banner("good", counted()), list, done);
  }
  const outcome = `${counted()} ${problem}`;
  if (!opened.dialog.open) return problem ? notify(`${TITLE}: ${outcome}`) : session.onChange();
  const resume = form(t("Check the table again"), () => check({ ...screen, replaces: plan.key }));
  opened.show(t("Not completed"), h("p.problem", { role: "alert" }, outcome), resume, list);
}
