// The work that each phone does for itself, and that the generator does once for all. None of it makes a request.
import { plan } from "./plan.mjs";

// Modules without a visitor's state, of which all pages share one instance. A walk names its own.
export const SHARED = plan.shared
  ? new RegExp(plan.shared)
  : /\/vendor\/|\/belenios\/|\/lib\/(amounts|bytes|dom|icons|local-amounts|refusals|texts|transactions)\.js$/;
// Their slow functions that give every page the same result.
const MEMOISED = new Set([
  "checkCeremony",
  "trusteeFingerprint",
  "parametersOf",
  "credentialSecret",
  "times",
  "textOf",
  "checksummed",
  "reservedAddress",
  "dateTime",
  "showAmount",
  "shortAmount",
]);
const ballots = new Map(plan.people.map(({ address, ballot }) => [address, ballot]));

function memoised(compute) {
  const results = new Map();
  return (...values) => {
    const key = JSON.stringify(values, (_, value) => (typeof value === "bigint" ? value.toString(16) : value));
    if (!results.has(key)) results.set(key, compute(...values));
    return results.get(key);
  };
}

/** Return what pages get for an export of a shared module. */
export function shortcut(name, value) {
  if (name === "makeBallot" && ballots.size) return (_election, _secret, _selected, account) => ballots.get(account);
  return MEMOISED.has(name) ? memoised(value) : value;
}
