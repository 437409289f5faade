"""Test fixture: a custom ledger whose results depend on Python, and a cluster of its nodes.

With `python=None`, the actions use the running Python. "older" and "newer" imitate 3.11 and 3.14.
"""

from dataclasses import replace
from itertools import count

from cluster import Cluster

from raclette.chain.presets import sample_key
from raclette.ledgers.kit import OwnLedger, Refused, sign_action
from raclette.node.host import Noted

EMOJI, CAPITAL = "\U0001fae8", "\ua7cb"  # of Unicode 15 and 16; Python 3.11 has Unicode 14


class Club(OwnLedger):
    name = "club"
    steps_max = 200
    python = None
    runs = 0

    def do_note(self, book, who):
        self.runs += 1
        book["note " + who] = 1

    def do_divide(self, book, who):
        """Give the same result everywhere, in many more steps since Python 3.12."""
        for _ in range(600 if self.python == "newer" else 0):
            pass
        book["quotient"] = 1 if self.python else (7**100_000 // 3**80_000) % 1_000

    def do_label(self, book, who, text):
        """Fail on the older Python only."""
        if self.python == "older" or not text.isprintable():
            raise Refused("bad-label", "not printable")
        book["label"] = text

    def do_name(self, book, who, text):
        """Succeed everywhere, with different writes."""
        self.runs += 1
        book["name"] = text if self.python == "older" else text.lower()

    def ask_value(self, book, key):
        return book.get(key)


class Clubs(Cluster):
    """Nodes of the ledger `Club`."""

    def __init__(self, protocol, replicas=4, observers=0):
        super().__init__(replicas, observers, accounts=0, protocol=protocol)
        self.genesis = replace(self.genesis, ledger="club", ledger_parameters={"stepLimit": True})
        self._keys = count()

    def start_on(self, python, *indexes, kind=Club):
        for index in indexes:
            self.more["ledger"] = kind(self.genesis.chain_id, parameters=self.genesis.ledger_parameters)
            self.more["ledger"].python = python
            self.start(index)
        return self

    def send(self, index, *action, key=None, nonce=0):
        """Submit an action, by default of a new account, and return its hash."""
        key = key or sample_key(next(self._keys))
        raw = sign_action(key, chain_id=self.genesis.chain_id, nonce=nonce, action=action)
        self.submit(index, raw)
        return self.node(index).decode(raw).hash

    def is_final(self, index, transaction_hash):
        chain = self.node(index).chain
        blocks = (chain.block(chain.canonical(number).hash) for number in range(chain.finalized.number, 0, -1))
        return any(transaction_hash in block.transaction_hashes for block in blocks)

    def settle(self, indexes, *action):
        """Send an action to the first of these nodes, and run until it is final on all of them."""
        sent = self.send(indexes[0], *action)
        self.run_until(lambda: all(self.is_final(index, sent) for index in indexes))

    def value(self, index, key):
        node = self.node(index)
        return node.ledger.query("value", [key], node.chain.state(node.chain.head.hash))

    def notes(self, what):
        """Return the node and the fields of each such log event."""
        return [(index, one.detail) for index, one in self.effects if isinstance(one, Noted) and one.what == what]
