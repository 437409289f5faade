"""The hooks and the view of the chain that make an unchanged BFT engine end its term (TERM-20 to TERM-22).

A BFT engine knows only one validator set. To change the set, the node runs a new engine, an *instance*, for each
*term* (period of one set), and lets the old instance decide where its term ends:

    base <- ordinary blocks <- border <- fillers

The *border* names the *record* that describes the next set, and becomes the next term's `base`. It is allowed once the
record is *approved*: enough signatures for it exist. Empty *fillers* follow only because some protocols decide a block
after others are built on it; they never become final. Both kinds have a *mark* in the header's otherwise unused
(`mix_hash`, `nonce`): a border has (record hash, `BORDER`), and a filler (border hash, `FILLER`).

`instance.py` gives each instance a `TermFrame`, the hooks that set and check marks, and a `TermView` as its chain.
`TermsEngine`, which runs the instances, enters each border that they build in its `BorderAttempts`, and withholds
paused records from the frame's proposals. TERM-n are rules of spec/terms.md.
"""

from collections.abc import Callable, Sequence
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import ChainView, Draft
from raclette.engine.nesting import ALONE, Frame, Mark
from raclette.primitives.errors import InvalidHeader, NotYet
from raclette.protocols.terms.record import BORDER, FILLER

# The nonces of blocks at or above the end of a term.
END_NONCES = frozenset({BORDER, FILLER})
# Called with `TO_VOTE` or `TO_PROPOSE`; returns the hashes of the records whose border is allowed, the preferred first.
# Proposing is stricter: it also heeds the back-off, withdrawn approvals and those about to expire (TERM-20, TERM-21).
Approved = Callable[[bool], Sequence[bytes]]
TO_VOTE, TO_PROPOSE = False, True
# TERM-20: the first and the longest pause (s) before a leader proposes a record's border again; each attempt doubles
# it. Voters that lack the approvals let such a proposal time out. With shorter pauses, so many leaders in a row would
# fail that the consensus timeouts would grow to their caps.
RETRY_S, RETRY_MAX_S = 60, 480


class Unapproved(NotYet):
    """A border whose approvals this node lacks. As for any `NotYet`, the instance keeps the proposal and retries."""


class BorderAttempts:
    """A leader's back-off between its proposals of a border (TERM-20).

    Each attempt counts as failed at once, since a successful one ends the term. Times are seconds since 1970. `height`
    is that of the last border built for any record, or 0.
    """

    def __init__(self, chain: ChainView) -> None:
        self._chain = chain
        self.height = 0
        # Record hash -> the time of the last attempt, and the pause after it.
        self._pauses: dict[bytes, tuple[int, int]] = {}

    def add(self, border: Header, now: int) -> None:
        """Start the pause for a border that this node has built: RETRY_S at first, then twice the previous one."""
        _, pause = self._pauses.get(border.mix_hash, (0, 0))
        self._pauses[border.mix_hash] = now, min(2 * pause or RETRY_S, RETRY_MAX_S)
        self.height = border.number

    def allows(self, record_hash: bytes, now: int) -> bool:
        """Return whether this node may propose the record's border now.

        The record's pause must be over. If transactions wait, an ordinary block must also have become final at the
        height of the failed border.
        """
        attempted_at, pause = self._pauses.get(record_hash, (0, 0))  # no pause before the first attempt
        final = self._chain.finalized
        # The second test keeps borders from starving transactions, since a pause may be over before this leader's next
        # turn. `abs` allows for a clock that was set back.
        return abs(now - attempted_at) >= pause and not (final.number < self.height and self._chain.has_pending(final))


