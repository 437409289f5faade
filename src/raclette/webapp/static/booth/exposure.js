// The voters whose choices a result would reveal through their weights, as in `wallet/secret_elections/exposure.py`.
import { call } from "../lib/rpc.js";
import { t } from "../lib/texts.js";
import { rereader } from "./polling.js";

const TOTAL_MAX = 1_000_000;
const WORK_MAX = 50_000_000;
const VOTERS_READ_MAX = 500;
const ONES = [0, 1, 1, 2, 1, 2, 2, 3, 1, 2, 2, 3, 2, 3, 3, 4];

/** @type {(a: number, b: number) => number} */
const gcd = (a, b) => (b ? gcd(b, a % b) : a);
/**
 * Add a voter to a set of sums, whose bit n says whether some voters have the weight n together.
 * @type {(sums: bigint, weight: number) => bigint}
 */
const withVoter = (sums, weight) => sums | (sums << BigInt(weight));

/** @param {bigint} sums */
function sizeOf(sums) {
  let size = 0;
  for (const digit of sums.toString(16)) size += ONES[Number.parseInt(digit, 16)];
  return size;
}

/**
 * Return the exposed ones among the weights. `sums` are those of all voters except one holder of each.
 * @type {(sums: bigint, weights: number[]) => number[]}
 */
function exposed(sums, weights) {
  if (weights.length === 1) {
    const chosen = sums << BigInt(weights[0]);
    return 2 * sizeOf(sums & chosen) < sizeOf(sums | chosen) - 2 ? weights : [];
  }
  const first = weights.slice(0, weights.length >> 1);
  const second = weights.slice(first.length);
  return [...exposed(second.reduce(withVoter, sums), first), ...exposed(first.reduce(withVoter, sums), second)];
}

/** @param {number[]} weights */
function exposedWeights(weights) {
  if (new Set(weights).size < 2) return [];
  const unit = weights.reduce(gcd);
  const total = weights.reduce((all, weight) => all + weight) / unit;
  /** @type {Map<number, number>} */
  const holders = new Map();
  for (const weight of weights) holders.set(weight / unit, (holders.get(weight / unit) ?? 0) + 1);
  if (total > TOTAL_MAX || total * holders.size > WORK_MAX) return weights.filter(one => holders.get(one / unit) === 1);
  let sums = 1n;
  for (const [weight, count] of holders) {
    for (let left = count - 1, step = 1; left > 0; left -= step, step *= 2) {
      sums = withVoter(sums, weight * Math.min(step, left));
    }
  }
  return exposed(sums, [...holders.keys()]).map(weight => weight * unit);
}

let last = { given: "", found: new Set() };

/**
 * Return the warning for these voters; empty if none is exposed. `own` is the reader's weight.
 * @param {{weight: number}[]} voters
 * @param {number} [own]
 */
export function exposureOf(voters, own) {
  const weights = voters.map(voter => voter.weight);
  // Pages draw every second, and the computation can take as long.
  if (last.given !== weights.join()) last = { given: weights.join(), found: new Set(exposedWeights(weights)) };
  const count = weights.filter(weight => last.found.has(weight)).length;
  if (!count) return "";
  const total = weights.length;
  return last.found.has(own)
    ? t(
        "Through their weights, the result is likely to reveal the votes of {count} of {total} voters, yours among them.",
        { count, total },
      )
    : t("Through their weights, the result is likely to reveal the votes of {count} of {total} voters.", {
        count,
        total,
      });
}

const rereadWeights = rereader();

/**
 * Return the voters for a voter's `exposureOf`; none without weights, and in a large election.
 * @param {{id: string, uuid: string, voters: number, weight: number, removed?: number}} status
 */
export async function rollOfWeights({ id, uuid, voters, weight, removed }) {
  if (weight === voters || voters > VOTERS_READ_MAX) return [];
  /** @type {number[]} */
  const weights = await rereadWeights([uuid, voters, weight, removed], () => call("page_weights", id));
  return weights.map(one => ({ weight: one }));
}
