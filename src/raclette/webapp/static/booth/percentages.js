// Shares of votes and of voters, as `format_share` in `ledgers/poll/results.py` rounds them.
import { language } from "../lib/texts.js";

/**
 * Format a percentage with one decimal, or as many as keep it from a false 0, 50 or 100; "" without a total.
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
