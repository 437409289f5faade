// Which messages the member has not seen. Local storage has the last block that was read in each conversation.
import { toast } from "../lib/components.js";
import * as storage from "../lib/storage.js";
import { t } from "../lib/texts.js";
import { items, labelOf, session } from "./session.js";

/** @type {Set<string> | undefined} */
let announced;

/** @param {string | null} peer */
export const readKey = peer => `read/${session.key.address}/${peer}`;
export const messages = () => items().filter(item => item.kind === "message");

export function unread() {
  const received = messages().filter(item => !item.isOwn);
  const peers = [...new Set(received.map(item => item.peer))];
  const readUntil = new Map(peers.map(peer => [peer, storage.load(readKey(peer)) ?? 0]));
  return received.filter(item => (item.block ?? 0) > readUntil.get(item.peer));
}

/** Show a notice for a message that has arrived since the last call, unless its conversation is open. */
export function announceMessages() {
  if (session.balance === null || session.history?.isReading) return;
  const fresh = announced && unread().find(item => !announced?.has(item.hash));
  if (fresh?.peer) toast(t("New message from {name}", { name: labelOf(fresh.peer) }));
  announced = new Set(messages().map(item => item.hash));
}
