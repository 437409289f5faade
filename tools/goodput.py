"""Goodput against offered load: four real validators, each behind a shaped uplink (Linux, with `ip` and `tc`).

The command restarts itself in a user namespace, so it needs no root and never changes the machine's network. Clients
reach a validator on its own loopback, and so take nothing from the uplinks. A client offers its share of the load
every 20 ms, and offers a refused payment again in place of a new one.

Goodput is the payments a second that the slowest validator has executed, after a warm-up. The links' limit counts only
three copies of each payment and of its short id, without any header or vote.
"""

import argparse
import asyncio
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path
from statistics import median

from raclette.chain.mempool import SHORT_ID_BYTES
from raclette.chain.transaction import sign_transfer
from raclette.cli.tables import print_table
from raclette.primitives.keys import AccountKey, checksum_address
from raclette.wallet.client import RpcClient, wait_until_ready
from raclette.wallet.rpc_retries import SEND_MANY

VALIDATORS, PAYERS_EACH, CHAIN_ID = 4, 8, 4242
WARM_UP_S, TICK_S, START_S = 4, 0.02, 60
PAYERS = [AccountKey((number + 1).to_bytes(32)) for number in range(VALIDATORS * PAYERS_EACH)]
_INSIDE = "RACLETTE_GOODPUT_NAMESPACE"
_ENVIRONMENT = os.environ | {"PATH": os.environ["PATH"] + ":/usr/sbin:/sbin", "RACLETTE_PASSPHRASE": "of a benchmark"}


def run(line: str) -> None:
    subprocess.run(line.split(), check=True, env=_ENVIRONMENT, timeout=START_S)


@contextmanager
def uplinks(kbit: int) -> Iterator[None]:
    """Link the namespaces `v0` to `v3` by a bridge, and limit what each sends."""
    with ExitStack() as stack:
        run("ip link add switch up type bridge")
        stack.callback(run, "ip link delete switch")
        for index in range(VALIDATORS):
            run(f"ip netns add v{index}")
            stack.callback(run, f"ip netns delete v{index}")
            run(f"ip link add port{index} up master switch type veth peer name uplink netns v{index}")
            stack.callback(run, f"ip link delete port{index}")
            run(f"ip -n v{index} address add 10.0.0.{index + 1}/24 dev uplink")
            run(f"ip -n v{index} link set uplink gso_max_segs 1 up")  # so that the shaper counts each packet's headers
            run(f"ip -n v{index} link set lo up")
            run(f"tc -n v{index} qdisc add dev uplink root tbf rate {kbit}kbit burst {max(4_000, kbit)} latency 200ms")
        yield


@contextmanager
def validators(raclette: str, protocol: str) -> Iterator[None]:
    """Run a new network of this installation in the namespaces."""
    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        balances = Path(folder, "balances.csv")
        balances.write_text(
            "address,balance\n" + "".join(f"{checksum_address(key.address)},1000 ether\n" for key in PAYERS)
        )
        hosts = ",".join(f"10.0.0.{index + 1}" for index in range(VALIDATORS))
        options = "--hosts", hosts, "--protocol", protocol, "--chain-id", str(CHAIN_ID), "--alloc", str(balances)
        command = [raclette, "new", "network", "net", *options]
        made = subprocess.run(command, cwd=folder, env=_ENVIRONMENT, capture_output=True, text=True, timeout=START_S)
        if made.returncode:
            sys.exit(made.stderr)
        for index in range(VALIDATORS):
            command = ["ip", "netns", "exec", f"v{index}", raclette, "node", "--config", "node.toml"]
            home = Path(folder, "net", f"net-{index + 1}")
            log = stack.enter_context((home / "log").open("w"))
            node = stack.enter_context(subprocess.Popen(command, cwd=home, env=_ENVIRONMENT, stdout=log, stderr=log))
            stack.callback(node.kill)
        yield


