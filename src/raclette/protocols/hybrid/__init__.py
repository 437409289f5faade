"""Hybrid consensus: proof of work elects a committee, the committee orders. See spec/hybrid.md.

A slow proof-of-work chain, the *snail chain*, elects a committee for each *day* (a term of office, not 24 hours). The
committee orders transactions with an *inner* BFT protocol. `DECLARATION` describes all this to the node and its tools.
"""

from raclette.protocols.declaration import Declaration, proposer_in_extra_data
from raclette.protocols.hybrid.claim import CLAIM, LENIENT_CHECK, fit_committee
from raclette.protocols.hybrid.day import day_of
from raclette.protocols.hybrid.engine import HybridEngine, make_engine
from raclette.protocols.hybrid.inner_timing import declared_tenure_ms
from raclette.protocols.hybrid.parameters import DEFAULT_INNER, Parameters
from raclette.protocols.hybrid.report import read_rotation

# Parameters that make days short, for the conformance tests (`exam`).
_QUICK = {"committee_size": 5, "stable_depth": 2, "difficulty_rule": "fixed", "block_interval_s": 1}

DECLARATION = Declaration(
    description=(
        "proof of work elects a committee each day, which orders blocks by a BFT protocol, at the network's speed"
    ),
    # No published proof covers this design (`research`), and mining needs a proof-of-work check (`seals`).
    research=True,
    seals=True,
    # The tolerated Byzantine faults, and the choice of a committee size that tolerates one Byzantine node.
    lenient_check=LENIENT_CHECK,
    claim=CLAIM,
    fit=fit_committee,
    tenure_ms=declared_tenure_ms,
    # For display: who proposed a block, the latest committees, and the day that ordered a block.
    proposer=proposer_in_extra_data,
    rotation=read_rotation,
    day=day_of,
    # `state` is the engine's status. It has the current day's signature threshold; other days get 0, for unknown.
    votes_needed=lambda state, header: state["threshold"] if day_of(header) == state["day"] else 0,
    exam=[{"inner": DEFAULT_INNER, **_QUICK}, {"inner": "simplex", "fruits": 3, **_QUICK}],
    # Small parameters for the state-space search of `raclette lab explore`.
    explore={
        "inner": DEFAULT_INNER,
        "committee_size": 4,
        "election_interval": 4,
        "stable_depth": 4,
        "patience": 8,
        "freshness": 20,
        "timeout_ms": 200,
        "difficulty_rule": "fixed",
    },
    explanation=(
        "Miners extend a separate, slow chain. The miners of its latest blocks form the committee of the day, which "
        "orders transactions by voting, many times faster. Then the next committee takes over."
    ),
)

__all__ = ["DECLARATION", "HybridEngine", "Parameters", "make_engine"]
