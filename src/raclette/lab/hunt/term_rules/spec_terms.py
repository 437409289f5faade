"""Terms as the specification defines them (TERM-1 to TERM-11), computed without `protocols.terms.history`.

The hunt compares the real engine with this independent model of spec/terms.md. A *term* is the period of one validator
set, and its last block is the *border*. A *record* describes a term: its validators with their weights (`seats`), and
its parameters. Validators sign *approvals* of the next record.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from raclette.chain.header import Header
from raclette.primitives import rlp
from raclette.primitives.randomness import Random
from raclette.primitives.signing import digest_of
from raclette.protocols.parameters import ProtocolParameters
from raclette.protocols.terms.record import Approvals, Border, TermRecord, encode_parameters
from raclette.sim.harness.seats import quorum_under, weigh


def label(number: int, base: int, domain: int) -> bytes:
    """Return the prefix that assigns a message or certificate to the term above the height `base` (TERM-6)."""
    return b"\x01" + number.to_bytes(4, "big") + base.to_bytes(8, "big") + domain.to_bytes(8, "big")


@dataclass(frozen=True)
class SpecTerm:
    """One term, from which its id, its quorums and the format of its certificates follow."""

    record: TermRecord
    base: Header  # the previous border, or genesis
    domain: int  # takes the place of the chain id in this term's signatures
    model: type[ProtocolParameters]  # the protocol's parameter class, which defines the size of a quorum

    @property
    def number(self) -> int:
        return self.record.number

    @cached_property
    def seats(self) -> dict[bytes, int]:
        return self.record.seats

    @cached_property
    def id(self) -> bytes:
        return digest_of("raclette/terms/id", self.domain, self.base.hash, self.record.hash if self.number else b"")

    @property
    def label(self) -> bytes:
        return label(self.number, self.base.number, self.domain)

    def next_record(self, seats: Mapping[bytes, int], parameters: Mapping[str, Any]) -> TermRecord:
        """Return the record of a next term, under version 1 of the rules (TERM-9, TERM-10)."""
        # `alternate` keeps a validator with several seats from leading several times in a row.
        settings = {"alternate": True, **parameters} if max(seats.values()) > 1 else parameters
        return TermRecord(self.number + 1, self.id, tuple(seats), tuple(seats.values()), encode_parameters(settings))

    def term_after(self, border: Border) -> SpecTerm:
        """Return the term after the border. Its domain is 64 bits of a hash, with the top bit set (TERM-5)."""
        digest = digest_of("raclette/terms/domain", border.record.hash, border.header.hash)
        return SpecTerm(border.record, border.header, int.from_bytes(digest[:8], "big") | 1 << 63, self.model)

    def members(self, record: TermRecord) -> list[bytes]:
        """Return the validators of this term and of the record."""
        return list(dict.fromkeys((*self.seats, *record.validators)))

    def newcomers(self, record: TermRecord) -> set[bytes]:
        return set(record.validators).difference(self.seats)

    def is_quorum(self, seats: Mapping[bytes, int], nodes: Collection[bytes]) -> bool:
        return weigh(seats, nodes) >= quorum_under(self.model, sum(seats.values()))

    def are_complete(self, record: TermRecord, signers: Collection[bytes]) -> bool:
        """Return whether the signers include a quorum of both terms, and all newcomers (TERM-11)."""
        has_quorums = self.is_quorum(self.seats, signers) and self.is_quorum(record.seats, signers)
        return has_quorums and self.newcomers(record).issubset(signers)

    def draw_minimal_signers(self, record: TermRecord, random: Random) -> list[bytes]:
        """Draw a minimal set of signers: their approvals suffice, but would not if any one were missing."""
        signers = self.members(record)
        for node_id in random.sample(signers, len(signers)):
            others = [other for other in signers if other != node_id]
            signers = others if self.are_complete(record, others) else signers
        return signers

    def certificate(self, inner: bytes) -> bytes:
        """Return an ordinary block's certificate with the protocol's `inner` one (TERM-6)."""
        return self.label + inner if self.number else inner

    def border_certificate(self, approvals: Approvals, inner: bytes, witness: Header | None = None) -> bytes:
        """Return a border's certificate (TERM-30).

        `inner` is the protocol's certificate of the border itself, or of a `witness`: a later block that names it.
        """
        return self.label + rlp.encode([approvals.encode(), witness.encoded if witness else b"", inner])
