"""Invariants of proof-of-work engines, recomputed from the headers by a second implementation of the rules.

Work and fork choice: Nakamoto 2008, sections 4 and 5, read with work for length; GHOST: Sompolinsky and Zohar, FC 2015,
section 3. Timestamps: Bitcoin's median of eleven and bound on the future. Difficulty: aserti3-2d, written out from its
own specification (M. Lundeberg and others, "ASERT difficulty adjustment algorithm", Bitcoin Cash, 15 November 2020),
and `ema`, from spec/nakamoto.md with decimal arithmetic.

NAK-n are rules of spec/nakamoto.md. A *place* is a replica's index, and a *seal* a proof of work. A replica *accepts* a
block by storing it, and *adopts* it by making it, or a descendant, its head.

Each `Checker` gets every event of a replica in `after`, with the engine's effects, and raises Violation. All four run
in simulations of bare engines (an *engine world*), and those in `ON_NODES` also on *whole nodes*. There `shared` makes
one object watch all nodes, and `after` runs before the effects are carried out.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from decimal import Context, Decimal
from fractions import Fraction
from functools import reduce
from itertools import pairwise
from operator import attrgetter
from types import SimpleNamespace
from typing import Any

from raclette.chain.header import Header
from raclette.engine.contract import time_of_day
from raclette.engine.effects import Adopt, Effect, Finalize
from raclette.engine.events import Event, Sealed, Started, TimerFired
from raclette.primitives.units import SECOND
from raclette.protocols.nakamoto.engine import RECHECK
from raclette.sim.harness.invariants import OnNodes, adopted
from raclette.sim.harness.world import Checker, Replica, Violation

MEDIAN_BLOCKS = 11
HARDEST = 1 << 255  # the maximum difficulty
# Enough decimal digits to round 2**x correctly to 64 binary places.
_EXACT = Context(prec=60)
_NUMBER = attrgetter("number")
# For `Finality` (NAK-35 to NAK-38): the blocks over which a pace is measured, the height up to which any pace will do,
# and a day in seconds.
PACE_BLOCKS, PACE_EXEMPT_HEIGHT, DAY_S = 128, 64, 86_400
# The defaults of spec/nakamoto.md, "Parameters".
_DEFAULTS = {
    "difficulty_rule": "asert",
    "initial_difficulty": 1 << 20,
    "minimum_difficulty": 0,
    "block_interval_s": 5,
    "half_life_s": 300,
    "rise_start_digits": 3,
    "rise_bits_per_step": 1,
    "finality_depth": 0,
    "mine_empty": True,
}


def _parameters_of(replica: Replica) -> Any:
    """Return the chain's genesis parameters as attributes, with `_DEFAULTS` for omitted ones."""
    return SimpleNamespace(**{**_DEFAULTS, **replica.world.parameters})


def _stored_side_blocks(replica: Replica) -> list[Header]:
    """Return the side blocks that a whole node passes to its engine after a restart; an engine world passes none."""
    return getattr(replica.chain, "headers_beside", list)()


def _header_in(event: Event) -> Header | None:
    """Return the header of the whole block that an event delivers, or None."""
    if isinstance(event, Sealed):
        return event.header
    # The block is either in the event's message or in the event itself.
    block = getattr(getattr(event, "message", event), "block", None)
    return None if block is None else block.header


@dataclass
class _ReplicaRecord:
    """The blocks that one running instance has accepted."""

    # The block adopted last.
    head: Header
    hashes: set[bytes]  # of all accepted blocks
    # Blocks received but not accepted, such as orphans and future-dated ones: parent's hash -> own hash -> header.
    waiting: dict[bytes, dict[bytes, Header]] = field(default_factory=dict)
    # Blocks that have not been compared with the head yet: newly accepted blocks, and former heads.
    fresh: dict[bytes, Header] = field(default_factory=dict)


