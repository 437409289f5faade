"""Encryption and decryption of Ethereum keystore files.

A keystore is JSON that protects an account's private key (the *secret*) with a passphrase. A deliberately slow
function, scrypt or PBKDF2, derives 32 bytes from the passphrase. The first 16 are the AES key; version 1 of the format
hashes them first. The other 16 are hashed with the ciphertext into a MAC, which reveals a wrong passphrase.

Writing always uses version 3, scrypt and AES-CTR, with randomness from the caller (`wallet.folder.new_keystore`).
Reading tolerates other wallets' variations, but bounds the cost of derivation, which the untrusted file chooses.
Neither uses the library eth-account, which takes most of a second to import; `eth_account` loads it for other modules.

Source: Web3 Secret Storage Definition, version 3.
"""

import sys
import unicodedata
from collections.abc import Callable, Mapping
from hashlib import pbkdf2_hmac
from typing import Any, NamedTuple

from cryptography.hazmat.primitives.ciphers import Cipher
from cryptography.hazmat.primitives.ciphers.algorithms import AES
from cryptography.hazmat.primitives.ciphers.modes import CBC, CTR
from cryptography.hazmat.primitives.kdf.scrypt import Scrypt
from cryptography.hazmat.primitives.padding import PKCS7

from raclette.primitives.errors import Misuse
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import ADDRESS_BYTES, SECRET_BYTES, AccountKey, checksum_address
from raclette.primitives.spelling import bare, parse_hex, parse_number, quoted

# scrypt fills a table of N blocks of 128 * r bytes, and does so p times.
# scrypt's N with r=8, p=1: 256 MiB and about a second, the standard of geth and eth-account.
SCRYPT_WORK = 1 << 18
# The N for throw-away keys in tests and demos. It takes microseconds, and does not protect against guessing.
SCRYPT_WORK_FAST = 1 << 4
# Most memory (128 * N * r bytes) that an untrusted file may demand: four times the standard's.
SCRYPT_BYTES_MAX = 1 << 30
# Most bytes filled in all (128 * N * r * p), which bounds the time: eight times the standard's.
SCRYPT_WORK_BYTES_MAX = 1 << 31
# Limit of r * p. Whatever N is, scrypt hashes 128 * r * p bytes before and after its main loop.
SCRYPT_BLOCKS_MAX = 1 << 10
PBKDF2_ROUNDS_MAX = 10_000_000
_PBKDF2_FUNCTION = "hmac-sha256"
# Bytes that are derived from a passphrase: 32 are used, and no wallet asks for more than 64.
DERIVED_BYTES = range(32, 65)
AES_BYTES = 16  # the size of AES-128's key, block and initialisation vector


class WrongPassphrase(Misuse):
    """The passphrase does not open this keystore."""


class _ParsedKeystore(NamedTuple):
    """The validated fields of a keystore that is still encrypted."""

    version: int
    by_blocks: bool  # True for AES-CBC, False for AES-CTR
    # The cipher's initialisation vector.
    vector: bytes
    ciphertext: bytes
    mac: bytes
    derive: Callable[[bytes], bytes]  # passphrase -> derived key of at least 32 bytes


def encrypt_key(
    key: AccountKey, passphrase: str, *, salt: bytes, vector: bytes, name: str, work: int
) -> dict[str, Any]:
    """Return a V3 keystore as JSON data. Raises Misuse.

    `salt` and the initialisation `vector` are 16 fresh random bytes each. `name` is the keystore's id, a UUID.
    `work` is scrypt's N, a power of two.
    """
    if work < 2 or work & (work - 1):
        raise Misuse(f"scrypt work must be a power of two of at least 2, not {work}")
    derived = Scrypt(salt=salt, length=32, n=work, r=8, p=1).derive(passphrase.encode())
    ciphertext = Cipher(AES(derived[:AES_BYTES]), CTR(vector)).encryptor().update(key.secret)
    crypto = {
        "cipher": "aes-128-ctr",
        "cipherparams": {"iv": vector.hex()},
        "ciphertext": ciphertext.hex(),
        "kdf": "scrypt",
        "kdfparams": {"dklen": 32, "n": work, "r": 8, "p": 1, "salt": salt.hex()},
        "mac": keccak256(derived[16:32] + ciphertext).hex(),
    }
    return {"address": checksum_address(key.address)[2:], "crypto": crypto, "id": name, "version": 3}


