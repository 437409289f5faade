"""Fixed validator committee: seats, leader order, quorum sizes and the encoding of quorum certificates.

A voting protocol must know who votes, who leads next, and how many votes decide. `CommitteeParameters` reads that from
genesis and builds a `Committee`. A *replica* is a validator, and a *seat* one unit of voting weight. A committee never
changes: another validator set gets a new one, for a period called a *term*.

Of n seats, f = floor((n-1)/3) may be Byzantine. A quorum is ceil((n+f+1)/2), or 2f+1 for n = 3f+1: two quorums share at
least f+1 seats, hence an honest replica, and the n-f honest seats always form one. With crash faults only, f =
floor((n-1)/2) and a majority is a quorum.

A replica may hold several seats. It then votes with that weight and leads that often per rotation, and all its seats
fail together. The weights (2, 1, 1) give f = 1, a quorum of 3, and the leaders 0, 0, 1, 2 (0, 1, 2, 0 if `alternate`).

A certificate is a quorum of signatures over one statement. The functions at the end encode its signers as a bit field,
which cannot express a duplicate.
"""

from collections.abc import Callable, Collection, Container, Iterable, Iterator, Mapping, Sequence
from fractions import Fraction
from functools import lru_cache
from operator import itemgetter
from typing import Annotated, Any

from pydantic import AfterValidator, BeforeValidator, Field, ValidationInfo, field_validator

from raclette.engine.contract import HealthReport
from raclette.primitives.errors import ConfigError, DecodeError, Misuse
from raclette.primitives.immutable import Immutable
from raclette.primitives.rlp import (
    Item,
    as_bytes,
    bytes_to_int,
    encode_bytes,
    encode_length,
    int_to_bytes,
    list_prefix,
)
from raclette.primitives.signing import SIGNATURE_BYTES, Claim, parse_node_id
from raclette.protocols.parameters import ProtocolParameters

# Votes, and proofs with several certificates, grow quadratically with the committee. More validators would exceed the
# size limit of a network frame.
VALIDATORS_MAX = 128
# The limit on a committee's total seats. Each seat leads once per rotation, so Byzantine leaders may waste a third of a
# rotation in a row. With more seats, their timeouts could add up to days.
SEATS_MAX = 1_024
# Smallest committee that tolerates one Byzantine validator: n = 3f + 1.
BFT_MIN = 4

# (replica number, signature), numbers ascending and distinct.
Votes = tuple[tuple[int, bytes], ...]
_NUMBER, _SIGNATURE = itemgetter(0), itemgetter(1)
# Length of the sender's own part of an encoded vote. Votes for the same statement differ only in these last bytes:
# replica number (one byte below 128), length prefix (two), signature.
OWN_BYTES = 1 + 2 + SIGNATURE_BYTES
# Replica number -> that replica's bit in a certificate's bit field of signers.
_BITS = [1 << number for number in range(VALIDATORS_MAX)]


