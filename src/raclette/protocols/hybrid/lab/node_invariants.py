"""Signers that a final block of the hybrid needs, for the checkers of simulated nodes."""

from raclette.chain.genesis import Genesis
from raclette.protocols.hybrid.engine import HybridEngine
from raclette.protocols.hybrid.records import decode_proof
from raclette.sim.checkers.electorates import Count, Electorate, Proved
from raclette.sim.harness.seats import faults_of, weigh


def electorate(genesis: Genesis) -> Electorate:
    """Return the rule that more than f seats of the day sign, as the node's snail chain elected it (HYB-20)."""

    def count(proved: Proved) -> Count:
        entry, engine = decode_proof(proved.certificate).entry, proved.node.engine
        day = engine.snail.chain.schedule().find(entry.day) if isinstance(engine, HybridEngine) else None
        if day is None or day.snail_hash != entry.election:
            return Count(0, 0, 1, "seats, for its day was never elected")
        return Count(weigh(day.weights, proved.signers), len(day.seats), faults_of(len(day.seats)) + 1, "seats")

    return count
