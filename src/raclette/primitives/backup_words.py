"""Conversion between an account key and the 25 backup words of the browser wallet.

The first word, FORMAT_1, marks the format. The other 24 are the key's 32 bytes, as BIP-39 encodes entropy in English.
Unlike a recovery phrase, they hold the key itself and not a seed. `webapp/static/wallet/backup-words.js` implements the
same format.
"""

from collections.abc import Sequence
from typing import TYPE_CHECKING

from raclette.primitives.errors import Misuse
from raclette.primitives.keys import SECRET_BYTES, AccountKey
from raclette.primitives.keystore import eth_account

if TYPE_CHECKING:
    from eth_account.hdaccount.mnemonic import Mnemonic

FORMAT_1 = "cheese"
BACKUP_LENGTH = 25
_WORD_BITS, _CHECKSUM_BITS = 11, 8


def _english() -> Mnemonic:
    eth_account()  # imports the package without letting it raise the recursion limit
    from eth_account.hdaccount.mnemonic import Language, Mnemonic

    return Mnemonic(Language.ENGLISH)


def words_of(key: AccountKey) -> list[str]:
    """Return the backup words of a key."""
    return [FORMAT_1, *_english().to_mnemonic(key.secret).split()]


def key_of_words(words: Sequence[str]) -> AccountKey | None:
    """Return the key of backup words in lower case; None for any other words."""
    english = _english()
    if len(words) != BACKUP_LENGTH or words[0] != FORMAT_1 or not english.is_mnemonic_valid(" ".join(words[1:])):
        return None
    number = 0
    for word in words[1:]:
        number = number << _WORD_BITS | english.wordlist.index(word)
    try:
        return AccountKey((number >> _CHECKSUM_BITS).to_bytes(SECRET_BYTES))
    except Misuse:  # the number is not a valid secp256k1 secret
        return None
