// The languages that a reader can choose. The server lists them in the page, and `start.js` loads the chosen one.
import { h } from "./dom.js";
import * as storage from "./storage.js";
import { ENGLISH, Language, language, t } from "./texts.js";

export const LANGUAGES = [ENGLISH, ...(document.documentElement.dataset.languages?.match(/\S+/g) ?? [])];

/**
 * Fetch this page's part of a language's catalogue. Throws without a connection.
 * @param {string} code
 */
export async function loadLanguage(code) {
  if (code === language.code) return language;
  if (code === ENGLISH) return new Language(code, {});
  const { texts } = document.documentElement.dataset;
  const response = await fetch(new URL(`../texts/${texts}/${code}.json`, import.meta.url));
  return new Language(code, await response.json());
}

/**
 * Return the options of a `select`, each language under its own name.
 * @param {string} selected
 */
export const languageOptions = selected =>
  LANGUAGES.map(code => {
    const name = new Intl.DisplayNames(code, { type: "language" }).of(code) ?? code;
    const attributes = { value: code, lang: code, selected: code === selected };
    return h("option", attributes, name[0].toLocaleUpperCase(code) + name.slice(1));
  });

/** Return the switch, which stores the choice and loads the page again. */
export function languageSwitch() {
  const select = h("select.language.screen", { "aria-label": t("Language") }, languageOptions(language.code));
  select.addEventListener("change", () => {
    storage.trySave("language", select.value);
    location.reload();
  });
  return LANGUAGES.length > 1 && select;
}
