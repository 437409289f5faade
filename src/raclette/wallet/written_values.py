"""The text of a command's arguments, whose hash identifies its records.

It equals Python's `repr`, which releases up to 0.27 hashed, except that it does not depend on the interpreter's version
of Unicode: `repr` also escapes every character that this version has not assigned.
"""

import re

# The characters beyond ASCII that are escaped: those of Unicode 16 in the categories Cc, Cf, Co, Cs, Zl, Zp and Zs.
_UNPRINTABLE = re.compile(
    r"[\u0080-\u00a0\u00ad\u0600-\u0605\u061c\u06dd\u070f\u0890-\u0891\u08e2\u1680\u180e\u2000-\u200f\u2028-\u202f"
    r"\u205f-\u2064\u2066-\u206f\u3000\ud800-\uf8ff\ufeff\ufff9-\ufffb\U000110bd\U000110cd\U00013430-\U0001343f"
    r"\U0001bca0-\U0001bca3\U0001d173-\U0001d17a\U000e0001\U000e0020-\U000e007f\U000f0000-\U000ffffd\U00100000-\U0010fffd]"
)


def written(value: object) -> str:
    """Return the text of bytes, a number, a text, None, or a tuple or list of such values."""
    if isinstance(value, str):
        quote = '"' if "'" in value and '"' not in value else "'"
        letters = (ascii(one)[1:-1] if one.isascii() or _UNPRINTABLE.match(one) else one for one in value)
        return quote + "".join("\\" * (one == quote) + one for one in letters) + quote
    if type(value) is tuple:
        return f"({', '.join(map(written, value))}{',' * (len(value) == 1)})"
    return f"[{', '.join(map(written, value))}]" if isinstance(value, list) else repr(value)
