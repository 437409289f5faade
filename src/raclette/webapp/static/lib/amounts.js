// Amounts of coins as text and as BigInt wei, like `primitives/amounts.py` without units.
import { t } from "./texts.js";

const DECIMALS = 18;
export const COIN = 10n ** 18n;

/** Parse "2.5" into wei. Throws for any text that could mean two amounts, or none. */
export function parseAmount(text) {
  const typed = text.trim(), [, whole, part = ""] = /^\+?([0-9]*)(?:\.([0-9]*))?$/.exec(typed) ?? [];
  if (/[0-9][,'’_\s]|,[0-9]/.test(typed)) {
    throw new Error(t("Write decimals after a point, as in 1.5, and thousands together, as in 1500."));
  }
  if (!whole && !part) throw new Error(t("Enter an amount in digits, such as {example}.", { example: "1.5" }));
  if (part.length > DECIMALS) throw new Error(t("An amount has at most {max} decimals; this one has {count}.", { max: DECIMALS, count: part.length }));
  const wei = whole.length > 60 ? 2n ** 256n : BigInt(whole + part.padEnd(DECIMALS, "0"));
  if (wei >= 2n ** 256n) throw new Error(t("This amount is larger than any balance."));
  return wei;
}

/** Format wei as coins, exactly. */
export function formatAmount(wei) {
  const decimals = (wei % COIN).toString().padStart(DECIMALS, "0").replace(/0+$/, "");
  return decimals ? `${wei / COIN}.${decimals}` : `${wei / COIN}`;
}