def decrypt_key(keystore: Mapping[str, Any], passphrase: str) -> AccountKey:
    """Decrypt a keystore of version 3 or 1. Raises WrongPassphrase, or Misuse if it is malformed."""
    parsed = _parse_keystore(keystore)
    for variant in passphrase_variants(passphrase):
        derived = parsed.derive(variant)
        # The first 16 derived bytes are for the cipher, and the next 16 for the MAC.
        if keccak256(derived[16:32] + parsed.ciphertext) == parsed.mac:
            break
    else:
        raise WrongPassphrase("wrong passphrase for this keystore")
    # A keystore may hold the secret without its leading zeros, or with extra ones.
    secret = _decrypt_secret(parsed, derived).lstrip(b"\0").rjust(SECRET_BYTES, b"\0")
    key = AccountKey(secret)
    # The address is optional. `bare` strips surrounding white space and invisible characters.
    stated_address = bare(str(_field(keystore, "address") or "")).lower().removeprefix("0x")
    if stated_address and stated_address.zfill(2 * ADDRESS_BYTES) != key.address.hex():
        raise Misuse(
            f"the keystore names the address {quoted(stated_address)}, "
            f"but holds the key of {checksum_address(key.address)}"
        )
    return key


def passphrase_variants(passphrase: str) -> list[bytes]:
    """Return the passphrase variants to try: as typed, in each Unicode normal form, and stripped."""
    # Text that looks the same can differ in bytes: "é" may be one code point, or "e" and an accent.
    forms = [passphrase, *(unicodedata.normalize(form, passphrase) for form in ("NFC", "NFKC", "NFD", "NFKD"))]
    forms.append(passphrase.strip())
    return list(dict.fromkeys(form.encode(errors="surrogateescape") for form in forms))


def decrypt_aes_cbc(key: bytes, vector: bytes, ciphertext: bytes) -> bytes:
    """Decrypt AES-CBC with PKCS 7 padding. Raises ValueError."""
    decryptor = Cipher(AES(key), CBC(vector)).decryptor()
    unpadder = PKCS7(8 * AES_BYTES).unpadder()
    return unpadder.update(decryptor.update(ciphertext) + decryptor.finalize()) + unpadder.finalize()


def eth_account() -> Any:
    """Import eth-account's `Account` on first use, since it is slow to load.

    Restores the recursion limit: its dependency py_ecc raises it to 100,000, at which deeply nested input overflows the
    C stack.
    """
    limit = sys.getrecursionlimit()
    try:
        from eth_account import Account
    finally:
        if sys.getrecursionlimit() != limit:
            sys.setrecursionlimit(limit)
    return Account


def _decrypt_secret(parsed: _ParsedKeystore, derived: bytes) -> bytes:
    key = derived[:AES_BYTES] if parsed.version == 3 else keccak256(derived[:AES_BYTES])[:AES_BYTES]
    if parsed.by_blocks:
        try:
            return decrypt_aes_cbc(key, parsed.vector, parsed.ciphertext)
        except ValueError:
            raise Misuse("not a usable keystore: its ciphertext has an invalid length or padding") from None
    return Cipher(AES(key), CTR(parsed.vector)).decryptor().update(parsed.ciphertext)


