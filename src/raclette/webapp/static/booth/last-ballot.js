// Whether a voter's last ballot is the one that counts. The browser keeps the last one that it has shown as recorded,
// in case the chain loses it, and the last one that it has signed, in case the chain never records it.
import { h } from "../lib/dom.js";
import { unsettled } from "../lib/outbox.js";
import { call, chainInfo, NodeError } from "../lib/rpc.js";
import * as storage from "../lib/storage.js";
import { t } from "../lib/texts.js";
import { ask, FINAL, LATEST } from "./chain.js";
import { isSecret, linkKey } from "./links.js";
import { when } from "./parts.js";
import { isLinkedChain, linkedSecret } from "./pins.js";

/** @typedef {{ballots: number, receipt: string | null}} Cast Format 1: a link's count of ballots, and the last receipt. */
/** @typedef {{receipt: string, replaces: string | null}} Signed Format 1. Receipts do not reveal a choice. */

/** @type {(election: string, address: string) => string} */
const keyOf = (election, address) => `ballot/1/${election}/${address}`;
/** @type {typeof keyOf} */
const signedKey = (election, address) => `signed-ballot/1/${election}/${address}`;

/**
 * Return whether the chain has the noted ballot, or a later one that replaces it.
 * @type {(voter: Cast | null, noted: Cast) => boolean}
 */
const covers = (voter, noted) => voter !== null && (voter.receipt === noted.receipt || voter.ballots > noted.ballots);

/**
 * Note a recorded ballot, unless that would hide the loss of another.
 * @param {string} election
 * @param {string} address
 * @param {Cast} voter
 */
export function noteBallot(election, address, { ballots, receipt }) {
  const noted = storage.load(keyOf(election, address));
  if (!noted || ballots > noted.ballots) storage.trySave(keyOf(election, address), { ballots, receipt });
}

/** @type {(election: string, address: string, ballot: Signed) => void} Throws if the browser refuses. */
export const noteSigned = (election, address, ballot) => storage.save(signedKey(election, address), ballot);

/** @type {(election: string, address: string) => void} */
export const forgetSigned = (election, address) => storage.remove(signedKey(election, address));

/** @type {typeof forgetSigned} */
export function forgetBallot(election, address) {
  storage.remove(keyOf(election, address));
  forgetSigned(election, address);
}

/**
 * Return the last signed ballot if it is neither recorded nor on its way, and forget it once it is recorded.
 * @type {(election: string, address: string, voter: Cast | null) => Signed | null}
 */
export function unrecordedBallot(election, address, voter) {
  const signed = storage.load(signedKey(election, address));
  if (!signed || unsettled(address).length) return null;
  if (signed.receipt !== voter?.receipt) return signed;
  forgetSigned(election, address);
  return null;
}

/**
 * Return whether a ballot with this nonce would replace another than the one that its voter saw at the confirmation.
 * @param {import("../lib/attempts.js").Note | null} note
 * @param {number} nonce The account's next one, counting pending transactions.
 */
export async function wouldReplaceUnseen(note, nonce) {
  if (note?.kind !== "ballot" || !note.election) return false;
  // Each ballot uses a nonce. Only if more are used than by the ballots seen, the node must tell whether they failed.
  const seen = storage.load(keyOf(note.election, note.from));
  if (nonce === (seen?.receipt === note.details.replaces ? seen.ballots : 0)) return false;
  const [executed, voter] = await Promise.all([
    call("eth_getTransactionCount", note.from, LATEST),
    ask(LATEST, "voter", note.election, note.from),
  ]);
  return Number(executed) !== nonce || voter?.receipt !== note.details.replaces;
}

/**
 * Return the sentences that describe a link's ballot to a reader who may not have cast it.
 * @param {Cast} voter
 * @param {number[]} times
 */
export function describeUsedLink(voter, times) {
  const [, time] = describeBallot(voter, times);
  return h(
    ".which-ballot",
    h("b", t("It is ballot no. {number} of this link.", { number: voter.ballots })),
    h("p", time),
  );
}

/**
 * Return a warning if the chain has lost the noted ballot; else "". A node that is behind or on another chain cannot tell.
 * @param {string} election
 * @param {string} address
 * @param {Cast | null} voter as last read
 */
export async function lossOf(election, address, voter) {
  const noted = storage.load(keyOf(election, address));
  if (!noted || covers(voter, noted)) return "";
  const chain = await chainInfo();
  if (!chain.ready || !isLinkedChain(chain)) return "";
  // Since `voter` was read, the node may have caught up, or another tab may have voted.
  const current = (await ask(FINAL, "election", election)) && (await ask(FINAL, "voter", election, address));
  if (covers(current, noted)) return "";
  return t(
    "The chain has lost your last ballot, perhaps in a restore from a backup. That ballot does not count. Vote again if you still can, and tell the organiser.",
  );
}

/**
 * Return `lossOf` for the link in the page's address, whose election the chain lacks.
 * @param {string} election
 */
export const lossOfLink = async election =>
  isSecret(linkedSecret()) ? lossOf(election, linkKey(linkedSecret()).address, null) : "";

/**
 * Return the times of a link's ballots. If the node refuses, return none: the receipt is valid without its time.
 * @type {(election: string, address: string) => Promise<number[]>}
 */
export async function ballotTimes(election, address) {
  try {
    return await call("page_ballotTimes", election, address);
  } catch (error) {
    if (error instanceof NodeError) return [];
    throw error;
  }
}

/**
 * Return the sentences that tell the ballot that counts from the link's other ballots.
 * @param {Cast} voter
 * @param {number[]} times
 */
export function describeBallot({ ballots }, times) {
  const time = times[ballots - 1];
  const place =
    ballots > 1
      ? t("This is your ballot no. {number}. It replaced no. {earlier}.", { number: ballots, earlier: ballots - 1 })
      : t("This is your first ballot.");
  return time ? [place, t("Cast on {time}", { time: when(time) })] : [place];
}

/**
 * Return the picture, headline and text of a receipt. Only the ballot that the voter last meant gets the green tick.
 * @param {{phase: string, result: unknown}} status
 * @param {Record<"isFromElsewhere" | "isLost" | "isUnsent" | "hasFailed" | "isChanging", boolean>} last
 */
export function verdictOf({ phase, result }, { isFromElsewhere, isLost, isUnsent, hasFailed, isChanging }) {
  const hasEnded = phase !== "voting";
  const secrecy = t("Your ballot is encrypted. Its receipt does not show your choice.");
  /** @param {string} text */
  const earlier = text => ["alert", t("Your earlier ballot counts"), text];
  if (isLost)
    return ["alert", result ? t("Your earlier vote is counted") : t("Your earlier vote is recorded"), secrecy];
  if (isFromElsewhere) {
    const advice = hasEnded
      ? t("Voting has ended.")
      : t("If you are not sure of its choice, vote again while you can.");
    return ["alert", t("The ballot of another tab or device counts"), advice];
  }
  if (hasEnded && (isUnsent || hasFailed || isChanging)) {
    return earlier(t("Voting has ended, and your new choice has not been recorded."));
  }
  if (isUnsent) return earlier(t("Your new ballot has not been sent. This is the receipt of the earlier one."));
  if (hasFailed) return earlier(t("Your new ballot has not replaced it. Vote again if you still want to change it."));
  return ["check.good", result ? t("Your vote is counted") : t("Your vote is recorded"), secrecy];
}
