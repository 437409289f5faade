"""The *fork block*: the last block of the remote chain that `raclette dev --fork` continues.

It is stored in the genesis as `config.protocol.continues`, and the local genesis block takes its number and hash.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, NamedTuple

from raclette.chain.genesis import UINT64_MAX, Genesis, quantity
from raclette.chain.header import Header
from raclette.primitives.errors import ConfigError
from raclette.primitives.hashing import HASH_BYTES

KEY = "continues"


class ForkBlock(NamedTuple):
    """A block of the forked chain."""

    chain_id: int
    number: int
    hash: bytes
    parent_hash: bytes = bytes(HASH_BYTES)
    gas_used: int = 0

    @property
    def description(self) -> str:
        """Description for messages."""
        return f"chain {self.chain_id} after block {self.number}"

    def header(self, local: Header) -> Header:
        """Return the local genesis header with this block's number and hashes. The state root is the local one."""
        local = replace(local, number=self.number, parent_hash=self.parent_hash, gas_used=self.gas_used)
        return local.known_as(self.hash)  # overrides the hash that the fields would give

    def to_json(self) -> dict[str, Any]:
        """Return the JSON form for genesis and saved states."""
        return {
            "chainId": self.chain_id,
            "number": self.number,
            "hash": "0x" + self.hash.hex(),
            "parentHash": "0x" + self.parent_hash.hex(),
            "gasUsed": self.gas_used,
        }

    @classmethod
    def from_json(cls, fields: Any) -> ForkBlock:
        """Parse the JSON form. Raises ConfigError."""
        if not isinstance(fields, Mapping):
            raise ConfigError(
                f"config.protocol.{KEY} is {fields!r:.80} in the genesis of the saved chain (--folder or a state "
                "file); expected an object with chainId, number and hash, which identify the block at which the chain "
                "was forked"
            )
        return cls(
            quantity(fields.get("chainId"), f"{KEY}.chainId", high=UINT64_MAX),
            quantity(fields.get("number"), f"{KEY}.number", high=UINT64_MAX),
            _read_hash(fields, "hash"),
            _read_hash(fields, "parentHash"),
            quantity(fields.get("gasUsed"), f"{KEY}.gasUsed", high=UINT64_MAX),
        )


def _read_hash(fields: Mapping[str, Any], name: str) -> bytes:
    try:
        value = bytes.fromhex(str(fields.get(name)).removeprefix("0x"))
    except ValueError:
        value = b""
    if len(value) != HASH_BYTES:
        raise ConfigError(
            f"config.protocol.{KEY}.{name} is invalid in the genesis of the saved chain (--folder or a state file); "
            f"expected a hash of {HASH_BYTES} bytes"
        )
    return value


def fork_block_of(genesis: Genesis) -> ForkBlock | None:
    """Return the genesis' fork block, or None if the chain is not a fork. Raises ConfigError."""
    fields = genesis.protocol_parameters.get(KEY)
    return None if fields is None else ForkBlock.from_json(fields)
