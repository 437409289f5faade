"""Finalisation for kit protocols: from local quorums, from peers' announcements and from sync.

The *kit* is a framework for writing a consensus protocol as a subclass of `Replica`, which inherits from `Learner`.
The protocol decides a block by a *proof* of its own design (hence `Any`), such as a quorum of *words* (signed
messages). This layer then *settles* the block: it makes it and its ancestors final on this node. A proof comes from:

- `finalize`, which the protocol calls when it has collected one;
- `on_settled`, for a peer's announcement, by which *observers* (nodes without a vote) follow the chain;
- `on_block`, for a block that sync has downloaded.

Each final block is stored with a *certificate*: the proof, and the headers that lead to `top`, the block that the proof
is for. If block 4 is final and a proof decides 7, then 5 gets (proof, headers 6 and 7), and 7 gets (proof, no headers).

`words_in` and `claims_in` list the words in any proof or message, and their *claims*: signatures with their authors.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from types import MappingProxyType
from typing import Any, ClassVar

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.effects import Adopt, Finalize, Publish
from raclette.primitives.signing import NODE_ID_BYTES
from raclette.protocols.blocks import import_announced, import_block, import_synced
from raclette.protocols.certified import Decided
from raclette.protocols.core import WANTED_MAX
from raclette.protocols.kit.finality import DecodedCertificate
from raclette.protocols.kit.messaging import WINDOW, Speaker
from raclette.protocols.kit.words import claims_in, words_in

ROUND_BYTES = 8


@dataclass(frozen=True, slots=True)
class Settled(Decided):
    """The gossiped announcement of a final block, with its certificate."""

    kind: ClassVar[str] = "settled"


def extra_data(node_id: bytes, round: int) -> bytes:
    """Return a header's extra data: the proposer's node id and the round (8 bytes, big-endian)."""
    return node_id + round.to_bytes(ROUND_BYTES, "big")


class Learner(Speaker):
    """Replica layer that finalises blocks oldest first, each with a self-contained certificate.

    Protocols may override `on_final` and `announces`. From `Speaker`, the layer for messages, come:

    - `chain`, the node's blocks, and `emit`, which queues effects that the node carries out after the event;
    - `final`, the last final header, and `round`, the current round;
    - `node_id`, this node's public key, and `me`, its number in the committee (None on an observer);
    - `wanted`, the open block requests by hash, to which `want_until` adds.
    """

    # Hash -> proof of the decided blocks that we lack, whether or not a request for them is open. This class has no
    # `__init__`, so all instances share this default, and the mapping is replaced instead of changed.
    _missing: Mapping[bytes, Any] = MappingProxyType({})
    # Counts the proofs for blocks above `final` that do not descend from it. 0 unless too many replicas are Byzantine.
    conflicts = 0
    # Whether transactions are known to wait. `Replica` sets it, and reads it to tell whether a block is needed.
    _pending = False

    def round_of(self, header: Header) -> int:
        """Return the round in which a block was proposed; 0 for the starting block."""
        extra = header.extra_data
        # `start` is the number of the block on which this engine began; no round of this engine proposed it.
        if header.number <= self.start or len(extra) != NODE_ID_BYTES + ROUND_BYTES:
            return 0
        return int.from_bytes(extra[NODE_ID_BYTES:], "big")

    def header_of(self, block_hash: bytes, shown: Any) -> Header | None:
        """Return a block's header. If it is missing, request it from a signer of `shown` and return None."""
        header = self.chain.header(block_hash)
        if header is None:
            # `shown` is a message or quorum that names the block, so its signers should have it.
            other_signers = (claim.author for claim in claims_in(shown) if claim.author != self.node_id)
            holder = next(other_signers, self.node_id)  # `want_until` sends no request to our own id
            # Once a block of this round is final, the wanted one is final or abandoned, and the request expires.
            last_round = max((word.round for word in words_in(shown)), default=self.round)
            self.want_until(block_hash, holder, last_round)
        return header

    def finalize(self, block_hash: bytes, proof: Any) -> None:
        """Finalise a block and its ancestors, fetching them first if necessary. `proof` is not verified here."""
        header = self.header_of(block_hash, proof)
        if header is None:
            # `header_of` has requested the block. `finalize_found` tries again after each event.
            self._missing = {**self._missing, block_hash: proof}
        else:
            # The proof is for this very block, so no headers are needed to link the two.
            self._settle(header, DecodedCertificate(proof, descendants=()))

    def finalize_found(self) -> None:
        """Finalise decided blocks that have arrived since their decision."""
        arrived = {key: proof for key, proof in self._missing.items() if self.chain.header(key) is not None}
        if arrived:
            self._missing = {key: proof for key, proof in self._missing.items() if key not in arrived}
            for block_hash, proof in arrived.items():
                self.finalize(block_hash, proof)
            # At most `WANTED_MAX` requests stay open, so those for other decided blocks may have been dropped.
            # `header_of` requests these blocks again.
            for block_hash, proof in self._missing.items():
                if len(self.wanted) < WANTED_MAX:
                    self.header_of(block_hash, proof)

    def is_ahead(self, block_hash: bytes) -> bool:
        """Return whether a block may still matter: it is unknown, or not below the last final block."""
        header = self.chain.header(block_hash)
        return header is None or header.number >= self.final.number

    def _settle(self, header: Header, decoded: DecodedCertificate) -> None:
        """Finalise a known block and its ancestors, or count a conflict if it does not extend the final chain."""
        if header.number <= self.final.number:
            return
        path = self.path_from_final(header)
        if path is None:  # the block does not descend from `final`
            self.conflicts += 1
            return
        # `path` runs from the child of `final` up to `header`. Each block's certificate has the headers above it.
        for index, ancestor in enumerate(path):
            headers_to_top = (*path[index + 1 :], *decoded.descendants)
            self._settle_one(ancestor, DecodedCertificate(decoded.proof, headers_to_top))
            self.wanted.pop(ancestor.hash, None)
        self._moved(header)
        self.on_final(decoded.proof)

    def on_final(self, proof: Any) -> None:
        """React to a new `self.final`, once per proof however many blocks it settled. Override to drop old state."""

    def announces(self, top: Header, proof: Any) -> bool:
        """Return whether this replica gossips the blocks that the proof for `top` settles. By default, its proposer."""
        return top.extra_data.startswith(self.node_id)

    def _settle_one(self, header: Header, decoded: DecodedCertificate) -> None:
        """Tell the node to make one block the head and final, and gossip it if this replica is its announcer.

        The certificate is empty, and nothing is announced, if it would need more than `descendants_max` headers.
        The block becomes final all the same.
        """
        certificate = self.codec.finality.encode(decoded, self.descendants_max)
        self.emit(Adopt(header.hash), Finalize(header.hash, certificate))
        top = decoded.descendants[-1] if decoded.descendants else header
        if certificate and self.me is not None and self.announces(top, decoded.proof):
            claims = tuple(claims_in(decoded.proof))
            self.emit(Publish(Settled(header, certificate, claims, self.chain.block(header.hash))))

    def _moved(self, final: Header) -> None:
        """Record a new last final block, and drop the bodies, requests and words of the rounds up to it."""
        self.final = final
        # If transactions remain after this block, the node sends another `Pending` event, which sets the flag again.
        self._pending = False
        self.forget_bodies(self.round_of(final))  # the blocks that were persisted with our votes, for a restart
        self.end_requests(self.round_of(final), self._missing)  # requests for the `_missing` blocks stay open
        self.forget_words()

    def overtaken(self) -> None:
        """Move `final` to the block that an enclosing engine has finalised, if any. `Replica` calls this.

        Where committees change, an enclosing engine runs this one for one committee's period (`engine.nesting`), and
        can finalise blocks itself. There is no proof of ours then, so `on_final` is not called.
        """
        final = self.overtaken_by()
        if final is not None:
            self._moved(final)

    def on_settled(self, peer: bytes, told: Settled) -> None:
        """Process a peer's announcement of a final block. The node has verified its signatures already."""
        header = told.header
        # `import_announced` executes the block. If its body or parent is missing, it requests the block instead.
        if header.number > self.final.number and import_announced(self, peer, told):
            self._settle(header, self.codec.finality.decode(header, told.certificate))

    def on_block(self, block: Block, certificate: bytes) -> None:
        """Process a block from sync: a certified one, or an ancestor of a requested one."""
        # Limit how far above the final block an uncertified block may be, so that a peer cannot fill memory. Each round
        # since the final block's can have added one block, and peers may be `WINDOW` rounds ahead of us.
        unfinal_max = max(0, self.round - self.round_of(self.final)) + WINDOW
        # This executes the block and, if it is certified, calls `_settle` with the decoded certificate.
        import_synced(self, block, certificate, self.codec.finality.decode, self._settle, unfinal_max)

    def is_sound(self, block: Block) -> bool:
        """Execute a block and return whether it is valid. The chain keeps a valid block, but does not adopt it."""
        return import_block(self.chain, block)
