// The organiser's form for a new election.
import { NAME_RULE, isName } from "../lib/actions.js";
import { utf8 } from "../lib/bytes.js";
import { banner, facts, field, form, sheet } from "../lib/components.js";
import { h } from "../lib/dom.js";
import { query } from "../lib/rpc.js";
import * as storage from "../lib/storage.js";
import { rich, t } from "../lib/texts.js";
import { sizeOf } from "./belenios/ballots.js";
import { demand } from "./belenios/group.js";
import { LATEST, ask } from "./chain.js";
import { committeeFields, readCommittee, readLines, readNumber } from "./committee.js";
import { endField } from "./corrections.js";
import { OFFERED, abstentionNote } from "./motions.js";
import { openElection, resumeOpening, turnToElection, unsentOpening } from "./opening.js";
import { button, card, frame, labelled, linesOf, markSample, show, textButton, tick, title, when } from "./parts.js";
import { runoffQuestions } from "./runoff.js";
import { questionPart } from "./ballot-form.js";
import { signIn } from "./signin.js";

const QUESTIONS_MAX = 16, CIPHERTEXTS_MAX = 100, WEEK_MS = 7 * 86_400_000;
const KINDS = { one: t("One of several"), some: t("Up to a number of several") };
const MOTION_KINDS = new Map(OFFERED.map(answers => [t("Motion: {answers}", { answers: answers.join(", ") }), answers]));

function readText(text, what, least, most) {
  const line = linesOf(text).join(" "), size = utf8(line).length;
  demand(size >= least, t("{what} is missing.", { what }));
  demand(size <= most, t("{what} is too long: it has {size} bytes; accepted: {most}.", { what, size, most }));
  return line;
}

function kindOf({ answers, max, blank }) {
  if (max > 1) return "some";
  const motion = [...MOTION_KINDS].find(([, offered]) => offered.join("\n") === answers.join("\n"));
  return motion && !blank ? motion[0] : "one";
}

function questionEditor(id, remove, given) {
  const kind = h("select", { name: `kind-${id}`, onchange: () => arrange() },
    Object.entries(KINDS).map(([value, text]) => h("option", { value }, text)),
    [...MOTION_KINDS.keys()].map(text => h("option", { value: text }, text)));
  const answers = labelled(t("Answers"), h("textarea", { name: `answers-${id}`, rows: 4 }, given?.answers.join("\n")), t("One on each line, 2 to 32."));
  const most = field(t("Most answers that a voter may choose"), { name: `most-${id}`, inputmode: "numeric", value: given?.max ?? 2 }), blank = tick(t("Allow a blank vote"), { name: `blank-${id}`, checked: given?.blank });
  const arrange = () => {
    answers.hidden = MOTION_KINDS.has(kind.value);
    blank.hidden = kind.value !== "one";
    most.hidden = kind.value !== "some";
  };
  if (given) kind.value = kindOf(given);
  arrange();
  const read = (values, place) => {
    const question = readText(values[`question-${id}`], t("Question {number}", { number: place }), 1, 256);
    if (MOTION_KINDS.has(kind.value)) return { question, answers: MOTION_KINDS.get(kind.value), min: 1, max: 1 };
    const listed = readLines(values[`answers-${id}`], t("answers to question {number}", { number: place }), 2, 32);
    const max = most.hidden ? 1 : readNumber(values[`most-${id}`], t("The most answers to question {place}", { place }), listed.length);
    return { question, answers: listed, min: 1, max, blank: !most.hidden || Boolean(values[`blank-${id}`]) };
  };
  const element = h("section.card.stack", h(".spread", h("h2"), textButton(t("Remove"), remove)),
    field(t("Question"), { name: `question-${id}`, value: given?.question, autocapitalize: "sentences" }), labelled(t("Kind"), kind), answers, most, blank);
  return { element, read };
}

