// The group, encodings and proofs of Belenios (SEC-1, SEC-2), like `group.py` and `proofs.py` in `ledgers/poll/belenios`.
// Points are @noble's, scalars are BigInt, and proofs are the specification's JSON. `draw` returns a random scalar.
import { ed25519 } from "@noble/curves/ed25519.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, hexToBytes, randomBytes } from "@noble/hashes/utils.js";
import { toNumber, utf8 } from "../../lib/bytes.js";

export const GROUP = "Ed25519", { BASE, ZERO } = ed25519.Point, { ORDER } = ed25519.Point.Fn;
export const compact = JSON.stringify;
export const reduced = scalar => ((BigInt(scalar) % ORDER) + ORDER) % ORDER;
export const sum = scalars => scalars.reduce((all, one) => all + BigInt(one), 0n);
export const total = points => points.reduce((all, one) => all.add(one), ZERO);
export const randomScalar = () => reduced(toNumber(randomBytes(64)));
export const hashOf = text => sha256(utf8(text));
export const hashToScalar = text => reduced(toNumber(hashOf(text)));
export const fingerprint = text => btoa(String.fromCharCode(...hashOf(text))).replace(/=+$/, "");

/** Throw unless a condition holds. */
export function demand(holds, problem) {
  if (!holds) throw new Error(problem);
}

/** Multiply by a secret scalar. @noble throws for zero, which is valid here. */
export const times = (scalar, point = BASE) => (reduced(scalar) && !point.is0() ? point.multiply(reduced(scalar)) : ZERO);
/** Multiply by a public scalar: faster, in a time that depends on it. */
export const timesPublic = (scalar, point = BASE) => point.multiplyUnsafe(reduced(scalar));

/** Format a point as Belenios does: big-endian hex, the reverse of its bytes. */
export const textOf = point => bytesToHex(point.toBytes().reverse());
export const bytesOf = text => hexToBytes(text).reverse();

/** Parse a canonical point of the subgroup, other than the identity. Throws for any other text. */
export function pointOf(text) {
  let point;
  try {
    point = ed25519.Point.fromBytes(bytesOf(text));
  } catch { /* reported below */ }
  demand(point && !point.is0() && point.isTorsionFree() && textOf(point) === text, `${String(text).slice(0, 64)} is no point of Ed25519 with prime order`);
  return point;
}

/** Parse a decimal scalar below the order. */
export function scalarOf(text) {
  demand(typeof text === "string" && /^(0|[1-9]\d{0,76})$/.test(text) && BigInt(text) < ORDER, "a number is not below the group's order");
  return BigInt(text);
}

const pack = ([challenge, response]) => ({ challenge: String(reduced(challenge)), response: String(reduced(response)) });
const unpack = proof => [scalarOf(proof?.challenge), scalarOf(proof?.response)];

/** Make a Schnorr proof of the logarithm `secret`. `prefix` is the start of the hashed text. */
export function proveKnowledge(prefix, secret, draw = randomScalar) {
  const nonce = draw(), challenge = hashToScalar(prefix + textOf(times(nonce)));
  return pack([challenge, nonce - secret * challenge]);
}

export function checkKnowledge(prefix, key, proof, what) {
  const [challenge, response] = unpack(proof);
  demand(challenge === hashToScalar(prefix + textOf(timesPublic(response).add(timesPublic(challenge, key)))), `${what} is false`);
}

export const signMessage = (message, secret, draw) => proveKnowledge(`sigmsg|${message}|`, secret, draw);
export const checkMessage = (message, key, signature, what) => checkKnowledge(`sigmsg|${message}|`, key, signature, what);

/** Return the hash of the commitments, minus the sum of the challenges. */
function shortfall(prefix, base, cases, pairs, multiply) {
  const commitments = pairs.flatMap(([challenge, response], i) =>
    [BASE, base].map((point, side) => textOf(multiply(response, point).add(multiply(challenge, cases[i][side])))));
  return reduced(hashToScalar(prefix + commitments.join(",")) - sum(pairs.map(([challenge]) => challenge)));
}

/** Prove that one of the pairs is `secret` times (generator, `base`), and hide that it is number `place`. */
export function proveOneOf(prefix, base, cases, place, secret, draw = randomScalar) {
  // The true case is computed as the others, so the work does not depend on the vote.
  const pairs = cases.map(() => [draw(), draw()]), shift = shortfall(prefix, base, cases, pairs, times);
  pairs[place] = [pairs[place][0] + shift, pairs[place][1] - secret * shift];
  return pairs.map(pack);
}

export function checkOneOf(prefix, base, cases, proofs, what) {
  demand(proofs?.length === cases.length && !shortfall(prefix, base, cases, proofs.map(unpack), timesPublic), `${what} is false`);
}
