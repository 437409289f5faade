"""Tests of account keys, signatures and addresses against eth-keys and published vectors."""

import contextlib
from concurrent.futures import ThreadPoolExecutor
from itertools import product

import pytest
from btclib_secp256k1 import recovery
from eth_keys import KeyAPI
from eth_keys import keys as eth_keys
from eth_keys.backends import NativeECCBackend
from eth_keys.exceptions import BadSignature
from hypothesis import given, settings
from hypothesis import strategies as st

from raclette.primitives.errors import DecodeError, Misuse
from raclette.primitives.hashing import keccak256, sha256
from raclette.primitives.keys import (
    CURVE_ORDER,
    LOW_S_MAX,
    AccountKey,
    address_of,
    checksum_address,
    compress_public_key,
    key_and_address,
    parse_address,
    parse_addresses,
    recover_address,
    recover_compact,
)

secrets = st.integers(1, CURVE_ORDER - 1).map(lambda number: number.to_bytes(32))
digests = st.binary(min_size=32, max_size=32)


@pytest.mark.slow
@given(secrets, digests)
@settings(max_examples=40)
def test_a_signature_is_the_one_that_eth_keys_makes_and_names_its_author(secret: bytes, digest: bytes) -> None:
    key = AccountKey(secret)
    theirs = eth_keys.PrivateKey(secret)
    r, s, y_parity = key.sign_recoverable(digest)
    expected = theirs.sign_msg_hash(digest)
    assert (r, s, y_parity) == (expected.r, expected.s, expected.v)
    assert 0 < s <= LOW_S_MAX
    assert key.address == theirs.public_key.to_canonical_address()
    assert key.public_key == theirs.public_key.to_compressed_bytes()
    assert recover_address(digest, r, s, y_parity) == key.address


def test_signing_follows_rfc_6979() -> None:
    """secp256k1, SHA-256, secret 1, "Satoshi Nakamoto": the vector that Bitcoin libraries share."""
    signature = AccountKey((1).to_bytes(32)).sign_recoverable(sha256(b"Satoshi Nakamoto"))
    assert signature.r == 0x934B1EA10A4B3C1757E2B0C017D0B6143CE3C9A7E6A4A49860D7A6AB210EE3D8
    assert signature.s == 0x2442CE9D2B916064108014783E923EC36B49743E2FFA1C4496F01A512AAFD9E5


@pytest.mark.parametrize(
    "text",
    [
        "0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed",
        "0xfB6916095ca1df60bB79Ce92cE3Ea74c37c5d359",
        "0xdbF03B407c01E7cD3CBea99509d93f8DDDC8C6FB",
        "0xD1220A0cf47c7B9Be7A2E6BA89F429762e7b9aDb",
        "0x52908400098527886E0F7030069857D2E4169EE7",
        "0x27b1fdb04752bbc536007a920d24acb045561c26",
    ],
)
def test_addresses_read_and_write_the_vectors_of_eip_55(text: str) -> None:
    address = parse_address(text)
    assert checksum_address(address) == text
    assert parse_address(text.lower()) == address
    assert parse_address(text[2:].upper()) == address


def test_many_addresses_are_read_at_once_where_all_are_spelled_alike() -> None:
    addresses = [keccak256(bytes((number,)))[:20] for number in range(20)]
    right = [checksum_address(address) for address in addresses]
    lower = [text.lower() for text in right]
    assert parse_addresses(right) == parse_addresses(lower) == addresses
    moved = ["0x" + lower[0][2:12] + "0x" + lower[0][12:40], lower[1][2:] + "00"]  # as many digits, elsewhere
    for texts in (right[:-1] + lower[-1:], [text[2:] for text in lower], [*lower, "0x12"], moved, [" " + lower[0]]):
        assert parse_addresses(texts) is None


@pytest.mark.parametrize("secret", [b"", bytes(31), bytes(33), bytes(32), CURVE_ORDER.to_bytes(32), b"\xff" * 32])
def test_a_secret_outside_the_curve_is_misuse(secret: bytes) -> None:
    with pytest.raises(Misuse):
        AccountKey(secret)


def test_a_new_key_is_a_function_of_the_entropy_it_is_given() -> None:
    assert AccountKey.from_entropy(bytes(32)).address == AccountKey.from_entropy(bytes(32)).address
    assert AccountKey.from_entropy(bytes(32)).address != AccountKey.from_entropy(bytes(31) + b"\x01").address
    with pytest.raises(Misuse):
        AccountKey.from_entropy(bytes(31))


def test_a_key_never_shows_its_secret_by_accident() -> None:
    key = AccountKey(b"\x11" * 32)
    assert "11" * 16 not in repr(key)
    assert checksum_address(key.address) in repr(key)


@pytest.mark.slow
@given(digests, st.binary(min_size=65, max_size=65))
@settings(max_examples=200)
def test_recovering_from_noise_gives_an_address_or_our_error(digest: bytes, signature: bytes) -> None:
    with contextlib.suppress(DecodeError):
        assert len(recover_compact(digest, signature)) == 20


