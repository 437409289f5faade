"""The node's checks of its own engine: they judge all effects of an event before the first is carried out.

The engine is the consensus protocol's state machine. The checks stop the node before a bug in the engine makes it
contradict itself. CHECK-n are rules of spec/self-checks.md. For each event, the engine returns *effects*:

- `Persist` stores a key and value (a *record*). Its promises must agree with those of earlier records.
- `Broadcast`, `Send` and `Publish` send a message. Its promises must be in records already, to survive a crash.
- `Adopt` moves the chain's head, and `Finalize` makes a block final. Neither may replace a final block.

The protocol's `PromiseReader` extracts the *promises*. A *vote* binds one value to a *slot*, such as a block hash to a
view and height. A *lock* is a *rank*, a tuple of numbers that must never fall. Promises can conflict only if they have
the same `kind`, a name that the protocol chooses, and the same *scope*. The scope is b"" for the node's engine. If that
runs an inner engine for each committee, `InnerPromises` gives their promises scopes of their own.

A *term* is the period of one validator set; it begins above its `base` block.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import pairwise
from operator import attrgetter
from typing import Any, NoReturn, cast

from raclette.chain.chain import Chain
from raclette.chain.header import Header
from raclette.engine.contract import Engine, optional_members
from raclette.engine.effects import Adopt, Broadcast, Effect, Finalize, Persist, Publish, Send
from raclette.engine.message import Message
from raclette.engine.promises import InnerPromises, LockPromise, Promise, PromiseReader, VotePromise
from raclette.node.consensus.engine_records import load_records
from raclette.node.host import Flush, HostEffect, Transmit
from raclette.primitives.errors import SelfCheckFailed
from raclette.primitives.signing import Signer
from raclette.protocols.records import read_records
from raclette.protocols.terms import Terms, TermsEngine
from raclette.store.contract import Store

SECOND_VOTE = "CHECK-1, no second vote"
LOWER_LOCK = "CHECK-2, no lower lock"
UNSTORED = "CHECK-3, no promise sent before it is stored"
FINAL_REPLACED = "CHECK-4, no final block replaced"
TERM_SKIPPED = "CHECK-5, no term skipped"

# CHECK-8: the most votes of one kind and scope, and the most inner scopes, that stay in memory between events. Others
# are read from the records when needed.
VOTES_MAX = 128
SCOPES_MAX = 4
# Recent signatures that are remembered. `_shorten` leaves at least this many votes, so a signature's vote is known even
# if its record has been overwritten.
SIGNATURES_MAX = VOTES_MAX // 2

# For an engine without a reader. Only its blocks, terms and flushes are checked.
_NO_PROMISES = PromiseReader(lambda key, value: (), lambda message: ())


class WatchedSigner:
    """A wrapper of the engine's signer, which tells the engine's own messages from those that it only relays.

    `recent` has the latest signatures, oldest first. Each maps to True until `SelfChecks` has checked its message.
    """

    def __init__(self, signer: Signer) -> None:
        self._signer = signer
        self.public_key = signer.public_key
        self.recent: dict[bytes, bool] = {}

    def sign(self, digest: bytes) -> bytes:
        signature = self._signer.sign(digest)
        self.recent[signature] = True
        return signature

    def draw(self, alpha: bytes) -> bytes:
        """Return the key's verifiable random draw (VRF) for the input `alpha`. Draws are not tracked in `recent`."""
        return self._signer.draw(alpha)


class _Stored:
    """The promises that the records of one scope hold or have held: values by kind and slot, and ranks by kind."""

    def __init__(self) -> None:
        self.votes: defaultdict[str, dict[tuple[int | bytes, ...], bytes]] = defaultdict(dict)
        self.ranks: defaultdict[str, tuple[int, ...]] = defaultdict(tuple)  # (): none yet, below every rank


