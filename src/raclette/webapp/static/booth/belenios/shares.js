// A trustee's side of key generation; its keys follow from its `seed`. Voters need neither this file nor its cipher.
import { gcm } from "@noble/ciphers/aes.js";
import { bytesToHex, hexToBytes } from "@noble/hashes/utils.js";
import { utf8 } from "../../lib/bytes.js";
import { t } from "../../lib/texts.js";
import {
  certificate,
  certified,
  coefficientsOf,
  dealt,
  evaluate,
  isShared,
  knowledgePrefix,
  parsed,
  roundOf,
} from "./ceremony.js";
import {
  checkMessage,
  compact,
  demand,
  hashOf,
  hashToScalar,
  pointOf,
  proveKnowledge,
  randomScalar,
  reduced,
  scalarOf,
  signMessage,
  sum,
  textOf,
  times,
} from "./group.js";

/** @typedef {{threshold: number, messages: (string | null)[][]}} Ceremony */

const { parse } = JSON;
/** @param {string} seed */
const signingKey = seed => hashToScalar(`sk|${seed}`);
/** @param {string} seed */
const channelKey = seed => hashToScalar(`dk|${seed}`);
/** @type {(message: string, seed: string) => {message: string, signature: object}} */
const sign = (message, seed) => ({ message, signature: signMessage(message, signingKey(seed)) });
/**
 * @param {object} shared a point
 * @param {string} alpha
 */
const cipher = (shared, alpha) => gcm(hashOf(`key|${textOf(shared)}`), hashOf(`iv|${alpha}`));

/**
 * Sign JSON data and encrypt it for the owner of an encryption key.
 * @param {string} seed
 * @param {string} recipient
 * @param {object} content
 */
function send(seed, recipient, content) {
  const signed = sign(compact({ recipient, message: compact(content) }), seed);
  const secret = randomScalar();
  const shared = times(randomScalar());
  const alpha = textOf(times(secret));
  const data = bytesToHex(cipher(shared, alpha).encrypt(utf8(compact(signed))));
  return compact({ algorithm: "AES-GCM", alpha, beta: textOf(times(secret, pointOf(recipient)).add(shared)), data });
}

/**
 * @param {string} seed
 * @param {string} sender
 * @param {string} text
 */
function receive(seed, sender, text) {
  const { alpha, beta, data } = parse(text);
  const key = channelKey(seed);
  const shared = pointOf(beta).subtract(times(key, pointOf(alpha)));
  const signed = parse(new TextDecoder().decode(cipher(shared, alpha).decrypt(hexToBytes(data))));
  checkMessage(signed.message, pointOf(sender), signed.signature, "its signature");
  const { recipient, message } = parse(signed.message);
  demand(recipient === textOf(times(key)), "it is for another recipient");
  return parse(message);
}

/**
 * Return the trustee whose message of round 1 was made from this seed, or 0.
 * @param {Ceremony} ceremony
 * @param {string} seed
 */
export function trusteeWith(ceremony, seed) {
  const key = textOf(times(signingKey(seed)));
  return (
    ceremony.messages[0].findIndex(
      (text, i) =>
        text && key === (isShared(ceremony) ? certified(ceremony, i + 1).verification : parse(text).public_key),
    ) + 1
  );
}

/**
 * Return a trustee's share of the election's key, after round 2. The error names a dealer that lied.
 * @param {Ceremony} ceremony
 * @param {number} trustee
 * @param {string} seed
 */
export function decryptionKey(ceremony, trustee, seed) {
  if (!isShared(ceremony)) return signingKey(seed);
  /** @type {{secrets: string[]}[]} */
  const polynomials = parsed(ceremony, 2);
  return reduced(
    sum(
      polynomials.map((polynomial, i) => {
        try {
          const share = scalarOf(
            receive(seed, certified(ceremony, i + 1).verification, polynomial.secrets[trustee - 1]).secret,
          );
          demand(
            times(share).equals(evaluate(coefficientsOf(polynomial), trustee)),
            "it contradicts the published polynomial",
          );
          return share;
        } catch (error) {
          throw new Error(
            t("Trustee {number} sent a false share ({problem}). The organiser must restart the ceremony.", {
              number: i + 1,
              problem: /** @type {Error} */ (error).message,
            }),
          );
        }
      }),
    ),
  );
}

/**
 * Return a trustee's message for the current round.
 * @param {Ceremony} ceremony
 * @param {number} trustee
 * @param {string} seed
 */
export function makeMessage(ceremony, trustee, seed) {
  const own = textOf(times(channelKey(seed)));
  const round = roundOf(ceremony);
  if (isShared(ceremony) && round === 1)
    return compact(sign(certificate(ceremony, trustee, textOf(times(signingKey(seed))), own), seed));
  if (round === 2) {
    const polynomial = Array.from({ length: ceremony.threshold }, randomScalar);
    /** @param {number} place */
    const share = place =>
      reduced(sum(polynomial.map((secret, power) => BigInt(secret) * BigInt(place) ** BigInt(power))));
    const secrets = ceremony.messages[0].map((_, i) =>
      send(seed, certified(ceremony, i + 1).encryption, { secret: String(share(i + 1)) }),
    );
    const [coefexps, { signature }] = dealt(
      ceremony,
      polynomial.map(secret => times(secret)),
    ).map(text => sign(text, seed));
    return compact({
      polynomial: send(seed, own, { polynomial: polynomial.map(String) }),
      secrets,
      coefexps,
      signature,
    });
  }
  const secret = decryptionKey(ceremony, trustee, seed);
  const key = textOf(times(secret));
  const proven = { pok: proveKnowledge(knowledgePrefix(key), secret), public_key: key };
  if (!isShared(ceremony)) return compact(proven);
  return compact({
    private_key: send(seed, own, { decryption_key: String(secret) }),
    public_key: { ...proven, signature: sign(key, seed).signature },
  });
}
