"""Import of account keys from the file formats of wallets and tools.

Users bring whatever their wallet exported, often with notes around it. Importing the wrong account would go unnoticed,
so an ambiguous text is refused. `read_key` tells three formats apart:

- JSON: an encrypted keystore, or a wallet of Ethereum's 2014 presale. Other JSON is searched as free text.
- PEM, as OpenSSL writes it.
- Free text with 64 hex digits or a *phrase*. That is either a BIP-39 recovery phrase, from which wallets derive many
  accounts, or Raclette's *backup words*: the marker word `FORMAT_1`, then 24 words that encode the key itself.
  `phrases_in` finds both kinds.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from hashlib import pbkdf2_hmac
from string import hexdigits
from typing import Any

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric.ec import SECP256K1, EllipticCurvePrivateKey
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from raclette.primitives.backup_words import FORMAT_1, key_of_words
from raclette.primitives.errors import Misuse
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import CURVE_ORDER, SECRET_BYTES, AccountKey
from raclette.primitives.keystore import (
    AES_BYTES,
    WrongPassphrase,
    decrypt_aes_cbc,
    decrypt_key,
    eth_account,
    passphrase_variants,
)
from raclette.primitives.recovery_phrases import check_first_account, phrases_in
from raclette.primitives.spelling import same_text
from raclette.primitives.text import parse_json

_KEY_FORMAT_HINT = "accepted: 64 hex digits of a number below the order of secp256k1"
_QUOTES = "\"'`“”„‘’"
# The prefix that `_from_hex` strips from a key: `export PRIVATE_KEY=` or "Private key:".
_LABEL = re.compile(r"(?:export )?[\w ]{0,40}(?:key|secret)[\w ]{0,20}[=:]", re.IGNORECASE)
# A comment runs from "#" to the end of the line. A number, as in "Account #0", does not begin one.
_COMMENT = re.compile(r"(?:^|\s)#(?!\d).*", re.MULTILINE)
# A candidate for a private key: exactly 64 hex digits, but not after "/", as in a URL or path.
_HEX_CANDIDATE = re.compile(r"(?<![\w/])(?:0[xX])?([0-9a-fA-F]{64})(?!\w)")
# Words in the label before a candidate, which tell a private key from a hash or a public key.
_PRIVATE_WORDS = re.compile(r"priv|secret", re.IGNORECASE)
_KEY_WORDS = re.compile(r"priv|secret|key", re.IGNORECASE)
_NON_KEY_WORDS = re.compile(r"pub|hash|root|salt|\btx|transaction|block|signature", re.IGNORECASE)
# An address that the text gives as the key's own. Only punctuation, digits and the listed words may precede it on its
# line: "My wallet address: 0x..." matches, and "Contract: 0x..." does not.
_ADDRESS = re.compile(
    r"^(?:[\W\d_]|my|the|ethereum|eth|public|wallet|account|owner|addresses|address)*?"
    r"(?<![0-9a-z])(?:0x)?([0-9a-f]{40})(?!\w)",
    re.IGNORECASE | re.MULTILINE,
)
# Text that is meant as JSON: it starts with a bracket, a brace or a Markdown backtick, or has `{"` anywhere.
_JSON = re.compile(r'[\[{`]|.*?\{\s*"', re.DOTALL)
# Formats that are often mistaken for a private key, with their descriptions.
_LOOKALIKE_FORMATS = (
    ("(?:0[xX])?[0-9a-fA-F]{40}", "an address"),
    ("(?:0[xX])?(?:0[23][0-9a-fA-F]{64}|04[0-9a-fA-F]{128})", "a public key"),
    ("[5KL9c][1-9A-HJ-NP-Za-km-z]{50,51}", "a key of Bitcoin's wallets (WIF)"),
    ("[a-zA-Z]p(?:rv|ub)[1-9A-HJ-NP-Za-km-z]{100,120}", "an extended key (BIP-32), from which wallets derive accounts"),
)
# Every encrypted keystore has one of the first fields; a MetaMask vault has all of the second.
_KEYSTORE_FIELDS = {"crypto", "version"}
_METAMASK_VAULT_FIELDS = {"data", "iv", "salt"}
# Key derivation of the 2014 presale (pyethsaletool).
_PRESALE_ROUNDS = 2_000


def read_key(text: str, passphrase: Callable[[], str]) -> AccountKey:
    """Read the key of a keystore, presale wallet, PEM file, recovery phrase (first account), backup words or hex.

    `passphrase` is called only if needed. Raises WrongPassphrase or Misuse, which never quote secrets.
    """
    text = same_text(text)  # stripped, and in Unicode's normal form NFC
    if not text:
        raise Misuse("the file is empty")
    if _JSON.match(text):
        return _from_json(parse_json(text), passphrase)
    if text.startswith("-----BEGIN"):
        return _from_pem(text, passphrase)
    return _from_text(text)


def key_if_backup_words(text: str) -> AccountKey | None:
    """Return the key that a phrase of 24 words would give as backup words; None for any other text.

    Backup words without their marker word are also a valid recovery phrase, but that of a different account.
    """
    try:
        phrases = phrases_in(_COMMENT.sub("", same_text(text)))
    except Misuse:
        return None
    return key_of_words([FORMAT_1, *phrases[0].split()]) if phrases else None


def _from_text(text: str) -> AccountKey:
    """Return the key in free text, where labels, addresses and comments may surround it. Raises Misuse.

    All hexadecimal keys and phrases in the text must give the same key. If the text states addresses, one of them must
    belong to that key.
    """
    text = _COMMENT.sub("", text).strip()
    hex_keys = {
        secret: AccountKey(bytes.fromhex(secret)) for secret in _hex_key_candidates(text) if _is_valid_secret(secret)
    }
    candidates = [*hex_keys.values()]
    phrases: list[str] = []
    try:
        phrases = phrases_in(text)
    except Misuse:
        # Words that form no valid phrase are an error only if the text has no hexadecimal key either.
        if not candidates:
            raise
    candidates += map(_from_phrase, phrases)
    distinct_secrets = {key.secret for key in candidates}
    if len(distinct_secrets) > 1:
        raise Misuse(f"has {len(distinct_secrets)} different keys; put each key into a file of its own")
    if not distinct_secrets:
        # The last possibility is a key whose digits are divided by spaces. Otherwise this explains what is wrong.
        return _from_hex(text)
    key = candidates[0]
    stated_addresses = {address.lower() for address in _ADDRESS.findall(text)}
    if stated_addresses and key.address.hex() not in stated_addresses:
        raise Misuse(
            f"has the key of 0x{key.address.hex()}, but names a different address; "
            "import the private key of the address that you want"
        )
    if phrases and not stated_addresses:
        # We derive only a phrase's first account, and no address confirms that it is the one meant. So raise if the
        # text mentions a derivation path, account index or BIP-39 passphrase that selects another.
        check_first_account(text)
    return key


def _hex_key_candidates(text: str) -> set[str]:
    """Return the strings of 64 hex digits that may be private keys, judged by their labels.

    A label is the text before a candidate on its line or, if that has no word, the line above. "Tx hash" and "Public
    key" exclude a candidate. If any is labelled as a key, those with a neutral label or none are dropped too.
    """
    labelled: set[str] = set()
    others: set[str] = set()
    label_above = ""
    for line in text.split("\n"):
        previous_match_end = 0
        for match in _HEX_CANDIDATE.finditer(line):
            text_before = line[previous_match_end : match.start()]
            previous_match_end = match.end()
            label = text_before if re.search(r"\w", text_before) else label_above
            if _NON_KEY_WORDS.search(label) and not _PRIVATE_WORDS.search(label):
                continue
            group = labelled if _KEY_WORDS.search(label) else others
            group.add(match[1].lower())
        if re.search(r"\w", line):
            # A line without a candidate serves as the label of an unlabelled candidate on the next line.
            has_candidate = previous_match_end > 0
            label_above = "" if has_candidate else line
    return labelled or others


def _is_valid_secret(digits: str) -> bool:
    return 0 < int(digits, 16) < CURVE_ORDER


def _from_json(wallet: Any, passphrase: Callable[[], str]) -> AccountKey:
    """Read a keystore or presale wallet, or else search the JSON's values for an unencrypted key or phrase."""
    # web3.js exports a list of keystores. A list of strings, such as a phrase's words, is searched as text below.
    if isinstance(wallet, list) and not all(isinstance(part, str) for part in wallet):
        if len(wallet) != 1:
            raise Misuse(f"has a list of {len(wallet)} entries; save exactly one keystore per file")
        wallet = wallet[0]
    if isinstance(wallet, dict):
        if "encseed" in wallet:
            return _from_presale(wallet, passphrase())
        if _KEYSTORE_FIELDS & {key.lower() for key in wallet}:
            return decrypt_key(wallet, passphrase())
    text = "\n".join(_flatten_json(wallet))
    # Search the words, not the keys: that also finds a vault that is nested, or quoted within a string.
    if set(re.findall(r"\w+", text)) >= _METAMASK_VAULT_FIELDS:
        raise Misuse("MetaMask's own vault, which only MetaMask opens; export the account's private key there")
    if not _hex_key_candidates(text) and not phrases_in(text):
        raise Misuse("the file is JSON, but has no keystore, private key or recovery phrase")
    return _from_text(text)


