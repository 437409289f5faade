// A secret election's result as a table on the page, and as the CSV file that `store/spreadsheets.py` writes too.
import { banner } from "../lib/components.js";
import { asText, formatTable } from "../lib/csv.js";
import { h } from "../lib/dom.js";
import { noteRows } from "../lib/horizon.js";
import { formatShare, number, rich, t } from "../lib/texts.js";
import { notesOf, resultOf, winnersNote } from "./standings.js";

/**
 * @typedef {import("./standings.js").Result} Result
 * @typedef {object} Status
 * @property {string} id
 * @property {string} phase
 * @property {(import("./motions.js").Question & {question: string})[]} questions
 * @property {number[][]} result
 * @property {number} voters
 * @property {number} voted
 * @property {number} weight
 * @property {number} voted_weight
 * @property {number} ballots
 * @property {import("./electorate.js").Electorate} electorate
 */

const TURNOUT = /** @type {const} */ (["phase", "voters", "voted", "weight", "voted_weight"]);
const TOTALS = /** @type {const} */ (["unit", "ballots", "counted", "decided", "abstaining", "empty", "replaced"]);

/** @type {(status: Status, place: number) => Result} */
const resultAt = (status, place) =>
  resultOf(status.questions[place], status.result[place], status.voted_weight, {
    ballots: status.weight === status.voters ? undefined : status.voted,
    replaced: status.ballots - status.voted,
  });

/**
 * Return a question's verdict, table and notes.
 * @param {Status} status
 * @param {number} place
 */
export function resultParts(status, place) {
  const result = resultAt(status, place);
  const { counted, decided, hasAbstentions } = result;
  const titles = [
    t("Answer"),
    result.unit === "weights" ? t("Weight") : t("Vote|Votes", { count: status.voted }),
    t("Share"),
    hasAbstentions && rich("Without{lineBreak}abstentions", { lineBreak: h("br") }),
  ].map(text => text && h("th", { scope: "col" }, text));
  const rows = result.lines.map(({ answer, votes, isBlank, isDecided }) => {
    const bar = h("progress", { max: counted, value: votes, "aria-hidden": "true" });
    return h(
      "tr",
      h("th", { scope: "row" }, h("span.text", isBlank ? t("Blank votes") : answer), bar),
      h("td", h("b", number(votes))),
      h("td.muted", formatShare(votes, counted)),
      hasAbstentions && h("td.muted", isDecided && formatShare(votes, decided)),
    );
  });
  const winners = winnersNote(result);
  return [
    winners && h("p.text", h("b", winners)),
    result.ties.map(text => banner("warn", h("span.text", text))),
    h("table.result", h("thead", h("tr", titles)), h("tbody", rows)),
    h("small", notesOf(result).join(" ")),
  ];
}

/** @type {(result: Result, line: Result["lines"][number]) => string[]} */
function verdictCells({ winners, tied, counted, decided }, { answer, votes, isDecided }) {
  const winner = tied.includes(answer) ? "tie" : winners.includes(answer) ? "yes" : "no";
  const share = formatShare(votes, counted, "en");
  return isDecided ? [winner, share, formatShare(votes, decided, "en")] : ["no", share, ""];
}

/**
 * Return the CSV file, with one row for each count, in the ballot's order and with blank votes last.
 * @param {Status} status
 */
export function resultCsv(status) {
  /** @type {Map<string, string | number>} */
  const about = new Map(TURNOUT.map(name => [name, status[name]]));
  for (const part of /** @type {const} */ (["opening", "added", "removed"])) {
    const { voters, weight } = status.electorate[part];
    about.set(`${part}_voters`, voters).set(`${part}_weight`, weight ?? "");
  }
  const rows = status.questions.flatMap(({ question, answers, blank }, place) => {
    const result = resultAt(status, place);
    const totals = TOTALS.map(name => result[name] ?? "");
    const lines = answers.flatMap(answer => result.lines.filter(line => line.answer === answer && !line.isBlank));
    return [...lines, ...result.lines.filter(line => blank && line.isBlank)].map(line => {
      const texts = [status.id, question, line.answer].map(asText);
      return [...texts, line.votes, ...about.values(), ...verdictCells(result, line), ...totals];
    });
  });
  const titles = [
    "election",
    "question",
    "choice",
    "votes",
    ...about.keys(),
    "winner",
    "share",
    "decided_share",
    ...TOTALS,
  ];
  return formatTable([titles, ...rows, ...noteRows(titles.length)]);
}
