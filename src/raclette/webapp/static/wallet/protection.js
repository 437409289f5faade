// How this browser protects the open account: its passphrase, the lock of a hidden tab, and its removal.
import { banner, field, form, percent, sheet, toast } from "../lib/components.js";
import { h } from "../lib/dom.js";
import { decryptKey } from "../lib/keystore.js";
import { coins } from "../lib/local-amounts.js";
import { t } from "../lib/texts.js";
import { isBackedUp, newPassphrase, protect, removeAccount } from "./accounts.js";
import { passphraseFields } from "./entrance.js";
import { forgetHistory } from "./history.js";
import { session } from "./session.js";
import { forgetTables } from "./unfinished-tables.js";

/** @import {Submit} from "../lib/components.js" */

const LOCK_MS = 300_000;

/** @param {() => boolean} hasPassphrase */
export function lockWhenHidden(hasPassphrase) {
  let hiddenAt = Date.now();
  /** @type {number | undefined} */
  let timer;

  function lock() {
    if (!hasPassphrase()) return;
    document.body.replaceChildren(); // a slow reload must not leave the account usable
    location.reload();
  }

  function follow() {
    // A phone stops the timers of a hidden tab, so the clock is compared too.
    if (timer !== undefined && Math.abs(Date.now() - hiddenAt) >= LOCK_MS) lock();
    clearTimeout(timer);
    hiddenAt = Date.now();
    timer = document.hidden ? setTimeout(lock, LOCK_MS) : undefined;
  }

  document.addEventListener("visibilitychange", follow);
  follow();
}

export function openPassphrase() {
  const { keystore } = session.account;
  /** @type {Submit} */
  const save = async (values, progress) => {
    const passphrase = newPassphrase(values);
    if (keystore) await decryptKey(keystore, values.current, percent(progress, t("Unlocking")));
    session.account = await protect(session.key, passphrase, percent(progress, t("Encrypting")));
    opened.close();
    toast(t("The passphrase is set."));
    session.onChange();
  };
  const current = { name: "current", type: "password", autocomplete: "current-password", autofocus: true };
  const opened = sheet(
    keystore ? t("Change the passphrase") : t("Set a passphrase"),
    h("p.muted", t("It encrypts your key in this browser. Backups that you have made stay as they are.")),
    form(t("Save passphrase"), save, keystore && field(t("Current passphrase"), current), passphraseFields(!keystore)),
  );
}

export function openRemoval() {
  const { address } = session.key;
  const consent = t("Delete the key from this browser");
  /** @type {Submit} */
  const remove = async ({ isSure }) => {
    if (!isSure) throw new Error(t("Tick “{consent}”, or close this sheet.", { consent }));
    removeAccount(address);
    await Promise.all([forgetHistory(address), forgetTables(address)]);
    history.replaceState(null, "", "#/accounts");
    location.reload();
  };
  const money = session.balance === null ? t("its money") : coins(session.balance);
  sheet(
    t("Remove this account"),
    h("code", address),
    isBackedUp(address)
      ? banner("warn", t("Only your backup can then open the account, with {money}.", { money }))
      : banner(
          "bad",
          t("This account has no checked backup. Without one, you lose its name and {money} for ever.", { money }),
        ),
    form(t("Remove account"), remove, h("label.choice", h("input", { type: "checkbox", name: "isSure" }), consent)),
  );
}
