"""Key derivation from a mnemonic. The default is the publicly known one that contract tools share.

Source: BIP-39 (mnemonic to seed), BIP-32 (key tree), BIP-44 (Ethereum's path m/44'/60'/0'/0/i).
"""

import hmac
from hashlib import pbkdf2_hmac
from unicodedata import normalize

from raclette.primitives.errors import ConfigError
from raclette.primitives.keys import CURVE_ORDER, AccountKey

PHRASE = "test " * 11 + "junk"
_SEED_ROUNDS = 2_048
# Indexes from here on are *hardened*: the child is derived from the parent's secret instead of its public key.
_HARDENED = 1 << 31
# The derivation path without its last step, which is the account's index.
PATH = "m/44'/60'/0'/0"


def derive_keys(phrase: str, count: int, path: str = PATH) -> list[AccountKey]:
    """Return the mnemonic's first `count` keys. Raises ConfigError for an invalid mnemonic or path."""
    words = " ".join(normalize("NFKD", phrase).lower().split())
    if words != PHRASE:
        _check_mnemonic(words)
    seed = pbkdf2_hmac("sha512", words.encode(), b"mnemonic", _SEED_ROUNDS)
    node = hmac.digest(b"Bitcoin seed", seed, "sha512")
    for index in _parse_path(path):
        node = _derive_child(node, index)
    return [AccountKey(_derive_child(node, index)[:32]) for index in range(count)]


def _derive_child(node: bytes, index: int) -> bytes:
    """Derive a child node: 32 bytes of secret and 32 of chain code."""
    secret, chain_code = node[:32], node[32:]
    parent = b"\0" + secret if index >= _HARDENED else AccountKey(secret).public_key
    digest = hmac.digest(chain_code, parent + index.to_bytes(4), "sha512")
    number = (int.from_bytes(digest[:32]) + int.from_bytes(secret)) % CURVE_ORDER
    return number.to_bytes(32) + digest[32:]


def _parse_path(path: str) -> list[int]:
    """Parse a derivation path. Hardened steps are written 44' or 44h."""
    steps = path.strip().removeprefix("m/").strip("/").split("/")
    digits = [step.removesuffix("'").removesuffix("h") for step in steps]
    # Eleven digits are enough to exceed the limit; the cut avoids converting a huge number.
    if not all(each.isdecimal() and each.isascii() and int(each[:11]) < _HARDENED for each in digits):
        raise ConfigError(f"{path!r:.80} is not a derivation path; expected one such as {PATH}")
    return [int(each) + _HARDENED * (each != step) for each, step in zip(digits, steps, strict=True)]


def _check_mnemonic(words: str) -> None:
    """Validate the checksum: a typo would silently give other accounts. The word list takes seconds to import."""
    from eth_account.hdaccount.mnemonic import Mnemonic

    if not Mnemonic().is_mnemonic_valid(words):
        raise ConfigError(f"invalid mnemonic of {len(words.split())} words: a word is wrong, missing or misplaced")
