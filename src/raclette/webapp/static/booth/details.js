// A voter is known by their links; name and address can change. `wallet/secret_elections/details.py` does the same.

/** @typedef {{name: string, email: string}} Details */
/** @typedef {{secret: string, account: string}} Link */
/**
 * `former` has the identities before corrections, so that an outdated list neither undoes one nor adds a voter.
 * @typedef {Details & {weight: number, more: [string, string][], links: Link[], former?: string[]}} Voter
 */

/** @param {Details} details */
export const identity = ({ name, email }) => JSON.stringify([name, email]).normalize().toLowerCase();

/** @param {Details} details */
export const described = ({ name, email }) => (name && email ? `${name} <${email}>` : name || email);

/** @type {(voter: Details, email: string) => boolean} */
export const isNewAddress = (voter, email) => voter.email.toLowerCase() !== email.toLowerCase();

/** @type {(roster: Voter[]) => Map<string | undefined, Voter>} */
export const bySecret = roster => new Map(roster.flatMap(voter => voter.links.map(link => [link.secret, voter])));

/**
 * @param {Voter} voter
 * @param {Details} details
 */
export function setDetails(voter, { name, email }) {
  const former = [...(voter.former ?? []), identity(voter)].filter(one => one !== identity({ name, email }));
  Object.assign(voter, { name, email }, former.length > 0 && { former });
}

/**
 * Merge the entries that share a link; the later one has the details. Earlier releases stored a corrected row so.
 * @param {Voter[]} roster
 */
export function mergeByLink(roster) {
  /** @type {Map<string, Voter>} */
  const owners = new Map();
  return roster.filter(voter => {
    const owner = voter.links.map(link => owners.get(link.secret)).find(Boolean);
    if (owner) {
      setDetails(owner, voter);
      owner.links.push(...voter.links.filter(link => !owners.has(link.secret)));
    }
    for (const link of voter.links) owners.set(link.secret, owner ?? voter);
    return !owner;
  });
}
