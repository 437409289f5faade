"""Reference model of `hybrid`: days, seats, records, cuts and closings, computed as spec/hybrid.md states them.

The checkers take their expectations from here. Of a node the model reads only which snail block is its head, and the
blocks below it; it shares only the encoding of records with the engine. `Reference` makes a `Branch` for each snail
block, derived from its parent's. `number` is a block's height, except in `Committee`, where it counts days.

The protocol has two chains: a slow, mined one elects the committees that run BFT consensus on a fast one.

- The *snail chain* is a proof-of-work chain. Its recent miners, or finders of *fruits* (easier proofs of work), get the
  *seats* (votes) of a committee. That committee orders the *log* of transactions for one *day*, its term.
- An *entry* names a log block, and is *proved* by the signatures of a third of the seats. Snail blocks *record* proved
  entries, and members' *complaints* that their committee has stalled.
- A snail block is *stable* once it has `stable_depth` confirmations, itself included.

If snail block e elects the next day, the old day is *settled* (its last log block is fixed) as soon as a snail block
records the entry that ends it. A stalled committee must not prevent that, so there are two deadlines:
- At e + `stable_depth` + `patience`, the day is *cut*: its members stop signing, but entries can still be recorded.
- `patience` blocks later, it is *closed by force*: settled at its highest recorded entry.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Set
from fractions import Fraction
from itertools import islice
from typing import Any, NamedTuple

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.primitives.hashing import sha256
from raclette.protocols.hybrid.committee_schedule import Entry
from raclette.protocols.hybrid.parameters import Parameters
from raclette.protocols.hybrid.records import Body, decode_records

# HYB-10: an election draws from the fruits in the last `WINDOWS` * `freshness` snail blocks. The parameter `freshness`
# is the number of blocks within which a fruit must be included.
WINDOWS = 10


class Committee(NamedTuple):
    """Day `number`, elected by the snail block `snail_hash` at height `elected`, with the owner of each seat."""

    number: int
    elected: int
    snail_hash: bytes
    seats: tuple[bytes, ...]

    @property
    def weights(self) -> Mapping[bytes, int]:
        """Seats by member."""
        return Counter(self.seats)

    def seats_of(self, nodes: Set[bytes]) -> int:
        """Count the seats that these nodes own."""
        return sum(seat in nodes for seat in self.seats)

    def has_third(self, nodes: Set[bytes]) -> bool:
        """Return whether these nodes own a third of the seats, and so reach the threshold (HYB-20)."""
        return 3 * self.seats_of(nodes) >= len(self.seats)


class End(NamedTuple):
    """Last log block of a settled day; `forced` if the day was closed by force (HYB-14)."""

    number: int
    block_hash: bytes
    forced: bool


def day_number(header: Header) -> int:
    """Return the day that a log block names as the one that ordered it; 0 for genesis (HYB-31)."""
    return int.from_bytes(header.nonce, "big") if header.number else 0


class Branch:
    """A snail block, and the days that follow from it and its ancestors.

    A branch does not change after construction, and shares unchanged containers with its parent.

    - `body`: the block's decoded content. Like `parent`, it is None only for genesis.
    - `days`: the committees elected so far; day d has the index d - 1.
    - `ends`: the ends of the settled days, indexed alike. Only the newest day, and perhaps the one before, lack one.
    - `records`: by number of an unsettled day, its highest recorded entry.
    - `complaints`: the node ids of the members that have complained about the newest day.
    """

    def __init__(self, parameters: Mapping[str, Any], header: Header, body: Body | None, parent: Branch | None) -> None:
        """Extend `parent` by a block, or begin with the snail chain's genesis. `parameters` includes defaults."""
        self.header, self.body, self.parent = header, body, parent
        self.number, self.hash = header.number, header.hash
        self._parameters = parameters
        self.days: tuple[Committee, ...]
        self.ends: tuple[End, ...] = ()
        self.records: dict[int, Entry] = {}
        self.complaints: Set[bytes] = frozenset()
        # The height from which the newest day's length counts (HYB-16). After a closing by force it lies ahead.
        self._since = 0
        if parent is None or body is None:
            validators = tuple(bytes.fromhex(text[2:]) for text in parameters["validators"])
            self.days = (Committee(number=1, elected=0, snail_hash=header.hash, seats=validators),)  # HYB-11
            self._log_genesis: bytes = header.transactions_root  # HYB-2: the hash of the log's genesis
            return
        self.days, self.ends, self.records = parent.days, parent.ends, parent.records
        self._since, self._log_genesis = parent._since, parent._log_genesis
        self.complaints = parent.complaints | {complaint.author for complaint in body.complaints}
        if body.proof is not None:  # a proved entry, which is higher than those before it (HYB-13)
            self.records = {**self.records, body.proof.entry.day: body.proof.entry}
        self._settle()
        self._elect()

    # --- transitions --------------------------------------------------------------------------------------------------

    def _settle(self) -> None:
        """End the day before the newest by its recorded end, or by force (HYB-14)."""
        day = len(self.days) - 1
        if len(self.ends) == day:  # the day is already settled, or there is none
            return
        recorded = self.records.get(day)
        forced = recorded is None or not recorded.ends  # `Entry.ends` is a flag: this is the day's last block
        if forced:
            if self.number < self.cut_height(day) + self._parameters["patience"]:
                return
            # The newest day's length counts from when this closing is stable.
            self._since = self.number + self._parameters["stable_depth"]
        # A day without a recorded entry ends where the day before it ended, and day 1 at the log's genesis.
        last = recorded or (self.ends[-1] if self.ends else End(0, self._log_genesis, forced=True))
        self.ends = (*self.ends, End(last.number, last.block_hash, forced))
        self.records = {number: entry for number, entry in self.records.items() if number > day}

    def _elect(self) -> None:
        """Elect the next day if one is due (HYB-10, HYB-12, HYB-16, HYB-19)."""
        size, interval = self._parameters["committee_size"], self._parameters["election_interval"]
        newest = self.days[-1]
        # With an interval, elections follow a fixed schedule. Without one, an election is due when the newest day has
        # lasted `size` blocks, or when a third of its seats have complained.
        if interval:
            is_due = self.number % interval == 0 and self.number >= self._since
            seats_min = size
        else:
            is_due = self.number >= self._since + size or newest.has_third(self.complaints)
            seats_min = min(size, len(newest.seats))
        are_older_days_settled = len(self.ends) == newest.number - 1
        if not (is_due and are_older_days_settled):
            return
        seats = self._seats(size)
        if len(seats) >= seats_min:  # a young chain may have too few blocks or fruits
            self.days = (*self.days, Committee(newest.number + 1, self.number, self.hash, seats))
            self.complaints, self._since = frozenset(), self.number

    def _seats(self, size: int) -> tuple[bytes, ...]:
        """Return the owners of up to `size` seats: the last miners, or the winners among fruits (HYB-10, HYB-44)."""
        parameters = self._parameters
        window_blocks = WINDOWS * parameters["freshness"] if parameters["fruits"] else size
        recent = [
            (branch, branch.body) for branch in islice(self.downwards(), window_blocks) if branch.body is not None
        ]
        if not parameters["fruits"]:
            # A block's or fruit's `claim` names the node that mined it.
            return tuple(body.claim.node_id for _, body in reversed(recent))
        seed = b"raclette/fruit/seat" + self.number.to_bytes(8, "big")
        lots: list[tuple[Fraction, bytes]] = []
        for branch, body in recent:
            for fruit in body.fruits:
                # Each fruit draws a hash as its *lot*, and the lowest win. The setting "work" favours harder fruits:
                # it divides the lot by the difficulty of the snail block that the fruit names as its `pointer`.
                pointer = branch.find(fruit.pointer) if parameters["fruit_lots"] == "work" else None
                work = pointer.header.difficulty if pointer is not None else 1
                lot = Fraction(int.from_bytes(sha256(seed + fruit.hash), "big"), work)
                lots.append((lot, fruit.claim.node_id))
        return tuple(finder for _, finder in sorted(lots)[:size])

    # --- queries ------------------------------------------------------------------------------------------------------

    def downwards(self) -> Iterator[Branch]:
        """Yield this block and its ancestors, newest first."""
        branch: Branch | None = self
        while branch is not None:
            yield branch
            branch = branch.parent

    def at(self, number: int) -> Branch:
        """Return the ancestor at this height: genesis for a negative one, this block for one above its own."""
        branch = self
        while branch.number > number and branch.parent is not None:
            branch = branch.parent
        return branch

    def find(self, block_hash: bytes) -> Branch | None:
        """Return this block or the ancestor with this hash."""
        return next((branch for branch in self.downwards() if branch.hash == block_hash), None)

    @property
    def stable(self) -> Branch:
        """The newest stable block of this branch, on which all honest nodes are assumed to agree."""
        return self.at(self.number - self._parameters["stable_depth"] + 1)

    def day(self, number: int) -> Committee | None:
        """Return the day with this number, if it is elected."""
        return self.days[number - 1] if 1 <= number <= len(self.days) else None

    def elected_by(self, snail_hash: bytes) -> Committee | None:
        """Return the day that the branch's block `snail_hash` elected."""
        return next((day for day in reversed(self.days) if day.snail_hash == snail_hash), None)

    def end_of(self, day: int) -> End | None:
        """Return the end of a day, if it is settled."""
        return self.ends[day - 1] if 1 <= day <= len(self.ends) else None

    def cut_height(self, day: int) -> int:
        """Return the height at which a day is cut (HYB-15). The next day must be elected."""
        # The list begins with day 1, so `days[day]` is the next day.
        height: int = self.days[day].elected + self._parameters["stable_depth"] + self._parameters["patience"]
        return height

    def is_cut(self, day: int) -> bool:
        """Return whether a day is past its cut while its end is not stable yet (HYB-15)."""
        return day < len(self.days) and self.number >= self.cut_height(day) and self.stable.end_of(day) is None

    def counts(self, header: Header) -> bool:
        """Return whether a proved log block may become final (HYB-15, HYB-25).

        If its day has a stable end, the block must be that end or lie below it. If its day is cut, the block must not
        lie above the highest entry that is stably recorded.
        """
        day, stable = day_number(header), self.stable
        end = stable.end_of(day)
        if end is not None:
            return header.number < end.number or (header.number, header.hash) == (end.number, end.block_hash)
        recorded = stable.records.get(day)
        return not self.is_cut(day) or (recorded is not None and recorded.number >= header.number)

    def in_charge(self, last: Header) -> Committee | None:
        """Return the day that orders the log block after `last` (HYB-17), even if its election is not stable yet.

        None if `last` names no election of this branch, or if its day ended below it or with another block.
        """
        # A log block's `mix_hash` is the hash of the snail block that elected the next block's committee (HYB-31).
        day = self.elected_by(last.mix_hash) if last.number else self.days[0]
        stable = self.stable
        # Skip the days that ended with `last`; several in a row may have been closed without a block.
        while day is not None and (end := stable.end_of(day.number)) is not None and end.number <= last.number:
            day = self.day(day.number + 1) if end.block_hash == last.hash else None
        return day


