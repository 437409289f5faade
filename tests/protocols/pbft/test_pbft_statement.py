"""Tests that every field of a PBFT statement is signed and carried by votes, proposals, certificates and evidence."""

import pytest
from worlds import IDS

from raclette.chain.header import Header
from raclette.primitives import rlp
from raclette.primitives.signing import Claim
from raclette.protocols.pbft.codec import Codec
from raclette.protocols.pbft.evidence import check_evidence, encode_evidence
from raclette.protocols.pbft.messages import Prepare, PrePrepare
from raclette.protocols.pbft.quorum import Certificate, Committee
from raclette.protocols.pbft.statement import STATEMENT_BYTES_MAX, Statement

COMMITTEE = Committee(IDS, 7)
HEADER = Header(parent_hash=bytes(32), number=5, timestamp=0)
PLAIN = Statement(3, HEADER.number, HEADER.hash)
VOTES = tuple((number, bytes(64)) for number in range(COMMITTEE.quorum))


def changed_in(name: str) -> Statement:
    value = getattr(PLAIN, name)
    return PLAIN._replace(**{name: value + 1 if isinstance(value, int) else bytes(byte ^ 1 for byte in value)})


def prepare_of(statement: Statement) -> Prepare:
    sender = COMMITTEE.primary(statement.view)
    return Prepare(*statement, sender, Claim(IDS[sender], COMMITTEE.prepare_digest(statement), bytes(64)))


@pytest.mark.parametrize("name", Statement._fields)
def test_statement_field_is_signed_and_survives_encoding(name: str) -> None:
    statement, codec = changed_in(name), Codec(COMMITTEE, 16)
    assert COMMITTEE.prepare_digest(statement) != COMMITTEE.prepare_digest(PLAIN)
    assert COMMITTEE.commit_digest(statement) != COMMITTEE.commit_digest(PLAIN)
    vote = prepare_of(statement)
    assert vote.statement == statement
    # The second decoding comes from the codec's cache.
    assert [codec.decode(codec.encode(vote)) for _ in range(2)] == [vote, vote]
    certificate = Certificate(statement, VOTES)
    assert codec.decode_certificate(rlp.decode(rlp.encode(codec.encode_certificate(certificate)))) == certificate

    statement = statement.for_block(HEADER)
    proposal = PrePrepare.of(prepare_of(statement), HEADER)
    assert proposal.vote.statement == statement
    assert codec.decode(codec.encode(proposal)) == proposal
    assert codec.decode_finality(HEADER, codec.encode_finality(statement, VOTES, ())).statement == statement


@pytest.mark.parametrize("name", Statement._fields[2:])
def test_evidence_shows_votes_that_differ_in_one_field(name: str) -> None:
    first, second = prepare_of(PLAIN), prepare_of(changed_in(name))
    assert check_evidence(COMMITTEE, encode_evidence(first, second)) == (first.claim, second.claim)


def test_statement_size_limit_is_that_of_the_largest_values() -> None:
    largest = Statement(*(2**64 - 1 if isinstance(value, int) else value for value in PLAIN))
    assert sum(len(rlp.encode(item)) for item in largest.encode()) == STATEMENT_BYTES_MAX
