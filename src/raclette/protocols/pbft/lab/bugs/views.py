"""Planted view-change bugs of PBFT: lost prepared certificates, unverified NEW-VIEWs, wrong timeouts.

These bugs measure whether the randomised tests find real mistakes. Each entry of `MUTANTS` has an id, the protocol, a
title, and the `source` that published the bug or the rule. `Swap(Class, "name", function)` monkey-patches the real
code, which is why the functions here take `self`. One of the checkers in `invariants` must then fire; `SAFETY` and
`PROGRESS` list those of agreement and of liveness. PBFT-n are rules of spec/pbft.md.

In a correct view change, each replica's VIEW-CHANGE carries its *lock*: its prepared certificate of highest *rank*,
which is (view, height). A NEW-VIEW holds a quorum of them. The view starts from their highest lock, the *base*, whose
sender is the `holder`; or, with `holder` None, from the replica's last final block if that is higher or no lock exists.

`core` is the replica's state: `me` is its number, `prepared` its lock, and `slots` its proposals and votes by height.
`tip` is the last block accepted in the view, or None while the base is missing. `active` is False during a view change.
"""

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.lab.mutants.contract import Mutant
from raclette.lab.mutants.planting import PROGRESS, SAFETY, Swap, mutant, with_quorum
from raclette.primitives.rlp import Item
from raclette.protocols import timeouts
from raclette.protocols.pbft.codec import Codec, FinalityProof
from raclette.protocols.pbft.messages import NewView, ViewChange, Vote
from raclette.protocols.pbft.ordering import Ordering
from raclette.protocols.pbft.timers import Timers
from raclette.protocols.pbft.view_change import ViewChanging
from raclette.protocols.pbft.views import Base, choose_base

# The original functions, saved before any patch so that their replacements can call them.
_start = ViewChanging.start
_on_new_view = ViewChanging.on_new_view
_choose = ViewChanging.choose
_decode_view_change = Codec._view_change
_find_base = Ordering._find_base
_accept_next = Ordering._accept_next
_rejection_reason = Ordering._rejection_reason
_decode_finality = Codec.decode_finality
_update = Timers.update
_on_vote = Timers.on_vote


def _final_as_base(changing: ViewChanging) -> Base:
    """Return the last final block as the base."""
    final = changing.core.final
    return Base(final.number, final.hash, holder=None)


def _choose_ignoring_prepared(self: ViewChanging, message: NewView) -> Base:
    return _final_as_base(self)


def _choose_or_final(self: ViewChanging, message: NewView) -> Base:
    """Choose the highest lock, even one below the last final block; without any lock, choose that block."""
    chosen = choose_base(message.view_changes, self.core.chain.genesis)
    return chosen if chosen.holder is not None else _final_as_base(self)


def _start_without_lock(self: ViewChanging, view: int) -> None:
    """Omit the prepared certificate from the VIEW-CHANGE, but keep it in memory."""
    prepared, self.core.prepared = self.core.prepared, None
    _start(self, view)
    self.core.prepared = prepared


def _start_and_forget(self: ViewChanging, view: int) -> None:
    """Drop the prepared certificate after the first VIEW-CHANGE."""
    _start(self, view)
    self.core.prepared = None


def _accept_any_new_view(self: ViewChanging, message: NewView) -> bool:
    """Take every NEW-VIEW as proof of its view."""
    return True


def _choose_from_highest_only(self: ViewChanging, message: NewView) -> Base:
    """Examine only the highest-ranked certificate; if it is invalid, ignore all others too."""
    changes = [change for change in message.view_changes if change.prepared is not None]
    best = max(changes, key=lambda change: _rank(change), default=None)
    if best is None or best.prepared is None or len(best.prepared.votes) < self.core.committee.quorum:
        return _final_as_base(self)
    return Base(best.prepared.height, best.prepared.block_hash, best.sender)


def _rank(change: ViewChange) -> tuple[int, int]:
    return change.prepared.rank if change.prepared is not None else (-1, -1)


def _decode_any_prepared(self: Codec, items: list[Item]) -> ViewChange:
    """Decode a VIEW-CHANGE as if one signer were a quorum, so that invalid certificates reach the engine."""
    change: ViewChange = with_quorum(self.committee, 1, lambda: _decode_view_change(self, items))
    return change


def _choose_by_height(self: ViewChanging, message: NewView) -> Base:
    """Choose the prepared block with the greatest (height, view), instead of (view, height)."""
    best: tuple[int, int, bytes, int] | None = None  # (height, view, block hash, sender)
    for change in message.view_changes:
        if change.prepared is not None:
            candidate = (change.prepared.height, change.prepared.view, change.prepared.block_hash, change.sender)
            best = candidate if best is None else max(best, candidate)
    if best is None:
        return _choose(self, message)
    height, _, block_hash, sender = best
    return Base(height, block_hash, sender)


