"""Take the manual's picture of the explorer: a block that three of four nodes have signed. Needs Chromium.

Usage: python tools/explorer_picture.py FILE.png
"""

import asyncio
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transaction
from raclette.deploy.local_network import LocalNetwork, NetworkPlan
from raclette.primitives.units import ETHER, GWEI

BROWSER = "chromium --headless --no-sandbox --disable-gpu --disable-background-networking --hide-scrollbars"


async def take(picture: Path, folder: Path) -> None:
    """Start four nodes, stop one, make a payment, and save a screenshot of its block's page."""
    alice, bob = sample_key(0), sample_key(1)
    plan = NetworkPlan(folder / "network", nodes=4, accounts=2, people={"alice": alice.address, "bob": bob.address})
    async with LocalNetwork(plan) as network, asyncio.timeout(240):
        first, *_, last = network.nodes
        await network.linked(120)
        await last.suspend()
        fields = {"nonce": 0, "to": bob.address, "value": 5 * ETHER // 2, "gas": 21_000, "max_fee": GWEI}
        raw = sign_transaction(alice, chain_id=plan.chain_id, **fields)
        digest = await first.client.call("eth_sendRawTransaction", f"0x{raw.hex()}")
        while (receipt := await first.client.call("eth_getTransactionReceipt", digest)) is None:
            network.check()
            await asyncio.sleep(0.1)
        await last.resume()
        url = f"{first.rpc_url}/explorer/block/{receipt['blockHash']}"
        screen = ["--window-size=1280,660", "--force-device-scale-factor=1.5", f"--screenshot={picture}"]
        command = [*BROWSER.split(), f"--user-data-dir={folder / 'browser'}", *screen, url]
        await asyncio.to_thread(subprocess.run, command, check=True, capture_output=True)


if __name__ == "__main__":
    with TemporaryDirectory(ignore_cleanup_errors=True) as temporary:
        asyncio.run(take(Path(sys.argv[1]).resolve(), Path(temporary)))
