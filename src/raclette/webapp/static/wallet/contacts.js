// Names of other accounts. The browser remembers each contact's address, so that a change is noticed.
import { NAME_RULE, isName } from "../lib/actions.js";
import { addressOf, checksummed, fromHex, parseAddress } from "../lib/bytes.js";
import { query } from "../lib/rpc.js";
import * as storage from "../lib/storage.js";
import { t } from "../lib/texts.js";
import { accountIn } from "./links.js";

export const contacts = () => storage.keys("contact/").map(key => ({ name: key.slice("contact/".length), address: storage.load(key) }));
export const remember = ({ name, address }) => name && storage.trySave(`contact/${name}`, address);
export const forget = name => storage.remove(`contact/${name}`);

/** Return the address that `name` had earlier, if that was not `address`; else null. */
export function formerAddress(name, address) {
  const known = name && storage.load(`contact/${name}`);
  return known && known !== address ? known : null;
}

/** Return the name that the chain has for an address, or null. */
export async function nameOf(address) {
  const name = (await query("account", address))?.name;
  return typeof name === "string" && isName(name) ? name : null;
}

/**
 * Return {address, name, publicKey, former} for a name, address or link. Name and key are null if it has published none.
 * Throws if the name is unknown, or if the node names a key that is not the address's.
 */
export async function findRecipient(text) {
  const typed = accountIn(text).trim().replace(/^@/, ""), isAddress = /^0x/i.test(typed) && typed.length > 32;
  if (!typed) throw new Error(t("Enter a name or an address."));
  if (!isAddress && !isName(typed.toLowerCase())) throw new Error(NAME_RULE);
  const name = isAddress ? await nameOf(parseAddress(typed)) : typed.toLowerCase();
  const entry = name && await query("whois", name);
  if (!isAddress && !entry) throw new Error(t("No account is called “{name}” on this chain. Check the spelling, or use an address.", { name }));
  const address = checksummed(isAddress ? typed : entry.address);
  return { address, name, publicKey: name && checkedKey(entry?.public_key, address), former: formerAddress(name, address) };
}

function checkedKey(text, address) {
  try {
    if (addressOf(fromHex(text)) === address) return fromHex(text);
  } catch {
    // A malformed key is a false one too.
  }
  throw new Error(t("The node named a false key for this recipient, with which it could read your message. Nothing was sent; tell the operator."));
}