class TermFrame:
    """The hooks (`nesting.Frame`) that the instance calls when it builds or checks a block above `base`.

    Ordinary blocks are left to `outer_frame`, the hooks that `TermsEngine` itself was given, as is the time `now` (ns).
    The default, `ALONE`, leaves them unmarked and allows no empty ones.
    """

    def __init__(self, base: Header, outer_frame: Frame = ALONE, approved: Approved = lambda _: ()) -> None:
        self._base_height = base.number
        self._outer_frame = outer_frame
        self._approved = approved

    def has_ended(self, header: Header) -> bool:
        """Return whether the block is a border of this term, or lies above one."""
        # The height test excludes `base`, which may be the border of the previous term.
        return header.nonce in END_NONCES and header.number > self._base_height

    def mark(self, parent: Header, now: int) -> Mark:
        """Return the next block's mark: a filler's, a border's if one is due, or else the outer frame's (TERM-20)."""
        if self.has_ended(parent):
            return Mark(border_below(parent), FILLER)
        approved = self._approved(TO_PROPOSE)
        return Mark(approved[0], BORDER) if approved else self._outer_frame.mark(parent, now)

    def check(self, header: Header, parent: Header, now: int) -> None:
        """Check the header's mark. Raises InvalidHeader, Unapproved."""
        if self.has_ended(parent):
            self._check_filler(header, parent)
        elif header.nonce == BORDER:
            self._check_border(header)
        else:
            self._outer_frame.check(header, parent, now)

    def _check_border(self, header: Header) -> None:
        """TERM-21: a validator votes for a border only while it holds the approvals."""
        if header.mix_hash not in self._approved(TO_VOTE):
            raise Unapproved("not-yet", f"block {header.number} names a record that is not approved here")

    def _check_filler(self, header: Header, parent: Header) -> None:
        """TERM-22: only fillers follow a border."""
        if (header.nonce, header.mix_hash) != (FILLER, border_below(parent)):
            raise InvalidHeader("header-filler", f"block {header.number} lies above a border and is no filler")

    def worth(self, block: Block) -> bool:
        """Return whether the block may be proposed for its own sake.

        A border may, even if empty. A filler may not: an instance builds one only to decide an earlier block.
        """
        nonce = block.header.nonce
        return nonce == BORDER if nonce in END_NONCES else self._outer_frame.worth(block)

    def wanted(self, parent: Header) -> bool:
        """Return whether a border is due on `parent`, even without transactions (TERM-20)."""
        return bool(self._approved(TO_PROPOSE)) and not self.has_ended(parent)


def border_below(header: Header) -> bytes:
    """Return a border's own hash, or that of the border below a filler. `header` must be one of the two."""
    return header.hash if header.nonce == BORDER else header.mix_hash


class TermView:
    """The chain as a term's instance sees it: `base` is its genesis, and the term's signing `domain` its chain id.

    Above a border no transactions are pending or included. `unlabel` removes from a stored certificate the prefix that
    names its term. `on_border` is called with each border that the instance builds.
    """

    def __init__(
        self,
        chain: ChainView,
        base: Header,
        domain: int,
        frame: TermFrame,
        unlabel: Callable[[bytes], bytes],
        on_border: Callable[[Header], None] = lambda _: None,
    ) -> None:
        self._chain, self._frame, self._unlabel, self._on_border = chain, frame, unlabel, on_border
        # Votes sign the chain id, so a domain for each term keeps them from being replayed in another.
        self.chain_id, self.genesis = domain, base
        # Bind these two directly, bypassing `__getattr__`, because an engine calls them in nearly every event.
        self.header, self.block = chain.header, chain.block

    def __getattr__(self, name: str) -> Any:
        """Delegate all other members to the real chain."""
        if name == "_chain":  # unset while the object is being copied; looking it up would recurse
            raise AttributeError(name)
        return getattr(self._chain, name)

    @property
    def ahead(self) -> int:
        """Nanoseconds by which event time is ahead of the wall clock, after that clock was set back."""
        return getattr(self._chain, "ahead", 0)  # a chain need not have this member

    @property
    def finalized(self) -> Header:
        return self._chain.finalized

    def certificate(self, block_hash: bytes) -> bytes:
        # The base's certificate was made by the previous term's validators, so the instance must not read it.
        return b"" if block_hash == self.genesis.hash else self._unlabel(self._chain.certificate(block_hash))

    def has_pending(self, parent: Header) -> bool:
        """Return whether transactions wait for a block on `parent`. After a border they wait for the next term."""
        return not self._frame.has_ended(parent) and self._chain.has_pending(parent)

    def build(self, parent: Header, draft: Draft) -> Block:
        """Build a block from a `draft` that already has its mark. A filler gets no transactions; a border may."""
        block = self._chain.build(parent, draft._replace(transactions=()) if self._frame.has_ended(parent) else draft)
        if draft.nonce == BORDER:
            self._on_border(block.header)
        return block
