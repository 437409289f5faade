"""Extraction of BIP-39 recovery phrases from free-form text: numbered, in columns, labelled or comma-separated.

A recovery phrase is 12 to 24 words from a fixed list, with a checksum, from which a wallet derives its accounts. Users
save it in many layouts, and a misreading could silently import the wrong account: up to one wrong word order in 16
passes the checksum. `phrases_in`, which `key_import.py` calls, therefore refuses to guess:

1. `_passages` splits the text into *passages*, runs of lines that may each hold one phrase.
2. `_phrase_of` drops a passage's heading, and splits the rest into *tokens*, which are words and numbers.
3. Numbers, if present, decide the order: "1 a 3 c" above "2 b 4 d" gives "a b c d". Unnumbered columns are read both
   across and down, and exactly one phrase must pass the checksum.

The 25 *backup words* of Raclette's browser wallet are read and returned like a phrase. They are the fixed word
`FORMAT_1`, and 24 that encode a private key.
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
# Text with this many words is treated as a phrase, so that a phrase that lacks one or two words gets a helpful error.
WORDS_MIN = WORD_COUNTS[0] - 2
# A number, a single Chinese character (each is a word in BIP-39), or a run of other letters.
_TOKEN = re.compile(r"\d+|[\u4e00-\u9fff]|[^\W\d_\u4e00-\u9fff]+")
# A label at the start of a line, such as "Phrase:" or `export MNEMONIC=`, but not the number in "1: legal".
_LABEL = re.compile(r"^\W*[^\W\d_][\w .()-]{0,60}?(?<!\d)\s*[:=]")
# The "Word" of "Word 1: legal", in several languages; some wallets write it before each number.
_WORD_NUMBER = re.compile(r"\b(?:word|mot|wort|palabra|parola)\s*#?\s*(?=\d)", re.IGNORECASE)
# A run of letters and digits too long for a word: an address, key or hash. Its line is not part of a phrase.
_LONG_TOKEN = re.compile(r"[^\W_]{25,}")
# An integer as a spreadsheet may write it: 1.0, 1,0 (only before ";" or a tab) or 1E+00. Captures the 1.
_SPREADSHEET_INTEGER = re.compile(r"(?<![\w.])(\d+)(?:\.0+|,0+(?=[;\t])|e\+00)(?!\w)")
# Column separators. A single space only separates the words of a wrapped line.
_COLUMN_SEPARATOR = re.compile(r"\s*[\t;,|]\s*|\s{2,}")
# The remaining patterns find settings that select another account of the same phrase.
# A derivation path, such as m/44'/60'/0'/0/1. The apostrophe may also be typographic or an "h".
_PATH = re.compile(r"(?<!\w)m((?:/\d+['’′h]?)+)", re.IGNORECASE)
# The BIP-44 derivation path of the first Ethereum account, without and with the final address index.
_FIRST_ACCOUNT_PATHS = ("/44'/60'/0'/0", "/44'/60'/0'/0/0")
_NONZERO_INDEX = re.compile(r"index\W{1,4}0*[1-9]", re.IGNORECASE)  # as in "Account index: 2"
# A line such as "BIP39 passphrase: x" or "25th word = x". Captures the value, unless that is "none" or the like.
_PASSPHRASE = re.compile(
    r"^\W*(?:(?:bip-?39|mnemonic|seed|recovery|extra|hidden|optional)[ _-]?)*(?:pass[ _-]?phrase|(?:13|25)th word)"
    r"[ \t]*[:=][ \t]*(?!(?:none|no|empty|null|n/a)\b)(?=[^\n]*\w)([^\n]+)",
    re.IGNORECASE | re.MULTILINE,
)


def check_first_account(text: str) -> None:
    """Raise Misuse if the text has a path, index or passphrase that selects any but the phrase's first account."""
    paths = [re.sub("[’′h]", "'", path.lower()) for path in _PATH.findall(text)]
    cause = next((f"the path m{path}" for path in paths if path not in _FIRST_ACCOUNT_PATHS), "")
    if not cause and _NONZERO_INDEX.search(text):
        cause = "the number of another account"
    # A long value after "passphrase:" is taken for the recovery phrase itself.
    if not cause and any(len(_words(_tokens([value]))) < WORDS_MIN for value in _PASSPHRASE.findall(text)):
        cause = "a passphrase"
    if cause:
        raise Misuse(
            f"has a recovery phrase with {cause}; only the first account of a plain phrase can be imported. "
            "For any other account, export its private key from your wallet program and import that key"
        )