class Committee(Immutable):
    """Replicas in genesis order; a replica's number is its index.

    `size` counts replicas; `seats`, `faults` and `quorum` count seats. `weights` gives each replica's seats (empty: one
    each). `lies` says whether faults may be Byzantine; if not, a majority is a quorum. `faults_and_quorum(seats)` may
    return a protocol's own thresholds, or None for the standard ones.

    Raises Misuse for invalid weights, and ConfigError for thresholds that are out of range.
    """

    __slots__ = ("chain_id", "equal", "faults", "ids", "numbers", "quorum", "seats", "size", "turns", "weights")

    def __init__(
        self,
        ids: Sequence[bytes],
        chain_id: int,
        weights: Sequence[int] = (),
        *,
        alternate: bool = False,
        lies: bool = True,
        faults_and_quorum: Callable[[int], tuple[int, int] | None] = ProtocolParameters.faults_and_quorum,
    ) -> None:
        self.ids = tuple(ids)
        self.chain_id = chain_id  # not used here; protocols include it in what they sign
        self.numbers = {node_id: number for number, node_id in enumerate(self.ids)}
        self.size = len(self.ids)
        self.weights = tuple(weights) or (1,) * self.size
        if len(self.weights) != self.size or min(self.weights, default=1) < 1:
            raise Misuse(f"got the weights {self.weights} for {self.size} replicas; each needs one weight of 1 or more")
        self.equal = all(weight == 1 for weight in self.weights)  # if so, counting replicas is counting seats
        # The leaders' replica numbers for one rotation, which has one turn for each seat.
        self.turns = _interleaved_turns(self.weights) if alternate else _consecutive_turns(self.weights)
        self.seats = len(self.turns)
        self.faults = (self.seats - 1) // (3 if lies else 2)
        # This is ceil((n+f+1)/2) for Byzantine faults, and floor(n/2) + 1 for crashes.
        self.quorum = (self.seats + (self.faults if lies else 0) + 2) // 2
        if (thresholds := faults_and_quorum(self.seats)) is not None:  # the default function returns None
            faults, quorum = thresholds
            # The node relies on the standard values as bounds: a protocol may only lower `faults` or raise `quorum`.
            if not (0 <= faults <= self.faults and self.quorum <= quorum <= self.seats - faults):
                raise ConfigError(
                    f"`faults_and_quorum` gives {faults} faults and a quorum of {quorum} for {self.seats} seats (the "
                    f"total voting weight); accepted are 0 to {self.faults} faults, and a quorum from {self.quorum} to "
                    "the seats minus the faults"
                )
            self.faults, self.quorum = thresholds

    @property
    def unequal(self) -> dict[str, int]:
        """Seats by 0x node id, for status output; empty if each replica has one."""
        return {} if self.equal else {"0x" + node.hex(): self.weights[number] for node, number in self.numbers.items()}

    @property
    def may_be_offline(self) -> int:
        """How many replicas, whichever they are, may be offline while the others are a quorum."""
        return self.may_be_offline_besides(())

    def may_be_offline_besides(self, absent: Container[bytes]) -> int:
        """Return how many replicas may be offline in addition to those with the `absent` node ids."""
        # In the worst case the heaviest replicas fail. So count how many can be removed from the end of the sorted
        # weights while the remaining ones still add up to a quorum.
        lightest = sorted(self.weights[number] for node_id, number in self.numbers.items() if node_id not in absent)
        return sum(sum(lightest[:count]) >= self.quorum for count in range(len(lightest)))

    def status(self, leader: int, me: int | None) -> dict[str, object]:
        """Return part of an engine's status. `leader` and `me` are replica numbers; `me` is None for a non-member."""
        return {
            "leader": "0x" + self.ids[leader].hex(),
            "replica": me,
            "replicas": self.size,
            "seats": self.seats,
            "weights": self.unequal,
            "faults": self.faults,
            "quorum": self.quorum,
        }

    def health_report(self, leaders_given_up: int) -> HealthReport:
        """Return the health report of an engine that has abandoned `leaders_given_up` leaders for lack of progress."""
        seats = None if self.equal else dict(zip(self.ids, self.weights, strict=True))
        return HealthReport(self.quorum, seats, leaders_given_up=leaders_given_up)

    def weigh(self, numbers: Collection[int]) -> int:
        """Return the total seats of these distinct replicas."""
        # Fast path for the common case.
        if self.equal:
            return len(numbers)
        return sum([self.weights[number] for number in numbers])

    def weigh_votes(self, votes: Votes) -> int:
        """Return the total seats of the signers."""
        if self.equal:
            return len(votes)
        return sum([self.weights[number] for number, _ in votes])

    def fewest(self, numbers: Iterable[int]) -> list[int]:
        """Return a minimal quorum out of `numbers`, ascending. Prefers heavier replicas, then lower numbers.

        `numbers` must be distinct. If they are less than a quorum, all are returned.
        """
        if self.equal:
            return sorted(numbers)[: self.quorum]
        chosen: list[int] = []
        seats = 0
        for number in sorted(numbers, key=lambda number: (-self.weights[number], number)):
            if seats >= self.quorum:
                break
            chosen.append(number)
            seats += self.weights[number]
        return sorted(chosen)

    def fewest_votes(self, votes: Votes) -> Votes:
        """Return a minimal quorum out of `votes`, which are in ascending order."""
        if self.equal:
            return votes[: self.quorum]
        chosen = frozenset(self.fewest([number for number, _ in votes]))
        return tuple(vote for vote in votes if vote[0] in chosen)

    def claims(self, digest: bytes, votes: Iterable[tuple[int, bytes]]) -> tuple[Claim, ...]:
        """Return each (replica number, signature) over `digest` as a `Claim`, the form that the node verifies."""
        return tuple(Claim(self.ids[number], digest, signature) for number, signature in votes)

    @property
    def votes_bytes_max(self) -> int:
        """Largest encoding of a certificate's votes: signatures, bit field, RLP prefixes."""
        # One byte per replica is an upper bound for the bit field; the 20 bytes are for the prefixes.
        return self.size * (SIGNATURE_BYTES + 1) + 20


