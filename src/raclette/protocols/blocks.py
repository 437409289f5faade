"""Building and receiving blocks, for the protocols that finalise them with certificates (a quorum's signatures).

To *import* a block is to execute it and add it to the chain's tree. That commits the node to nothing; only finalising
does. A block is either *announced* by a peer's `Decided` message, or *synced*: downloaded by the node.

A *core* is the shared state of a consensus engine (`protocols.core`):

- `core.final` is its last final header.
- `core.wanted` maps the hash of each requested block to the peer that was asked. `core.want` opens a request.
- `core.frame` has the rules of an enclosing engine, or defaults. Its *mark* sets a header's `mix_hash` and `nonce`.

These are functions, not methods of a core, so that they cannot clash with names in users' subclasses (`protocols.kit`).
"""

from collections.abc import Callable

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import ChainView, Draft
from raclette.engine.effects import Effect, FetchResults
from raclette.primitives.errors import InvalidCertificate, PeerFault, Unjudged
from raclette.primitives.units import SECOND
from raclette.protocols.certified import Decided
from raclette.protocols.core import CommitteeCore, FinalisingCore


def build_block(core: CommitteeCore, parent: Header, extra_data: bytes) -> Block:
    """Build a block on `parent`, dated no earlier than it and marked by the enclosing engine."""
    # `core.now` is the event's time, which never goes back; `core.clock` is the wall clock. Both are in nanoseconds.
    mark = core.frame.mark(parent, core.now)
    draft = Draft(
        timestamp=max(parent.timestamp, core.clock // SECOND),
        beneficiary=core.beneficiary,
        extra_data=extra_data,
        mix_hash=mark.mix_hash,
        nonce=mark.nonce,
    )
    return core.chain.build(parent, draft)


def import_block(chain: ChainView, block: Block) -> bool:
    """Import a block and return whether that succeeded. Repeating it is harmless. Consensus rules are not checked."""
    try:
        chain.check(block)
    except PeerFault:  # the block is invalid, or its parent is unknown
        return False
    return True


def import_decided(chain: ChainView, block: Block, emit: Callable[[Effect], None]) -> bool:
    """Import a block whose certificate is verified. If this node cannot reproduce its results, have them fetched."""
    try:
        chain.check(block)
    except PeerFault as fault:
        if isinstance(fault, Unjudged):
            emit(FetchResults(block))
        return False
    return True


def import_announced(core: FinalisingCore, peer: bytes, message: Decided) -> bool:
    """Return whether the chain holds an announced block now; fetch it from `peer` if its body or parent is missing."""
    # The caller decodes the certificate and finalises. A fetched block arrives later, through `import_synced`.
    header = message.header
    if core.chain.header(header.hash) is not None:
        return True
    if message.block is None or core.chain.header(header.parent_hash) is None:
        core.want(header.hash, peer)
        return False
    return import_decided(core.chain, message.block, core.emit)


def import_synced[ProofT](
    core: FinalisingCore,
    block: Block,
    certificate: bytes,
    decode: Callable[[Header, bytes], ProofT],
    finalize: Callable[[Header, ProofT], None],
    unfinal_max: int,
) -> bool:
    """Import a block from sync and finalise it if it is certified. Returns False if `decode` rejects the certificate.

    A block without a certificate is imported only while a request is open, and at most `unfinal_max` above the last
    final block, so that a peer cannot fill memory. The node has already verified the certificate's signatures. `decode`
    turns it into the protocol's own form of proof, which `finalize` then receives.
    """
    header = block.header
    if certificate:
        try:
            proof = decode(header, certificate)
        except InvalidCertificate:
            return False
        if header.number > core.final.number and import_decided(core.chain, block, core.emit):
            finalize(header, proof)
    # Any open request will do, since the block may be an ancestor of the requested one.
    elif core.wanted and core.final.number < header.number <= core.final.number + unfinal_max:
        import_block(core.chain, block)
    # An ignored or invalid block also gives True, but its request stays open unless the chain holds the block.
    if core.chain.header(header.hash) is not None:
        core.wanted.pop(header.hash, None)
    return True
