// The requests that the open account has paid in this browser.
import { sha256 } from "@noble/hashes/sha2.js";
import { toHex, utf8 } from "../lib/bytes.js";
import { call } from "../lib/rpc.js";
import * as storage from "../lib/storage.js";
import { items, session } from "./session.js";

/** @import {PaymentRequest} from "./requests.js" */

// A printed price tag is paid again and again.
const ATTEMPTS_KEPT = 10;

/**
 * Links of older releases have no reference, so the other fields count too.
 * @param {PaymentRequest} request
 */
function keyOf({ to, value, message, reference }) {
  const identity = JSON.stringify([to.toLowerCase(), String(value), message, reference]);
  return `request/${session.key.address}/${toHex(sha256(utf8(identity)))}`;
}

/** @type {(request: PaymentRequest) => {hash: string, time: number}[]} */
const attemptsAt = request => storage.load(keyOf(request)) ?? [];

/**
 * Note a payment before it is sent. An account's code, which has no amount, is no request.
 * @param {PaymentRequest} request
 * @param {string} hash
 */
export function noteAttempt(request, hash) {
  const attempts = [{ hash, time: session.chain.time }, ...attemptsAt(request)];
  if (request.value) storage.save(keyOf(request), attempts.slice(0, ATTEMPTS_KEPT));
}

/**
 * Return the time of the request's last payment that the chain has executed, or null.
 * @param {PaymentRequest} request
 */
export async function paidAt(request) {
  for (const { hash, time } of attemptsAt(request)) {
    const item = items().find(one => one.hash === hash && one.block);
    const isPaid = item ? item.amount < 0n : Number((await call("eth_getTransactionReceipt", hash))?.status);
    if (isPaid) return item?.time ?? time;
  }
  return null;
}
