// An election's record (SEC-32), as `wallet/secret_elections/record.py` writes it. The page does not check it.
import { sha256 } from "@noble/hashes/sha2.js";
import { keccak_256 } from "@noble/hashes/sha3.js";
import { concat, fromHex, quantity, toHex, utf8 } from "../lib/bytes.js";
import { call, chainInfo, NodeError } from "../lib/rpc.js";
import { t } from "../lib/texts.js";
import { ask, askAt, FINAL, pagesAt } from "./chain.js";

/** @typedef {{id: string, height: number, ballots: number}} Status */

// Entries of a page of `secret_trace` and `secret_casts`.
const PAGE_ENTRIES = 200;
const PRUNED = 4444;

/**
 * Return JSON with the spaces and escapes of Python's `json.dumps`, the only valid form of a record.
 * @param {unknown} value
 * @returns {string}
 */
export function canonical(value) {
  if (Array.isArray(value)) return `[${value.map(canonical).join(", ")}]`;
  if (value && typeof value === "object") {
    const members = Object.entries(value).map(([key, member]) => `${canonical(key)}: ${canonical(member)}`);
    return `{${members.join(", ")}}`;
  }
  return JSON.stringify(value).replace(/[^ -~]/g, unit => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

async function readGenesis() {
  let bytes = new Uint8Array();
  let part;
  do {
    part = await call("raclette_genesis", bytes.length);
    bytes = concat(bytes, fromHex(part.data));
  } while (bytes.length < part.size);
  const encoding = { "0xfffe": "utf-16le", "0xfeff": "utf-16be" }[toHex(bytes.slice(0, 2))] ?? "utf-8";
  return new TextDecoder(encoding, { fatal: true }).decode(bytes);
}

/** Return the last certified block with its proof from block 0; null if the node has none to give. */
async function readCertified() {
  try {
    const genesis = await readGenesis();
    const { term, proof } = await call("raclette_terms");
    const borders = [];
    while (borders.length < term) borders.push(...(await call("raclette_borders", borders.length)).borders);
    return {
      genesisHeader: proof.genesisHeader,
      genesis,
      borders: borders.slice(0, term),
      header: proof.recentHeader,
      certificate: proof.recentCertificate,
    };
  } catch (error) {
    if (error instanceof NodeError && ["no-terms", "no-genesis"].includes(error.reason)) return null;
    throw error;
  }
}

/**
 * Return the trie nodes of the status and of each page of the logs.
 * @param {Status} status
 * @param {Record<string, number>} logs the number of entries, by the log's query
 */
async function readState({ id, height }, logs) {
  const state = [await call("raclette_proveQuery", "secret_election", [id], quantity(height))];
  for (const [query, count] of Object.entries(logs)) {
    for (let start = 0; start < count; start += PAGE_ENTRIES) {
      state.push(await call("raclette_proveQuery", query, [id, start], quantity(height)));
    }
  }
  return state;
}

/**
 * @param {string} name
 * @param {number} count
 * @param {(text: string) => void} say
 */
async function readTransactions(name, count, say) {
  /** @type {unknown[]} */
  const transactions = [];
  while (transactions.length < count) {
    say(t("Reading {number} of {count}…", { number: transactions.length + 1, count }));
    const page = await call("page_electionTransactions", name, transactions.length).catch(error => {
      if (error.code !== PRUNED) throw error;
      throw new Error(t("This server has deleted old blocks of the election. Ask the organiser for a saved record."));
    });
    if (!page?.length)
      throw new Error(t("The node sends only {part} of {count} transactions.", { part: transactions.length, count }));
    transactions.push(...page);
  }
  return transactions;
}

/**
 * Return the text of a counted election's record, and whether it has the validators' proof.
 * @param {string} name
 * @param {(text: string) => void} say gets texts of progress
 */
export async function readRecord(name, say) {
  say(t("Reading the proof…"));
  const { chainId } = await chainInfo();
  const certified = await readCertified();
  const status = await ask(certified ? toHex(keccak_256(fromHex(certified.header))) : FINAL, "election", name);
  if (!status?.result) throw new Error(t("The validators have not certified the result yet. Try again in a moment."));

  // The state comes first: a busy node soon drops it, but keeps the transactions.
  const tally = await askAt(status, "tally");
  const logs = { secret_trace: (await pagesAt(status, "trace")).length, secret_casts: status.ballots };
  const proof = certified && { ...certified, state: await readState(status, logs) };
  const transactions = await readTransactions(name, logs.secret_trace + logs.secret_casts, say);

  const { id, organiser, height, time } = status;
  const about = { kind: "raclette-election", format: 1, chainId, id, organiser, height, time };
  const fields = { ...about, tally, transactions, proof };
  const checksum = toHex(sha256(utf8(canonical(fields)))).slice(2);
  return { text: canonical({ ...fields, sha256: checksum }), hasProof: proof !== null };
}
