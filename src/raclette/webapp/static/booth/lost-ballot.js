// The last ballot that this browser has shown as recorded, so that its voter learns if the chain loses it.
import { chainInfo } from "../lib/rpc.js";
import * as storage from "../lib/storage.js";
import { t } from "../lib/texts.js";
import { ask, FINAL } from "./chain.js";
import { isSecret, linkKey } from "./links.js";
import { isLinkedChain, linkedSecret } from "./pins.js";

/** @typedef {{ballots: number, receipt: string | null}} Cast Format 1: a link's count of ballots, and the last receipt. */

/** @type {(election: string, address: string) => string} */
const keyOf = (election, address) => `ballot/1/${election}/${address}`;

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

/** @type {(election: string, address: string) => void} */
export const forgetBallot = (election, address) => storage.remove(keyOf(election, address));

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
