"""Bundled example contracts in Solidity, each compiled to a JSON file here; `make contracts` rebuilds them.

`Token` is an ERC-20 token, and `Exchange` trades two of them. `Robber` drains `CarelessVault` by reentrancy, against
which `Vault` is safe. `Multicall` batches calls for Ethereum's client libraries. `HashChain`, `RayTracer` and `Sieve`
are the workloads of `raclette lab bench evm`.
"""

import json
from functools import cache
from importlib.resources import files
from typing import NamedTuple

from raclette.ledgers.evm.abi import Interface
from raclette.ledgers.evm.runtime_code import RuntimePattern
from raclette.primitives.errors import Misuse

NAMES = ("Token", "Exchange", "CarelessVault", "Robber", "Vault", "Multicall", "HashChain", "RayTracer", "Sieve")


class Contract(NamedTuple):
    """A bundled contract. `code` is its creation code; `interface.creation` appends constructor arguments."""

    name: str
    code: bytes
    interface: Interface
    source: str
    compiler: str


@cache
def contract_called(name: str) -> Contract:
    """Load a bundled contract. Raises Misuse for an unknown name."""
    if name not in NAMES:
        raise Misuse(f"there is no contract {name!r}; accepted: {', '.join(NAMES)}")
    artifact = json.loads((files(__package__) / f"{name}.json").read_text("utf-8"))
    code = bytes.fromhex(artifact["code"].removeprefix("0x"))
    return Contract(name, code, Interface(artifact["abi"]), artifact["source"], artifact["compiler"])


def is_made_by(creation: bytes, code: bytes) -> bool:
    """Return whether `creation` deploys this runtime `code`, ignoring immutables and a library's own address."""
    return RuntimePattern.of(creation).matches(code)
