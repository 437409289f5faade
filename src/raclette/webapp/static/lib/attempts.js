// The states of an act, from its confirmation to its outcome.
//
// The storage knows of an act from before its first `await`: by a note until it is signed, and then by its record in
// `outbox.js`, whose `State` subdivides "signed". A wallet's preview is signed already, and so needs no note.
// To other tabs and after a reload, a note is "unsent". Dismissing or repeating it there stops the tab that wrote it.
import { store } from "./outbox.js";
import { NodeError, Unreachable } from "./rpc.js";
import * as storage from "./storage.js";
import { t } from "./texts.js";

/**
 * @import {Outgoing} from "./outbox.js"
 * @typedef {"confirmed" | "signing" | "unsent" | "signed" | "ended" | "noticed" | "closed"} State
 * @typedef {"sign" | "store" | "succeed" | "refuse" | "fail" | "read"} Event
 * @typedef {object} Subject What was confirmed; never a choice or a message. The first four fields identify it.
 * @property {string} from The account that signs.
 * @property {string} kind
 * @property {string} [election]
 * @property {string} [target] What tells acts of one kind apart, such as a voter's account.
 * @property {any} [details] What the page needs after a reload.
 * @property {string} [id] Tabs that give the same one share the act, and do not stop each other.
 * @typedef {Subject & {id: string, time: number}} Note Format 1. The time is the device's, in seconds since 1970.
 */

/** @type {Record<State, Partial<Record<Event, State>>>} The next state by event. Any other event is a bug. */
const TRANSITIONS = {
  // The note is stored, and the page prepares the act. It succeeds here if there is nothing to send.
  // If the page's own checks refuse it, its form says why, and a repetition would not help.
  confirmed: { sign: "signing", store: "signed", succeed: "closed", refuse: "closed", fail: "unsent" },
  // An election's page hides its controls, and asks for the nonce.
  signing: { store: "signed", fail: "unsent" },
  // Nothing has left the browser. The note stays until its user repeats or dismisses the act.
  unsent: {},
  // The record has replaced the note. An act that is resumed after a reload begins here.
  signed: { succeed: "ended", fail: "ended" },
  // This attempt's work is over, but the page's content is older.
  ended: { read: "closed" },
  // Another tab has signed an act, so the page's content is older too.
  noticed: { read: "closed" },
  closed: {},
};
const NOTES = "confirmed/1/";

/** @type {Attempt[]} */
const attempts = [];
/** @type {Set<() => unknown>} */
const listeners = new Set();

/** @param {Subject} subject */
const keyOf = ({ from, kind, election, target }) => NOTES + [from, kind, election, target].join("/");

function announce() {
  for (const listener of listeners) listener();
}

/** One tab's work on one act. */
export class Attempt {
  /** @type {Note | null} */
  note = null;
  /** The account and nonce that an election's act has used, once it is executed. */
  turn = "";

  /** @param {"confirmed" | "signed" | "noticed"} state */
  constructor(state) {
    /** @type {State} */
    this.state = state;
    attempts.push(this);
  }

  /** @param {Event} event */
  handle(event) {
    const next = TRANSITIONS[this.state][event];
    if (!next) throw new Error(`an act in the state "${this.state}" cannot handle the event "${event}"`);
    this.state = next;
    if (next === "signed" || next === "closed") this.dropNote();
    if (next === "unsent") announce();
  }

  #hasNote() {
    return this.note !== null && storage.load(keyOf(this.note))?.id === this.note.id;
  }

  /** Remove the note, unless a later confirmation has replaced it. */
  dropNote() {
    if (this.note && this.#hasNote()) dismissNote(this.note);
  }

  /**
   * Put the signed record into the outbox, in place of the note. Throws if the act was dismissed or repeated meanwhile.
   * @param {Outgoing} record
   */
  store(record) {
    if (this.note && !this.#hasNote()) throw new Error(t("Another tab has stopped sending it."));
    // The tab may have slept between the confirmation and the signing.
    const consent = record.consent && { ...record.consent, device: this.note?.time ?? record.consent.device };
    const stored = store({ ...record, consent });
    this.handle("store");
    return stored;
  }
}

/** @type {(...states: State[]) => Attempt[]} Return this tab's attempts that are in one of the states. */
export const attemptsIn = (...states) => attempts.filter(({ state }) => states.includes(state));

/**
 * Note a confirmed act, and run the `work` that signs it. Call it before the confirmation's first `await`.
 * @template T
 * @param {Subject | null} subject Null for an act that the page repeats by itself after a reload.
 * @param {(attempt: Attempt) => Promise<T>} work
 * @param {() => boolean} [showsRefusal] Whether a form is open that explains a refusal in place of the note.
 */
export async function carryOut(subject, work, showsRefusal) {
  const note = subject && {
    id: crypto.getRandomValues(new Uint32Array(2)).join(),
    time: Date.now() / 1000,
    ...subject,
  };
  if (note) storage.save(keyOf(note), note);
  const attempt = Object.assign(new Attempt("confirmed"), { note });
  /** @param {Event} event It is skipped if the work has taken the attempt beyond it. */
  const end = event => event in TRANSITIONS[attempt.state] && attempt.handle(event);
  try {
    announce();
    const result = await work(attempt);
    end("succeed");
    return result;
  } catch (error) {
    const isPassing = error instanceof Unreachable || error instanceof NodeError;
    if (!isPassing && showsRefusal?.()) end("refuse");
    end("fail");
    throw error;
  }
}

/** @returns {Note[]} The notes of all accounts on which this tab is not working. */
export function unsentNotes() {
  const inProgress = attemptsIn("confirmed", "signing").map(({ note }) => note?.id);
  const notes = storage.keys(NOTES).map(storage.load);
  return notes.filter(note => note?.id && !inProgress.includes(note.id));
}

/** @param {Subject} subject */
export function dismissNote(subject) {
  storage.remove(keyOf(subject));
  announce();
}

/** @param {() => unknown} listener Called whenever this or another tab may have changed `unsentNotes()`. */
export function watchNotes(listener) {
  listeners.add(listener);
}

addEventListener("storage", ({ key }) => key?.includes(NOTES) && announce());
