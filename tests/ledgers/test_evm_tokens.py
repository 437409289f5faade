"""Tests of recognising token transfers in logs: ERC-20, ERC-721, ERC-1155, and logs of no standard."""

import pytest

from raclette.chain.address_index import HAS_HAD, HOLDER, TOKEN, WAS_HAD_BY, Mention
from raclette.chain.header import ZERO_ADDRESS
from raclette.chain.receipt import Log
from raclette.ledgers.evm.abi import encode
from raclette.ledgers.evm.tokens import Transfer, decode_token_transfer, token_mentions
from raclette.primitives.hashing import keccak256

TOKENS, ALICE, BOB = (bytes([digit]) * 20 for digit in (0xC0, 0xA1, 0xB0))
FROM, TO = (who.rjust(32, b"\0") for who in (ALICE, BOB))
PLAIN = keccak256(b"Transfer(address,address,uint256)")
SINGLE = keccak256(b"TransferSingle(address,address,address,uint256,uint256)")
SEVERAL = keccak256(b"TransferBatch(address,address,address,uint256[],uint256[])")


@pytest.mark.parametrize(
    ("topics", "data", "standard", "parts"),
    [
        ((PLAIN, FROM, TO), encode(["uint256"], [5]), 20, ((None, 5),)),
        ((PLAIN, FROM, TO, (7).to_bytes(32)), b"", 721, ((7, 1),)),
        ((SINGLE, TO, FROM, TO), encode(["uint256", "uint256"], [7, 5]), 1155, ((7, 5),)),
        ((SEVERAL, TO, FROM, TO), encode(["uint256[]", "uint256[]"], [[7, 8], [5, 6]]), 1155, ((7, 5), (8, 6))),
    ],
)
def test_transfer_logs_of_each_standard_are_parsed_and_indexed(topics, data, standard, parts):
    log = Log(TOKENS, topics, data)
    assert decode_token_transfer(log) == Transfer(standard, ALICE, BOB, parts)
    ids = [token_id.to_bytes(32) if standard == 1155 else b"" for token_id, _ in parts]
    expected = [Mention(TOKEN, TOKENS, 3), Mention(HOLDER, ALICE, 3), Mention(HOLDER, BOB, 3)]
    for each in ids:
        expected += [Mention(HAS_HAD, BOB + TOKENS + each), Mention(WAS_HAD_BY, TOKENS + BOB + each)]
    assert list(token_mentions(log, 3)) == expected


def test_mint_and_burn_mention_one_holder():
    made = Log(TOKENS, (PLAIN, ZERO_ADDRESS.rjust(32, b"\0"), TO), bytes(32))
    gone = Log(TOKENS, (PLAIN, FROM, ZERO_ADDRESS.rjust(32, b"\0")), bytes(32))
    assert [whom for kind, whom, _ in token_mentions(made, 0) if kind == HOLDER] == [BOB]
    assert list(token_mentions(gone, 0)) == [Mention(TOKEN, TOKENS), Mention(HOLDER, ALICE)]


@pytest.mark.parametrize(
    ("topics", "data"),
    [
        ((), b""),
        ((PLAIN,), bytes(96)),  # none of its fields is a topic
        ((PLAIN, FROM, TO), b"\1"),
        ((SINGLE, TO, FROM), bytes(64)),
        ((SINGLE, TO, FROM, TO), bytes(63)),
        ((SEVERAL, TO, FROM, TO), b"\xff" * 64),
        ((bytes(32), FROM, TO), bytes(32)),
    ],
)
def test_other_logs_tell_of_no_tokens(topics, data):
    assert decode_token_transfer(Log(TOKENS, topics, data)) is None
