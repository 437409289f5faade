// The member's decisions about a transaction that is in no block yet: to cancel it, or to send it after all.
import { banner, toast } from "../lib/components.js";
import { fill, h } from "../lib/dom.js";
import { cancel, sendAgain, unsettled } from "../lib/outbox.js";
import { pendingBanner } from "../lib/pending.js";
import { t } from "../lib/texts.js";
import { openedLink } from "./links.js";
import { notify, refresh, report, session, titleOf } from "./session.js";

/** @import {Outgoing} from "../lib/outbox.js" */

/** @param {() => unknown} action */
const decision = action => async () => {
  try {
    await action();
  } catch (error) {
    notify(/** @type {Error} */ (error).message);
  }
  session.onChange();
  refresh();
};

/**
 * Return a record with its title and the member's choices.
 * @param {Outgoing} record
 * @param {() => void} [onDecision]
 * @returns {import("../lib/pending.js").Act}
 */
export const actOf = (record, onDecision) => ({
  record,
  title: titleOf(record),
  send: decision(async () => {
    onDecision?.();
    const found = await sendAgain(record);
    if (found.state === "failed") report(found, found.problem);
  }),
  cancel: decision(() => {
    onDecision?.();
    // A sheet may have stayed open beyond the outcome.
    if (!unsettled(record.from).some(one => one.hash === record.hash))
      report(record, t("It can no longer be cancelled. Check your activity."));
    else if (cancel(record) === "cancelled") toast(t("Cancelled. Nothing was sent."));
  }),
});

/** Return a banner for each transaction that is in no block. An open chat shows those on their way as its bubbles. */
export function pendingBanners() {
  const { path, argument } = openedLink();
  /** @param {Outgoing} record */
  const isBubble = ({ to, state }) => path === "chat" && argument === to && state === "waiting" && !session.outage;
  return unsettled(session.key.address)
    .filter(record => ["waiting", "held", "cancelling"].includes(record.state ?? "") && !isBubble(record))
    .map(record => pendingBanner(actOf(record)));
}

/**
 * Return an element that names the accounts' waiting acts, for a screen that does not send them.
 * @param {() => string[]} addresses
 */
export function waitingNotices(addresses, title = titleOf) {
  const element = h(".stack.tight", { role: "status" });
  const draw = () => {
    const waiting = addresses()
      .flatMap(unsettled)
      .filter(record => !record.block);
    element.hidden = !waiting.length;
    fill(
      element,
      waiting.map(record =>
        banner("info", t("{title} is signed, but its outcome is not known yet.", { title: title(record) })),
      ),
    );
  };
  addEventListener("storage", draw);
  draw();
  return element;
}
