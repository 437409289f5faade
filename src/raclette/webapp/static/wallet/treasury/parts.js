// What the treasury's screens share.
import { shortAddress } from "../../lib/bytes.js";
import { h } from "../../lib/dom.js";
import { icon, identicon } from "../../lib/icons.js";
import { coins } from "../../lib/local-amounts.js";
import { language, t } from "../../lib/texts.js";
import { prepareOwn, review } from "../sending.js";
import { session } from "../session.js";

/** @import {Sheet, Treasury} from "./actions.js" */

export const DAY_S = 86_400;
const UNITS = Object.entries({ day: DAY_S, hour: 3600, minute: 60 });

/** @param {string} role */
export const hasRole = role => session.maySend && [role, "admin"].some(one => session.member?.roles.includes(one));
/** @param {{name: string | null, address: string}} account */
export const nameOf = ({ name, address }) => name ?? shortAddress(address);
/** @param {string | bigint} wei */
export const money = wei => coins(BigInt(wei));
/** @param {{name: string | null, address: string}} account */
export const portrait = account => h(".stack.tight.centre.large", identicon(account.address), h("h3", nameOf(account)));

/** @param {number} seconds */
export function duration(seconds) {
  const [unit, length] = UNITS.find(([, size]) => seconds % size === 0) ?? ["second", 1];
  return (seconds / length).toLocaleString(language.locale, { style: "unit", unit, unitDisplay: "long" });
}

/**
 * Return what a member must know before joining.
 * @param {Treasury} treasury
 */
export function terms({ recoverySeconds, ceiling }) {
  const recovery = recoverySeconds
    ? t(
        "If you lose your phone, an administrator can move your money and name to a new one. That could also be done against your will: you then have {time} to refuse, and only this page warns you.",
        { time: duration(recoverySeconds) },
      )
    : t("If you lose your phone, only your backup opens the account. Administrators cannot move your money.");
  const points = {
    info: t("Names, balances and payments are public. Messages are encrypted."),
    people: t("One administrator alone can suspend members, and issue money up to a total of {amount}.", {
      amount: money(ceiling),
    }),
    shield: recovery,
  };
  return h(
    "ul.terms",
    Object.entries(points).map(([picture, text]) => h("li", icon(picture), text)),
  );
}

/**
 * Sign a transaction, and show it with `effect` as the sentence on what it does. Throws if it cannot be sent.
 * @param {Sheet} opened
 * @param {{to: string, value?: bigint, data?: Uint8Array}} transaction
 * @param {{label: string, effect: string, top?: Node, details?: any[], warnings?: any, doubts?: string[][], check?: () => void, next?: Node}} parts
 */
export async function preview(
  opened,
  transaction,
  { label, effect, top, details = [], warnings, doubts, check, next },
) {
  review(opened, await prepareOwn(transaction), {
    title: t("Preview"),
    label,
    top: [top, h("p", effect)],
    details,
    warnings,
    doubts,
    check,
    done: () => [t("Recorded on the chain"), h("p", label), next],
  });
}
