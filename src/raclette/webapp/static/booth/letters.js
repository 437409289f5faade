// The texts of an election's mail, and their `mailto:` drafts (RFC 6068). `raclette election mail` has the same texts.
import { t } from "../lib/texts.js";

/** @typedef {{subject: string, text: string}} Letter */
/** @typedef {"invitation" | "reminder" | "trustee"} Kind */

// Some mail programs cut a longer draft without a warning.
const DRAFT_CHARS_MAX = 2000;
const PLACEHOLDER = /\{(\w+)\}/g;
const UNFILLED = { name: "{name}", title: "{title}", end: "{end}", link: "{link}" };
export const PLACEHOLDERS = Object.values(UNFILLED).join(", ");

/**
 * @param {import("../lib/texts.js").Language} written
 * @returns {Record<Kind, Letter>}
 */
export const usualLetters = written => ({
  invitation: {
    subject: written.t("Invitation to vote: {title}", UNFILLED),
    text: written.t(
      "Hello {name},\n\nYou are invited to vote in “{title}”, until {end}. This is your personal link:\n\n{link}\n\nAnyone who has this link can vote in your place, so do not forward this message.",
      UNFILLED,
    ),
  },
  reminder: {
    subject: written.t("Reminder to vote: {title}", UNFILLED),
    text: written.t(
      "Hello {name},\n\nYou have not voted in “{title}” yet. Voting ends on {end}. This is your personal link:\n\n{link}\n\nAnyone who has this link can vote in your place, so do not forward this message.",
      UNFILLED,
    ),
  },
  trustee: {
    subject: written.t("Your link as a trustee: {title}", UNFILLED),
    text: written.t(
      "Hello {name},\n\nYou are a trustee of “{title}”. Open this link for the key ceremony, and again when voting has ended:\n\n{link}\n\nDo not forward this message.",
      UNFILLED,
    ),
  },
});

/**
 * Throw if a letter would not deliver its link.
 * @param {Letter} letter
 */
export function checkLetter({ subject, text }) {
  const unknown = [...`${subject} ${text}`.matchAll(PLACEHOLDER)].find(([, name]) => !Object.hasOwn(UNFILLED, name));
  if (unknown)
    throw new Error(
      t("{placeholder} is unknown; accepted: {known}.", { placeholder: unknown[0], known: PLACEHOLDERS }),
    );
  if (!subject.trim()) throw new Error(t("Enter a subject."));
  if (!text.includes(UNFILLED.link) || subject.includes(UNFILLED.link)) {
    throw new Error(t("{link} must be in the text, and not in the subject.", UNFILLED));
  }
}

/**
 * Return the address that opens a draft. Throws if the letter is unfit or too long.
 * @param {Letter} letter
 * @param {string} email empty if the sender enters it
 * @param {Record<string, string>} values
 */
export function draftOf(letter, email, values) {
  checkLetter(letter);
  const [subject, body] = [letter.subject, letter.text].map(text => {
    const filled = text.replace(PLACEHOLDER, (_, name) => values[name].replace(/[\s\p{Cc}]+/gu, " "));
    return encodeURIComponent(filled.replace(/\r?\n/g, "\r\n"));
  });
  const draft = `mailto:${encodeURIComponent(email).replace("%40", "@")}?subject=${subject}&body=${body}`;
  if (draft.length > DRAFT_CHARS_MAX) {
    throw new Error(t("This text is too long for a draft. Shorten it, or save it for the command."));
  }
  return draft;
}
