"""Invariants of simulated engines under a *mining rule*, a variant of proof of work (MIN-n in spec/mining.md).

They call the rule's own functions, but recompute what the engine does around them. A block may *reference* stale
blocks, whose headers are then in its extra data. Its *seal* (proof of work) covers its *sealed form*, which has their
hash instead. A `PlainBlock` is a block as a rule sees it.
"""

from collections.abc import Iterable
from dataclasses import replace
from hashlib import sha256

from raclette.chain.header import Header
from raclette.engine.effects import Effect, Publish
from raclette.engine.events import Event, Sealed
from raclette.primitives import rlp
from raclette.protocols.mining import PlainBlock, Rule
from raclette.protocols.nakamoto.lab import invariants as nakamoto
from raclette.sim.harness.invariants import OnNodes, adopted
from raclette.sim.harness.world import Checker, Replica, Violation

# MIN-5, in bytes: the miner's tag at the start of the extra data, and the most extra data without references.
TAG_BYTES, PLAIN_EXTRA_BYTES = 8, 32


def _compares_by_work(replica: Replica) -> bool:
    """Return whether the replica's rule keeps the default comparison of branches, which is by their work."""
    rule_class = type(replica.engine.rule)
    return rule_class.compare is Rule.compare and rule_class.weight is Rule.weight


class ForkChoice(nakamoto.ForkChoice):
    """Invariant: a replica follows a block that extends its head, and the most work unless its rule says otherwise."""

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        """Check an event. One that reports a mined block has only its sealed form, so use the published header."""
        if isinstance(event, Sealed):
            published = (getattr(effect.message, "header", None) for effect in effects if isinstance(effect, Publish))
            event = Sealed(event.now, next(published, None) or event.header)
        super().after(replica, event, effects)

    def _may_move(self, replica: Replica, left: int, joined: int) -> bool:
        """Return whether the head may move from a branch with the work `left` to one with the work `joined`.

        Unlike `nakamoto`, a rule may switch in a tie (MIN-12).
        """
        return joined >= left or not _compares_by_work(replica)

    def _check_work(self, replica: Replica, fresh: Iterable[Header]) -> None:
        """Compare the head with the new blocks; if the rule has its own fork choice, only with the head's children."""
        head = replica.chain.head.hash
        super()._check_work(replica, [one for one in fresh if _compares_by_work(replica) or one.parent_hash == head])


class Headers(Checker):
    """Invariant: an adopted block is sealed, has the rule's difficulty, and references only what it may."""

    shared = True  # one object watches all nodes of a run

    def __init__(self) -> None:
        # The blocks already checked, by the hash of the full header.
        self._blocks: dict[bytes, PlainBlock] = {}

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        """Check the new head, if the effects adopt one, and its unchecked ancestors, oldest first."""
        header = replica.chain.header(adopted(effects)) if effects and replica.honest else None
        unchecked: list[Header] = []
        while header is not None and header.hash not in self._blocks:
            unchecked.append(header)
            header = replica.chain.header(header.parent_hash) if header.number else None
        for header in reversed(unchecked):
            parent = self._blocks.get(header.parent_hash)  # None for genesis
            stale = () if parent is None else self._check(replica, header, parent)
            self._blocks[header.hash] = _plain_block(_sealed_form(header), parent, stale)

    def _check(self, replica: Replica, header: Header, parent: PlainBlock) -> tuple[PlainBlock, ...]:
        """Check a block, and return those that it references."""
        rule, label = replica.engine.rule, f"block {header.number}"
        tail = header.extra_data[TAG_BYTES:]
        items = rlp.decode_list(tail) if len(header.extra_data) > PLAIN_EXTRA_BYTES else []
        references = [Header.decode(rlp.as_bytes(item)) for item in items]
        # A simulated seal ignores the target, here 0.
        if not all(replica.world.seal.holds(other, 0) for other in (_sealed_form(header), *references)):
            raise Violation("proof-of-work", f"{label} or a block that it references is not sealed", replica.number)
        # MIN-4: the rule adjusts the difficulty that `nakamoto` would require, within the least and the greatest.
        wanted = rule.difficulty(parent, nakamoto.usual_difficulty(replica, header))
        if header.difficulty != min(max(wanted, rule.parameters.least_difficulty), nakamoto.HARDEST):
            raise Violation("difficulty", f"{label}: difficulty {header.difficulty}, expected {wanted}", replica.number)
        ancestors = [parent]  # newest first, down to the parent of the oldest block that may be referenced
        while len(ancestors) <= rule.reference_depth and isinstance(below := ancestors[-1].parent, PlainBlock):
            ancestors.append(below)
        # MIN-7: a block may reference neither an ancestor nor a block that is referenced already.
        excluded = {other.hash for block in ancestors for other in (block, *block.references)}
        stale = []
        for other in references:
            stale_parent = self._blocks.get(other.parent_hash)
            # The rule sees a referenced block's parent only if that is one of these ancestors.
            stale.append(_plain_block(other, stale_parent if stale_parent in ancestors else None, stale=()))
            is_within_limits = (
                0 < header.number - other.number <= rule.reference_depth and len(references) <= rule.references_max
            )
            if other.hash in excluded or not is_within_limits or not rule.may_reference(parent, stale[-1]):
                raise Violation("rules", f"{label} may not reference this block {other.number}", replica.number)
            excluded.add(other.hash)
        return tuple(stale)


def _sealed_form(header: Header) -> Header:
    """Return the header's sealed form (MIN-6)."""
    data = header.extra_data
    return (
        replace(header, extra_data=data[:TAG_BYTES] + sha256(data[TAG_BYTES:]).digest())
        if len(data) > PLAIN_EXTRA_BYTES
        else header
    )


def _plain_block(sealed: Header, parent: PlainBlock | None, stale: tuple[PlainBlock, ...]) -> PlainBlock:
    """Return the rule's view of a block with the references `stale`, and None for its time of arrival (MIN-2)."""
    return PlainBlock(
        height=sealed.number,
        parent=parent,
        miner=sealed.beneficiary,
        references=stale,
        arrival=None,
        work=sealed.difficulty,
        timestamp=sealed.timestamp,
        hash=sealed.hash,
    )


# The checkers that also run in simulations of full nodes, by the names under which they report.
ON_NODES = OnNodes({"fork-choice": ForkChoice, "timestamps": nakamoto.Timestamps, "difficulty": Headers})
