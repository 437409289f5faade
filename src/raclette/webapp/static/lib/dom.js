// DOM building. Strings always become text nodes, and the content security policy forbids `innerHTML`.
import { protect } from "./privacy.js";

function build(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else if (value !== false && value != null) element.setAttribute(name, value === true ? "" : value);
  }
  element.append(...protect(element, present(children)));
  return element;
}

const present = children => children.flat(Infinity).filter(child => child || child === 0);
const isAttributes = value => value?.constructor === Object;

/** Build an element: h("button.primary", {onclick}, "Pay"). Attributes are optional; empty children are left out. */
export function h(selector, ...rest) {
  const [tag, ...classes] = selector.split("."), element = document.createElement(tag || "div");
  if (classes.length) element.className = classes.filter(Boolean).join(" ");
  return build(element, isAttributes(rest[0]) ? rest.shift() : {}, rest);
}

export const svg = (tag, attributes, ...children) =>
  build(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);

/**
 * Replace an element's children, unless they look the same; then the old ones stay, with their listeners.
 * The focus returns to the element with the same `data-key`.
 */
export function fill(element, ...children) {
  const fresh = h("div", children), old = [...element.childNodes];
  if (old.length === fresh.childNodes.length && old.every((node, i) => node.isEqualNode(fresh.childNodes[i]))) return;
  const key = element.contains(document.activeElement) && document.activeElement.dataset.key;
  element.replaceChildren(...fresh.childNodes);
  if (key) element.querySelector(`[data-key="${CSS.escape(key)}"]`)?.focus({ preventScroll: true });
}

/** Offer a text as a file to save. */
export function download(name, text, type = "application/json") {
  const href = URL.createObjectURL(new Blob([text], { type }));
  h("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

let policy;

/** Start a module worker from this server. Workers have no import map: import libraries by their paths. */
export function startWorker(url) {
  const createScriptURL = text => {
    if (new URL(text, location).origin !== location.origin) throw new Error(`not a script of this server: ${text}`);
    return text;
  };
  policy ??= globalThis.trustedTypes?.createPolicy("worker", { createScriptURL }) ?? { createScriptURL };
  return new Worker(policy.createScriptURL(String(url)), { type: "module" });
}
