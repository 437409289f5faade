"""Result type of submitting data, a transaction or a block."""

from dataclasses import dataclass, field
from enum import StrEnum

from raclette.library.hashes import Hash
from raclette.primitives.errors import NotYet, PeerFault, Refused, UnknownParent


class Status(StrEnum):
    """ACCEPTED: taken or already known. RETRY: temporarily refused. INVALID: refused, and not tried again."""

    ACCEPTED = "accepted"
    RETRY = "retry"
    INVALID = "invalid"


_TEMPORARY_REASONS = frozenset({"pool-full", "account-limit", "node-stopping", "node-failed"})


# What programs may compare an answer with.
_CODES = {Status.ACCEPTED: 1, Status.RETRY: 0, Status.INVALID: -1}


@dataclass(frozen=True, slots=True, eq=False)
class Answer:
    """Result of a submission: true if accepted, and as an integer 1 (accepted), 0 (retry) or -1 (invalid).

    `reason` explains a refusal; `hash` (32 bytes) is that of the transaction or block.
    """

    status: Status
    reason: str = ""
    hash: bytes = field(default=b"", repr=False)

    def __post_init__(self) -> None:
        object.__setattr__(self, "hash", Hash(self.hash))  # bytes that print in hexadecimal

    def __bool__(self) -> bool:
        return self.status is Status.ACCEPTED

    def __int__(self) -> int:
        return _CODES[self.status]

    def __eq__(self, other: object) -> bool:
        if isinstance(other, Answer):
            return (self.status, self.reason, self.hash) == (other.status, other.reason, other.hash)
        return int(self) == other if isinstance(other, int) else NotImplemented

    def __lt__(self, other: int) -> bool:
        return int(self) < other

    def __le__(self, other: int) -> bool:
        return int(self) <= other

    def __gt__(self, other: int) -> bool:
        return int(self) > other

    def __ge__(self, other: int) -> bool:
        return int(self) >= other

    def __hash__(self) -> int:
        return hash(int(self))

    @classmethod
    def refused(cls, refusal: Refused, transaction_hash: bytes = b"") -> Answer:
        """Return the answer for a refused transaction. One that is already pending counts as accepted."""
        if refusal.reason == "already-known":
            return cls(Status.ACCEPTED, refusal.reason, transaction_hash)
        status = Status.RETRY if refusal.reason in _TEMPORARY_REASONS else Status.INVALID
        return cls(status, f"{refusal.reason}: {refusal}", transaction_hash)

    @classmethod
    def fault(cls, fault: PeerFault, block_hash: bytes = b"") -> Answer:
        """Return the answer for a rejected block: RETRY if it is early or its parent is unknown."""
        is_temporary = isinstance(fault, NotYet | UnknownParent)
        return cls(Status.RETRY if is_temporary else Status.INVALID, str(fault), block_hash)


class Undecided(Answer):
    """The RETRY that `Peer.outcome` returns for a value that may still get into a block.

    In contrast, a plain RETRY from a submission means that the node has not taken the value.
    """

    __slots__ = ()

    @classmethod
    def of(cls, transaction_hash: bytes) -> Undecided:
        """Return the answer for the transaction with this hash."""
        return cls(Status.RETRY, "waits for a block", transaction_hash)

    def __repr__(self) -> str:
        return repr(Answer(self.status, self.reason, self.hash))
