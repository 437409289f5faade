"""The rules of one ballot chain in words, for readers who are new to consensus.

The block explorer shows these texts. In the ballot protocol miners propose candidate blocks, and stakeholders elect one
by weighted vote. BAL-n are rules of spec/ballot.md.
"""

from raclette.protocols.ballot.election import is_decisive, makes_final
from raclette.protocols.ballot.parameters import parse_fraction
from raclette.protocols.declaration import ElectionRules, Values


def election_rules(state: Values) -> ElectionRules:
    """Return whether elections are final, and their steps as (title, text). `state` is from `Ballot.status`."""
    quorum = state["quorum"]
    quorum_fraction = parse_fraction(quorum)
    # `by_stake` is true in voting version 2. A quorum is *decisive* if it is at least 1/2.
    if state.get("by_stake"):  # BAL-45, BAL-46, BAL-53
        weight = "A vote weighs as much as its voter's share of all voters' stake."
        choice = "the candidate with the highest difficulty"
        turnout = f"more than {quorum} of all weight has voted"
    else:  # BAL-3, BAL-15, BAL-22
        weight = "A vote weighs 1, 2.5 or 14.8, by its voter's rank in stake."
        own_clause = "" if is_decisive(quorum_fraction) else " with a transaction of its own, or else the earliest"
        choice = f"the earliest candidate{own_clause}"
        turnout = f"more than {quorum} of the voters have voted"
    majority_clause = f", if it has more than {quorum} of all weight itself" if is_decisive(quorum_fraction) else ""
    if makes_final(quorum_fraction):
        finality = f"An elected block is final, since this chain's quorum of {quorum} is at least 2/3."
    else:
        finality = (
            f"No election is final, even with all votes, since this chain's quorum of {quorum} is below 2/3. "
            "If a height gets two winners, the chain takes the branch whose blocks have the most weight in sum."
        )
    steps = [
        ("Choice", f"A voter prefers {choice}. Voters can differ, since each knows only what has reached it in time."),
        ("Weight", weight),
        ("Quorum", f"Once {turnout}, the heaviest candidate is elected{majority_clause}."),
        ("Finality", finality),
    ]
    return ElectionRules(makes_final(quorum_fraction), steps)
