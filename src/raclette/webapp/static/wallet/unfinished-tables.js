// The banners of the tables that this browser has begun to pay, and has neither finished nor dropped.
import * as cache from "../lib/cache.js";
import { banner, sheet } from "../lib/components.js";
import { h, privately } from "../lib/dom.js";
import * as storage from "../lib/storage.js";
import { t } from "../lib/texts.js";
import { openTable } from "./pay-form.js";
import { session } from "./session.js";

/** @param {string} address */
const prefixOf = address => `unfinished-table/1/${address}/`;
export const unfinishedPrefix = () => `${prefixOf(session.key.address)}${session.chain.genesisHash}/`;
/**
 * Return the key of an account's `table/log.js`. Hashes differ between chains, so one serves them all.
 * @param {string} address
 */
export const logKey = address => `tables/1/${address}`;

/**
 * Delete all that the browser has of an account's tables.
 * @param {string} address
 */
export function forgetTables(address) {
  const kept = storage.keys(prefixOf(address));
  kept.forEach(storage.remove);
  return Promise.all([logKey(address), ...kept].map(cache.remove));
}

/**
 * Forget a table's rows. Its payments still raise a doubt about equal rows, unless it is finished.
 * @param {string} key
 */
export function dropTable(key) {
  storage.remove(key);
  cache.remove(key);
  session.onChange();
}

export const unfinishedBanners = () => (session.chain ? storage.keys(unfinishedPrefix()).map(bannerOf) : []);

/** @param {string} key */
function bannerOf(key) {
  const { name, paid, all } = storage.load(key) ?? {};
  const text = name
    ? t("The table “{name}” is not finished: at least {paid} of {all} rows are paid.", {
        name: privately(name),
        paid,
        all,
      })
    : t("A table is not finished: at least {paid} of {all} rows are paid.", { paid, all });
  function resume() {
    const opened = sheet(t("Pay a table"));
    openTable(opened, screen => screen.continueTable(opened, key));
  }
  return banner(
    "warn",
    text,
    h(".stack.tight", [
      h("button.link", { "data-key": `continue ${key}`, onclick: resume }, t("Continue the table")),
      h("button.link", { "data-key": `drop ${key}`, onclick: () => dropTable(key) }, t("Drop the rest")),
    ]),
  );
}
