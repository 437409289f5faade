// A list's rows under the organiser's decisions, compared with the voters that the election has or had.
import { t } from "../../lib/texts.js";
import { bySecret, described, identity } from "../details.js";
import { isSecret } from "../links.js";
import { loadRemoved, loadRoster } from "../roster.js";
import { wordsOf } from "./doubts.js";
import { readEntries, textAt } from "./entries.js";
import { columnsOf, titlesOf } from "./layout.js";

/** @typedef {import("./doubts.js").Entry} Entry */
/** @typedef {import("../details.js").Voter} Voter */
/** @typedef {{name: string, email: string, former?: string[]}} Person */
/** @typedef {{id: string, uuid: string, voters: number, weight: number, ballots?: number, removed?: number}} Status */
/**
 * A row is `in` the election, left `out`, `open` until the organiser decides, or `listed` already. With the `secret`
 * of a link of this election, as in a mail-merge file, it brings that link back, or `corrects` the `known` voter.
 * @typedef {Entry & {state: "in" | "out" | "open" | "listed", secret?: string, known?: Voter, corrects?: boolean, isOutdated?: boolean}} Reviewed
 */
/**
 * By line: null for a row that is left out, else the kinds of doubt despite which it was kept.
 * @typedef {Map<number, string[] | null>} Decisions
 */

/** @param {Entry} entry */
export const kindsOf = entry => entry.doubts.map(doubt => doubt.kind);

/** @param {Entry} entry */
export const hasFault = entry => entry.doubts.some(doubt => doubt.isFault);

/**
 * Return each row that may be a voter, with its state.
 * @param {Status} status
 * @param {import("./sheets.js").Row[]} rows
 * @param {import("./layout.js").Layout} layout
 * @param {Decisions} decisions
 */
