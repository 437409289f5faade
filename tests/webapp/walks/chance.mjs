// The seeded draws of a walk, and of its pages.
import { createHash } from "node:crypto";
import { plan } from "../../../tools/crowd/visitors/plan.mjs";

let draws = 0;
const bytes = outputLength =>
  createHash("shake128", { outputLength }).update(`${plan.role} ${plan.seed} ${draws++}`).digest();

export const random = () => bytes(4).readUInt32BE() / 2 ** 32;
export const pick = options => options[Math.floor(random() * options.length)];

/** Draw an option from pairs of [option, weight]. */
export function weighted(pairs) {
  let left = random() * pairs.reduce((sum, [, weight]) => sum + weight, 0);
  for (const [option, weight] of pairs) {
    left -= weight;
    if (left < 0) return option;
  }
}

Math.random = random;
crypto.getRandomValues = array => {
  array.set(bytes(array.length));
  return array;
};
