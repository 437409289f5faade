// A node's error in the page's language. Its reason code decides; its English message follows with the values.
import { ENGLISH, language, t } from "./texts.js";

/** @type {Record<string, string>} */
export const REASONS = {
  "account-moved": t("This account has moved to a new key."),
  "already-enrolled": t("This voter is already on the list."),
  "bad-proof": t("A cryptographic proof is invalid."),
  "decryption-begun": t("The trustees have begun to decrypt."),
  "duplicate-ballot": t("This ballot was already cast."),
  "duplicate-decryption": t("This trustee has already decrypted."),
  "duplicate-vote": t("This account has already voted."),
  "election-cancelled": t("The election is cancelled."),
  "election-closed": t("Voting has ended."),
  "election-counted": t("The election is already counted."),
  "election-exists": t("There is already an election with this name."),
  "election-open": t("Voting is in progress."),
  "election-pending": t("Voting has not begun."),
  "election-void": t("The election is void."),
  "faucet-address-limit": t("This exceeds the account's monthly limit."),
  "faucet-client-limit": t("Your network has reached its daily limit. Try again tomorrow."),
  "faucet-day-limit": t("The daily limit is reached. Try again tomorrow."),
  "faucet-empty": t("The faucet has too few coins."),
  "fee-below-base": t("The fee has risen. Try again."),
  "has-a-role": t("An administrator must first revoke the account's roles."),
  "insufficient-funds": t("The balance is too low."),
  "invitation-expired": t("This invitation has expired. Ask an administrator for a new one."),
  "invitation-used": t(
    "This invitation was already used. If that was you, open the wallet in the browser that you used then. Otherwise tell an administrator.",
  ),
  "invitation-withdrawn": t("This invitation was withdrawn. Ask an administrator for a new one."),
  "link-removed": t("This link was removed."),
  "link-replaced": t("This link was replaced."),
  "link-used": t("This link is already used."),
  "no-invitation": t("This chain has no such open invitation."),
  "no-organiser": t("This account is not the organiser, or may not organise elections."),
  "no-recovery": t("This recovery has ended."),
  "no-trustee": t("This account is no trustee of this election."),
  "not-a-member": t("This account is not a member, or is suspended."),
  "not-enrolled": t("This account is not on the list of voters."),
  "not-later": t("The new end must be later than the present one."),
  "not-new": t("This key is already in use. Create a new account."),
  "not-permitted": t("A permission is missing. Ask an administrator of the chain."),
  "old-key-in-use": t("This recovery has ended."),
  "pool-full": t("The node is overloaded. Try again later."),
  "proposer-revoked": t("This recovery has ended."),
  "reserve-empty": t("The reserve holds too little money."),
  "sender-limit": t("This account has reached its daily limit of transactions. Try again later."),
  syncing: t("The node is not up to date. Try again later."),
  "too-early": t("The waiting time has not ended."),
  "too-few-ballots": t("The election has fewer ballots than its minimum."),
  "too-few-trustees": t("Too few trustees have decrypted."),
  "too-many-ballots": t("This link has reached its limit of ballots."),
  "too-many-elections": t("This account or the chain has reached its limit of elections."),
  "too-much-weight": t("The sum of the weights is too large."),
  "unknown-election": t("This chain has no such election."),
  "wrong-round": t("The key ceremony is at another step."),
};

/**
 * @param {string} message
 * @param {string} [reason]
 */
export function explain(message, reason = "") {
  if (language.code === ENGLISH) return message;
  const sentence = Object.hasOwn(REASONS, reason) ? REASONS[reason] : t("The node reports an error.");
  return t("{sentence} (In English: {message})", { sentence, message });
}
