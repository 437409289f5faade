// An election's status in the last final block, and its check against the trustees' ceremony.
import { t } from "../lib/texts.js";
import { electionText } from "./belenios/ballots.js";
import { checkCeremony, trusteeFingerprint } from "./belenios/ceremony.js";
import { compact, demand, fingerprint } from "./belenios/group.js";
import { ask, ceremonyAt, FINAL } from "./chain.js";
import { followChain, followElection } from "./polling.js";

/**
 * @typedef {import("./polling.js").Status & {title: string, description: string, questions: object[], threshold: number,
 *   election: string | null, trustees: {rounds: number, fingerprint: string | null}[]}} Status
 * @typedef {{threshold: number, messages: (string | null)[][]}} Ceremony
 */

/** @param {Error} error */
export const failure = ({ message: problem }) =>
  new Error(
    t("The check failed: {problem}. Do not rely on this node, and tell the trustees and the organiser.", { problem }),
  );

/** @type {(what: string, stated: unknown, found: unknown) => void} */
export const expect = (what, stated, found) =>
  demand(compact(stated) === compact(found), `the node's ${what} differs from the one computed here`);

/**
 * Verify the ceremony so far, and that the status has its fingerprints and key. Return the trustees' keys, if made.
 * @param {Status} status
 * @param {Ceremony} ceremony
 */
export function checkSetup(status, ceremony) {
  const made = checkCeremony(ceremony);
  const text = made && electionText(status, made.key);
  const stated = status.trustees.map(one => one.fingerprint);
  const found = ceremony.messages[0].map(first => first && trusteeFingerprint(first));
  expect("list of fingerprints", stated, found);
  expect("election", [status.election, status.fingerprint], [text, text && fingerprint(text)]);
  return made?.keys;
}

/** @type {{claims: string, ceremony: Ceremony} | undefined} */
let checked;

/**
 * Return the ceremony, read again only after a change. Throws if the status's texts, key or fingerprints do not fit it.
 * @param {Status} status
 */
async function checkedCeremony(status) {
  const { uuid, title, description, questions, threshold, attempt, election } = status;
  const trustees = status.trustees.map(one => [one.rounds, one.fingerprint]);
  const terms = [uuid, title, description, questions, threshold];
  const claims = compact([terms, attempt, election, status.fingerprint, trustees]);
  if (claims !== checked?.claims) {
    const ceremony = await ceremonyAt(status);
    try {
      checkSetup(status, ceremony);
    } catch (error) {
      throw failure(/** @type {Error} */ (error));
    }
    checked = { claims, ceremony };
  }
  return checked.ceremony;
}

/**
 * Return the status with its ceremony, and the `answers` to the reads `beside`, which share the ceremony's request.
 * Throws if the check fails.
 * @param {string} name
 * @param {{fresh?: Status, beside?: (status: Status) => unknown[]}} options `fresh` has just been read.
 */
export async function checkedStatus(name, { fresh, beside = () => [] } = {}) {
  const [status] = fresh ? [fresh] : await Promise.all([ask(FINAL, "election", name), followChain()]);
  followElection(status);
  const [ceremony, ...answers] = await Promise.all([checkedCeremony(status), ...beside(status)]);
  return { status, ceremony, answers };
}