def _flatten_json(value: Any, name: str = "") -> Iterator[str]:
    """Yield lines in which each value has its path as a label: {"my": {"key": "ab"}} gives " my key: ab"."""
    if isinstance(value, dict):
        for key, part in value.items():
            # A numeric key stands alone, since it may be the position of a word in a phrase: "1: legal".
            yield from _flatten_json(part, f"{key}" if key.isdecimal() else f"{name} {key}")
    elif isinstance(value, list) and any(isinstance(part, (dict, list)) for part in value):
        for part in value:
            yield from _flatten_json(part, name)
    else:
        yield f"{name}: {' '.join(map(str, value)) if isinstance(value, list) else value}"


def _from_hex(text: str) -> AccountKey:
    """Read the whole text as one hexadecimal key, which spaces may divide. Raises Misuse with the likely mistake."""
    text = _COMMENT.sub("", text).strip()
    if label := _LABEL.match(text):
        text = text[label.end() :]
    text = "".join(text.split()).strip(_QUOTES)
    digits = text[2:] if text[:2] in ("0x", "0X") else text
    if kind := next((kind for pattern, kind in _LOOKALIKE_FORMATS if re.fullmatch(pattern, text)), ""):
        raise Misuse(f"not a private key but {kind}; {_KEY_FORMAT_HINT}")
    if not set(digits) <= set(hexdigits):
        raise Misuse(f"not a private key; {_KEY_FORMAT_HINT}")
    if len(digits) != 2 * SECRET_BYTES:
        hint = ", perhaps without the zeros in front" if len(digits) < 2 * SECRET_BYTES else ""
        raise Misuse(f"not a private key: it has {len(digits)} digits{hint}; {_KEY_FORMAT_HINT}")
    try:
        return AccountKey(bytes.fromhex(digits))
    except Misuse:
        raise Misuse(f"not a private key; {_KEY_FORMAT_HINT}") from None


