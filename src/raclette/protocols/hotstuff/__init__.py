"""HotStuff-2: responsive BFT consensus with two rounds of votes, each sent to one leader. See spec/hotstuff.md."""

from raclette.engine.contract import Engine, EngineSetup
from raclette.protocols.declaration import Declaration, less_than_a_third, proposer_in_extra_data
from raclette.protocols.hotstuff.engine import HotStuffEngine
from raclette.protocols.hotstuff.parameters import VIEW_DELTAS, Parameters


def make_engine(setup: EngineSetup) -> Engine:
    """Create a replica, or an observer if the node has no vote. Raises ConfigError, StoreDamaged."""
    return HotStuffEngine(setup)


DECLARATION = Declaration(
    description=(
        "HotStuff-2: votes go to leaders only, so n nodes send n messages, not n*n; fewer than a third may fail"
    ),
    fixed_committee=True,
    claim=less_than_a_third("Malkhi and Nayak 2023, section 2"),
    proposer=proposer_in_extra_data,
    leader_timeout=("delta_ms", VIEW_DELTAS),
    effort=(1.0, 1),
    no_timeouts={"delta_ms": 200_000, "delta_cap_ms": 200_000, "repeat_ms": 600_000},
    explanation=(
        "Nodes lead in turn. The leader proposes a block and collects the votes for it; the next leader presents "
        "that quorum and collects a second round of votes. Only leaders receive votes, so many nodes can take part."
    ),
)

__all__ = ["DECLARATION", "HotStuffEngine", "Parameters", "make_engine"]
