// The tabs whose code is fetched on their first use, which keeps the first visit small.
import { banner } from "../lib/components.js";
import { fill, h } from "../lib/dom.js";
import { t } from "../lib/texts.js";
import { NOT_LOADED } from "./home.js";
import { notify, session } from "./session.js";

/** @typedef {{startTab: (element: HTMLElement, argument: string) => () => void}} TabModule */

/**
 * Return a view that is empty until its module has arrived.
 * @param {string} title
 * @param {Promise<TabModule>} loading
 */
function lazyView(title, loading, argument = "") {
  const view = { title, element: h(".stack"), update: () => {} };
  /** @param {TabModule} module */
  const start = ({ startTab }) => {
    view.update = startTab(view.element, argument);
    session.onChange();
  };
  loading.then(start, () => fill(view.element, banner("bad", NOT_LOADED)));
  return view;
}

/** @param {string} account */
export const treasuryView = account => lazyView(t("Treasury"), import("./treasury/tab.js"), account);
export const notaryView = () => lazyView(t("Notary"), import("./notary.js"));

/** @param {[File, ...File[]]} files Dropped on any tab, for the notary. */
export const openFiles = files =>
  import("./notary.js").then(
    module => module.openFiles(files),
    () => notify(NOT_LOADED),
  );
