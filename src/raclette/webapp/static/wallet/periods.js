// A period of whole days in the browser's time zone, and its fields in a form.
import { field } from "../lib/components.js";
import { t } from "../lib/texts.js";

/** @typedef {{first: string, last: string, zone: string, start: number, end: number}} Period Seconds until before `end`. */

const zone = () => Intl.DateTimeFormat().resolvedOptions().timeZone;

/** @type {(day: string, later: number) => number} */
function midnight(day, later) {
  const [year, month, date] = day.split("-").map(Number);
  return Math.max(0, new Date(year, month - 1, date + later).getTime() / 1000);
}

/**
 * Read the values of `periodFields`. An empty day leaves that side open.
 * @param {Record<string, string>} values
 * @returns {Period}
 */
export function periodOf({ first = "", last = "" } = {}) {
  const start = first ? midnight(first, 0) : 0;
  const end = last ? midnight(last, 1) : Number.MAX_SAFE_INTEGER;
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

/** @param {number} seconds */
export function localTime(seconds) {
  const offset = 60 * new Date(1000 * seconds).getTimezoneOffset();
  return new Date(1000 * (seconds - offset)).toISOString().slice(0, 19).replace("T", " ");
}