class ForkChoice(Checker):
    """Invariant: no accepted branch above the final block has more work than the head's, and a tie keeps the head.

    Under ghost, the path from the final block to the head always enters a heaviest subtree. `forks` holds the heights
    at which honest replicas accepted several blocks.
    """

    shared = True

    def __init__(self) -> None:
        self.forks: set[int] = set()
        self._records: dict[int, _ReplicaRecord] = {}  # by place
        # The tree of all honest replicas' blocks, by hash. `_work` sums the difficulties from block 1 to that block.
        self._headers: dict[bytes, Header] = {}
        self._children: dict[bytes, list[Header]] = {}
        self._work: dict[bytes, int] = {}
        self._first_hash_at: dict[int, bytes] = {}  # height -> hash of the first block seen there

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if not replica.honest:
            return
        record = self._records.get(replica.place)
        if record is None or isinstance(event, Started):
            record = self._restart(replica)
        if (header := _header_in(event)) is not None:
            self._record_headers(replica, record, [header])
        elif isinstance(event, TimerFired) and event.name == RECHECK:  # the engine retries future-dated blocks
            parents = [parent for parent in record.waiting if parent in record.hashes]
            retried = [header for parent in parents for header in record.waiting.pop(parent).values()]
            self._record_headers(replica, record, retried)
        head = adopted(effects)  # the new head's hash; empty if there is none
        if head and head != record.head.hash:
            self._check_head_change(replica, record, head)
        # On whole nodes (`sampled`), the simulator calls `sample` itself.
        if not self.sampled:
            self.sample(replica)

    def _restart(self, replica: Replica) -> _ReplicaRecord:
        """Begin the replica's record anew, with the blocks that it has on disk."""
        chain = replica.chain
        self._headers[chain.genesis.hash], self._work[chain.genesis.hash] = chain.genesis, 0
        record = self._records[replica.place] = _ReplicaRecord(chain.head, {chain.genesis.hash})
        self._record_headers(replica, record, [chain.head])
        record.fresh.clear()  # the head's own ancestors cannot beat it, but side blocks can
        self._record_headers(replica, record, _stored_side_blocks(replica))
        return record

    def _record_headers(self, replica: Replica, record: _ReplicaRecord, queue: list[Header]) -> None:
        """Record the headers in `queue` that the replica's chain has stored, and let the others wait.

        A recorded header brings in its stored ancestors, and appends its waiting children to `queue`.
        """
        for header in queue:
            ancestor = replica.chain.header(header.hash)
            if ancestor is None:
                record.waiting.setdefault(header.parent_hash, {})[header.hash] = header
                continue
            # Walk down to a recorded block, then add the new ones with parents first.
            branch: list[Header] = []
            while ancestor is not None and ancestor.hash not in record.hashes:
                branch.append(ancestor)
                ancestor = None if ancestor.parent_hash in record.hashes else replica.chain.header(ancestor.parent_hash)
            if branch and branch[-1].parent_hash in record.hashes:
                for accepted in reversed(branch):
                    self._add(record, accepted)
            queue += record.waiting.pop(header.hash, {}).values()

    def _add(self, record: _ReplicaRecord, header: Header) -> None:
        record.hashes.add(header.hash)
        record.fresh[header.hash] = header
        if header.hash not in self._headers:
            self._headers[header.hash] = header
            self._children.setdefault(header.parent_hash, []).append(header)
            self._work[header.hash] = self._work[header.parent_hash] + header.difficulty
            if self._first_hash_at.setdefault(header.number, header.hash) != header.hash:
                self.forks.add(header.number)

    def _check_head_change(self, replica: Replica, record: _ReplicaRecord, head: bytes) -> None:
        if head not in record.hashes:
            raise Violation("fork-choice", f"{replica.name} adopted a block that it never received", replica.number)
        before = record.head
        record.head = self._headers[head]
        record.fresh[before.hash] = before
        left, joined = self._work[before.hash], self._work[head]
        if not self._may_move(replica, left, joined):
            detail = f"{replica.name} left a branch of work {left:,} for one of work {joined:,}"
            raise Violation("fork-choice", detail, replica.number)

    def _may_move(self, replica: Replica, left: int, joined: int) -> bool:
        """Return whether the head may move from a branch with the work `left` to one with the work `joined`."""
        # Ghost may move to less work; `_check_subtrees` checks its choice.
        return joined > left or replica.world.parameters["fork_choice"] == "ghost"

    def sample(self, replica: Replica) -> None:
        """Compare the head with the blocks accepted since the last call; older blocks cannot have become better."""
        record = self._records.get(replica.place)
        if record is None or not record.fresh:
            return
        fresh, record.fresh = record.fresh, {}
        head, final = replica.chain.head, replica.chain.finalized
        if head.hash not in record.hashes:
            raise Violation("fork-choice", f"{replica.name} has a head that it never received", replica.number)
        if replica.world.parameters["fork_choice"] == "ghost":
            # Subtree weights have changed only above the common ancestor of the head and the new blocks.
            lowest_fresh = (header for header in fresh.values() if header.parent_hash not in fresh)
            root = reduce(self._common_ancestor, lowest_fresh, head)
            self._check_subtrees(replica, record, max(root, final, key=_NUMBER))
        else:
            self._check_work(replica, fresh.values())

    def _check_work(self, replica: Replica, fresh: Iterable[Header]) -> None:
        head, final = replica.chain.head, replica.chain.finalized
        for header in fresh:
            head_work, rival_work = self._work[head.hash], self._work[header.hash]
            # A heavier block counts only if it descends from the final block, and the node has not evicted it.
            if (
                rival_work > head_work
                and self._common_ancestor(final, header) == final
                and replica.chain.header(header.hash) is not None
            ):
                detail = f"{replica.name} follows {head_work:,} hashes of work, and has seen {rival_work:,}"
                raise Violation("fork-choice", detail, replica.number)

    def _common_ancestor(self, first: Header, second: Header) -> Header:
        """Return the last common block of two branches."""
        while first.hash != second.hash:
            if first.number < second.number:
                first, second = second, first
            first = self._headers[first.parent_hash]
        return first

    def _check_subtrees(self, replica: Replica, record: _ReplicaRecord, root: Header) -> None:
        """Check the ghost rule on the path from `root` to the head."""
        # List the replica's blocks with parents first. In reverse order, each subtree's work then adds up in one pass.
        tree = [root]
        for header in tree:
            tree += [child for child in self._children.get(header.hash, ()) if child.hash in record.hashes]
        weights: Counter[bytes] = Counter()
        for header in reversed(tree):
            weights[header.hash] += header.difficulty
            weights[header.parent_hash] += weights[header.hash]
        on_path = replica.chain.head  # walks down to `root`
        if weights[on_path.hash] > on_path.difficulty:
            raise Violation("fork-choice", f"{replica.name} stops at a block that has children", replica.number)
        while on_path.number > root.number:
            own = weights[on_path.hash]
            best = max(weights[rival.hash] for rival in self._children[on_path.parent_hash])
            if own < best:
                detail = f"{replica.name} entered a subtree of {own:,} beside one of {best:,}"
                raise Violation("fork-choice", detail, replica.number)
            on_path = self._headers[on_path.parent_hash]


