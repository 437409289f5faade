"""Normalisation and parsing of text that users type or paste, and "did you mean" suggestions for error messages."""

import difflib
import re
import unicodedata
from collections.abc import Iterable
from decimal import Decimal
from string import hexdigits

# White space, and characters without any width: they come along when text is copied from a page or a chat.
_STRIPPED_CHARACTERS = (
    "\t\n\v\f\r \x85\u00a0\u1680\u2000\u2001\u2002\u2003\u2004\u2005\u2006\u2007\u2008\u2009\u200a"
    "\u2028\u2029\u202f\u205f\u3000"
    "\u200b\u200c\u200d\u200e\u200f\u202a\u202b\u202c\u202d\u202e\u2060\u2066\u2067\u2068\u2069\ufeff"
)
# Invisible characters besides Unicode's control (Cc) and format (Cf) ones: grapheme joiner, fillers and variation
# selectors.
_BLANK = re.compile("[\u034f\u115f\u1160\u180b-\u180f\u3164\ufe00-\ufe0f\uffa0\U000e0100-\U000e01ef]")
# The alphabet and maximum length of account names, in a wallet and in the registry of names on a chain.
NAME_LETTERS = "abcdefghijklmnopqrstuvwxyz0123456789-"
NAME_MAX = 32
# Characters of a rejected value that an error message repeats.
QUOTED_MAX = 60
# Least similarity (0 to 1) for a suggestion: one or two wrong letters in ten.
_SIMILARITY_CUTOFF = 0.7
_DIGITS = "[0-9]+(?:_[0-9]+)*"
# Maximum characters of a number: enough for the largest float without an exponent.
NUMBER_MAX = 400
# The exponent is limited to three digits, which covers every float and keeps the number cheap to expand.
_NUMBER = re.compile(rf"[+-]?(?:{_DIGITS}(?:\.(?:{_DIGITS})?)?|\.{_DIGITS})(?:[eE][+-]?[0-9]{{1,3}})?")
# Exclusive limit of a number's magnitude, safely below the overflow of a float at 2**1024.
_MAGNITUDE_LIMIT = Decimal(2) ** 1023
_HEX_NUMBER = re.compile(r"0[xX][0-9a-fA-F]{1,64}")


def did_you_mean(word: str, known: Iterable[str]) -> str:
    """Return a suggestion such as 'did you mean "share"? ', or an empty string if no word is close."""
    names = {name_as_given.casefold(): name_as_given for name_as_given in known}
    typed = same_text(word).casefold()
    # Check anagrams first, since a transposition in a short word falls below the cutoff.
    anagrams = [name for name in names if sorted(name) == sorted(typed)]
    close = anagrams or difflib.get_close_matches(typed, names, n=1, cutoff=_SIMILARITY_CUTOFF)
    return f'did you mean "{names[close[0]]}"? ' if close else ""


def as_name(text: str) -> str:
    """Return the closest valid name: lower case, without accents, joined by hyphens. May be empty."""
    letters = unicodedata.normalize("NFKD", bare(text)[:QUOTED_MAX]).lower()
    joined = re.sub(r"[\s_.-]+", "-", letters).strip("-")
    return "".join(letter for letter in joined if letter in NAME_LETTERS)[:NAME_MAX]


def name_meant(text: str) -> str:
    """Return a suffix such as '; did you mean "erin"?' for a rejected name, or an empty string."""
    suggestion = as_name(text)
    return f'; did you mean "{suggestion}"?' if suggestion else ""


def one_typo_away(word: str) -> list[str]:
    """Return all names within one transposition, deletion, substitution or insertion of `word`."""
    splits = [(word[:index], word[index:]) for index in range(len(word) + 1)]
    variants = [left + right[1] + right[0] + right[2:] for left, right in splits if len(right) > 1]
    variants += [left + right[1:] for left, right in splits if right]
    variants += [left + letter + right[1:] for left, right in splits if right for letter in NAME_LETTERS]
    variants += [left + letter + right for left, right in splits for letter in NAME_LETTERS]
    return [name for name in dict.fromkeys(variants) if name not in ("", word)]


def quoted(value: object) -> str:
    """Format a rejected value for a message, truncated: text in quotes, unprintable bytes in hex."""
    if isinstance(value, bytes):
        value = value[:QUOTED_MAX]
        text = value.decode(errors="ignore")
        # Decoding drops invalid bytes. Up to 3 may belong to a truncated character; more mean that this is not text.
        if not text.isprintable() or len(text.encode()) < len(value) - 3:
            return f"0x{value.hex()}"
        value = text
    return repr(value[:QUOTED_MAX]) if isinstance(value, str) else repr(value)[:QUOTED_MAX]


def accepted_are(word: str, known: Iterable[str]) -> str:
    """Return the suggestion and the list of accepted words for an unknown `word`."""
    names = list(known)
    return f"{did_you_mean(word, names)}accepted are {', '.join(names)}"


def text_in(data: bytes) -> str:
    """Return the bytes as text if they are at least four printable characters with a letter, else an empty string."""
    try:
        text = data.decode()
    except UnicodeDecodeError:
        return ""
    return text if len(text) > 3 and text.isprintable() and any(letter.isalpha() for letter in text) else ""


def bare(text: str) -> str:
    """Strip surrounding white space and invisible characters."""
    return text.strip(_STRIPPED_CHARACTERS)


def same_text(text: str) -> str:
    """Strip the text and normalise it to NFC, so that it is the same whether typed or copied from a PDF or macOS."""
    return unicodedata.normalize("NFC", bare(text))


def id_key(text: str) -> str:
    """Normalise an idempotency key, the id that a user gives a payment so that a retry does not pay twice.

    Ids that look equal give the same result. Surrounding spaces, invisible characters, the kind of a space and Unicode
    forms do not count. Letter case does.
    """
    spaced = (" " if letter.isspace() else letter for letter in text)
    visible = (char for char in spaced if unicodedata.category(char) not in ("Cc", "Cf") and not _BLANK.match(char))
    return same_text("".join(visible))


# Hex digits of its node id that a peer appends to its name if the name is taken at the tracker (the discovery server).
NAME_ID_DIGITS = 8


def name_key(name: str) -> str:
    """Return the key by which names are compared: case-folded and Unicode-normalised."""
    return same_text(name.casefold())


def parse_hex(text: str) -> bytes:
    """Parse hex digits with an optional 0x or 0X. Raises ValueError."""
    digits = bare(text).lower().removeprefix("0x")
    if digits.strip(hexdigits) or len(digits) % 2:  # stripping leaves a rest if any character is not a hex digit
        raise ValueError(f"{quoted(text)} is not hexadecimal; write two digits (0-9, a-f) for each byte")
    return bytes.fromhex(digits)


def parse_number(text: str) -> int | float | None:
    """Parse 5, +5, .5, 5., 1e3, 1_000 or 0x1f; an int if whole and without a point. None if invalid or too large."""
    text = bare(text)
    if _HEX_NUMBER.fullmatch(text):
        return int(text, 16)
    value = parse_decimal(text)
    if value is None or abs(value) >= _MAGNITUDE_LIMIT:
        return None
    return int(value) if "." not in text and value == value.to_integral_value() else float(value)


def parse_decimal(text: str) -> Decimal | None:
    """Parse a decimal number exactly; None if it is invalid."""
    text = bare(text)
    return Decimal(text) if len(text) <= NUMBER_MAX and _NUMBER.fullmatch(text) else None
