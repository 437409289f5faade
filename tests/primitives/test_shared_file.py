"""Tests of shared file records and their encryption: the stored format 1, and malformed records."""

import json
import os

import pytest

from raclette.chain.presets import sample_key
from raclette.explorer.transaction_summaries import excerpt
from raclette.primitives.errors import DecodeError
from raclette.primitives.shared_file import PIECE_BYTES, PieceCipher, SharedFile, name_header, split_name

ALICE, BOB, CAROL = map(sample_key, range(3))
CHAIN = 4242
KEY = bytes(range(32))
# Format 1. Chains have such records for ever: whatever changes, these have to be read.
STORED = bytes.fromhex("612f1fb85f24cc02591f110fd57d7976799f5833aaece882123e6afdb37745b64932bbb6")
RECORD = (
    b'{"keyHash":"630dcd2966c4336691125448bbb25b4ff412a49c732db2c8abc1b8581bd710dd","keys":["0x6d656d6f0102879f51514fe2'
    b"aa3fba4ef05dc3462a0c47b77d265f1faafc0b31ddb4fd068196f39997ab35590131cf4f2f4bc6c700cb42a1c88165b5f09bbde7fd1828a7bb"
    b"7cdb7aa8bce694383b7c0f10670b7b492350cfbc986da096fdfaaed870cd7f347263ea6cbafac487b955544a5355b5a082"
    b'","0x6d656d6f0103a801b23c9ea471f22cfde664056dfd1db1df1263eaa0f5911416403df7acc56b53f9192616e61730e6d7b6a0ca162816'
    b"2056516af736f60f3442b136f9e581893b98d3008482285540b2df508b779c55a7cf09c8ec7df6aefda34f26fab321bcd43aa1ad316d1f4609"
    b'80efe0a3c8a033"],"link":"https://example.org/1","sha256":"a5b65199c391bdde8e91b8d1511c914daf37b896e69a0246120adbc5'
    b'ac54e703","sharedFile":1,"size":36}'
)
PUBLIC = b'{"name":"scan.txt","sha256":"%b","sharedFile":1,"size":11}' % (b"ab" * 32)


def encrypted(data: bytes) -> bytes:
    cipher = PieceCipher(KEY)
    return cipher.feed(data) + cipher.finish()


def decrypted(data: bytes, step: int = 100_000) -> bytes:
    cipher = PieceCipher(KEY, decrypts=True)
    return b"".join(cipher.feed(data[at : at + step]) for at in range(0, len(data), step)) + cipher.finish()


def test_format_1_is_read_and_written() -> None:
    record = SharedFile.decode(RECORD)
    assert record.encode() == RECORD
    assert record == SharedFile(record.sha256, 36, "https://example.org/1").with_key(
        KEY, author=ALICE, readers=[BOB.public_key], chain_id=CHAIN
    )
    for reader in (ALICE, BOB):
        assert record.open_key(reader, chain_id=CHAIN, author=ALICE.address) == KEY
    assert split_name(decrypted(STORED)) == ("scan.txt", b"no findings")
    assert encrypted(name_header("scan.txt") + b"no findings") == STORED
    assert SharedFile.decode(PUBLIC) == SharedFile("ab" * 32, 11, name="scan.txt")
    assert SharedFile.decode(PUBLIC).encode() == PUBLIC


def test_lists_show_name_and_size_instead_of_keys() -> None:
    assert excerpt(RECORD) == "encrypted file, 36 bytes"
    assert excerpt(PUBLIC) == "scan.txt, 11 bytes"
    hostile = SharedFile("ab" * 32, 11, name="\u202egnp.exe")
    assert excerpt(hostile.encode()) == "0x" + hostile.summary.encode().hex()


def test_key_opens_only_for_readers_in_record_of_its_author() -> None:
    record = SharedFile.decode(RECORD)
    other_hash = record._replace(key_hash="00" * 32)
    for wrong, reader, chain, author in (
        (record, CAROL, CHAIN, ALICE),
        (record, BOB, CHAIN, CAROL),
        (record, BOB, 1, ALICE),
        (other_hash, BOB, CHAIN, ALICE),
    ):
        with pytest.raises(DecodeError, match="not for this account"):
            wrong.open_key(reader, chain_id=chain, author=author.address)


@pytest.mark.parametrize("size", [0, 1, PIECE_BYTES - 1, PIECE_BYTES, PIECE_BYTES + 1, 3 * PIECE_BYTES])
def test_pieces_are_decrypted_whole_and_in_order(size: int) -> None:
    content = os.urandom(size)
    stored = encrypted(content)
    assert decrypted(stored) == decrypted(stored, step=len(stored)) == content
    piece = PIECE_BYTES + 16
    wrong = [stored[:-1], stored + b"x", bytes((stored[0] ^ 1,)) + stored[1:]]
    if size > PIECE_BYTES:
        wrong += [stored[:piece], stored[piece:], stored[piece : 2 * piece] + stored[:piece] + stored[2 * piece :]]
    for bad in wrong:
        with pytest.raises(DecodeError, match="wrong-key"):
            decrypted(bad)


@pytest.mark.parametrize(
    ("changed", "cause"),
    [
        ({"sharedFile": 2}, "format 2; this version of Raclette reads format 1"),
        ({"sharedFile": "2"}, "reads format 1"),
        ({"sha256": "AB" * 32}, "sha256"),
        ({"sha256": "../" * 21 + "x"}, "sha256"),
        ({"size": -1}, "size"),
        ({"size": 2**53}, "size"),
        ({"size": True}, "size"),
        ({"size": "11"}, "size"),
        ({"link": 1}, "link"),
        ({"link": "x" * 2049}, "link"),
        ({"name": ["x"]}, "name"),
        ({"name": "é" * 128}, "name"),
        ({"keys": "0x00"}, "keyHash"),
        ({"keys": ["00"], "keyHash": "ab" * 32}, "keys"),
        ({"keys": ["0x00"] * 51, "keyHash": "ab" * 32}, "keys"),
        ({"keyHash": "ab" * 32}, "keyHash"),
    ],
)
def test_record_with_wrong_value_is_refused(changed: dict[str, object], cause: str) -> None:
    with pytest.raises(DecodeError, match=cause):
        SharedFile.decode(json.dumps(json.loads(PUBLIC) | changed).encode())


@pytest.mark.parametrize("data", [b"", b"\xff", b"[]", b'"sharedFile"', b"{}", b"[" * 10_000, PUBLIC + b" " * 20_000])
def test_other_data_is_no_record(data: bytes) -> None:
    with pytest.raises(DecodeError, match="no-shared-file"):
        SharedFile.decode(data)


def test_deeply_nested_record_is_refused_and_listed() -> None:
    """Python cannot turn a thousand nested lists into text, and every explorer shows what is on the chain."""
    data = b'{"sharedFile":' + b"[" * 1_010 + b"]" * 1_010 + b"}"
    with pytest.raises(DecodeError, match="reads format 1"):
        SharedFile.decode(data)
    assert excerpt(data).startswith('{"sharedFile":[[')


def test_long_name_is_cut_between_characters() -> None:
    name, rest = split_name(name_header("é" * 200) + b"rest")
    assert (name, rest) == ("é" * 127, b"rest")
    for wrong in (b"", b"\x05abc"):
        with pytest.raises(DecodeError, match="has no name"):
            split_name(wrong)