def _newly_adopted(replica: Replica, effects: tuple[Effect, ...], known: set[bytes]) -> Iterator[Header]:
    """Yield the adopted head and its ancestors down to the first that is `known`, and add them to that set."""
    block_hash = adopted(effects) if replica.honest else b""
    while block_hash and block_hash not in known:
        header = replica.chain.header(block_hash)
        if header is None:
            raise Violation("validity", f"{replica.name} lacks a block of its own branch", replica.number)
        if not header.number:
            return
        yield header
        known.add(block_hash)
        block_hash = header.parent_hash


def _ancestors(replica: Replica, header: Header, count: int) -> list[Header]:
    """Return the last `count` ancestors of a block, or all if it has fewer; oldest first."""
    ancestors: list[Header] = []
    while header.number and len(ancestors) < count and (parent := replica.chain.header(header.parent_hash)) is not None:
        ancestors.append(header := parent)
    return ancestors[::-1]


@dataclass
class _ClockRecord:
    """Facts since a replica's start that can justify a block whose timestamp is too far ahead."""

    # Hashes of the head and the side blocks that it had at its start.
    stored: set[bytes] = field(default_factory=set)
    # For each block that arrived with a timestamp beyond the future limit: the time (ns) of its first arrival.
    arrivals: dict[bytes, int] = field(default_factory=dict)
    # The most (ns) by which its wall clock, which can be set back, was behind the monotonic time of events.
    lag: int = 0


