// Encrypted messages, with the bytes of `primitives/sealed_memos.py`, which describes the format.
import { secp256k1 } from "./secp256k1.js";
import { hmac } from "@noble/hashes/hmac.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { addressOf, concat, fromHex, fromNumber, toNumber, utf8 } from "./bytes.js";
import { t } from "./texts.js";

export const TEXT_BYTES_MAX = 4096;
const PREFIX = utf8("memo\x01"), POINT_END = 38, BOX_END = 70, OVERHEAD = 86;

let chacha20poly1305;

export const hasCipher = () => Boolean(chacha20poly1305);

/** Fetch the cipher that `seal` and `openSealed` need: a tenth of the page, which a first visit can do without. Throws if that fails. */
export async function loadCipher() {
  try {
    ({ chacha20poly1305 } = await import("@noble/ciphers/chacha.js"));
  } catch {
    throw new Error(t("A part of this page could not be loaded. Check your connection, then reload."));
  }
}

const derive = (secret, purpose, ...parts) => hmac(sha256, secret, concat(utf8(`raclette memo ${purpose}`), ...parts));
const shared = (secret, point) => sha256(secp256k1.getSharedSecret(secret, point, true));
const xor = (left, right) => left.map((byte, i) => byte ^ right[i]);
const cipher = (key, envelope, point) => chacha20poly1305(key, new Uint8Array(12), concat(envelope, point));
const envelopeOf = ({ chainId, from, to, nonce }) =>
  concat(PREFIX, fromNumber(chainId, 32), fromHex(from), fromHex(to), fromNumber(nonce, 8));

export const isSealed = data =>
  data.length >= OVERHEAD && data.length <= OVERHEAD + TEXT_BYTES_MAX && PREFIX.every((byte, i) => data[i] === byte);

/** Encrypt `text` for the transaction of `key` with `nonce`. Throws if the text is too long. */
export function seal(text, { key, receiverKey, chainId, nonce }) {
  const plain = utf8(text);
  if (plain.length > TEXT_BYTES_MAX) {
    throw new Error(t("A message has at most {max} bytes; this one has {count}.", { max: TEXT_BYTES_MAX, count: plain.length }));
  }
  const envelope = envelopeOf({ chainId, from: key.address, to: addressOf(receiverKey), nonce });
  const seed = toNumber(derive(key.secret, "ephemeral", envelope, plain));
  const oneTime = fromNumber((seed % (secp256k1.Point.Fn.ORDER - 1n)) + 1n, 32);
  const point = secp256k1.getPublicKey(oneTime, true), content = derive(key.secret, "content", envelope, point);
  const mask = derive(shared(oneTime, receiverKey), "mask", envelope, point);
  return concat(PREFIX, point, xor(content, mask), cipher(content, envelope, point).encrypt(plain));
}

/** Decrypt the message of a transaction with the key of its sender or receiver; null if that fails. */
export function openSealed(data, key, transaction) {
  const envelope = envelopeOf(transaction), point = data.slice(PREFIX.length, POINT_END);
  try {
    const content = key.address === transaction.from
      ? derive(key.secret, "content", envelope, point)
      : xor(data.slice(POINT_END, BOX_END), derive(shared(key.secret, point), "mask", envelope, point));
    return new TextDecoder().decode(cipher(content, envelope, point).decrypt(data.slice(BOX_END)));
  } catch {
    return null;
  }
}
