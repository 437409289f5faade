// The ballot's two screens: choosing and checking. The choice exists only in the page's memory.
import { banner, form } from "../lib/components.js";
import { h } from "../lib/dom.js";
import * as storage from "../lib/storage.js";
import { number, t } from "../lib/texts.js";
import { button, card, readers, ruleOf, tick } from "./parts.js";

/**
 * @typedef {{question: string, answers: string[], min: number, max: number, blank: boolean}} Question
 * @typedef {{description: string, threshold: number, trustees: {name: string}[]}} Status
 */

const UNFOLDED_CHARACTERS_MAX = 160;
const UNFOLDED_LINES_MAX = 2;
const NO_ANSWER = -1;
// The state of the history's entry that the check screen adds, so that the browser's Back stays on the ballot.
const CHECKING = "checking";
// Phones give a tap to a button that is merely near it.
const TAP_MARGIN_PX = 16;
// Estimates of the characters that a signed ballot takes in the storage.
const STORED_PER_QUESTION = 4000;
const STORED_PER_ANSWER = 1000;

/** @type {(() => void) | null} */
let onBack = null;
addEventListener("popstate", () => onBack?.());

/**
 * Open another page in place of this one, and of the check screen's entry: both have the voter's link.
 * @param {string} address
 */
export function leaveFor(address) {
  if (history.state !== CHECKING) return location.replace(address);
  onBack = () => {
    history.replaceState(null, "", address);
    history.pushState(null, ""); // only a new entry removes those ahead
    location.reload();
  };
  history.back();
}

/** @param {Question} question */
const noAnswerLabel = ({ blank }) => (blank ? t("Blank vote") : t("None of these"));

/**
 * Return a question's `element`, and `selected()`, which throws if the answers break its rule.
 * The organiser's preview shows it too.
 * @param {Question} question
 * @param {number} place
 */
export function questionPart(question, place) {
  const { answers, min, max, blank } = question;
  // Without `autocomplete`, browsers save the ticks with the tab's history.
  const attributes = { type: max === 1 ? "radio" : "checkbox", name: `question-${place}`, autocomplete: "off" };
  const options = answers.map((answer, value) =>
    tick(h("span.text", { translate: "no" }, answer), { ...attributes, value }),
  );
  if (blank || !min) options.push(tick(noAnswerLabel(question), { ...attributes, value: NO_ANSWER }));
  const warning = h("p.problem", { role: "alert" });
  const legend = h("legend", h("h2.text", { tabindex: -1 }, question.question), h("small", ruleOf(question)));
  const element = h(".card", h("fieldset", { onchange }, legend, h(".stack.tight", options, warning)));
  /** @type {() => HTMLInputElement[]} */
  const checked = () => [...element.querySelectorAll(":checked")];

  /** @param {{target: HTMLInputElement}} event */
  function onchange({ target }) {
    for (const input of checked()) {
      if (isAnswer(input) !== isAnswer(target)) input.checked = false;
    }
    const count = checked().length;
    warning.textContent = count > max ? t("You have chosen {count}; at most {max} are allowed.", { count, max }) : "";
  }

  function selected() {
    const numbers = checked().map(input => Number(input.value));
    const count = numbers.length;
    if (numbers[0] === NO_ANSWER) return [];
    if (count >= Math.max(min, 1) && count <= max) return numbers;
    const found = count ? t("You have chosen {count}.", { count }) : t("You have chosen nothing.");
    warning.textContent = `${ruleOf(question)} ${found}`;
    element.querySelector("input").focus();
    throw new Error(t("Nothing was sent. Check your answer to question {number}.", { number: place + 1 }));
  }

  return { element, selected };
}

/** @param {HTMLInputElement} input */
const isAnswer = input => Number(input.value) !== NO_ANSWER;

/** @type {(summary: string, ...children: unknown[]) => HTMLElement} */
const folded = (summary, ...children) => h("details", h("summary", summary), h(".stack.tight", children));

/**
 * Return the description, folded if it could push the first question off a phone's screen.
 * @param {Status} status
 */
function descriptionOf({ description }) {
  if (!description) return null;
  const text = h("p.muted.text", description);
  const isLong = description.length > UNFOLDED_CHARACTERS_MAX || description.split("\n").length > UNFOLDED_LINES_MAX;
  return isLong ? folded(t("Read the description"), text) : text;
}

