// What the open account must know of its membership: that it has none, is suspended, or is being recovered.
import { toHex } from "../../lib/bytes.js";
import { banner, shareable, sheet } from "../../lib/components.js";
import { h } from "../../lib/dom.js";
import { identicon } from "../../lib/icons.js";
import { query } from "../../lib/rpc.js";
import { dateTime, t } from "../../lib/texts.js";
import { isBackedUp } from "../accounts.js";
import { evictionBanner } from "../eviction.js";
import { labelOf, notify, session } from "../session.js";
import { action } from "./actions.js";
import { money, nameOf, portrait, preview, terms } from "./parts.js";

/** @import {Member, Recovery, Sheet} from "./actions.js" */

const UNREADABLE = t("Your earlier messages stay unreadable: only the old key opens them.");

/**
 * Return a banner's button, which opens a sheet for `show` to fill.
 * @param {string} label
 * @param {(opened: Sheet) => Promise<void>} show
 */
function button(label, show) {
  const onclick = () => {
    const opened = sheet(label);
    show(opened).catch(error => {
      opened.close();
      notify(error.message);
    });
  };
  return h("button.link", { onclick, "data-key": label }, label);
}

/** @param {Sheet} opened */
async function showCode(opened) {
  const { qrCode } = await import("../../lib/qr.js");
  const { address } = session.key;
  const link = `${location.origin}/#/treasury/${address}`;
  opened.show(
    t("Show this to an administrator"),
    h(
      ".stack.centre",
      qrCode(link, t("QR code of this account")),
      h(".spread", identicon(address), h("code", address)),
    ),
    terms(session.chain.treasury),
    shareable(link),
  );
}

/** @param {Sheet} opened */
const refuse = opened =>
  preview(opened, action("refuse"), {
    label: t("Refuse the recovery"),
    effect: t("Your money and name stay with this key. If you did not ask for a recovery, tell the other members."),
  });

/**
 * @param {Sheet} opened
 * @param {string} address
 */
async function claim(opened, address) {
  const old = await query("member", address);
  await preview(opened, action("claim", address, toHex(session.key.publicKey)), {
    label: t("Take over the account"),
    top: portrait(old),
    effect: t("Money and name move to this phone, and the old key stops working. Your activity begins anew."),
    details: [[t("Balance"), money(old.balance)]],
    warnings: banner("info", UNREADABLE),
  });
}

/** @param {Recovery | null} recovery */
function newcomerBanner(recovery) {
  const code = button(t("Show code"), showCode);
  if (!recovery) {
    const advice = session.chain.treasury.recoverySeconds
      ? t("This account is not a member yet. To join, or after losing a phone, show its code to an administrator.")
      : t("This account is not a member yet. To join, show its code to an administrator.");
    return banner("warn", advice, code);
  }
  const name = nameOf({ name: recovery.name, address: recovery.old });
  if (!recovery.open)
    return banner("bad", t("The recovery of {name} was refused or cancelled. Ask an administrator.", { name }), code);
  if (recovery.obstacle === "has-a-role")
    return banner("warn", t("Before the recovery, an administrator must revoke the roles of {name}.", { name }));
  if (recovery.obstacle)
    return banner("warn", t("An administrator must propose the recovery of {name} again.", { name }), code);
  if (session.chain.time < recovery.due) {
    const time = dateTime(recovery.due);
    const advice = t("You can take over {name} from {time}. Back up this new account meanwhile.", { name, time });
    return [banner("info", [advice, " ", UNREADABLE]), !isBackedUp(session.key.address) && evictionBanner()];
  }
  const take = button(t("Take over"), opened => claim(opened, recovery.old));
  return banner("good", t("The waiting time for {name} has ended.", { name }), take);
}

/** @param {Member} member */
export function standingBanners({ status, recovery, successor }) {
  if (status === "new") return newcomerBanner(recovery);
  const warning =
    recovery &&
    t(
      "The administrator {name} has proposed to move your money and name to another key. From {time}, it can take them.",
      {
        name: labelOf(recovery.proposer),
        time: dateTime(recovery.due),
      },
    );
  return [
    warning && banner("bad", h("b", warning), button(t("Refuse"), refuse)),
    status === "suspended" &&
      banner("warn", t("This account is suspended: it cannot pay or be paid. Ask an administrator.")),
    successor &&
      banner("bad", t("This key no longer works. Its money and name have moved to {address}.", { address: successor })),
  ];
}