def _consecutive_turns(weights: Sequence[int]) -> tuple[int, ...]:
    return tuple(number for number, weight in enumerate(weights) for _ in range(weight))


def _interleaved_turns(weights: Sequence[int]) -> tuple[int, ...]:
    """Spread seats by nginx's smooth weighted round robin, so that another leader soon follows a crashed one."""
    # In each turn, every replica earns its weight in points. The one with most points leads, and pays the total weight.
    points, total, turns = [0] * len(weights), sum(weights), list[int]()
    for _ in range(total):
        points = [current + weight for current, weight in zip(points, weights, strict=True)]
        turns.append(points.index(max(points)))
        points[turns[-1]] -= total
    return tuple(turns)


# --- parameters -------------------------------------------------------------------------------------------------------


def _as_list(value: object) -> object:
    return list(value) if isinstance(value, tuple) else value


def _distinct_node_ids(texts: list[str]) -> list[str]:
    if len({parse_node_id(text) for text in texts}) != len(texts):
        raise ValueError("a node id is listed twice")
    return texts


# The pydantic type of the genesis parameter that lists a committee.
ValidatorList = Annotated[
    list[str],
    BeforeValidator(_as_list),
    AfterValidator(_distinct_node_ids),
    Field(
        min_length=1,
        max_length=VALIDATORS_MAX,
        description="Node ids, 0x and 64 hex digits each; the order gives the replicas their numbers.",
    ),
]

# The parameter that gives the replicas of a committee their seats. VALIDATORS_MAX also serves as the largest weight.
WeightList = Annotated[
    list[Annotated[int, Field(ge=1, le=VALIDATORS_MAX)]],
    BeforeValidator(_as_list),
    Field(
        max_length=VALIDATORS_MAX,
        description=f"Seats of each validator, 1 to {VALIDATORS_MAX}, in the same order; empty: one each.",
    ),
]


def with_even_turns(parameters: Mapping[str, Any]) -> dict[str, Any]:
    """Return the parameters of a new genesis or term, in which `alternate` defaults to true if a weight is above 1."""
    weights = parameters.get("weights")
    is_weighted = isinstance(weights, list | tuple) and any(weight != 1 for weight in weights)
    return {**parameters, "alternate": parameters.get("alternate", True)} if is_weighted else dict(parameters)


class CommitteeParameters(ProtocolParameters):
    """Base of the parameters of a protocol with a committee in genesis."""

    # A protocol may override two inherited members: `bears_liars` (true by default; false if it tolerates only crashes)
    # and `faults_and_quorum`. `Committee` gets them as `lies` and `faults_and_quorum`.

    validators: ValidatorList
    weights: WeightList = Field([])
    # Without `alternate`, a crashed replica with 32 seats costs 32 consecutive, growing timeouts.
    alternate: bool = Field(
        False,
        description="Leaders take turns evenly; false: each leads for as many turns in a row as it has seats. "
        "A new genesis or term with a weight above 1 gets true.",
    )
    # A validator that has lost the record of its own votes could contradict them, so it stops signing. It may resume in
    # a new term that lists its renewal code here (`protocols.terms.renewals`).
    renewal: str = Field(
        "", description="The codes of validators that have lost their voting record; `validators renew` sets it."
    )

    @field_validator("weights")
    @classmethod
    def _fits(cls, weights: list[int], info: ValidationInfo) -> list[int]:
        """Check that there is one weight for each validator, or none, and at most `SEATS_MAX` seats in all."""
        validators = info.data.get("validators", weights)  # absent if that field is invalid; then any count passes
        if weights and len(weights) != len(validators):
            raise ValueError(f"{len(weights)} weights for {len(validators)} validators; give one weight per validator")
        if sum(weights) > SEATS_MAX:
            raise ValueError(f"the weights add up to {sum(weights)} seats; accepted: at most {SEATS_MAX}")
        return weights

    @classmethod
    def written_out(cls, chosen: Mapping[str, Any]) -> dict[str, Any]:
        """Return the parameters for a new genesis: the user's `chosen` ones, over the defaults for new chains."""
        return with_even_turns(super().written_out(chosen))

    @property
    def node_ids(self) -> tuple[bytes, ...]:
        """The validators as bytes."""
        return tuple(parse_node_id(text) for text in self.validators)

    def committee(self, chain_id: int) -> Committee:
        """Build the committee for this chain."""
        return Committee(
            self.node_ids,
            chain_id,
            self.weights,
            alternate=self.alternate,
            lies=self.bears_liars,
            faults_and_quorum=self.faults_and_quorum,
        )

    @property
    def voters(self) -> int:
        """Number of validators."""
        return len(self.validators)

    def outage(self, stakes: Sequence[int], offline: int) -> Fraction | None:
        """Return the halt probability with the `offline` heaviest validators down: 1 or 0. Stakes are ignored."""
        # The chain id does not affect quorum sizes.
        return Fraction(offline > self.committee(chain_id=0).may_be_offline)

    def cautions(self) -> Iterator[str]:
        """Warn of too few validators, of one with too many seats, and of one that leads many turns in a row."""
        weights = self.weights or [1] * len(self.validators)
        if (thresholds := self.faults_and_quorum(sum(weights))) is not None:
            # The protocol has its own thresholds, of which the first is the number of faulty seats it tolerates.
            if max(weights) > thresholds[0]:
                cause = f"weights {max(weights)}" if max(weights) > 1 else f"validators {len(weights)}"
                tolerated = f"this protocol tolerates {thresholds[0]} faulty of {sum(weights)} seats"
                yield f"{cause}: one faulty validator can split or stop the chain; {tolerated}"
        elif self.bears_liars:  # the protocol tolerates Byzantine faults, not only crashes
            yield from cautions_of(weights)
        elif 2 * max(weights) >= sum(weights):  # without the heaviest validator, no majority is left
            yield f"validators {len(weights)}: one crash may stop the chain; use at least 3 validators of equal weight"
        if not self.alternate and len(weights) > 1 and max(weights) > 2:
            yield f"alternate false: an offline validator can cause {max(weights)} timeouts in a row; set it to true"


