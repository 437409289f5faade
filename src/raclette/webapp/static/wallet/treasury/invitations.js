// The administrator's sheets that make, show, print and withdraw invitations.
import { banner, field, form, minorForm, row, shareable, sheet } from "../../lib/components.js";
import { h } from "../../lib/dom.js";
import { icon } from "../../lib/icons.js";
import { qrCode } from "../../lib/qr.js";
import { query } from "../../lib/rpc.js";
import { slipOf } from "../../lib/slips.js";
import { dateTime, t } from "../../lib/texts.js";
import { amountField } from "../amount-field.js";
import { badge } from "../profile.js";
import { refresh, session } from "../session.js";
import { action } from "./actions.js";
import { checkReserve } from "./money.js";
import { DAY_S, money, nameOf, preview } from "./parts.js";
import { batches, keepBatch, linkOf, newTicket } from "./tickets.js";

/** @import {Invitation, Sheet} from "./actions.js" */
/** @import {Batch, Ticket} from "./tickets.js" */
/** @import {Submit} from "../../lib/components.js" */

const TICKETS_MAX = 200;
const LABEL_MAX = 80;
const DAYS_MAX = 366;
const DAYS_USUAL = 14;
// A number in a later cell of a pasted row, or decimals at a line's end.
const AMOUNT = /[\t;]\s*"?\d[\d.,'’ ]*"?\s*([\t;]|$)|\D[\s,]"?[\d.,'’]*\d[.,]\d\d?"?\s*$/;

/** @param {number} count */
export const counted = count => t("{count} invitation|{count} invitations", { count });
/** @param {Ticket[]} tickets */
const addressesOf = tickets => tickets.map(ticket => ticket.address);
/** @param {Invitation | null} invitation */
const isOpen = invitation => invitation?.status === "open" && session.chain.time < invitation.until;

/**
 * Return a label for each line of a text, or for a lone number so many numbered ones. Throws for too few or many,
 * and for a table of amounts, which would become part of the labels.
 * @param {string} text
 */
function labelsIn(text) {
  const number = text.split("\n").findIndex(line => AMOUNT.test(line.trim())) + 1;
  if (number) {
    const problem = t(
      "Line {number} seems to have an amount. Write only names: all invitations have the same starting money.",
      { number },
    );
    throw new Error(`${problem} ${t("To pay members, choose “Pay”, and then “Pay a table”.")}`);
  }
  const lines = text.split("\n").flatMap(line => line.trim().replace(/\s+/g, " ") || []);
  const isNumber = /^\d+$/.test(text.trim());
  const count = isNumber ? Number(text) : lines.length;
  if (count < 1 || count > TICKETS_MAX)
    throw new Error(t("Invite 1 to {max} people at a time, not {count}.", { max: TICKETS_MAX, count }));
  if (lines.some(line => line.length > LABEL_MAX))
    throw new Error(t("A line has more than {max} characters. Write one name in each.", { max: LABEL_MAX }));
  return isNumber ? Array.from({ length: count }, (_, place) => `#${place + 1}`) : lines;
}

/**
 * Return the labels that occur twice, or that an earlier invitation has.
 * @param {string[]} labels
 */
function repeated(labels) {
  const seen = new Set(batches().flatMap(batch => batch.tickets.map(ticket => ticket.label.toLowerCase())));
  return labels.filter(label => {
    const isRepeat = seen.has(label.toLowerCase());
    seen.add(label.toLowerCase());
    return isRepeat && !label.startsWith("#");
  });
}

