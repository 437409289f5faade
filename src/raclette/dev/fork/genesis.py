"""Builds the genesis of a development chain that continues a remote chain, for `--fork` and `anvil_reset`.

The *fork block* is the last remote block that the new chain shares. It supplies what the user's options (`Plan`) leave
open. The enum `Fork` is something else: a hard fork, that is, a version of the EVM's rules.
"""

from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from raclette.chain.genesis import GAS_LIMIT_MIN, Genesis
from raclette.chain.header import ADDRESS_BYTES
from raclette.dev.fork.fork_block import KEY, ForkBlock
from raclette.dev.fork.node import ForkClient
from raclette.dev.fork.remote_state import Origin
from raclette.dev.plan import Plan, make_genesis
from raclette.ledgers.evm.block_hashes import HISTORY, HISTORY_ADDRESS
from raclette.ledgers.evm.fork_schedule import timetable_of
from raclette.ledgers.evm.forks import NEWEST, Fork
from raclette.ledgers.evm.ledger import GAS_LIMIT_MAX, OLD_GAS_LIMIT_MAX
from raclette.ledgers.evm.records import decode_account
from raclette.ledgers.evm.standard_contracts import common_contracts
from raclette.primitives.hashing import HASH_BYTES
from raclette.primitives.keys import parse_address

TAGS = ("latest", "safe", "finalized", "earliest")
# Header fields of the fork after Osaka. Source: EIP-7928 and EIP-7843.
_AMSTERDAM_FIELDS = ("blockAccessListHash", "slotNumber")
_MAINNET_CHAIN_ID = 1
# Contracts of an old block expect the rules of its time. Source: ethereum/execution-specs, network upgrades.
_MAINNET = timetable_of(
    {
        "homesteadBlock": 1_150_000,
        "eip150Block": 2_463_000,
        "eip158Block": 2_675_000,
        "byzantiumBlock": 4_370_000,
        "petersburgBlock": 7_280_000,
        "istanbulBlock": 9_069_000,
        "berlinBlock": 12_244_000,
        "londonBlock": 12_965_000,
        "mergeNetsplitBlock": 15_537_394,
        "shanghaiTime": 1_681_338_455,
        "cancunTime": 1_710_338_135,
        "pragueTime": 1_746_612_311,
        "osakaTime": 1_764_798_551,
    }
)


async def create_fork(
    node: ForkClient,
    block: int | str,
    plan: Plan,
    cache_file: Path | None = None,
    warn: Callable[[str], None] = lambda line: None,
) -> tuple[Genesis, Origin]:
    """Return the genesis and the remote state of a fork after `block`, which is a number or one of `TAGS`.

    `cache_file` replaces the shared cache of remote state. Raises ForkError, ConfigError.
    """
    from raclette.dev.fork.disk_cache import DiskCache, shared_file

    chain_id, remote_block = await node.ask_all(
        [("eth_chainId", ()), ("eth_getBlockByNumber", (hex(block) if isinstance(block, int) else block, False))]
    )

    # `node.field`, `node.quantity` and `node.data` only parse answers, and raise ForkError for a bad one.
    def quantity(name: str) -> int:
        return node.quantity(node.field(remote_block, name))

    fork_block = ForkBlock(
        node.quantity(chain_id),
        quantity("number"),
        node.data(node.field(remote_block, "hash"), HASH_BYTES),
        node.data(node.field(remote_block, "parentHash"), HASH_BYTES),
        quantity("gasUsed"),
    )
    cache = DiskCache(cache_file or shared_file(fork_block.chain_id, fork_block.number, fork_block.hash), warn)
    origin = Origin(fork_block, cache, node, warn, is_checked=True)  # `node` is known to have this chain
    timestamp = quantity("timestamp")
    rules = _MAINNET.at(fork_block.number + 1, timestamp) if fork_block.chain_id == _MAINNET_CHAIN_ID else NEWEST
    plan = replace(plan, chain_id=plan.chain_id or fork_block.chain_id, hardfork=plan.hardfork or rules.name.lower())
    genesis = make_genesis(replace(plan, timestamp=timestamp))
    chosen_fork = timetable_of(plan.hardfork).forks[0]  # parses the name: its timetable has only that fork
    if any(remote_block.get(name) is not None for name in _AMSTERDAM_FIELDS):
        warn(
            f"Block {fork_block.number} has the header of the hard fork Amsterdam, which Raclette does not support. "
            f"This chain runs the rules of {chosen_fork.name.title()}, so gas costs can differ and newer opcodes fail."
        )
    gas_limit_cap = GAS_LIMIT_MAX if chosen_fork >= Fork.SHANGHAI else OLD_GAS_LIMIT_MAX
    coinbase = node.data(node.field(remote_block, "miner"), ADDRESS_BYTES)
    base_fee = quantity("baseFeePerGas") if "baseFeePerGas" in remote_block else 0
    genesis = replace(
        genesis,
        protocol_parameters={KEY: fork_block.to_json()},
        alloc=await _adapt_alloc(genesis.alloc, origin, coinbase),
        gas_limit=plan.gas_limit or min(max(quantity("gasLimit"), GAS_LIMIT_MIN), gas_limit_cap),
        base_fee=base_fee if plan.base_fee is None else plan.base_fee,
        coinbase=coinbase,
    )
    return genesis, origin


async def _adapt_alloc(alloc: Mapping[str, Any], origin: Origin, coinbase: bytes) -> dict[str, Any]:
    """Return the genesis accounts, adapted to what the remote chain has at their addresses.

    Test accounts take their remote nonce, since a lower one could deploy to the address of an existing contract. They
    do not take their remote code: on public networks, attackers have delegated these well-known accounts (EIP-7702). A
    standard contract is predeployed only if the remote chain lacks it.
    """
    # Never predeploy the contract of block hashes (EIP-2935): it would answer zero for all remote blocks.
    alloc = {text: entry for text, entry in alloc.items() if text != HISTORY}  # `HISTORY` is that contract's address
    addresses = {text: parse_address(text) for text in alloc}
    await origin.fetch((*addresses.values(), coinbase, HISTORY_ADDRESS))
    adapted: dict[str, Any] = {}
    for text, entry in alloc.items():
        record = origin.get(addresses[text])
        if text not in common_contracts():
            adapted[text] = {**entry, "nonce": 0 if record is None else decode_account(record).nonce}
        elif record is None:
            adapted[text] = entry
    return adapted
