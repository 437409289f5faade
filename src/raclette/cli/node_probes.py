"""Short requests that find out whether a URL belongs to a local test network of `raclette up`, or to another chain.

`sample_network` uses them to choose a command's default node. A chain's *fingerprint* is the hash of its block 0.
"""

import asyncio
from contextlib import suppress

from raclette.deploy.running_networks import RunningNetwork
from raclette.primitives.errors import RacletteError
from raclette.wallet.chain_facts import fingerprint_of
from raclette.wallet.client import RpcClient
from raclette.wallet.pins import Pins
from raclette.wallet.rpc_errors import MALFORMED

# Seconds after which an address counts as silent.
PROBE_S = 2.0
# Any program may listen at a port, and answer anything.
_PROBE_ERRORS = (RacletteError, OSError, *MALFORMED)


async def answering_node(network: RunningNetwork) -> str | None:
    """Return the first of the network's addresses that answers with its chain."""
    for url in network.urls:
        with suppress(*_PROBE_ERRORS):
            async with RpcClient(url) as client, asyncio.timeout(PROBE_S):
                if _expected_fingerprint(network) in (None, await fingerprint_of(client)):
                    return url
    return None


async def has_other_network(url: str, network: RunningNetwork) -> bool:
    """Return whether a Raclette node of another chain answers at an address."""
    with suppress(*_PROBE_ERRORS):
        async with RpcClient(url) as client, asyncio.timeout(PROBE_S):
            is_raclette = "Raclette/" in await client.call("web3_clientVersion")
            return is_raclette and await fingerprint_of(client) != _expected_fingerprint(network)
    return False


def _expected_fingerprint(network: RunningNetwork) -> bytes | None:
    """Return the fingerprint that the network's sample wallet has stored for its first node, if any."""
    return Pins(network.wallet).chain_at(network.urls[0])
