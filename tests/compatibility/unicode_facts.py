"""A script that prints, as JSON, digests of what the frozen rules say about every code point.

It needs only the standard library and `raclette.primitives`, so it runs under a Python that lacks Raclette's wheels.
"""

import json
import sys
import unicodedata
from hashlib import sha256

from raclette.primitives.frozen_unicode import is_printable, strict_visual_form, visual_form

PLANE = 0x10000


def digest(results):
    return sha256(ascii(results).encode()).hexdigest()


def facts(sequences):
    """Return the digests. `sequences` are further texts to normalise."""
    characters = [chr(code) for code in range(sys.maxunicode + 1)]
    # A mark changes places with U+0345 or U+0334, which have the highest and the lowest combining class. All such marks
    # are in the first two planes.
    used = characters[: 2 * PLANE]
    assert not any(map(unicodedata.combining, characters[2 * PLANE :]))
    texts = ["".join(f"x\u0345{character}\u0334" for character in used), *sequences]
    return {
        "is_printable": digest([*map(is_printable, characters)]),
        "visual_form": digest([*map(visual_form, texts)]),
        "strict_visual_form": digest([*map(strict_visual_form, texts)]),
        # Parsers of genesis strip or lower a text, and then accept only ASCII.
        "white space": digest([*filter(str.isspace, characters)]),
        "lower case in ASCII": digest([character for character in characters if character.lower().isascii()]),
        "digits": digest([(digit, int(digit)) for digit in filter(str.isdecimal, characters) if is_printable(digit)]),
    }


def decompositions():
    """Return the texts that this Python can compose to one character."""
    characters = map(chr, range(3 * PLANE))
    return [parts for character in characters if (parts := unicodedata.normalize("NFD", character)) != character]


if __name__ == "__main__":
    sequences = decompositions()
    json.dump({"unicode": unicodedata.unidata_version, "sequences": sequences, "facts": facts(sequences)}, sys.stdout)
