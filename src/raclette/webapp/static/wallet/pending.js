// The member's decisions about a transaction that is in no block yet: to cancel it, or to send it after all.
import { banner, toast } from "../lib/components.js";
import { h } from "../lib/dom.js";
import { cancel, sendAgain, unsettled } from "../lib/outbox.js";
import { dateTime, t } from "../lib/texts.js";
import { notify, refresh, session, titleOf } from "./session.js";

/** @import {Outgoing} from "../lib/outbox.js" */

/** @param {string} title */
const cancelling = title =>
  t(
    "{title} is being cancelled. It may have reached the node, so it can still go through: wait before you pay in another way. On a chain with fees, cancelling costs one.",
    { title },
  );

/**
 * @param {string} label
 * @param {Outgoing} record
 * @param {() => unknown} action
 */
function button(label, record, action) {
  const onclick = async () => {
    try {
      await action();
    } catch (error) {
      notify(/** @type {Error} */ (error).message);
    }
    session.onChange();
    refresh();
  };
  return h("button.link", { onclick, "data-key": `${label} ${record.hash}` }, label);
}

/**
 * @param {Outgoing} record
 * @param {() => void} [after]
 */
export const cancelButton = (record, after) =>
  button(t("Cancel"), record, () => {
    after?.();
    if (cancel(record) === "cancelled") toast(t("Cancelled. Nothing was sent."));
  });

/** Return a banner for each transaction that does not advance by itself. */
export function pendingBanners() {
  return unsettled(session.key.address).map(record => {
    if (record.state === "cancelling") return banner("warn", cancelling(titleOf(record)));
    if (record.state === "held") {
      const date = record.consent && dateTime(record.consent.device, { dateStyle: "medium" });
      const choices = h(
        ".stack.tight",
        button(t("Send now"), record, () => sendAgain(record)),
        cancelButton(record),
      );
      return banner(
        "warn",
        date
          ? t("{title} did not reach the chain on {date}. Do you still want to send it?", {
              title: titleOf(record),
              date,
            })
          : t("{title} did not reach the chain. Do you still want to send it?", { title: titleOf(record) }),
        choices,
      );
    }
    const isStuck = record.state === "waiting" && session.outage;
    return (
      isStuck && banner("info", t("{title} waits for a connection.", { title: titleOf(record) }), cancelButton(record))
    );
  });
}
