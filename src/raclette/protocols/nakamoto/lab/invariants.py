"""Invariants of proof-of-work engines, recomputed from the headers by a second implementation of the rules.

Work and fork choice: Nakamoto 2008, sections 4 and 5, read with work for length; GHOST: Sompolinsky and Zohar, FC 2015,
section 3. Timestamps: Bitcoin's median of eleven and bound on the future. Difficulty: aserti3-2d, written out from its
own specification (M. Lundeberg and others, "ASERT difficulty adjustment algorithm", Bitcoin Cash, 15 November 2020),
and `ema`, from spec/nakamoto.md with decimal arithmetic.
"""

from collections.abc import Sequence
from decimal import Context, Decimal
from fractions import Fraction
from typing import Any

from raclette.chain.header import Header
from raclette.engine.effects import Adopt, Effect
from raclette.engine.events import Event
from raclette.primitives.units import SECOND
from raclette.protocols.nakamoto.parameters import Parameters
from raclette.protocols.parameters import parse_parameters
from raclette.sim.harness.world import Checker, Replica, Violation

MEDIAN_OF = 11
HARDEST = 1 << 255
# Digits that decide how 2**x with 64 binary places is rounded.
_EXACT = Context(prec=60)


class Held:
    """The sealed blocks that one running instance has checked, with the total work of each branch."""

    def __init__(self, genesis: Header, boots: int) -> None:
        self.boots = boots
        self.work: dict[bytes, int] = {genesis.hash: 0}
        self.headers: dict[bytes, Header] = {genesis.hash: genesis}
        self.waiting: dict[bytes, Header] = {}

    def take_in(self, replica: Replica) -> list[Header]:
        """Move waiting headers that the chain now has, and ancestors stored before a restart, to held; return them."""
        fresh: list[Header] = []
        for header in list(self.waiting.values()):
            step: Header | None = replica.chain.header(header.hash)
            while step is not None and step.hash not in self.work:
                self.waiting.setdefault(step.hash, step)
                step = replica.chain.header(step.parent_hash)
        moved = True
        while moved:
            moved = False
            for block_hash, header in list(self.waiting.items()):
                if header.parent_hash in self.work and replica.chain.header(block_hash) is not None:
                    del self.waiting[block_hash]
                    self.work[block_hash] = self.work[header.parent_hash] + header.difficulty
                    self.headers[block_hash] = header
                    fresh.append(header)
                    moved = True
        return fresh


class ForkChoice(Checker):
    """Invariant: the head has most work among the checked blocks, and a tie keeps the first one seen.

    Under ghost, the path from genesis to the head always enters a heaviest subtree.
    """

    def __init__(self) -> None:
        self.held: dict[int, Held] = {}
        self.heads: dict[int, bytes] = {}
        self.forks: set[int] = set()
        self.heights: dict[int, bytes] = {}

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if not replica.honest:
            return
        held = self.held.get(replica.place)
        if held is None or held.boots != replica.boots:
            held = self.held[replica.place] = _restarted(replica)
            self.heads[replica.place] = replica.chain.head.hash
        block = getattr(event, "block", None) or getattr(getattr(event, "message", None), "block", None)
        header = getattr(event, "header", None) if block is None else block.header
        if header is not None:
            held.waiting.setdefault(header.hash, header)
        fresh = held.take_in(replica) if held.waiting else []
        for one in fresh:
            if self.heights.setdefault(one.number, one.hash) != one.hash:
                self.forks.add(one.number)
        if fresh or any(isinstance(effect, Adopt) for effect in effects):
            self._check(replica, held)

    def _check(self, replica: Replica, held: Held) -> None:
        head, before = replica.chain.head.hash, self.heads[replica.place]
        self.heads[replica.place] = head
        if head not in held.work:
            raise Violation("fork-choice", f"{replica.name} adopted a block that it never received", replica.number)
        if replica.world.parameters["fork_choice"] == "ghost":
            self._check_ghost(replica, held)
            return
        best = max(held.work.values())
        if held.work[head] != best and not replica.world.parameters["finality_depth"]:
            detail = f"{replica.name} follows {held.work[head]:,} hashes of work, and has seen {best:,}"
            raise Violation("fork-choice", detail, replica.number)
        if head != before and held.work[head] == held.work.get(before):
            detail = f"{replica.name} left a branch for another with the same work"
            raise Violation("fork-choice", detail, replica.number)

    def _check_ghost(self, replica: Replica, held: Held) -> None:
        weights = dict.fromkeys(held.headers, 0)
        children: dict[bytes, list[bytes]] = {}
        for block_hash, header in sorted(held.headers.items(), key=lambda item: -item[1].number):
            weights[block_hash] += header.difficulty
            if header.parent_hash in weights:
                weights[header.parent_hash] += weights[block_hash]
                children.setdefault(header.parent_hash, []).append(block_hash)
        step: Header | None = replica.chain.head
        if children.get(replica.chain.head.hash):
            raise Violation("fork-choice", f"{replica.name} stops at a block that has children", replica.number)
        while step is not None and step.number:
            rivals = [weights[child] for child in children[step.parent_hash]]
            if weights[step.hash] != max(rivals):
                detail = f"{replica.name} entered a subtree of {weights[step.hash]:,} beside one of {max(rivals):,}"
                raise Violation("fork-choice", detail, replica.number)
            step = held.headers.get(step.parent_hash)


def _restarted(replica: Replica) -> Held:
    """Return what a restarted instance holds: the head's branch, without side branches."""
    held = Held(replica.chain.genesis, replica.boots)
    held.waiting[replica.chain.head.hash] = replica.chain.head
    held.take_in(replica)
    return held


