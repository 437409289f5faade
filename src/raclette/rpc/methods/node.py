"""RPC methods that identify the client, chain and network."""

import platform
from typing import Any

from raclette.primitives.hashing import keccak256
from raclette.rpc.parameter_types import ADDRESS, DATA
from raclette.rpc.render import hex_data, progress_json
from raclette.rpc.table import Context, MethodTable, Parameter, Reads
from raclette.version import VERSION


def client_version(_: Context) -> str:
    """Return the software's name and version, the platform and the Python version."""
    system = f"{platform.system().lower()}-{platform.machine()}"
    return f"Raclette/v{VERSION}/{system}/python{platform.python_version()}"


def sha3(_: Context, data: bytes) -> str:
    """Return keccak256 of the bytes (not NIST's SHA3-256)."""
    return hex_data(keccak256(data))


def net_version(context: Context) -> str:
    """Return the chain id in decimal."""
    return str(context.view.chain_id)


def net_listening(_: Context) -> bool:
    """Return true: a node always listens."""
    return True


def net_peer_count(context: Context) -> str:
    """Count the connected peers."""
    return hex(len(context.view.peers()))


def chain_id(context: Context) -> str:
    """Return the chain id (EIP-155)."""
    return hex(context.view.chain_id)


def accounts(_: Context) -> list[str]:
    """Return an empty list: a node holds no wallet keys."""
    return []


def coinbase(context: Context) -> str:
    """Return the beneficiary of this node's blocks."""
    return hex_data(context.view.next_context().beneficiary)


def syncing(context: Context) -> bool | dict[str, Any]:
    """Return false, or `startingBlock`, `currentBlock` and `highestBlock` during sync."""
    progress = context.view.syncing()
    return False if progress is None else progress_json(progress)


def register(table: MethodTable) -> None:
    """Add this file's methods."""

    def rpc_modules(_: Context) -> dict[str, str]:
        """List the server's namespaces."""
        return dict.fromkeys(sorted({name.partition("_")[0] for name in table.methods}), "1.0")

    table.add("web3_clientVersion", Reads.NODE, returns="text", example="Raclette/v0.27.0/linux-x86_64/python3.14.8")(
        client_version
    )
    table.add(
        "web3_sha3", Reads.NODE, Parameter("data", DATA), returns="hash", example="0x" + keccak256(b"hello").hex()
    )(sha3)
    table.add("net_version", Reads.NODE, returns="text", example="1337")(net_version)
    table.add("net_listening", Reads.NODE, returns="boolean", example=True)(net_listening)
    table.add("net_peerCount", Reads.NODE, returns="quantity", example="0x3")(net_peer_count)
    table.add("eth_chainId", Reads.NODE, returns="quantity", example="0x539")(chain_id)
    table.add("eth_accounts", Reads.NODE, returns="array of addresses", example=[])(accounts)
    table.add("eth_coinbase", Reads.NODE, returns="address", example=ADDRESS.example)(coinbase)
    table.add("eth_syncing", Reads.NODE, returns="false or object", example=False)(syncing)
    table.add("rpc_modules", Reads.NODE, returns="object", example={"eth": "1.0"})(rpc_modules)