def _parse_keystore(keystore: Mapping[str, Any]) -> _ParsedKeystore:
    """Parse a keystore and bound its parameters before any key derivation. Raises Misuse."""
    version = parse_number(str(_field(keystore, "version")))  # an int, a float, or None if it is no number
    if version not in (3, 1):
        raise Misuse(f"not a V3 keystore: version 3 expected, not {quoted(_field(keystore, 'version'))}")
    crypto = _field(keystore, "crypto")
    parameters = _field(crypto, "kdfparams")
    if not isinstance(parameters, Mapping):
        raise Misuse("not a V3 keystore: crypto.kdfparams is missing")
    cipher = bare(str(_field(crypto, "cipher"))).lower()
    if cipher not in ("aes-128-ctr", "aes-128-cbc"):
        raise Misuse(f"crypto.cipher is {quoted(cipher)}; accepted: aes-128-ctr, aes-128-cbc")
    # A short vector is read as a number that has lost its leading zeros.
    vector = _hex_field(_field(crypto, "cipherparams"), "iv").rjust(AES_BYTES, b"\0")
    if len(vector) != AES_BYTES:
        raise Misuse(f"crypto.cipherparams.iv has {len(vector)} bytes; expected {AES_BYTES}")
    derive = _key_derivation_function(bare(str(_field(crypto, "kdf"))).lower(), parameters)
    return _ParsedKeystore(
        version=int(version),
        by_blocks=cipher.endswith("cbc"),
        vector=vector,
        ciphertext=_hex_field(crypto, "ciphertext"),
        mac=_hex_field(crypto, "mac"),
        derive=derive,
    )


def _key_derivation_function(name: str, parameters: Mapping[str, Any]) -> Callable[[bytes], bytes]:
    """Return the key derivation function `name` with these parameters. Raises Misuse if invalid or too costly."""
    if name not in ("scrypt", "pbkdf2"):
        raise Misuse(f"crypto.kdf is {quoted(name)}; accepted: scrypt, pbkdf2")
    length, salt = _positive_int(parameters, "dklen", default=32), _hex_field(parameters, "salt")
    if length not in DERIVED_BYTES:
        raise Misuse(f"crypto.kdfparams.dklen is {length}; accepted: {DERIVED_BYTES[0]} to {DERIVED_BYTES[-1]}")
    if name == "pbkdf2":
        function = str(_field(parameters, "prf") or _PBKDF2_FUNCTION)
        if function.lower() != _PBKDF2_FUNCTION:
            raise Misuse(f"crypto.kdfparams.prf is {quoted(function)}; accepted: {_PBKDF2_FUNCTION}")
        rounds = _positive_int(parameters, "c")
        if rounds > PBKDF2_ROUNDS_MAX:
            raise Misuse("crypto.kdfparams ask for more time than any wallet uses")
        return lambda passphrase: pbkdf2_hmac("sha256", passphrase, salt, rounds, length)
    n, r, p = (_positive_int(parameters, part) for part in "nrp")
    if 128 * n * r > SCRYPT_BYTES_MAX or 128 * n * r * p > SCRYPT_WORK_BYTES_MAX or r * p > SCRYPT_BLOCKS_MAX:
        raise Misuse("crypto.kdfparams ask for more memory or time than any wallet uses")
    if n < 2 or n & (n - 1):
        raise Misuse(f"crypto.kdfparams.n is {n}; accepted: powers of two")
    if n.bit_length() > 16 * r:
        # OpenSSL requires n < 2^(16 r), but the format's own test vector has n = 2^18 and r = 1. Use pycryptodome.
        from Crypto.Protocol.KDF import scrypt

        derive: Any = scrypt  # its type stubs allow only str, although it accepts bytes
        return lambda passphrase: bytes(derive(passphrase, salt, length, N=n, r=r, p=p))
    return lambda passphrase: Scrypt(salt=salt, length=length, n=n, r=r, p=p).derive(passphrase)


def _field(section: Any, name: str) -> Any:
    """Return the field `name` (lower case) in any case, since wallets differ; None if it or `section` is missing."""
    fields = section.items() if isinstance(section, Mapping) else ()
    return next((value for key, value in fields if str(key).lower() == name), None)


def _hex_field(section: Any, name: str) -> bytes:
    text = _field(section, name)
    try:
        return parse_hex(text)
    except AttributeError, TypeError, ValueError:
        raise Misuse(f"not a usable keystore: {name} is missing or is not hexadecimal text") from None


def _positive_int(parameters: Mapping[str, Any], name: str, default: int | None = None) -> int:
    """Parse a positive integer, which some wallets write as text or with a decimal point."""
    value = _field(parameters, name)
    number = default if value is None else parse_number(str(value))
    if number is None or number <= 0 or number != int(number):
        raise Misuse(f"crypto.kdfparams.{name} is {quoted(value)}; accepted: positive integers")
    return int(number)
