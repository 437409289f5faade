"""Fork choice for experimental variants of Bitcoin: a user's `Rule`, rather than the most work, picks the branch.

When a block arrives off the head, the rule compares two lists of blocks above the fork: `ours`, up to the head, and
`theirs`, up to the new block. In a tie, it gives the probability of switching. `decisions` calls the rule and checks
its answers. If a branch has more than `RACE_MAX` blocks, work decides after all.

A rule may penalise blocks that were published late, as a defence against selfish mining. So the tree records each
block's `Arrival`: our wall clock and head height at that moment, and the delay since the first block of its height.

Arrivals are keyed by the hash of a block's *sealed form*: its header with a hash in place of its list of uncles (mined
blocks outside the chain). Blocks cite their uncles in that form, so an uncle's arrival can be looked up too. All other
hashes here are ordinary block hashes. MIN-n are rules of spec/mining.md.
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
from raclette.protocols.mining.rule import Rule
from raclette.protocols.mining.stale_headers import sealed_form
from raclette.protocols.nakamoto.forkchoice import BlockTree, Entry

# Most arrivals, and most heights, that a node remembers: room for several branches of the greatest compared length.
ARRIVALS_MAX = 8 * RACE_MAX


class RuleTree(BlockTree):
    """A block tree in which a rule compares each new block's branch with the head's.

    The base class has an `Entry` for each added block, with its `parent` entry and its branch's `total` work. Its `add`
    attaches the entry, and asks `_best_after` for the new head. `head` is the head's hash, and `_head` its entry.
    `hash in self` tests for an entry, whereas `_lookup` finds any header that the chain has stored.
    """

    def __init__(self, rule: Rule, setup: EngineSetup, lowest: Callable[[], int]) -> None:
        chain = setup.chain
        # `lowest()` is the final block's height. `ghost=False` turns off the base class's choice by subtree weight.
        super().__init__(chain.head, ghost=False, weight=_work, lookup=chain.header, lowest=lowest)
        # The current event's time (ns), which the engine sets. It never goes back, so it measures delays.
        # `time_of_day` converts it to the wall clock, for comparisons with timestamps.
        self.now = 0
        self._rule = rule
        self._chain = chain
        self._signer = setup.signer
        # Hash of a sealed form -> its arrival, oldest first.
        self._arrivals: dict[bytes, Arrival] = {}
        # Height -> (event time in ms at which its first block arrived, the first RACE_MAX sealed forms to arrive).
        self._heights: dict[int, tuple[int, list[Header]]] = {}
        # Hashes of the tips that lost a tie since a block last won outright. They serve to count the tied branches.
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

        A selfish miner asks this about its withheld blocks, which the chain has stored but this tree lacks.
        """
        withheld: list[Header] = []
        ancestor: Header | None = tip
        while ancestor is not None and ancestor.hash not in self and len(withheld) <= RACE_MAX:
            withheld.append(ancestor)
            ancestor = self._lookup(ancestor.parent_hash)
        as_if_received = {sealed_form(header).hash: self._arrival_now(header) for header in withheld}
        arrivals = ChainMap(self._arrivals, as_if_received)  # a real arrival takes precedence
        branches = self._branches(self.head, tip.hash, arrivals)
        if branches is None:
            # The rule cannot compare these branches, so estimate by height.
            return tip.number > self._head.number
        return decisions.switch_probability(self._rule, *branches) == 1

    def _arrival_now(self, header: Header) -> Arrival:
        """Return the arrival of a block that is received now, without recording it."""
        now_ms = self.now // MILLISECOND
        head_height = self._head.number
        clock_ms = time_of_day(self._chain, self.now) // MILLISECOND
        if header.number in self._heights:
            first_ms, _ = self._heights[header.number]
            return Arrival(clock_ms, head_height, delay_ms=now_ms - first_ms)
        # No arrival is recorded at this height, for example after a restart. If the head's branch has a block there,
        # it counts as the first, received at its timestamp (in seconds). Otherwise `header` is the first.
        first = self._chain.canonical(header.number) if header.number <= head_height else None  # MIN-3
        delay_ms = 0 if first is None else max(clock_ms - 1_000 * first.timestamp, 0)
        return Arrival(clock_ms, head_height, delay_ms)

    def _record_arrival(self, sealed: Header) -> None:
        """Record a block's first arrival, and forget the oldest records beyond ARRIVALS_MAX."""
        if sealed.hash in self._arrivals:
            return
        arrival = self._arrivals[sealed.hash] = self._arrival_now(sealed)
        # Used only for a new height. It is earlier than now if `_arrival_now` took a stored block for the first.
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
        if entry.parent is head:
            return self._win_outright(entry)
        branches = self._branches(head.hash, entry.hash, self._arrivals)
        if branches is None:
            # The rule cannot compare these branches, so work decides.
            return head if head.total >= entry.total else self._win_outright(entry)
        ours, theirs = branches
        if not ours:  # switching abandons none of our blocks
            return self._win_outright(entry)
        our_lead = decisions.compare(self._rule, ours, theirs)
        if our_lead < 0:
            return self._win_outright(entry)
        if our_lead > 0:
            return head
        # A tie. The rule needs the number of tied branches: those in `_tied_tips`, plus the two compared here.
        # If the new block's parent is in `_tied_tips`, remove it, so that the branch is not counted twice.
        self._tied_tips.discard(theirs[-1].header.parent_hash)
        chance = decisions.tie(self._rule, ours, theirs, len(self._tied_tips) + 2)
        # Switch with that probability. This is `random / 2**64 < chance`, in integers.
        switches = self._tie_break_bits(head, entry) * chance.denominator < chance.numerator << 64
        winner, loser = (entry, head) if switches else (head, entry)
        self._tied_tips.add(loser.hash)
        return winner

    def _win_outright(self, entry: Entry) -> Entry:
        """Forget the ties with the old head, and return `entry` as the new one."""
        self._tied_tips.clear()
        return entry

    def _tie_break_bits(self, head: Entry, entry: Entry) -> int:
        """Return 64 random bits that only this node can predict, from a signature that it never sends (MIN-12)."""
        return int.from_bytes(sha256(self._signer.sign(digest_of("raclette mining tie", head.hash, entry.hash)))[:8])

    def _branches(
        self, ours: bytes, theirs: bytes, arrivals: Mapping[bytes, Arrival]
    ) -> tuple[list[ChainBlock], list[ChainBlock]] | None:
        """Return the blocks above the fork of the tips `ours` and `theirs`: one list for each, oldest first.

        Returns None if a branch is longer than RACE_MAX, or the chain has evicted one of its blocks.
        """
        our_blocks: list[ChainBlock] = []
        their_blocks: list[ChainBlock] = []
        our_tip, their_tip = self._lookup(ours), self._lookup(theirs)
        while True:
            if our_tip is None or their_tip is None or max(len(our_blocks), len(their_blocks)) > RACE_MAX:
                return None
            if our_tip.hash == their_tip.hash:
                return our_blocks[::-1], their_blocks[::-1]
            # Step down on the higher side, until both sides meet.
            if our_tip.number >= their_tip.number:
                our_blocks.append(block_of(our_tip, self._lookup, arrivals))
                our_tip = self._lookup(our_tip.parent_hash)
            else:
                their_blocks.append(block_of(their_tip, self._lookup, arrivals))
                their_tip = self._lookup(their_tip.parent_hash)


def _work(header: Header) -> int:
    return header.difficulty