@pytest.mark.parametrize(("r", "s", "y_parity"), [(0, 1, 0), (1, 0, 0), (CURVE_ORDER, 1, 0), (1, -1, 0), (1, 1, 2)])
def test_a_signature_out_of_range_is_refused(r: int, s: int, y_parity: int) -> None:
    with pytest.raises(DecodeError):
        recover_address(keccak256(b"x"), r, s, y_parity)


FIELD_PRIME = 2**256 - 2**32 - 977
GENERATOR_X = 0x79BE667EF9DCBBAC55A06295CE870B07029BFCDB2DCE28D959F2815B16F81798
# No point has x = 5. With recovery id 2 or 3, x is r + CURVE_ORDER, which must be below FIELD_PRIME.
EDGE_R = (0, 1, 2, 5, FIELD_PRIME - CURVE_ORDER - 1, FIELD_PRIME - CURVE_ORDER, GENERATOR_X, CURVE_ORDER, 2**256 - 1)
EDGE_S = (0, 1, LOW_S_MAX, LOW_S_MAX + 1, CURVE_ORDER - 1, CURVE_ORDER, 2**256 - 1)


def signer(digest: bytes, signature: bytes) -> bytes | None:
    try:
        return recover_compact(digest, signature)
    except DecodeError as error:
        reason = error.reason
    assert reason == "bad-signature"
    return None


def test_recovery_equals_library_on_edge_values() -> None:
    def expected(digest: bytes, signature: bytes) -> bytes | None:
        try:
            point = recovery.recover(digest, signature[:64], signature[64], compressed=False)
        except ValueError:
            return None
        return keccak256(point[1:])[12:]

    accepted_ids = set()
    for number, r, s, recovery_id in product((0, 1, CURVE_ORDER, 2**256 - 1), EDGE_R, EDGE_S, (0, 1, 2, 3, 4, 27, 255)):
        digest, signature = number.to_bytes(32), r.to_bytes(32) + s.to_bytes(32) + bytes((recovery_id,))
        found = signer(digest, signature)
        assert found == expected(digest, signature), (number, r, s, recovery_id)
        accepted_ids |= {recovery_id} if found else set()
    assert accepted_ids == {0, 1, 2, 3}


@pytest.mark.parametrize(("r", "s", "parity"), [*product((1, 5, GENERATOR_X), (2, CURVE_ORDER - 2), (0, 1))])
def test_recovery_equals_independent_python_implementation(r: int, s: int, parity: int) -> None:
    digest, python = keccak256(b"x"), KeyAPI(NativeECCBackend)
    try:
        expected = python.ecdsa_recover(digest, python.Signature(vrs=(parity, r, s))).to_canonical_address()
    except BadSignature:
        expected = None
    assert (expected is None) == (r == 5)
    assert signer(digest, r.to_bytes(32) + s.to_bytes(32) + bytes((parity,))) == expected


def test_recovery_rejects_point_at_infinity() -> None:
    # The key is (s * R - digest * G) / r. R is G for parity 0 and -G for parity 1.
    digest, r_and_s = (7).to_bytes(32), GENERATOR_X.to_bytes(32) + (7).to_bytes(32)
    assert signer(digest, r_and_s + b"\0") is None
    assert signer(digest, r_and_s + b"\1") is not None


def test_recovery_rejects_wrong_lengths() -> None:
    key, digest = AccountKey(b"\x11" * 32), keccak256(b"x")
    signature = key.sign_compact(digest)
    assert signer(digest, signature) == signer(bytearray(digest), memoryview(signature)) == key.address
    assert not any(signer(digest, wrong) for wrong in (b"", signature[:64], signature + b"\0"))
    assert not any(signer(wrong, signature) for wrong in (b"", digest[:31], digest + b"\0"))


def test_recovery_is_thread_safe() -> None:
    keys, digest = [AccountKey(number.to_bytes(32)) for number in range(1, 101)] * 5, keccak256(b"x")
    signatures = [key.sign_compact(digest) for key in keys]
    with ThreadPoolExecutor(4) as threads:
        assert list(threads.map(recover_compact, [digest] * len(keys), signatures)) == [key.address for key in keys]


def test_both_forms_of_a_public_key_are_one_key() -> None:
    key = AccountKey(b"\x07" * 32)
    long = b"\x04" + eth_keys.PrivateKey(b"\x07" * 32).public_key.to_bytes()
    assert compress_public_key(long) == compress_public_key(key.public_key) == key.public_key
    assert key_and_address(long) == key_and_address(key.public_key) == (key.public_key, key.address)
    assert address_of(long) == key.address
    others = [AccountKey(bytes((number,)) * 32) for number in range(1, 9)]
    assert {other.public_key[0] for other in others} == {2, 3}
    assert all(key_and_address(other.public_key) == (other.public_key, other.address) for other in others)
    for wrong in (b"", long[1:], b"\x06" + long[1:], b"\x04" + bytes(64), b"\x05" + key.public_key[1:], long[:33]):
        with pytest.raises(DecodeError):
            compress_public_key(wrong)
        with pytest.raises(DecodeError):
            key_and_address(wrong)
