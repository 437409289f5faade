"""PBFT view change: leaving a stalled view and agreeing on the next one's base (Castro & Liskov 1999, 4.4).

The *base* is the block that a view's first new proposal extends. During a view change `core.active` is False, and
`core.view` is already the view to enter. `core.me` is this replica's number, or None without a vote. Quorums and f+1
are counted in *seats*, the replicas' voting weights. PBFT-n are rules of spec/pbft.md.

A replica leaves its view (`start`) on a timeout, at the end of the primary's tenure, or to follow f+1 others. The
engine then calls `try_new_view` after each event until a view is entered. Signatures are verified before a message gets
here. `core.start` is unrelated to the method: it is the number of the block on which this committee began.
"""

from raclette.protocols.pbft import records
from raclette.protocols.pbft.checkpoints import Checkpoints
from raclette.protocols.pbft.core import Core
from raclette.protocols.pbft.messages import NewView, ViewChange
from raclette.protocols.pbft.views import Base, choose_base, enter_view


class ViewChanging:
    """Collector of VIEW-CHANGEs (one per replica) that builds and checks NEW-VIEWs."""

    def __init__(self, core: Core, checkpoints: Checkpoints) -> None:
        self.core = core
        self.checkpoints = checkpoints

    def start(self, view: int) -> None:
        """Stop voting below `view` and broadcast a VIEW-CHANGE."""
        core = self.core
        if core.me is None:
            return
        change = core.own_view_change(view, core.checkpoint, core.prepared, core.me)
        core.view = view
        core.active = False
        # `gave_up` makes the engine double the timeout. The accepted chain (`tip`), our votes and the buffered
        # proposals belong to the old view.
        core.gave_up = True
        core.tip = None
        core.voted.clear()
        for slot in core.slots.values():
            slot.proposal = None
        core.view_changes[core.me] = change
        # PBFT-42: persist first, so that a restart cannot take us back to the old view.
        core.persist(records.VIEW_CHANGE, core.codec.encode(change))
        core.broadcast(change)

    def on_view_change(self, change: ViewChange) -> None:
        """Record a valid VIEW-CHANGE if it is its author's latest, and follow f+1 others."""
        core = self.core
        # Ignore our own message, and one for a view that we have left or already entered.
        if change.sender == core.me or change.view < core.view or (change.view == core.view and core.active):
            return
        previous = core.view_changes.get(change.sender)
        if (previous is not None and previous.view >= change.view) or not is_valid(change, core.start):
            return
        core.view_changes[change.sender] = change
        if change.checkpoint is not None:
            # Its stable checkpoint may advance our watermarks, or show that we must fetch blocks.
            self.checkpoints.learn(change.checkpoint)
        self._follow_others()

    def _follow_others(self) -> None:
        """Join the highest view that f+1 others have reached (PBFT-35; Castro & Liskov 1999, 4.5.2)."""
        core = self.core
        others = [(change.view, sender) for sender, change in core.view_changes.items() if sender != core.me]
        seats = 0
        # From the highest view down: once the seats exceed f, an honest replica is in `view` or beyond.
        for view, sender in sorted(others, reverse=True):
            seats += core.committee.weights[sender]
            if seats > core.committee.faults:
                if view > core.view:
                    self.start(view)
                return

    @property
    def is_quorum_waiting(self) -> bool:
        """Whether a quorum has moved to this view or beyond, which restarts the view timer (PBFT-36)."""
        core = self.core
        # Later views count, since a replica's later VIEW-CHANGE replaces its earlier one. A NEW-VIEW, in contrast,
        # needs a quorum for exactly its view.
        waiting = [sender for sender, change in core.view_changes.items() if change.view >= core.view]
        return core.committee.weigh(waiting) >= core.committee.quorum

    def try_new_view(self) -> None:
        """Send NEW-VIEW if this replica is the next primary and has a quorum and the base block."""
        core = self.core
        if core.active or core.me is None or core.committee.primary(core.view) != core.me:
            return
        senders = [sender for sender, change in core.view_changes.items() if change.view == core.view]
        while core.committee.weigh(senders) >= core.committee.quorum:
            # `fewest` selects a minimal quorum. The base is the prepared block of highest (view, height) in it.
            view_changes = tuple(core.view_changes[sender] for sender in core.committee.fewest(senders))
            base = choose_base(view_changes, core.final)
            # `holder` is the replica whose certificate names the base, or None if the base is our last final block.
            if base.holder is None or core.chain.header(base.block_hash) is not None:
                # PBFT-31: the NEW-VIEW carries the quorum of VIEW-CHANGEs that justifies it.
                message = core.own_new_view(core.view, view_changes)
                self._enter(message)
                # `_enter` has persisted it, so a restart cannot make us sign a second NEW-VIEW for this view.
                core.broadcast(message)
                return
            # Fetch the missing base, and meanwhile try a quorum without its holder: a Byzantine replica may name a
            # block that no other has, whereas an honest one will deliver it. Any quorum is safe, since it shares an
            # honest replica with every quorum that has committed a block.
            core.want(base.block_hash, core.committee.ids[base.holder])
            senders.remove(base.holder)

    def on_new_view(self, message: NewView) -> None:
        """Validate a NEW-VIEW, compute its base and enter the view."""
        core = self.core
        if message.view < core.view or (message.view == core.view and core.active) or message.sender == core.me:
            return
        if not self.proves(message):
            core.accuse(message.sender, "new-view-proof")
            return
        self._enter(message)

    def proves(self, message: NewView) -> bool:
        """Return whether a NEW-VIEW has valid VIEW-CHANGEs for its view from a quorum, none twice (PBFT-34)."""
        senders = {change.sender for change in message.view_changes}
        return (
            len(senders) == len(message.view_changes)
            and self.core.committee.weigh(senders) >= self.core.committee.quorum
            and message.view > 0  # view 0 begins without a NEW-VIEW
            and all(
                change.view == message.view and is_valid(change, self.core.start) for change in message.view_changes
            )
        )

    def choose(self, message: NewView) -> Base:
        """Return the base: the VIEW-CHANGEs' best prepared block, or our final block if that is higher (PBFT-77)."""
        return choose_base(message.view_changes, self.core.final)

    def _enter(self, message: NewView) -> None:
        core = self.core
        base = self.choose(message)
        enter_view(core, message.view, base.height, base.block_hash, message)
        for change in message.view_changes:
            if change.checkpoint is not None:
                self.checkpoints.learn(change.checkpoint)


def is_valid(change: ViewChange, start: int) -> bool:
    """Check a VIEW-CHANGE's certificates against its view and the starting block number `start` (PBFT-38)."""
    prepared, checkpoint = change.prepared, change.checkpoint
    if prepared is not None and (prepared.view >= change.view or prepared.height <= start):
        return False
    # A checkpoint belongs to no view, so its certificate must name view 0.
    return checkpoint is None or (checkpoint.view == 0 and checkpoint.height > start)
