"""Verifies that a block is final on a chain, for the light client and for offline proofs.

The wallet's *pin* of a chain holds the trusted hash of block 0. Block 0 commits to the genesis file (the `rules`),
which names the first validators, and each validator set signs the change to the next. A caller passes these changes to
`TrustedChain.follow`, checks blocks with `verify`, and may store the updated `pin` to resume from there.

- A *term* is the period of one validator set, numbered from 0. Its `base` is the header before its first block.
- A *certificate* has the signatures by which a term's validators made a block final.
- A *border* has the last `header` of a term, its `certificate`, and the `record` that defines the next term.
  `term.precedes(record)` says whether the record directly continues that term.
- A *reset* is a border that operators made without a vote. It counts only if the user has added it to the pin.
"""

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

from raclette.chain.genesis import Genesis
from raclette.chain.header import Header
from raclette.primitives.errors import ConfigError, DecodeError, InvalidCertificate, Refused
from raclette.primitives.signing import Ed25519Verifier
from raclette.primitives.units import MEBIBYTE
from raclette.protocols import find_protocol
from raclette.protocols.terms import Border, Terms, has_terms
from raclette.rpc.methods.proofs import not_verifiable
from raclette.wallet.pins import Pin

# Parsed JSON takes up to 60 bytes of memory for each "[". A real genesis file's accounts have at least this many bytes
# of text for each opening bracket and each comma, so denser text is refused.
_BYTES_PER_BRACKET = 32
_BYTES_PER_COMMA = 8


def read_hex(value: Any) -> bytes:
    """Parse untrusted 0x text. Raises DecodeError."""
    try:
        data = bytes.fromhex(value[2:])
    except LookupError, TypeError, ValueError:
        data = None
    if data is None or value[:2] != "0x" or len(value) != 2 + 2 * len(data):  # `fromhex` skips whitespace
        raise DecodeError("hex", "expected 0x and pairs of hexadecimal digits")
    return data


def check_density(text: bytes) -> None:
    """Raise DecodeError for JSON that would take far more memory than a genesis file of its size."""
    least_size = _BYTES_PER_BRACKET * (text.count(b"{") + text.count(b"[")) + _BYTES_PER_COMMA * text.count(b",")
    if least_size > len(text) + MEBIBYTE:  # the allowance lets small files be dense
        raise DecodeError("too-dense", f"too many JSON values for {len(text):,} bytes")


def verified_rules(first: Header, file: bytes) -> Genesis:
    """Parse an untrusted genesis file, and check it against `first`, the header of block 0. Raises DecodeError.

    The result omits the initial accounts (`alloc`), which play no part in verifying finality.
    """
    check_density(file)
    try:
        genesis = Genesis.from_json(file)
        digest = genesis.digest
    except ConfigError as error:
        raise DecodeError("genesis", f"{error!s:.200}") from None
    if digest != first.mix_hash:  # in block 0, this field holds the genesis file's digest
        raise DecodeError("genesis", "block 0 commits to another genesis file")
    return replace(genesis, alloc={})


class TrustedChain:
    """A pinned chain with its verified `terms`, an immutable list that `follow` replaces by a longer one.

    The caller must have checked `first`, the header of block 0, against the pin, and `rules` against `first`.
    Raises ConfigError for an unknown protocol or a damaged pin, and Refused ("no-terms") for a protocol without terms.
    """

    def __init__(self, pin: Pin, first: Header, rules: Genesis) -> None:
        if not has_terms(find_protocol(rules.protocol)):
            raise not_verifiable(rules.protocol)
        self._pin, self.rules, self._verifier = pin, rules, Ed25519Verifier()
        try:
            self._resets = [Border.decode(reset) for reset in pin.resets]
            remembered = [Border.decode(border) for border in pin.borders]
        except DecodeError as error:
            raise ConfigError(
                f"the wallet's pin (its saved, trusted record) of chain 0x{pin.fingerprint.hex()} is damaged: {error}"
            ) from None
        self.terms = self._after_resets(Terms.of_genesis(rules, first))
        # The pin's borders were verified before they were stored, so `extended` appends them unchecked.
        # Skip the resets, which `_after_resets` appends, and the borders of a history that a reset has replaced.
        for border in remembered:
            if self.terms.current.precedes(border.record):
                self.terms = self._after_resets(self.terms.extended(border))

    @property
    def pin(self) -> Pin:
        """The pin with all that has been verified."""
        return replace(self._pin, rules=self.rules, borders=tuple(border.encode() for border in self.terms.borders))

    def follow(self, borders: Iterable[Border]) -> None:
        """Verify borders, oldest first, and add the new ones. Raises InvalidCertificate, Refused ("reset-unknown")."""
        for border in borders:
            number = border.record.number
            if 0 < number <= self.terms.current.number:
                self._check_known(border)
            elif border.is_reset and self.terms.current.precedes(border.record):
                # Had the user accepted this reset, `_after_resets` would have made it a known term.
                raise Refused(
                    "reset-unknown",
                    f"term {number} began with a reset (the operators replaced the validators by hand), which the "
                    f"wallet cannot verify alone: ask an operator for the file term-{number}.json, and give it to "
                    "`raclette wallet pin` or `raclette chain receipt` as --reset",
                )
            else:
                self.terms = self._after_resets(self.terms.verified([border], self._verifier))

    def verify(self, header: Header, certificate: bytes) -> None:
        """Check that the validators of the block's term have made it final. Raises InvalidCertificate, Refused."""
        # A term has a `problem` if this release cannot follow it. That text is advice for a node's operator, so cut the
        # part that does not apply to a wallet.
        if problem := self.terms.at(header.number).problem:
            raise Refused("later-rules", problem.removesuffix(" and restart the node"))
        self.terms.verify(header, certificate, self._verifier)

    def check_within_term(self, header: Header) -> None:
        """Check a block's hash and time against the known blocks that bound its term.

        This limits what former validators can forge with their old keys. `verify` does not include it.
        Raises InvalidCertificate.
        """
        term = self.terms.at(header.number)
        # The term lies between its own base and that of the next term. `end` lists the latter, if there is one.
        start, *end = (one.base for one in self.terms.all[term.number : term.number + 2])
        if any(header.number == known.number and header.hash != known.hash for known in (start, *end)):
            raise InvalidCertificate("block-conflict", f"the wallet knows another block {header.number}")
        if header.timestamp < start.timestamp or any(header.timestamp > last.timestamp for last in end):
            raise InvalidCertificate("block-time", f"block {header.number} is outside the time of term {term.number}")

    def _check_known(self, border: Border) -> None:
        """Raise InvalidCertificate unless the border agrees with the one already known for its term."""
        known = self.terms.borders[border.record.number - 1]  # term 0 has no border
        if (border.header.hash, border.record) != (known.header.hash, known.record):
            raise InvalidCertificate("border-conflict", f"the wallet knows another term {border.record.number}")
        if border != known:  # only the certificate differs, which is fine if another quorum has signed it
            self.verify(border.header, border.certificate)

    def _after_resets(self, terms: Terms) -> Terms:
        """Append the accepted resets that follow `terms`, so that replaced validators cannot certify later blocks."""
        while reset := next((one for one in self._resets if terms.current.precedes(one.record)), None):
            terms = terms.extended(reset)
        return terms
