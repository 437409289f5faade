// The invitations that an administrator has made in this browser.
//
// A ticket's key is derived from the administrator's, so the storage has no link, and the passphrase protects them all.
import { hmac } from "@noble/hashes/hmac.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, randomBytes } from "@noble/hashes/utils.js";
import { utf8 } from "../../lib/bytes.js";
import * as storage from "../../lib/storage.js";
import { accountKey } from "../../lib/transactions.js";
import { session } from "../session.js";

/**
 * @typedef {{label: string, salt: string, address: string}} Ticket
 * @typedef {{time: number, tickets: Ticket[]}} Batch
 */

const folder = () => `invitations/1/${session.chain.genesisHash}/${session.key.address}/`;
/** @param {string} salt */
const secretOf = salt => hmac(sha256, session.key.secret, utf8(`raclette/ticket/1/${salt}`));

/** @type {(label: string) => Ticket} */
export function newTicket(label) {
  const salt = bytesToHex(randomBytes(16));
  return { label, salt, address: accountKey(secretOf(salt)).address };
}

/** @param {Ticket} ticket */
export const linkOf = ({ salt }) => `${location.origin}/#/join/${bytesToHex(secretOf(salt))}`;

/**
 * Store a batch. Throws if the browser refuses.
 * @param {Batch} batch
 */
export const keepBatch = batch => storage.save(`${folder()}${batch.time}-${batch.tickets[0].salt}`, batch);

/**
 * Return the batches, newest first.
 * @returns {Batch[]}
 */
export const batches = () => storage.keys(folder()).map(storage.load).filter(Boolean).reverse();
