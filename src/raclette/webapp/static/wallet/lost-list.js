// The banners and sheets that name the transactions which the chain has lost, and those of an earlier chain.
import { shortAddress } from "../lib/bytes.js";
import { banner, form, row, sheet } from "../lib/components.js";
import { download, h } from "../lib/dom.js";
import { horizonNote } from "../lib/horizon.js";
import { showAmount } from "../lib/local-amounts.js";
import { dateTime, t } from "../lib/texts.js";
import { contacts } from "./contacts.js";
import { NOT_LOADED, signed } from "./home.js";
import { headingOf } from "./item-titles.js";
import { idOf } from "./losses.js";
import { knownName, session } from "./session.js";

/** @import {Item} from "./history.js" */

// Each message takes milliseconds to decrypt.
const ROWS_SHOWN = 200;

const LOST = {
  file: "lost",
  title: t("Lost transactions"),
  paragraphs: [
    t("These were confirmed, but the chain no longer has them. Its server may have been restored from a backup."),
    t("They do not count, and the wallet does not send them again. Agree with the other person before you pay again."),
  ],
};
const EARLIER = {
  file: "earlier-chain",
  title: t("Transactions of an earlier chain"),
  paragraphs: [
    t(
      "This server now runs another chain. Your balance may already include these transactions, so ask its operator before you pay again.",
    ),
  ],
};

const lostItems = () => session.history?.lost ?? [];
const earlierItems = () => session.history?.ofEarlierChains ?? [];

/** @type {(address: string) => string | null} */
const nameOf = address =>
  session.history?.losses.names[address] ??
  knownName(address) ??
  contacts().find(contact => contact.address === address)?.name ??
  null;

/** @param {Item} item */
function titleOf(item) {
  const { peer, isOwn } = item;
  const heading = headingOf(item);
  if (heading || !peer) return heading?.title;
  const name = nameOf(peer) ?? shortAddress(peer);
  return isOwn ? t("Sent to {name}", { name }) : t("Received from {name}", { name });
}

/** @param {Item} item */
function lostRow(item) {
  const { amount, time = 0, repeatedAt } = item;
  const text = item.kind === "name" ? item.detail : (item.act?.election ?? item.text);
  const repetition = repeatedAt && t("An identical one went through on {time}.", { time: dateTime(repeatedAt) });
  return row({
    picture: null,
    title: titleOf(item),
    detail: [dateTime(time), text && [" · ", h("bdi", text)], repetition && [h("br"), h("b", repetition)]],
    end: amount !== 0n && h("b", signed(amount, showAmount)),
  });
}

/**
 * @param {Item[]} items
 * @param {string} file
 */
async function save(items, file) {
  const module = await import("./statement.js").catch(() => null);
  if (!module) throw new Error(NOT_LOADED);
  const owner = session.name ?? session.key.address.slice(0, 10);
  download(`raclette-${file}-${owner}.csv`, module.lossesOf(items, nameOf, horizonNote()), "text/csv");
}

/**
 * @param {Item[]} items
 * @param {typeof LOST} wording
 */
function openList(items, { file, title, paragraphs }) {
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
    title,
    paragraphs.map(text => h("p", text)),
    h(".rows", items.slice(0, ROWS_SHOWN).map(lostRow)),
    items.length > ROWS_SHOWN &&
      banner("info", t("These are the newest {max}. The file has all.", { max: ROWS_SHOWN })),
    form(t("Save as CSV"), () => save(items, file)),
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
    h("button.link", { onclick: () => openList(lostItems(), LOST), "data-key": "lost" }, t("Show")),
  );
}

export function earlierChainBanner() {
  const count = earlierItems().length;
  if (!count) return null;
  return banner(
    "info",
    t(
      "{count} transaction of this account belongs to an earlier chain.|{count} transactions of this account belong to an earlier chain.",
      { count },
    ),
    h("button.link", { onclick: () => openList(earlierItems(), EARLIER), "data-key": "earlier" }, t("Show")),
  );
}
