// The voters at the opening and the corrections since, as `ledgers/poll/secret/electorate.py` describes them.
import { quantity } from "../lib/bytes.js";
import { call } from "../lib/rpc.js";
import { number, t } from "../lib/texts.js";
import { rereader } from "./polling.js";

/** @typedef {{voters: number, weight: number | null}} Group */
/** @typedef {{opening: Group, added: Group, removed: Group, corrections: (Group & {place: number})[]}} Electorate */
/** @typedef {Group & {id: string, height: number, phase: string, fingerprint: string | null, removed?: number}} Status */

const reread = rereader();

/**
 * Return the status with its `electorate`, which is read again only after a change.
 * @param {Status} status
 */
export async function withElectorate(status) {
  const facts = [status.fingerprint, status.voters, status.weight, status.removed];
  /** @type {Electorate | null} */
  const electorate = await reread(facts, () => call("page_electorate", status.id, quantity(status.height)));
  return { ...status, electorate };
}

/** @param {Group} group */
export const weightNote = ({ weight }) =>
  ` (${weight === null ? t("weight unknown") : t("weight {weight}", { weight: number(weight) })})`;

/** @param {Status & {electorate: Electorate}} status */
export function hasWeights(status) {
  const { opening, added, removed } = status.electorate;
  return [opening, added, removed, status].some(group => group.weight !== group.voters);
}

/**
 * Return the figures as [label, text]; none before the key is made.
 * @param {Status & {electorate: Electorate | null}} status
 */
export function electorateLines({ electorate, ...status }) {
  if (!electorate) return [];
  /** @type {[string, Group][]} */
  const groups = [[t("Voters at the opening"), electorate.opening]];
  if (electorate.corrections.length)
    groups.push([t("Voters added since"), electorate.added], [t("Voters removed since"), electorate.removed]);
  groups.push([status.phase === "voting" ? t("Voters now") : t("Voters at the end"), status]);
  const note = hasWeights({ ...status, electorate }) ? weightNote : () => "";
  return groups.map(([label, group]) => [label, number(group.voters) + note(group)]);
}