def payments(index: int, count: int) -> list[str]:
    """Return the payments of this validator's clients, in the order of their nonces."""
    payers = PAYERS[index::VALIDATORS]
    fields = {"chain_id": CHAIN_ID, "to": bytes([7]) * 20, "value": 1, "fee": 10**9}
    signed = (sign_transfer(payers[n % PAYERS_EACH], nonce=n // PAYERS_EACH, **fields) for n in range(count))
    return ["0x" + raw.hex() for raw in signed]


async def count_executed(client: RpcClient) -> int:
    accounts = [(checksum_address(key.address), "latest") for key in PAYERS]
    return sum(int(nonce, 16) for nonce in await client.call_each("eth_getTransactionCount", accounts))


async def offer(waiting: list[str], rate: float, seconds: int) -> float:
    """Offer payments to this namespace's validator, and return how many a second it has executed of all clients'."""
    async with RpcClient("127.0.0.1") as client, asyncio.timeout(START_S + 2 * seconds):
        await wait_until_ready(client, seconds=START_S)
        while int(await client.call("net_peerCount"), 16) < VALIDATORS - 1:
            await asyncio.sleep(TICK_S)
        began, offered, warm = time.monotonic(), 0, None
        while (elapsed := time.monotonic() - began) < seconds:
            if warm is None and elapsed >= WARM_UP_S:
                warm = await count_executed(client), time.monotonic()
            batch = waiting[: int(elapsed * rate) - offered]
            offered += len(batch)
            answers = await client.call(SEND_MANY, batch) if batch else []
            waiting[: len(batch)] = [
                raw for raw, answer in zip(batch, answers, strict=True) if isinstance(answer, dict)
            ]
            await asyncio.sleep(TICK_S)
        assert warm is not None
        return (await count_executed(client) - warm[0]) / (time.monotonic() - warm[1])


def goodput(raclette: str, rate: int, options: argparse.Namespace) -> float:
    loads = [payments(index, rate * options.seconds // VALIDATORS + 1) for index in range(VALIDATORS)]

    def client(index: int) -> float:
        with Path(f"/run/netns/v{index}").open() as namespace:
            os.setns(namespace, os.CLONE_NEWNET)  # for this thread alone
        return asyncio.run(offer(loads[index], rate / VALIDATORS, options.seconds))

    with uplinks(options.kbit), validators(raclette, options.protocol), ThreadPoolExecutor(VALIDATORS) as threads:
        return min(threads.map(client, range(VALIDATORS)))


def main(arguments: Sequence[str]) -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("rates", nargs="*", type=int, default=[400, 800, 1_100, 1_500, 3_000], help="payments a second")
    parser.add_argument("--beside", metavar="RACLETTE", help="the command of another installation, to run in turn")
    parser.add_argument("--protocol", default="pbft")
    parser.add_argument("--kbit", type=int, default=1_000, help="each uplink's kbit/s")
    parser.add_argument("--seconds", type=int, default=20, help=f"of each run, with {WARM_UP_S} to warm up")
    parser.add_argument("--runs", type=int, default=3, help="of which the median counts")
    parser.add_argument("--json", action="store_true")
    options = parser.parse_args(arguments)
    if options.seconds <= WARM_UP_S or min(options.runs, options.kbit, *options.rates) < 1:
        parser.error(f"--seconds must exceed {WARM_UP_S}, and all other numbers 0")
    commands = {"goodput": str(Path(sys.executable).with_name("raclette"))}
    if options.beside:
        commands["beside"] = os.path.abspath(shutil.which(options.beside) or parser.error("--beside: no such command"))
    if _INSIDE not in os.environ:
        os.execvpe("unshare", ["unshare", "-Urnm", sys.executable, __file__, *arguments], os.environ | {_INSIDE: "1"})
    run("mount -t tmpfs none /run")  # where `ip netns` keeps its names
    cost = (VALIDATORS - 1) * (len(payments(0, 1)[0]) // 2 - 1 + SHORT_ID_BYTES)
    limit, rows = VALIDATORS * options.kbit * 1_000 // 8 // cost, []
    for rate in options.rates:
        runs = []
        for _ in range(options.runs):
            runs.append({name: round(goodput(command, rate, options)) for name, command in commands.items()})
            print(f"offered {rate}: {runs[-1]}", file=sys.stderr, flush=True)
        rows.append({"offered": rate, "limit": limit} | {name: median(one[name] for one in runs) for name in commands})
    if options.json:
        print(json.dumps(rows))
    else:
        print_table("Payments a second", tuple(rows[0]), [tuple(row.values()) for row in rows])


if __name__ == "__main__":
    main(sys.argv[1:])
