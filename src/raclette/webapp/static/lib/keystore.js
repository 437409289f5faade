// Keystore files of version 3 (Web3 Secret Storage Definition), like `primitives/keystore.py`.
import { keccak_256 } from "@noble/hashes/sha3.js";
import { bytesToHex, randomBytes } from "@noble/hashes/utils.js";
import { concat, fromHex, fromNumber, toNumber, utf8 } from "./bytes.js";
import { startWorker } from "./dom.js";
import { t } from "./texts.js";
import { accountKey } from "./transactions.js";

// scrypt's N: 64 MiB, which phones have. Other wallets write four times as much.
const WORK = 2 ** 16;
const MEMORY_MAX = 2 ** 29, WORK_BYTES_MAX = 2 ** 31, BLOCKS_MAX = 2 ** 10, ROUNDS_MAX = 10_000_000;
const KEYSTORE_BYTES_MAX = 100_000;

// Loaded on demand: a page without a passphrase never needs it.
const aes = () => import("@noble/ciphers/aes.js");
const macOf = (derived, ciphertext) => bytesToHex(keccak_256(concat(derived.slice(16), ciphertext)));
const part = (whole, name) => Object.entries(whole ?? {}).find(([key]) => key.toLowerCase() === name)?.[1];
const unusable = cause => new Error(t("This is not a usable keystore file: {cause}.", { cause }));

/** Derive a key in a worker. An error of `onProgress`, which is also called at the end, stops the work. */
function derive(passphrase, parameters, onProgress) {
  const worker = startWorker(new URL("derive-worker.js", import.meta.url));
  return new Promise((done, fail) => {
    worker.onmessage = ({ data }) => {
      try {
        onProgress?.(data.progress ?? 1);
        if (data.derived) done(data.derived);
      } catch (error) {
        fail(error);
      }
    };
    worker.onerror = event => {
      event.preventDefault();
      fail(new Error(t("The key cannot be derived: the connection to the node or the device's memory has failed.")));
    };
    worker.postMessage({ passphrase: utf8(passphrase), ...parameters });
  }).finally(() => worker.terminate());
}

/** Return the JSON data of a chosen file. Throws if it cannot be a keystore. */
export async function readKeystore(file) {
  if (!file.name) throw new Error(t("Choose a keystore file."));
  const keystore = file.size <= KEYSTORE_BYTES_MAX && await file.text().then(JSON.parse).catch(() => null);
  if (!keystore) throw new Error(t("This is not a keystore file: a small JSON file is expected."));
  return keystore;
}

/** Return the keystore of an account key as JSON data. */
export async function encryptKey(key, passphrase, onProgress) {
  const { ctr } = await aes();
  const salt = randomBytes(32), iv = randomBytes(16), id = randomBytes(16);
  const derived = await derive(passphrase, { salt, N: WORK, r: 8, p: 1 }, onProgress);
  const ciphertext = ctr(derived.slice(0, 16), iv).encrypt(key.secret);
  [id[6], id[8]] = [0x40 | (id[6] & 0x0f), 0x80 | (id[8] & 0x3f)]; // a UUID of version 4
  return {
    version: 3,
    id: bytesToHex(id).replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-"),
    address: key.address.slice(2).toLowerCase(),
    crypto: {
      cipher: "aes-128-ctr",
      cipherparams: { iv: bytesToHex(iv) },
      ciphertext: bytesToHex(ciphertext),
      kdf: "scrypt",
      kdfparams: { dklen: 32, n: WORK, r: 8, p: 1, salt: bytesToHex(salt) },
      mac: macOf(derived, ciphertext),
    },
  };
}

/** Return the account key in a keystore. Throws for a wrong passphrase or a malformed file. */
export async function decryptKey(keystore, passphrase, onProgress) {
  const { parameters, iv, ciphertext, mac } = readForm(keystore);
  const { ctr } = await aes();
  const spellings = [passphrase, ...["NFC", "NFKC", "NFD", "NFKD"].map(form => passphrase.normalize(form)), passphrase.trim()];
  for (const spelling of new Set(spellings)) {
    const derived = await derive(spelling, parameters, onProgress);
    if (macOf(derived, ciphertext) !== bytesToHex(mac)) continue;
    const key = accountKey(fromNumber(toNumber(ctr(derived.slice(0, 16), iv).decrypt(ciphertext)), 32));
    const claimed = String(part(keystore, "address") ?? "").toLowerCase().replace(/^0x/, "");
    if (claimed && claimed !== key.address.slice(2).toLowerCase()) throw unusable(t("its address is not that of its key"));
    return key;
  }
  throw new Error(t("Wrong passphrase. Nothing was changed; try again."));
}

/** Parse a keystore, and bound its parameters before any derivation. */
function readForm(keystore) {
  const crypto = part(keystore, "crypto"), given = part(crypto, "kdfparams"), kdf = part(crypto, "kdf");
  const bytes = (whole, name) => {
    const text = part(whole, name);
    if (typeof text !== "string" || !/^(0x)?([0-9a-f]{2})+$/i.test(text)) throw unusable(t("{name} is missing or not hexadecimal", { name }));
    return fromHex(text);
  };
  const count = name => {
    const value = Number(part(given, name));
    if (!Number.isSafeInteger(value) || value < 1) throw unusable(t("{name} is not a positive integer", { name }));
    return value;
  };
  if (Number(part(keystore, "version")) !== 3) throw unusable(t("version 3 is expected"));
  if (part(crypto, "cipher") !== "aes-128-ctr") throw unusable(t("the cipher aes-128-ctr is expected"));
  if (kdf !== "scrypt" && kdf !== "pbkdf2") throw unusable(t("scrypt or pbkdf2 is expected"));
  const work = kdf === "scrypt" ? { N: count("n"), r: count("r"), p: count("p") } : { rounds: count("c") };
  const { rounds, N, r, p } = work, iv = bytes(part(crypto, "cipherparams"), "iv");
  if (rounds > ROUNDS_MAX || 128 * N * r > MEMORY_MAX || 128 * N * r * p > WORK_BYTES_MAX || r * p > BLOCKS_MAX) {
    throw unusable(t("it asks for more memory or time than a browser has"));
  }
  if (N < 2 || N & (N - 1)) throw unusable(t("n is not a power of two"));
  if (iv.length !== 16) throw unusable(t("iv does not have 16 bytes"));
  return { parameters: { salt: bytes(given, "salt"), ...work }, iv, ciphertext: bytes(crypto, "ciphertext"), mac: bytes(crypto, "mac") };
}
