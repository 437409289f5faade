// The requests that the open account has paid in this browser.
import { sha256 } from "@noble/hashes/sha2.js";
import { toHex, utf8 } from "../lib/bytes.js";
import { coins, showPrice } from "../lib/local-amounts.js";
import { call } from "../lib/rpc.js";
import * as storage from "../lib/storage.js";
import { dateTime, t } from "../lib/texts.js";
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

/** @type {(request: PaymentRequest) => {hash: string, time: number, value?: string, genesisHash?: string}[]} */
const attemptsAt = request => storage.load(keyOf(request)) ?? [];

/**
 * Note a payment before it is sent. An account's code, which has no amount, is no request.
 * @param {PaymentRequest} request
 * @param {import("../lib/outbox.js").Outgoing} record
 */
export function noteAttempt(request, { hash, value, genesisHash }) {
  const others = attemptsAt(request).filter(one => one.hash !== hash);
  const attempts = [{ hash, value, genesisHash, time: session.chain.time }, ...others];
  if (request.value) storage.save(keyOf(request), attempts.slice(0, ATTEMPTS_KEPT));
}

/**
 * Return a warning if the chain has executed a payment for the request, or an earlier chain may have; else "".
 * @param {PaymentRequest} request
 */
export async function paidWarning(request) {
  const asked = request.value ?? 0n;
  let sum = 0n;
  let time = "";
  for (const attempt of attemptsAt(request)) {
    const item = [...items(), ...(session.history?.awaited ?? [])].find(one => one.hash === attempt.hash && one.block);
    const isPaid = item ? item.amount < 0n : Number((await call("eth_getTransactionReceipt", attempt.hash))?.status);
    if (!isPaid) continue;
    sum += BigInt(attempt.value ?? asked);
    time ||= dateTime(item?.time ?? attempt.time);
    if (sum >= asked) return t("You have already paid this request, on {time}.", { time });
  }
  const earlier = attemptsAt(request).find(attempt => session.history?.isOfEarlierChain(attempt));
  if (earlier)
    return t("You may have paid this request on an earlier chain, on {time}.", { time: dateTime(earlier.time) });
  return sum ? t("You have already paid {amount} of this request.", { amount: coins(sum, showPrice(sum)) }) : "";
}
