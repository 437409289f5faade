// The requests that the open account has paid. A payment does not name its request: the browser that sent it knows
// that, and any other finds only the payments to that person in the history.
import { sha256 } from "@noble/hashes/sha2.js";
import { shortAddress, toHex, utf8 } from "../lib/bytes.js";
import { coins, showPrice } from "../lib/local-amounts.js";
import { call } from "../lib/rpc.js";
import * as storage from "../lib/storage.js";
import { dateTime, t } from "../lib/texts.js";
import { personsIn, sentByFormerKeys } from "./persons.js";
import { items, session } from "./session.js";

/** @import {PaymentRequest} from "./requests.js" */

// A printed price tag is paid again and again.
const ATTEMPTS_KEPT = 10;
// Seconds by which a block's time may precede a request that it has paid, since the nodes' clocks differ.
const CLOCK_MARGIN_S = 600;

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
 * Note a payment before it is sent.
 * @param {PaymentRequest} request
 * @param {import("../lib/outbox.js").Outgoing} record
 */
export function noteAttempt(request, { hash, value, genesisHash }) {
  const others = attemptsAt(request).filter(one => one.hash !== hash);
  const attempts = [{ hash, value, genesisHash, time: session.chain.time }, ...others];
  storage.save(keyOf(request), attempts.slice(0, ATTEMPTS_KEPT));
}

/**
 * Return a warning if the account has or may have paid the request; else "".
 * @param {PaymentRequest} request
 * @param {import("../lib/outbox.js").Outgoing} record The new payment, which competes with any later one for its nonce.
 */
export async function paidWarning(request, record) {
  return (await warningFromAttempts(request)) || warningFromHistory(request, record);
}

/**
 * Return a warning if the history is not read yet, or has a payment to that person which may have answered the request.
 * The payer can edit the amount and the message, so only its time, or another request of this browser, rules one out.
 * @param {PaymentRequest} request
 * @param {import("../lib/outbox.js").Outgoing} record
 */
async function warningFromHistory({ value, madeAt = 0 }, record) {
  /** @type {{hash: string}[]} */
  const attempts = storage.keys(`request/${session.key.address}/`).flatMap(key => storage.load(key) ?? []);
  const known = new Set(attempts.map(attempt => attempt.hash));
  const own = items().filter(item => item.isOwn);
  const former = await sentByFormerKeys(own);
  // A request from the future has a wrong clock, which tells nothing.
  const since = madeAt > session.chain.time + CLOCK_MARGIN_S ? 0 : madeAt - CLOCK_MARGIN_S;
  const unknown = [...own, ...former.items].filter(
    item => item.amount < 0n && !known.has(item.hash) && (item.time ?? Infinity) >= since,
  );
  const personOf = await personsIn(unknown, [record.to]);
  const candidates = unknown.filter(item => personOf(item) === record.to);
  const likeliest = candidates.find(item => -item.amount === value) ?? candidates[0];
  if (likeliest) {
    return t("You may have paid this request already: {amount} on {time}, reference {hash}.", {
      amount: coins(-likeliest.amount, showPrice(-likeliest.amount)),
      time: dateTime(likeliest.time ?? session.chain.time),
      hash: shortAddress(likeliest.hash),
    });
  }
  // Each nonce has one transaction. A pruned history stays short for ever, so it would make every request doubtful.
  const isUnread = own.length < record.nonce && !session.history?.note;
  return isUnread ? t("Your history is incomplete, so the page cannot tell whether this is paid already.") : "";
}

/**
 * Return a warning if the chain has executed this browser's payment for the request, or an earlier chain may have.
 * @param {PaymentRequest} request
 */
async function warningFromAttempts(request) {
  const asked = request.value ?? 0n;
  let sum = 0n;
  let time = "";
  let mayBePruned = false;
  for (const attempt of attemptsAt(request)) {
    const item = [...items(), ...(session.history?.awaited ?? [])].find(one => one.hash === attempt.hash && one.block);
    const receipt = item ? null : await call("eth_getTransactionReceipt", attempt.hash);
    mayBePruned ||= !item && !receipt && Boolean(session.history?.note);
    if (!(item ? item.amount < 0n : Number(receipt?.status))) continue;
    sum += BigInt(attempt.value ?? asked);
    time ||= dateTime(item?.time ?? attempt.time);
    if (sum >= asked) return t("You have already paid this request, on {time}.", { time });
  }
  const earlier = attemptsAt(request).find(attempt => session.history?.isOfEarlierChain(attempt));
  if (earlier)
    return t("You may have paid this request on an earlier chain, on {time}.", { time: dateTime(earlier.time) });
  if (mayBePruned) return t("Your history is incomplete, so the page cannot tell whether this is paid already.");
  return sum ? t("You have already paid {amount} of this request.", { amount: coins(sum, showPrice(sum)) }) : "";
}
