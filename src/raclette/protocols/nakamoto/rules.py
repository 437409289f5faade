"""Header validation for proof of work, used for gossiped blocks and for headers during sync.

A header's *seal* is its proof of work. Its timestamp (s) must exceed the median of the last 11 (NAK-16), and must not
be too far ahead of `now`, the local clock in ns. `lookup` finds a header by hash. NAK-n are rules of spec/nakamoto.md.
"""

from functools import lru_cache

from raclette.chain.header import EMPTY_UNCLES_HASH, Header
from raclette.engine.contract import Lookup, SealCheck
from raclette.primitives.errors import InvalidHeader, NotYet
from raclette.primitives.hashing import ZERO_HASH
from raclette.primitives.units import SECOND
from raclette.protocols.nakamoto.difficulty import DifficultyRule, make_rule
from raclette.protocols.nakamoto.medians import MEDIAN_SPAN, median_time_past
from raclette.protocols.nakamoto.parameters import Parameters
from raclette.protocols.nakamoto.seal import DIFFICULTY_MAX, target_of

# Limit on a header's extra data, which the miner chooses freely. It is the same as in Ethereum.
EXTRA_BYTES_MAX = 32


def latest_clock_reading(header: Header, lookup: Lookup) -> int:
    """Return the latest timestamp (s) among `header` and ten ancestors that reflects a clock; 0 if none.

    A timestamp of the median plus one is skipped. It is the least that NAK-16 allows and is accepted at any time
    (NAK-31), so it says nothing about clocks.
    """
    latest = 0
    for _ in range(MEDIAN_SPAN):
        parent = lookup(header.parent_hash) if header.number else None
        # Without a parent (genesis, or one that `lookup` lacks) there is no median, so the timestamp counts.
        if parent is None or header.timestamp != median_time_past(parent, lookup) + 1:
            latest = max(latest, header.timestamp)
        if parent is None:
            break
        header = parent
    return latest


# Size of the cache of headers that passed all rules that do not depend on the clock. A hash commits to all ancestors,
# so the result holds for every node of this process.
CHECKED_MAX = 4_096


class HeaderRules:
    """Header rules of one chain, independent of the node (see `rules_of`).

    `rule` is only the difficulty adjustment, and `seal` checks the proof of work. `mining.validity` overrides
    `_check_link` and `_check_fields`. Their success is cached, so they must not depend on the clock or the node.
    """

    __slots__ = ("_checked", "_future_limit_s", "_min_difficulty", "_rule", "_seal")

    def __init__(self, parameters: Parameters, rule: DifficultyRule, seal: SealCheck) -> None:
        self._rule = rule
        self._seal = seal
        self._min_difficulty = parameters.least_difficulty
        self._future_limit_s = parameters.future_limit_s
        # The set of hashes that passed `_check_link`. Clearing it is safe: they are merely checked again.
        self._checked: dict[bytes, None] = {}

    def check(self, header: Header, parent: Header, lookup: Lookup, now: int) -> None:
        """Check a header against its parent. Raises InvalidHeader, or NotYet if valid but too early."""
        if header.hash not in self._checked:
            self._check_link(header, parent, lookup)
            if len(self._checked) >= CHECKED_MAX:
                self._checked.clear()
            self._checked[header.hash] = None
        elif header.parent_hash != parent.hash:  # NAK-7: the cache vouches for the header, not for this `parent`
            raise InvalidHeader("not-a-child", f"block {header.number} does not follow block {parent.number}")
        # Last, so that NotYet implies that all other rules hold; and never cached, since clocks differ and advance.
        self.check_time(header, parent, lookup, now)

    def _check_link(self, header: Header, parent: Header, lookup: Lookup) -> None:
        """Check all rules that do not depend on the clock."""
        if header.parent_hash != parent.hash or header.number != parent.number + 1:  # NAK-7
            raise InvalidHeader("not-a-child", f"block {header.number} does not follow block {parent.number}")
        self._check_fields(header)
        expected = self._rule.after(parent, lookup)
        if header.difficulty != expected:  # NAK-11
            raise InvalidHeader("difficulty", f"says {header.difficulty}, the rule says {expected}")
        if not self._seal.holds(header, target_of(expected)):  # NAK-10
            raise InvalidHeader("proof-of-work", f"block {header.number} is not sealed")
        median = median_time_past(parent, lookup)
        if header.timestamp <= median:  # NAK-16
            raise InvalidHeader("time-too-old", f"{header.timestamp} is not after the median {median}")

    def check_time(self, header: Header, parent: Header, lookup: Lookup, now: int) -> None:
        """Raise NotYet if the header is further in the future than the limit and its ancestors allow."""
        if header.timestamp <= now // SECOND + self._future_limit_s:  # NAK-17
            return
        # If an accepted ancestor is itself too far ahead, clocks were fast when it was made: measure from it instead.
        latest = latest_clock_reading(parent, lookup)
        latest_allowed = now // SECOND + self._future_limit_s
        if latest > latest_allowed and header.timestamp <= latest + self._future_limit_s:  # NAK-33
            return
        # The least valid timestamp is always accepted, so that a chain made by fast clocks can continue.
        if header.timestamp > median_time_past(parent, lookup) + 1:  # NAK-31
            raise NotYet(
                "time-too-new", f"{header.timestamp} is over {self._future_limit_s} s ahead of {now // SECOND}"
            )

    def valid_from(self, header: Header) -> int:
        """Return the time (ns) from which `check_time` passes, whatever the header's ancestors are."""
        return (header.timestamp - self._future_limit_s) * SECOND

    def check_orphan(self, header: Header) -> None:
        """Check fields, minimum difficulty and proof of work without the parent. Raises InvalidHeader.

        This only makes it cost work to get a block buffered. The difficulty is the header's own claim, so `check` must
        follow once the parent is known.
        """
        self._check_fields(header)
        if not self._min_difficulty <= header.difficulty <= DIFFICULTY_MAX:  # NAK-22
            raise InvalidHeader("difficulty", f"{header.difficulty} is out of range")
        if not self._seal.holds(header, target_of(header.difficulty)):
            raise InvalidHeader("proof-of-work", f"block {header.number} is not sealed")

    def _check_fields(self, header: Header) -> None:
        if header.mix_hash != ZERO_HASH:  # NAK-8
            raise InvalidHeader("mix-hash", "the seal does not cover it, so it is zero")
        if header.uncles_hash != EMPTY_UNCLES_HASH:  # NAK-8
            raise InvalidHeader("uncles", "there are none")
        if len(header.extra_data) > EXTRA_BYTES_MAX:  # NAK-9
            raise InvalidHeader("extra-data", f"{len(header.extra_data)} bytes, at most {EXTRA_BYTES_MAX}")


@lru_cache(maxsize=16)
def rules_of(parameters: Parameters, genesis: Header, seal: SealCheck) -> HeaderRules:
    """Return the rules, shared by all nodes of this process with the same chain and seal check."""
    return HeaderRules(parameters, make_rule(parameters, genesis), seal)