def phrases_in(text: str) -> list[str]:
    """Return the distinct recovery phrases in the text.

    Each is in lower case, with single spaces. The list is empty if no passage has `WORDS_MIN` words. If some have but
    none is valid, the last one's Misuse is raised. The message never quotes the secret words.
    """
    phrases: list[str] = []
    errors: list[Misuse] = []
    for lines in _passages(text):
        try:
            phrases.append(_phrase_of(lines))
        except Misuse as error:
            errors.append(error)
    if errors and not phrases:
        raise errors[-1]
    return list(dict.fromkeys(phrases))


def _passages(text: str) -> list[list[str]]:
    """Return the passages with enough words for a phrase, in lower case and without labels.

    A label or a line with a `_LONG_TOKEN` ends a passage; a blank line does not.
    """
    # "word" is itself in the BIP-39 list, so it is removed only if it precedes many numbers.
    if len(_WORD_NUMBER.findall(text)) >= WORDS_MIN:
        text = _WORD_NUMBER.sub("", text)
    passages: list[list[str]] = [[]]
    for line in _SPREADSHEET_INTEGER.sub(r"\1", text.lower()).split("\n"):
        if _LONG_TOKEN.search(line):
            passages.append([])
            continue
        if label := _LABEL.match(line):
            passages.append([])
            line = line[label.end() :]
        if _TOKEN.search(line):
            passages[-1].append(line)
    return [lines for lines in passages if len(_words(_tokens(lines))) >= WORDS_MIN]


def _tokens(lines: Sequence[str]) -> list[str]:
    """Return the words and numbers in order."""
    # NFC joins letters with their accents, at which `_TOKEN` would otherwise split a word.
    return _TOKEN.findall(normalize("NFC", "\n".join(lines)))


def _words(tokens: Sequence[str]) -> list[str]:
    return [token for token in tokens if not token.isdecimal()]


def _phrase_of(lines: list[str]) -> str:
    """Return the phrase of a passage. Raises Misuse."""
    lines = _without_heading(lines)
    tokens = _tokens(lines)
    words = _words(tokens)
    is_numbered = len(words) < len(tokens)
    if is_numbered:
        words = _sort_by_numbers(tokens)
    if len(words) not in WORD_COUNTS and (len(words), words[0]) != (BACKUP_LENGTH, FORMAT_1):
        accepted = ", ".join(map(str, WORD_COUNTS)) + f', or {BACKUP_LENGTH} backup words that begin with "{FORMAT_1}"'
        raise Misuse(f"not a recovery phrase: it has {len(words)} words; accepted: {accepted}")
    # A reading is a possible order of the words. Numbered words have only one.
    readings = [words] if is_numbered else [words, *_read_down_columns(lines)]
    valid = {" ".join(reading) for reading in readings if _is_valid(reading)}
    if len(valid) > 1:
        raise Misuse(
            "the order of the words is unclear: its columns are two recovery phrases, one read left to right and one "
            "read top to bottom; write one word per line"
        )
    if not valid:
        raise _phrase_error(words)
    return valid.pop()


def _without_heading(lines: list[str]) -> list[str]:
    """Drop the lines above the phrase, such as a title or a table's column names."""
    # Skip to the first numbered line, provided that all later lines are numbered and hold enough words.
    numbered = [any(token.isdecimal() for token in _tokens([line])) for line in lines]
    start = numbered.index(True) if any(numbered) else 0
    if not all(numbered[start:]) or len(_words(_tokens(lines[start:]))) < WORDS_MIN:
        start = 0
    # Then skip each line of which over half the words are not in BIP-39, as long as a whole phrase can remain.
    while start < len(lines) - 1:
        words = _words(_tokens([lines[start]]))
        is_mostly_known = 2 * len(_unknown_word_indexes(words)) <= len(words)
        if is_mostly_known or len(_words(_tokens(lines[start + 1 :]))) < WORD_COUNTS[0]:
            break
        start += 1
    return lines[start:]