def _on_new_view_again(self: ViewChanging, message: NewView) -> None:
    """Accept a second NEW-VIEW for the current view."""
    core = self.core
    active = core.active
    # Pretend that the replica still waits to enter this view.
    core.active = active and message.view != core.view
    _on_new_view(self, message)
    core.active = core.active or active  # undo the pretence if the message was refused


def _find_base_if_locked_on(self: Ordering, me: int) -> None:
    """Refuse a base that does not extend our own lock, whereas a correct replica follows the NEW-VIEW."""
    core = self.core
    # If a locked replica is about to adopt a base that is not final, walk back from it to the lock's height.
    if core.tip is None and core.active and core.prepared is not None and core.base_height > core.final.number:
        ancestor: Header | None = core.chain.header(core.base_hash)
        while ancestor is not None and ancestor.number > core.prepared.height:
            ancestor = core.chain.header(ancestor.parent_hash)
        # Refuse the base if the lock is not final yet and the walk ended at another block (None: header unknown).
        if (
            core.prepared.height > core.final.number
            and ancestor is not None
            and ancestor.hash != core.prepared.block_hash
        ):
            return
    _find_base(self, me)


def _accept_if_locked_on(self: Ordering, me: int) -> bool:
    """Refuse any other block at the height of a lock that is not final. Return whether the tip advanced."""
    core, lock = self.core, self.core.prepared
    if core.tip is not None and lock is not None and core.final.number < lock.height == core.tip.number + 1:
        slot = core.slots.get(lock.height)
        if slot is not None and slot.proposal is not None and slot.proposal.header.hash != lock.block_hash:
            return False
    return _accept_next(self, me)


def _validate_on_any_parent(self: Ordering, tip: Header, sender: int, header: Header, block: Block) -> str:
    """Validate a proposal against its own parent instead of the tip; return the reason to refuse it, or ""."""
    parent = self.core.chain.header(header.parent_hash)
    return _rejection_reason(self, tip if parent is None else parent, sender, header, block)


def _decode_unlinked(self: Codec, header: Header, certificate: bytes) -> FinalityProof:
    """Accept a certificate whose headers do not link the block to the committed one."""
    proof = self._parse_finality(header, certificate)
    # `descendants` are those headers. More than `window` of them are still refused, by the original decoder.
    return proof if len(proof.descendants) <= self.window else _decode_finality(self, header, certificate)


def _never_shorten_timeout(self: Timers) -> None:
    """Keep the timeout raised after progress."""


def _uncapped_timeout_ms(self: Timers) -> int:
    """Double the timeout for each view change that `patience` has counted, ignoring the configured cap."""
    return self.core.parameters.view_timeout_ms << min(self.patience.doublings, 32)


def _double_without_cap(self: Timers, *, has_tenure: bool) -> None:
    self.patience.doublings += 1


def _on_backup_vote(self: Timers, vote: Vote) -> None:
    """Take only backups' late votes as signs of a slow network, not the primary's (such as its PRE-PREPARE)."""
    if vote.sender != self.core.committee.primary(vote.view):
        _on_vote(self, vote)


def _ignore_higher_views(self: ViewChanging) -> None:
    """Ignore the others' views and wait for the local timer."""


def _always_run_view_timer(self: Timers, *, view_needed: bool, batch_needed: bool, restart_view: bool) -> None:
    """Run the view timer even when no block is due. `core.me` is None only for a node outside the committee."""
    _update(self, view_needed=self.core.me is not None, batch_needed=batch_needed, restart_view=restart_view)


