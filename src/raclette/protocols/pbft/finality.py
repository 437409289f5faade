"""The last step of PBFT: a quorum of COMMITs makes a block final, together with its ancestors.

A node counts the quorum itself (`on_quorum`), hears of it from a peer (`on_committed`), or gets it with a synced block
(`on_block`). In each case the signatures are already verified, and `finalize` does the rest. A quorum also proves that
its view has begun, so a replica that missed a view change catches up here (`_follow_view`).

The evidence has three forms:

- `Certificate`, here called `commits`: the `statement` that the COMMITs sign, and their signatures, `votes`.
- `FinalityProof`, called `proof`: the same, applied to one block. If the COMMITs name block 7, the proof of block 5 has
  the headers 6 and 7 as `descendants`, and 7 as `top`. That is sound since every chain that a quorum later prepares
  contains block 7. Its `claims` are the signatures in the form in which a node verifies them.
- `certificate`, in bytes: an encoded proof, as it is stored and sent with a block; empty if the block has none.

PBFT-n are rules of spec/pbft.md.
"""

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.effects import Adopt, Finalize, Publish
from raclette.protocols.blocks import import_announced, import_synced
from raclette.protocols.pbft.checkpoints import Checkpoints
from raclette.protocols.pbft.codec import FinalityProof
from raclette.protocols.pbft.core import Core
from raclette.protocols.pbft.messages import Committed
from raclette.protocols.pbft.quorum import Certificate
from raclette.protocols.pbft.views import enter_view