def _sort_by_numbers(tokens: Sequence[str]) -> list[str]:
    """Sort words by their numbers, which precede or follow them, singly or in rows."""
    # Runs of numbers and of words alternate, as in "1 a 2 b" or "1 2 a b".
    runs = [list(run) for _, run in groupby(tokens, str.isdecimal)]
    number_runs, word_runs = (runs[::2], runs[1::2]) if tokens[0].isdecimal() else (runs[1::2], runs[::2])
    positions = [int(number) for run in number_runs for number in run]
    first = min(positions)
    # Each word needs exactly one number, and the numbers must be consecutive. They may begin with 0 or 1.
    are_paired = [len(run) for run in number_runs] == [len(run) for run in word_runs]
    if not are_paired or sorted(positions) != list(range(first, first + len(positions))):
        raise Misuse("not a recovery phrase: the words are numbered wrongly; number them 1, 2, 3 and so on")
    if first > 1:
        raise Misuse(f"not a recovery phrase: it begins with word {first}; include all words, from word 1")
    return [word for _, word in sorted(zip(positions, (word for run in word_runs for word in run), strict=True))]


def _read_down_columns(lines: Sequence[str]) -> list[list[str]]:
    """Return a list with one reading, the words column by column; an empty list if they form no full grid."""
    rows = [_words(_tokens([line])) for line in lines]
    are_columns = all(
        len([cell for cell in _COLUMN_SEPARATOR.split(line) if _TOKEN.search(cell)]) > 1 for line in lines
    )
    if len(rows) < 2 or not are_columns or len({len(row) for row in rows}) > 1:
        return []
    return [[word for column in zip(*rows, strict=True) for word in column]]


@cache
def _word_lists() -> dict[str, tuple[str, ...]]:
    """Return the word list of each language."""
    eth_account()  # imports the package without letting it raise the recursion limit
    from eth_account.hdaccount.mnemonic import Language, Mnemonic

    return {name: tuple(Mnemonic(Language(name)).wordlist) for name in Mnemonic.list_languages()}


def _is_valid(words: Sequence[str]) -> bool:
    """Return whether the words and checksum are valid. Every language is tried, since some words belong to two."""
    eth_account()  # as in `_word_lists`
    from eth_account.hdaccount.mnemonic import Language, Mnemonic

    if len(words) == BACKUP_LENGTH:
        return key_of_words(words) is not None
    phrase = normalize("NFKD", " ".join(words))  # the Unicode form of BIP-39's word lists
    return any(Mnemonic(Language(name)).is_mnemonic_valid(phrase) for name in _word_lists())


def _unknown_word_indexes(words: Sequence[str]) -> list[int]:
    """Return the indexes of the words that are unknown in the language that knows most of them."""
    normalised = [normalize("NFKD", word) for word in words]
    by_language = [[index for index, word in enumerate(normalised) if word not in known] for known in _word_sets()]
    return min(by_language, key=len)


@cache
def _word_sets() -> tuple[frozenset[str], ...]:
    return tuple(map(frozenset, _word_lists().values()))


def _phrase_error(words: Sequence[str]) -> Misuse:
    """Return the error that explains why the words are not a phrase."""
    unknown = _unknown_word_indexes(words)
    if 2 * len(unknown) > len(words):
        languages = ", ".join(name.replace("_", " ").title() for name in _word_lists())
        return Misuse(
            f"not a recovery phrase of a known language; known: {languages}. For any other language, export the "
            "account's private key from your wallet program and import that key"
        )
    if unknown:
        positions = ", ".join(str(index + 1) for index in unknown)
        return Misuse(f"not a recovery phrase: a word is mistyped: word {positions} is not in the BIP-39 word list")
    return Misuse("not a recovery phrase: a word is mistyped, or two are swapped")
