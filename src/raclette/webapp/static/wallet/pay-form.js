// The form of a payment, which an opened or pasted request fills.
import { banner, field, form, sheet } from "../lib/components.js";
import { h } from "../lib/dom.js";
import { refuseIfBehind } from "../lib/horizon.js";
import { coins } from "../lib/local-amounts.js";
import { t } from "../lib/texts.js";
import { amountField } from "./amount-field.js";
import { findRecipient, nameOf } from "./contacts.js";
import { readLink } from "./links.js";
import { reviewPayment } from "./pay.js";
import { recipientField } from "./recipients.js";
import { readRequest } from "./requests.js";
import { can, knownName, session, withChain } from "./session.js";

// A cell that begins with a digit, after another one.
const TABLE_ROW = /^[^/\n]+[\t;,] *"?\d/m;

/**
 * Show the form, filled from the request if there is one.
 * @param {import("./requests.js").PaymentRequest} request
 */
export function openPay(request = { to: "" }, opened = sheet(t("Pay"))) {
  withChain(opened, t("Pay"), () => showForm(request, opened));
}

/**
 * @param {import("./requests.js").PaymentRequest} request
 * @param {ReturnType<typeof sheet>} opened
 */
function showForm(request, opened) {
  const { to, value: asked, message, problem } = request;
  if (
    [session.key.address.toLowerCase(), knownName(session.key.address)].includes(to.toLowerCase().replace(/^@/, ""))
  ) {
    opened.show(t("Your request"), banner("info", t("This is your own request. Give its link to the payer.")));
    return;
  }
  const hint = session.balance !== null && t("You have {amount}", { amount: coins(session.balance) });
  const amount = amountField({ value: asked, autofocus: Boolean(to), hint });
  // What the field shows for the request's recipient. The payment still goes to the link's address.
  let shownName = to;

  /** @type {import("../lib/components.js").Submit} */
  async function next(values) {
    const link = readLink(values.to);
    if (link?.path === "join") return location.assign(link.hash);
    if (link?.path === "pay") return openPay(readRequest(link.argument), opened);
    refuseIfBehind(); // before names and balance, which may be old
    const value = amount.read();
    const text = values.message?.trim() ?? "";
    if (!value && !text) throw new Error(t("Enter an amount above 0."));
    const typed = values.to === shownName ? to : values.to;
    const recipient = await findRecipient(typed);
    const isAsked = typed === to || [recipient.address.toLowerCase(), recipient.name].includes(to.toLowerCase());
    await reviewPayment(opened, recipient, value, text, show, isAsked ? request : undefined);
  }

  const entry = form(
    t("Preview"),
    next,
    problem && banner("warn", problem),
    recipientField(to, "amount"),
    amount.elements,
    can("messages") &&
      field(
        t("Message"),
        { name: "message", value: message, placeholder: t("Optional"), autocapitalize: "sentences" },
        t("Only you and the recipient can read it."),
      ),
  );
  const input = entry.elements.to;
  // A pasted link is read at once; a typed one only when it is submitted.
  input.addEventListener("input", (/** @type {InputEvent} */ { inputType, data }) => {
    if ((inputType === "insertFromPaste" ? input.value : data)?.includes("://")) entry.requestSubmit();
  });
  input.addEventListener("paste", (/** @type {ClipboardEvent} */ event) => {
    const text = event.clipboardData?.getData("text/plain") ?? "";
    if (text.includes("://") || !TABLE_ROW.test(text)) return;
    event.preventDefault();
    openTable(opened, screen => screen.showTable(opened, text));
  });
  const table =
    !to &&
    h("button.link", { onclick: () => openTable(opened, screen => screen.showTable(opened, "")) }, t("Pay a table"));
  const show = () => opened.show(t("Pay"), entry, table);
  show();

  async function showName() {
    const name = await nameOf(to).catch(() => null); // the preview reports a lost connection
    if (!name || input.value !== to || document.activeElement === input) return;
    shownName = name;
    input.value = name;
  }
  if (/^0x[0-9a-f]{40}$/i.test(to)) showName();
}

/**
 * Fetch the screen that pays a table, and call `show` with its module.
 * @param {ReturnType<typeof sheet>} opened
 * @param {(screen: typeof import("./table/screen.js")) => unknown} show
 */
export async function openTable(opened, show) {
  const screen = await import("./table/open.js").then(module => module.loadScreen()).catch(() => null);
  if (screen) return show(screen);
  const problem = t("A part of this page could not be loaded. Check your connection, then reload.");
  opened.show(t("Pay a table"), banner("bad", problem));
}
