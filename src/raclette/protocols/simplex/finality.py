"""Simplex finalisation from a quorum of FINALIZEs, whether counted locally, announced or synced.

A finalization also covers all ancestors, since every chain that is later notarized contains them.

An *iteration* is one leader's turn, and a block is *notarized* by a quorum of first-phase votes. A *finalization* is a
quorum of the second-phase votes, FINALIZE. It has three forms here, all with signatures that are already verified:

- A `Certificate` is the votes alone, with the iteration and hash of the block that they name.
- A `FinalityProof` applies them to that block (`top`) or an ancestor. If they name block 7, the proof for block 5 has
  the headers 6 and 7 as `descendants`.
- A `certificate` of type bytes is an encoded `FinalityProof`, as stored and sent with a block; b"" means none.

`core.promises` is this replica's voting record, which also holds `core.iteration`. That stays above
`core.final_iteration`, the iteration of the last final header, `core.final`. `core.wanted` has the open block requests,
and `core.me` is this replica's number, or None on an observer. SIM-n are rules of spec/simplex.md.
"""

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.effects import Adopt, Finalize, Publish
from raclette.protocols.blocks import import_announced, import_synced
from raclette.protocols.simplex.codec import FinalityProof
from raclette.protocols.simplex.core import Core
from raclette.protocols.simplex.messages import Finalized
from raclette.protocols.simplex.records import Promises
from raclette.protocols.simplex.statements import Certificate, Phase


class Finality:
    """Finaliser of blocks, oldest first, each with a self-contained certificate."""

    def __init__(self, core: Core) -> None:
        self.core = core
        # The highest finalization above `core.final` whose block is missing. One suffices: it covers the lower ones.
        self.missing: Certificate | None = None
        # The number of certificates that conflicted with the final chain. It stays zero within the fault tolerance.
        self.conflicts = 0

    def on_quorum(self, certificate: Certificate) -> None:
        """Finalise or fetch the block that has a quorum of FINALIZEs (SIM-23)."""
        core = self.core
        if certificate.iteration <= core.final_iteration:
            return
        header = core.chain.header(certificate.block_hash)
        if header is None:
            if self.missing is None or certificate.iteration > self.missing.iteration:
                self.missing = certificate
            # Request the block from one of the signers; `on_block` continues when it arrives.
            core.want_from(certificate)
            return
        # The votes name the block itself and are already verified, so there are no signatures (`claims`) left to check.
        self.finalize(header, FinalityProof(certificate.votes, descendants=(), top=header, claims=()))

    def on_finalized(self, peer: bytes, message: Finalized) -> None:
        """Process a peer's announcement of a final block."""
        core = self.core
        header = message.header
        # SIM-45: `import_announced` executes the block. If its body or parent is missing, it fetches them and returns
        # False.
        if header.number > core.final.number and import_announced(core, peer, message):
            self.finalize(header, core.codec.decode_finality(header, message.certificate))

    def on_block(self, block: Block, certificate: bytes) -> None:
        """Process a block from sync: a certified one, or an ancestor of a requested one."""
        core = self.core
        # SIM-47: accept a block without a certificate only this far above the final one, so that a peer cannot fill
        # memory. Each iteration since adds at most one block, and peers may be `window` iterations ahead of us.
        unfinal_max = core.iteration - core.final_iteration + core.parameters.window
        # `import_synced` calls `finalize` for a certified block. It returns False if the certificate is malformed.
        if not import_synced(core, block, certificate, core.codec.decode_finality, self.finalize, unfinal_max):
            return
        missing = self.missing
        if missing is not None and core.chain.header(missing.block_hash) is not None:
            self.missing = None
            self.on_quorum(missing)

    def finalize(self, header: Header, proof: FinalityProof) -> None:
        """Adopt and finalise `header` and its unfinal ancestors, and leave the iteration that is thereby over."""
        core = self.core
        if header.number <= core.final.number:
            return
        path = core.path_from_final(header)
        if path is None:
            # The block does not descend from our last final block.
            self.conflicts += 1
            return
        # SIM-25: finalise the oldest block first. Each gets its own proof, with the headers above it.
        for index, ancestor in enumerate(path):
            self._finalize_one(ancestor, (*path[index + 1 :], *proof.descendants), proof)
        core.final, core.final_iteration = header, core.iteration_of(header)
        # A proposal on this block carries `final_proof`, so that must name the block itself and not a descendant.
        # None is safe: the proposal then goes without it. A proof without descendants has this very object as `top`.
        core.final_proof = proof.certificate if proof.top is header else None
        for ancestor in path:
            core.wanted.pop(ancestor.hash, None)
        self._on_new_final()

    def _on_new_final(self) -> None:
        """Leave the iterations up to that of the new final block, and drop their block requests, votes and records."""
        core = self.core
        # At the end of the event, this flag makes the timers adapt their timeout.
        core.progressed = True
        if self.missing is not None and self.missing.iteration <= core.final_iteration:
            self.missing = None
        if core.final_iteration >= core.iteration:
            self.skip_to(core.final_iteration + 1)
        core.end_requests(core.final_iteration)
        core.forget_old()

    def adopt_external_final(self) -> None:
        """Adopt the block that an enclosing engine has finalised, if any (SIM-76).

        Such an engine runs Simplex inside itself, for example to change validators, and can finalise without our votes.
        """
        core, final = self.core, self.core.overtaken_by()
        if final is None:
            return
        core.final, core.final_iteration, core.final_proof = final, core.iteration_of(final), None
        self._on_new_final()

    def skip_to(self, iteration: int) -> None:
        """Jump to `iteration`, since a final block ends all iterations up to its own (SIM-24)."""
        core = self.core
        record = core.promises
        # `iteration` must be above the current one. We have then not voted in it, and never return to the old one, so
        # clearing the votes cannot make us vote twice. The record keeps the latest FINALIZE.
        core.promises = Promises(
            iteration,
            voted=b"",
            dummied=False,  # no vote for the dummy block, which skips an iteration
            finalized_iteration=record.finalized_iteration,
            finalized_hash=record.finalized_hash,
        )
        if core.me is not None:
            core.persist_promises()

    def _finalize_one(self, header: Header, descendants: tuple[Header, ...], proof: FinalityProof) -> None:
        """Finalise one block. It gets no certificate if that would need too many headers of `descendants`."""
        core = self.core
        certificate = b""
        if len(descendants) <= core.descendants_max:
            certificate = core.codec.encode_finality(proof.votes, descendants)
        # `Adopt` makes the block the head, and `Finalize` makes that irreversible. A block without a certificate is
        # still final, and sync proves it by a descendant's.
        core.emit(Adopt(header.hash), Finalize(header.hash, certificate))
        top = descendants[-1] if descendants else header
        if core.me is not None and core.committee.leader(core.iteration_of(top)) == core.me and certificate:
            # SIM-48: the leader that proposed `top` announces each of the newly final blocks to observers.
            digest = core.committee.digest(Phase.FINALIZED, core.iteration_of(top), top.hash)
            claims = core.committee.claims(digest, proof.votes)
            core.emit(Publish(Finalized(header, certificate, claims, core.chain.block(header.hash))))
