// Sheets to be paid: the account's code, and a request for an amount.
import { copyable, field, form, sheet } from "../lib/components.js";
import { h } from "../lib/dom.js";
import { coins } from "../lib/local-amounts.js";
import { qrCode } from "../lib/qr.js";
import { t } from "../lib/texts.js";
import { amountField } from "./amount-field.js";
import { requestLink } from "./requests.js";
import { can, session } from "./session.js";

export function openReceive() {
  const to = session.key.address;
  const amount = amountField({ autofocus: true });

  /** @param {{message?: string}} values */
  function showRequest({ message = "" }) {
    const value = amount.read();
    if (!value) throw new Error(t("Enter an amount above 0."));
    const link = requestLink(location.origin, { to, value, message: message.trim() });
    opened.show(
      t("Your request"),
      h(".stack.centre", qrCode(link, t("QR code of your request")), h("p.sum", coins(value)), h("p.text", message)),
      copyable(link, t("Copy link")),
      h("small.centre", t("The payer can change the amount. Check it in your activity.")),
    );
  }

  function ask() {
    const attributes = { name: "message", placeholder: t("Optional"), autocapitalize: "sentences" };
    const message =
      can("messages") && session.name && field(t("Message"), attributes, t("It is readable in the link."));
    opened.show(t("Request an amount"), form(t("Create request"), showRequest, amount.elements, message));
  }

  const opened = sheet(
    t("Receive"),
    h(
      ".stack.centre",
      qrCode(requestLink(location.origin, { to }), t("QR code of a link to pay you")),
      session.name && h("h3", `@${session.name}`),
      h("p.muted", t("Scan with a phone's camera to pay this account.")),
    ),
    copyable(to, t("Copy address")),
    h("button.secondary", { onclick: ask }, t("Request an amount")),
  );
}
