"""Ballot consensus: miners propose proof-of-work candidates, and stakeholders elect one by weighted vote.

Source: our own description of the course project "hybrid consensus"; there is no paper. At each height miners seal
candidates at low difficulty; after a window every enrolled voter signs one vote; the candidate with the most weight is
elected, and its votes are its certificate. The rules are numbered in `spec/ballot.md`; code cites them as BAL-1,
BAL-2...

Files: `weights` (voters and their weights), `rules` (candidate validity), `mining`, `admission` (bounds on
candidates), `vote_store`, `election` (vote counting), `certificate`, `tree` (fork choice by accumulated weight),
`evidence` (double votes), `messages`, `codec`, `records` (persistent state), `engine` (the state machine),
`polls` (received candidates and votes), `voter` (this node's votes), `explanation` (a chain's rules in words).

Deviations from the original design: the claimed time has milliseconds and counts only as far as the receiver's clock
confirms it; with a quorum of one half or more, the elected candidate itself needs more than the quorum of the weight,
because no rule about turnout alone makes certificates unique; and a split vote is then repeated in rounds, each opened
by a proof.
"""

from collections.abc import Sequence

from raclette.chain.header import Header
from raclette.primitives.errors import InvalidCertificate
from raclette.protocols.ballot.certificate import decode_certificate
from raclette.protocols.ballot.engine import Ballot, make_engine
from raclette.protocols.ballot.explanation import election_rules
from raclette.protocols.ballot.parameters import Parameters
from raclette.protocols.ballot.rules import TAG_BYTES
from raclette.protocols.ballot.weights import register_of
from raclette.protocols.declaration import Declaration, at_most_one_in


def _miner(header: Header, node_ids: Sequence[bytes]) -> bytes:
    """Return the id in `node_ids` whose prefix opens the header's extra data (BAL-6); empty if there is none."""
    return next((node for node in node_ids if header.extra_data.startswith(node[:TAG_BYTES])), b"")


def _votes(chain_id: int, header: Header, encoded: bytes) -> dict[bytes, list[bytes]]:
    """Return the node ids of the voters in a block's `encoded` certificate, by the candidate that they voted for."""
    try:
        certificate = decode_certificate(chain_id, header.number, encoded)
    except InvalidCertificate:  # The block has no certificate yet.
        return {}
    votes: dict[bytes, list[bytes]] = {}
    for vote in certificate.votes:
        votes.setdefault(vote.block_hash, []).append(vote.voter)
    return votes


# What the node, the simulator and the explorer need to know about this protocol. `Declaration` documents the fields.
DECLARATION = Declaration(
    description="proof-of-work candidates, elected by stake-weighted votes; final only if the quorum is 2/3 or more",
    # No published proof covers the design; blocks carry proof of work; votes weigh by the stake of enrolled nodes.
    research=True,
    seals=True,
    enrolls=True,
    # `given` has the protocol's parameters and `members` the enrolled nodes, whose weights `register_of` computes.
    # Voting version 1 weighs voters by their rank in stake. None means that weights are proportional to stake.
    vote_weights=lambda given, members: register_of(members).weights if given["voting_version"] == 1 else None,
    # The tolerated Byzantine share is one ninth; the strings are phrases for messages.
    claim=at_most_one_in(9, "voters", "a ninth of the weight", "with a quorum of two thirds (raclette docs ballot)"),
    proposer=_miner,
    election=_votes,
    # The weights in one block's election. `state` is the consensus state that the node reports.
    election_weights=lambda state, members: register_of(members, by_stake=state["by_stake"]).weights,
    election_rules=election_rules,
    # `raclette lab compare` takes 3 CPU seconds for ten nodes, and grows with the cube of their number.
    effort=(3.0, 3),
    # Parameters for the conformance tests (`exam`) and for `raclette lab explore`.
    exam=[{"quorum": "2/3", "window_ms": 300, "claim_bound_ms": 100, "round_ms": 200}],
    explore={
        "quorum": "2/3",
        "faults": "1/9",
        "initial_difficulty": 1 << 20,
        "block_interval_s": 1,
        "window_ms": 300,
        "claim_bound_ms": 200,
        "time_refresh_ms": 200,
        "round_ms": 200,
        "round_cap_ms": 1_600,
        "mine_empty": False,
    },
    explanation=(
        "Any node may mine a candidate for the next block. The nodes with stake then vote, and the candidate with "
        "the most weight is added to the chain, even if another one has more voters."
    ),
    signing="A mark is a vote for that block. A node without one voted for another candidate, too late, or not at all.",
)

__all__ = ["DECLARATION", "Ballot", "Parameters", "make_engine"]
