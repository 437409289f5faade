"""Senate finalisation from a quorum of COMMITs, whether counted locally, announced or synced.

A *senate* is the committee of one height, whose seats are drawn by stake. A certificate lists its senate and the header
commits to it, so the node checks signatures and weights on arrival, without the parent. Once the parent is final, this
module checks that it is the true senate, derived from state and seed.

A block's *director* is the lottery winner that built it. `core.work` is the state of the current height, `work.record`
this node's voting record, and `core.wanted` the open block requests. SENATE-n are rules of spec/senate.md.
"""

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.effects import Adopt, Finalize, Publish
from raclette.primitives.errors import InvalidCertificate
from raclette.protocols.blocks import import_block, import_decided
from raclette.protocols.senate.core import Core
from raclette.protocols.senate.directing import Directing
from raclette.protocols.senate.messages import Commit, Committed, Votes


class Finality:
    """Finaliser of blocks, one height at a time.

    A `Commit` is one member's vote; `Committed` announces a block with a quorum of them, its certificate. `work.height`
    is one above `core.final`, except from `finalize` until the engine replaces `work`, later in the same event.
    """

    def __init__(self, core: Core, directing: Directing) -> None:
        self.core = core
        self.directing = directing
        # Hash of the block above the current height that was requested last; b"" before the first. It is never reset,
        # so its request may have left `core.wanted` already.
        self._requested_ahead = b""

    def on_quorum(self, round_number: int, block_hash: bytes, votes: Votes) -> bool:
        """Finalise a block with a locally counted quorum; fetch it and return False if it is missing."""
        core, work = self.core, self.core.work
        block = core.chain.block(block_hash)
        if block is None:
            # The quorum is not lost: the engine calls again after each event while the height is undecided.
            core.fetch_from_voter(votes, block_hash)
            return False
        # `owners` has the node id of each seat's holder.
        certificate = core.codec.encode_finality(round_number, work.senate.owners, votes)
        # SENATE-42: the deciding round's leader and the block's director announce it.
        announces = core.me in (work.senate.leader(round_number), self._director(block.header))
        self.finalize(block.header, certificate)
        # `work` and `core.seats` (our number of seats) still belong to the height just decided.
        own_commit = work.commits.get(core.me)
        if (
            core.seats
            and (own_commit is None or own_commit.round < round_number)
            and not work.record.has_ended(round_number)
        ):
            # SENATE-29: we own seats, and have neither committed nor timed out in this round. Send our COMMIT anyway,
            # since another node may lack just that one. Writing a record first also flushes the final block to disk,
            # which stands in for the usual record of the vote (SENATE-30).
            core.persist_votes()
            core.send_to_senate(core.own_vote(Commit, work.height, round_number, block_hash))
        if announces:
            claims = core.codec.decode_finality(block.header, certificate).claims
            core.emit(Publish(Committed(block.header, certificate, claims, block)))
        return True

    def _director(self, header: Header) -> bytes:
        """Return the node id of the block's builder: the author of the lottery ticket in its header."""
        ticket, _next_seed = self.core.statements.lots(header)
        return ticket.author

    def on_committed(self, peer: bytes, message: Committed) -> None:
        """Process a peer's announcement of a final block. One below our height is ignored: that height is decided."""
        core, work = self.core, self.core.work
        if message.header.number > work.height:
            # SENATE-44: the block is above our height, so fetch it with its ancestors. Its senate cannot be checked
            # yet, so any peer can forge such a certificate. Keep only one such request, so that forged ones
            # cannot displace the requests for blocks that this height needs.
            if message.header.hash not in core.wanted:
                core.wanted.pop(self._requested_ahead, None)
                self._requested_ahead = message.header.hash
            core.want(message.header.hash, peer)
        elif message.header.number == work.height and message.block is not None:
            self._accept_certified(peer, message.block, message.certificate)

    def on_block(self, peer: bytes | None, block: Block, certificate: bytes) -> None:
        """Process a block from sync: one with a certificate, or a requested one whose `certificate` is empty."""
        core, work = self.core, self.core.work
        if block.number == work.height and certificate:
            self._accept_certified(peer, block, certificate)
        elif block.number == work.height and block.hash in core.wanted and block.parent_hash == work.parent.hash:
            import_block(core.chain, block)  # executes and keeps the block, without finalising it
        # Close the request only if the chain holds the block; otherwise the engine keeps asking for it.
        if core.chain.header(block.hash) is not None:
            core.wanted.pop(block.hash, None)

    def _accept_certified(self, peer: bytes | None, block: Block, certificate: bytes) -> None:
        """Check the senate of this height's certificate, whose signatures are verified, and finalise (SENATE-43)."""
        core, work = self.core, self.core.work
        # A block without a peer comes from this node's own store. `accuse` ignores the node itself.
        blamed = peer if peer is not None else core.me
        try:
            proof = core.codec.decode_finality(block.header, certificate)
        except InvalidCertificate as fault:
            core.accuse(blamed, fault.reason)
            return
        if block.parent_hash != work.parent.hash or proof.owners != work.senate.owners:
            core.accuse(blamed, "false-senate")
            return
        # `validate_header` checks the header and the director's stake, and returns None on failure. With `decided`, it
        # accepts a timestamp that is ahead of our clock.
        is_header_valid = self.directing.validate_header(block.header, blamed, decided=True) is not None
        if is_header_valid and import_decided(core.chain, block, core.emit):
            self.finalize(block.header, certificate)

    def finalize(self, header: Header, certificate: bytes) -> None:
        """Adopt and finalise the block of this height. The engine begins the next height afterwards."""
        core = self.core
        core.emit(Adopt(header.hash))
        core.emit(Finalize(header.hash, certificate))
        core.final = header
        core.forget_bodies(header.number)  # deletes the engine's stored copies of blocks up to this height
        # This also drops a request for a higher block; its next announcement opens that again.
        core.wanted.clear()
