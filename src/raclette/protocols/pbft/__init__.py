"""Practical Byzantine fault tolerance: final after three phases, tolerates f of 3f+1 replicas. See spec/pbft.md.

The node creates the protocol's state machine with `make_engine`; start reading at engine.py. `DECLARATION` describes
the protocol to other packages, such as the simulator and the block explorer.
"""

from raclette.engine.contract import Engine, EngineSetup
from raclette.protocols.declaration import Declaration, less_than_a_third, proposer_in_extra_data
from raclette.protocols.pbft.engine import PbftEngine
from raclette.protocols.pbft.parameters import Parameters
from raclette.protocols.pbft.tenure import declared_tenure_ms


def make_engine(setup: EngineSetup) -> Engine:
    """Create a replica, or an observer if the node has no vote. Raises ConfigError, StoreDamaged."""
    return PbftEngine(setup)


DECLARATION = Declaration(
    description=("Castro and Liskov's PBFT: final after three phases; fewer than a third of the nodes may fail or lie"),
    fixed_committee=True,
    # The protocol `hybrid` can run this engine inside its own.
    nests=True,
    # The Byzantine faults that the protocol claims to tolerate, with the source of the claim.
    claim=less_than_a_third("Castro and Liskov 1999, section 3"),
    proposer=proposer_in_extra_data,
    # A silent leader is replaced after one times this parameter.
    leader_timeout=("view_timeout_ms", 1),
    tenure_ms=declared_tenure_ms,
    # Parameter overrides for the conformance tests (`exam`), for `raclette lab explore`, which needs very short logs
    # (`explore`), and for benchmarks (`no_timeouts`).
    exam=[{"checkpoint_interval": 4, "window": 16}],
    explore={
        "view_timeout_ms": 400,
        "view_timeout_cap_ms": 1_600,
        "checkpoint_interval": 1,
        "window": 2,
        "pipeline": 1,
        "batch_delay_ms": 0,
    },
    no_timeouts={"view_timeout_ms": 600_000, "view_timeout_cap_ms": 600_000},
    explanation=(
        "The leader proposes the next block. The nodes vote for it (prepare), then confirm that they have seen a "
        "quorum of votes (commit). With a quorum of commits the block is final. A silent leader is replaced."
    ),
)

__all__ = ["DECLARATION", "Parameters", "make_engine"]
