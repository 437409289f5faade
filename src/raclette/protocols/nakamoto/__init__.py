"""Nakamoto consensus: proof of work, in which the branch with the most work is the chain.

Source: S. Nakamoto, "Bitcoin: A Peer-to-Peer Electronic Cash System", 2008; with Bitcoin Cash's difficulty rule and, as
an option, the heaviest-subtree fork choice of Sompolinsky and Zohar (FC 2015). The rules are numbered in
`spec/nakamoto.md`; code cites them as NAK-1, NAK-2...

Files: `rules` (header validity), `difficulty`, `seal` (proof-of-work check), `forkchoice`, `mining`, `waiting` (orphans
and future-dated blocks), `finality`, `engine` (the state machine).

Deviations from Bitcoin: headers are Ethereum's; the difficulty adjusts with every block (no 2,016-block window);
blocks without transactions pay the full reward; by default a timestamp may be 15 seconds ahead, not two hours; nothing
is final unless the chain's parameters set a depth.
"""

from collections.abc import Collection, Sequence

from raclette.chain.header import Header
from raclette.engine.contract import ChainView, Draft
from raclette.protocols.declaration import Declaration, FaultTolerance, Values
from raclette.protocols.nakamoto.difficulty import make_rule
from raclette.protocols.nakamoto.engine import Nakamoto, make_engine
from raclette.protocols.nakamoto.medians import median_time_past
from raclette.protocols.nakamoto.message import BlockAnnouncement
from raclette.protocols.nakamoto.mining import TAG_BYTES
from raclette.protocols.nakamoto.parameters import Parameters
from raclette.protocols.nakamoto.seal import HashSeal, IdealSeal, difficulty_of, target_of
from raclette.protocols.parameters import parse_parameters


def _check_power(liars: Collection[int], voters: int, power: Sequence[int], parameters: Values) -> str:
    """Return an error text if a scenario's Byzantine nodes have half of the hash power or more; else "".

    `liars` are the Byzantine nodes, as indices into `power`, which has each node's hash power.
    """
    faulty, total = sum(power[node] for node in liars), sum(power)
    percent = 100 * faulty / max(1, total)
    return f"Byzantine nodes have {percent:.4g}% of the hash power" if liars and 2 * faulty >= total else ""


def _draft(parameters: Values, chain: ChainView, parent: Header, node_id: bytes, now_s: int) -> Draft:
    """Return the header fields for a block on `parent`, for programs that mine on a block of their choice."""
    rule = make_rule(parse_parameters(Parameters, parameters), chain.genesis)
    # A timestamp must exceed the median of the last 11. A prefix of the node id makes each miner's header different.
    timestamp = max(now_s, median_time_past(parent, chain.header) + 1)
    return Draft(timestamp, difficulty=rule.after(parent, chain.header), extra_data=node_id[:TAG_BYTES])


# What the node, the simulator and the explorer need to know about this protocol. `Declaration` documents the fields.
DECLARATION = Declaration(
    description="proof of work; the branch with the most work (or the heaviest subtree) wins",
    # Blocks carry proof of work, and there are no votes: a block is as safe as the work on top of it.
    seals=True,
    final_by_work=True,
    draft=_draft,
    claim=FaultTolerance("less than half of the hash power (Nakamoto 2008, section 11)", _check_power),
    # Parameters for the conformance tests (`exam`) and for `raclette lab explore`.
    exam=[{"time_refresh_ms": 200}, {"fork_choice": "ghost", "difficulty_rule": "fixed"}, {"finality_depth": 6}],
    explore={"difficulty_rule": "fixed", "block_interval_s": 1},
    explanation=(
        "Any node may mine the next block. Finding a valid one takes many hashes, which makes attacks expensive. "
        "If two miners find one at once, the chain forks, and nodes follow the branch with the most work."
    ),
)

__all__ = [
    "DECLARATION",
    "BlockAnnouncement",
    "HashSeal",
    "IdealSeal",
    "Nakamoto",
    "Parameters",
    "difficulty_of",
    "make_engine",
    "target_of",
]
