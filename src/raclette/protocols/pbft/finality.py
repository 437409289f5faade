"""PBFT finalisation from a quorum of COMMITs, whether counted locally, announced or synced.

A certificate also covers all ancestors, since every chain that a quorum later prepares contains them.

A view's *base* is the block that its first new proposal extends; `core.tip` is the last block accepted in the view.
`core.active` is False during a view change, and `core.me` is None on an observer, which has no vote. A proof's `top` is
the block that its COMMITs name. An *enclosing engine* runs PBFT inside itself, for example to change validators. PBFT-n
are rules of spec/pbft.md.

A `Certificate` is a *statement* (what the COMMITs sign) with the votes for it. A `certificate` in bytes is an encoded
`FinalityProof`, which adds the `descendants`: the headers above the proven block, up to `top`. *Claims* are signatures
in the form in which the node verifies them. The *window* is the number of heights that may be voted on at a time.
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
    """Finaliser of blocks, oldest first, each with a self-contained certificate."""

    def __init__(self, core: Core, checkpoints: Checkpoints) -> None:
        self.core = core
        self.checkpoints = checkpoints
        # The quorum of COMMITs for the highest certified block that is missing.
        self.missing: Certificate | None = None
        # Count of certificates that conflict with the final chain; zero while Byzantine voting weight is at most f.
        self.conflicts = 0

    def on_quorum(self, commits: Certificate) -> None:
        """Finalise or fetch the block for which a quorum of COMMITs was counted."""
        # PBFT-24: Castro & Liskov 1999, 4.2, committed-local; the view need not be ours.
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
        """Return whether the block is already final and its view is not newer: the usual case for backups."""
        core = self.core
        # During a view change, even a final block's certificate may let a replica enter the view (`_follow_view`).
        if header.number > core.final.number or (core.me is not None and not core.active):
            return False
        return core.codec.finality_view(certificate) <= core.view and not self._tip_is_stale()

    def on_block(self, block: Block, certificate: bytes) -> None:
        """Process a block from sync: a certified one, or an ancestor of a requested one."""
        core = self.core
        # PBFT-47: a block without a certificate is imported only while a request is open, and within the window.
        # `import_synced` calls `finalize` for a certified block. It returns False if the certificate is malformed.
        # `take_finality` decodes the certificate, or takes the decoded proof out of the codec's cache.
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
        """Adopt a block that an enclosing engine finalised; continue from it unless the base is higher (PBFT-76)."""
        core, final = self.core, self.core.overtaken_by()  # that block's header, or None if there is no such block
        if final is None:
            return
        # If the block is on another branch, pass an empty path, so that no CHECKPOINT is signed: this replica may have
        # signed others for the same heights.
        self._on_new_final(final, core.path_from_final(final) or [])
        if core.me is not None and self._tip_is_stale():
            core.tip = final if core.base_height <= final.number else None  # None: wait for the view's base

    def _on_new_final(self, final: Header, path: list[Header]) -> None:
        """Advance to the new final block and drop the state of the blocks on `path` (oldest first)."""
        core = self.core
        core.final = final
        # At the end of the event, this flag makes the engine adapt the view timeout.
        core.progressed = True
        core.forget_bodies(final.number)  # deletes the copies of blocks that were stored for a restart
        for header in path:
            core.wanted.pop(header.hash, None)  # cancel any request for this block
        if self.missing is not None and self.missing.height <= core.final.number:
            self.missing = None
        self.checkpoints.on_final(path)

    def _finalize_one(self, header: Header, descendants: tuple[Header, ...], proof: FinalityProof) -> None:
        """Adopt and finalise one block. `descendants` lead from it to the block that the COMMITs name.

        With more than `window` descendants, the block gets no certificate of its own (PBFT-25).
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
        # PBFT-74: skip the block from which this committee started. Its certificate, if any, is an earlier committee's.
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
