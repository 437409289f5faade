// The pages' texts in the reader's language. An English sentence is the key in `texts/LANGUAGE.json`, and the fallback.
//
// "{name}" is a placeholder. "{count} voter|{count} voters" has the singular and the plural; its translation has a form
// for each category of `Intl.PluralRules`. Keys must be literal strings, so that a test finds them.

/** @typedef {Record<string, string | Partial<Record<Intl.LDMLPluralRule, string>>>} Catalogue */
/** @typedef {Record<string, any>} Values */

export const ENGLISH = "en";

/** The texts and formats of one language. */
export class Language {
  /**
   * @param {string} code
   * @param {Catalogue} catalogue
   */
  constructor(code, catalogue) {
    this.code = code;
    this.catalogue = catalogue;
    // The default of three decimals would make 0.9999 coins a singular.
    this.plurals = new Intl.PluralRules(code, { maximumFractionDigits: 18 });
    this.numbers = new Intl.NumberFormat(code);
    // English has the day before the month, and no comma before "and".
    this.locale = code === ENGLISH ? "en-GB" : code;
  }

  /**
   * Return a text's parts for `h`. Values may be elements, and are never searched for placeholders.
   * @param {string} key
   * @param {Values} values
   */
  rich(key, values = {}) {
    const [one, other] = key.split("|");
    const forms = this.catalogue[key] ?? (other ? { one, other } : key);
    const text = typeof forms === "string" ? forms : (forms[this.plurals.select(values.count)] ?? forms.other ?? other);
    const shown = other ? { ...values, count: this.numbers.format(values.count) } : values;
    return text.split(/\{(\w+)\}/).map((part, place) => (place % 2 ? shown[part] : part));
  }

  /**
   * @param {string} key
   * @param {Values} [values]
   */
  t(key, values) {
    return this.rich(key, values).join("");
  }
}

/** The page's language. `start.js` sets it before it loads the views, whose constants hold texts. */
export let language = new Language(ENGLISH, {});

/** @param {Language} chosen */
export function setLanguage(chosen) {
  language = chosen;
  document.documentElement.lang = chosen.code;
}

/** @type {(key: string, values?: Values) => string} */
export const t = (key, values) => language.t(key, values);
/** @type {(key: string, values: Values) => any[]} */
export const rich = (key, values) => language.rich(key, values);
/**
 * Format a count. Amounts of money follow the browser's region instead: see `local-amounts.js`.
 * @param {number} value
 */
export const number = value => language.numbers.format(value);
/** @type {(items: string[], type?: Intl.ListFormatType) => string} */
export const listOf = (items, type) => new Intl.ListFormat(language.locale, { type }).format(items);

/**
 * Format a percentage with one decimal, or as many as keep it from a false 0, 50 or 100; "" without a total.
 * `ledgers/poll/results.py` rounds alike.
 * @param {number} count
 * @param {number | null} total
 * @param {string} locale
 */
export function formatShare(count, total, locale = language.code) {
  if (!total) return "";
  for (let decimals = 1; ; decimals++) {
    const scale = 10n ** BigInt(decimals);
    const [part, whole] = [100n * scale * BigInt(count), BigInt(total)];
    const rounded = (2n * part + whole) / (2n * whole);
    if (rounded % (50n * scale) || rounded * whole === part) {
      return `${(Number(rounded) / Number(scale)).toLocaleString(locale, { minimumFractionDigits: decimals })} %`;
    }
  }
}

/**
 * Format a time in the page's language, and as the browser's region does if that has this language.
 * @param {number} seconds
 * @param {Intl.DateTimeFormatOptions} style
 */
export function dateTime(seconds, style = { dateStyle: "medium", timeStyle: "short" }) {
  const { locale } = new Intl.DateTimeFormat().resolvedOptions();
  return new Date(1000 * seconds).toLocaleString(
    locale.split("-")[0] === language.code ? locale : language.locale,
    style,
  );
}
