// The result of a question in an open, sealed or secret election, as in `ledgers/poll/results.py`.
import { listOf, number, t } from "../lib/texts.js";
import { abstentionNote, abstentionsOf, allowsEmpty, hidesEmpty } from "./motions.js";

/**
 * @typedef {import("./motions.js").Question} Question
 * @typedef {{ballots?: number, replaced?: number, unrevealed?: number, final?: boolean}} Beside
 * @typedef {{answer: string, votes: number, isBlank?: boolean}} Count
 * @typedef {ReturnType<typeof resultOf>} Result
 */

/** @param {Count[]} counts */
const sumOf = counts => counts.reduce((sum, { votes }) => sum + votes, 0);

/** @param {Count[]} counts */
const answersOf = counts => counts.map(({ answer }) => answer);

/**
 * Return the winners, the answers that share the last place, and the sentence on that tie.
 * @param {Count[]} ranked
 * @param {number} places
 */
function outcomeOf(ranked, places) {
  const unplaced = ranked[places]?.votes;
  const isTied = unplaced !== undefined && ranked[places - 1].votes === unplaced;
  const winners = answersOf(ranked.filter(({ votes }) => votes > (unplaced ?? 0)));
  const tied = answersOf(ranked.filter(({ votes }) => isTied && votes === unplaced));
  const tie = t("Tie for place {number}: {names}.", { number: winners.length + 1, names: listOf(tied) });
  return { winners, tied, ties: isTied ? [tie] : [] };
}

/**
 * Return a question's result, with the fields of Python's `Result`. Its `lines` have no shares, and its `ties` name
 * only a tie for the last place, as Python's `verdict` does.
 * @param {Question} question
 * @param {number[]} counts They begin with the blank votes if the question has them.
 * @param {number} counted The weight of all counted ballots.
 * @param {Beside} beside `ballots` is their number if voters have weights.
 */
export function resultOf(question, counts, counted, { ballots, replaced = 0, unrevealed = 0, final = true } = {}) {
  const { answers, max: places, blank } = question;
  const abstentions = abstentionsOf(question);
  /** @type {Count[]} */
  const all = answers.map((answer, i) => ({ answer, votes: counts[blank ? i + 1 : i] }));
  const ranked = all.filter(({ answer }) => !abstentions.includes(answer)).sort((a, b) => b.votes - a.votes);
  const undecided = all.filter(one => !ranked.includes(one));
  const abstaining = sumOf(undecided);
  const blanks = blank ? counts[0] : 0;
  const empty = hidesEmpty(question) ? null : places === 1 ? counted - sumOf(all) : blanks;
  const decided = empty === null ? null : counted - abstaining - empty;
  if (empty !== null && allowsEmpty(question)) undecided.push({ answer: "(blank)", votes: empty, isBlank: true });
  return {
    question,
    lines: [...ranked, ...undecided].map(one => ({ ...one, isDecided: ranked.includes(one) })),
    places,
    final,
    ...outcomeOf(final && sumOf(ranked) ? ranked : [], places),
    unit: ballots === undefined ? "heads" : "weights",
    ballots: ballots ?? counted,
    counted,
    decided,
    abstaining,
    empty,
    replaced,
    unrevealed,
    hasAbstentions: decided !== null && decided > 0 && decided < counted,
  };
}

/**
 * Return the sentence that names the winners; "" while the count can change, or if the `ties` say it all.
 * @param {Result} result
 */
export function winnersNote({ winners, ties, places, final }) {
  if (!winners.length) return final && !ties.length ? t("There is no winner.") : "";
  const names = listOf(winners);
  return places === 1 ? t("{names} has won.", { names }) : t("Most votes: {names}.", { names });
}

/**
 * Return the sentences that give the unit, the kinds of ballots and the base of each share.
 * @param {Result} result
 */
export function notesOf(result) {
  const { question, unit, counted, decided, replaced, unrevealed } = result;
  const [total, abstaining, empty] = [counted, result.abstaining, result.empty ?? 0].map(number);
  const notes = [t("Counted ballots: {number}.", { number: number(result.ballots) })];
  if (unit === "weights") notes.push(t("Counts and shares are by weight, which totals {total}.", { total }));
  if (decided === null) notes.push(abstentionNote(question));
  const kinds = { decided: number(decided ?? 0), abstaining, empty };
  if (decided !== null && counted)
    notes.push(t("Decided: {decided}; abstaining: {abstaining}; empty: {empty}.", kinds));
  if (result.hasAbstentions)
    notes.push(t("Shares are of {total}; without abstentions, of {decided}.", { total, ...kinds }));
  else if (counted) notes.push(t("Shares are of {total}.", { total }));
  if (replaced) notes.push(t("Replaced by a later ballot, and not counted: {number}.", { number: number(replaced) }));
  const sealed = { number: number(unrevealed) };
  if (unrevealed && result.final) notes.push(t("Never revealed, and not counted: {number}.", sealed));
  else if (unrevealed) notes.push(t("Still sealed, and not counted: {number}.", sealed));
  return notes;
}
