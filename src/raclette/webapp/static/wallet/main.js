// Entry point of the wallet: the frame with its tabs and banners, and the choice of a view by the URL's fragment.
import { checksummed, shortAddress } from "../lib/bytes.js";
import { banner, insecureBanner, toast } from "../lib/components.js";
import { fill, guardDoubleClicks, h } from "../lib/dom.js";
import { watchNode } from "../lib/horizon.js";
import { icon, identicon } from "../lib/icons.js";
import { chainInfo } from "../lib/rpc.js";
import { t } from "../lib/texts.js";
import { isExposed, keep, storedAccount } from "./accounts.js";
import { openBackup } from "./backup.js";
import { enter } from "./entrance.js";
import { homeView, loadForOffline } from "./home.js";
import { chatView, chatsView, loadChatsForOffline, lossBanners, notaryView, openFiles, openNewChat, treasuryView } from "./lazy-tabs.js";
import { openedLink } from "./links.js";
import { openPay } from "./pay-form.js";
import { pendingBanners, unsentBanners } from "./pending.js";
import { openProfile } from "./profile.js";
import { lockWhenHidden, openPassphrase } from "./protection.js";
import { readRequest } from "./requests.js";
import { NOT_PERMITTED } from "./sending.js";
import { can, dismiss, notices, refresh, session, startSession } from "./session.js";
import { standingBanners } from "./treasury/standing.js";
import { unfinishedBanners } from "./unfinished-tables.js";
import { announceMessages, unread } from "./unread.js";
import { openBallots, votesView } from "./votes.js";

const TABS = [
  { path: "", label: t("Wallet"), picture: "wallet", view: homeView },
  { path: "chats", label: t("Messages"), picture: "chat", view: chatsView, needs: "messages", count: () => unread().length },
  { path: "votes", label: t("Votes"), picture: "vote", view: votesView, needs: "elections", count: openBallots },
  { path: "notary", label: t("Notary"), picture: "stamp", view: notaryView, needs: "stamps" },
  { path: "treasury", label: t("Treasury"), picture: "people", view: treasuryView, needs: "treasury" },
];
const root = document.getElementById("app"), title = h("h1", { tabindex: -1 }), profile = h("div");
const banners = h(".stack.tight", { role: "status" }), content = h(".content"), tabs = h(".tabs");
const offered = () => TABS.filter(({ needs }) => !needs || can(needs));
let view, tab, linkWaits = false;

function route() {
  if (openedLink().path === "join") return; // the page is reloading
  // What a link opens depends on the chain. Until the node has answered, it stays in the URL, and the first tab shows.
  linkWaits = !session.chain && Boolean(openedLink().path);
  const { path, argument } = linkWaits ? { path: "" } : openedLink();
  const isChat = path === "chat" && /^0x[0-9a-f]{40}$/i.test(argument);
  tab = offered().find(one => one.path === (isChat ? "chats" : path)) ?? TABS[0];
  view = isChat && tab.path ? chatView(checksummed(argument)) : tab.view(argument);
  if (!view.isFull && !linkWaits) history.replaceState(null, "", `#/${tab.path}`); // a reload must not open a sheet again
  for (const dialog of document.querySelectorAll("dialog")) dialog.close();
  root.className = view.isFull ? "frame full" : "frame";
  document.title = `${(title.textContent = view.title)} · Raclette`;
  content.replaceChildren(view.element);
  scrollTo(0, 0);
  title.focus();
  if (path === "pay") openPay(readRequest(argument));
  if (path === "chats" && argument === "new" && tab.path) openNewChat();
  draw();
  refresh(path === "votes");
}

function draw() {
  if (!view) return;
  if (linkWaits && session.chain && !document.querySelector("dialog[open]")) return route();
  session.account = storedAccount(session.key.address) ?? session.account; // another tab may have changed the passphrase
  view.update();
  session.followers.forEach(follower => follower());
  const { key: { address }, name } = session;
  fill(profile, h("button.me", { onclick: openProfile, "data-key": "me" }, h("span.unseen", t("Account"), " "), h("b", name ?? shortAddress(address)), identicon(address)));
  fill(tabs, offered().map(({ path, label, picture, count }) =>
    h("a", { href: `#/${path}`, "data-key": label, "aria-current": path === tab.path && "page" }, icon(picture), label,
      count?.() > 0 && h("span.count", count(), h("span.unseen", " ", t("new"))))));
  fill(banners, currentBanners());
  announceMessages();
  loadChatsForOffline();
}

function currentBanners() {
  const { key, account, outage, maySend } = session;
  const button = (label, action) => h("button.link", { "data-key": label, onclick: () => [action(), draw()] }, label);
  return [
    insecureBanner(),
    outage && banner("bad", outage),
    !storedAccount(key.address) && banner("bad", t("This browser's storage was cleared. Your key now exists only in this tab."), button(t("Keep it"), () => {
      session.account = keep(key, account.keystore);
      openBackup();
    })),
    isExposed(key.address) && banner("bad", t("This browser also has your key without its passphrase."), button(t("Set a passphrase"), openPassphrase)),
    lossBanners(),
    unsentBanners([key.address]),
    pendingBanners(),
    unfinishedBanners(),
    session.member ? standingBanners(session.member) : !maySend && banner("warn", NOT_PERMITTED),
    notices().map(text => banner("warn", text, button(t("Dismiss"), () => dismiss(text)))),
  ];
}

// Without these, the browser would leave the page to show a dropped file.
for (const type of ["dragover", "dragleave", "drop"]) {
  addEventListener(type, event => {
    if (!event.dataTransfer?.types.includes("Files") || event.target.matches?.(".field [type=file]")) return;
    event.preventDefault();
    document.body.classList.toggle("dragging", type === "dragover");
    if (type !== "drop" || !view || document.querySelector("dialog[open]")) return;
    if (can("stamps")) openFiles([...event.dataTransfer.files]);
    else toast(session.chain ? t("This chain has no notary.") : session.outage);
  });
}

addEventListener("hashchange", () => openedLink().path === "join" && location.reload());
guardDoubleClicks();
watchNode(chainInfo);
const link = openedLink();
let firstScreen = link.path === "accounts" && "welcome";
if (link.path === "join") {
  firstScreen = await (await import("./treasury/joining.js")).offerToJoin(root, link.argument);
  history.replaceState(null, "", "#/");
}
const firstPoll = startSession(await enter(root, firstScreen));
// After the storage was cleared, locking would destroy the only copy of the key.
lockWhenHidden(() => Boolean(storedAccount(session.key.address)?.keystore));
const brand = h(".brand", h("img", { src: new URL("../icon.svg", import.meta.url), alt: "" }), "Raclette");
root.replaceChildren(h("main.page", h("h1", t("Connecting…")), h(".spinner")));
await firstPoll;
root.replaceChildren(h("main.stack", h("header.spread", title, profile), banners, content), h("nav", { "aria-label": t("Sections") }, brand, tabs));
session.onChange = draw;
addEventListener("hashchange", route);
route();
setTimeout(loadForOffline, 1000);
