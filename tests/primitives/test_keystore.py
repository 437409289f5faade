"""Tests of encrypted keystores: compatibility with eth-account and older wallets, and damaged files."""

import json
import sys
from hashlib import pbkdf2_hmac
from pathlib import Path
from typing import Any
from uuid import UUID

import pytest
from Crypto.Protocol.KDF import scrypt
from cryptography.hazmat.primitives.ciphers import Cipher
from cryptography.hazmat.primitives.ciphers.algorithms import AES
from cryptography.hazmat.primitives.ciphers.modes import CBC, CTR
from eth_account import Account

from raclette.primitives.errors import Misuse
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import AccountKey
from raclette.primitives.keystore import SCRYPT_WORK_FAST, WrongPassphrase, decrypt_key, encrypt_key, eth_account
from raclette.wallet.folder import new_keystore

KEY = AccountKey(b"\x2a" * 32)


def fast() -> dict[str, Any]:
    return new_keystore(KEY, "correct horse", work=SCRYPT_WORK_FAST)


def sealed(secret: bytes, passphrase: bytes, version: int = 3) -> dict[str, Any]:
    """A keystore as geth wrote it with these bytes inside: in version 1, as padded blocks under a hashed key."""
    derived, vector = pbkdf2_hmac("sha256", passphrase, b"salt", 1), bytes(16)
    if version == 1:
        text = secret + b"\x10" * 16
        encryptor = Cipher(AES(keccak256(derived[:16])[:16]), CBC(vector)).encryptor()
    else:
        text, encryptor = secret, Cipher(AES(derived[:16]), CTR(vector)).encryptor()
    ciphertext = encryptor.update(text)
    crypto = {
        "cipher": "aes-128-cbc" if version == 1 else "aes-128-ctr",
        "cipherparams": {"iv": vector.hex()},
        "ciphertext": ciphertext.hex(),
        "kdf": "pbkdf2",
        "kdfparams": {"c": 1, "dklen": 32, "prf": "hmac-sha256", "salt": b"salt".hex()},
        "mac": keccak256(derived[16:] + ciphertext).hex(),
    }
    return {"crypto": crypto, "version": version}


