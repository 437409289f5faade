// The globals of one loaded page. Node.js supplies all others, such as `crypto` and `URL`.
import { Document, Element, FormData } from "./dom.mjs";
import { count, figures, noteError } from "./figures.mjs";
import { plan } from "./plan.mjs";

export class Storage {
  getItem(key) {
    return this[key] ?? null;
  }
  setItem(key, value) {
    this[key] = String(value);
  }
  removeItem(key) {
    delete this[key];
  }
}

/** Return the globals of a visitor's page. Its timers and requests stop when `closed` is set. */
export function createWindow(url, visitor) {
  const document = new Document(plan.visit.tree);
  const location = Object.assign(new URL(url), { reload: () => visitor.navigate(location.href) });
  const whileOpen =
    schedule =>
    (callback, ...rest) =>
      schedule((...values) => window.closed || callback(...values), ...rest);
  const window = {
    document,
    location,
    history: {
      pushState() {},
      replaceState(_state, _title, address) {
        location.href = new URL(address ?? location, location);
      },
    },
    navigator: { languages: ["en-US"], language: "en-US", onLine: true, vendor: "Google Inc." },
    localStorage: visitor.localStorage,
    sessionStorage: visitor.sessionStorage,
    isSecureContext: true,
    HTMLScriptElement: { supports: () => true },
    HTMLLinkElement: { [Symbol.hasInstance]: element => element.localName === "link" },
    HTMLElement: Element,
    FormData,
    console: { warn: error => count(figures.warnings, String(error)), error: noteScriptError, log() {} },
    addEventListener: document.addEventListener.bind(document),
    removeEventListener: document.removeEventListener.bind(document),
    scrollTo() {},
    print() {},
    getSelection: () => ({ selectAllChildren() {} }),
    setTimeout: whileOpen(setTimeout),
    setInterval: whileOpen(setInterval),
    fetch(address, options) {
      return window.closed ? new Promise(() => {}) : visitor.connection.fetch(new URL(address, location), options);
    },
  };
  return Object.assign(window, { window, globalThis: window, crypto });
}

/** Count an error, unless it is that of a refused request, which the connection counts. */
export function noteScriptError(error) {
  if (error?.message !== "Failed to fetch") noteError(error);
}
