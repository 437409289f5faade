"""Header validation for ballot candidates.

A *candidate* is a mined block that stands for election. Its *seal* is its proof of work, over the nonce and the
*prehash* (the hash of the header without nonce and mix hash). BAL-n are rules of spec/ballot.md.
"""

from raclette.chain.header import EMPTY_UNCLES_HASH, Header
from raclette.engine.contract import SealCheck
from raclette.primitives.errors import InvalidHeader, NotYet
from raclette.primitives.hashing import ZERO_HASH, sha256d
from raclette.primitives.units import MILLISECOND
from raclette.protocols.ballot.parameters import Parameters

# BAL-6: a header's extra data is a prefix of the miner's node id (its tag), then the claimed time in ms since 1970.
TAG_BYTES = 8
TIME_BYTES = 8
EXTRA_BYTES = TAG_BYTES + TIME_BYTES
MS_PER_S = 1_000
_HASH_SPACE = 1 << 256
# BAL-53: above this a target would hold fewer than two hashes.
DIFFICULTY_MAX = 1 << 255


def target_of(difficulty: int) -> int:
    """Return the largest valid hash for `difficulty` (1 to 2**255) expected hashes."""
    return _HASH_SPACE // difficulty - 1


class HashSeal:
    """BAL-5: real proof of work."""

    __slots__ = ()

    def holds(self, header: Header, target: int) -> bool:
        """Return whether the hash of prehash and nonce is at most the target."""
        return int.from_bytes(sha256d(header.prehash + header.nonce), "big") <= target


def claimed_ms(header: Header) -> int:
    """Return the creation time that the miner claims, in ms since 1970 (BAL-6); for genesis its timestamp.

    The rules compare this time; `timestamp` only repeats it in whole seconds. Genesis has no miner, and so no claim.
    """
    if header.number == 0:
        return header.timestamp * MS_PER_S
    return int.from_bytes(header.extra_data[TAG_BYTES:EXTRA_BYTES], "big")


def extra_data(node_id: bytes, claimed: int) -> bytes:
    """Return a candidate's extra data: miner tag and claimed time (BAL-6)."""
    return node_id[:TAG_BYTES] + claimed.to_bytes(TIME_BYTES, "big")


class CandidateRules:
    """The header rules of one chain. `seal` checks the work: a `HashSeal`, or a simulation's stand-in."""

    __slots__ = ("_allows_doubling", "_difficulty", "_future_limit_ms", "_seal")

    def __init__(self, parameters: Parameters, seal: SealCheck) -> None:
        self._difficulty = parameters.difficulty
        self._allows_doubling = parameters.voting_version == 2
        self._future_limit_ms = parameters.future_limit_ms
        self._seal = seal

    def _is_allowed(self, difficulty: int) -> bool:
        """Return whether `difficulty` is the base (BAL-4), in voting version 2 times any power of two (BAL-53).

        In version 2 voters prefer the hardest candidate, so miners outbid each other by doubling. Zero never passes,
        which makes `target_of` safe afterwards.
        """
        factor, remainder = divmod(difficulty, self._difficulty)
        if not self._allows_doubling:
            return factor == 1 and not remainder
        return not remainder and factor.bit_count() == 1 and difficulty <= DIFFICULTY_MAX

    def check(self, header: Header, parent: Header, now: int) -> None:
        """Check a header at `now` (ns). Raises InvalidHeader, or NotYet if valid but too early.

        `parent` must have been checked. The clock comes last, so that NotYet implies that all other rules hold.
        """
        if header.parent_hash != parent.hash or header.number != parent.number + 1:  # BAL-4
            raise InvalidHeader("not-a-child", f"block {header.number} does not follow block {parent.number}")
        if header.mix_hash != ZERO_HASH or header.uncles_hash != EMPTY_UNCLES_HASH:  # BAL-4
            raise InvalidHeader("header-fields", "mix hash and uncles are empty here")
        if len(header.extra_data) != EXTRA_BYTES:  # BAL-6
            raise InvalidHeader("extra-data", f"{len(header.extra_data)} bytes where {EXTRA_BYTES} belong")
        if not self._is_allowed(header.difficulty):  # BAL-4, BAL-53
            raise InvalidHeader("difficulty", f"says {header.difficulty}, a candidate costs {self._difficulty}")
        if not self._seal.holds(header, target_of(header.difficulty)):  # BAL-5
            raise InvalidHeader("proof-of-work", f"block {header.number} is not sealed")
        claimed = claimed_ms(header)
        if header.timestamp != claimed // MS_PER_S:  # BAL-6
            raise InvalidHeader("header-time", f"{header.timestamp} s is not {claimed} ms")
        if claimed <= claimed_ms(parent):  # BAL-7
            raise InvalidHeader("time-too-old", f"{claimed} is not after the parent's {claimed_ms(parent)}")
        # BAL-8: one millisecond after the parent is never too early, since no child can claim an earlier time.
        if claimed > now // MILLISECOND + self._future_limit_ms and claimed != claimed_ms(parent) + 1:
            raise NotYet("time-too-new", f"{claimed} is over {self._future_limit_ms} ms ahead")
