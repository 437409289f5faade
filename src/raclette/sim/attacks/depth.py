"""Confirmation depth at which a block is safe against attackers with a given share of the hash power.

Rosenfeld's probability that a secret branch overtakes z confirmations is the regularised incomplete beta function
I_s(z, 1/2) with s = 4 p q, q the attackers' share and p = 1 - q (Grunspan and Perez-Marco, "Double spend races", 2018).
Substituting t = s u in its integral gives the bound s**z, used here because it is close (a factor of sqrt(pi z (1 -
s))) and needs only integers.

A hunt against a share q needs a `finality_depth` of at least `safe_depth(q)`, or it reports expected reorganisations.
"""

# Odds against a reorganisation deeper than what is called safe: a thousand runs of a thousand blocks may pass.
SAFE_ODDS = 10**9
# Largest share (per mille) with a practical safe depth.
SHARE_MAX = 450


def safe_depth(share: int, odds: int = SAFE_ODDS) -> int:
    """Return the depth that attackers with `share` (per mille) overtake at most once in `odds` attempts.

    Raises ValueError if `share` is negative or above `SHARE_MAX`.
    """
    if not 0 <= share <= SHARE_MAX:
        raise ValueError(f"share is {share} per mille; there is a safe depth from 0 to {SHARE_MAX}")
    draw, depth, chance = 4 * share * (1000 - share), 1, 4 * share * (1000 - share)
    scale = 1_000_000
    while chance * odds > scale:
        chance, scale, depth = chance * draw, scale * 1_000_000, depth + 1
    return depth
