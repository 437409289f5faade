"""Invitation links. The secret stands behind `#`, which browsers do not send to the server (SEC-3).

A link has the form `https://HOST/elections/NAME/ROLE?pin=PIN#SECRET`. The secret yields the key of the account with
which a voter or trustee acts. The optional *pin* lets a client detect a node with another election or chain: it has the
election's UUID, and may add the first digits of the chain's fingerprint (the hash of block 0).
"""

import os
import re
from hashlib import sha256
from typing import NamedTuple

from raclette.ledgers.poll.belenios.group import BASE58, SECRET_LETTERS, base58
from raclette.primitives.errors import Misuse
from raclette.primitives.keys import AccountKey

VOTER, TRUSTEE = "vote", "trustee"
# Hex digits of the chain's fingerprint in a pin: 128 bits.
CHAIN_DIGITS = 32
# A mail program may add parameters before or after the secret, and punctuation at the end.
_LINK = re.compile(rf"(https?://[^#\s]+)/elections/([a-z0-9-]+)/({VOTER}|{TRUSTEE})/?(\?[^#]*)?#([\w -]*)(?:\W.*)?")
_PIN = re.compile(rf"[{BASE58}]{{{SECRET_LETTERS}}}(-[0-9a-f]{{{CHAIN_DIGITS}}})?")


def new_secret() -> str:
    """Draw the secret of a link or a trustee (SEC-4)."""
    return base58(os.urandom(32))


def read_secret(text: str, what: str) -> str:
    """Return a typed secret without spaces and hyphens. Raises Misuse, which does not quote it."""
    letters = re.sub(r"[\s-]", "", text)
    if len(letters) != SECRET_LETTERS or letters.strip(BASE58):  # something is left if a letter is not base 58
        accepted = f"{SECRET_LETTERS} letters and digits, none of them 0, O, I or l"
        raise Misuse(f"{what} is mistyped or incomplete: it has {len(letters)} characters; accepted: {accepted}")
    return letters


def pin_in(text: str) -> str:
    """Return the value of the last `pin=` in a query or a trustee's file; empty without one. Raises Misuse."""
    pin: str = ["", *re.findall(r"[?&]pin=([\w-]*)", text)][-1]
    if pin and not _PIN.fullmatch(pin):
        raise Misuse(
            f"the invitation link's pin {pin!r:.70} is damaged (the part after `pin=`); copy the whole link exactly as "
            "it was sent"
        )
    return pin


def key_from(purpose: str, secret: str) -> AccountKey:
    """Derive the key of an account."""
    return AccountKey(sha256(f"raclette/{purpose}|{secret}".encode()).digest())


class Link(NamedTuple):
    """An invitation to the election `name`, as `VOTER` or `TRUSTEE`. `pin` is `UUID-CHAIN`, `UUID` or empty."""

    name: str
    role: str
    secret: str
    pin: str = ""

    @classmethod
    def new(cls, name: str, role: str = VOTER) -> Link:
        """Draw a link."""
        return cls(name, role, new_secret())

    @property
    def key(self) -> AccountKey:
        """The key of the link's account."""
        return key_from("link", self.secret)

    def url(self, node: str) -> str:
        """Return the link to a node's pages, such as `https://vote.example.org`."""
        query = f"?pin={self.pin}" if self.pin else ""
        return f"{node.rstrip('/')}/elections/{self.name}/{self.role}{query}#{self.secret}"

    def __repr__(self) -> str:
        return f"Link({self.name!r}, {self.role!r}, ...)"


def parse_link(text: str) -> tuple[str, Link]:
    """Return the node's address and the invitation. Raises Misuse, which does not quote the secret."""
    found = _LINK.fullmatch(text.strip().strip("<>(\"'").replace("%23", "#"))
    if found is None:
        raise Misuse(f"this is not an invitation; give the whole link: https://HOST/elections/NAME/{VOTER}#SECRET")
    node, name, role, query, fragment = found.groups()
    secret = read_secret(fragment, "the part of the link after #")
    return node, Link(name, role, secret, pin_in(query or ""))
