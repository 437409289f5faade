// Encrypted messages as conversations.
import { shortAddress } from "../lib/bytes.js";
import { banner, empty, form, proceed, row, sheet } from "../lib/components.js";
import { fill, h } from "../lib/dom.js";
import { icon, identicon } from "../lib/icons.js";
import { coins } from "../lib/local-amounts.js";
import * as storage from "../lib/storage.js";
import { t } from "../lib/texts.js";
import { chatSender } from "./chat-sender.js";
import { findRecipient, remember } from "./contacts.js";
import { pager, peerTitle, signed, when } from "./home.js";
import { openPay } from "./pay-form.js";
import { openName } from "./profile.js";
import { lookalikeWarning, recipientField } from "./recipients.js";
import { hasMoved, items, knownName, labelOf, learnName, session } from "./session.js";
import { messages, readKey, unread } from "./unread.js";

export { announceMessages } from "./unread.js";

export function openNewChat() {
  const start = async ({ to }, progress) => {
    const recipient = await findRecipient(to);
    proceed(progress);
    learnName(recipient);
    if (!recipient.former && !lookalikeWarning(recipient)) remember(recipient);
    opened.close();
    location.hash = `#/chat/${recipient.address}`;
  };
  const opened = sheet(t("New message"), form(t("Continue"), start, recipientField("", "to")));
}

export function chatsView() {
  const element = h(".stack"), rows = pager();
  const update = () => {
    const all = messages(), waiting = unread(), listed = new Set();
    const latest = all.filter(item => !listed.has(item.peer) && listed.add(item.peer));
    const conversation = item => {
      const count = waiting.filter(other => other.peer === item.peer).length;
      return row({
        key: item.peer, href: `#/chat/${item.peer}`, picture: identicon(item.peer), title: peerTitle(item.peer),
        detail: [item.isOwn && `${t("You")}: `, h("bdi", item.text)], end: [h("small", when(item)), count > 0 && h("span.count", count, h("span.unseen", " ", t("unread")))],
      });
    };
    fill(element,
      session.balance !== null && !session.name && banner("info", t("You need a name to receive messages."), h("button.link", { onclick: openName, "data-key": "name" }, t("Choose one"))),
      h(".card.list", rows.cut(latest).map(conversation), !all.length && empty("chat", t("No messages yet"), t("Messages are encrypted: only you and the other person can read them."))),
      h("button.primary", { onclick: openNewChat, "data-key": "new" }, icon("plus"), t("New message")), rows.end(latest));
  };
  return { title: t("Messages"), update, element };
}

export function chatView(peer) {
  const head = h(".chat-head"), notes = h(".stack.tight"), log = h(".bubbles", { role: "log", "aria-label": t("Conversation") });
  const input = h("input", { name: "text", "aria-label": t("Message"), placeholder: t("Message"), autocomplete: "off" });
  const rows = pager();
  const send = chatSender(peer);
  let last;
  const write = async ({ text }, progress) => {
    if (!text.trim()) return;
    await send(text.trim(), progress);
    input.value = input.value.startsWith(text) ? input.value.slice(text.length) : input.value;
  };
  const composer = form([icon("up"), h("span.unseen", t("Send"))], write, input);
  composer.className = "composer";
  composer.querySelector("button").className = "round gold";
  const bubble = item => h(item.isOwn ? ".bubble.own" : ".bubble", h("span.unseen", `${item.isOwn ? t("You") : labelOf(peer)}: `),
    item.amount !== 0n && h("p.paid", coins(item.amount, signed(item.amount))), item.text && h(item.isDamaged ? "i" : "p.text", { translate: "no" }, item.text), h("small", when(item)));
  const update = () => {
    const all = items().filter(item => item.peer === peer && (item.kind === "message" || item.kind === "payment"));
    const shown = rows.cut(all).reverse(), similar = lookalikeWarning({ name: knownName(peer), address: peer });
    fill(head, h("a.round", { href: "#/chats", "aria-label": t("All messages"), "data-key": "back" }, icon("back")), identicon(peer),
      h("span.lines", h("b", peerTitle(peer)), h("small", shortAddress(peer))),
      h("button.secondary.small", { onclick: () => openPay({ to: knownName(peer) ?? peer }), "data-key": "pay" }, t("Pay")));
    fill(notes, hasMoved(peer) && banner("bad", t("“{name}” had another address when you last saw it. This may be a different person.", { name: labelOf(peer) })),
      similar && banner("bad", similar), rows.end(all), h("small.sealed", icon("lock"), t("Texts are encrypted; times and amounts are public.")));
    // Keep unchanged bubbles, so that screen readers announce only new ones.
    shown.map(bubble).forEach((fresh, i) => fresh.isEqualNode(log.children[i] ?? null) || (log.children[i]?.replaceWith(fresh), fresh.parentNode || log.append(fresh)));
    while (log.children.length > shown.length) log.lastChild.remove();
    if (last !== shown.at(-1)?.hash) scrollTo(0, document.body.scrollHeight);
    last = shown.at(-1)?.hash;
    const newest = !document.hidden && unread().find(item => item.peer === peer);
    if (newest) storage.trySave(readKey(peer), newest.block);
  };
  return { title: t("Conversation"), isFull: true, update, element: h(".chat", head, notes, log, composer) };
}
