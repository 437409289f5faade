// One question of a ballot, as the voter and the organiser's preview show it.
import { h } from "../lib/dom.js";
import { t } from "../lib/texts.js";
import { ruleOf, tick } from "./parts.js";

/** @typedef {{question: string, answers: string[], min: number, max: number, blank: boolean}} Question */

const NO_ANSWER = -1;

/** @param {Question} question */
export const noAnswerLabel = ({ blank }) => (blank ? t("Blank vote") : t("None of these"));

/**
 * Return a question's `element`, and `selected()`, which throws if the answers break its rule.
 * @param {Question} question
 * @param {number} place
 */
export function questionPart(question, place) {
  const { answers, min, max, blank } = question;
  // Without `autocomplete`, browsers save the ticks with the tab's history.
  const attributes = { type: max === 1 ? "radio" : "checkbox", name: `question-${place}`, autocomplete: "off" };
  const options = answers.map((answer, value) => tick(h("span.text", answer), { ...attributes, value }));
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