export async function start() {
  frame(t("Organiser"));
  const key = await signIn(), list = h(".stack"), end = new Date(Date.now() + WEEK_MS);
  await markSample(key.address);
  const resumed = await resumeOpening(key);
  if (resumed) return turnToElection(key, resumed);
  const followed = new URLSearchParams(location.search).get("new"), earlier = isName(followed) ? await ask(LATEST, "election", followed) : null;
  const draft = unsentOpening(key, Boolean(earlier)), preset = draft ?? earlier;
  let editors = [], lastId = 0;
  const arrange = () => editors.forEach(({ element }, i) => {
    element.querySelector("h2").textContent = t("Question {number}", { number: i + 1 });
    element.querySelector("button").hidden = editors.length === 1;
    adding.hidden = editors.length === QUESTIONS_MAX;
  });
  const add = given => {
    const editor = questionEditor(++lastId, () => {
      editors = editors.filter(other => other !== editor);
      editor.element.remove();
      arrange();
      adding.focus();
    }, given);
    editors.push(editor);
    list.append(editor.element);
    arrange();
    editor.element.querySelector("input").focus();
  };
  const adding = button(t("Add a question"), () => add(), "plus");
  const naming = field(t("Short name"), { name: "name", value: draft?.name }, [t("It is part of every link."), " ", NAME_RULE]);
  const suggest = ({ target }) => {
    const plain = target.value.normalize("NFKD").replace(/\p{M}/gu, "").toLowerCase().replace(/[^a-z0-9]+/g, "-");
    naming.querySelector("input").defaultValue = plain.slice(0, 32).replace(/^-|-$/g, "");
  };

  async function review(values) {
    const name = values.name.trim(), heading = readText(values.title, t("The title"), 1, 256), closes = Math.floor(new Date(values.end) / 1000);
    demand(isName(name), [t("The short name is \"{name}\".", { name }), NAME_RULE].join(" "));
    const description = readText(values.description, t("The description"), 0, 1024), questions = editors.map((editor, i) => editor.read(values, i + 1));
    const size = questions.reduce((all, question) => all + sizeOf(question), 0);
    demand(size <= CIPHERTEXTS_MAX, t("The questions have {size} answers in all; accepted: {max}.", { size, max: CIPHERTEXTS_MAX }));
    demand(closes > Date.now() / 1000, t("The end of voting must be a date and time in the future."));
    const minimum = readNumber(values.minimum, t("The minimum of ballots"), 10 ** 9);
    demand(!(await ask(LATEST, "election", name)) && !(await query("election", name)), t("There is an election \"{name}\" already. Choose another short name.", { name }));
    const terms = { title: heading, description, questions, closes_at: closes, minimum, ...readCommittee(values) };
    const announce = async (_, say) => {
      say(t("Opening…"));
      storage.trySave(`follows/${name}`, earlier?.id ?? null);
      await openElection(key, name, terms);
      opened.close();
      turnToElection(key, name);
    };
    const trustees = terms.trustees.map(trustee => trustee.name).join(", ");
    const opened = sheet(t("The ballot as voters will see it"),
      h("h3.text", heading),
      description && h("p.muted.text", description),
      questions.map((question, place) => h(".stack.tight", questionPart(question, place).element, h("small", abstentionNote(question)))),
      facts([t("End"), when(closes)], [t("Minimum of ballots"), minimum], [t("Trustees"), trustees], [t("Needed to decrypt"), terms.threshold]),
      form(t("Open election"), announce, banner("warn", t("The questions cannot be changed later."))),
      textButton(t("Back to the form"), () => opened.close()));
  }

  const tied = earlier ? runoffQuestions(earlier) : [];
  (tied.length && !draft ? tied : preset?.questions ?? [undefined]).forEach(add);
  end.setHours(18, 0);
  show("new", () => [title(t("New election")), h("p.muted", t("Everything here becomes public, and cannot be edited later. You add the voters next.")),
    earlier && banner("info", tied.length ? rich("Trustees and tied answers are those of {title}. You can reuse its voters next.", { title: h("bdi", earlier.title) })
      : rich("Trustees and questions are those of {title}. You can reuse its voters next.", { title: h("bdi", earlier.title) })),
    form(t("Preview the ballot"), review,
      card(t("Election"), field(t("Title"), { name: "title", value: draft?.title, autocapitalize: "sentences", oninput: suggest }), naming, field(t("Description (optional)"), { name: "description", value: draft?.description, autocapitalize: "sentences" })),
      list, adding,
      card(t("End"), endField(t("End of voting"), draft ? new Date(1000 * draft.closes_at) : end),
        field(t("Minimum of ballots"), { name: "minimum", inputmode: "numeric", value: preset?.minimum ?? 3 }, t("With fewer, nothing is decrypted: a result of few ballots reveals choices."))),
      card(t("Trustees"), h("p.muted", t("They make the election's key together, and later open only the total. Choose people who would not conspire.")), committeeFields(preset ?? {})))]);
}
