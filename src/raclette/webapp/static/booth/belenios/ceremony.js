// Key generation, like `belenios/ceremony.py`. Trustees count from 1, and their keys follow from their `seed`.
// A ceremony is {threshold, messages}, with the answer of `secret_ceremony`: three rounds of "Pedersen", or one of "Single".
import { gcm } from "@noble/ciphers/aes.js";
import { bytesToHex, hexToBytes } from "@noble/hashes/utils.js";
import { utf8 } from "../../lib/bytes.js";
import { t } from "../../lib/texts.js";
import {
  GROUP, checkKnowledge, checkMessage, compact, demand, hashOf, hashToScalar, pointOf, proveKnowledge, randomScalar, reduced, scalarOf,
  signMessage, sum, textOf, times, timesPublic, total,
} from "./group.js";

const { parse } = JSON;
export const isShared = ({ threshold, messages }) => threshold < messages[0].length;
/** Return the first round that lacks a message, from 1; 0 if the ceremony is complete. */
export const roundOf = ({ messages }) => messages.findIndex(texts => texts.includes(null)) + 1;
/** Return what a trustee reads aloud, from its message of round 1. */
export const trusteeFingerprint = message => bytesToHex(hashOf(message)).match(/..../g).slice(0, 5).join(" ");

const parsed = (ceremony, round) => ceremony.messages[round - 1].map(text => parse(text));
const signingKey = seed => hashToScalar(`sk|${seed}`), channelKey = seed => hashToScalar(`dk|${seed}`);
const sign = (message, seed) => ({ message, signature: signMessage(message, signingKey(seed)) });
const cipher = (shared, alpha) => gcm(hashOf(`key|${textOf(shared)}`), hashOf(`iv|${alpha}`));
const certified = (ceremony, trustee) => parse(parse(ceremony.messages[0][trustee - 1]).message);
const coefficientsOf = polynomial => parse(polynomial.coefexps.message).coefexps.map(pointOf);
const evaluate = (coefficients, trustee) => total(coefficients.map((point, power) => timesPublic(BigInt(trustee) ** BigInt(power), point)));
const knowledgePrefix = key => `pok|${GROUP}|${key}|`;
const certificate = ({ threshold, messages }, index, verification, encryption) =>
  compact({ context: { group: GROUP, size: messages[0].length, threshold, index }, verification, encryption });

/** Return the two texts that a dealer signs. */
function dealt(ceremony, coefficients) {
  const coefexps = coefficients.map(textOf);
  return [compact({ coefexps }), "certs_sig|" + compact({ certs: parsed(ceremony, 1), coefexps })];
}

/** Sign JSON data and encrypt it for the owner of an encryption key. */
function send(seed, recipient, content) {
  const signed = sign(compact({ recipient, message: compact(content) }), seed);
  const secret = randomScalar(), shared = times(randomScalar()), alpha = textOf(times(secret));
  const data = bytesToHex(cipher(shared, alpha).encrypt(utf8(compact(signed))));
  return compact({ algorithm: "AES-GCM", alpha, beta: textOf(times(secret, pointOf(recipient)).add(shared)), data });
}

function receive(seed, sender, text) {
  const { alpha, beta, data } = parse(text), key = channelKey(seed), shared = pointOf(beta).subtract(times(key, pointOf(alpha)));
  const signed = parse(new TextDecoder().decode(cipher(shared, alpha).decrypt(hexToBytes(data))));
  checkMessage(signed.message, pointOf(sender), signed.signature, "its signature");
  const { recipient, message } = parse(signed.message);
  demand(recipient === textOf(times(key)), "it is for another recipient");
  return parse(message);
}

/** Return the trustee whose message of round 1 was made from this seed, or 0. */
export function trusteeWith(ceremony, seed) {
  const key = textOf(times(signingKey(seed)));
  return ceremony.messages[0].findIndex((text, i) => text && key === (isShared(ceremony) ? certified(ceremony, i + 1).verification : parse(text).public_key)) + 1;
}

