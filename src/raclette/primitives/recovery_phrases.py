"""Extraction of BIP-39 recovery phrases from free-form text: numbered, in columns, labelled or comma-separated.

One word order in 16 passes the checksum and gives another account. Numbers therefore decide the order if present.
Unnumbered columns are read across and down, and rejected if both readings are valid. The wallet page's 25 backup words
are read like a phrase.
"""

import re
from collections.abc import Sequence
from functools import cache
from itertools import groupby
from unicodedata import normalize

from raclette.primitives.backup_words import BACKUP_LENGTH, FORMAT_1, key_of_words
from raclette.primitives.errors import Misuse
from raclette.primitives.keystore import eth_account

WORD_COUNTS = (12, 15, 18, 21, 24)
# From this many words on, text counts as a phrase, even if one or two are missing.
WORDS_MIN = WORD_COUNTS[0] - 2
_PIECE = re.compile(r"\d+|[\u4e00-\u9fff]|[^\W\d_\u4e00-\u9fff]+")
# "Phrase:", `export MNEMONIC=`; not the 1 of "1: legal".
_LABEL = re.compile(r"^\W*[^\W\d_][\w .()-]{0,60}?(?<!\d)\s*[:=]")
# "Word 1: legal": some wallets write it before each number.
_WORD_NUMBER = re.compile(r"\b(?:word|mot|wort|palabra|parola)\s*#?\s*(?=\d)", re.IGNORECASE)
# A line with an address, key or hash is not part of a phrase.
_LONG = re.compile(r"[^\W_]{25,}")
# How spreadsheets write a whole number, too: 1.0, 1E+00.
_WHOLE = re.compile(r"(?<![\w.])(\d+)(?:\.0+|,0+(?=[;\t])|e\+00)(?!\w)")
# Column separators. A single space only separates the words of a wrapped line.
_COLUMNS = re.compile(r"\s*[\t;,|]\s*|\s{2,}")
# Settings that select another account of the same phrase: a path, an account number, an extra word.
_PATH = re.compile(r"(?<!\w)m((?:/\d+['’′h]?)+)", re.IGNORECASE)
_FIRST_PATHS = ("/44'/60'/0'/0", "/44'/60'/0'/0/0")
_INDEX = re.compile(r"index\W{1,4}0*[1-9]", re.IGNORECASE)
_PASSPHRASE = re.compile(
    r"^\W*(?:(?:bip-?39|mnemonic|seed|recovery|extra|hidden|optional)[ _-]?)*(?:pass[ _-]?phrase|(?:13|25)th word)"
    r"[ \t]*[:=][ \t]*(?!(?:none|no|empty|null|n/a)\b)(?=[^\n]*\w)([^\n]+)",
    re.IGNORECASE | re.MULTILINE,
)


def check_first_account(text: str) -> None:
    """Raise Misuse if the text names a derivation path, index or passphrase of another account."""
    paths = [re.sub("[’′h]", "'", path.lower()) for path in _PATH.findall(text)]
    cause = next((f"the path m{path}" for path in paths if path not in _FIRST_PATHS), "")
    if not cause and _INDEX.search(text):
        cause = "the number of another account"
    if not cause and any(len(_words(_pieces([said]))) < WORDS_MIN for said in _PASSPHRASE.findall(text)):
        cause = "a passphrase"
    if cause:
        raise Misuse(
            f"has a recovery phrase with {cause}; accepted: a phrase alone, for its first account. Of another account, "
            "export the private key from its wallet, and import that"
        )


def phrases_in(text: str) -> list[str]:
    """Return all recovery phrases in the text. Raises Misuse, without quoting it, if all candidates are invalid."""
    found: list[str] = []
    refused: list[Misuse] = []
    for lines in _passages(text):
        try:
            found.append(_phrase_of(lines))
        except Misuse as wrong:
            refused.append(wrong)
    if refused and not found:
        raise refused[-1]
    return list(dict.fromkeys(found))


def _passages(text: str) -> list[list[str]]:
    """Split the text at labels and keys; return the passages with enough words for a phrase."""
    if len(_WORD_NUMBER.findall(text)) >= WORDS_MIN:
        text = _WORD_NUMBER.sub("", text)
    passages: list[list[str]] = [[]]
    for line in _WHOLE.sub(r"\1", text.lower()).split("\n"):
        if _LONG.search(line):
            passages.append([])
            continue
        if label := _LABEL.match(line):
            passages.append([])
            line = line[label.end() :]
        if _PIECE.search(line):
            passages[-1].append(line)
    return [lines for lines in passages if len(_words(_pieces(lines))) >= WORDS_MIN]


def _pieces(lines: Sequence[str]) -> list[str]:
    """Return the words and numbers in order."""
    return _PIECE.findall(normalize("NFC", "\n".join(lines)))


def _words(pieces: Sequence[str]) -> list[str]:
    return [piece for piece in pieces if not piece.isdecimal()]


