// The last step of every sheet that sends a transaction: preview, confirmation, progress and outcome.
import { banner, facts, form } from "../lib/components.js";
import { isCurrent } from "../lib/consent.js";
import { h } from "../lib/dom.js";
import { icon } from "../lib/icons.js";
import { coins, showAmount } from "../lib/local-amounts.js";
import { discard, prepare, unsettled } from "../lib/outbox.js";
import { pendingScreen } from "../lib/pending.js";
import { t } from "../lib/texts.js";
import { actOf } from "./pending.js";
import { items, report, session, submit } from "./session.js";

export const NOT_PERMITTED = t("This account lacks the permission to send. Give your address to an administrator of the chain.");
// A transaction like one of the last ten minutes needs a second confirmation. The node's clock counts: a phone's may be wrong.
const REPEAT_S = 600;
export const recentItems = () => items().filter(item => !(session.chain.time - item.time > REPEAT_S));
const feeText = wei => (wei ? t("at most {amount}", { amount: showAmount(wei) }) : t("None"));

/** Sign a transaction of the open account, as `prepare` does. Throws if the account may not send or afford it. */
export async function prepareOwn(transaction) {
  const check = cost => {
    if (cost > session.balance) throw new Error(t("This needs {cost}, with any fee, but you have {balance}.", { cost: coins(cost), balance: coins(session.balance) }));
  };
  if (session.balance === null) throw new Error(t("The wallet has not reached the node yet."));
  if (!session.maySend && !transaction.isInvited) throw new Error(NOT_PERMITTED);
  // Such an account cannot cancel a stored transaction, which must not keep it from refusing a recovery.
  if (!session.maySend) unsettled(session.key.address).forEach(discard);
  check(transaction.value ?? 0n);
  const record = await prepare(session.key, transaction);
  check(BigInt(record.value) + BigInt(record.fee));
  return record;
}

/**
 * Show a prepared record in `sheet`, and send it when the user confirms.
 * Each of `doubts`, [warning, consent], needs a tick.
 * `check(values)` may throw to prevent the sending. `done()` returns the title and the content after success.
 */
export function review(sheet, record, { title, label, top, details = /** @type {any[]} */ ([]), warnings, doubts = /** @type {string[][]} */ ([]), check, done }) {
  const fee = BigInt(record.fee), cost = fee + BigInt(record.to === record.from ? 0 : record.value);
  const left = cost > 0n && showAmount(session.balance - cost);
  const after = left && [t("Balance after"), fee ? t("at least {amount}", { amount: left }) : left];
  const close = text => h("button.primary", { onclick: sheet.close }, text);
  const confirm = async values => {
    if (!isCurrent(record.consent, record.consent.node)) throw new Error(t("This preview is more than five minutes old. Close it, and start again."));
    const open = doubts.find((_, i) => !values[i]);
    if (open) throw new Error(t("Tick “{consent}”, or close this sheet.", { consent: open[1] }));
    check?.(values);
    sheet.show(t("Sending"), pendingScreen(actOf(record, sheet.close)));
    try {
      const found = await submit(record, () => sheet.show(t("Sending"), pendingScreen()));
      if (!found.block) return sheet.close(); // held or cancelled, which a banner shows
      const [heading, content, action] = done();
      sheet.show(heading, h(".stack.centre.outcome", h(".badge.large.good", icon("check")), content), action, close(t("Done")));
    } catch (error) {
      if (!sheet.dialog.open) report(record, error.message);
      sheet.show(t("Not completed"), h(".stack.centre.outcome", h(".badge.large.bad", icon("alert")), h("p", { role: "alert" }, error.message)), close(t("Close")));
    }
  };
  const ticks = doubts.map(([warning, consent], i) => [warning && banner("bad", warning), h("label.choice", h("input", { type: "checkbox", name: i }), consent)]);
  // The focus stays on the heading, so that a repeated Enter of the previous step does not confirm.
  const confirmation = form(label, confirm, top, facts(...details, !session.chain.treasury && [t("Fee"), feeText(fee)], after), warnings, ticks);
  sheet.show(title, confirmation);
}
