// Account keys and signed transactions (EIP-1559), with the bytes of `chain/transaction.py`.
import { secp256k1 } from "./secp256k1.js";
import { keccak_256 } from "@noble/hashes/sha3.js";
import { addressOf, concat, fromHex, rlp, toHex, toNumber } from "./bytes.js";
import { t } from "./texts.js";

/** Return {secret, publicKey, address} for a secret of 32 bytes, or for a random one. Throws if it is no key. */
export function accountKey(secret = secp256k1.utils.randomSecretKey()) {
  if (!secp256k1.utils.isValidSecretKey(secret)) throw new Error(t("This is not a valid private key."));
  const publicKey = secp256k1.getPublicKey(secret, true);
  return { secret, publicKey, address: addressOf(publicKey) };
}

/** Sign a transaction and return {raw, hash} as hexadecimal text. Equal fields give equal bytes, unless `isUnique`; a `mark` replaces its entropy. */
export function signTransaction(key, { chainId, nonce, to, gas, value = 0n, data = new Uint8Array(), maxFee = 0n, tip = maxFee, isUnique = false, mark = /** @type {Uint8Array | undefined} */ (undefined) }) {
  const typed = fields => concat(Uint8Array.of(2), rlp(fields));
  const fields = [chainId, nonce, tip, maxFee, gas, fromHex(to), value, data, []];
  const signed = secp256k1.sign(keccak_256(typed(fields)), key.secret, { prehash: false, format: "recovered", extraEntropy: mark ?? isUnique });
  const raw = typed([...fields, signed[0], toNumber(signed.slice(1, 33)), toNumber(signed.slice(33))]);
  return { raw: toHex(raw), hash: toHex(keccak_256(raw)) };
}
