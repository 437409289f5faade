// The test of whether the chain has gone back, as after a restore or a new founding. Heights and chain ids do not tell.
import { chainInfo } from "./rpc.js";

/** @typedef {{genesisHash: string, finalized: {number: number, hash: string}}} Seen A chain, and a final block of it. */

/**
 * Return the answer of `page_chain`, with `hasGoneBack`: whether the node's chain lacks the block that was `seen`.
 * That is null while the node is still fetching the chain up to that block.
 * @param {Seen | null} seen
 */
export async function chainSince(seen) {
  const chain = await chainInfo(seen?.finalized);
  if (!seen) return { ...chain, hasGoneBack: false };
  if (chain.genesisHash !== seen.genesisHash || chain.hasBlock === false) return { ...chain, hasGoneBack: true };
  const isBehind = chain.hasBlock === null && chain.finalized.number < seen.finalized.number;
  return { ...chain, hasGoneBack: isBehind ? null : false };
}
