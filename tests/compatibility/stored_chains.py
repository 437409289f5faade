"""Writer and reader of the chains in `ledgers`. docs/project/testing.md says how to add one.

A file is compressed JSON: a genesis, and for each block the transactions that its proposer was offered, the block, the
outcome of each transaction, and answers of queries. Blocks have no seals or certificates.

Backdate each new chain: give its blocks fixed timestamps at least a year in the past, never the clock's.

A script that adds a chain:

    from stored_chains import Writer

    from raclette.chain.presets import sample_key
    from raclette.ledgers.data import sign_entry

    writer = Writer({"config": {"chainId": 7, "protocol": "pbft", "ledger": "data"}})
    entry = sign_entry(sample_key(0), chain_id=7, data=b"cheese")
    assert writer.add_block([entry], timestamp=100) == ["succeeded"]
    assert writer.add_block([entry], timestamp=103) == ["duplicate"]
    writer.add_query("count")
    writer.save("data-cheese", written_by="VERSION OR COMMIT")  # the name begins with the ledger's
"""

import json
import lzma
from functools import cache
from hashlib import sha256
from pathlib import Path

from raclette.chain.chain import Chain, ChainCallbacks
from raclette.chain.genesis import Genesis, make_genesis_block
from raclette.chain.ledger import BlockContext, optional_members
from raclette.chain.rewards import encode_reward
from raclette.chain.state import StateJournal
from raclette.chain.trie.bulk import root_of_state
from raclette.engine.contract import Draft
from raclette.ledgers import ledger_of
from raclette.ledgers.data import Data
from raclette.ledgers.kit import OwnLedger
from raclette.primitives.errors import InvalidBlock, Refused
from raclette.store.memory import MemoryStore

FOLDER = Path(__file__).with_name("ledgers")
CHECKSUMS = FOLDER / "SHA256SUMS"
SUFFIX = ".json.xz"
NAMES = sorted(path.name.removesuffix(SUFFIX) for path in FOLDER.glob("*" + SUFFIX))
BENEFICIARY = b"\xbe" * 20
SUCCEEDED = "succeeded"


class Notes(OwnLedger):
    """A user's ledger on the kit. Stored chains depend on what it does."""

    name = "notes"

    def begin(self, book):
        book["first"] = 7

    def do_put(self, book, who, key, value):
        book[key] = {"value": value, "author": who, "keys": book.keys()}

    def do_drop(self, book, who, key):
        author = book[key]["author"]
        del book[key]
        if author != who:
            raise Refused("not-author", "only its author can drop a note")

    def do_power(self, book, who, digits, less):
        book["power"] = 10**digits - less

    def ask_notes(self, book):
        keys = book.keys()
        return [[key, book[key]] for key in keys]


def growing(entry, past):
    """A user's rule for `data`. Stored chains depend on what it does."""
    return all(len(earlier.data) < len(entry.data.decode()) for earlier in past.by(entry.author))


def read(name):
    return json.loads(lzma.decompress((FOLDER / (name + SUFFIX)).read_bytes()))


def open_ledger(genesis):
    if genesis.ledger == Notes.name:
        return Notes(genesis.chain_id, parameters=genesis.ledger_parameters)
    if genesis.ledger_parameters.get("rule") == growing.__name__:
        return Data(genesis.chain_id, parameters=genesis.ledger_parameters, rule=growing)
    return ledger_of(genesis)


def as_json(value):
    return json.loads(json.dumps(value, default=bytes.hex))


class Replica:
    """A chain in memory, from the JSON of a genesis. Each block pays `reward`."""

    def __init__(self, genesis, reward):
        parsed = Genesis.from_json(genesis)
        self.ledger = open_ledger(parsed)
        self.decode = cache(self.ledger.decode)
        block, state = make_genesis_block(parsed, self.ledger, root_of_state)
        callbacks = ChainCallbacks(lambda number: reward)
        self.chain = Chain.open(
            MemoryStore(), block, state, self.ledger, chain_id=parsed.chain_id, callbacks=callbacks, decode=self.decode
        )

    @property
    def state(self):
        return self.chain.state(self.chain.head.hash)

    def propose(self, offered, timestamp):
        """Build the next block, as every replica does where consensus orders the transactions."""
        return self.chain.build(self.chain.head, Draft(timestamp, BENEFICIARY, transactions=tuple(offered)))

    def outcomes(self, offered, block):
        """Return the outcome of each transaction that was offered for a checked block on the head."""
        receipts = dict(zip(block.transactions, self.chain.executed(block.hash).receipts, strict=True))
        return [
            self._included(raw, receipts[raw]) if raw in receipts else {"status": self._refusal(raw, block)}
            for raw in offered
        ]

    def _included(self, raw, receipt):
        mentions = optional_members(self.ledger).mentions(self.decode(raw), receipt)
        return {
            "status": SUCCEEDED if receipt.succeeded else "failed",
            "gas": receipt.cumulative_gas,
            "moves": as_json(receipt.moves),
            "mentions": as_json(sorted(set(mentions))),
        }

    def _refusal(self, raw, block):
        """Return why the ledger refuses a block with only this transaction, or else with it after the others."""
        context = BlockContext.of(block.header, lambda number: self.chain.canonical(number).hash)
        try:
            for body in ([raw], [*block.transactions, raw]):
                self.ledger.execute(context, list(map(self.decode, body)), StateJournal(self.state), strict=True)
        except (Refused, InvalidBlock) as refusal:
            return refusal.reason
        return "left out"

    def answer(self, path, arguments):
        return as_json(self.ledger.query(path, arguments, self.state))

    def members(self):
        return as_json(self.chain.members(self.chain.head.hash))


class Writer(Replica):
    """A replica that records its blocks for a new file."""

    def __init__(self, genesis, reward=0):
        super().__init__(genesis, reward)
        self._start = as_json({"genesis": genesis, "hash": self.chain.head.hash, "reward": encode_reward(reward)})
        self._steps = []

    def add_block(self, offered, timestamp):
        """Add a block with the valid ones of these signed transactions; return the status of each."""
        block = self.propose(offered, timestamp)
        self.chain.check(block)
        outcomes = self.outcomes(offered, block)
        self.chain.adopt(block.hash)
        self._steps.append(as_json({"offered": offered, "block": block.encoded, "outcomes": outcomes, "queries": []}))
        return [outcome["status"] for outcome in outcomes]

    def add_query(self, path, *arguments):
        """Record and return the answer after the last block."""
        answer = self.answer(path, arguments)
        self._steps[-1]["queries"].append([path, arguments, answer])
        return answer

    def save(self, name, written_by):
        """Write the file and list its checksum. Raises FileExistsError instead of replacing a file."""
        stored = {"written_by": written_by, **self._start, "steps": self._steps, "members": self.members()}
        data = lzma.compress(json.dumps(stored, indent=1).encode())
        with (FOLDER / (name + SUFFIX)).open("xb") as file:
            file.write(data)
        with CHECKSUMS.open("a") as file:
            file.write(f"{sha256(data).hexdigest()}  {name}{SUFFIX}\n")
