"""Message forgery by whole Byzantine nodes of PBFT."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.message import Message
from raclette.node.host import Delivered
from raclette.node.node import Node
from raclette.primitives.errors import Misuse
from raclette.primitives.randomness import Random
from raclette.protocols.pbft.engine import PbftEngine
from raclette.protocols.pbft.lab.forgeries import BELIEVED, REFUSED
from raclette.protocols.pbft.lab.signing import proposal_of
from raclette.protocols.pbft.messages import (
    CheckpointVote,
    Commit,
    NewView,
    Prepare,
    PrePrepare,
    Status,
    ViewChange,
    Vote,
)
from raclette.protocols.pbft.quorum import Certificate
from raclette.sim.liars.forging.contract import Forged, Round
from raclette.sim.liars.forging.craft import FAR, heard, keep, read_own, rival_block, rival_hash
from raclette.sim.liars.forging.numbered import NumberedForger
from raclette.sim.liars.forging.steps import mutate_field


class PbftForger(NumberedForger):
    """Implementation of `Forger` for a PBFT replica."""

    votes: tuple[str, ...] = ("prepare", "commit", "checkpoint", "view-change")

    def __init__(self, node: Node) -> None:
        """Raise Misuse if the node runs another protocol."""
        if not isinstance(node.engine, PbftEngine):
            raise Misuse(f"lies in pbft, not in {node.engine.name}")
        self.core = core = node.engine.core
        self.committee = core.committee
        super().__init__(node, core.committee.numbers.get(core.signer.public_key))
        self.certificates: dict[Certificate, None] = {}
        self.checkpoints: dict[Certificate, None] = {}
        # The latest VIEW-CHANGEs, including those that the node itself has dropped.
        self.changes: dict[tuple[int, int], ViewChange] = {}

    # --- frames ---------------------------------------------------------------------------------------------------

    def open(self, frame: bytes) -> Message | None:
        """Decode a frame that this node sends, and keep the node's current certificates."""
        message = read_own(self.node, frame, whole=(PrePrepare,))
        if message is not None and not isinstance(message, PrePrepare):
            self._remember_own()
        return message

    def round_of(self, message: Message) -> Round:
        height = message.header.number if isinstance(message, PrePrepare) else getattr(message, "height", 0)
        return Round(message.kind, getattr(message, "view", 0), height)

    def hear(self, event: Delivered) -> None:
        """Keep hashes, certificates and VIEW-CHANGEs."""
        message = heard(event)
        if isinstance(message, (Vote, CheckpointVote)):
            keep(self.hashes, message.block_hash, None)
        elif isinstance(message, ViewChange):
            keep(self.changes, (message.view, message.sender), message)
            if message.prepared is not None:
                keep(self.certificates, message.prepared, None)
            if message.checkpoint is not None:
                keep(self.checkpoints, message.checkpoint, None)

    def _remember_own(self) -> None:
        if self.core.prepared is not None:
            keep(self.certificates, self.core.prepared, None)
        if self.core.checkpoint is not None:
            keep(self.checkpoints, self.core.checkpoint, None)

    # --- signing ------------------------------------------------------------------------------------------------------

    def signed(self, message: Message) -> Message | None:
        """Return `message` signed again by this node; None if this node cannot sign it."""
        core, me = self.core, self.me
        if isinstance(message, Status):
            return message
        if me is None:
            return None
        if isinstance(message, Prepare):
            return core.own_prepare(message.view, message.height, message.block_hash, me)
        if isinstance(message, Commit):
            return core.own_commit(message.view, message.height, message.block_hash, me)
        if isinstance(message, CheckpointVote):
            return core.own_checkpoint(message.height, message.block_hash, me)
        if isinstance(message, PrePrepare):
            vote = core.own_prepare(message.view, message.header.number, message.header.hash, me)
            return PrePrepare.of(vote, message.header, message.block)
        if isinstance(message, ViewChange):
            return core.own_view_change(message.view, message.checkpoint, message.prepared, me)
        if isinstance(message, NewView):
            return core.own_new_view(message.view, message.view_changes)
        return None

    # --- field mutations ----------------------------------------------------------------------------------------------

    def mutate(self, message: Message, random: Random) -> Message | None:
        """Change one field by a small step; a PRE-PREPARE or NEW-VIEW moves only to views that this node leads."""
        hashes, own_views = tuple(self.hashes), (self.committee.size,)
        known: dict[str, Sequence[Any]]
        if not self.is_ours(message):
            return None
        if isinstance(message, PrePrepare):
            if random.chance(1, 3):
                known = {"view": own_views}
            else:
                return self.with_spoilt_block(message, random)
        elif isinstance(message, Vote):
            known = {"view": (), "height": (), "block_hash": hashes}
        elif isinstance(message, CheckpointVote):
            known = {"height": (self.core.parameters.checkpoint_interval,), "block_hash": hashes}
        elif isinstance(message, ViewChange):
            known = {"view": (), "checkpoint": (None, *self.checkpoints), "prepared": (None, *self.certificates)}
        elif isinstance(message, NewView):
            known = {"view": own_views, "view_changes": ()}
        elif isinstance(message, Status):
            known = {"view": (), "active": (), "final": (), "tip": (), "low": ()}
        else:
            return None
        changed = mutate_field(message, known, random)
        return None if changed == message else self.signed(changed)

    # --- equivocation -------------------------------------------------------------------------------------------------

    def rival(self, message: Message, book: dict[bytes, Any], random: Random) -> Message | None:
        """Return a conflicting message: a second valid proposal, or a vote for the rival hash in `book`."""
        if self.me is None or not self.is_ours(message):
            return None
        if isinstance(message, PrePrepare):
            block = rival_block(self.core.chain, message.header, book, empty=False)
            return None if block is None else self.with_block(message, block)
        if isinstance(message, (Vote, CheckpointVote)):
            return self.signed(replace(message, block_hash=rival_hash(book, message.block_hash)))
        return self.twist(message, random)

    def twist(self, message: Message, random: Random) -> Message | None:
        """Give a VIEW-CHANGE an older certificate or none, or build a NEW-VIEW from another quorum."""
        if self.me is None or not self.is_ours(message):
            return None
        if isinstance(message, ViewChange):
            older = [None, *(known for known in self.certificates if known.view < message.view)]
            stale = [None, *self.checkpoints]
            changed = replace(message, prepared=random.choice(older), checkpoint=random.choice(stale))
        elif isinstance(message, NewView):
            changes = {change.sender: change for change in message.view_changes}
            changes |= {sender: change for (view, sender), change in self.changes.items() if view == message.view}
            chosen = random.sample([changes[sender] for sender in sorted(changes)], self.committee.quorum)
            return self.core.own_new_view(message.view, tuple(sorted(chosen, key=lambda change: change.sender)))
        else:
            return None
        return self.signed(changed)

    # --- forgeries ----------------------------------------------------------------------------------------------------

    def forge(self, random: Random, *, refused: bool) -> Forged | None:
        """Forge a message with a maker from `forgeries`."""
        return None if self.me is None else random.choice(REFUSED if refused else BELIEVED)(self, self.me, random)

    def junk(self, random: Random) -> Message:
        """Return a useless message for a near or distant position."""
        core, me, final = self.core, self.me, self.core.final.number
        view = random.choice((core.view, core.view + 1 + random.below(100), random.below(FAR)))
        height = random.choice((final + 1 + random.below(core.parameters.window), random.below(FAR)))
        block_hash = random.bytes(32)
        if me is None:
            return Status(view, True, height, height, height)
        match random.below(6):
            case 0:
                return core.own_commit(view, height, block_hash, me)
            case 1:
                return core.own_checkpoint(height - height % core.parameters.checkpoint_interval, block_hash, me)
            case 2:
                header = Header(block_hash, height, core.final.timestamp, extra_data=self.committee.ids[me])
                own_view = view - view % self.committee.size + me
                return proposal_of(core, me, own_view, Block(header, ()))
            case 3:
                return Status(view, True, height, height, height)
            case 4:
                return core.own_view_change(view + 1, core.checkpoint, core.prepared, me)
            case _:
                return core.own_prepare(view, height, block_hash, me)


make_forger = PbftForger
