"""State of a PBFT replica, shared by ordering, finality, checkpoints, view change, recovery and timers.

Each part only changes state; at the end of an event the engine takes all steps that the new state allows.

A view's *base* is the block that its first new proposal extends. `CommitteeCore` adds `me` (this replica's number, or
None without a vote), `start` (the height above which voting begins), `final` (the last final header) and `frame` (the
hooks by which an engine that wraps this one marks and checks blocks). PBFT-n are rules of spec/pbft.md.

A block is *accepted* when this replica takes its proposal (`tip`), *prepared* with a quorum of PREPAREs, and *final*
with a quorum of COMMITs for it or a descendant. The *watermarks* `low` and `high` bound the heights in the log.
"""

from raclette.chain.header import Header
from raclette.engine.contract import EngineSetup
from raclette.protocols.core import CommitteeCore
from raclette.protocols.pbft.codec import Codec
from raclette.protocols.pbft.log import Slot
from raclette.protocols.pbft.messages import CheckpointVote, Commit, NewView, Prepare, ViewChange
from raclette.protocols.pbft.parameters import Parameters
from raclette.protocols.pbft.quorum import Certificate, Committee
from raclette.protocols.pbft.statement import Statement


class Core(CommitteeCore):
    """Shared replica state and signing helpers. Heights are block numbers."""

    # For speed: CPython reads an object's attributes more slowly if more than 30 of them are not in `__slots__`.
    __slots__ = (
        *("active", "base_hash", "base_height", "checkpoint", "codec", "entered_view", "gave_up", "low", "new_view"),
        *("parameters", "prepared", "progressed", "slots", "tip", "touched", "view", "view_changes", "voted", "window"),
    )
    committee: Committee
    not_shown = ("touched", "progressed", "entered_view", "gave_up")
    shown_first = ("view", "active", "voted", "prepared", "final", "committee")

    def __init__(self, setup: EngineSetup, parameters: Parameters) -> None:
        # The base class provides `me` (PBFT-7), `persist` (PBFT-40), `frame` (PBFT-70) and `start` (PBFT-74).
        # With `alternate`, a weighted replica's turns as primary are spread out instead of consecutive.
        committee = Committee(
            parameters.node_ids, setup.chain.chain_id, parameters.weights, alternate=parameters.alternate
        )
        super().__init__(setup, committee)
        self.parameters = parameters
        self.window = parameters.window
        self.codec = Codec(self.committee, parameters.window)

        self.view = 0
        # False during a view change: the replica has sent VIEW-CHANGE for `view`, and has not yet entered it.
        self.active = True
        # The base and `new_view` describe the view entered last, so during a view change they lag behind `view`.
        self.base_height = self.start
        self.base_hash = setup.chain.genesis.hash
        # The NEW-VIEW of the view entered last; None for view 0 and for a view entered by a commit certificate.
        self.new_view: NewView | None = None
        # Replica number -> its latest VIEW-CHANGE, our own included. Entering a view deletes those up to that view.
        self.view_changes: dict[int, ViewChange] = {}

        # Last block of the unbroken chain accepted in this view; None during a view change or without the base.
        self.tip: Header | None = None
        # height -> the one hash we may PREPARE there in this view. Cleared on leaving or entering a view.
        self.voted: dict[int, bytes] = {}
        # The message log: height -> the votes and the proposal received for it.
        self.slots: dict[int, Slot] = {}
        # Heights whose votes must be checked for a quorum before this event ends.
        self.touched: set[int] = set()
        # Our prepared certificate of highest (view, height), which a VIEW-CHANGE shows (PBFT-21); None before the
        # first. It outlives views and `raise_low`. One is enough, since it covers the block's ancestors too.
        self.prepared: Certificate | None = None

        # The low watermark, and the certificate of the last stable checkpoint that we have executed, if any. `low` is
        # that checkpoint's height, or higher once sync has taken us past the window without one (PBFT-30).
        self.low = self.start
        self.checkpoint: Certificate | None = None
        # For the timers: whether the current event finalised a block, entered a view, or left one that failed. The
        # engine clears all three before each event; several can be set by one.
        self.progressed = False
        self.entered_view = False
        self.gave_up = False

    # --- queries --------------------------------------------------------------------------------------------------

    @property
    def high(self) -> int:
        """PBFT-28: the high watermark."""
        return self.low + self.window

    @property
    def is_primary(self) -> bool:
        """Whether this replica is the primary of an active view."""
        return self.active and self.committee.primary(self.view) == self.me

    def in_window(self, height: int) -> bool:
        """Return whether `height` lies between the watermarks."""
        return self.low < height <= self.low + self.window

    def slot(self, height: int) -> Slot:
        """Return a height's slot, creating it if necessary. The caller must check `in_window`, which bounds the log."""
        slot = self.slots.get(height)
        if slot is None:
            slot = self.slots[height] = Slot()
        return slot

    def raise_low(self, height: int) -> None:
        """Raise the low watermark and drop the entries of `slots` and `voted` at or below it (PBFT-29)."""
        if height <= self.low:
            return
        self.low = height
        for stale_height in [number for number in self.slots if number <= height]:
            del self.slots[stale_height]
        for stale_height in [number for number in self.voted if number <= height]:
            del self.voted[stale_height]

    # --- our own statements ---------------------------------------------------------------------------------------

    # The parameter `me` below is `self.me`, which the caller has checked not to be None.

    def statement(self, view: int, height: int, block_hash: bytes) -> Statement:
        """Return what this replica signs for a block in a view.

        The result must be the same on all honest replicas and after a restart, since a stored vote has only these three
        arguments and is signed again from them.
        """
        return Statement(view, height, block_hash)

    def own_prepare(self, view: int, height: int, block_hash: bytes, me: int) -> Prepare:
        """Sign a PREPARE. Signatures are deterministic, so repeating the call gives the same bytes."""
        statement = self.statement(view, height, block_hash)
        return Prepare(*statement, me, self.sign(self.committee.prepare_digest(statement)))

    def own_commit(self, view: int, height: int, block_hash: bytes, me: int) -> Commit:
        """Sign a COMMIT."""
        statement = self.statement(view, height, block_hash)
        return Commit(*statement, me, self.sign(self.committee.commit_digest(statement)))

    def own_checkpoint(self, height: int, block_hash: bytes, me: int) -> CheckpointVote:
        """Sign a CHECKPOINT."""
        digest = self.committee.checkpoint_digest(height, block_hash)
        return CheckpointVote(height, block_hash, me, self.sign(digest))

    def own_view_change(
        self, view: int, checkpoint: Certificate | None, prepared: Certificate | None, me: int
    ) -> ViewChange:
        """Sign a VIEW-CHANGE."""
        digest = self.committee.view_change_digest(self.codec.view_change_content(view, checkpoint, prepared))
        return self.codec.make_view_change(view, checkpoint, prepared, me, self.sign(digest).signature)

    def own_new_view(self, view: int, changes: tuple[ViewChange, ...]) -> NewView:
        """Sign a NEW-VIEW."""
        digest = self.committee.new_view_digest(view, b"".join(change.claim.signature for change in changes))
        return self.codec.make_new_view(view, changes, self.sign(digest).signature)
