// The pin in a link, which names its election and chain (SEC-30), as in `wallet/secret_elections/pinning.py`.
import { call, NodeError } from "../lib/rpc.js";

const CHAIN_DIGITS = 32;
// An offset past the end of any genesis file: the answer shows only whether the node sends that file.
const PAST_GENESIS = 2 ** 40;

/** Return the secret in this page's address, without what a mail program may have appended. */
export const linkedSecret = () => /^#(\w*)/.exec(location.hash)?.[1] ?? "";
export const linkedPin = () => /[?&]pin=([\w-]*)/.exec(location.search)?.[1] ?? "";

/**
 * Return the pin for an election's links. It names the chain if the node can prove its answers to a command.
 * @param {{uuid: string}} status
 */
export async function pinOf({ uuid }) {
  try {
    const [{ proof }] = await Promise.all([call("raclette_terms"), call("raclette_genesis", PAST_GENESIS)]);
    return `${uuid}-${proof.genesis.slice(2, 2 + CHAIN_DIGITS)}`;
  } catch (error) {
    if (error instanceof NodeError && error.reason) return uuid;
    throw error;
  }
}

/**
 * Return whether this page's link names this chain, or none.
 * @param {{genesisHash: string}} chain
 */
export const isLinkedChain = ({ genesisHash }) => genesisHash.startsWith(`0x${linkedPin().split("-")[1] ?? ""}`);

/**
 * Return whether the node's election and chain are those of this page's link. Older links have no pin.
 * @param {{uuid: string}} status
 * @param {{genesisHash: string}} chain
 */
export function fitsLink({ uuid }, chain) {
  const [election] = linkedPin().split("-");
  return (!election || election === uuid) && isLinkedChain(chain);
}
