"""The RPC methods on the wallet page's port: those that its scripts and links need, and no others."""

import time
from contextlib import suppress
from typing import Any

from raclette.chain.presets import is_sample
from raclette.ledgers import capabilities_of
from raclette.ledgers.permissions import SEND, permissions_of
from raclette.primitives.errors import Pruned
from raclette.rpc.methods import method_table
from raclette.rpc.parameter_types import ADDRESS, COUNT, HASH
from raclette.rpc.render import hex_data
from raclette.rpc.table import Context, MethodTable, Parameter, Reads

ALLOWED = (
    "eth_estimateGas",
    "eth_gasPrice",
    "eth_getBalance",
    "eth_getTransactionByHash",
    "eth_getTransactionCount",
    "eth_getTransactionReceipt",
    "eth_maxPriorityFeePerGas",
    "eth_sendRawTransaction",
    "raclette_faucet",
    "raclette_history",
    "raclette_proveTransaction",
    "raclette_query",
)
# Needed by commands that take an election's link, and so this port as their node.
FOR_LINKS = ("eth_chainId",)


def _is_sample(context: Context, address: bytes) -> bool:
    """Return whether the account is a sample account, whose key is public."""
    return is_sample(address)


def page_methods(genesis_hash: bytes) -> MethodTable:
    """Return the methods above, and `page_chain`, which describes the chain but neither node nor peers."""

    def chain(context: Context, number: int, seen: bytes | None) -> dict[str, Any]:
        """Describe the chain. `hasBlock` tells whether block `number` has the hash `seen`; null if unknown."""
        view, host = context.view, context.backend.host_info()
        is_ready, faucet = host.get("ready", True) and view.syncing() is None, host.get("faucet")
        rules = permissions_of(view.ledger)
        header = None
        with suppress(Pruned):
            header = view.canonical(number) if number <= view.head.number else None
        is_known = header is not None or (is_ready and number > view.head.number)
        return {
            "chainId": view.chain_id,
            "genesisHash": hex_data(genesis_hash),
            "capabilities": list(capabilities_of(view.ledger)),
            "faucet": faucet and faucet["request_max"],
            "faucetAddress": faucet and faucet["address"],
            "restrictsSending": rules is not None and SEND in rules.names,
            "ready": is_ready,
            "time": int(time.time()),
            "first": view.first,
            "head": hex_data(view.head.hash),
            "finalized": {"number": view.finalized.number, "hash": hex_data(view.finalized.hash)},
            "safe": view.safe.number,
            "hasBlock": (header is not None and header.hash == seen) if seen and is_known else None,
        }

    table, of_node = MethodTable(), method_table().methods
    table.methods = {name: of_node[name] for name in (*ALLOWED, *FOR_LINKS)}
    table.add("page_chain", Reads.NODE, Parameter("number", COUNT, 0), Parameter("hash", HASH, None), returns="object")(
        chain
    )
    table.add("page_isSample", Reads.NODE, Parameter("address", ADDRESS), returns="boolean")(_is_sample)
    return table
