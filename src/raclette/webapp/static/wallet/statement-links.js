// The buttons for an account's statement, whose code is fetched when one is used.
import { h } from "../lib/dom.js";
import { t } from "../lib/texts.js";
import { notify } from "./session.js";

/** @param {string} address */
export function statementLinks(address) {
  const fail = () => notify(t("A part of this page could not be loaded. Check your connection, then reload."));
  /** @type {(label: string, name: "saveStatement" | "openPeriod") => HTMLElement} */
  const link = (label, name) => {
    const onclick = () => import("./statement-sheet.js").then(module => module[name](address), fail);
    return h("button.link", { onclick, "data-key": name }, label);
  };
  return h(".spread", link(t("Statement (CSV)"), "saveStatement"), link(t("For a period"), "openPeriod"));
}