/** Return a trustee's share of the election's key, after round 2. The error names a dealer that lied. */
export function decryptionKey(ceremony, trustee, seed) {
  if (!isShared(ceremony)) return signingKey(seed);
  return reduced(sum(parsed(ceremony, 2).map((polynomial, i) => {
    try {
      const share = scalarOf(receive(seed, certified(ceremony, i + 1).verification, polynomial.secrets[trustee - 1]).secret);
      demand(times(share).equals(evaluate(coefficientsOf(polynomial), trustee)), "it contradicts the published polynomial");
      return share;
    } catch (error) {
      throw new Error(t("Trustee {number} sent a false share ({problem}). The organiser must restart the ceremony.", { number: i + 1, problem: error.message }));
    }
  })));
}

/** Return a trustee's message for the current round. */
export function makeMessage(ceremony, trustee, seed) {
  const own = textOf(times(channelKey(seed))), round = roundOf(ceremony);
  if (isShared(ceremony) && round === 1) return compact(sign(certificate(ceremony, trustee, textOf(times(signingKey(seed))), own), seed));
  if (round === 2) {
    const polynomial = Array.from({ length: ceremony.threshold }, randomScalar);
    const share = place => reduced(sum(polynomial.map((secret, power) => secret * BigInt(place) ** BigInt(power))));
    const secrets = ceremony.messages[0].map((_, i) => send(seed, certified(ceremony, i + 1).encryption, { secret: String(share(i + 1)) }));
    const [coefexps, { signature }] = dealt(ceremony, polynomial.map(secret => times(secret))).map(text => sign(text, seed));
    return compact({ polynomial: send(seed, own, { polynomial: polynomial.map(String) }), secrets, coefexps, signature });
  }
  const secret = decryptionKey(ceremony, trustee, seed), key = textOf(times(secret));
  const proven = { pok: proveKnowledge(knowledgePrefix(key), secret), public_key: key };
  if (!isShared(ceremony)) return compact(proven);
  return compact({ private_key: send(seed, own, { decryption_key: String(secret) }), public_key: { ...proven, signature: sign(key, seed).signature } });
}

/** Verify all messages so far. Return the election's `key` and the trustees' `keys` if the ceremony is complete. */
export function checkCeremony(ceremony) {
  const { threshold, messages } = ceremony, keys = [], polynomials = [];
  const signedBy = (trustee, message, signature) =>
    checkMessage(message, pointOf(certified(ceremony, trustee).verification), signature, `a signature of trustee ${trustee}`);
  const single = ({ pok, public_key: key }, trustee) => {
    keys[trustee - 1] = pointOf(key);
    checkKnowledge(knowledgePrefix(key), keys[trustee - 1], pok, `the proof of the key of trustee ${trustee}`);
  };
  const first = ({ message, signature }, trustee) => {
    const { verification, encryption } = parse(message);
    demand(message === certificate(ceremony, trustee, verification, textOf(pointOf(encryption))), `certificate ${trustee} is for another ceremony`);
    signedBy(trustee, message, signature);
  };
  const second = (found, trustee) => {
    const coefficients = polynomials[trustee - 1] = coefficientsOf(found), [listed, whole] = dealt(ceremony, coefficients);
    demand(coefficients.length === threshold, `the polynomial of trustee ${trustee} does not fit the threshold`);
    signedBy(trustee, listed, found.coefexps.signature);
    signedBy(trustee, whole, found.signature);
  };
  const third = ({ public_key: found }, trustee) => {
    single(found, trustee);
    demand(keys[trustee - 1].equals(total(polynomials.map(one => evaluate(one, trustee)))), `the key of trustee ${trustee} contradicts the polynomials`);
    signedBy(trustee, found.public_key, found.signature);
  };
  const checks = isShared(ceremony) ? [first, second, third] : [single];
  demand(messages.length === checks.length && messages.every(texts => texts.length === messages[0].length), "the ceremony does not fit the threshold");
  checks.forEach((check, round) => messages[round].forEach((text, i) => text === null || check(parse(text), i + 1)));
  return roundOf(ceremony) ? null : { keys, key: total(isShared(ceremony) ? polynomials.map(([constant]) => constant) : keys) };
}
