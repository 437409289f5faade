"""Fork choice by a rule, and the record of arrivals that it reads.

A *rule* is a user's variant of Bitcoin's proof of work. It may judge a block by its *arrival*: this node's clock and
head height when it received the block, and the delay since the first block of that height. A rule identifies a block by
its *sealed form*: the header with a hash in place of its references to stale blocks (uncles). The base class holds the
tree, in which `Entry.total` is a branch's cumulative work. MIN-n are rules of spec/mining.md.
"""

from collections import ChainMap
from collections.abc import Callable, Mapping

from raclette.chain.header import Header
from raclette.engine.contract import EngineSetup, time_of_day
from raclette.primitives.hashing import sha256
from raclette.primitives.signing import digest_of
from raclette.primitives.units import MILLISECOND
from raclette.protocols.mining import decisions
from raclette.protocols.mining.blocks import Arrival
from raclette.protocols.mining.chain_blocks import ChainBlock, block_of
from raclette.protocols.mining.decisions import RACE_MAX
from raclette.protocols.mining.rule import Number, Rule
from raclette.protocols.mining.stale_headers import sealed_form
from raclette.protocols.nakamoto.forkchoice import BlockTree, Entry

# Blocks whose arrival a node remembers. `RACE_MAX` is the length of the longest branch that a rule compares.
ARRIVALS_MAX = 8 * RACE_MAX


