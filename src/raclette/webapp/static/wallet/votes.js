// Elections: their tallies, and ballots for those that are not secret.
import { formatShare } from "../booth/percentages.js";
import { notesOf, resultOf } from "../booth/standings.js";
import { vote } from "../lib/actions.js";
import { banner, empty, form, row, sheet } from "../lib/components.js";
import { fill, h } from "../lib/dom.js";
import { icon } from "../lib/icons.js";
import { call, query } from "../lib/rpc.js";
import { number, rich, t } from "../lib/texts.js";
import { fullTime } from "./home.js";
import { prepareOwn, review } from "./sending.js";
import { can, refresh, session, showsVotes } from "./session.js";

const PAGE = 20;
const PHASES = { pending: t("Not open yet"), voting: t("Open"), revealing: t("Revealing"), closed: t("Closed") };
let elections = null, wanted = PAGE, count = 0, unfinished = [], readFor;

const mayVote = ({ phase, secret, ballot }) => phase === "voting" && !secret && ballot?.standing === "enrolled";
export const openBallots = () => unfinished.filter(one => one.mayVote).length;

session.pollers.push(async () => {
  if (readFor !== session.history) [elections, unfinished, readFor] = [null, [], session.history]; // another chain
  if (!can("elections")) return;
  unfinished = await call("page_ballots", session.key.address);
  if (!showsVotes()) return;
  const ids = await query("elections");
  const read = async id => {
    const [election, tally, ballot] = await Promise.all([query("election", id), query("tally", id), query("ballot", id, session.key.address)]);
    return { ...election, tally, ballot };
  };
  const closed = id => elections?.find(election => election.id === id && election.tally.final);
  const shown = new Set([...ids.slice(-wanted), ...unfinished.map(one => one.id)]);
  elections = await Promise.all(ids.filter(id => shown.has(id)).reverse().map(id => closed(id) ?? read(id)));
  count = ids.length;
});

export function votesView() {
  const element = h(".stack");
  const older = () => {
    wanted += PAGE;
    refresh();
  };
  const update = () => fill(element, elections && [
    [...elections].sort((a, b) => mayVote(b) - mayVote(a)).map(card),
    !elections.length && h(".card", empty("vote", t("No elections yet"), t("When an organiser opens one, it appears here."))),
    count > elections.length && h("button.link", { onclick: older, "data-key": "older" }, t("Show older")),
  ]);
  const secret = row({ href: "/elections", picture: h(".badge", icon("lock")), title: t("Secret elections"), detail: t("Results, and opening one"), end: icon("next") });
  return { title: t("Votes"), update, element: h(".stack", h(".card.list", secret), element) };
}

function card(election) {
  const { id, question, choices, phase, secret, tally, ballot } = election;
  const counts = choices.map(choice => tally.counts[choice]), total = tally.cast - tally.unrevealed;
  const result = resultOf({ answers: choices, max: 1 }, counts, total, { unrevealed: tally.unrevealed, final: tally.final });
  const line = ({ answer, votes, isDecided }) => h(".stack.tight",
    h(".spread", h("span.option", { translate: "no" }, h("span.text", answer), ballot?.choice === answer && h("span.pill.good", icon("check"), t("Your vote")),
      result.winners.includes(answer) && h("span.pill", t("Winner")), result.tied.includes(answer) && h("span.pill", t("Tied"))), h("b.number", number(votes))),
    h("progress", { max: total || 1, value: votes, "aria-hidden": "true" }),
    total > 0 && h("small", formatShare(votes, total), isDecided && result.hasAbstentions && ` · ${t("{share} without abstentions", { share: formatShare(votes, result.decided) })}`));
  const sealedNote = phase !== "revealing" ? t("This page casts only public ballots. Ask the organiser how to vote.")
    : ballot?.standing === "committed" && [t("Reveal your vote now, or it does not count:"), " ", h("code", `raclette election reveal ${id}`)];
  const end = phase === "voting" && (election.closes_at ? t("until {time}", { time: fullTime(election.closes_at) }) : election.closes && t("until block {number}", { number: election.closes }));
  return h("section.card.stack",
    h(".spread", h("small", t("{voted} of {voters} voted", { voted: tally.cast, voters: tally.enrolled }), end && ` · ${end}`),
      h(phase === "voting" ? "span.pill.good" : "span.pill", PHASES[phase] ?? phase)),
    h("h2.text", question), (!secret || tally.final) && [result.lines.map(line), h("small", notesOf(result).join(" "))],
    mayVote(election) && h("button.primary", { onclick: () => openBallot(election), "data-key": id }, t("Vote")),
    !tally.final && (secret ? banner("info", [t("Votes are sealed until they are revealed; then the chain shows for ever how each account has voted."), " ", sealedNote])
      : !ballot && banner("info", t("You are not on the list of voters. Give your name to the organiser."))));
}

function openBallot({ id, question, choices }) {
  const next = async ({ choice }) => {
    if (!choice) throw new Error(t("Choose an answer."));
    review(opened, await prepareOwn(vote(id, Number(choice))), {
      title: t("Preview"),
      label: t("Cast vote"),
      top: h(".stack.tight.centre", h("p.muted.text", question), h("p.sum.text", { translate: "no" }, choices[choice])),
      warnings: banner("warn", t("This vote is public, and cannot be changed.")),
      done: () => [t("Vote cast"), h("p", rich("You voted for {answer}.", { answer: h("b.text", { translate: "no" }, choices[choice]) }))],
    });
  };
  const option = (choice, value) => h("label.choice", h("input", { type: "radio", name: "choice", value }), h("span.text", { translate: "no" }, choice));
  const opened = sheet(t("Vote"), form(t("Preview"), next, h("fieldset", h("legend.question.text", question), h(".stack.tight", choices.map(option)))));
}