/** @param {Status} status */
function secrecyOf(status) {
  const sentence = t(
    "Your choice is encrypted, but a single trustee or the operator of this page could learn it.|Your choice is encrypted, but {count} trustees together or the operator of this page could learn it.",
    { count: status.threshold },
  );
  const warnings = [
    [
      t("Your choice is encrypted on this device."),
      " ",
      readers(status),
      " ",
      t("Trustees are to open only the total."),
    ],
    t("The operator of this page, often the organiser, could change it and read your choice."),
    t("The encrypted ballot stays public for ever: leaked trustee secrets or future computers could reveal it."),
    t(
      "The organiser sees whether you voted, and could use links that their owners leave unused. If yours says “already used”, report it.",
    ),
  ].map(warning => h("p", warning));
  return h(".secrecy", h("p", sentence), folded(t("More about the risks"), warnings));
}

/** @type {(question: Question, numbers: number[]) => HTMLElement} */
function inWords(question, numbers) {
  const answers = numbers.map(place => h("dd.text", { translate: "no" }, question.answers[place]));
  const none = h("dd", { translate: "no" }, noAnswerLabel(question));
  return h("div", h("dt.muted.text", question.question), answers.length ? answers : none);
}

/**
 * Return the warning for a voter of a weighted election.
 * @param {number} weight
 * @param {string} exposure The result of `exposureOf`.
 */
export const weightWarning = (weight, exposure) =>
  banner("warn", [
    h("b", t("Your vote has the weight {weight}.", { weight: number(weight) })),
    " ",
    exposure || t("If few vote with it, the result can reveal your choice."),
  ]);

/**
 * Return a warning if the browser would refuse to store a signed ballot.
 * @param {Question[]} questions
 */
function storageWarning(questions) {
  const answers = questions.flatMap(question => question.answers);
  const size = STORED_PER_QUESTION * questions.length + STORED_PER_ANSWER * answers.length;
  const hasRoom = storage.trySave("probe", "0".repeat(size));
  storage.remove("probe");
  if (hasRoom) return null;
  return banner(
    "bad",
    t(
      "This browser's storage is full or disabled. To vote, allow this site to store data, or open your link in another browser.",
    ),
  );
}

/**
 * Move a button below a place on the screen if a second tap there could hit it.
 * @param {HTMLElement} control
 * @param {DOMRect} tapped
 */
function keepClear(control, tapped) {
  const { top, bottom } = control.getBoundingClientRect();
  const shift = tapped.bottom + TAP_MARGIN_PX - top;
  if (shift > 0 && bottom > tapped.top - TAP_MARGIN_PX) control.style.marginTop = `${shift}px`;
}

/**
 * Return the ballot. `cast` gets the numbers of the answers that the voter has checked, and its error is shown.
 * @param {Status} status
 * @param {Question[]} questions
 * @param {{weight: HTMLElement, cast: (selected: number[][]) => Promise<void>}} page The page keeps `weight` current.
 */
export function ballotForm(status, questions, { weight, cast }) {
  const parts = questions.map(questionPart);
  const fields = parts.map(part => part.element);
  const choosing = form(t("Check my choice"), check, descriptionOf(status), fields);
  const element = h(".stack", storageWarning(questions), choosing);
  onBack = () => element.isConnected && !choosing.isConnected && turnTo(choosing);

  /** @param {HTMLElement} screen */
  function turnTo(screen) {
    element.replaceChildren(screen);
    element.querySelector("h2").focus({ preventScroll: true });
    scrollTo(0, 0);
  }

  function check() {
    const selected = parts.map(part => part.selected());
    const tapped = choosing.lastChild.getBoundingClientRect();
    const answers = questions.map((question, place) => inWords(question, selected[place]));
    const summary = card(
      null,
      h("h2", { tabindex: -1 }, t("Your choice, not yet cast")),
      weight,
      h("dl.chosen.stack", answers),
      button(t("Change"), () => turnTo(choosing)),
    );
    const checking = form(t("Cast my vote"), () => cast(selected), summary, secrecyOf(status));
    if (history.state !== CHECKING) history.pushState(CHECKING, "");
    turnTo(checking);
    keepClear(checking.lastChild, tapped);
  }

  return element;
}
