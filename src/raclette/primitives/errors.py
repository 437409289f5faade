"""The exception hierarchy.

A fault of a *peer* or user is counted and scored, and the node continues. Misuse by a *caller* is reported to the
programmer. Damage to the *store* stops the node. Safety invariants raise `InvariantBroken`, because `python -O` removes
asserts.
"""

# Shared wording of all error messages that advise starting without the database. It warns against deletion, because the
# database may hold the only copy of finalised blocks.
GIVE_UP_DATABASE = "move the database away and keep it, because it may hold the only copy of some final blocks"


class RacletteError(Exception):
    """Root of every error Raclette raises on purpose."""


class PeerFault(RacletteError):
    """A rule violation in external input; always recoverable.

    `reason` is a stable code ("bad-signature", "frame-too-large") for metrics and scores; the message is for people.
    """

    def __init__(self, reason: str, detail: str = "") -> None:
        super().__init__(f"{reason}: {detail}" if detail else reason)
        self.reason = reason
        self.detail = detail


class DecodeError(PeerFault):
    """Bytes that do not decode: truncated, too deep, too large, not canonical."""


class InvalidHeader(PeerFault):
    """A header that no honest node would have made."""


class NotYet(InvalidHeader):
    """A header that may become valid later, such as one dated ahead of this node's clock. It is not a fault."""


class Unjudged(NotYet):
    """A block for which users' code gives other results here, or lacks memory. It may be valid: no peer is blamed."""


class InvalidBlock(PeerFault):
    """A block whose content does not match its header or breaks the ledger's rules."""


class FalseBody(InvalidBlock):
    """A body that does not match its header or that no block may have. The header itself may still be valid."""


class UnknownParent(InvalidBlock):
    """A block on a parent that this node does not have (yet)."""


class InvalidCertificate(PeerFault):
    """A certificate without a quorum of distinct, entitled, correctly signed votes."""


class Refused(RacletteError):
    """A rejected transaction. `reason` is a stable code; the message has the values."""

    def __init__(self, reason: str, detail: str = "") -> None:
        super().__init__(detail or reason)
        self.reason = reason
        self.detail = detail


# The message of a refusal for overload. It begins like geth's for a full pool, which clients know as temporary.
OVERLOADED = "txpool is full: this node's links cannot carry more transactions now; send it again in a moment"


class Misuse(RacletteError, ValueError):
    """The caller passed something that can never work."""


class UnknownQuery(Misuse):
    """A ledger has no query of this name."""

    reason = "unknown-query"


class Pruned(RacletteError):
    """A request for `what`, which lies below block `first`, the lowest that this node keeps."""

    def __init__(self, what: str, first: int) -> None:
        super().__init__(
            f"pruned history unavailable: {what}; this node keeps the blocks from {first} on. "
            "Ask a node that keeps older ones: `raclette docs storage`"
        )
        self.what = what
        self.first = first


class ConfigError(Misuse):
    """A configuration value that cannot be used; the message names its path and what is accepted."""


class StoreDamaged(RacletteError):
    """Corrupt data on disk. `what` names the table and key; the message adds recovery advice."""

    # The recovery advice that ends every message.
    HELPS = (
        f"Restore a backup, or let the node download the chain again. Before either, {GIVE_UP_DATABASE}. "
        "Leave the node's other files in place. A validator loses the record of its votes with the database, "
        "and stops signing until you run the command that `raclette status` shows"
    )

    def __init__(self, what: str) -> None:
        super().__init__(what)
        self.what = what

    def __str__(self) -> str:
        return f"{self.what.rstrip('. ')}. {self.HELPS}"


class StoreRefused(RacletteError):
    """An undamaged but unusable database: another chain, a newer format, locked, or an I/O error.

    `may_pass` means that a retry works once the cause, such as a full disk, is gone.
    """

    def __init__(self, what: str, *, may_pass: bool = False) -> None:
        super().__init__(what)
        self.may_pass = may_pass


class MachineRefuses(RacletteError):
    """A resource that the operating system denies, perhaps temporarily."""


class InvariantBroken(RacletteError):
    """A violated safety property within this process, which is a bug. Never caught."""


class SelfCheckFailed(InvariantBroken):
    """An effect of the node's own engine that fails a self-check. The node must not sign again.

    The *engine* is the consensus protocol's state machine, and its *effects* are the writes and messages that it
    requests. The node checks them first, so that a bug cannot make it contradict its earlier votes.
    """


class CodeUnavailable(RacletteError):
    """A failure to compile or load machine code; the caller falls back to a slower implementation."""
