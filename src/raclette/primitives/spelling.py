"""Normalisation and parsing of typed input, and "did you mean" suggestions."""

import difflib
import re
import unicodedata
from collections.abc import Iterable
from decimal import Decimal
from string import hexdigits

# White space, and characters without any width: they come along when text is copied from a page or a chat.
_UNSEEN = (
    "\t\n\v\f\r \x85\u00a0\u1680\u2000\u2001\u2002\u2003\u2004\u2005\u2006\u2007\u2008\u2009\u200a"
    "\u2028\u2029\u202f\u205f\u3000"
    "\u200b\u200c\u200d\u200e\u200f\u202a\u202b\u202c\u202d\u202e\u2060\u2066\u2067\u2068\u2069\ufeff"
)
# Invisible characters that are no control or format characters: the grapheme joiner, fillers and variation selectors.
_BLANK = re.compile("[\u034f\u115f\u1160\u180b-\u180f\u3164\ufe00-\ufe0f\uffa0\U000e0100-\U000e01ef]")
# What names in a wallet and in a chain's directory are made of.
NAME_LETTERS = "abcdefghijklmnopqrstuvwxyz0123456789-"
NAME_MAX = 32
# Characters of a rejected value that an error message repeats.
QUOTED_MAX = 60
# Least similarity (0 to 1) for a suggestion: one or two wrong letters in ten.
_LIKE = 0.7
_DIGITS = "[0-9]+(?:_[0-9]+)*"
# Characters of a number: enough for the largest that computers measure with, written out.
NUMBER_MAX = 400
# Exponents of three digits are beyond everything that is measured here, and cost nothing to write out.
_NUMBER = re.compile(rf"[+-]?(?:{_DIGITS}(?:\.(?:{_DIGITS})?)?|\.{_DIGITS})(?:[eE][+-]?[0-9]{{1,3}})?")
# Larger values overflow a float.
_NUMBER_END = Decimal(2) ** 1023
_HEX_NUMBER = re.compile(r"0[xX][0-9a-fA-F]{1,64}")


def did_you_mean(word: str, known: Iterable[str]) -> str:
    """Return a suggestion such as 'did you mean "share"? ', or an empty string if no word is close."""
    names = {one.casefold(): one for one in known}
    typed = same_text(word).casefold()
    # Check anagrams first, since a transposition in a short word falls below the cutoff.
    turned = [name for name in names if sorted(name) == sorted(typed)]
    close = turned or difflib.get_close_matches(typed, names, n=1, cutoff=_LIKE)
    return f'did you mean "{names[close[0]]}"? ' if close else ""


def as_name(text: str) -> str:
    """Return the closest valid name: lower case, without accents, joined by hyphens. May be empty."""
    letters = unicodedata.normalize("NFKD", bare(text)[:QUOTED_MAX]).lower()
    joined = re.sub(r"[\s_.-]+", "-", letters).strip("-")
    return "".join(letter for letter in joined if letter in NAME_LETTERS)[:NAME_MAX]


def name_meant(text: str) -> str:
    """Return a suffix such as '; did you mean "erin"?' for a rejected name, or an empty string."""
    near = as_name(text)
    return f'; did you mean "{near}"?' if near else ""


def one_slip_away(word: str) -> list[str]:
    """Return all names within one transposition, deletion, substitution or insertion of `word`."""
    cuts = [(word[:place], word[place:]) for place in range(len(word) + 1)]
    found = [left + right[1] + right[0] + right[2:] for left, right in cuts if len(right) > 1]
    found += [left + right[1:] for left, right in cuts if right]
    found += [left + letter + right[1:] for left, right in cuts if right for letter in NAME_LETTERS]
    found += [left + letter + right for left, right in cuts for letter in NAME_LETTERS]
    return [name for name in dict.fromkeys(found) if name not in ("", word)]


def quoted(value: object) -> str:
    """Format a rejected value for a message, truncated: text in quotes, unprintable bytes in hex."""
    if isinstance(value, bytes):
        value = value[:QUOTED_MAX]
        text = value.decode(errors="ignore")
        if not text.isprintable() or len(text.encode()) < len(value) - 3:  # a letter may have been cut
            return f"0x{value.hex()}"
        value = text
    return repr(value[:QUOTED_MAX]) if isinstance(value, str) else repr(value)[:QUOTED_MAX]


def accepted_are(word: str, known: Iterable[str]) -> str:
    """Return the suggestion and the list of accepted words for an unknown `word`."""
    names = list(known)
    return f"{did_you_mean(word, names)}accepted are {', '.join(names)}"


def text_in(data: bytes) -> str:
    """Return the bytes as text if they are readable, else an empty string."""
    try:
        text = data.decode()
    except UnicodeDecodeError:
        return ""
    return text if len(text) > 3 and text.isprintable() and any(letter.isalpha() for letter in text) else ""


def bare(text: str) -> str:
    """Strip surrounding white space and invisible characters."""
    return text.strip(_UNSEEN)


def same_text(text: str) -> str:
    """Return the stripped NFC form, so that typed text equals that from PDFs and macOS file names."""
    return unicodedata.normalize("NFC", bare(text))


def id_key(text: str) -> str:
    """Return the form in which typed ids against repetition are compared: ids that look equal have the same.

    Surrounding spaces, invisible characters, the kind of a space and Unicode forms do not count. Letter case does.
    """
    spaced = (" " if letter.isspace() else letter for letter in text)
    seen = (one for one in spaced if unicodedata.category(one) not in ("Cc", "Cf") and not _BLANK.match(one))
    return same_text("".join(seen))


# Digits of the node id that a peer appends to its name if that is taken at the tracker.
NAME_ID_DIGITS = 8


def name_key(name: str) -> str:
    """Return the key by which names are compared: case-folded and Unicode-normalised."""
    return same_text(name.casefold())


def parse_hex(text: str) -> bytes:
    """Parse hex digits with an optional 0x or 0X. Raises ValueError."""
    digits = bare(text).lower().removeprefix("0x")
    if digits.strip(hexdigits) or len(digits) % 2:
        raise ValueError(f"{quoted(text)} is not hexadecimal, two digits a byte")
    return bytes.fromhex(digits)


def parse_number(text: str) -> int | float | None:
    """Parse 5, +5, .5, 5., 1e3, 1_000 or 0x1f; an int if whole and without a point. None if invalid or too large."""
    text = bare(text)
    if _HEX_NUMBER.fullmatch(text):
        return int(text, 16)
    value = parse_decimal(text)
    if value is None or abs(value) >= _NUMBER_END:
        return None
    return int(value) if "." not in text and value == value.to_integral_value() else float(value)


def parse_decimal(text: str) -> Decimal | None:
    """Parse a decimal number exactly; None if it is invalid."""
    text = bare(text)
    return Decimal(text) if len(text) <= NUMBER_MAX and _NUMBER.fullmatch(text) else None