@pytest.mark.parametrize("passphrase", ["", "0x12", " Gruye\u0300re 🧀"])
def test_keystore_equals_that_of_eth_account_for_the_same_random_bytes(
    passphrase: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("Crypto.Random.get_random_bytes", lambda count: bytes(range(1, count + 1)))
    key = AccountKey(bytes(range(32)))
    theirs = Account.encrypt(key.secret, passphrase, kdf="scrypt", iterations=SCRYPT_WORK_FAST)
    monkeypatch.setitem(sys.modules, "eth_account", None)
    drawn = bytes.fromhex(theirs["crypto"]["kdfparams"]["salt"])
    assert encrypt_key(key, passphrase, salt=drawn, vector=drawn, name=theirs["id"], work=SCRYPT_WORK_FAST) == theirs


def test_keystore_draws_salt_vector_and_id_anew() -> None:
    drawn = set()
    for stored in (fast() for _ in range(20)):
        assert str(UUID(stored["id"], version=4)) == stored["id"]
        drawn |= {stored["id"], stored["crypto"]["kdfparams"]["salt"], stored["crypto"]["cipherparams"]["iv"]}
    assert len(drawn) == 60


def test_a_key_survives_the_keystore_and_other_wallets_read_it() -> None:
    stored: dict[str, Any] = json.loads(json.dumps(fast()))
    assert stored["version"] == 3
    assert decrypt_key(stored, "correct horse").secret == KEY.secret
    assert bytes(Account.decrypt(stored, "correct horse")) == KEY.secret


def test_a_keystore_of_another_wallet_opens() -> None:
    theirs = Account.encrypt(KEY.secret, "pass", kdf="pbkdf2", iterations=10)
    assert decrypt_key(theirs, "pass").address == KEY.address


def test_a_wrong_passphrase_is_one_clear_error() -> None:
    with pytest.raises(WrongPassphrase, match="wrong passphrase"):
        decrypt_key(fast(), "battery staple")


@pytest.mark.parametrize(
    "change",
    [
        {"version": 4},
        {"crypto": None},
        {"crypto": {}},
        {"crypto": {"kdf": "md5", "kdfparams": {}}},
        {"crypto": {"kdf": "scrypt", "kdfparams": {"n": 1 << 30, "r": 8, "p": 1, "dklen": 32, "salt": ""}}},
        {"crypto": {"kdf": "scrypt", "kdfparams": {"n": "16", "r": 8, "p": 1}}},
        {"crypto": {"kdf": "pbkdf2", "kdfparams": {"c": 10**12}}},
        {"crypto": {"kdf": "scrypt", "kdfparams": {"n": 16, "r": 8, "p": 1}}},
        {"crypto": sealed(KEY.secret, b"")["crypto"] | {"kdfparams": {"c": 1, "salt": "00", "prf": "hmac-sha512"}}},
        {"address": "00" * 20},
    ],
)
def test_a_file_that_is_no_usable_keystore_is_misuse(change: dict[str, Any]) -> None:
    with pytest.raises(Misuse) as caught:
        decrypt_key(fast() | change, "correct horse")
    assert not isinstance(caught.value, WrongPassphrase)


@pytest.mark.parametrize("field", ["ciphertext", "mac", "cipherparams", "kdfparams"])
@pytest.mark.parametrize("value", ["zz", "", 7, None, {}, {"iv": "q"}])
def test_a_damaged_file_never_raises_anything_but_misuse(field: str, value: object) -> None:
    stored = fast()
    stored["crypto"][field] = value
    with pytest.raises(Misuse):
        decrypt_key(stored, "correct horse")


@pytest.mark.parametrize(
    ("parameter", "value"),
    [
        ("dklen", float("inf")),
        ("dklen", 10**9),
        ("dklen", 16),
        ("n", 1 << 40),
        ("n", 3),
        ("r", -1),
        ("p", 10**9),
        ("r", 1 << 20),
    ],
)
def test_excessive_kdf_cost_is_refused_before_deriving(parameter: str, value: float) -> None:
    stored = fast()
    stored["crypto"]["kdfparams"][parameter] = value
    with pytest.raises(Misuse, match="kdfparams"):
        decrypt_key(stored, "correct horse")


def test_keystore_opens_in_the_spellings_of_other_wallets() -> None:
    stored = fast()
    crypto = stored.pop("crypto")
    crypto["ciphertext"] = "0x" + crypto["ciphertext"].upper()
    crypto["KdfParams"] = crypto.pop("kdfparams") | {"n": float(SCRYPT_WORK_FAST), "r": "8"}
    crypto["kdf"] = " Scrypt"
    for address in ("", None, "0x" + KEY.address.hex(), KEY.address.hex().upper()):
        assert decrypt_key({"Crypto": crypto, "version": "3", "address": address}, "correct horse").secret == KEY.secret


@pytest.mark.parametrize("key", [b"\x2a" * 31, b"\x2a" * 30, bytes(1) + b"\x2a" * 32])
def test_zeros_in_front_of_a_secret_may_be_missing_or_too_many(key: bytes) -> None:
    """Older wallets left them out: one key in 256 is concerned."""
    assert decrypt_key(sealed(key, b"x"), "x").secret == key[-32:].rjust(32, b"\0")


def test_a_keystore_of_2015_opens() -> None:
    assert decrypt_key(sealed(KEY.secret, b"x", version=1), "x").secret == KEY.secret
    with pytest.raises(WrongPassphrase):
        decrypt_key(sealed(KEY.secret, b"x", version=1), "y")


@pytest.mark.parametrize(
    ("kept", "typed"),
    [("", ""), (" two words ", " two words "), ("word", " word "), ("K\u00e4se", "Ka\u0308se"),
     ("Ka\u0308se", "K\u00e4se"), ("\ufb01sh", "\ufb01sh"), ("fish", "\ufb01sh")],
)  # fmt: skip
def test_passphrase_matches_across_unicode_forms_and_spaces(kept: str, typed: str) -> None:
    assert decrypt_key(sealed(KEY.secret, kept.encode()), typed).secret == KEY.secret


@pytest.mark.parametrize("work", [0, 1, 3, 100])
def test_scrypt_work_is_a_power_of_two(work: int) -> None:
    with pytest.raises(Misuse):
        new_keystore(KEY, "x", work=work)


def test_a_wallet_leaves_the_recursion_limit_of_the_process_alone(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """py_ecc raises it to 100,000 on import; nested input would then overflow the C stack of a node."""
    (tmp_path / "eth_account.py").write_text("import sys; sys.setrecursionlimit(100_000); Account = 'loaded'")
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.delitem(sys.modules, "eth_account")
    before = sys.getrecursionlimit()
    assert eth_account() == "loaded"
    assert sys.getrecursionlimit() == before


@pytest.mark.slow
@pytest.mark.parametrize("n", [2**15, 2**16])
def test_keystore_opens_on_both_sides_of_openssls_limit_for_scrypt(n: int) -> None:
    derived = scrypt(b"brie", b"salt", 32, N=n, r=1, p=1)
    keystore = sealed(KEY.secret, b"brie")
    ciphertext = Cipher(AES(derived[:16]), CTR(bytes(16))).encryptor().update(KEY.secret)
    keystore["crypto"] |= {
        "kdf": "scrypt",
        "kdfparams": {"n": n, "r": 1, "p": 1, "dklen": 32, "salt": b"salt".hex()},
        "ciphertext": ciphertext.hex(),
        "mac": keccak256(derived[16:] + ciphertext).hex(),
    }
    assert decrypt_key(keystore, "brie").address == KEY.address
    with pytest.raises(WrongPassphrase):
        decrypt_key(keystore, "feta")
