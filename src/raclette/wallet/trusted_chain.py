"""Verifies that a block is final on a chain, for the light client and for offline proofs.

Trust starts at the wallet's *pin*, which holds the hash of block 0. Block 0 commits to the genesis file (the `rules`),
which names the first validators. A *term* is the period of one validator set, and its `base` is the block before its
first. A *border* proves the change to the next term, and a *certificate* that a term's validators finalised a block. A
*reset* is a border that operators made without a vote; it counts only if the user has added it to the pin.

A border's `record` defines the term that it begins. `term.precedes(record)` holds only for the very next term.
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
_BYTES_PER_BRACKET, _BYTES_PER_COMMA = 32, 8


def read_hex(value: Any) -> bytes:
    """Parse untrusted 0x text. Raises DecodeError."""
    try:
        data = bytes.fromhex(value[2:])
    except (LookupError, TypeError, ValueError):
        data = None
    if data is None or value[:2] != "0x" or len(value) != 2 + 2 * len(data):
        raise DecodeError("hex", "expected 0x and pairs of hexadecimal digits")
    return data


def check_density(text: bytes) -> None:
    """Raise DecodeError for JSON that would take far more memory than a genesis file of its size."""
    needed = _BYTES_PER_BRACKET * (text.count(b"{") + text.count(b"[")) + _BYTES_PER_COMMA * text.count(b",")
    if needed > len(text) + MEBIBYTE:
        raise DecodeError("too-dense", f"too many JSON values for {len(text):,} bytes")


def verified_rules(first: Header, file: bytes) -> Genesis:
    """Return an untrusted genesis file without its accounts, if block 0 commits to it. Raises DecodeError."""
    check_density(file)
    try:
        genesis = Genesis.from_json(file)
        digest = genesis.digest
    except ConfigError as error:
        raise DecodeError("genesis", f"{error!s:.200}") from None
    if digest != first.mix_hash:
        raise DecodeError("genesis", "block 0 commits to another genesis file")
    return replace(genesis, alloc={})


class TrustedChain:
    """A pinned chain with its verified `terms`. `first` is the header of block 0.

    `rules` only names the protocol and the ledger; their code comes from this machine. Raises ConfigError, and Refused
    ("no-terms") if the protocol cannot be verified in this way.
    """

    def __init__(self, pin: Pin, first: Header, rules: Genesis) -> None:
        if not has_terms(find_protocol(rules.protocol)):
            raise not_verifiable(rules.protocol)
        self._pin, self.rules, self._verifier = pin, rules, Ed25519Verifier()
        try:
            self._resets = [Border.decode(reset) for reset in pin.resets]
            remembered = [Border.decode(border) for border in pin.borders]
        except DecodeError as error:
            raise ConfigError(f"the wallet's pin of chain 0x{pin.fingerprint.hex()} is damaged: {error}") from None
        self.terms = self._after_resets(Terms.of_genesis(rules, first))
        # The pin's borders were verified before they were stored, so `extended` appends them unchecked.
        for border in remembered:
            if self.terms.current.precedes(border.record):  # unless a reset has abandoned it
                self.terms = self._after_resets(self.terms.extended(border))

    @property
    def pin(self) -> Pin:
        """The pin with all that has been verified."""
        return replace(self._pin, rules=self.rules, borders=tuple(border.encode() for border in self.terms.borders))

    def follow(self, borders: Iterable[Border]) -> None:
        """Verify the borders that follow the last known term. Raises InvalidCertificate, Refused ("reset-unknown")."""
        for border in borders:
            number = border.record.number
            if 0 < number <= self.terms.current.number:
                self._check_known(border)
            elif border.is_reset and self.terms.current.precedes(border.record):
                raise Refused(
                    "reset-unknown",
                    f"term {number} began with a reset, which no signature proves: get an operator's "
                    f"term-{number}.json, and give it to `raclette wallet pin` or `raclette chain receipt` as --reset",
                )
            else:
                self.terms = self._after_resets(self.terms.verified([border], self._verifier))

    def verify(self, header: Header, certificate: bytes) -> None:
        """Check that the validators of the block's term have made it final. Raises InvalidCertificate, Refused."""
        # `problem` is advice for an operator whose release lacks the term's rules. A wallet has no node to restart.
        if problem := self.terms.at(header.number).problem:
            raise Refused("later-rules", problem.removesuffix(" and restart the node"))
        self.terms.verify(header, certificate, self._verifier)

    def check_within_term(self, header: Header) -> None:
        """Check a block's hash and time against the known blocks that bound its term.

        This limits what former validators can forge with their old keys. Raises InvalidCertificate.
        """
        term = self.terms.at(header.number)
        # `end` is empty for the current term, and otherwise has one header.
        start, *end = (one.base for one in self.terms.all[term.number : term.number + 2])
        if any(header.number == known.number and header.hash != known.hash for known in (start, *end)):
            raise InvalidCertificate("block-conflict", f"the wallet knows another block {header.number}")
        if header.timestamp < start.timestamp or any(header.timestamp > last.timestamp for last in end):
            raise InvalidCertificate("block-time", f"block {header.number} is outside the time of term {term.number}")

    def _check_known(self, border: Border) -> None:
        """Compare with the known border. Another quorum may have signed its certificate."""
        known = self.terms.borders[border.record.number - 1]  # term 0 has no border
        if (border.header.hash, border.record) != (known.header.hash, known.record):
            raise InvalidCertificate("border-conflict", f"the wallet knows another term {border.record.number}")
        if border != known:
            self.verify(border.header, border.certificate)

    def _after_resets(self, terms: Terms) -> Terms:
        """Append the accepted resets that follow `terms`, so that replaced validators cannot certify later blocks."""
        while reset := next((one for one in self._resets if terms.current.precedes(one.record)), None):
            terms = terms.extended(reset)
        return terms
