// A question's counts as people read them, as in `ledgers/poll/secret/standings.py`.
import { language, listOf, t } from "../lib/texts.js";
import { abstentionsOf } from "./motions.js";

const ONE_DECIMAL = { minimumFractionDigits: 1 };

/**
 * @param {number} count
 * @param {number} total
 */
const share = (count, total) =>
  total ? `${(Math.round((1000 * count) / total) / 10).toLocaleString(language.code, ONE_DECIMAL)} %` : "";

/**
 * Return the `lines`, with the most votes first and abstentions last, and a sentence for each of the `ties`.
 * A line has the answer, its count, and its shares of all ballots and of those that do not abstain, by weight.
 * @param {{answers: string[], max: number, blank?: boolean}} question
 * @param {number[]} counts
 * @param {number} voted
 * @param {string} blankLabel
 */
export function standingsOf({ answers, max, blank }, counts, voted, blankLabel) {
  const counted = answers.map((answer, i) => ({ answer, count: counts[blank ? i + 1 : i] }));
  const abstentions = abstentionsOf({ answers, max });
  const abstaining = counted.filter(({ answer }) => abstentions.includes(answer));
  if (blank) abstaining.push({ answer: blankLabel, count: counts[0] });
  const ranked = counted.filter(one => !abstaining.includes(one));
  ranked.sort((a, b) => b.count - a.count);
  const decided = abstaining.reduce((rest, { count }) => rest - count, voted);
  const lines = [
    ...ranked.map(({ answer, count }) => [answer, count, share(count, voted), share(count, decided)]),
    ...abstaining.map(({ answer, count }) => [answer, count, share(count, voted), ""]),
  ];
  const ties = ranked.slice(0, max).flatMap((first, i) => {
    const tied = ranked.filter(({ count }) => count === first.count);
    const names = listOf(tied.map(({ answer }) => answer));
    return tied.length > 1 && tied[0] === first
      ? [t("Tie for place {number}: {names}.", { number: i + 1, names })]
      : [];
  });
  return { lines, ties, hasAbstentions: decided < voted };
}
