"""Mysticeti: DAG-based BFT consensus in which every validator proposes in every round. See spec/mysticeti.md."""

from raclette.engine.contract import Engine, EngineSetup
from raclette.protocols.declaration import Declaration, less_than_a_third, proposer_in_extra_data
from raclette.protocols.mysticeti.engine import MysticetiEngine
from raclette.protocols.mysticeti.parameters import Parameters


def make_engine(setup: EngineSetup) -> Engine:
    """Create a replica, or an observer if the node has no vote. Raises ConfigError, StoreDamaged."""
    return MysticetiEngine(setup)


DECLARATION = Declaration(
    description="a graph of everybody's proposals decides after three hops; fewer than a third may fail or lie",
    fixed_committee=True,
    claim=less_than_a_third("Babel et al. 2024, section 2"),
    proposer=proposer_in_extra_data,
    effort=(4.0, 3),
    explanation=(
        "All nodes propose at once, round after round, and say what they have seen of the round before. From who has "
        "seen what, everybody reads the same order. Nobody votes: to have seen something is a vote for it."
    ),
    signing=(
        "Each node reads off by itself when a block is final, and signs it for those who were not there. More "
        "signatures than needed are not waited for."
    ),
)

__all__ = ["DECLARATION", "MysticetiEngine", "Parameters", "make_engine"]
