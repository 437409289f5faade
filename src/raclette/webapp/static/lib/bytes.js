// Hexadecimal text, RLP and addresses.
import { secp256k1 } from "./secp256k1.js";
import { keccak_256 } from "@noble/hashes/sha3.js";
import { bytesToHex, concatBytes, hexToBytes, utf8ToBytes } from "@noble/hashes/utils.js";
import { t } from "./texts.js";

export { concatBytes as concat, utf8ToBytes as utf8 };
export const toHex = bytes => "0x" + bytesToHex(bytes);
export const fromHex = text => hexToBytes(text.replace(/^0x/i, ""));
export const toNumber = bytes => BigInt("0x0" + bytesToHex(bytes));
export const quantity = number => "0x" + BigInt(number).toString(16);

/** Return a number in big-endian bytes: `size` of them, or as few as possible. */
export function fromNumber(number, size = 0) {
  const digits = BigInt(number) ? BigInt(number).toString(16) : "";
  return hexToBytes(digits.padStart(Math.max(2 * size, digits.length + (digits.length % 2)), "0"));
}

/** Encode bytes, a non-negative integer, or an array of such items as RLP. */
export function rlp(item) {
  const isList = Array.isArray(item);
  const body = isList ? concatBytes(...item.map(rlp)) : item instanceof Uint8Array ? item : fromNumber(item);
  if (!isList && body.length === 1 && body[0] < 0x80) return body;
  const base = isList ? 0xc0 : 0x80, length = fromNumber(body.length);
  return concatBytes(Uint8Array.from(body.length < 56 ? [base + body.length] : [base + 55 + length.length, ...length]), body);
}

/** Return an address with the capitals of EIP-55. The modules compare addresses in this form. */
export function checksummed(address) {
  const digits = address.slice(2).toLowerCase(), hash = bytesToHex(keccak_256(utf8ToBytes(digits)));
  return "0x" + [...digits].map((digit, i) => (hash[i] >= "8" ? digit.toUpperCase() : digit)).join("");
}

/** Return a typed address in checksummed form. Throws if its length or its capitals are wrong. */
export function parseAddress(text) {
  if (!/^0x[0-9a-f]{40}$/i.test(text)) throw new Error(t("An address is 0x and 40 characters of 0-9 and a-f."));
  const address = checksummed(text), digits = text.slice(2);
  if (/[a-f]/.test(digits) && /[A-F]/.test(digits) && digits !== address.slice(2)) {
    throw new Error(t("This address has a typing error: its capitals do not match its checksum."));
  }
  return address;
}

/** Return the address of a public key of 33 or 65 bytes. Throws if it is not on the curve. */
export function addressOf(publicKey) {
  return checksummed(toHex(keccak_256(secp256k1.Point.fromBytes(publicKey).toBytes(false).slice(1)).slice(12)));
}

/** Return the reserved address that ends in these letters, such as "poll". */
export const reservedAddress = name => checksummed(toHex(fromNumber(toNumber(utf8ToBytes(name)), 20)));
export const shortAddress = address => `${address.slice(0, 6)}…${address.slice(-4)}`;
