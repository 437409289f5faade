// Helpers for all tools' scripts: the chain under test, a test contract, and one output line per check.
import { readFileSync } from "node:fs";

export const { RPC: url, KEY: key, TRIED: chain } = process.env;
export const websocket = url.replace("http", "ws");
const compiled = JSON.parse(readFileSync(new URL("out/Trial.sol/Trial.json", import.meta.url)));
export const Trial = { abi: compiled.abi, bytecode: compiled.bytecode.object };
// A timeout that is generous even on a busy machine.
const PATIENCE_MS = 120_000;

export async function check(name, work) {
  let timer;
  const late = new Promise((_, reject) => {
    timer = setTimeout(() => reject(new Error(`nothing after ${PATIENCE_MS / 1000} s`)), PATIENCE_MS);
  });
  try {
    await Promise.race([work(), late]);
    console.log(`ok ${name}`);
  } catch (error) {
    const said = [error.shortMessage ?? error.message ?? error, error.details ?? error.stderr].filter(Boolean).join(" | ");
    console.log(`NO ${name}: ${said.replace(/\s+/g, " ").slice(0, 300)}`);
  } finally {
    clearTimeout(timer);
  }
}

export function equal(found, wanted) {
  const [left, right] = [found, wanted].map((value) => JSON.stringify(value, (_, part) => (typeof part === "bigint" ? `${part}n` : part)));
  if (left !== right) throw new Error(`found ${left}, wanted ${right}`);
}

export function holds(truth, said) {
  if (!truth) throw new Error(said ?? "it does not hold");
}

// The error that `work` must end with.
export async function failure(work) {
  try {
    await work();
  } catch (error) {
    return error;
  }
  throw new Error("it did not fail");
}
