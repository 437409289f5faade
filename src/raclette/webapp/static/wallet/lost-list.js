// The banner and the sheet that name the transactions which the chain has lost.
import { shortAddress } from "../lib/bytes.js";
import { banner, form, row, sheet } from "../lib/components.js";
import { download, h } from "../lib/dom.js";
import { showAmount } from "../lib/local-amounts.js";
import { dateTime, t } from "../lib/texts.js";
import { contacts } from "./contacts.js";
import { KINDS, NOT_LOADED, signed } from "./home.js";
import { idOf } from "./losses.js";
import { knownName, session } from "./session.js";

/** @import {Item} from "./history.js" */

// Each message takes milliseconds to decrypt.
const ROWS_SHOWN = 200;

const lostItems = () => session.history?.lost ?? [];

/** @type {(address: string) => string | null} */
const nameOf = address =>
  session.history?.losses.names[address] ??
  knownName(address) ??
  contacts().find(contact => contact.address === address)?.name ??
  null;

/** @param {Item} item */
function titleOf({ kind, peer, isOwn }) {
  const titles = /** @type {Record<string, string[]>} */ (KINDS);
  if (!peer || kind === "call") return (titles[kind ?? "call"] ?? titles.call)[1];
  const name = nameOf(peer) ?? shortAddress(peer);
  return isOwn ? t("Sent to {name}", { name }) : t("Received from {name}", { name });
}

/** @param {Item} item */
function lostRow(item) {
  const { amount, time = 0, repeatedAt } = item;
  const text = item.kind === "name" ? item.detail : item.text;
  const repetition = repeatedAt && t("An identical one went through on {time}.", { time: dateTime(repeatedAt) });
  return row({
    picture: null,
    title: titleOf(item),
    detail: [dateTime(time), text && [" · ", h("bdi", text)], repetition && [h("br"), h("b", repetition)]],
    end: amount !== 0n && h("b", signed(amount, showAmount)),
  });
}

/** @param {Item[]} items */
async function save(items) {
  const module = await import("./statement.js").catch(() => null);
  if (!module) throw new Error(NOT_LOADED);
  const owner = session.name ?? session.key.address.slice(0, 10);
  download(`raclette-lost-${owner}.csv`, module.lossesOf(items, nameOf), "text/csv");
}

function openList() {
  const items = lostItems();
  const dismiss = () => {
    session.history?.losses.dismiss(items.map(idOf));
    opened.close();
    session.onChange();
  };
  const confirm = () =>
    opened.show(
      t("Dismiss these transactions?"),
      h("p", t("This browser may have the only record of them. Save it first: it cannot be shown again.")),
      form(t("Dismiss for good"), dismiss),
    );
  const opened = sheet(
    t("Lost transactions"),
    h(
      "p",
      t("These were confirmed, but the chain no longer has them. Its server may have been restored from a backup."),
    ),
    h(
      "p",
      t(
        "They do not count, and the wallet does not send them again. Agree with the other person before you pay again.",
      ),
    ),
    h(".rows", items.slice(0, ROWS_SHOWN).map(lostRow)),
    items.length > ROWS_SHOWN &&
      banner("info", t("These are the newest {max}. The file has all.", { max: ROWS_SHOWN })),
    form(t("Save as CSV"), () => save(items)),
    h("button.link", { onclick: confirm }, t("Dismiss")),
  );
}

export function lostBanner() {
  const count = lostItems().length;
  if (!count) return null;
  return banner(
    "bad",
    t(
      "The chain has lost {count} transaction of this account.|The chain has lost {count} transactions of this account.",
      { count },
    ),
    h("button.link", { onclick: openList, "data-key": "lost" }, t("Show")),
  );
}