class Reference:
    """The model of one run; it evaluates each snail block once, for all nodes."""

    def __init__(self) -> None:
        self._branches: dict[bytes, Branch] = {}  # by the snail block's hash

    def head_of(self, engine: Any, parameters: Mapping[str, Any]) -> Branch:
        """Return the branch that ends with the head of this engine's snail chain."""
        chain = engine.snail.chain
        known = self._branches.get(chain.head.hash)
        return known or self.branch(chain.head.hash, chain.block, chain.chain_id, parameters)

    def branch(
        self, tip: bytes, block_of: Callable[[bytes], Block | None], chain_id: int, parameters: Mapping[str, Any]
    ) -> Branch:
        """Return the branch that ends with `tip`. Raises LookupError if `block_of` lacks one of its blocks."""
        # Walk down to an evaluated block or to genesis, and then evaluate the blocks of that path upwards.
        path: list[Block] = []
        while tip not in self._branches:
            block = block_of(tip)
            if block is None:
                raise LookupError(f"snail block {tip.hex()[:12]} is missing below the head; expected all (HYB-5)")
            if block.number:
                path.append(block)
                tip = block.parent_hash
            else:
                defaults = {name: field.default for name, field in Parameters.model_fields.items()}
                self._branches[tip] = Branch({**defaults, **parameters}, block.header, body=None, parent=None)
        branch = self._branches[tip]
        for block in reversed(path):
            body = decode_records(chain_id, block.transactions)
            branch = self._branches[block.hash] = Branch(branch._parameters, block.header, body, branch)
        return branch

    def elected_by(self, snail_hash: bytes) -> Committee | None:
        """Return the day that this snail block elected, searching all branches that any node has followed."""
        branch = self._branches.get(snail_hash)
        return branch.days[-1] if branch is not None and branch.days[-1].snail_hash == snail_hash else None
