"""The highest proofs of the hybrid log, kept for miners to record and for the node to republish until they have.

The *log* is the chain that committees order, each for one *day* (its term). An *entry* names a log block, and a *proof*
is an entry signed by a third of the committee's seats. The proof-of-work *snail chain* elects the committees and
records their proofs. A day is *cut* when its deadline for handing over has passed. HYB-n are rules of spec/hybrid.md.
"""

from collections.abc import Iterator
from contextlib import suppress

from raclette.primitives.errors import InvalidBlock
from raclette.protocols.hybrid.committee_schedule import Day, Rules, Schedule
from raclette.protocols.hybrid.records import Proof

# The number of days for which a proof is kept. The snail chain records proofs of only the two newest days.
PROOFS_KEPT = 2


class Proofs(dict[int, Proof]):
    """Day number -> proof of the highest entry known of that day, for the last two days that have one.

    The block of such an entry need not be final here. An entry that arrives after its day was cut becomes final only
    once the snail chain has it, so nodes that received it too late must record it (HYB-6).
    """

    def keep(self, day: Day, proof: Proof) -> bool:
        """Keep the proof of an entry of `day` if it is valid and higher than the known one; return whether it was."""
        known = self.get(day.number)
        # A known proof from another election (`snail_hash`) belongs to another snail branch, and is always replaced.
        if known is not None and known.entry.election == day.snail_hash and known.entry.number >= proof.entry.number:
            return False
        # All signers (`nodes`) must be members, and together hold a third of the seats.
        if any(node_id not in day.weights for node_id in proof.nodes) or day.weigh(proof.nodes) < day.threshold:
            return False
        self[day.number] = proof
        for old in sorted(self)[:-PROOFS_KEPT]:
            del self[old]
        return day.number in self

    def to_record(self, schedule: Schedule, rules: Rules) -> Proof | None:
        """Return the proof that the next snail block should record, the ending day's first; else None (HYB-13)."""
        return next(self.unrecorded(schedule, rules), None)

    def unrecorded(self, schedule: Schedule, rules: Rules) -> Iterator[Proof]:
        """Yield the proofs that the snail block after `schedule` may record, the older day's first."""
        # `schedule.day` is the newest elected day, and `before` its predecessor until that has ended.
        for day in (schedule.before, schedule.day):
            proof = self.get(day.number) if day is not None else None
            if proof is not None:
                with suppress(InvalidBlock):
                    # Fails, for example, if the entry is already recorded or this branch elected another committee.
                    rules.check_entry(schedule, proof.entry, proof.nodes)
                    yield proof
