// The names of acts in elections. The wallet page shares an organiser's outbox, and so needs them too.
import { fromHex } from "./bytes.js";
import { t } from "./texts.js";

// The first bytes in RLP of an empty string, and of the longest list whose length needs no further byte.
const EMPTY_STRING = 0x80;
const SHORT_LIST_MAX = 0xf7;
/** @type {Record<number, string>} By the numbers of `ledgers/poll/actions.py`; secret elections begin at 16. */
const KINDS = {
  1: "opening",
  2: "enrolment",
  3: "vote",
  4: "commitment",
  5: "reveal",
  6: "opening",
  16: "opening",
  17: "enrolment",
  18: "replacement",
  19: "restart",
  20: "closing",
  21: "contribution",
  22: "ballot",
  23: "decryption",
  24: "result",
  25: "removal",
  26: "extension",
  27: "cancellation",
};

/** @type {Record<string, (name: string) => string>} */
const TITLES = {
  opening: name => t("The opening of “{name}”", { name }),
  enrolment: name => t("The enrolment of voters in “{name}”", { name }),
  vote: () => t("Your vote"),
  commitment: () => t("Your sealed vote"),
  reveal: name => t("The reveal of your vote in “{name}”", { name }),
  replacement: name => t("The replacement of a link in “{name}”", { name }),
  restart: name => t("The restart of the ceremony of “{name}”", { name }),
  closing: name => t("The closing of “{name}”", { name }),
  contribution: () => t("Your part of the election's key"),
  ballot: () => t("Your ballot"),
  decryption: () => t("Your decryption"),
  result: name => t("The result of “{name}”", { name }),
  removal: name => t("The removal of a voter from “{name}”", { name }),
  extension: name => t("The extension of “{name}”", { name }),
  cancellation: name => t("The cancellation of “{name}”", { name }),
};

/**
 * Return the sender, kind and election of a signed act.
 * @param {{from: string, input: string}} record Its input is a list in RLP that begins with the kind and the election.
 */
export function subjectOf({ from, input }) {
  const data = fromHex(input);
  const fields = data.subarray(1 + Math.max(0, data[0] - SHORT_LIST_MAX));
  const [kind, first] = fields;
  const name = first < EMPTY_STRING ? fields.subarray(1, 2) : fields.subarray(2, 2 + first - EMPTY_STRING);
  return { from, kind: KINDS[kind] ?? "other", election: new TextDecoder().decode(name) };
}

/** @typedef {{kind: string, election?: string}} Subject */

/** @param {Subject} subject */
export const shortTitle = ({ kind, election = "" }) => TITLES[kind]?.(election) ?? t("Your vote or election change");

/**
 * Name a signed act as the subject of a sentence.
 * @param {{from: string, input: string}} record
 */
export const electionTitle = record => shortTitle(subjectOf(record));

/**
 * Name an act with its election, for pages that may show another one.
 * @param {Subject} subject
 */
export function fullTitle(subject) {
  const title = shortTitle(subject);
  const lacksName = ["vote", "commitment", "contribution", "ballot", "decryption"].includes(subject.kind);
  return lacksName ? t("{title} in “{name}”", { title, name: subject.election }) : title;
}
