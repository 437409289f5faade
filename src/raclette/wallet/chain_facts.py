"""Queries for the basic facts that commands need about a chain, such as its genesis hash, height and health.

A node can have two ports: the full JSON-RPC, and the *page's port*, which serves its web wallet. A community's members
know only the second. That port offers neither the status nor blocks, so most functions here fall back to its method
`page_chain`. A *sample chain* is a throwaway chain for trying things out.
"""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any

from raclette.chain.presets import SAMPLE_MARK
from raclette.wallet.client import RpcClient
from raclette.wallet.rpc_errors import RpcError, Unreachable

# How `web3_clientVersion` begins on development chains; `raclette dev` has the first.
_DEVELOPMENT_CLIENTS = ("anvil", "hardhat", "ganache")


async def status_of(client: RpcClient) -> dict[str, Any]:
    """Return `raclette_status`; at a page's port, only its `capabilities`, `finalized` and `first` (oldest block)."""
    shared = ("capabilities", "finalized", "first")
    return dict(
        await _call_with_page_fallback(client, lambda page: {key: page[key] for key in shared}, "raclette_status")
    )


async def health_of(client: RpcClient) -> dict[str, Any]:
    """Return `raclette_status`; at a page's port, only `halted` and the worst of its `conditions`."""

    def of_page(page: Mapping[str, Any]) -> dict[str, Any]:
        name = page.get("condition")
        conditions = [{"name": name, "detail": f"the node's health state is {name}"}] if name else []
        return {"conditions": conditions, "halted": page.get("halted", False)}

    return dict(await _call_with_page_fallback(client, of_page, "raclette_status"))


async def genesis_of(client: RpcClient) -> str:
    """Return the hash of the genesis block: 0x and 64 hex digits."""
    block = await _call_with_page_fallback(
        client, lambda page: {"hash": page["genesisHash"]}, "eth_getBlockByNumber", "0x0", False
    )
    return f"0x{int(block['hash'], 16):064x}"


async def fingerprint_of(client: RpcClient) -> bytes:
    """Return the hash of the genesis block, as the node states it."""
    return bytes.fromhex((await genesis_of(client))[2:])


async def block_times(client: RpcClient, blocks: Sequence[int]) -> dict[int, int]:
    """Return the timestamps of those blocks that the node has."""
    with suppress(RpcError):  # it has pruned one
        headers = await client.call_each("eth_getBlockByNumber", [(hex(number), False) for number in blocks])
        return {number: int(one["timestamp"], 16) for number, one in zip(blocks, headers, strict=True) if one}
    return {}


async def time_at(client: RpcClient) -> int:
    """Return the time by the node's clock, in seconds since 1970."""
    block = await _call_with_page_fallback(
        client, lambda page: {"timestamp": hex(page["time"])}, "eth_getBlockByNumber", "pending", False
    )
    return int(block["timestamp"], 16)


async def is_sample_chain(client: RpcClient) -> bool:
    """Return whether the node says that it runs a chain of `raclette up`, or a development chain."""
    # False asks for the block without its full transactions.
    calls = [("web3_clientVersion", ()), ("eth_getBlockByNumber", ("0x0", False))]
    with suppress(RpcError, LookupError, TypeError):
        version, block = await client.batch(calls)
        if isinstance(block, RpcError):  # a page's port
            return SAMPLE_MARK.hex() in (await client.call("raclette_terms"))["proof"]["genesisHeader"]
        return str(version).lower().startswith(_DEVELOPMENT_CLIENTS) or block["extraData"] == f"0x{SAMPLE_MARK.hex()}"
    return False


async def height_of(client: RpcClient) -> int:
    """Return the number of the head; at a page's port, of the last safe block."""
    return int(await _call_with_page_fallback(client, lambda page: hex(page["safe"]), "eth_blockNumber"), 16)


async def base_fee_of(client: RpcClient) -> int:
    """Return the head's base fee in wei; 0 if it has none, or at a page's port."""
    block = await _call_with_page_fallback(client, lambda page: {}, "eth_getBlockByNumber", "latest", False)
    return int(block.get("baseFeePerGas") or "0x0", 16)


async def mines_on_request(client: RpcClient) -> bool:
    """Return whether the node makes blocks only after `raclette chain mine`. False if the call fails."""
    try:
        return bool((await client.call("raclette_consensusState")).get("mines_on_request"))
    except RpcError, Unreachable:
        return False


async def _call_with_page_fallback(
    client: RpcClient, from_page: Callable[[dict[str, Any]], Any], method: str, *parameters: Any
) -> Any:
    """Call `method`. If the port lacks it, call `page_chain` and convert that result with `from_page`."""
    try:
        return await client.call(method, *parameters)
    except RpcError as error:
        if error.is_unknown_method:
            with suppress(RpcError, KeyError):  # no page, or one of an earlier release
                return from_page(await client.call("page_chain"))
        raise
