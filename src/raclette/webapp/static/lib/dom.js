// DOM building. Strings always become text nodes, and the content security policy forbids `innerHTML`.
//
// Private text is excluded from the browser's translator: codes, `bdi`, text areas, mail addresses, and `privately`.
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
  const span = h("span", { translate: "no" });
  span.append(text.replace(MARKS, ""));
  return span;
}

/** @param {any} child */
function withPartsExcluded(child) {
  if (!hasPrivatePart(child)) return child;
  const sentence = h("span");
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
 * @param {any[]} children
 */
function protect(element, children) {
  const holdsOnlyText = ["option", "textarea"].includes(element.localName);
  const whole = [element.getAttribute("title"), element.getAttribute("aria-label"), ...(holdsOnlyText ? children : [])];
  const isPrivate = PRIVATE_TAGS.includes(element.localName) || whole.some(hasPrivatePart);
  if (isPrivate && !element.hasAttribute("translate")) element.setAttribute("translate", "no");
  return holdsOnlyText ? children : children.map(withPartsExcluded);
}

/** @type {(element: Element, attributes: Record<string, any>, children: any[]) => any} */
function build(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else if (value !== false && value !== null && value !== undefined)
      element.setAttribute(name, value === true ? "" : value);
  }
  element.append(...protect(element, present(children)));
  return element;
}

/** @param {any[]} children */
const present = children => children.flat(Infinity).filter(child => child || child === 0);
/** @param {any} value */
const isAttributes = value => value?.constructor === Object;

/**
 * Build an element: h("button.primary", {onclick}, "Pay"). Attributes are optional; empty children are left out.
 * @type {(selector: string, ...rest: any[]) => any}
 */
export function h(selector, ...rest) {
  const [tag, ...classes] = selector.split(".");
  const element = document.createElement(tag || "div");
  if (classes.length) element.className = classes.filter(Boolean).join(" ");
  return build(element, isAttributes(rest[0]) ? rest.shift() : {}, rest);
}

/** @type {(tag: string, attributes: object, ...children: any[]) => any} */
export const svg = (tag, attributes, ...children) =>
  build(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);

/**
 * Replace an element's children, unless they look the same; then the old ones stay, with their listeners.
 * The focus returns to the element with the same `data-key`.
 * @type {(element: any, ...children: any[]) => void}
 */
export function fill(element, ...children) {
  const fresh = h("div", children);
  const old = [...element.childNodes];
  if (old.length === fresh.childNodes.length && old.every((node, i) => node.isEqualNode(fresh.childNodes[i]))) return;
  const key = element.contains(document.activeElement) && document.activeElement?.getAttribute("data-key");
  element.replaceChildren(...fresh.childNodes);
  if (key) element.querySelector(`[data-key="${CSS.escape(key)}"]`)?.focus({ preventScroll: true });
}

/**
 * Offer a text as a file to save.
 * @type {(name: string, text: any, type?: string) => void}
 */
export function download(name, text, type = "application/json") {
  const href = URL.createObjectURL(new Blob([text], { type }));
  h("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

/** @type {any} */
let policy;

/**
 * Start a module worker from this server. Workers have no import map: import libraries by their paths.
 * @param {URL | string} url
 */
export function startWorker(url) {
  /** @param {string} text */
  const createScriptURL = text => {
    if (new URL(text, location.href).origin !== location.origin)
      throw new Error(`not a script of this server: ${text}`);
    return text;
  };
  policy ??= /** @type {any} */ (globalThis).trustedTypes?.createPolicy("worker", { createScriptURL }) ?? {
    createScriptURL,
  };
  return new Worker(policy.createScriptURL(String(url)), { type: "module" });
}

/** @param {Element} control */
const labelOf = control => control.getAttribute("aria-label") ?? control.textContent;

/**
 * Ignore the second half of a double click, which lands on whatever the first has put under the pointer. It counts only
 * on a button that steps or pages: one with the same label that submits nothing.
 */
export function guardDoubleClicks() {
  /** @type {string | null} */
  let firstLabel = null;
  /** @param {MouseEvent} event */
  const guard = event => {
    const control = /** @type {Element} */ (event.target).closest?.("button, a[href]");
    if (event.detail <= 1) {
      firstLabel = control ? labelOf(control) : null;
    } else if (
      control &&
      (labelOf(control) !== firstLabel || control.matches("form [type=submit], form button:not([type])"))
    ) {
      event.preventDefault();
      event.stopImmediatePropagation();
    }
  };
  document.addEventListener("click", guard, { capture: true });
}