class Timestamps(Checker):
    """Invariant: an adopted block is later than the median of eleven, and within the replica's future limit.

    The future limit is `future_limit_s` seconds after the present.
    A timestamp one second after the median is exempt from that limit (NAK-31), as are stored blocks (NAK-32).
    """

    shared = True

    def __init__(self) -> None:
        self._median_checked: set[bytes] = set()  # hashes of the blocks that have passed the check of the median
        # By place: the blocks that it has adopted, and its clock since its last start.
        self._known: defaultdict[int, set[bytes]] = defaultdict(set)
        self._clocks: defaultdict[int, _ClockRecord] = defaultdict(_ClockRecord)

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if isinstance(event, Started):
            self._clocks[replica.place] = _ClockRecord(
                {one.hash for one in (replica.chain.head, *_stored_side_blocks(replica))}
            )
        clock, delivered = self._clocks[replica.place], _header_in(event)
        clock.lag = max(clock.lag, event.now - time_of_day(replica.chain, event.now))
        if (
            delivered is not None
            and delivered.timestamp > event.now // SECOND + replica.world.parameters["future_limit_s"]
        ):
            clock.arrivals.setdefault(delivered.hash, event.now)
        if effects:
            for header in _newly_adopted(replica, effects, self._known[replica.place]):
                self._check(replica, clock, event.now, header)

    def _check(self, replica: Replica, clock: _ClockRecord, now: int, header: Header) -> None:
        limit = replica.world.parameters["future_limit_s"]
        latest = now // SECOND + limit
        # An *early* block has come before its time: its timestamp is beyond the future limit.
        is_early = header.timestamp > latest and header.hash not in clock.stored
        if not is_early and header.hash in self._median_checked:
            return
        # `latest_clock_reading` also needs the median time of each of the last eleven blocks.
        ancestors = _ancestors(replica, header, 2 * MEDIAN_BLOCKS if is_early else MEDIAN_BLOCKS)
        median = median_time(ancestors)
        if header.timestamp <= median:
            detail = f"block {header.number} at {header.timestamp}, the median before it is {median}"
            raise Violation("timestamps", detail, replica.number)
        self._median_checked.add(header.hash)
        if is_early:
            # NAK-33: if a recent ancestor was itself too far ahead, clocks were fast, and the limit counts from it.
            witness = latest_clock_reading(ancestors)  # that ancestor's timestamp
            # The engine may have checked at any time since the block arrived, so assume its lowest clock reading.
            earliest_clock_ns = clock.arrivals.get(header.hash, now) - clock.lag
            if witness > earliest_clock_ns // SECOND + limit:
                latest = max(latest, witness + limit)
            if header.timestamp > max(latest, median + 1):
                detail = f"block {header.number} is {header.timestamp - latest} s beyond the bound on the future"
                raise Violation("timestamps", detail, replica.number)


class Difficulty(Checker):
    """Invariant: an adopted block is sealed, and has the difficulty that the chain's rule gives."""

    shared = True

    def __init__(self) -> None:
        self._known: set[bytes] = set()  # hashes of the blocks that have passed, at any replica

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        for header in _newly_adopted(replica, effects, self._known) if effects else ():
            if not replica.world.seal.holds(header, 0):  # a simulated seal ignores the target, here 0
                raise Violation("proof-of-work", f"block {header.number} is not sealed", replica.number)
            expected = usual_difficulty(replica, header)
            if header.difficulty != expected:
                detail = f"block {header.number}: difficulty {header.difficulty}, expected {expected}"
                raise Violation("difficulty", detail, replica.number)


def usual_difficulty(replica: Replica, header: Header) -> int:
    """Return `true_difficulty` for a stored block, with the parameters and ancestors from the replica's chain."""
    parameters = _parameters_of(replica)
    headers = _ancestors(replica, header, MEDIAN_BLOCKS + 1 if parameters.difficulty_rule.endswith("ema") else 1)
    return true_difficulty(parameters, replica.chain.genesis, headers)


