// The question before the page sends an action that was confirmed long ago.
import { POLL } from "../lib/actions.js";
import { form, sheet } from "../lib/components.js";
import { h } from "../lib/dom.js";
import { discard, sendAgain, settle } from "../lib/outbox.js";
import { dateTime, t } from "../lib/texts.js";

/**
 * Ask whether to send a held record, and return it with its new state. Closing the sheet discards it.
 * @param {import("../lib/outbox.js").Outgoing} record
 */
export async function askAbout(record) {
  if (record.to !== POLL)
    throw new Error(t("This account has an unsent transaction. Send or cancel it on the wallet page."));
  const time = record.consent && dateTime(record.consent.device);
  const question = time
    ? t("What you confirmed in this browser on {time} did not reach the chain. Do you still want to send it?", { time })
    : t("What you confirmed in this browser earlier did not reach the chain. Do you still want to send it?");
  const isWanted = await new Promise(done => {
    const opened = sheet(
      t("Not sent yet"),
      h("p", question),
      form(t("Send now"), () => opened.dialog.close("send")),
      h("button.link", { onclick: () => opened.close() }, t("Discard")),
    );
    opened.dialog.addEventListener("close", () => done(opened.dialog.returnValue === "send"));
  });
  if (isWanted) return sendAgain(record).catch(() => record);
  // Another tab may have sent it while the sheet was open.
  const found = await settle(record);
  if (found.state !== "held") return found;
  if (discard(record)) throw new Error(t("It was discarded."));
  throw new Error(t("It was discarded. An earlier attempt may still arrive: check this page again later."));
}
