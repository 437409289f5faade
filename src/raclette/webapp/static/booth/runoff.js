// What a run-off or the next election takes from an earlier one.
import { t } from "../lib/texts.js";
import { ask, FINAL } from "./chain.js";
import { abstentionsOf, isMotion } from "./motions.js";
import { enrolledAt, loadRoster, validLink } from "./roster.js";

/** @typedef {{question: string, answers: string[], max: number, blank?: boolean}} Question */

/**
 * Return a question for each tie that decides a seat, with the tied answers and the seats that are left.
 * An abstention stays on the ballot, but takes no part in a tie. A motion has no run-off.
 * @param {{questions: Question[], result: number[][] | null}} status
 * @returns {Question[]}
 */
export function runoffQuestions({ questions, result }) {
  return (result ?? []).flatMap((row, place) => {
    const { answers, max } = questions[place];
    const counts = row.slice(-answers.length);
    const abstentions = abstentionsOf(questions[place]);
    const competing = counts.filter((_, i) => !abstentions.includes(answers[i]));
    const [last, next] = competing.sort((a, b) => b - a).slice(max - 1);
    if (next === undefined || last !== next || isMotion(questions[place])) return [];
    const kept = answers.filter((answer, i) => counts[i] === last || abstentions.includes(answer));
    return [{ ...questions[place], answers: kept, max: max - competing.filter(count => count > last).length }];
  });
}

/**
 * Return an election's voters, without removed ones, as rows of a list. Throws if this browser lacks any.
 * @param {string} name
 */
export async function votersOf(name) {
  const status = await ask(FINAL, "election", name);
  const enrolled = await enrolledAt(status);
  /** @type {{name: string, email: string, more: [string, string][]}[]} */
  const roster = loadRoster(status);
  const voters = roster.filter(voter => validLink(voter, enrolled));
  if (!voters.length || voters.length < status.voters) {
    throw new Error(
      t("This browser has {count} of the {voters} voters of {name}. Add them from your file.", {
        count: voters.length,
        voters: status.voters,
        name,
      }),
    );
  }
  const columns = [...new Set(voters.flatMap(voter => voter.more.map(([column]) => column)))];
  const lines = voters.map(voter => {
    const { weight } = enrolled.get(validLink(voter, enrolled).account);
    return [
      voter.name,
      voter.email,
      String(weight),
      "",
      ...columns.map(column => new Map(voter.more).get(column) ?? ""),
    ];
  });
  const table = [["name", "email", "weight", "link", ...columns], ...lines];
  return table.map((cells, place) => ({ line: place + 1, cells, look: "", width: cells.length }));
}
