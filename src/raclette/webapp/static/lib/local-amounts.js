// Amounts as a member types and reads them. `locale` defaults to the browser's; links use `amounts.js` instead.
import { COIN, formatAmount, parseAmount } from "./amounts.js";
import { t } from "./texts.js";

const TEXT_MAX = 120;
const SHORT_STEP = 10n ** 14n;
// Zeros fill no more places: "1.000" reads as a thousand, and 18 do not fit a phone.
const PRICE_DECIMALS = 2;
// Digits in groups of three, or of two before the last as in India, with one kind of separator.
const GROUPED = /^[1-9]\d{0,2}([., '])\d{3}(?:\1\d{3})*$|^[1-9]\d?(?:,\d\d)+,\d{3}$/;

/** @type {{symbol: string, decimals: number} | null} The chain's own money; null for coins. */
export let currency = null;

/** @param {typeof currency | undefined} chosen */
export function useCurrency(chosen) {
  currency = chosen ?? null;
}

/**
 * Return the amount. Throws if it is finer than the currency.
 * @param {bigint} wei
 */
export function payable(wei) {
  const count = (formatAmount(wei).split(".")[1] ?? "").length;
  if (!currency || count <= currency.decimals) return wei;
  throw new Error(t("An amount has at most {max} decimals; this one has {count}.", { max: currency.decimals, count }));
}

/** @type {Map<string | undefined, Intl.NumberFormat>} */
const formats = new Map();

/** @param {string} [locale] */
function formatOf(locale) {
  const format = formats.get(locale) ?? new Intl.NumberFormat(locale, { numberingSystem: "latn", useGrouping: "min2" });
  formats.set(locale, format);
  return format;
}

/** @param {string} [locale] */
export const decimalMark = locale => (formatOf(locale).format(0.5).includes(",") ? "," : ".");

/**
 * Replace the locale's own digits and marks, which a phone's keypad offers, with those of ASCII.
 * @param {string} text
 * @param {string} [locale]
 */
function inAscii(text, locale) {
  const digits = Array.from({ length: 10 }, (_, digit) => digit.toLocaleString(locale));
  return [...text.trim()]
    .map(letter => (digits.includes(letter) ? digits.indexOf(letter) : letter))
    .join("")
    .replace(/^\+/, "")
    .replace(/\s/g, " ")
    .replace(/[’\u066c]/g, "'")
    .replace(/\u066b/g, ".");
}

/**
 * Return every amount in wei that a text can mean, smallest first: two for "1.000". Throws if there is none.
 * Both decimal marks count in every locale, since a phone's setting need not be its owner's habit.
 * @param {string} text
 * @param {string} [locale]
 * @returns {bigint[]}
 */
export function readAmounts(text, locale) {
  const typed = text.length > TEXT_MAX ? "" : inAscii(text, locale);
  const readings = [".", ","].flatMap(mark => {
    const [whole, part = "", ...more] = typed.split(mark);
    const isNumber = (/^\d*$/.test(whole) || GROUPED.test(whole)) && /^\d*$/.test(part) && !more.length;
    return isNumber && (whole || part) ? [parseAmount(`${whole.replace(/\D/g, "")}.${part}`)] : [];
  });
  if (!readings.length)
    throw new Error(t("Enter an amount in digits, such as {example}.", { example: `2${decimalMark(locale)}50` }));
  return [...new Set(readings)].sort((a, b) => (a < b ? -1 : 1));
}

/**
 * Format wei as coins, exactly.
 * @param {bigint} wei
 * @param {string} [locale]
 * @param {number} [decimals] the fewest that are written
 */
export function showAmount(wei, locale, decimals = Math.min(currency?.decimals ?? 0, PRICE_DECIMALS)) {
  const part = (formatAmount(wei).split(".")[1] ?? "").padEnd(decimals, "0");
  return formatOf(locale).format(wei / COIN) + (part ? decimalMark(locale) + part : "");
}

/**
 * Format wei as a price: 2.50 rather than 2.5.
 * @param {bigint} wei
 */
export const showPrice = wei =>
  !currency && wei % COIN ? showAmount(wei, undefined, PRICE_DECIMALS) : showAmount(wei);

/**
 * Format wei as coins, rounded down to four decimals. A currency keeps all of its own.
 * @param {bigint} wei
 * @param {string} [locale]
 */
export function shortAmount(wei, locale) {
  const shown = currency ? wei : wei - (wei % SHORT_STEP);
  return wei && !shown ? `<${showAmount(SHORT_STEP, locale)}` : showAmount(shown, locale);
}

/**
 * Return a text for a field, in which `readAmounts` finds only this amount.
 * @param {bigint} wei
 * @param {string} [locale]
 */
export function editableAmount(wei, locale) {
  const text = formatAmount(wei).replace(".", decimalMark(locale));
  const isShortPrice = /[.,]\d$/.test(text) && (currency?.decimals ?? 0) >= PRICE_DECIMALS;
  return isShortPrice || readAmounts(text, locale).length > 1 ? `${text}0` : text;
}

/**
 * Return the number that selects an amount's plural form.
 * @param {bigint} wei
 */
export const pluralCount = wei => Number(formatAmount(wei < 0n ? -wei : wei));

/**
 * @param {bigint} wei
 * @param {string} amount how the number is written
 */
export const coins = (wei, amount = showAmount(wei)) =>
  currency
    ? `${amount}\u00a0${currency.symbol}`
    : t("{amount} coin|{amount} coins", { amount, count: pluralCount(wei) });
