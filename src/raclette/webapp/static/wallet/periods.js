// A period of whole days in the browser's time zone, and its fields in a form.
import { field } from "../lib/components.js";
import { t } from "../lib/texts.js";
import { zone } from "./local-time.js";

/** @typedef {{first: string, last: string, zone: string, start: number, end: number}} Period Seconds until before `end`. */

const YEARS = { min: 1971, max: 9999 };

/**
 * Return the time at which a day begins, or the day so many days `later`. Throws for an empty day or a mistyped year.
 * @param {string} label
 * @param {string} day
 */
function midnight(label, day, later = 0) {
  const [year, month, date] = day.split("-").map(Number);
  if (!(year >= YEARS.min && year <= YEARS.max))
    throw new Error(t("“{label}” needs a date in the years {min} to {max}.", { label, ...YEARS }));
  return new Date(year, month - 1, date + later).getTime() / 1000;
}

/**
 * Read the values of `periodFields`. Without them, return the period that has no limits.
 * @param {Record<string, string>} [values]
 * @returns {Period}
 */
export function periodOf(values) {
  if (!values) return { first: "", last: "", zone: zone(), start: 0, end: Number.MAX_SAFE_INTEGER };
  const { first, last } = values;
  const start = midnight(t("First day"), first);
  const end = midnight(t("Last day"), last, 1);
  if (end <= start) throw new Error(t("The last day lies before the first."));
  return { first, last, zone: zone(), start, end };
}

export function periodFields() {
  const year = new Date().getFullYear();
  const hint = t("Both days are included. Time zone: {zone}.", { zone: zone() });
  return [
    field(t("First day"), { name: "first", type: "date", value: `${year}-01-01` }),
    field(t("Last day"), { name: "last", type: "date", value: `${year}-12-31` }, hint),
  ];
}

/** @type {(name: string, period: Period) => string} */
export const fileName = (name, { first, last }) => `${["raclette", name, first, last].filter(Boolean).join("-")}.csv`;
