// The refusal of a name that a member has chosen.
import { NAME_RULE } from "../lib/actions.js";
import { t } from "../lib/texts.js";

const NAME_MAX = 32;
/** @type {Record<string, string>} Letters that Unicode does not split into a base and an accent. */
const SPELLINGS = { ß: "ss", æ: "ae", œ: "oe", ø: "o", ł: "l", đ: "d", ð: "d", þ: "th", ı: "i" };

/**
 * Return the rule for names, with a valid spelling of the text if it has one.
 * @param {string} text
 */
export function nameAdvice(text) {
  const letters = [...text.normalize("NFKD").toLowerCase().replace(/\p{M}/gu, "")];
  const words = letters
    .map(letter => SPELLINGS[letter] ?? letter)
    .join("")
    .match(/[a-z0-9]+/g);
  const name = words?.join("-").slice(0, NAME_MAX);
  return name ? `${NAME_RULE} ${t("Try “{name}”.", { name })}` : NAME_RULE;
}
