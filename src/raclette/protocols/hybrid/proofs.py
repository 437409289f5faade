"""Highest proved entries of the log: what the next snail block records, and what is repeated until one has."""

from collections.abc import Iterator
from contextlib import suppress

from raclette.primitives.errors import InvalidBlock
from raclette.protocols.hybrid.committee_schedule import Day, Rules, Schedule
from raclette.protocols.hybrid.records import Proof

# Days whose highest proof the snail chain may still lack: the newest with one, and the one before it.
PROOFS_KEPT = 2


class Proofs(dict[int, Proof]):
    """Day number -> proof of the highest entry known of that day, for the last two days that have one.

    The block of such an entry need not be final here. An entry that arrives after its day was cut becomes final only
    once the snail chain has it, so nodes that received it too late must record it (HYB-6).
    """

    def keep(self, day: Day, proof: Proof) -> bool:
        """Keep the proof of an entry of `day` if it is valid and higher than the known one; return whether it was."""
        known = self.get(day.number)
        if known is not None and known.entry.election == day.snail_hash and known.entry.number >= proof.entry.number:
            return False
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
        """Yield the proofs that the block after `schedule` may record, those of the day that ends first."""
        for day in (schedule.before, schedule.day):
            proof = self.get(day.number) if day is not None else None
            if proof is not None:
                with suppress(InvalidBlock):
                    # Another branch may have given our day to others.
                    rules.check_entry(schedule, proof.entry, proof.nodes)
                    yield proof
