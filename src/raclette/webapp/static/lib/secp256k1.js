// ECDSA on the curve of accounts. The library's own module for it also loads threshold signatures and hashing to the
// curve, which no page needs: an eighth of a page's weight.
import { ecdsa, weierstrass } from "@noble/curves/abstract/weierstrass.js";
import { sha256 } from "@noble/hashes/sha2.js";

// From SEC 2, version 2.0, section 2.4.1.
const CURVE = {
  p: 2n ** 256n - 2n ** 32n - 977n,
  a: 0n,
  b: 7n,
  Gx: 0x79be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798n,
  Gy: 0x483ada7726a3c4655da4fbfc0e1108a8fd17b448a68554199c47d08ffb10d4b8n,
  n: 0xfffffffffffffffffffffffffffffffebaaedce6af48a03bbfd25e8cd0364141n,
  h: 1n,
};

export const secp256k1 = ecdsa(weierstrass(CURVE), sha256);
