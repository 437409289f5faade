"""Confirmation depth at which a block is safe against attackers with a given share of the hash power.

Rosenfeld's probability that a secret branch overtakes z confirmations is the regularised incomplete beta function
I_s(z, 1/2) with s = 4 p q, q the attackers' share and p = 1 - q (Grunspan and Perez-Marco, "Double spend races", 2018).
Substituting t = s u in its integral gives the bound s**z, used here because it is close (a factor of sqrt(pi z (1 -
s))) and needs only integers.

A *hunt* (a randomised search for bugs) with attackers of the share q needs a `finality_depth` of at least
`safe_depth(q)`. Otherwise it reports reorganisations that are to be expected.
"""

# Odds against a reorganisation beyond the safe depth; high enough for a thousand runs of a thousand blocks.
SAFE_ODDS = 10**9
# Largest share (per mille) with a practical safe depth.
SHARE_MAX = 450


def safe_depth(share: int, odds: int = SAFE_ODDS) -> int:
    """Return the depth that attackers with `share` (per mille) overtake at most once in `odds` attempts.

    Raises ValueError if `share` is negative or above `SHARE_MAX`.
    """
    if not 0 <= share <= SHARE_MAX:
        raise ValueError(f"share is {share} per mille; there is a safe depth from 0 to {SHARE_MAX}")
    # Invariant: numerator / denominator = s**depth.
    s_ppm, depth, numerator = 4 * share * (1000 - share), 1, 4 * share * (1000 - share)
    denominator = 1_000_000
    while numerator * odds > denominator:
        numerator, denominator, depth = numerator * s_ppm, denominator * 1_000_000, depth + 1
    return depth