export function openInvite() {
  const amount = amountField({ label: t("Starting money for each"), isOptional: true });

  /** @type {Submit} */
  async function next({ people, days }) {
    const labels = labelsIn(people);
    const value = amount.read();
    if (!/^[1-9]\d*$/.test(days.trim()) || Number(days) > DAYS_MAX)
      throw new Error(t("Enter 1 to {max} days.", { max: DAYS_MAX }));
    await refresh();
    const total = value * BigInt(labels.length);
    checkReserve(total);
    const batch = { time: session.chain.time, tickets: labels.map(newTicket) };
    const until = batch.time + Number(days) * DAY_S;
    const names = repeated(labels).join(", ");
    const mayHaveAmounts = labels.some(label => /[ ,]\d+$/.test(label));
    await preview(opened, action("invite", value, until, ...addressesOf(batch.tickets)), {
      label: t("Create {count} invitation|Create {count} invitations", { count: labels.length }),
      effect: t("Each link admits the first person who uses it. The starting money then comes from the reserve."),
      details: [
        [t("Starting money"), money(value)],
        [t("For all together"), money(total)],
        [t("Valid until"), dateTime(until)],
      ],
      warnings: [
        names && banner("warn", t("These would get a second invitation: {names}", { names })),
        !value &&
          mayHaveAmounts &&
          banner("warn", t("A number after a name is not read as an amount. The invitations carry no starting money.")),
      ],
      check: () => keepBatch(batch),
      next: minorForm(t("Show the invitations"), () => showBatch(opened, batch)),
    });
  }

  const opened = sheet(
    t("Invite members"),
    form(
      t("Preview"),
      next,
      field(
        t("Who is invited?"),
        { name: "people", rows: 4, autofocus: true, autocapitalize: "words" },
        t("One name in each line, or only a number. The names stay in this browser."),
      ),
      amount.elements,
      field(t("Valid for (days)"), { name: "days", inputmode: "numeric", value: DAYS_USUAL }),
    ),
  );
}

/** @param {Invitation | null} invitation */
function statusOf(invitation) {
  if (!invitation) return t("Not on the chain");
  const { status, member, name, until } = invitation;
  if (member) return t("Used by {name}", { name: nameOf({ name, address: member }) });
  if (status === "withdrawn") return t("Invitation withdrawn");
  return isOpen(invitation) ? t("Valid until {time}", { time: dateTime(until) }) : t("Invitation expired");
}

/**
 * Show a batch in this sheet, or else in a new one.
 * @param {Sheet | null} given
 * @param {Batch} batch
 */
export async function showBatch(given, batch) {
  await refresh();
  /** @type {(Invitation | null)[]} */
  const found = await query("invitations", ...addressesOf(batch.tickets));
  const opened = given ?? sheet("");
  const unused = batch.tickets.filter((_, place) => isOpen(found[place]));
  const until = found.find(isOpen)?.until ?? 0;
  const rows = batch.tickets.map((ticket, place) =>
    row({
      picture: found[place]?.member ? badge("check", "good") : badge(isOpen(found[place]) ? "qr" : "close"),
      title: h("bdi", ticket.label),
      detail: statusOf(found[place]),
      end: isOpen(found[place]) && icon("next"),
      onclick: isOpen(found[place]) ? () => showTicket(opened, batch, ticket) : undefined,
    }),
  );
  const forAll = [minorForm(t("Print QR slips"), () => printSlips(opened, unused, until)), withdrawal(opened, unused)];
  opened.show(counted(rows.length), unused.length > 0 && h(".stack.tight", forAll), h(".rows", rows));
}

/**
 * @param {Sheet} opened
 * @param {Batch} batch
 * @param {Ticket} ticket
 */
function showTicket(opened, batch, ticket) {
  const link = linkOf(ticket);
  opened.show(
    t("Invitation"),
    h(".stack.centre", qrCode(link, t("QR code for {name}", { name: ticket.label })), h("h3.text", ticket.label)),
    shareable(link),
    h("small.centre", t("Anyone who has this link can join with it, once.")),
    withdrawal(opened, [ticket]),
    minorForm(t("Back"), () => showBatch(opened, batch)),
  );
}

/**
 * @param {Sheet} opened
 * @param {Ticket[]} tickets
 */
function withdrawal(opened, tickets) {
  const label = t("Withdraw {count} invitation|Withdraw {count} invitations", { count: tickets.length });
  return minorForm(label, () =>
    preview(opened, action("invite", 0, 0, ...addressesOf(tickets)), {
      label,
      top: h("b.text", tickets.map(ticket => ticket.label).join(", ")),
      effect: t("A withdrawn link never works again. Members who have already joined stay."),
    }),
  );
}

/**
 * @param {Sheet} opened
 * @param {Ticket[]} tickets
 * @param {number} until
 */
function printSlips(opened, tickets, until) {
  const title = session.chain.treasury.name;
  const advice = t("Scan to join, until {time}. Keep this slip to yourself.", { time: dateTime(until) });
  const slips = tickets.map(ticket => slipOf({ url: linkOf(ticket), title, name: ticket.label, advice }));
  const paper = h(".slips", slips);
  document.querySelector(".slips")?.remove();
  document.body.append(paper);
  opened.dialog.addEventListener("close", () => paper.remove());
  print();
}
