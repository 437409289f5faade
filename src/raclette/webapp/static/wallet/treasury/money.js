// The treasurer's sheets that issue and withdraw money.
import { RESERVE } from "../../lib/actions.js";
import { form, sheet } from "../../lib/components.js";
import { h } from "../../lib/dom.js";
import { t } from "../../lib/texts.js";
import { amountField } from "../amount-field.js";
import { recentItems } from "../sending.js";
import { refresh, session } from "../session.js";
import { action } from "./actions.js";
import { money, preview } from "./parts.js";

/** @import {Sheet} from "./actions.js" */

/** @param {bigint} change */
const circulationAfter = change => [t("Circulation after"), money(BigInt(session.chain.treasury.circulation) + change)];

/**
 * Return the doubts of a preview. After a reload, a treasurer may not know that the first attempt went through.
 * @param {string} kind
 * @param {bigint} change of the treasurer's balance
 */
function doubtsAbout(kind, change) {
  const isRepeat = recentItems().some(item => item.kind === kind && item.amount === change);
  return isRepeat ? [[t("You have just done this with the same amount."), t("Do it a second time")]] : [];
}

/**
 * Throw unless the reserve holds the amount.
 * @param {bigint} value
 */
export function checkReserve(value) {
  const { reserve } = session.chain.treasury;
  if (value <= BigInt(reserve)) return;
  throw new Error(
    t("This needs {cost}, but the reserve holds only {reserve}.", { cost: money(value), reserve: money(reserve) }),
  );
}

/**
 * @param {string} title
 * @param {string} hint
 * @param {(opened: Sheet, value: bigint) => Promise<void>} next
 */
function askAmount(title, hint, next) {
  const amount = amountField({ autofocus: true, hint });
  const submit = async () => {
    const value = amount.read();
    if (!value) throw new Error(t("Enter an amount above 0."));
    await refresh();
    await next(opened, value);
  };
  const opened = sheet(title, form(t("Preview"), submit, amount.elements));
}

export function openIssue() {
  const hint = t("The reserve holds {amount}", { amount: money(session.chain.treasury.reserve) });
  askAmount(t("Issue money"), hint, (opened, value) => {
    checkReserve(value);
    return preview(opened, action("issue", value), {
      label: t("Issue {amount}", { amount: money(value) }),
      top: h("p.sum.centre", money(value)),
      effect: t("This moves money from the reserve to your account. Every member can see it."),
      details: [circulationAfter(value), [t("Balance after"), money((session.balance ?? 0n) + value)]],
      doubts: doubtsAbout("issue", value),
    });
  });
}

export function openWithdrawal() {
  const hint = t("You have {amount}", { amount: money(session.balance ?? 0n) });
  askAmount(t("Withdraw money"), hint, (opened, value) => {
    const payment = { to: RESERVE, value };
    return preview(opened, payment, {
      label: t("Withdraw {amount}", { amount: money(value) }),
      top: h("p.sum.centre", money(value)),
      effect: t("This moves money from your account back to the reserve. Every member can see it."),
      details: [circulationAfter(-value)],
      doubts: doubtsAbout("withdrawal", -value),
    });
  });
}
