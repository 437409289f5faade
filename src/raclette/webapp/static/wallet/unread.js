// Which messages the member has not seen. Local storage has the last block that was read in each conversation.
import * as storage from "../lib/storage.js";
import { items, session } from "./session.js";

/** @param {string | null} peer */
export const readKey = peer => `read/${session.key.address}/${peer}`;
export const messages = () => items().filter(item => item.kind === "message");

export function unread() {
  const received = messages().filter(item => !item.isOwn);
  const peers = [...new Set(received.map(item => item.peer))];
  const readUntil = new Map(peers.map(peer => [peer, storage.load(readKey(peer)) ?? 0]));
  return received.filter(item => (item.block ?? 0) > readUntil.get(item.peer));
}
