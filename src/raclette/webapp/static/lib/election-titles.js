// The names of signed acts in elections. The wallet page shares an organiser's outbox, and so needs them too.
import { fromHex } from "./bytes.js";
import { t } from "./texts.js";

// The first bytes in RLP of an empty string, and of the longest list whose length needs no further byte.
const EMPTY_STRING = 0x80;
const SHORT_LIST_MAX = 0xf7;

/** @type {Record<number, (name: string) => string>} By the kinds of `booth/actions.js`. */
const TITLES = {
  16: name => t("The opening of “{name}”", { name }),
  17: name => t("The enrolment of voters in “{name}”", { name }),
  18: name => t("The replacement of a link in “{name}”", { name }),
  19: name => t("The restart of the ceremony of “{name}”", { name }),
  20: name => t("The closing of “{name}”", { name }),
  21: () => t("Your part of the election's key"),
  22: () => t("Your ballot"),
  23: () => t("Your decryption"),
  24: name => t("The result of “{name}”", { name }),
  25: name => t("The removal of a voter from “{name}”", { name }),
  26: name => t("The extension of “{name}”", { name }),
  27: name => t("The cancellation of “{name}”", { name }),
};

/**
 * Name an act as the subject of a sentence.
 * @param {{input: string}} record Its input is a list in RLP that begins with the kind and the election's name.
 */
export function electionTitle({ input }) {
  const data = fromHex(input);
  const fields = data.subarray(1 + Math.max(0, data[0] - SHORT_LIST_MAX));
  const [kind, first] = fields;
  const name = first < EMPTY_STRING ? fields.subarray(1, 2) : fields.subarray(2, 2 + first - EMPTY_STRING);
  return TITLES[kind]?.(new TextDecoder().decode(name)) ?? t("Your vote or election change");
}
