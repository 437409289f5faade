// The act that opens an election, and what a reload finds of it. The tab's address keeps the election's name.
import { isName, POLL } from "../lib/actions.js";
import { unsentNotes } from "../lib/attempts.js";
import { subjectOf } from "../lib/election-titles.js";
import { unsettled } from "../lib/outbox.js";
import * as actions from "./actions.js";
import { ask, FINAL } from "./chain.js";
import { manage } from "./organiser.js";
import { resumeUntilPolled, submit } from "./sending.js";

/** @import {Key} from "../lib/outbox.js" */

const nameInAddress = () => new URLSearchParams(location.search).get("opening");

/** @type {(key: Key, name: string) => void} */
export function turnToElection(key, name) {
  history.replaceState(null, "", `/elections/${name}/organiser`);
  manage(name, key);
}

/**
 * @param {Key} key
 * @param {string} name
 * @param {Parameters<typeof actions.announce>[1]} terms They become public, so the note may hold them.
 */
export function openElection(key, name, terms) {
  const address = new URL(location.href);
  address.searchParams.set("opening", name);
  history.replaceState(null, "", address.href);
  return submit(key, { kind: "opening", election: name, details: terms }, () => actions.announce(name, terms));
}

/**
 * Wait for the account's signed acts, and return the election's name if an interrupted opening has succeeded.
 * @param {Key} key
 */
export async function resumeOpening({ address }) {
  const waiting = unsettled(address).filter(record => record.to === POLL);
  const name = waiting.map(subjectOf).find(({ kind }) => kind === "opening")?.election ?? nameInAddress();
  await resumeUntilPolled(address);
  return name && isName(name) && (await ask(FINAL, "election", name))?.organiser === address ? name : null;
}

/**
 * Return the name and the terms of an opening that was never sent, if there is one.
 * @param {Key} key
 * @param {boolean} isFollowUp Such a form has other content, which only this tab's own opening replaces.
 */
export function unsentOpening({ address }, isFollowUp) {
  const notes = unsentNotes().filter(({ from, kind }) => from === address && kind === "opening");
  const note = notes.find(({ election }) => election === nameInAddress()) ?? (isFollowUp ? undefined : notes[0]);
  return note && { ...note.details, name: note.election };
}