def cautions_of(weights: Sequence[int]) -> Iterator[str]:
    """Yield a warning if a single Byzantine validator can break a committee with these seats."""
    seats, largest = sum(weights), max(weights)
    faults = (seats - 1) // 3
    if len(weights) < BFT_MIN:
        yield f"validators {len(weights)}: one faulty validator can split or stop the chain; use at least {BFT_MIN}"
    elif largest > faults:
        yield f"weights {largest}: one validator can split or stop the chain; up to {faults} of {seats} seats are safe"


# --- the wire ---------------------------------------------------------------------------------------------------------


def encode_votes(votes: Votes) -> tuple[bytes, bytes]:
    """Return the signers' bit field and their signatures, concatenated in ascending order."""
    # Set the bit of each vote's replica number.
    signers = sum(map(_BITS.__getitem__, map(_NUMBER, votes)))
    return int_to_bytes(signers), b"".join(map(_SIGNATURE, votes))


# Cached: simulated replicas that count the same quorum share one encoding of several kilobytes.
@lru_cache(maxsize=16)
def encode_signed(before: bytes, votes: Votes, after: bytes = b"") -> bytes:
    """Return the RLP list of `before`, the votes and `after` (both already encoded), with few copies."""
    signers, signatures = encode_votes(votes)
    size = len(signatures)
    # 0x80 selects the RLP prefix of a string, here that of the concatenated signatures.
    head = before + encode_bytes(signers) + encode_length(size, 0x80)
    return b"".join((list_prefix(len(head) + size + len(after)), head, signatures, after))


def decode_votes(committee: Committee, signers: Item, signatures: Item) -> Votes:
    """Invert `encode_votes`. Raises DecodeError unless the signers are a quorum. Verifies no signature."""
    bits = bytes_to_int(signers, size_max=(committee.size + 7) // 8)
    if bits >> committee.size:
        raise DecodeError("certificate-signer", "number outside the committee")
    numbers = [number for number in range(committee.size) if bits >> number & 1]
    seats = committee.weigh(numbers)
    if seats < committee.quorum:
        raise DecodeError("certificate-quorum", f"signers with {seats} seats where {committee.quorum} are needed")
    joined = as_bytes(signatures, SIGNATURE_BYTES * len(numbers))
    return tuple(
        (number, joined[index * SIGNATURE_BYTES : (index + 1) * SIGNATURE_BYTES])
        for index, number in enumerate(numbers)
    )


def decode_sender(committee: Committee, item: Item) -> int:
    """Decode a replica number. Raises DecodeError."""
    number = bytes_to_int(item, size_max=2)
    if number >= committee.size:
        raise DecodeError("sender", f"{number} in a committee of {committee.size}")
    return number