class RuleTree(BlockTree):
    """A block tree in which a rule compares each new block's branch with the head's.

    From the base class: `head` is the head's hash, `_head` its entry, and `_lookup` finds a stored header by hash.
    """

    def __init__(self, rule: Rule, setup: EngineSetup, lowest: Callable[[], int]) -> None:
        chain = setup.chain
        # `lowest()` is the final block's height. The base class's own choice is replaced by `_best_after`.
        super().__init__(chain.head, ghost=False, weight=_work, lookup=chain.header, lowest=lowest)
        self.now = 0  # the current event's time (ns), which the engine sets
        self._rule = rule
        self._chain = chain
        self._signer = setup.signer
        # Hash of a sealed form -> its arrival, oldest first.
        self._arrivals: dict[bytes, Arrival] = {}
        # Height -> (event time in ms at which its first block arrived, sealed forms in order of arrival).
        self._heights: dict[int, tuple[int, list[Header]]] = {}
        # The last blocks of the other branches that tied with the head's.
        self._tied_tips: set[bytes] = set()

    def add(self, header: Header) -> bool:
        """Add a checked block and record its arrival. Return whether the head has moved."""
        if header.hash not in self:
            self._record_arrival(sealed_form(header))
        return super().add(header)

    def block(self, header: Header) -> ChainBlock:
        """Return a stored block as a rule sees it, with this node's arrivals."""
        return block_of(header, self._lookup, self._arrivals)

    def received(self, lowest: int, highest: int) -> list[Header]:
        """Return the sealed forms received at these heights: the lowest first, then by arrival."""
        recorded = (self._heights[height] for height in range(lowest, highest + 1) if height in self._heights)
        return [sealed for _, sealed_forms in recorded for sealed in sealed_forms]

    def would_win(self, tip: Header) -> bool:
        """Return whether this node would certainly adopt `tip` if its branch arrived now.

        This is for withheld blocks, which the chain has stored but which were not added to this tree.
        """
        withheld: list[Header] = []
        ancestor: Header | None = tip
        while ancestor is not None and ancestor.hash not in self and len(withheld) <= RACE_MAX:
            withheld.append(ancestor)
            ancestor = self._lookup(ancestor.parent_hash)
        as_if_received = {sealed_form(header).hash: self._arrival_now(header) for header in withheld}
        arrivals = ChainMap(self._arrivals, as_if_received)
        branches = self._branches(self.head, tip.hash, arrivals)
        if branches is None:
            # The rule cannot compare these branches, so estimate by height.
            return tip.number > self._head.number
        return decisions.switch_probability(self._rule, *branches) == 1

    def _arrival_now(self, header: Header) -> Arrival:
        """Return the arrival of a block that is received now, without recording it."""
        now_ms, head_height = self.now // MILLISECOND, self._head.number
        clock_ms = time_of_day(self._chain, self.now) // MILLISECOND
        if header.number in self._heights:
            first_ms, _ = self._heights[header.number]
            return Arrival(clock_ms, head_height, delay_ms=now_ms - first_ms)
        # No arrival is recorded at this height. If the chain has a block there, it counts as received at its timestamp.
        first = self._chain.canonical(header.number) if header.number <= head_height else None  # MIN-3
        delay_ms = 0 if first is None else max(clock_ms - 1_000 * first.timestamp, 0)
        return Arrival(clock_ms, head_height, delay_ms)

    def _record_arrival(self, sealed: Header) -> None:
        """Record a block's first arrival, and forget the oldest records beyond ARRIVALS_MAX."""
        if sealed.hash in self._arrivals:
            return
        arrival = self._arrivals[sealed.hash] = self._arrival_now(sealed)
        first_ms = self.now // MILLISECOND - arrival.delay_ms
        _, rivals = self._heights.setdefault(sealed.number, (first_ms, []))
        if len(rivals) < RACE_MAX:
            rivals.append(sealed)
        for table in (self._arrivals, self._heights):
            if len(table) > ARRIVALS_MAX:
                del table[next(iter(table))]  # type: ignore[arg-type]  # the key is from this table

    def _best_after(self, entry: Entry) -> Entry:
        """Return the head after `entry` was attached (MIN-11 to MIN-13)."""
        head = self._head
        # A block that extends the head abandons none of our blocks, and wins without a comparison.
        # `lead` is positive to keep the head, negative to switch, and 0 in a tie.
        branches = ([], []) if entry.parent is head else self._branches(head.hash, entry.hash, self._arrivals)
        if branches is None:
            # The rule cannot compare these branches, so work decides.
            lead: Number = 1 if head.total >= entry.total else -1
        else:
            ours, _ = branches
            lead = decisions.compare(self._rule, *branches) if ours else -1
        if lead < 0:
            self._tied_tips.clear()
            return entry
        if lead > 0 or branches is None:
            return head
        # A tie. The rule needs the number of tied branches: those in `_tied_tips`, plus the two compared here.
        # If the new block's parent is in `_tied_tips`, remove it, so that the branch is not counted twice.
        ours, theirs = branches
        self._tied_tips.discard(theirs[-1].header.parent_hash)
        chance = decisions.tie(self._rule, ours, theirs, len(self._tied_tips) + 2)
        # Switch with that probability. This is `random / 2**64 < chance`, in integers.
        switches = self._tie_break_bits(head, entry) * chance.denominator < chance.numerator << 64
        self._tied_tips.add((head if switches else entry).hash)
        return entry if switches else head

    def _tie_break_bits(self, head: Entry, entry: Entry) -> int:
        """Return 64 random bits that only this node can predict, from a signature that it never sends (MIN-12)."""
        return int.from_bytes(sha256(self._signer.sign(digest_of("raclette mining tie", head.hash, entry.hash)))[:8])

    def _branches(
        self, ours: bytes, theirs: bytes, arrivals: Mapping[bytes, Arrival]
    ) -> tuple[list[ChainBlock], list[ChainBlock]] | None:
        """Return the blocks above the fork of the tips `ours` and `theirs`: one list for each, oldest first.

        Returns None if a branch is longer than RACE_MAX, or the chain has evicted one of its blocks.
        """
        branches: tuple[list[ChainBlock], list[ChainBlock]] = ([], [])
        tips = [self._lookup(ours), self._lookup(theirs)]
        while True:
            our_tip, their_tip = tips
            if our_tip is None or their_tip is None or max(map(len, branches)) > RACE_MAX:
                return None
            if our_tip.hash == their_tip.hash:
                return branches[0][::-1], branches[1][::-1]
            # Step down on the higher side (0 is ours, 1 is theirs), until both sides meet.
            side, header = (0, our_tip) if our_tip.number >= their_tip.number else (1, their_tip)
            branches[side].append(block_of(header, self._lookup, arrivals))
            tips[side] = self._lookup(header.parent_hash)


def _work(header: Header) -> int:
    return header.difficulty
