"""The codes in a record's parameter `renewal`, each of which gives a seat to one database (TERM-51, TERM-55).

A validator that has lost its stored votes must stop signing, since it could contradict them. Its database gets a random
*salt*, which forms a *code* with the start of the node id and a checksum. The node signs again once the validators
adopt a *record* (the description of their next set) that has this code. Its *seat*, meaning its place in the set, then
belongs to that database alone. TERM-n are rules of spec/terms.md.
"""

import re
from typing import NamedTuple

from raclette.primitives.hashing import sha256

# `SEAT_BYTES` is the length of the node id's prefix. With a shorter one, a validator could find a key whose code also
# names another's seat.
SALT_BYTES, SEAT_BYTES, CHECKSUM_BYTES = 16, 8, 4
# Group 1 is the salt: "r", which keeps a code from being read as a number, and hex digits. Group 2 is the prefix of the
# node id; the short form of a code lacks it and the checksum.
CODE_PATTERN = f"(r[0-9a-f]{{{2 * SALT_BYTES}}})(?:([0-9a-f]{{{2 * SEAT_BYTES}}})[0-9a-f]{{{2 * CHECKSUM_BYTES}}})?"


class Code(NamedTuple):
    """The `salt` of a database, and the start of its node's id. Codes of releases 0.14 and 0.15 have no `seat`."""

    salt: str
    seat: bytes = b""

    @classmethod
    def of(cls, salt: str, node_id: bytes) -> Code:
        """Return the code that gives this node's seat to the database with this salt."""
        return cls(salt, node_id[:SEAT_BYTES])

    @property
    def text(self) -> str:
        """The code as text, as operators type it and records store it."""
        body = self.salt + self.seat.hex()
        return body + sha256(body.encode())[:CHECKSUM_BYTES].hex() if self.seat else body

    def names(self, node_id: bytes) -> bool:
        """Return whether the code names this node's seat."""
        return self.seat == node_id[:SEAT_BYTES]


def codes_in(text: str) -> tuple[Code, ...]:
    """Return the codes in a text, except those with a wrong checksum."""
    by_text = {match[0]: Code(match[1], bytes.fromhex(match[2] or "")) for match in re.finditer(CODE_PATTERN, text)}
    return tuple(code for written, code in by_text.items() if code.text == written)
