// An election's public page: result, questions, turnout, trustees, changes and receipts, from the last final block.
import { banner, facts, field } from "../lib/components.js";
import { download, fill, h } from "../lib/dom.js";
import { audit, checkedStatus } from "./audit.js";
import { FINAL, ask, pagesAt } from "./chain.js";
import { hasWeights, weightNote, withElectorate } from "./electorate.js";
import { button, card, frame, heading, isUncounted, isWeighted, minorForm, number, pathOf, plural, poll, record, ruleOf, show, textButton, trusteeList, turnout, voidNotice, when } from "./parts.js";
import { formatTable } from "../lib/csv.js";
import { readRecord } from "./record.js";
import { standingsOf } from "./standings.js";

const LINKS_PER_READING = 500, RECEIPT = /^[A-Za-z0-9+/]{43}$/;
const CHANGES = {
  announce: () => "Election announced", invite: size => `${plural(size, "voter")} invited`, replace: size => `${plural(size, "link")} replaced`,
  restart: () => "Key ceremony restarted", close: () => "Closed early", decrypt: () => "A trustee decrypted the total", publish: () => "Result published",
  remove: size => `${plural(size, "voter")} removed`, extend: () => "Voting extended", cancel: () => "Election cancelled",
};

/** Return a question's [answer, count] pairs in the ballot's order, with blank votes last. */
function countsOf({ answers, blank }, counts, blankLabel) {
  const pairs = answers.map((answer, i) => [answer, counts[blank ? i + 1 : i]]);
  return blank ? [...pairs, [blankLabel, counts[0]]] : pairs;
}

function resultTable(status) {
  const totals = new Map(["phase", "voters", "voted", "weight", "voted_weight"].map(name => [name, status[name]]));
  for (const part of ["opening", "added", "removed"]) {
    for (const unit of ["voters", "weight"]) totals.set(`${part}_${unit}`, status.electorate[part][unit] ?? "");
  }
  return formatTable([["election", "question", "choice", "votes", ...totals.keys()], ...status.questions.flatMap((question, i) =>
    countsOf(question, status.result[i], "(blank)").map(pair => [status.id, question.question, ...pair, ...totals.values()]))]);
}

function changeRow(status, { place, kind, size, time, height }) {
  const correction = status.electorate?.corrections.find(one => one.place === place);
  const weight = correction && hasWeights(status) ? weightNote(correction) : "";
  return h("li", h("span.about", h("b", CHANGES[kind](size), weight), h("small", `${when(time)} · block ${height}`)));
}

function questionCard(status, question, place) {
  const head = h("div", h("h2.text", question.question), h("small", ruleOf(question)));
  if (!status.result) return card(null, head, h("ul.entries", question.answers.map(answer => h("li", h("span.text", answer)))));
  const { lines, ties, hasAbstentions } = standingsOf(question, status.result[place], status.voted_weight, "Blank votes");
  const titles = ["Answer", isWeighted(status) ? "Weight" : "Votes", "Share", hasAbstentions && ["Without", h("br"), "abstentions"]];
  const line = ([answer, count, share, decidedShare]) => h("tr",
    h("th", { scope: "row" }, h("span.text", answer), h("progress", { max: status.voted_weight, value: count, "aria-hidden": "true" })),
    h("td", h("b", number(count))), h("td.muted", share), hasAbstentions && h("td.muted", decidedShare));
  return card(null, head, ties.map(text => banner("warn", h("span.text", text))),
    h("table.result", h("thead", h("tr", titles.map(text => text && h("th", { scope: "col" }, text)))), h("tbody", lines.map(line))));
}

function recordForm(name) {
  const file = `${name}.record.json`, saved = h(".stack", { role: "status" });
  async function save(_, say) {
    fill(saved);
    const { text, hasProof } = await readRecord(name, say);
    download(file, text);
    fill(saved,
      !hasProof && banner("warn", "This server sends no proof of its validators, so the record can be checked only in part."),
      h("small", "Keep the file. Check it without this server: ", h("code", `raclette election verify ${file}`)));
  }
  return [minorForm("Save the record", save), saved];
}

