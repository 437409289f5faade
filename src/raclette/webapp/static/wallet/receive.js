// Sheets to be paid: the account's code, and a request for an amount.
import { bytesToHex, randomBytes } from "@noble/hashes/utils.js";
import { banner, copyable, field, form, shareable, sheet } from "../lib/components.js";
import { fill, h } from "../lib/dom.js";
import { coins, showPrice } from "../lib/local-amounts.js";
import { qrCode } from "../lib/qr.js";
import { t } from "../lib/texts.js";
import { amountField } from "./amount-field.js";
import { when } from "./home.js";
import { idOf } from "./losses.js";
import { requestLink } from "./requests.js";
import { can, follow, isFaucet, items, knownName, labelOf, session, withChain } from "./session.js";
import { standingBanners } from "./treasury/standing.js";

/** @param {bigint} wei */
const price = wei => coins(wei, showPrice(wei));

/**
 * Return an element that lists the payments that arrive from now on, and points out those below `asked`.
 * @param {{dialog: HTMLDialogElement}} opened
 */
function arrivals(opened, asked = 0n) {
  const element = h(".stack.tight", { role: "status" });
  /** @type {Set<string> | undefined} */
  let earlier;

  /** @param {import("./history.js").Item} item */
  function entry(item) {
    const values = { amount: price(item.amount), name: labelOf(item.peer ?? ""), asked: price(asked) };
    const isShort = item.amount < asked;
    const text = isShort
      ? t("{name} has paid only {amount}, not {asked}.", values)
      : t("{name} has paid {amount}.", values);
    const kind = item.state === "included" ? "info" : "good";
    return banner(isShort ? "bad" : kind, [h("b", text), " ", when(item), item.text && [" · ", h("bdi", item.text)]]);
  }

  follow(opened, () => {
    const problem = session.outage || session.historyProblem;
    const incoming = items().filter(({ amount, peer }) => amount > 0n && peer && !isFaucet(peer));
    if (!earlier && session.balance !== null && !session.historyProblem) {
      // A payment that is not settled may move to another block, and is still the same one.
      const known = [...incoming, ...(session.history?.awaited ?? [])];
      earlier = new Set(known.map(item => (item.state === "included" ? item.hash : idOf(item))));
    }
    const fresh = incoming.filter(item => earlier && !earlier.has(item.hash) && !earlier.has(idOf(item)));
    const waiting = h("small.centre", t("Payments to you appear here as they arrive."));
    fill(element, problem && banner("warn", problem), fresh.length ? fresh.map(entry) : waiting);
  });
  return element;
}

export function openReceive() {
  const { member } = session;
  if (member?.successor || member?.status === "suspended") {
    sheet(t("Receive"), standingBanners({ ...member, recovery: null }));
    return;
  }
  const to = session.key.address;

  /** @param {bigint} value */
  function showRequest(value, message = "") {
    if (!value) throw new Error(t("Enter an amount above 0."));
    const reference = bytesToHex(randomBytes(6));
    const link = requestLink(location.origin, {
      to,
      value,
      message: message.trim(),
      reference,
      madeAt: session.chain?.time,
    });
    opened.show(
      t("Your request"),
      arrivals(opened, value),
      h(
        ".stack.centre",
        qrCode(link, t("QR code of your request")),
        h("p.sum", price(value)),
        h("p.text", { translate: "no" }, message),
      ),
      shareable(link),
    );
  }

  function ask() {
    const amount = amountField({ autofocus: true });
    const create = (/** @type {{message?: string}} */ values) => showRequest(amount.read(), values.message);
    const attributes = { name: "message", placeholder: t("Optional"), autocapitalize: "sentences" };
    const message =
      can("messages") && knownName(to) && field(t("Message"), attributes, t("It is readable in the link."));
    opened.show(t("Request an amount"), form(t("Create request"), create, amount.elements, message));
  }

  const opened = sheet(t("Receive"));
  opened.show(
    t("Receive"),
    arrivals(opened),
    h(
      ".stack.centre",
      qrCode(requestLink(location.origin, { to }), t("QR code of a link to pay you")),
      session.name && h("h3", `@${session.name}`),
      h("p.muted", t("Scan with a phone's camera to pay this account.")),
    ),
    copyable(to, t("Copy address")),
    h("button.secondary", { onclick: () => withChain(opened, t("Request an amount"), ask) }, t("Request an amount")),
  );
}