def _from_pem(text: str, passphrase: Callable[[], str]) -> AccountKey:
    # OpenSSL may put an EC PARAMETERS section before the key. Without one, both searches give -1 and nothing is cut.
    parameters_end = text.find("-----END EC PARAMETERS")
    key_start = text.find("-----BEGIN", parameters_end)
    text = text[max(0, key_start) :]
    password = passphrase().encode() if "ENCRYPTED" in text else None
    try:
        key = load_pem_private_key(text.encode(), password)
    except ValueError, TypeError, UnsupportedAlgorithm:
        raise Misuse("not a private key in PEM form, or the passphrase is wrong") from None
    if not isinstance(key, EllipticCurvePrivateKey) or not isinstance(key.curve, SECP256K1):
        raise Misuse("accounts cannot use this type of private key; accepted: secp256k1")
    return AccountKey(key.private_numbers().private_value.to_bytes(SECRET_BYTES))


def _from_phrase(phrase: str) -> AccountKey:
    """Return the key of backup words, or derive the first account of a valid phrase."""
    if (key := key_of_words(phrase.split())) is not None:
        return key
    account = eth_account()  # the class `Account` of the library eth-account
    account.enable_unaudited_hdwallet_features()  # the library refuses `from_mnemonic` without this
    return AccountKey(bytes(account.from_mnemonic(phrase).key))


def _from_presale(wallet: Mapping[str, Any], passphrase: str) -> AccountKey:
    """Decrypt a presale wallet. `encseed` is an AES-CBC initialisation vector and a seed, whose hash is the key."""
    try:
        encrypted = bytes.fromhex(wallet["encseed"])
        owner = str(wallet["ethaddr"]).lower().removeprefix("0x")
    except KeyError, TypeError, ValueError:
        raise Misuse("not a usable presale wallet: expected the fields encseed and ethaddr") from None
    for variant in passphrase_variants(passphrase):  # as typed, in each Unicode normal form, and stripped
        # This format uses the passphrase as its own salt.
        derived = pbkdf2_hmac("sha256", variant, variant, _PRESALE_ROUNDS, AES_BYTES)
        try:
            key = AccountKey(keccak256(decrypt_aes_cbc(derived, encrypted[:AES_BYTES], encrypted[AES_BYTES:])))
        except ValueError:  # invalid padding, so this variant of the passphrase is wrong
            continue
        if key.address.hex() == owner:
            return key
    raise WrongPassphrase("wrong passphrase for this presale wallet")
