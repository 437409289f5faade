// Secrets, links and their accounts (SEC-3, SEC-4), like `wallet/secret_elections/links.py`.
import { randomBytes } from "@noble/hashes/utils.js";
import { toNumber } from "../lib/bytes.js";
import { t } from "../lib/texts.js";
import { accountKey } from "../lib/transactions.js";
import { hashOf } from "./belenios/group.js";

const BASE58 = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz", LETTERS = 22;

export function newSecret() {
  const number = toNumber(randomBytes(32));
  return Array.from({ length: LETTERS }, (_, place) => BASE58[number / 58n ** BigInt(place) % 58n]).join("");
}

export const isSecret = text => text.length === LETTERS && [...text].every(letter => BASE58.includes(letter));
/** Format a secret for reading. A credential is hashed in this form. */
export const grouped = secret => secret.replace(/(.{5})(.{6})(.{5})/, "$1-$2-$3-");

/** Return a typed secret without spaces and hyphens. The error does not quote it. */
export function readSecret(text, what) {
  const letters = text.replace(/[\s\u2010-\u2015-]/g, "");
  if (isSecret(letters)) return letters;
  throw new Error(t("{what} is mistyped or incomplete: it has {count} characters. Expected: {length} letters and digits, none of them 0, O, I or l.", { what, count: letters.length, length: LETTERS }));
}

export const linkKey = secret => accountKey(hashOf(`raclette/link|${secret}`));
export const trusteeKey = secret => accountKey(hashOf(`raclette/trustee|${secret}`));
export const linkUrl = (base, name, role, secret, pin) => `${base}/elections/${name}/${role}${pin ? `?pin=${pin}` : ""}#${secret}`;

export function newLink() {
  const secret = newSecret();
  return { secret, account: linkKey(secret).address };
}
