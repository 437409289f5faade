// The sheet that saves the books of a period. The node computes them, as for `raclette treasury books`.
import { RESERVE } from "../../lib/actions.js";
import { banner, facts, form, sheet } from "../../lib/components.js";
import { asText, formatTable } from "../../lib/csv.js";
import { download, h } from "../../lib/dom.js";
import { horizonNote, noteRows } from "../../lib/horizon.js";
import { decimalMark } from "../../lib/local-amounts.js";
import { call, chainInfo } from "../../lib/rpc.js";
import { number, t } from "../../lib/texts.js";
import { localTime } from "../local-time.js";
import { fileName, periodFields, periodOf } from "../periods.js";
import { session } from "../session.js";
import { amountCell } from "../statement.js";
import { money } from "./parts.js";

/** @import {Cell} from "../../lib/csv.js" */
/** @import {Period} from "../periods.js" */
/** @typedef {{closed: boolean, count: number, members: Record<string, string>[]}} Books */

const SUMS = ["opening", "receipts", "payments", "closing"];
const BALANCES = ["name", "address", ...SUMS, "currency", "first day", "last day", "time zone", "closed"];
const MOVEMENTS = ["kind", "from", "to", "amount", "currency", "from address", "to address", "transaction"];
const MARK = decimalMark();

/** @param {Cell[][]} rows */
const table = rows => formatTable(rows, MARK === "," ? ";" : ",");
/** @param {string} wei */
const amount = wei => amountCell(BigInt(wei), MARK);
/** @type {(name: string | null, address: string) => string} No member can register the reserve's label. */
const party = (name, address) => (address === RESERVE ? "(reserve)" : (asText(name) ?? address));

/** @param {Record<string, any>} one */
function movementCells(one) {
  const what = [localTime(one.time), one.kind, party(one.fromName, one.from), party(one.toName, one.to)];
  return [...what, amount(one.amount), session.chain.treasury.symbol, one.from, one.to, one.transaction];
}

/** @type {(books: Books, period: Period, note: string) => string} */
function balancesOf({ members, closed }, { first, last, zone }, note) {
  const about = [session.chain.treasury.symbol, first, last, zone, closed ? "yes" : "no"];
  const rows = members.map(one => [
    party(one.name, one.address),
    one.address,
    ...SUMS.map(sum => amount(one[sum])),
    ...about,
  ]);
  return table([BALANCES, ...rows, ...noteRows(BALANCES.length, note)]);
}

/**
 * Return the first page, the file of its period's movements and the horizon's note; null if the sheet was closed.
 * @param {Period} period
 * @param {(text: string) => boolean} progress
 */
async function readBooks({ start, end, zone }, progress) {
  await chainInfo();
  const note = horizonNote(); // before the reads, after which the node may have caught up
  /** @type {Books | undefined} */
  let books;
  let movements = table([[`time (${zone})`, ...MOVEMENTS]]);
  for (let read = 0; !books || read < books.count;) {
    const page = await call("raclette_books", start, end, read);
    if (!page.progress) {
      if (books && !page.movements.length) throw new Error(t("the chain has changed while the history was read"));
      books ??= /** @type {Books} */ (page);
      const rows = page.movements.slice(0, books.count - read).map(movementCells);
      movements += table(rows).slice(1); // without the byte order mark
      read += rows.length;
    }
    const [done, count] = page.progress ?? [read, books?.count];
    if (!progress(t("Reading: {done} of {count}…", { done, count }))) return null;
  }
  movements += table(noteRows(1 + MOVEMENTS.length, note)).slice(1);
  return { books, movements, note };
}

export function openBooks() {
  /** @type {import("../../lib/components.js").Submit} */
  const submit = async (values, progress) => {
    const period = periodOf(values);
    const found = await readBooks(period, progress);
    if (!found) return;
    const { books, movements, note } = found;
    /** @param {string} sum */
    const total = sum => money(String(books.members.reduce((all, one) => all + BigInt(one[sum]), 0n)));
    /** @type {(label: string, name: string, text: string) => HTMLElement} */
    const offer = (label, name, text) =>
      h("button.secondary", { onclick: () => download(fileName(name, period), text, "text/csv") }, label);
    opened.show(
      t("Books"),
      h("p.muted", `${period.first} – ${period.last} (${period.zone})`),
      !books.closed && banner("info", t("The chain has no block after this period yet, so figures can still change.")),
      facts(
        [t("Opening balances"), total("opening")],
        [t("Closing balances"), total("closing")],
        [t("Movements"), number(books.count)],
      ),
      offer(t("Save the balances (CSV)"), "balances", balancesOf(books, period, note)),
      offer(t("Save the movements (CSV)"), "movements", movements),
    );
  };
  const opened = sheet(t("Books"), form(t("Continue"), submit, periodFields()));
}
