// The removal of a voter: from the election first, and then from the organiser's list, also after a reload.
import * as storage from "../lib/storage.js";
import * as actions from "./actions.js";
import { askAt } from "./chain.js";
import { changeRoster, keyOf, loadRemoved, loadRoster } from "./roster.js";
import { submit } from "./sending.js";

/**
 * @typedef {import("./details.js").Voter & {removing?: string}} Voter `removing` is the account of a confirmed removal.
 * @typedef {{id: string, uuid: string}} Status
 */

/** @type {(voter: Voter, account: string) => boolean} */
const hasLink = (voter, account) => voter.links.some(link => link.account === account);

/** @type {(status: Status, account: string) => void} */
function moveToRemoved(status, account) {
  const roster = loadRoster(status);
  const removed = roster
    .filter(one => hasLink(one, account))
    .map(({ name, email, former }) => ({ name, email, former }));
  const remaining = roster.filter(one => !hasLink(one, account));
  storage.save(`${keyOf(status)}/removed`, [...loadRemoved(status), ...removed]);
  storage.save(keyOf(status), remaining);
}

/**
 * Remove the voter with this unused link.
 * @param {import("../lib/outbox.js").Key} key
 * @param {Status} status
 * @param {string} account
 */
export async function removeVoter(key, status, account) {
  changeRoster(status, (/** @type {Voter[]} */ roster) => {
    for (const voter of roster.filter(one => hasLink(one, account))) voter.removing = account;
  });
  await submit(key, { kind: "removal", election: status.id, target: account }, () =>
    actions.remove(status.id, account),
  );
  moveToRemoved(status, account);
}

/**
 * Update the list for removals that were executed after their page had closed.
 * @param {Status} status
 * @param {Map<string, unknown>} enrolled
 */
export async function finishRemovals(status, enrolled) {
  for (const { removing } of /** @type {Voter[]} */ (loadRoster(status))) {
    if (!removing || enrolled.has(removing)) continue;
    if ((await askAt(status, "voter", removing))?.removed) moveToRemoved(status, removing);
  }
}