class Headers(Checker):
    """Invariant: every adopted header has a valid timestamp, difficulty and seal."""

    def __init__(self) -> None:
        self.known: set[bytes] = set()

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if not replica.honest or not any(isinstance(effect, Adopt) for effect in effects):
            return
        header: Header | None = replica.chain.head
        while header is not None and header.number and header.hash not in self.known:
            parent = replica.chain.header(header.parent_hash)
            if parent is None:
                raise Violation("validity", f"block {header.number} has no parent at {replica.name}", replica.number)
            self._check(replica, header, parent)
            self.known.add(header.hash)
            header = parent

    def _check(self, replica: Replica, header: Header, parent: Header) -> None:
        world = replica.world
        line: list[Header] = []
        step: Header | None = parent
        while step is not None and len(line) < 2 * MEDIAN_OF:
            line.append(step)
            step = replica.chain.header(step.parent_hash) if step.number else None
        line.reverse()
        median = median_time(line)
        if header.timestamp <= median:
            detail = f"block {header.number} at {header.timestamp}, the median before it is {median}"
            raise Violation("timestamps", detail, replica.number)
        limit = world.parameters["future_limit_s"]
        latest = replica.clock // SECOND + limit
        witness = latest_witness(line)
        if witness > latest:  # NAK-33: where our own clock is behind
            latest = witness + limit
        if header.timestamp > max(latest, median + 1):
            detail = f"block {header.number} is {header.timestamp - latest} s beyond the bound on the future"
            raise Violation("timestamps", detail, replica.number)
        if not world.seal.holds(header, 0):
            raise Violation("proof-of-work", f"block {header.number} is not sealed", replica.number)
        wanted = true_difficulty(parse_parameters(Parameters, world.parameters), world.genesis, line)
        if header.difficulty != wanted:
            detail = f"block {header.number}: difficulty {header.difficulty}, expected {wanted}"
            raise Violation("difficulty", detail, replica.number)


def median_time(headers: Sequence[Header]) -> int:
    """Return the median time of the last of `headers`, which are oldest first (NAK-16)."""
    times = sorted(header.timestamp for header in headers[-MEDIAN_OF:])
    return times[len(times) // 2]


def latest_witness(headers: Sequence[Header]) -> int:
    """Return the latest timestamp of the last blocks, ignoring those at their minimum (NAK-33).

    `headers` are oldest first, and begin with genesis or suffice for these blocks' medians.
    """
    last = range(max(0, len(headers) - MEDIAN_OF), len(headers))
    free = [place for place in last if not place or headers[place].timestamp > median_time(headers[:place]) + 1]
    return max((headers[place].timestamp for place in free), default=0)


def true_difficulty(given: Any, genesis: Header, line: Sequence[Header]) -> int:
    """Return the difficulty of the block after `line` (NAK-12 to NAK-14, NAK-50 to NAK-52).

    `line` holds the last 12 ancestors, oldest first, or fewer if it begins with genesis.
    """
    parent = line[-1]
    if given.difficulty_rule == "fixed":
        return int(given.initial_difficulty)
    if given.difficulty_rule == "ema":
        return _ema(given, line)
    scheduled = _asert(given, genesis, parent)
    if given.difficulty_rule == "asert":
        return scheduled
    steps = 0
    while (steps + 1) ** 3 <= parent.number + 1:
        steps += 1
    return max(scheduled, int(min(HARDEST, 2 ** (4 * given.rise_start_digits + given.rise_bits_per_step * steps))))


def _ema(given: Any, line: Sequence[Header]) -> int:
    """Return the parent's difficulty times 2**((interval - advance) / half-life)."""
    parent, interval = line[-1], given.block_interval_s
    if parent.number <= 1:
        return int(given.initial_difficulty)
    pause = max(given.half_life_s // 4, 5 * interval)
    medians = [median_time(line[:-1]), median_time(line)]
    leads = [min(line[place].timestamp - medians[place], 5 * interval + pause) for place in (-2, -1)]
    advance = min(medians[1] - medians[0], interval + pause) + leads[1] - leads[0]
    doublings = (Fraction(interval - advance, given.half_life_s) * 2**64).__floor__()
    power = _EXACT.power(Decimal(2), _EXACT.divide(Decimal(doublings % 2**64), Decimal(2**64)))
    factor = Fraction(int(_EXACT.multiply(power, Decimal(2**64)))) * Fraction(2) ** max(-512, min(512, doublings >> 64))
    rounding = parent.number * 0x9E3779B97F4A7C15 % 2**64
    wanted = ((parent.difficulty * factor).__floor__() + rounding) >> 64
    least = given.minimum_difficulty or max(1, given.initial_difficulty // 1_024)
    return int(min(HARDEST, max(least, wanted)))


def _asert(given: Any, genesis: Header, parent: Header) -> int:
    """Compute ASERT in the specification's integers: the target doubles for each half-life behind schedule."""
    easiest = given.minimum_difficulty or max(1, given.initial_difficulty // 64)
    since_anchor = parent.timestamp - (genesis.timestamp - given.block_interval_s)
    behind = since_anchor - given.block_interval_s * (parent.number + 1)
    exponent = abs(behind) * 65_536 // given.half_life_s
    exponent = exponent if behind >= 0 else -exponent
    shifts, rest = divmod(exponent, 65_536)
    factor = 65_536 + (195_766_423_245_049 * rest + 971_821_376 * rest**2 + 5_127 * rest**3 + 2**47) // 2**48
    if shifts > 512:
        target = 2**256 // easiest - 1
    elif shifts < -512:
        target = 1
    else:
        target = int(Fraction((2**256 // given.initial_difficulty - 1) * factor, 65_536) * Fraction(2) ** shifts)
    target = max(1, min(target, 2**256 // easiest - 1))
    return int(min(HARDEST, 2**256 // (target + 1)))
