// The titles of an account's transactions. A title has the past tense only if a block has executed the action.
import { t } from "../lib/texts.js";

/** @import {Item} from "./history.js" */

/** @type {Record<string, {picture: string, done: string, subject?: string}>} The subject claims no effect. */
export const KINDS = {
  name: { picture: "at", done: t("Name registered"), subject: t("Your name") },
  stamp: { picture: "stamp", done: t("File stamped"), subject: t("Your stamp") },
  entry: { picture: "file", done: t("Entry recorded"), subject: t("Your entry") },
  cancellation: { picture: "close", done: t("Transaction cancelled") },
  issue: { picture: "plus", done: t("Money issued"), subject: t("The issue of money") },
  withdrawal: { picture: "minus", done: t("Money withdrawn"), subject: t("The withdrawal of money") },
  invite: { picture: "qr", done: t("Invitations changed"), subject: t("The change of invitations") },
  join: { picture: "people", done: t("Joined the community"), subject: t("Your joining") },
  recover: { picture: "shield", done: t("Recovery proposed"), subject: t("The proposal of a recovery") },
  refuse: { picture: "shield", done: t("Recovery refused"), subject: t("The refusal of a recovery") },
  cancel: { picture: "shield", done: t("Recovery cancelled"), subject: t("The cancellation of a recovery") },
  claim: { picture: "shield", done: t("Account recovered"), subject: t("The takeover of an account") },
  grant: { picture: "people", done: t("Permission granted"), subject: t("The granting of a permission") },
  revoke: { picture: "people", done: t("Permission revoked"), subject: t("The revocation of a permission") },
  call: { picture: "code", done: t("Other transaction") },
};
const NEUTRAL = KINDS.call.done;

/** @type {Record<string, string>} By the kinds of `lib/election-titles.js`. */
const DONE_IN_ELECTION = {
  opening: t("Election opened"),
  enrolment: t("Voters added"),
  vote: t("Vote cast"),
  commitment: t("Sealed vote cast"),
  reveal: t("Vote revealed"),
  replacement: t("Links replaced"),
  restart: t("Ceremony restarted"),
  closing: t("Voting closed"),
  contribution: t("Ceremony step done"),
  ballot: t("Secret ballot cast"),
  decryption: t("Decryption sent"),
  result: t("Result published"),
  removal: t("Voters removed"),
  extension: t("Voting extended"),
  cancellation: t("Election cancelled"),
};

/** @param {Item} item */
const hasSucceeded = ({ block, state }) => block !== undefined && state !== "failed";

/**
 * Return an item's icon and title; null for a payment or message, whose title is the other account.
 * @param {Item} item
 */
export function headingOf(item) {
  if (item.kind === "payment" || item.kind === "message") return null;
  if (item.act) {
    const done = item.kind === "enrolment" ? t("Invited to vote") : DONE_IN_ELECTION[item.act.kind];
    if (done) return { picture: "vote", title: hasSucceeded(item) ? done : item.act.subject };
  }
  const { picture, done, subject = NEUTRAL } = KINDS[item.kind] ?? KINDS.call;
  return { picture, title: hasSucceeded(item) ? done : subject };
}

/** @param {Item} item A payment or message. */
export function directionOf(item) {
  if (!hasSucceeded(item)) return t("Payment");
  return item.isOwn ? t("Sent") : t("Received");
}
