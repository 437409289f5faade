// The accounts in this browser. Each is stored under a new random key, so none is ever overwritten.
import { randomBytes } from "@noble/hashes/utils.js";
import { fromHex, toHex } from "../lib/bytes.js";
import { decryptKey, encryptKey } from "../lib/keystore.js";
import * as storage from "../lib/storage.js";
import { t } from "../lib/texts.js";
import { accountKey } from "../lib/transactions.js";

export const PASSPHRASE_MIN = 10;

const slots = () => storage.keys("account/").map(storage.load).filter(account => account?.address);
const slotsOf = address => slots().filter(account => account.address === address);

/** Return how an account is stored: {slot, address} with `keystore`, or with `secret` as long as any copy is plain. */
export const storedAccount = address => slotsOf(address).find(account => account.secret) ?? slotsOf(address).at(-1);
/** Return the accounts, oldest first. */
export const accounts = () => [...new Set(slots().map(account => account.address))].map(storedAccount);
/** Return whether a plain copy defeats the account's passphrase, as after an import in an older release. */
export const isExposed = address => Boolean(storedAccount(address)?.secret) && slotsOf(address).some(account => account.keystore);

export const chosenAccount = () => accounts().find(account => account.address === storage.load("chosen")) ?? accounts().at(-1);
export const choose = address => storage.trySave("chosen", address);
// Older releases wrote "saved" for a download that may have failed.
export const isBackedUp = address => storage.load(`backup/${address}`) === "checked";
export const markBackedUp = address => storage.trySave(`backup/${address}`, "checked");
export const removeAccount = address => slotsOf(address).forEach(({ slot }) => storage.remove(slot));

/**
 * Store a key as `keystore`, or in plain without one, and return its account. Throws if the browser refuses.
 * The caller has decrypted the keystore. It replaces the copies that were there before, so one always remains.
 */
export function keep(key, keystore) {
  const slot = `account/${Date.now()}-${toHex(randomBytes(8))}`;
  const account = { slot, address: key.address, ...(keystore ? { keystore } : { secret: toHex(key.secret) }) };
  const earlier = slotsOf(key.address);
  if (earlier.length && !keystore) return storedAccount(key.address);
  storage.save(slot, account);
  if (JSON.stringify(storage.load(slot)) !== JSON.stringify(account)) throw new Error(t("This browser has not stored the key. Nothing was changed."));
  earlier.forEach(copy => storage.remove(copy.slot));
  choose(key.address);
  navigator.storage?.persist?.(); // asks the browser not to evict it
  return account;
}

/** Encrypt a key, check that the result opens, and store it as `keep` does. */
export async function protect(key, passphrase, onProgress) {
  const keystore = await encryptKey(key, passphrase, share => onProgress(share / 2));
  await decryptKey(keystore, passphrase, share => onProgress((1 + share) / 2));
  return keep(key, keystore);
}

/** Return a new passphrase from a form's values. Throws if it is short or was not repeated. */
export function newPassphrase({ passphrase, again }) {
  if ([...passphrase].length < PASSPHRASE_MIN) throw new Error(t("Choose a passphrase of at least {min} characters.", { min: PASSPHRASE_MIN }));
  if (passphrase !== again) throw new Error(t("The two passphrases differ."));
  return passphrase;
}

/** Return the key of 64 hexadecimal digits, of backup words or of a recovery phrase. */
export async function keyFromText(text) {
  if (/^(0x)?[0-9a-f]{64}$/i.test(text.trim())) return accountKey(fromHex(text.trim()));
  return (await import("./backup-words.js")).keyFromWords(text);
}
