"""Reference model of the name directory and the validator registry, which all account ledgers keep.

The *directory* maps names to accounts and their public keys. The registry, or *roll*, maps node ids to accounts. An
account changes either by a transaction to a reserved address. The ledgers' models use this module to draw such
transactions and predict their results. *Sample* accounts and nodes have well-known test keys and are identified by
number, from which `address` and `text_of` give an account's address as bytes and as text. `alloc` is the genesis' table
of accounts, and `chain` the chain id.

Source: `ledgers/bank/directory.py` and `chain/validator_registry.py`.
"""

from collections.abc import Iterator
from functools import lru_cache
from typing import Any

from raclette.chain.presets import sample_key
from raclette.lab.hunt.ledgers.envelope import rlp
from raclette.lab.hunt.ledgers.model import ACCOUNTS, Answer, address, text_of
from raclette.primitives.keys import checksum_address
from raclette.primitives.randomness import Random
from raclette.primitives.signing import Ed25519Signer, digest_of

DIRECTORY = bytes(11) + b"directory"
ROLL = bytes(16) + b"roll"
# Gas for registering a name, and for an entry in the roll.
GAS_REGISTRATION, GAS_ENTRY = 40_000, 20_000
NODES = 3
_LETTERS = "abcdefghijklmnopqrstuvwxyz0123456789"
NAMES = ("a", "9-", "z" * 32, "ann")
INVALID_NAMES = ("", "-a", "A", "a_b", "z" * 33, "é", "a\n")


@lru_cache(maxsize=64)
def node(number: int) -> Ed25519Signer:
    """Return the signer of a sample node."""
    return Ed25519Signer(bytes([0xA0 + number]) * 32)


@lru_cache(maxsize=256)
def entry_data(number: int, owner: bytes, chain: int) -> bytes:
    """Return the data with which an account registers a node: the node's id and signature."""
    return node(number).public_key + node(number).sign(digest_of("raclette/roll", chain, owner))


def node_entered(data: bytes, owner: bytes, chain: int) -> bytes | None:
    """Return the node id to register, or None to deregister. Raises ValueError for invalid data."""
    if not data:
        return None
    for number in range(NODES):
        if data == entry_data(number, owner, chain):
            return data[:32]  # the node id, without the signature
    raise ValueError


def is_name(text: bytes) -> bool:
    """Return whether the text is 1 to 32 of a-z, 0-9 and -, beginning with a letter or digit."""
    allowed = all(chr(letter) in _LETTERS + "-" for letter in text)
    return 1 <= len(text) <= 32 and allowed and not text.startswith(b"-")


class Registers:
    """Both tables of a chain: `names` maps an address to its name, and `nodes` a node id to its owner's address."""

    def __init__(self, alloc: dict[str, Any], accounts: int = ACCOUNTS) -> None:
        """Load the names and nodes that genesis gives the first `accounts` sample accounts."""
        self._accounts = range(accounts)
        self.names: dict[bytes, str] = {}
        self.nodes: dict[bytes, bytes] = {}
        for account in self._accounts:
            entry = alloc.get(text_of(account), {})
            if "name" in entry:
                self.names[address(account)] = entry["name"]
            if "node" in entry:
                self.nodes[bytes.fromhex(entry["node"][2:])] = address(account)

    def publish(self, owner: bytes, name: str) -> bool:
        """Register a name permanently; return False if it is taken or the account has one."""
        if owner in self.names or name in self.names.values():
            return False
        self.names[owner] = name
        return True

    def enroll(self, owner: bytes, entered: bytes | None) -> bool:
        """Set an account's node to the id `entered`, or None to remove it; return whether anything changed.

        A node that belongs to another account is not taken over.
        """
        if entered is not None and self.nodes.get(entered, owner) != owner:
            return False
        new_nodes = {node_id: account for node_id, account in self.nodes.items() if account != owner}
        if entered is not None:
            new_nodes[entered] = owner
        if new_nodes == self.nodes:
            return False
        self.nodes = new_nodes
        return True

    def roll_record(self) -> dict[bytes, bytes | None]:
        """Return the registry's key in the state with its expected value; None if the key must be absent."""
        return {b"\x04roll": rlp([list(pair) for pair in sorted(self.nodes.items())]) if self.nodes else None}

    def answers(self) -> Iterator[Answer]:
        """Yield directory queries as (name, arguments, expected result)."""
        for account in self._accounts:
            name = self.names.get(address(account))
            key = None if name is None else "0x" + sample_key(account).public_key.hex()
            yield Answer("public_key", (address(account),), key)
        for name in NAMES:
            yield Answer("whois", (name,), self._whois(name))

    def _whois(self, name: str) -> dict[str, Any] | None:
        for account in self._accounts:
            if self.names.get(address(account)) == name:
                key = "0x" + sample_key(account).public_key.hex()
                return {"address": checksum_address(address(account)), "name": name, "public_key": key}
        return None


def draw_entries(random: Random, alloc: dict[str, Any]) -> None:
    """Give some of the accounts a name or a node."""
    for account in range(ACCOUNTS):
        entry = alloc.get(text_of(account))
        if entry is not None and random.chance(1, 6):
            entry |= {"name": f"account-{account}", "publicKey": "0x" + sample_key(account).public_key.hex()}
        if entry is not None and account < NODES and random.chance(1, 6):
            entry["node"] = "0x" + node(account).public_key.hex()


def draw_data(random: Random, signer: int, chain: int, to: bytes) -> bytes:
    """Draw mostly valid data for a transaction to the directory or the registry."""
    # `signer + 1` and `chain + 1` give invalid data, made for another account or chain.
    if to == DIRECTORY:
        key = sample_key(signer if random.chance(7, 8) else signer + 1).public_key
        return key + random.choice((*NAMES, "a", "a", "a") if random.chance(3, 4) else INVALID_NAMES).encode()
    owner = address(signer if random.chance(7, 8) else signer + 1)
    if random.chance(1, 4):
        return b""
    # An entry has 96 bytes: node id and signature. One in twelve is cut short by a byte.
    entry = entry_data(random.below(NODES), owner, chain if random.chance(7, 8) else chain + 1)
    return entry[: 96 - random.chance(1, 12)]
