"""Tests of importing a private key from the file formats of other wallets and tools."""

import json
from hashlib import pbkdf2_hmac

import pytest
from cryptography.hazmat.primitives.asymmetric import ec, ed25519
from cryptography.hazmat.primitives.ciphers import Cipher
from cryptography.hazmat.primitives.ciphers.algorithms import AES
from cryptography.hazmat.primitives.ciphers.modes import CBC
from cryptography.hazmat.primitives.serialization import (
    BestAvailableEncryption,
    Encoding,
    KeySerializationEncryption,
    NoEncryption,
    PrivateFormat,
)

from raclette.primitives.errors import Misuse
from raclette.primitives.hashing import keccak256
from raclette.primitives.key_import import read_key
from raclette.primitives.keys import AccountKey
from raclette.primitives.keystore import SCRYPT_WORK_FAST, WrongPassphrase
from raclette.wallet.folder import new_keystore

KEY = AccountKey(b"\x2a" * 32)
DIGITS = KEY.secret.hex()


def pem(key: ec.EllipticCurvePrivateKey | ed25519.Ed25519PrivateKey, lock: KeySerializationEncryption) -> str:
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, lock).decode()


def presale() -> str:
    """A wallet of 2014, whose key is a hash of a seed."""
    seed, lock = b"seed of the presale", pbkdf2_hmac("sha256", b"fondue", b"fondue", 2_000, 16)
    ciphertext = Cipher(AES(lock), CBC(bytes(16))).encryptor().update(seed + bytes([13]) * 13)
    return json.dumps(
        {"encseed": bytes(16).hex() + ciphertext.hex(), "ethaddr": AccountKey(keccak256(seed)).address.hex()}
    )


OURS = ec.derive_private_key(int(DIGITS, 16), ec.SECP256K1())


@pytest.mark.parametrize(
    "text",
    [DIGITS, f"0x{DIGITS}\r\n", f" 0X{DIGITS.upper()}\n\n", f'\ufeff"0x{DIGITS}"', f'{{"privateKey": "0x{DIGITS}"}}',
     json.dumps([new_keystore(KEY, "fondue", work=SCRYPT_WORK_FAST)]), pem(OURS, NoEncryption()),
     pem(OURS, BestAvailableEncryption(b"fondue")), f"# of bob\nexport PRIVATE_KEY='0x{DIGITS}'",
     f"Private key: {DIGITS[:32]}\n{DIGITS[32:]}"],
    ids=["digits", "0x", "0X", "quoted", "web3.js", "keystore", "pem", "pem, encrypted", "settings", "folded"],
)  # fmt: skip
def test_a_key_is_read_from_every_kind_of_file(text: str) -> None:
    assert read_key(text, lambda: "fondue").secret == KEY.secret


def test_a_presale_wallet_is_read() -> None:
    assert read_key(presale(), lambda: "fondue").address == AccountKey(keccak256(b"seed of the presale")).address
    with pytest.raises(WrongPassphrase):
        read_key(presale(), lambda: "brie")


def test_a_recovery_phrase_gives_its_first_account() -> None:
    """The phrase that development chains use, and the address that they all fund."""
    phrase = " ".join(["Test"] * 11 + ["junk"])
    numbered = "\n".join(f"{number}. {word}," for number, word in enumerate(phrase.split(), 1))
    for text in (phrase + "\n", numbered):
        assert read_key(text, lambda: "").address.hex() == "f39fd6e51aad88f6f4ce6ab8827279cfffb92266"


@pytest.mark.parametrize(
    ("text", "said"),
    [
        (DIGITS[2:], "it has 62 digits, perhaps without the zeros in front"),
        ("[{}, {}]", "one keystore per file"),
        ("\n", "the file is empty"),
        ("zz", "accepted: 64 hex digits"),
        ("0x" + "f" * 64, "below the order"),
        ("test " * 12, "not a recovery phrase: a word is mistyped"),
        ("test " * 13, "it has 13 words; accepted: 12, 15"),
        (f"0x{KEY.address.hex()}", "but an address"),
        (KEY.public_key.hex(), "but a public key"),
        ("5" + "J" * 50, "a key of Bitcoin's wallets"),
        ("xprv" + "9" * 107, "an extended key"),
        ("```\n{}\n```", "line 1: not JSON: remove the Markdown fence"),
        ('["a"]', "JSON, but has no keystore"),
        pytest.param(pem(ed25519.Ed25519PrivateKey.generate(), NoEncryption()), "accepted: secp256k1", id="ed25519"),
        ("-----BEGIN PRIVATE KEY-----", "not a private key in PEM form"),
        ('{"encseed": 5}', "not a usable presale wallet"),
        ("{", "not JSON"),
    ],
)
def test_file_without_a_key_is_refused_without_echoing_its_content(text: str, said: str) -> None:
    with pytest.raises(Misuse) as caught:
        read_key(text, lambda: "fondue")
    assert said in str(caught.value)
    assert DIGITS[2:] not in str(caught.value)
