// The words of motions and abstentions. `ledgers/poll/results.py` has the same abstentions.
import { language, listOf, t } from "../lib/texts.js";

/** @typedef {{answers: string[], min?: number, max: number, blank?: boolean}} Question */

// The form offers the first word of each list.
export const MOTIONS = {
  English: {
    yes: ["Yes", "For", "In favour", "In favor"],
    no: ["No", "Against"],
    abstain: ["Abstain", "Abstention", "I abstain"],
  },
  German: {
    yes: ["Ja", "Dafür", "Zustimmung"],
    no: ["Nein", "Dagegen", "Ablehnung"],
    abstain: ["Enthaltung", "Stimmenthaltung", "Enthalten", "Ich enthalte mich"],
  },
  French: { yes: ["Oui", "Pour"], no: ["Non", "Contre"], abstain: ["Abstention", "Je m'abstiens"] },
  Spanish: { yes: ["Sí", "A favor"], no: ["No", "En contra"], abstain: ["Abstención", "Me abstengo"] },
};

const OWN_LANGUAGE = new Intl.DisplayNames("en", { type: "language" }).of(language.code);

/** The answers of each motion that the form offers, first in the page's language. */
export const OFFERED = Object.entries(MOTIONS)
  .sort(([a], [b]) => Number(b === OWN_LANGUAGE) - Number(a === OWN_LANGUAGE))
  .map(([, { yes, no, abstain }]) => [yes[0], no[0], abstain[0]]);

/** @param {string} text */
const plain = text =>
  text
    .normalize("NFKD")
    .toLowerCase()
    .replace(/[^\p{L}\p{N}]/gu, "");

/**
 * @param {string} answer
 * @param {"yes" | "no" | "abstain"} meaning
 */
const means = (answer, meaning) =>
  Object.values(MOTIONS).some(words => words[meaning].map(plain).includes(plain(answer)));

/**
 * Return the answers that abstain; none if a voter may choose several.
 * @param {Question} question
 */
export const abstentionsOf = ({ answers, max }) => answers.filter(answer => max === 1 && means(answer, "abstain"));

/** @param {Question} question */
export const allowsEmpty = ({ min, blank }) => Boolean(blank) || min === 0;

/**
 * Return whether a ballot can be empty without a trace in the counts.
 * @param {Question} question
 */
export const hidesEmpty = ({ min, max, blank }) => min === 0 && max > 1 && !blank;

/**
 * Return whether the answers are yes, no and an abstention, in any order.
 * @param {Question} question
 */
export function isMotion(question) {
  const { answers } = question;
  const hasSides = answers.some(one => means(one, "yes")) && answers.some(one => means(one, "no"));
  return answers.length === 3 && hasSides && abstentionsOf(question).length === 1;
}

/**
 * Return the preview's sentence on what counts as an abstention.
 * @param {Question} question
 */
export function abstentionNote(question) {
  if (hidesEmpty(question)) return t("Empty ballots are allowed, but not counted separately.");
  const named = abstentionsOf(question).map(answer => `"${answer}"`);
  if (allowsEmpty(question)) named.push(t("a blank vote"));
  return named.length
    ? t("Counted as an abstention: {answers}.", { answers: listOf(named) })
    : t("None of the answers counts as an abstention.");
}
