// The fields for an election's trustees, and their links in the organiser's browser.
import { utf8 } from "../lib/bytes.js";
import { banner, field } from "../lib/components.js";
import { fill, h } from "../lib/dom.js";
import * as storage from "../lib/storage.js";
import { t } from "../lib/texts.js";
import { demand } from "./belenios/group.js";
import { newLink } from "./links.js";
import { labelled, linesOf } from "./parts.js";

const TRUSTEES_MAX = 16, LINE_BYTES_MAX = 64;
/** Return the secret of a trustee's link, if this browser drew it. */
export const secretOf = trustee => storage.load(`trustee-link/${trustee.link}`);
export const forgetLinks = status => status.trustees.forEach(one => storage.remove(`trustee-link/${one.link}`));

export function readNumber(text, what, most) {
  demand(/^\d+$/.test(text.trim()) && text >= 1 && text <= most, t("{what} is \"{text}\"; accepted: a whole number from 1 to {most}.", { what, text, most }));
  return Number(text);
}

/** Return the different lines of a text, as answers or trustees' names. */
export function readLines(text, what, least, most) {
  const lines = linesOf(text);
  demand(lines.length >= least && lines.length <= most, t("There are {count} {what}; accepted: {least} to {most}, one on each line.", { count: lines.length, what, least, most }));
  for (const [i, line] of lines.entries()) {
    demand(utf8(line).length <= LINE_BYTES_MAX, t("{what} is too long: it has {size} bytes; accepted: {most}.", { what: `"${line.slice(0, 80)}"`, size: utf8(line).length, most: LINE_BYTES_MAX }));
    demand(lines.indexOf(line) === i, t('"{line}" is twice among the {what}.', { line, what }));
  }
  return lines;
}

export function committeeFields({ trustees = [], threshold = 2 } = {}) {
  const names = h("textarea", { name: "trustees", rows: 3 }, trustees.map(one => one.name).join("\n")), caution = h(".stack", { role: "status" });
  const oninput = () => {
    const needed = Number(element.querySelector("input").value);
    fill(caution, needed === 1 ? banner("warn", t("Weaker: one trustee alone can read every ballot."))
      : needed === linesOf(names.value).length && banner("warn", t("If one trustee is missing or loses the secret, there is no result.")));
  };
  const element = h(".stack", { oninput }, labelled(t("Names of the trustees"), names, t("One on each line. Three are usual.")),
    field(t("Trustees needed to decrypt"), { name: "threshold", inputmode: "numeric", value: threshold }), caution);
  return element;
}

/** Return {threshold, trustees} from the fields' values, with new links, which are stored first. */
export function readCommittee(values) {
  const names = readLines(values.trustees, t("trustees"), 1, TRUSTEES_MAX), threshold = readNumber(values.threshold, t("The number of trustees needed"), names.length);
  const trustees = names.map(name => {
    const { secret, account } = newLink();
    storage.save(`trustee-link/${account}`, secret);
    return { name, link: account };
  });
  return { threshold, trustees };
}