def _phrase_of(lines: list[str]) -> str:
    """Return the phrase of a passage. Raises Misuse."""
    lines = _without_heading(lines)
    pieces = _pieces(lines)
    words = _words(pieces)
    if len(words) < len(pieces):
        words = _by_number(pieces)
    if len(words) not in WORD_COUNTS and (len(words), words[0]) != (BACKUP_LENGTH, FORMAT_1):
        accepted = ", ".join(map(str, WORD_COUNTS)) + f', or {BACKUP_LENGTH} backup words that begin with "{FORMAT_1}"'
        raise Misuse(f"not a recovery phrase: it has {len(words)} words; accepted: {accepted}")
    readings = [words] if len(words) < len(pieces) else [words, *_down_columns(lines)]
    valid = {" ".join(reading) for reading in readings if _is_valid(reading)}
    if len(valid) > 1:
        raise Misuse("its columns are two recovery phrases, one read across and one read down: write one word per line")
    if not valid:
        raise _refusal(words)
    return valid.pop()


def _without_heading(lines: list[str]) -> list[str]:
    """Drop leading lines that have mostly unknown words, or that are the only unnumbered ones."""
    numbered = [any(piece.isdecimal() for piece in _pieces([line])) for line in lines]
    start = numbered.index(True) if any(numbered) else 0
    if not all(numbered[start:]) or len(_words(_pieces(lines[start:]))) < WORDS_MIN:
        start = 0
    while start < len(lines) - 1:
        words = _words(_pieces([lines[start]]))
        if 2 * len(_unknown(words)) <= len(words) or len(_words(_pieces(lines[start + 1 :]))) < WORD_COUNTS[0]:
            break
        start += 1
    return lines[start:]


def _by_number(pieces: Sequence[str]) -> list[str]:
    """Sort words by their numbers, which precede or follow them, singly or in rows."""
    runs = [list(run) for _, run in groupby(pieces, str.isdecimal)]
    numbers, words = (runs[::2], runs[1::2]) if pieces[0].isdecimal() else (runs[1::2], runs[::2])
    places = [int(number) for run in numbers for number in run]
    first = min(places)
    if [len(run) for run in numbers] != [len(run) for run in words] or sorted(places) != list(
        range(first, first + len(places))
    ):
        raise Misuse("not a recovery phrase: its numbers do not give each word one place; accepted: 1, 2, 3 and so on")
    if first > 1:
        raise Misuse(f"not a recovery phrase: it begins with word {first}; accepted: all words, from the first")
    return [word for _, word in sorted(zip(places, (word for run in words for word in run), strict=True))]


def _down_columns(lines: Sequence[str]) -> list[list[str]]:
    """Return the column-wise reading, if the words are in columns."""
    rows = [_words(_pieces([line])) for line in lines]
    are_columns = all(len([cell for cell in _COLUMNS.split(line) if _PIECE.search(cell)]) > 1 for line in lines)
    if len(rows) < 2 or not are_columns or len({len(row) for row in rows}) > 1:
        return []
    return [[word for column in zip(*rows, strict=True) for word in column]]


@cache
def _lists() -> dict[str, tuple[str, ...]]:
    """Return the word list of each language."""
    eth_account()
    from eth_account.hdaccount.mnemonic import Language, Mnemonic

    return {name: tuple(Mnemonic(Language(name)).wordlist) for name in Mnemonic.list_languages()}


def _is_valid(words: Sequence[str]) -> bool:
    """Return whether the phrase is valid in any language; some words belong to two."""
    from eth_account.hdaccount.mnemonic import Language, Mnemonic

    if len(words) == BACKUP_LENGTH:
        return key_of_words(words) is not None
    phrase = normalize("NFKD", " ".join(words))
    return any(Mnemonic(Language(name)).is_mnemonic_valid(phrase) for name in _lists())


def _unknown(words: Sequence[str]) -> list[int]:
    """Return the indexes of the words that the most likely language lacks."""
    plain = [normalize("NFKD", word) for word in words]
    missing = [[place for place, word in enumerate(plain) if word not in known] for known in _sets()]
    return min(missing, key=len)


@cache
def _sets() -> tuple[frozenset[str], ...]:
    return tuple(map(frozenset, _lists().values()))


def _refusal(words: Sequence[str]) -> Misuse:
    """Return the error that explains why the words are not a phrase."""
    unknown = _unknown(words)
    if 2 * len(unknown) > len(words):
        known = ", ".join(name.replace("_", " ").title() for name in _lists())
        return Misuse(
            f"not a recovery phrase of a known language; known: {known}. Of a phrase in another one, export the "
            "account's private key from its wallet, and import that"
        )
    if unknown:
        places = ", ".join(str(place + 1) for place in unknown)
        return Misuse(f"not a recovery phrase: a word is mistyped: word {places} is not in the BIP-39 word list")
    return Misuse("not a recovery phrase: a word is mistyped, or two are swapped")
