// The public side of key generation, like `belenios/ceremony.py`; `shares.js` has a trustee's side. Trustees count from 1.
// A ceremony is {threshold, messages}, with the answer of `secret_ceremony`: three rounds of "Pedersen", or one of "Single".
import { bytesToHex } from "@noble/hashes/utils.js";
import { GROUP, checkKnowledge, checkMessage, compact, demand, hashOf, pointOf, textOf, timesPublic, total } from "./group.js";

const { parse } = JSON;
export const isShared = ({ threshold, messages }) => threshold < messages[0].length;
/** Return the first round that lacks a message, from 1; 0 if the ceremony is complete. */
export const roundOf = ({ messages }) => messages.findIndex(texts => texts.includes(null)) + 1;
/** Return what a trustee reads aloud, from its message of round 1. */
export const trusteeFingerprint = message => bytesToHex(hashOf(message)).match(/..../g).slice(0, 5).join(" ");

export const parsed = (ceremony, round) => ceremony.messages[round - 1].map(text => parse(text));
export const certified = (ceremony, trustee) => parse(parse(ceremony.messages[0][trustee - 1]).message);
export const coefficientsOf = polynomial => parse(polynomial.coefexps.message).coefexps.map(pointOf);
export const evaluate = (coefficients, trustee) => total(coefficients.map((point, power) => timesPublic(BigInt(trustee) ** BigInt(power), point)));
export const knowledgePrefix = key => `pok|${GROUP}|${key}|`;
export const certificate = ({ threshold, messages }, index, verification, encryption) =>
  compact({ context: { group: GROUP, size: messages[0].length, threshold, index }, verification, encryption });

/** Return the two texts that a dealer signs. */
export function dealt(ceremony, coefficients) {
  const coefexps = coefficients.map(textOf);
  return [compact({ coefexps }), "certs_sig|" + compact({ certs: parsed(ceremony, 1), coefexps })];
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
