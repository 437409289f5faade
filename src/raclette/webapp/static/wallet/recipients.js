// Contacts to choose from, and warnings about a recipient. Both rest only on what the member has done.
import { shortAddress } from "../lib/bytes.js";
import { empty, field, row, sheet } from "../lib/components.js";
import { h } from "../lib/dom.js";
import { identicon } from "../lib/icons.js";
import { t } from "../lib/texts.js";
import { contacts, forget } from "./contacts.js";
import { items, knownName, session } from "./session.js";
import { findLookalike } from "./similarity.js";

/** @import {Party} from "./similarity.js" */

const CONTACTS_SHOWN = 5;

/** Return the addresses that the account has paid, the latest first. */
function payees() {
  const { awaited = [], ofEarlierChains = [] } = session.history ?? {};
  const payments = [...awaited, ...items(), ...ofEarlierChains].filter(
    item => item.isOwn && item.block && item.amount < 0n,
  );
  return [...new Set(payments.flatMap(item => item.peer ?? []))];
}

/** @param {string} address */
export const hasPaid = address => payees().includes(address);

/**
 * Return a warning if an account that was never paid resembles a contact or a payee; else "".
 * @param {Party} party
 * @param {string[]} [known] Addresses that the member knows to be other accounts.
 */
export function lookalikeWarning(party, known = []) {
  if (hasPaid(party.address)) return "";
  const others = [...payees().map(address => ({ address, name: knownName(address) })), ...contacts()];
  const other = findLookalike(
    party,
    others.filter(({ address }) => !known.includes(address)),
  );
  if (!other) return "";
  return t("“{name}” looks like “{other}”, which is another account.", {
    name: party.name ?? party.address,
    other: other.name ?? other.address,
  });
}

/**
 * Return a field for a name or address, with the contacts that were paid last. Choosing one focuses the field `next`.
 * @param {string} value
 * @param {string} next
 */
export function recipientField(value, next) {
  const element = field(t("To"), { name: "to", value, placeholder: t("Name or address"), autofocus: !value });
  const input = element.querySelector("input");
  const places = new Map(payees().map((address, place) => [address, place]));
  /** @param {Party} contact */
  const placeOf = ({ address }) => places.get(address) ?? places.size;
  const chips = contacts()
    .filter(({ address }) => address !== session.key.address)
    .sort((a, b) => placeOf(a) - placeOf(b))
    .slice(0, CONTACTS_SHOWN)
    .map(({ name, address }) => {
      const onclick = () => {
        input.value = name;
        input.form.elements[next].focus();
      };
      return h("button", { type: "button", onclick }, identicon(address), name);
    });
  return [!value && h(".people", { role: "group", "aria-label": t("Contacts") }, chips), element];
}

export function openContacts() {
  /** @param {Party} contact */
  function entry({ name, address }) {
    const onclick = () => {
      forget(name);
      show();
    };
    const end = h("button.link", { onclick, "aria-label": t("Remove {name}", { name }) }, t("Remove"));
    return row({ picture: identicon(address), title: name, detail: shortAddress(address), end });
  }

  function show() {
    const none = empty(
      "at",
      t("No contacts"),
      t("An account becomes a contact when you pay it or start a conversation."),
    );
    opened.show(t("Contacts"), contacts().length ? h("div", contacts().map(entry)) : none);
  }

  const opened = sheet(t("Contacts"));
  show();
}
