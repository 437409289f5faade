// The tabs and banners whose code is fetched on their first use, which keeps the first visit small.
import { banner } from "../lib/components.js";
import { fill, h } from "../lib/dom.js";
import { t } from "../lib/texts.js";
import { NOT_LOADED } from "./home.js";
import { notify, session } from "./session.js";
import { messages } from "./unread.js";

/**
 * Return a view that is empty until its module has arrived.
 * @template Module
 * @param {string} title
 * @param {Promise<Module>} loading
 * @param {(module: Module, element: HTMLElement) => () => void} start Fills the element, and returns its update.
 */
export function lazyView(title, loading, start) {
  const view = { title, element: h(".stack"), update: () => {} };
  /** @param {Module} module */
  const show = module => {
    view.update = start(module, view.element);
    session.onChange();
  };
  loading.then(show, () => fill(view.element, banner("bad", NOT_LOADED)));
  return view;
}

/** @type {(element: HTMLElement, view: {element: HTMLElement, update: () => void}) => () => void} */
function replace(element, view) {
  element.replaceWith(view.element);
  return view.update;
}

/** @type {(() => (HTMLElement | null)[]) | undefined} */
let drawLosses;

/** Return the banners of lost transactions. Few accounts have any, so only those fetch their code. */
export function lossBanners() {
  if (!drawLosses && (session.history?.lost.length || session.history?.ofEarlierChains.length)) {
    drawLosses = () => [];
    import("./lost-list.js")
      .then(
        module => () => [module.lostBanner(), module.earlierChainBanner()],
        () => () => [banner("bad", [t("Lost transactions"), ": ", NOT_LOADED])],
      )
      .then(draw => {
        drawLosses = draw;
        session.onChange();
      });
  }
  return drawLosses?.();
}

const loadChats = () => import("./chats.js");

/** @param {string} account */
export const treasuryView = account =>
  lazyView(t("Treasury"), import("./treasury/tab.js"), (tab, element) => tab.startTab(element, account));
export const notaryView = () => lazyView(t("Notary"), import("./notary.js"), (tab, element) => tab.startTab(element));
export const chatsView = () =>
  lazyView(t("Messages"), loadChats(), (chats, element) => replace(element, chats.chatsView()));

/** @param {string} peer */
export function chatView(peer) {
  const view = lazyView(t("Conversation"), loadChats(), (chats, element) => replace(element, chats.chatView(peer)));
  return Object.assign(view, { isFull: true });
}

export const openNewChat = () =>
  loadChats().then(
    chats => chats.openNewChat(),
    () => null, // the tab names the failure
  );

/** Fetch the conversations' code once there is a message, since reading needs no connection later. */
export const loadChatsForOffline = () => navigator.onLine && messages().length > 0 && loadChats().catch(() => null);

/** @param {[File, ...File[]]} files Dropped on any tab, for the notary. */
export const openFiles = files =>
  import("./notary.js").then(
    module => module.openFiles(files),
    () => notify(NOT_LOADED),
  );