class Finality(Checker):
    """Invariant: a block becomes final only at its depth, on a branch that kept the pace (NAK-6, NAK-35 to NAK-39).

    A *pace* is work per second, and the *usual* one is that of the last final blocks. If a branch is much slower, many
    miners may be on another branch, so finality must wait.
    """

    shared = True

    def __init__(self) -> None:
        # By place: the number of its last final block.
        self._final: dict[int, int] = {}
        # By block: its median time, and the usual pace up to it.
        self._pace_cache: dict[bytes, tuple[int, Fraction]] = {}

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if isinstance(event, Started) or replica.place not in self._final:
            self._final[replica.place] = replica.chain.finalized.number
        head: Header | None = replica.chain.head
        for effect in effects if replica.honest else ():
            if isinstance(effect, Adopt):
                head = replica.chain.header(effect.block_hash)
            elif isinstance(effect, Finalize) and head and (final := replica.chain.header(effect.block_hash)):
                before, self._final[replica.place] = self._final[replica.place], final.number
                self._check(replica, before, final.number, head, time_of_day(replica.chain, event.now) // SECOND)

    def _check(self, replica: Replica, before: int, final: int, head: Header, now: int) -> None:
        """Check that the final height may rise from `before` to `final` at the time `now` (seconds)."""
        parameters = _parameters_of(replica)
        label = f"{replica.name} finalised block {final} below {head.number}"
        if not 0 < parameters.finality_depth <= head.number - final:
            raise Violation("rules", f"{label}; finality_depth is {parameters.finality_depth}", replica.number)
        # Exempt from the pace are blocks that were final before, the chain's first ones, and very deep ones (NAK-37).
        exempt_depth = max(PACE_BLOCKS, DAY_S // parameters.block_interval_s)
        exempt_height = max(before, PACE_EXEMPT_HEIGHT, head.number - exempt_depth)
        if final <= exempt_height:
            return
        branch = [*_ancestors(replica, head, head.number - exempt_height), head]  # begins at `exempt_height`
        # NAK-35: the latest blocks need three quarters of the usual pace.
        recent = branch[-PACE_BLOCKS - 1 :]
        work = sum(one.difficulty for one in recent[1:])
        seconds = max(now, head.timestamp) - recent[0].timestamp
        _, usual = self._time_and_usual_pace(replica, branch[0])
        if 4 * work < 3 * seconds * usual:
            detail = f"{label}: {len(recent) - 1} blocks in {seconds} s are less than three quarters of the usual pace"
            raise Violation("rules", detail, replica.number)
        # NAK-36: the branch needs half of the usual pace since the parent of each newly final block.
        if not parameters.mine_empty:  # miners pause while no transaction waits
            return
        work = sum(one.difficulty for one in branch[1:])  # in the loop: all work above `parent`
        for parent, header in pairwise(branch[: final - exempt_height + 1]):
            began, usual = self._time_and_usual_pace(replica, parent)
            if 2 * work < (now - began) * usual:
                blocks = head.number - parent.number
                detail = f"{label}: {blocks} blocks in {now - began} s are less than half of the usual pace"
                raise Violation("rules", detail, replica.number)
            work -= header.difficulty

    def _time_and_usual_pace(self, replica: Replica, header: Header) -> tuple[int, Fraction]:
        """Return the median time of a block, and the usual work per second if it is the last final one (NAK-38)."""
        if header.hash not in self._pace_cache:
            count = min(PACE_BLOCKS, header.number - MEDIAN_BLOCKS)
            headers = [*_ancestors(replica, header, count + MEDIAN_BLOCKS - 1), header]
            # `steps` are the seconds by which each of the last `count` blocks advanced the median time.
            times = [median_time(headers[first : first + MEDIAN_BLOCKS]) for first in range(count + 1)]
            steps = [later - earlier for earlier, later in pairwise(times)]
            # Cap each step at four times the 90th percentile, so that a pause in mining hardly lowers the pace.
            limit = 4 * sorted(steps)[9 * count // 10] if _parameters_of(replica).mine_empty else max(steps)
            seconds = max(1, sum(min(step, limit) for step in steps))
            work = sum(one.difficulty for one in headers[-count:])
            self._pace_cache[header.hash] = (times[-1], Fraction(work, seconds))
        return self._pace_cache[header.hash]


# The checkers that also run on whole nodes, by the names under which they report.
ON_NODES = OnNodes({"fork-choice": ForkChoice, "timestamps": Timestamps, "difficulty": Difficulty})


def median_time(headers: Sequence[Header]) -> int:
    """Return the median timestamp of the last eleven of `headers`, which are oldest first (NAK-16)."""
    times = sorted(header.timestamp for header in headers[-MEDIAN_BLOCKS:])
    return times[len(times) // 2]


def latest_clock_reading(headers: Sequence[Header]) -> int:
    """Return the latest timestamp of the last blocks, skipping any that is the least valid one (NAK-33).

    The least valid timestamp, the median plus one, is allowed whatever the time is, so it says nothing about a clock.
    `headers` are oldest first, and must begin with genesis or reach back far enough to give each of these blocks'
    median time.
    """
    last = range(max(0, len(headers) - MEDIAN_BLOCKS), len(headers))
    witnesses = [index for index in last if not index or headers[index].timestamp > median_time(headers[:index]) + 1]
    return max((headers[index].timestamp for index in witnesses), default=0)


def true_difficulty(parameters: Any, genesis: Header, headers: Sequence[Header]) -> int:
    """Return the difficulty of the block after `headers` (NAK-12 to NAK-14, NAK-50 to NAK-52).

    `headers` holds the last 12 ancestors, oldest first, or fewer if it begins with genesis. Only `ema` reads more than
    the parent. A rule whose name begins with "rising" adds a lower bound to `asert` or `ema`.
    """
    parent = headers[-1]
    if parameters.difficulty_rule == "fixed":
        return int(parameters.initial_difficulty)
    adjusted = (
        _ema(parameters, headers) if parameters.difficulty_rule.endswith("ema") else _asert(parameters, genesis, parent)
    )
    if not parameters.difficulty_rule.startswith("rising"):
        return adjusted
    # NAK-14: a lower bound that grows with the cube root of the height. A hex digit is 4 bits.
    steps = 0
    while (steps + 1) ** 3 <= parent.number + 1:
        steps += 1
    lower_bound = 2 ** (4 * parameters.rise_start_digits + parameters.rise_bits_per_step * steps)
    return max(adjusted, int(min(HARDEST, lower_bound)))


def _ema(parameters: Any, headers: Sequence[Header]) -> int:
    """Return the parent's difficulty times 2**((interval - advance) / half-life)."""
    parent, interval = headers[-1], parameters.block_interval_s
    if parent.number <= 1:
        return int(parameters.initial_difficulty)
    # NAK-51: the parent advances time by the step of the median, plus the change in the timestamp's lead over the
    # median. Both are capped, so that a long pause counts only in part.
    pause = max(parameters.half_life_s // 4, 5 * interval)
    grandparent_median, parent_median = median_time(headers[:-1]), median_time(headers)
    grandparent_lead = min(headers[-2].timestamp - grandparent_median, 5 * interval + pause)
    parent_lead = min(parent.timestamp - parent_median, 5 * interval + pause)
    advance = min(parent_median - grandparent_median, interval + pause) + parent_lead - grandparent_lead
    # NAK-52: `doublings` and `factor` are fixed-point numbers with 64 binary places.
    doublings = (Fraction(interval - advance, parameters.half_life_s) * 2**64).__floor__()
    power = _EXACT.power(Decimal(2), _EXACT.divide(Decimal(doublings % 2**64), Decimal(2**64)))
    factor = Fraction(int(_EXACT.multiply(power, Decimal(2**64)))) * Fraction(2) ** max(-512, min(512, doublings >> 64))
    # A fraction that varies with the height is added before rounding down, so that rounding errors cancel out.
    rounding = parent.number * 0x9E3779B97F4A7C15 % 2**64
    expected = ((parent.difficulty * factor).__floor__() + rounding) >> 64
    least = parameters.minimum_difficulty or max(1, parameters.initial_difficulty // 1_024)
    return int(min(HARDEST, max(least, expected)))


def _asert(parameters: Any, genesis: Header, parent: Header) -> int:
    """Compute ASERT in the specification's integers: the target doubles for each half-life behind schedule."""
    easiest = parameters.minimum_difficulty or max(1, parameters.initial_difficulty // 64)
    # ASERT counts from the parent of an anchor block. The anchor is genesis, with a parent one interval before it.
    since_anchor = parent.timestamp - (genesis.timestamp - parameters.block_interval_s)
    behind = since_anchor - parameters.block_interval_s * (parent.number + 1)
    exponent = abs(behind) * 65_536 // parameters.half_life_s
    exponent = exponent if behind >= 0 else -exponent  # so the division rounds towards zero
    shifts, rest = divmod(exponent, 65_536)
    # The specification's cubic approximation of 2**x for the exponent's fractional part, with 16 binary places.
    factor = 65_536 + (195_766_423_245_049 * rest + 971_821_376 * rest**2 + 5_127 * rest**3 + 2**47) // 2**48
    # Beyond 512 doublings or halvings the target is at its limit anyway, so avoid the huge power.
    if shifts > 512:
        target = 2**256 // easiest - 1
    elif shifts < -512:
        target = 1
    else:
        target = int(Fraction((2**256 // parameters.initial_difficulty - 1) * factor, 65_536) * Fraction(2) ** shifts)
    target = max(1, min(target, 2**256 // easiest - 1))
    return int(min(HARDEST, 2**256 // (target + 1)))