class Finality:
    """Finaliser of blocks. It works on `core`, the state that all parts of the replica share.

    - `final` is the last final header. `path_from_final(header)` lists the headers above it up to `header`, oldest
      first, or is None if `header` is not known to descend from it.
    - `view` is the current view if `active`, and otherwise the one that a view change is trying to reach.
    - `base_height` is the height of the view's *base*, the block that its first new proposal extends.
    - `tip` is the block that the next proposal must extend; None while the replica waits for the base.
    - `me` is the replica's number; None on an observer, which has no vote and only keeps track of `view`.
    - `window`, equal to `parameters.window`, is the number of heights that may be voted on at a time.
    """

    def __init__(self, core: Core, checkpoints: Checkpoints) -> None:
        self.core = core
        self.checkpoints = checkpoints
        # A quorum whose block is being fetched; `on_block` retries it. The highest suffices, as it covers ancestors.
        self.missing: Certificate | None = None
        # Count of certificates that conflict with the final chain; zero while Byzantine voting weight is at most f.
        self.conflicts = 0

    def on_quorum(self, commits: Certificate) -> None:
        """Finalise or fetch the block for which a quorum of COMMITs was counted."""
        # PBFT-24: a quorum of any view counts, not only of ours (Castro & Liskov 1999, 4.2, "committed-local").
        statement, votes = commits
        header = self.core.chain.header(statement.block_hash)
        if header is None:
            if self.missing is None or statement.height > self.missing.height:
                self.missing = commits
            # Fetch the block from the first signer. Each of `votes` is (replica number, signature).
            self.core.want(statement.block_hash, self.core.committee.ids[votes[0][0]])
            return
        # The COMMITs name the block itself and are verified, so the proof has no descendants and no claims to verify.
        self.finalize(header, FinalityProof(statement, votes, descendants=(), top=header, claims=()))

    def on_committed(self, peer: bytes, message: Committed) -> None:
        """Process a peer's announcement of a final block."""
        core = self.core
        header = message.header
        if self._is_redundant(header, message.certificate):
            return
        proof = core.codec.decode_finality(header, message.certificate)
        # PBFT-46: `import_announced` executes the block, or fetches a missing body or parent and returns False. A block
        # that is already final still matters, since its certificate may bring us into a newer view.
        if header.number <= core.final.number or import_announced(core, peer, message):
            self.finalize(header, proof)

    def _is_redundant(self, header: Header, certificate: bytes) -> bool:
        """Return whether an announcement can change neither `final`, `view` nor `tip`, and so needs no decoding."""
        core = self.core
        # During a view change, even a final block's certificate may let a replica enter the view (`_follow_view`).
        if header.number > core.final.number or (core.me is not None and not core.active):
            return False
        return core.codec.finality_view(certificate) <= core.view and not self._tip_is_stale()

    def on_block(self, block: Block, certificate: bytes) -> None:
        """Process a block from sync: a certified one, or an ancestor of a requested one."""
        core = self.core
        # `import_synced` imports a certified block and calls `finalize`, with the proof that `take_finality` decodes.
        # It imports an uncertified one only while a request is open, and within the window (PBFT-47). It returns False
        # only for a malformed certificate.
        if not import_synced(core, block, certificate, core.codec.take_finality, self.finalize, core.window):
            return
        # The block for which we already hold a quorum of COMMITs may be known now.
        if self.missing is not None and core.chain.header(self.missing.block_hash) is not None:
            commits, self.missing = self.missing, None
            self.on_quorum(commits)

    def finalize(self, header: Header, proof: FinalityProof) -> None:
        """Adopt and finalise `header` and its unfinal ancestors, then follow the certificate to its view."""
        core = self.core
        if header.number > core.final.number:
            path = core.path_from_final(header)
            if path is None:
                # The block does not descend from our last final block.
                self.conflicts += 1
                return
            # PBFT-25: finalise the oldest block first. Each gets its own proof, with the headers above it.
            for index, path_header in enumerate(path):
                self._finalize_one(path_header, (*path[index + 1 :], *proof.descendants), proof)
            self._on_new_final(header, path)
        self._follow_view(header, proof)

    def adopt_external_final(self) -> None:
        """Catch up with a block that became final without this replica (PBFT-76).

        That happens where another engine runs PBFT inside itself, and has finalised the block in the chain already.
        """
        core, final = self.core, self.core.overtaken_by()  # that block's header, or None if there is no such block
        if final is None:
            return
        # If the block is on another branch, pass an empty path, so that no CHECKPOINT is signed: this replica may have
        # signed others for the same heights.
        self._on_new_final(final, core.path_from_final(final) or [])
        if core.me is not None and self._tip_is_stale():
            # Proposals must extend the view's base, so they can continue from `final` only if the base is no higher.
            core.tip = final if core.base_height <= final.number else None  # None: wait for the view's base

    def _on_new_final(self, final: Header, path: list[Header]) -> None:
        """Set `core.final` and drop what is now obsolete. `path` has the newly final blocks, oldest first."""
        core = self.core
        core.final = final
        # At the end of the event, this flag makes the engine adapt the view timeout.
        core.progressed = True
        core.forget_bodies(final.number)  # deletes the copies of blocks that were stored for a restart
        for header in path:
            core.wanted.pop(header.hash, None)  # cancel any request for this block
        if self.missing is not None and self.missing.height <= core.final.number:
            self.missing = None
        self.checkpoints.on_final(path)  # signs any CHECKPOINT that is due at these heights

    def _finalize_one(self, header: Header, descendants: tuple[Header, ...], proof: FinalityProof) -> None:
        """Adopt and finalise one block. `descendants` lead from it to the block that the COMMITs name.

        Only the COMMITs and their view are taken from `proof`, which may be a higher block's. A certificate may hold at
        most `window` headers (PBFT-25), so a block with more descendants becomes final without one.
        """
        core = self.core
        certificate = b""
        if len(descendants) <= core.parameters.window:
            certificate = core.codec.encode_finality(proof.statement, proof.votes, descendants)
        core.emit(Adopt(header.hash), Finalize(header.hash, certificate))  # the node makes it the head, then final
        if core.is_primary and proof.view == core.view and certificate:
            # PBFT-48: the deciding view's primary announces the block to observers.
            top = descendants[-1] if descendants else header
            digest = core.committee.commit_digest(proof.statement.for_block(top))  # what each COMMIT signed
            claims = core.committee.claims(digest, proof.votes)
            core.emit(Publish(Committed(header, certificate, claims, core.chain.block(header.hash))))

    def enter_last_certified_view(self) -> None:
        """Enter the view of the last certificate after a restart, if it is newer than the stored view (PBFT-43).

        This happens if the node crashed before it stored the view, or the chain was copied without PBFT's records.
        """
        core = self.core
        # PBFT-74: this committee took over above height `start`. A certificate at that height is an earlier one's.
        certificate = core.chain.certificate(core.final.hash) if core.final.number > core.start else b""
        if certificate:
            self._follow_view(core.final, core.codec.decode_finality(core.final, certificate))

    def _follow_view(self, header: Header, proof: FinalityProof) -> None:
        """Catch up with the view that committed `header`: enter that view, or repair the tip if already in it."""
        core = self.core
        if core.me is None:
            core.view = max(core.view, proof.view)
            return
        top = proof.top
        if proof.view > core.view or (proof.view == core.view and not core.active):
            # PBFT-37: a quorum committed in that view, so we may enter it without its NEW-VIEW, with `top` as base.
            # A block below our last final one cannot serve as a base.
            if top.number >= core.final.number:
                enter_view(core, proof.view, base_height=top.number, base_hash=top.hash, new_view=None)
        elif proof.view == core.view and top is header and header.hash == core.final.hash and self._tip_is_stale():
            # PBFT-15: a block committed in this view replaces the proposal that we missed. It must be our last final
            # block, and the COMMITs must name it directly (`top is header`), not through a descendant.
            core.tip = header

    def _tip_is_stale(self) -> bool:
        """Return whether the tip is missing, or is neither the last final block nor a known descendant of it."""
        tip = self.core.tip
        return tip is None or (tip is not self.core.final and self.core.path_from_final(tip) is None)