class SelfChecks:
    """Checker of one node's engine. Its methods raise SelfCheckFailed, and keep that as `failure` (CHECK-7)."""

    def __init__(self, engine: Callable[[], Engine], signer: WatchedSigner, chain: Chain, store: Store) -> None:
        self.failure: SelfCheckFailed | None = None
        self._reader = optional_members(engine()).promise_reader or _NO_PROMISES
        self._signer, self._chain, self._store = signer, chain, store
        self._scopes: dict[bytes, _Stored] = {}  # a cache that `_load` fills, in order of first use
        self._may_exceed_limits = False  # asks `check` to trim that cache after the event
        self._engine = engine
        # The engine's terms as of the last check; None unless it supports changes of the validator set.
        self._terms = first.terms if isinstance(first := engine(), TermsEngine) else None
        if self._terms is not None:
            self._check_order(self._terms)

    def check(self, effects: tuple[Effect, ...]) -> None:
        """Check the effects of one event, in their order."""
        # No effect is carried out yet, so these two follow where the effects so far will take the chain.
        head, final = self._chain.head, self._chain.finalized
        for effect in effects:
            if type(effect) is Persist:
                key, value = effect  # the value None deletes the record
                if value is not None and (promises := self._reader.in_record(key, value)):
                    self._check_stored(promises, scope=b"")
            elif type(effect) is Broadcast or type(effect) is Send or type(effect) is Publish:
                self._check_message(effect.message, final)
            elif type(effect) is Adopt:
                head = self._check_adopted(effect.block_hash, head, final)
            elif type(effect) is Finalize:
                final = self._check_finalised(effect.block_hash, head, final)
        if self._terms is not None and (terms := cast(TermsEngine, self._engine()).terms) is not self._terms:
            self._check_terms(terms, final)
        if self._may_exceed_limits or len(self._signer.recent) > SIGNATURES_MAX:
            self._forget_oldest()

    def _fail(self, rule: str, detail: str) -> NoReturn:
        self.failure = SelfCheckFailed(f"node 0x{self._signer.public_key.hex()} failed {rule}: {detail}")
        raise self.failure

    # --- promises ---------------------------------------------------------------------------------------------------

    def _check_stored(self, promises: Sequence[Promise], scope: bytes) -> None:
        """Check the promises of a new record against the earlier ones, and remember them."""
        stored = self._scopes.get(scope) or self._load(scope)
        for promise in promises:
            if type(promise) is VotePromise:
                votes = stored.votes[promise.kind]
                if votes.setdefault(promise.slot, promise.value) != promise.value:
                    self._fail_vote(promise, votes[promise.slot])
                if len(votes) > VOTES_MAX:
                    self._may_exceed_limits = True
            elif type(promise) is LockPromise:
                rank = stored.ranks[promise.kind]
                if promise.rank < rank:
                    self._fail(LOWER_LOCK, f"{promise.kind} would fall from {rank} to {promise.rank}")
                stored.ranks[promise.kind] = promise.rank
            elif type(promise) is InnerPromises:
                self._check_stored(promise.promises, promise.scope)

    def _check_message(self, message: Message, final: Header) -> None:
        """Check a message if it is the first to carry a signature of this engine (CHECK-6)."""
        # A claim is a signature with its author and digest. A message's first claim is that of its author.
        # Relayed messages are exempt, even those with our key, so that no peer can make a check fail.
        claims, recent = message.claims(), self._signer.recent
        if claims and recent.get(claims[0].signature) and (promises := self._reader.in_message(message)):
            self._check_sent(promises, b"", message, final)
            recent[claims[0].signature] = False

    def _check_sent(self, promises: Sequence[Promise], scope: bytes, message: Message, final: Header) -> None:
        """Check that the records have the promises of a message."""
        stored = self._scopes.get(scope) or self._load(scope)
        for promise in promises:
            if type(promise) is VotePromise:
                is_known = stored.votes[promise.kind].get(promise.slot) == promise.value
                # With `unless_final`, a vote for the last final block needs no record.
                if not is_known and not (promise.unless_final and promise.value == final.hash):
                    self._check_unknown_vote(promise, scope, message)
            elif type(promise) is LockPromise:
                if promise.rank != stored.ranks[promise.kind]:
                    self._check_other_rank(promise, stored.ranks[promise.kind], message)
            elif type(promise) is InnerPromises:
                self._check_sent(promise.promises, promise.scope, message, final)

    def _check_unknown_vote(self, vote: VotePromise, scope: bytes, message: Message) -> None:
        """Check a sent vote that matches none in memory against the stored records."""
        value = self._load(scope).votes[vote.kind].get(vote.slot)
        if value is None:
            self._fail(UNSTORED, f"no record has the {vote.kind} at {_shown(vote.slot)} of a {message.kind} message")
        if value != vote.value:
            self._fail_vote(vote, value)

    def _check_other_rank(self, lock: LockPromise, rank: tuple[int, ...], message: Message) -> None:
        """Check a sent lock that differs from the stored `rank`. A rank of zeros needs no record."""
        if lock.rank > rank and any(lock.rank):
            self._fail(UNSTORED, f"a {message.kind} message needs {lock.kind} {lock.rank}; stored is {rank or 'none'}")
        # `or_higher` marks a message that may be sent although the stored rank is higher.
        if lock.rank < rank and not lock.or_higher:
            self._fail(LOWER_LOCK, f"a {message.kind} message shows {lock.kind} {lock.rank}; stored is {rank}")

    def _fail_vote(self, vote: VotePromise, earlier: bytes) -> NoReturn:
        self._fail(SECOND_VOTE, f"{vote.kind} at {_shown(vote.slot)} is 0x{vote.value.hex()} after 0x{earlier.hex()}")

    def check_flushed(self, following: Iterable[HostEffect]) -> None:
        """Check that a disk flush precedes the first frame sent. Call this after carrying out an event's effects.

        `following` is the I/O that the node has queued since it wrote the event's last record.
        """
        for effect in following:
            if type(effect) is Flush:
                return
            if type(effect) is Transmit:
                self._fail(UNSTORED, f"a {effect.kind} message would leave before the last record is on disk")

    def _load(self, scope: bytes) -> _Stored:
        """Merge a scope's promises from the database into its cache entry, and return that. Raises StoreDamaged."""
        stored = self._scopes.setdefault(scope, _Stored())
        promises: list[Promise] = []
        read_records(load_records(self._store), lambda key, value: promises.extend(self._reader.in_record(key, value)))
        promises = list(_in_scope(promises, wanted=scope, scope=b""))
        votes = (promise for promise in promises if isinstance(promise, VotePromise))
        # Insert low slots first, since `_shorten` drops entries in order of insertion.
        for vote in sorted(votes, key=attrgetter("kind", "slot")):
            stored.votes[vote.kind].setdefault(vote.slot, vote.value)
        for lock in (promise for promise in promises if isinstance(promise, LockPromise)):
            stored.ranks[lock.kind] = max(lock.rank, stored.ranks[lock.kind])
        self._may_exceed_limits = True
        return stored

    def _forget_oldest(self) -> None:
        """Enforce the limits on memory.

        Call only after checking a whole event: its records are not stored yet, so `_load` could not restore them.
        """
        self._may_exceed_limits = False
        # Keep the outermost scope (b"") and the newest inner ones.
        for scope in [scope for scope in self._scopes if scope][:-SCOPES_MAX]:
            del self._scopes[scope]
        for stored in self._scopes.values():
            for votes in stored.votes.values():
                _shorten(votes, VOTES_MAX)
        _shorten(self._signer.recent, SIGNATURES_MAX)

    # --- blocks and terms -------------------------------------------------------------------------------------------

    def _check_adopted(self, block_hash: bytes, head: Header, final: Header) -> Header:
        """Check that the new head descends from the final block, and return its header.

        An unknown block fails too, since the chain has dropped the blocks that conflict with a final one.
        """
        header = self._chain.header(block_hash)
        # `head` is or descends from `final`, so its child needs no search. A block counts as its own ancestor.
        if header is None or not (header.parent_hash == head.hash or self._chain.is_ancestor(final.hash, block_hash)):
            detail = f"is no known descendant of the final block {final.number}, 0x{final.hash.hex()}"
            self._fail(FINAL_REPLACED, f"the new head 0x{block_hash.hex()} {detail}")
        return header

    def _check_finalised(self, block_hash: bytes, head: Header, final: Header) -> Header:
        """Check that the block to finalise is on the head's branch, and return the highest final block after that."""
        if block_hash == head.hash:
            return head
        header = self._chain.header(block_hash)
        if header is None or not self._chain.is_ancestor(block_hash, head.hash):
            detail = f"is not on the branch of the head {head.number}, 0x{head.hash.hex()}"
            self._fail(FINAL_REPLACED, f"the new final block 0x{block_hash.hex()} {detail}")
        return header if header.number > final.number else final

    def _check_terms(self, terms: Terms, final: Header) -> None:
        """Check that the terms continue the former ones, each above a final block."""
        former, self._terms = self._terms or terms, terms  # `or` is for the type checker: `_terms` is set here
        self._check_order(terms)
        # The list of terms may only grow: the formerly current term must still be at its index.
        count = len(former.all)
        if len(terms.all) < count or terms.all[count - 1].id != former.current.id:
            self._fail(TERM_SKIPPED, f"term {terms.current.number} does not continue term {former.current.number}")
        for term in terms.all[count:]:
            if not self._chain.is_ancestor(term.base.hash, final.hash):
                self._fail(TERM_SKIPPED, f"term {term.number} begins above the unfinal block {term.base.number}")

    def _check_order(self, terms: Terms) -> None:
        for before, term in pairwise(terms.all):
            if term.number != before.number + 1 or term.record.previous != before.id:
                self._fail(TERM_SKIPPED, f"term {term.number} is not the successor of term {before.number}")


def _in_scope(promises: Iterable[Promise], wanted: bytes, scope: bytes) -> Iterator[Promise]:
    """Yield the votes and locks of the `wanted` scope. `promises` belong to `scope`, but may contain inner scopes."""
    for promise in promises:
        if isinstance(promise, InnerPromises):
            yield from _in_scope(promise.promises, wanted, promise.scope)
        elif scope == wanted:
            yield promise


def _shorten(entries: dict[Any, Any], limit: int) -> None:
    """Drop all but the newest `limit // 2` entries if there are more than `limit`, so that this is seldom needed."""
    if len(entries) > limit:
        for key in list(entries)[: -(limit // 2)]:
            del entries[key]


def _shown(slot: tuple[int | bytes, ...]) -> str:
    return "/".join(f"0x{part.hex()}" if isinstance(part, bytes) else str(part) for part in slot)