# "Caught by" names the checkers that fire in the bug's stored run (tests/replays/test_mutants_caught).
MUTANTS: tuple[Mutant, ...] = (
    mutant(
        "P5",  # breaks PBFT-32; caught by "view-base"
        "pbft",
        "a view change drops prepared certificates: the new primary starts from what it has finalised",
        source="johnhenry/raijin #8",
        invariants=SAFETY,
        swaps=(Swap(ViewChanging, "choose", _choose_ignoring_prepared),),
    ),
    mutant(
        "P6",  # breaks PBFT-34; caught by "view-quorum"
        "pbft",
        "a NEW-VIEW is accepted without its quorum of VIEW-CHANGEs",
        source="Castro & Liskov 1999, 4.4; boscore/bos #166",
        invariants=(*SAFETY, *PROGRESS),
        swaps=(Swap(ViewChanging, "proves", _accept_any_new_view),),
    ),
    mutant(
        "P7",  # breaks PBFT-38; caught by "view-base"
        "pbft",
        "one invalid prepared certificate in a VIEW-CHANGE hides the valid ones of the others",
        source="vmware/concord-bft #50",
        invariants=SAFETY,
        swaps=(
            Swap(Codec, "_view_change", _decode_any_prepared),
            Swap(ViewChanging, "choose", _choose_from_highest_only),
        ),
    ),
    mutant(
        "P8",  # breaks PBFT-32; caught by "view-base"
        "pbft",
        "the prepared block of a new view is picked by height before view",
        source="Castro & Liskov 1999, 4.4: the highest view number decides",
        invariants=SAFETY,
        swaps=(Swap(ViewChanging, "choose", _choose_by_height),),
    ),
    mutant(
        "I1",  # breaks PBFT-39; caught by "view-base"
        "pbft",
        "VIEW-CHANGEs do not carry what was prepared (no lock is carried over)",
        source="EIP-650 IBFT; Saltini, arXiv:1901.07160; Saltini & Hyland-Wood, arXiv:2002.03613",
        invariants=SAFETY,
        swaps=(
            Swap(ViewChanging, "start", _start_without_lock),
            Swap(ViewChanging, "choose", _choose_or_final),
        ),
    ),
    mutant(
        "H4",  # breaks PBFT-21; caught by "view-base"
        "pbft",
        "the prepared certificate is lost in the second of two view changes in a row",
        source="sei-protocol/sei-chain #3029",
        invariants=SAFETY,
        swaps=(
            Swap(ViewChanging, "start", _start_and_forget),
            Swap(ViewChanging, "choose", _choose_or_final),
        ),
    ),
    mutant(
        "H6",  # breaks PBFT-34; caught by "view-base"
        "pbft",
        "a second NEW-VIEW for the same view is entered too (>= instead of >): two votes for one position",
        source="EspressoSystems/HotShot #3971",
        invariants=(*SAFETY, *PROGRESS),
        swaps=(Swap(ViewChanging, "on_new_view", _on_new_view_again),),
    ),
    mutant(
        "I2",  # breaks PBFT-33; caught by "liveness"
        "pbft",
        "a replica that has prepared a block votes for no other at its height, even in later views",
        source="Saltini, arXiv:1901.07160 (revised IBFT: locks on different blocks); tendermint #1047 (T2)",
        invariants=PROGRESS,
        swaps=(
            Swap(Ordering, "_find_base", _find_base_if_locked_on),
            Swap(Ordering, "_accept_next", _accept_if_locked_on),
        ),
    ),
    mutant(
        "H2",  # breaks PBFT-12 and PBFT-25; caught by "rules"
        "pbft",
        "the parents of proposals, and of the headers in a certificate, are not checked",
        source="relab/hotstuff #249 (found by Twins)",
        invariants=(*SAFETY, "rules"),
        swaps=(
            Swap(Ordering, "_rejection_reason", _validate_on_any_parent),
            Swap(Codec, "decode_finality", _decode_unlinked),
        ),
    ),
    mutant(
        "P14",  # breaks PBFT-55 and PBFT-56; caught by "patience"
        "pbft",
        "view timeouts double without a cap and never decrease",
        source="hyperledger/besu #7642 (a round timer of 4096 s)",
        invariants=(*PROGRESS, "patience"),
        swaps=(
            Swap(Timers, "on_progress", _never_shorten_timeout),
            Swap(Timers, "view_timeout_ms", property(_uncapped_timeout_ms)),
            Swap(Timers, "on_view_change", _double_without_cap),
        ),
    ),
    mutant(
        "P14b",  # breaks PBFT-35; caught by "left-behind"
        "pbft",
        "a replica does not join the view that f+1 others have reached",
        source="Castro & Liskov 1999, 4.5.2; besu-docs #611",
        invariants=PROGRESS,
        swaps=(Swap(ViewChanging, "_follow_others", _ignore_higher_views),),
    ),
    mutant(
        "P15",  # breaks PBFT-54; caught by "bounded-views"
        "pbft",
        "the view timer runs before a block is due: an idle network keeps changing its primary",
        source="hyperledger/besu #2095, #10917",
        invariants=PROGRESS,
        swaps=(Swap(Timers, "update", _always_run_view_timer),),
    ),
    mutant(
        "R30",  # caught by "liveness"
        "pbft",
        "only late votes of backups raise the cap of the view timeout, and none votes if a hop exceeds the cap",
        source="raclette docs pbft, PBFT-55",
        invariants=PROGRESS,
        swaps=(
            Swap(Timers, "on_new_view", lambda self, message: None),  # a late NEW-VIEW does not raise the cap
            Swap(Timers, "on_vote", _on_backup_vote),
            Swap(timeouts, "STALLED_MAX", 1 << 32),  # nor do many views without a final block raise the cap
        ),
    ),
)
