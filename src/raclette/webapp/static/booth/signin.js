// The organiser's key: from an account of the wallet page, a keystore file, or a private key.
import { fromHex, shortAddress } from "../lib/bytes.js";
import { banner, field, form, percent, row } from "../lib/components.js";
import { h } from "../lib/dom.js";
import { icon, identicon } from "../lib/icons.js";
import { decryptKey, readKeystore } from "../lib/keystore.js";
import { rich, t } from "../lib/texts.js";
import { accountKey } from "../lib/transactions.js";
import { accounts, keep, keyFromText } from "../wallet/accounts.js";
import { card, minorForm, show, textButton, title } from "./parts.js";

const passphraseField = () => field(t("Passphrase"), { name: "passphrase", type: "password", autocomplete: "current-password" });
const unlock = (keystore, passphrase, say) => decryptKey(keystore, passphrase, percent(say, t("Unlocking")));

/** Show screens until an account is open, and return its key. With `address`, only that account is accepted. */
export function signIn(address) {
  return new Promise(done => {
    const checked = key => {
      if (address && key.address !== address) throw new Error(t("This is the account {address}; the organiser is {otherAddress}.", { address: key.address, otherAddress: address }));
      return key;
    };
    const open = account => (account.secret ? done(accountKey(fromHex(account.secret))) : show(account.address, () => [title(t("Unlock your account")),
      card(shortAddress(account.address), form(t("Unlock"), async ({ passphrase }, say) => done(await unlock(account.keystore, passphrase, say)), passphraseField())), textButton(t("Back"), choose)]));
    const fromFile = async ({ file, passphrase }, say) => {
      const keystore = await readKeystore(file);
      const key = checked(await unlock(keystore, passphrase, say));
      if (passphrase.trim() && !accounts().some(account => account.address === key.address && account.keystore)) keep(key, keystore);
      done(key);
    };
    const known = accounts().filter(account => !address || account.address === address);
    const choose = () => show("sign in", () => [title(t("Sign in as organiser")),
      h("p.muted", address ? rich("This election belongs to the account {address}.", { address: h("code", address) }) : t("Elections are opened by the accounts of the chain's genesis, or by those with the permission organise."), " ", t("The key stays in this browser.")),
      known.length > 0 && h(".card.list", known.map(account =>
        row({ picture: identicon(account.address), title: shortAddress(account.address), detail: t("In this browser"), end: icon("next"), onclick: () => open(account) }))),
      !isSecureContext ? banner("info", t("Keys cannot be imported without HTTPS. Open this page on the node's own machine, at 127.0.0.1.")) : [
        card(t("With a keystore file"), form(t("Import"), fromFile,
          field(t("Keystore file"), { name: "file", type: "file" }, t("A file from your wallet's folder, usually ~/.raclette/wallet. This browser keeps it encrypted.")), passphraseField())),
        card(t("With a private key"), minorForm(t("Sign in"), async ({ secret }) => done(checked(await keyFromText(secret))),
          field(t("Private key"), { name: "secret", type: "password" }, rich("It is printed by {command}, and is not stored.", { command: h("code", "raclette wallet export NAME") }))))]]);
    choose();
  });
}
