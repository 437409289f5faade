// Sheets about the account itself: its name, and the menu of its settings.
import { isName, registration } from "../lib/actions.js";
import { shortAddress } from "../lib/bytes.js";
import { copyable, field, form, row, sheet } from "../lib/components.js";
import { h } from "../lib/dom.js";
import { icon, identicon } from "../lib/icons.js";
import { languageSwitch } from "../lib/languages.js";
import { query } from "../lib/rpc.js";
import { rich, t } from "../lib/texts.js";
import { isBackedUp } from "./accounts.js";
import { openBackup } from "./backup.js";
import { nameAdvice } from "./names.js";
import { openPassphrase, openRemoval } from "./protection.js";
import { openContacts } from "./recipients.js";
import { prepareOwn, review } from "./sending.js";
import { session } from "./session.js";

export const badge = (name, kind = "") => h(`.badge.${kind}`, icon(name));

/** Return the name that was typed. Throws if it is invalid or taken. */
export async function freeName(text) {
  const name = text.trim().replace(/^@/, "").toLowerCase();
  if (!isName(name)) throw new Error(nameAdvice(name));
  if (await query("whois", name)) throw new Error(t("The name “{name}” is taken.", { name }));
  return name;
}

export function openName() {
  const next = async values => {
    const name = await freeName(values.name);
    review(opened, await prepareOwn(registration(session.key, name)), {
      title: t("Preview"),
      label: t("Register name"),
      top: h(".stack.tight.centre.large", identicon(session.key.address), h("p.sum", `@${name}`), h("p.muted", t("A name is public, and cannot be changed."))),
      done: () => [t("Name registered"), h("p", rich("Others can now pay and write to {name}.", { name: h("b", name) }))],
    });
  };
  const opened = sheet(t("Choose a name"), h("p.muted", t("Others use it to pay you and to send you messages.")),
    form(t("Preview"), next, field(t("Name"), { name: "name", autofocus: true, placeholder: "maria" }, t("Letters a-z, digits and hyphens."))));
}

export function openProfile() {
  const { key: { address }, account, chain, name } = session;
  const choice = (picture, title, detail, action) => row({ picture: badge(picture), title, detail, end: icon("next"), onclick: () => {
    opened.close();
    action();
  } });
  const leave = hash => () => {
    history.replaceState(null, "", hash);
    location.reload();
  };
  const opened = sheet(t("Account"),
    h(".stack.tight.centre.large", identicon(address), h("h3", name ? `@${name}` : shortAddress(address))), copyable(address, t("Copy address")),
    h("div",
      choice("shield", t("Save a backup"), isBackedUp(address) ? t("As a file or as words") : t("None has been checked yet"), openBackup),
      isSecureContext && (account.keystore ? choice("lock", t("Change the passphrase"), t("Your key is stored encrypted"), openPassphrase)
        : choice("lock", t("Set a passphrase"), t("Your key is stored unencrypted"), openPassphrase)),
      choice("at", t("Contacts"), t("Show and remove them"), openContacts),
      choice("plus", t("Other accounts"), t("This one stays in the browser"), leave("#/accounts")),
      account.keystore && choice("lock", t("Lock"), t("Ask for the passphrase again"), leave("#/")),
      choice("close", t("Remove this account"), t("From this browser"), openRemoval)),
    languageSwitch(),
    chain && h("small.centre", t("Chain {chainId} · genesis {genesisHash}", { chainId: chain.chainId, genesisHash: shortAddress(chain.genesisHash) })));
}
