"""Finality certificates: a protocol's proof for a block, or for a descendant plus the headers in between.

Each protocol on the kit defines its own type of proof, such as a quorum of votes. A `Form` is that type's encoder,
decoder and size limit. A certificate is the RLP of [descendants' headers, proof]. This module verifies no signature; it
returns them as *claims* for the node to verify.
"""

from collections.abc import Callable
from typing import Any, NamedTuple

from raclette.chain.header import Header
from raclette.engine.contract import DESCENDANTS_MAX
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, InvalidCertificate
from raclette.primitives.rlp import Item, as_bytes, as_list
from raclette.primitives.signing import Claim
from raclette.protocols.certified import last_descendant
from raclette.protocols.kit.field_encodings import HEADER_BYTES_MAX, Form
from raclette.protocols.kit.words import claims_in

# Maps a proof to the hash of the block that it finalises. Pure; raises InvalidCertificate.
type Proves = Callable[[Any], bytes]


class DecodedCertificate(NamedTuple):
    """Decoded certificate: `proof` finalises the last of `descendants` (oldest first), or else the block itself."""

    proof: Any
    descendants: tuple[Header, ...]


def descendants_in(certificate: bytes) -> tuple[Header, ...]:
    """Return a certificate's descendants, without reading or checking its proof. Raises DecodeError."""
    return _headers_in(rlp.decode_list(certificate, count=2)[0])


def _headers_in(header_items: Item) -> tuple[Header, ...]:
    """Decode the headers, but at most one beyond the limit, which suffices to reject the list as too long."""
    return tuple(Header.decode(as_bytes(part)) for part in as_list(header_items)[: DESCENDANTS_MAX + 1])


class Finality:
    """Codec of the certificates that the chain stores with blocks. Pure and thread-safe."""

    def __init__(self, form: Form, proves: Proves) -> None:
        self._form = form
        self._proves = proves
        # The 4 and the 10 bytes are room for RLP prefixes.
        self.size_max = form.size_max + DESCENDANTS_MAX * (HEADER_BYTES_MAX + 4) + 10

    def encode(self, decoded: DecodedCertificate, descendants_max: int = DESCENDANTS_MAX) -> bytes:
        """Encode a certificate; empty if it would need more than `descendants_max` headers."""
        if len(decoded.descendants) > descendants_max:
            return b""
        return rlp.encode([[header.encoded for header in decoded.descendants], self._form.write(decoded.proof)])

    def decode(self, header: Header, certificate: bytes) -> DecodedCertificate:
        """Decode a certificate and check that it is for `header`. Raises InvalidCertificate."""
        if len(certificate) > self.size_max:
            raise InvalidCertificate("certificate-size", f"{len(certificate)} bytes, at most {self.size_max}")
        try:
            header_items, item = rlp.decode_list(certificate, count=2)
            descendants = _headers_in(header_items)
            proof = self._form.read(item)
        except DecodeError as error:
            raise InvalidCertificate(error.reason, error.detail) from error
        # This also checks that the descendants form a chain on `header`. Without any, `top` is `header` itself.
        top = last_descendant(header, descendants, DESCENDANTS_MAX)
        if self._proves(proof) != top.hash:
            raise InvalidCertificate("certificate-block", f"it is for another block than {top.number}")
        return DecodedCertificate(proof, descendants)

    def claims(self, header: Header, certificate: bytes) -> tuple[Claim, ...]:
        """Return the certificate's signatures to verify. Raises InvalidCertificate."""
        return tuple(claims_in(self.decode(header, certificate).proof))