export function start(name) {
  frame("Public page", true);
  const figures = h(".stack"), trustees = h(".stack"), changes = h("ul.entries"), receipts = h(".stack.tight"), verdict = h(".stack", { role: "status" });
  const linked = RECEIPT.test(location.hash.slice(1)) ? location.hash.slice(1) : "";
  let status, read, wanted = LINKS_PER_READING;

  async function find({ receipt }) {
    fill(verdict);
    if (!RECEIPT.test(receipt.trim())) throw new Error("A receipt has 43 letters, digits, + and /. Your voting code is no receipt; keep it secret.");
    const found = await ask(FINAL, "receipt", name, receipt.trim());
    fill(verdict, !found ? banner("bad", "No ballot has this receipt.")
      : isUncounted(status) ? banner("warn", `The ballot with this receipt was recorded, but the election is ${status.phase}.`)
      : found.counts ? banner("good", `The ballot with this receipt is ${status.result ? "counted" : "recorded"}.`) : banner("warn", "This ballot was replaced by a later one of the same link."));
  }

  function layout() {
    const checked = h(".stack", { role: "status" }), shown = status;
    const check = async (_, say) => {
      fill(checked);
      await audit({ ...shown, height: status.height }, say); // the result on this page, not a new answer of the node
      fill(checked, banner("good", "The key, all ballots, their sum and the result are correct."));
    };
    return [heading(status), linked && verdict,
      status.result && h(".buttons.screen", button("Print result", () => print(), "file"), button("Save as CSV", () => download(`${name}-result.csv`, resultTable(shown), "text/csv"), "save")),
      isUncounted(status) && voidNotice(status),
      status.phase === "ceremony" && banner("info", "Voting begins when the trustees have made the key."),
      status.phase === "closed" && banner("info", `The result appears when ${status.threshold} of the trustees have decrypted the total.`),
      h(".columns", h(".stack", status.questions.map((question, i) => questionCard(status, question, i)),
        h(".screen", card("Receipts", minorForm("Find receipt", find, field("Your receipt", { name: "receipt", value: linked })), !linked && verdict, receipts))),
      h(".stack.aside", card("Turnout", figures), card("Trustees", h("small", `Decryption needs ${status.threshold} of ${status.trustees.length}.`), trustees),
        h(".screen", card("Changes", changes)),
        card("Verification", facts(["Organiser", h("code", status.organiser)], status.fingerprint && ["Fingerprint", h("code", status.fingerprint)]),
          h("small", "Check it from the chain: ", h("code", `raclette election verify ${name} --rpc ${location.origin}`)),
          status.result && h(".screen.stack", minorForm("Check in this browser", check), checked, recordForm(name))))),
      h("p.paper", `${location.origin}${pathOf(status)}`),
      h(".buttons.screen", h("a", { href: pathOf(status, "organiser") }, "For the organiser"), h("a", { href: pathOf(status, "trustee") }, "For trustees"))];
  }

  const refresh = poll(async () => {
    status = await withElectorate((await checkedStatus(name)).status);
    show(`${status.phase} ${status.closes_at}`, layout);
    fill(figures, turnout(status), record(status));
    fill(trustees, trusteeList(status));
    const state = JSON.stringify({ ...status, height: 0, time: 0, wanted });
    if (state === read) return;
    if (linked && !read) await find({ receipt: linked });
    const events = (await pagesAt(status, "trace")).filter(event => CHANGES[event.kind]), voters = await pagesAt(status, "voters", wanted);
    fill(changes, events.map(event => changeRow(status, event)));
    const listed = voters.map(voter => voter.receipt).filter(Boolean).sort();
    fill(receipts, h("small", status.voted ? `Each voter's last ballot: ${number(listed.length)} of ${number(status.voted)}` : "No ballots yet."),
      listed.length > 0 && h("ul.receipts", { tabindex: 0, "aria-label": "Receipts", "data-key": "receipts" }, listed.map(text => h("li", h("code", text === linked ? h("mark", text) : text)))),
      voters.length < status.voters && textButton("Show more", () => [wanted += 4 * LINKS_PER_READING, refresh()]));
    read = state;
  });
}
