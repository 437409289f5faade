"""Entering a PBFT view and choosing its base, the block that its first new proposal extends.

View 0 is based on genesis, a later view on the highest-ranked prepared block in its NEW-VIEW. Replicas vote on the base
first and never below it, which lets one certificate cover a block's whole ancestry (see spec/pbft.md, "Safety").

A prepared certificate's *rank* is its (view, height). PBFT-n are rules of spec/pbft.md.
"""

from collections.abc import Iterable
from typing import NamedTuple

from raclette.chain.header import Header
from raclette.protocols.pbft import records
from raclette.protocols.pbft.core import Core
from raclette.protocols.pbft.messages import NewView, ViewChange


class Base(NamedTuple):
    """The block that a view starts from.

    `holder` is the number of the replica whose VIEW-CHANGE names it, or None if it is our own last final block.
    """

    height: int
    block_hash: bytes
    holder: int | None


def choose_base(view_changes: Iterable[ViewChange], final: Header) -> Base:
    """Return the prepared block of highest (view, height) (PBFT-32), or `final` if that is higher (PBFT-77).

    `final` is the caller's last final block. Castro & Liskov 1999, 4.4: "the one with the highest view number". Within
    a view, the higher block covers the lower.
    """
    best = None
    holder = None
    for change in view_changes:
        if change.prepared is not None and (best is None or change.prepared.rank > best.rank):
            best, holder = change.prepared, change.sender
    if best is None or best.height < final.number:
        return Base(final.number, final.hash, holder=None)
    return Base(best.height, best.block_hash, holder)


def enter_view(core: Core, view: int, base_height: int, base_hash: bytes, new_view: NewView | None) -> None:
    """Begin voting in `view`, which the caller has verified. `new_view` is None if a commit certificate proved it."""
    core.view = view
    core.active = True
    core.base_height, core.base_hash, core.new_view = base_height, base_hash, new_view
    # `tip`, the last block accepted in the view, stays None until ordering.py has found the base.
    core.tip = None
    core.voted.clear()
    # This flag makes the engine restart the view timer.
    core.entered_view = True
    for slot in core.slots.values():
        if slot.proposal is not None and slot.proposal.view != view:
            slot.proposal = None
    # Have all heights of the log checked for quorums again: votes of this view may have arrived early.
    core.touched.update(core.slots)
    # Cancel block requests. Blocks that are still needed are requested again at once; others may no longer exist.
    core.wanted.clear()
    for sender in [number for number, change in core.view_changes.items() if change.view <= view]:
        del core.view_changes[sender]
    _forget_unreachable_bodies(core)
    # PBFT-41: persist the accepted NEW-VIEW, so that a restart cannot contradict it.
    core.persist(records.VIEW, records.encode_view(core.codec, view, base_height, base_hash, new_view))


def _forget_unreachable_bodies(core: Core) -> None:
    """Delete the stored blocks, except the base, our highest prepared block, and their unfinalised ancestors."""
    reachable: set[bytes] = set()
    roots = [core.base_hash] if core.prepared is None else [core.base_hash, core.prepared.block_hash]
    for block_hash in roots:
        header = core.chain.header(block_hash)
        while header is not None and header.number > core.final.number and header.hash not in reachable:
            reachable.add(header.hash)
            header = core.chain.header(header.parent_hash)
        reachable.add(block_hash)
    for block_hash in [stored for stored in core.bodies if stored not in reachable]:
        core.forget_body(block_hash)
