// Private text, which a browser's translator would send to its service. `dom.js` applies these rules to all that it
// builds; the documents turn off spell checking.
//
// Private are: codes, members' words in `bdi`, text areas, mail addresses in any sentence, and texts from `privately`.

const PRIVATE_TAGS = ["code", "bdi", "textarea"];
// Noncharacters of Unicode, which are meant for a program's own use.
const START = "\ufdd0";
const END = "\ufdd1";
const MARKS = /[\ufdd0\ufdd1]/g;
const MARKED_TEXT_OR_WORD = /(\ufdd0[^\ufdd0\ufdd1]*\ufdd1|[^\s\ufdd0]+)/;

/**
 * Mark a text as private, for an element's content. It can become a part of a sentence.
 * @param {string} text
 */
export const privately = text => START + text.replace(MARKS, "") + END;

/**
 * @param {unknown} value
 * @returns {value is string}
 */
const hasPrivatePart = value => typeof value === "string" && /\ufdd0|\S@/.test(value);

/** @param {string} text */
function untranslated(text) {
  const span = document.createElement("span");
  span.setAttribute("translate", "no");
  span.append(text.replace(MARKS, ""));
  return span;
}

/** @param {unknown} child */
function withPartsExcluded(child) {
  if (!hasPrivatePart(child)) return child;
  const sentence = document.createElement("span");
  let plain = "";
  for (const part of child.split(MARKED_TEXT_OR_WORD)) {
    if (hasPrivatePart(part)) {
      sentence.append(...[plain, untranslated(part)].filter(Boolean));
      plain = "";
    } else plain += part;
  }
  if (plain) sentence.append(plain);
  return sentence;
}

/**
 * Exclude a new element from translation if it is private, and return its children with their private parts excluded.
 * @param {Element} element
 * @param {unknown[]} children
 */
export function protect(element, children) {
  const holdsOnlyText = ["option", "textarea"].includes(element.localName);
  const whole = [element.getAttribute("title"), element.getAttribute("aria-label"), ...(holdsOnlyText ? children : [])];
  const isPrivate = PRIVATE_TAGS.includes(element.localName) || whole.some(hasPrivatePart);
  if (isPrivate && !element.hasAttribute("translate")) element.setAttribute("translate", "no");
  return holdsOnlyText ? children : children.map(withPartsExcluded);
}
