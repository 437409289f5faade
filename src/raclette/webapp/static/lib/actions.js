// Receiver and data of the transactions that register a name, vote and stamp a file.
import { sha256 } from "@noble/hashes/sha2.js";
import { concat, reservedAddress, rlp, utf8 } from "./bytes.js";
import { t } from "./texts.js";

export const DIRECTORY = reservedAddress("directory"), POLL = reservedAddress("poll");
export const NOTARY = reservedAddress("notary"), ENTRIES = reservedAddress("entries");
export const RESERVE = reservedAddress("reserve"), PERMISSIONS = reservedAddress("permissions");
export const NAME_RULE = t("A name is 1 to 32 of a-z, 0-9 and -, beginning with a letter or digit.");
export const isName = text => /^[a-z0-9][a-z0-9-]{0,31}$/.test(text);

export const registration = (key, name) => ({ to: DIRECTORY, data: concat(key.publicKey, utf8(name)) });
export const vote = (election, choice) => ({ to: POLL, data: rlp([3, utf8(election), choice]) });
export const stamp = hash => ({ to: NOTARY, data: hash });

/** Return the SHA-256 of a file, which is read in parts. `onProgress` gets the share that is done. */
export async function hashFile(file, onProgress) {
  const hash = sha256.create(), step = 2 ** 20;
  for (let start = 0; start < file.size; start += step) {
    hash.update(new Uint8Array(await file.slice(start, start + step).arrayBuffer()));
    onProgress?.(start / file.size);
  }
  return hash.digest();
}
