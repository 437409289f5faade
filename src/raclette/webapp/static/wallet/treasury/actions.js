// The transactions of `raclette docs treasury`, and the answers of its queries.
import { PERMISSIONS, RESERVE } from "../../lib/actions.js";
import { utf8 } from "../../lib/bytes.js";

/**
 * @typedef {{open: boolean, old: string, name: string | null, new: string, proposer: string, due: number, obstacle: string | null}} Recovery
 * @typedef {{address: string, name: string | null, status: string, roles: string[], balance: string, successor: string | null, recovery: Recovery | null}} Member
 * @typedef {{status: string, amount: string, until: number, member: string | null, name: string | null}} Invitation
 * @typedef {{name: string, currency: string, symbol: string, decimals: number, recoverySeconds?: number, ceiling: string, reserve: string, circulation: string, members: number}} Treasury
 * @typedef {ReturnType<typeof import("../../lib/components.js").sheet>} Sheet
 */

/** @param {(string | number | bigint)[]} words */
const line = words => utf8(words.join(" ").toLowerCase());

/**
 * Return an action's transaction. `isInvited` marks those that need no permission to send.
 * @param {string} verb
 * @param {(string | number | bigint)[]} values
 */
export const action = (verb, ...values) => ({
  to: RESERVE,
  data: line([verb, ...values]),
  isInvited: ["join", "refuse", "claim"].includes(verb),
});

/**
 * @param {boolean} isGranted
 * @param {string} permission
 * @param {string} address
 */
export const permissionChange = (isGranted, permission, address) => ({
  to: PERMISSIONS,
  data: line([isGranted ? "grant" : "revoke", permission, address]),
});
