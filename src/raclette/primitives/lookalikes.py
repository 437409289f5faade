"""Normalisation of text to detect look-alike choices, with equal results under every Python version.

It uses Unicode 3.2, which Python keeps beside the newest version, and the tables here. `ucd_3_2_0.normalize` still
reorders and composes later characters by the running Python's tables. So it gets only characters of a fixed version of
Unicode, whose normalisation no later version may change. Never change this module: it decides which blocks are valid.
"""

import re
from collections.abc import Callable
from itertools import groupby
from typing import Literal
from unicodedata import ucd_3_2_0

from raclette.primitives.printable import is_printable

# Unicode's Default_Ignorable_Code_Point: without width, or shown as nothing.
_INVISIBLE = re.compile(
    "[\u00ad\u034f\u061c\u115f\u1160\u17b4\u17b5\u180b-\u180f\u200b-\u200f\u202a-\u202e\u2060-\u206f\u3164"
    "\ufe00-\ufe0f\ufeff\uffa0\ufff0-\ufff8\U0001bca0-\U0001bca3\U0001d173-\U0001d17a\U000e0000-\U000e0fff]"
)
_SPACES = re.compile("[\u0020\u00a0\u1680\u2000-\u200a\u202f\u205f\u2800\u3000]+")
# Characters that look as Latin letters or as plain signs do (from Unicode's confusables.txt), by script.
_CONFUSABLES: dict[int, int | str] = {
    # Cyrillic
    **str.maketrans(
        "\u0410\u0412\u0415\u0405\u0406\u0408\u041a\u041c\u041d\u041e\u0420\u0421\u0422\u0425\u04ae\u051a\u051c\u0474\u04c0\u0430\u0435\u0455\u0456\u0458\u043e\u0440\u0441\u0443\u0445\u04bb\u0501\u051b\u051d\u0475\u04cf",
        "ABESlJKMHOPCTXYQWVlaesijopcyxhdqwvl",
    ),
    # Greek
    **str.maketrans(
        "\u0391\u0392\u0395\u0396\u0397\u0399\u039a\u039c\u039d\u039f\u03a1\u03a4\u03a5\u03a7\u03bf\u03bd",
        "ABEZHlKMNOPTYXov",
    ),
    # Armenian
    **str.maketrans("\u0555\u0585\u0570\u054f\u053c", "OohSL"),
    # Cherokee
    **str.maketrans("\u13aa\u13ac\u13df\u13bb\u13ab\u13e6\u13de\u13b7\u13e2\u13da\u13b3\u13c3\u13d9", "AECHJKLMPSWZV"),
    # Roman numerals
    **str.maketrans(
        "\u2160\u2164\u2169\u216c\u216d\u216e\u216f\u2170\u2174\u2179\u217c\u217d\u217e\u217f", "lVXLCDMivxlcdm"
    ),
    # Latin
    **str.maketrans("I|\u01c0\u0261", "lllg"),
    # Hyphens
    **str.maketrans("\u2010\u2011\u2012\u2013\u2212", "-----"),
    # Quotation marks
    **str.maketrans("\u2018\u2019\u02bc\u2032", "''''"),
    # Ligatures
    0xFB00: "ff",
    0xFB01: "fi",
    0xFB02: "fl",
    0xFB03: "ffi",
    0xFB04: "ffl",
    0x2026: "...",
    0x0133: "ij",
}


def visual_form(text: str) -> str:
    """Return a form that is equal for look-alike texts, and empty for a blank text."""
    visible = _SPACES.sub(" ", _INVISIBLE.sub("", text)).strip(" ")
    # Decompose first, so that the base letter of an accented character is translated too.
    return _normalise("NFC", _normalise("NFD", visible, _is_in_unicode_3_2).translate(_CONFUSABLES), _is_in_unicode_3_2)


def strict_visual_form(text: str) -> str:
    """Return `visual_form` with the marks up to Unicode 16 ordered and composed too, so that more texts are equal."""
    return _normalise("NFC", visual_form(text), is_printable)


def _is_in_unicode_3_2(character: str) -> bool:
    return ucd_3_2_0.category(character) != "Cn"


def _normalise(form: Literal["NFC", "NFD"], text: str, is_known: Callable[[str], bool]) -> str:
    """Normalise each run of known characters, and leave the others in their places."""
    runs = ((known, "".join(run)) for known, run in groupby(text, is_known))
    return "".join(ucd_3_2_0.normalize(form, run) if known else run for known, run in runs)