export function review(status, rows, layout, decisions) {
  const leftOut = new Set([...decisions.keys()].filter(line => !decisions.get(line)));
  const linkAt = titlesOf(rows, layout.header).findIndex(title => /^link$/i.test(title));
  /** @type {Reviewed[]} */
  const entries = readEntries(rows, layout, leftOut).map(entry => {
    const secret = entry.row.cells[linkAt]?.replace(/\?[^#]*/, "").split(`/elections/${status.id}/vote#`)[1];
    return { ...entry, secret, state: "in" };
  });
  matchVoters(loadRoster(status), entries, leftOut);
  compareWithRoster(status, entries, layout.roles.includes("weight"));
  for (const entry of entries.filter(one => one.state !== "listed")) {
    const accepted = decisions.get(entry.row.line);
    if (accepted === null) entry.state = "out";
    else if (entry.doubts.some(doubt => doubt.isFault || !accepted?.includes(doubt.kind))) entry.state = "open";
  }
  return entries;
}

/**
 * Find each row's voter: by its link, else by present or former details. An outdated row gets the latest ones.
 * @param {Voter[]} roster
 * @param {Reviewed[]} entries
 * @param {Set<number>} leftOut
 */
function matchVoters(roster, entries, leftOut) {
  const owners = bySecret(roster);
  const listed = new Map(roster.map(voter => [identity(voter), voter]));
  const former = new Map(roster.flatMap(voter => (voter.former ?? []).map(one => [one, voter])));
  /** @type {Map<Voter | string, Reviewed>} */
  const seen = new Map();
  for (const entry of entries) {
    const owner = entry.secret ? owners.get(entry.secret) : undefined;
    const known = owner ?? listed.get(identity(entry)) ?? former.get(identity(entry));
    if (known) {
      entry.isOutdated = known.former?.includes(identity(entry));
      const { name, email } = entry.isOutdated ? known : entry;
      Object.assign(entry, { known, name: name || known.name, email: email || known.email });
      entry.corrects = owner && described(entry) !== described(owner);
    }
    if (!entry.secret) continue;
    const isSwapped = owner && (listed.get(identity(entry)) ?? owner) !== owner;
    const other = isSwapped ? owner : seen.get(owner ?? entry.secret);
    if (other) {
      const text = t("has the link of {name}", { name: described(other) });
      entry.doubts.push({ kind: "same-link", text, isFault: true });
    } else if (!leftOut.has(entry.row.line)) seen.set(owner ?? entry.secret, entry);
  }
}

/**
 * Mark the rows that have a link already, may have one, or had one.
 * @param {Status} status
 * @param {Reviewed[]} entries
 * @param {boolean} hasWeights
 */
function compareWithRoster(status, entries, hasWeights) {
  const roster = loadRoster(status);
  const present = new Set(entries.map(entry => entry.known && identity(entry.known)));
  const findAbsent = finder(roster.filter(voter => !present.has(identity(voter))));
  const findRemoved = finder(loadRemoved(status));
  const restored = entries.filter(entry => entry.secret && !entry.known);
  const unknown = status.voters - roster.length - restored.length;
  for (const entry of entries) {
    const { known } = entry;
    /** @type {(kind: string, text: string, isFault?: boolean) => void} */
    const mark = (kind, text, isFault) => entry.doubts.push({ kind, text, isFault });
    if (known && hasWeights && known.weight !== entry.weight) {
      mark(
        "new-weight",
        t("has a link of weight {weight}, which cannot change without a removal", { weight: known.weight }),
        true,
      );
    } else if (entry.secret !== undefined) {
      entry.doubts = entry.doubts.filter(doubt => doubt.isFault || (entry.corrects && doubt.kind === "bad-address"));
      if (!isSecret(entry.secret)) mark("link", t("has an incomplete link"), true);
    } else if (known) {
      entry.state = "listed";
    } else {
      const [absent, removed] = [findAbsent(entry), findRemoved(entry)];
      if (removed)
        mark("removed", t("has the name or address of {name}, who was removed from this election", { name: removed }));
      if (absent)
        mark(
          "alike",
          t("has the name or address of {name}, who is listed already, and may get a second vote", { name: absent }),
        );
      if (unknown > 0) {
        mark(
          "unknown",
          t(
            "may get a second vote: this browser lacks the names of {count} of the enrolled voters, so add their mail-merge file first",
            { count: unknown },
          ),
        );
      }
    }
  }
}

/**
 * Return a function that names the one of these people who has a person's name or address, if there is one.
 * @param {Person[]} people
 * @returns {(person: Person) => string | undefined}
 */
function finder(people) {
  /** @param {Person} person */
  const keysOf = ({ name, email }) => [name, email].filter(Boolean).map(wordsOf);
  const names = new Map(
    people.flatMap(one => [...keysOf(one), ...(one.former ?? [])].map(key => [key, one.name || one.email])),
  );
  return person => (names.size ? [...keysOf(person), identity(person)] : []).map(key => names.get(key)).find(Boolean);
}

/**
 * Return title and place of the columns that are stored beside name, address and weight.
 * @param {string[]} titles
 * @param {string[]} roles
 * @returns {[string, number][]}
 */
export function otherColumns(titles, roles) {
  const isSplit = columnsOf(roles, "name").length > 1;
  return titles.flatMap((title, column) => {
    const isName = roles[column] === "name";
    if (!title || ["address", "weight"].includes(roles[column])) return [];
    if (!/^(name|email|weight|link)$/i.test(title)) return [[title, column]];
    return isName && isSplit ? [[`${title} (${column + 1})`, column]] : [];
  });
}

/**
 * Return the rows that get links, as the roster stores them: with the other columns that have a title.
 * @param {Reviewed[]} entries
 * @param {string[]} titles
 * @param {string[]} roles
 */
export function votersIn(entries, titles, roles) {
  const others = otherColumns(titles, roles);
  return entries
    .filter(entry => entry.state === "in")
    .map(({ row, name, email, weight, secret }) => {
      const more = others.map(([title, column]) => [title, textAt(row, [column])]);
      return { name, email, weight, more, secret };
    });
}
