"""Command `raclette demo`: an end-to-end run on local processes, then the same run in the simulator.

1. Four validators find each other through a tracker, a server that lists peers.
2. They process a load signed by *sample accounts*, which genesis funds and whose keys are known (`sample_key`). With
   contracts, the load uses two tokens and an exchange. Meanwhile one node is killed and restarted, and a fifth joins.
3. If the ledger has encrypted messages ("letters"), as `bank` does, five new users send some to each other.
4. `report` compares the nodes, and `_failed_checks` gives the verdict on its result.

The `Timeline` is the progress display: `print_event` adds a line, and `set_status` replaces the current status.
"""

import asyncio
import secrets
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Annotated, Any

import typer

from raclette.chain.genesis import sample_key
from raclette.cli.commands import examples
from raclette.cli.laboratory.load import ClosedLoop, percentiles
from raclette.cli.names import names_at
from raclette.cli.nodes.timeline import Timeline
from raclette.cli.output import VERDICT_FAILED, Json, console, errors, one_line_errors, print_json
from raclette.cli.tables import print_table
from raclette.deploy.local_network import LocalNetwork, LocalNode, NetworkPlan, ProcessFailed
from raclette.ledgers import ledger_of, traits, traits_of, unknown_ledger
from raclette.ledgers.samples import Demand, sample_parameters, sample_transactions, sample_turns_of
from raclette.primitives.amounts import format_amount
from raclette.primitives.defaults import DEFAULT_PROTOCOL
from raclette.primitives.errors import ConfigError, RacletteError
from raclette.primitives.keys import AccountKey, checksum_address
from raclette.primitives.keystore import SCRYPT_WORK_FAST
from raclette.primitives.units import ETHER, SECOND
from raclette.protocols import find_protocol
from raclette.protocols.committee import BFT_MIN
from raclette.system.files import delete_folder
from raclette.wallet import operations
from raclette.wallet.folder import Wallet
from raclette.wallet.pending_transactions import INCLUSION_TIMEOUT_S, included
from raclette.wallet.rpc_errors import Unreachable

TRANSFERS = 300
# Bounds on the funded sample accounts in genesis, which every node reads at each start.
ACCOUNTS_MIN, ACCOUNTS_MAX = 100, 1_000
# Users with their own keys, whom the last sample accounts fund, and the number of encrypted messages that they send.
WRITERS = ("alice", "bob", "carol", "dave", "erin")
MESSAGES = 10  # must be a multiple of len(WRITERS), since `send_messages` sends whole rounds
WALLET_MONEY = 10 * ETHER  # what each writer gets
PASSPHRASE = "raclette"  # of the keystores in the folder of --keep
# Transactions in flight: a fifth of all, so that the kill comes under load, and at most this many.
OUTSTANDING_MAX = 200
# The longest wait for all five nodes to have the same block.
AGREE_TIMEOUT_S = 30.0
# The node that is killed.
VICTIM_INDEX = 2
# When each event happens, in tenths of the transactions committed.
KILL_AT_TENTHS, JOIN_AT_TENTHS, RESTART_AT_TENTHS = 3, 5, 6


@examples(
    "raclette demo",
    "raclette demo --protocol nakamoto",
    "raclette demo --ledger evm",
    "raclette demo --protocol senate --ledger coins",
    "raclette demo --json",
)
@one_line_errors
def demo(
    protocol: Annotated[str, typer.Option(help="Consensus protocol: see `raclette protocols`.")] = DEFAULT_PROTOCOL,
    ledger: Annotated[str, typer.Option(help="Ledger: see `raclette ledger list`. It decides what is sent.")] = "bank",
    transfers: Annotated[
        int, typer.Option(min=100, max=10_000_000, help="Transactions to send, on the processes and in the simulator.")
    ] = TRANSFERS,
    keep: Annotated[Path | None, typer.Option(help="Keep the nodes' folders here (configs, logs, databases).")] = None,
    json: bool = Json,
) -> None:
    """Run five real nodes through a crash, a restart and a late join; then repeat it in the simulator."""
    if problem := unknown_ledger(ledger):
        raise ConfigError(f"--ledger: {problem}")
    # BFT_MIN is 4, the number of validators that the demo starts.
    if (fewest := find_protocol(protocol).fewest_nodes) > BFT_MIN:
        raise ConfigError(
            f"--protocol: the demo kills one of four validators, and {protocol} needs {fewest} to tolerate that; "
            f"run `raclette up --protocol {protocol} --nodes {fewest}` instead"
        )
    with kept_if_it_fails(keep) as folder:
        with Timeline(quiet=json) as timeline:
            wallet = None if keep is None else Wallet(keep / "wallet")
            live = asyncio.run(run_live(folder, protocol, ledger, transfers, wallet, timeline))
            simulated = run_simulated(protocol, ledger, transfers, timeline)
        result = live | {"simulated": simulated, "agreed": live["agreed"] and simulated["agreed"]}
        if json:
            print_json(result)
        else:
            show(result)
        if _failed_checks(result):
            raise typer.Exit(VERDICT_FAILED)


@contextmanager
def kept_if_it_fails(keep: Path | None) -> Iterator[Path]:
    """Yield `keep`, or a temporary folder that is kept for its logs only if the run fails."""
    if keep is not None:
        yield keep
        return
    folder = Path(tempfile.mkdtemp(prefix="raclette-demo-"))
    try:
        yield folder
    except ConfigError, KeyboardInterrupt:  # a wrong option or Ctrl-C needs no logs
        delete_folder(folder)
        raise
    except BaseException:
        errors.print(f"logs, configurations and databases of all nodes are in {folder}", markup=False, soft_wrap=True)
        raise
    delete_folder(folder)


def account_count(transfers: int) -> int:
    """Return the number of sample accounts: one for five transactions, within the bounds."""
    return max(ACCOUNTS_MIN, min(ACCOUNTS_MAX, transfers // 5))


def sender_count(plan: NetworkPlan) -> int:
    """Return how many sample accounts sign the load; each of the remaining ones funds one writer."""
    return plan.accounts - len(WRITERS)


async def run_live(
    folder: Path, protocol: str, ledger: str, transfers: int, wallet: Wallet | None, timeline: Timeline
) -> dict[str, Any]:
    """Run the demo on real processes, saving the users' keys in `wallet`. Raises LoadFailed, ProcessFailed."""
    plan = NetworkPlan(folder, nodes=4, late=1, protocol=protocol, ledger=ledger, accounts=account_count(transfers))
    plan = replace(plan, ledger_parameters=sample_parameters(ledger, sender_count(plan), transfers))
    network = LocalNetwork(plan)
    timeline.print_event(f"starting a tracker and {plan.nodes} {protocol} nodes, each in its own process")
    timeline.set_status("waiting for the nodes to start")
    async with network:
        timeline.set_status("waiting for the nodes to connect")
        if not await network.linked():
            raise ProcessFailed("the nodes did not find each other in time; see their logs (--keep)")
        timeline.print_event("all nodes connected over TLS 1.3; JSON-RPC of node-0: " + network.nodes[0].rpc_url)
        try:
            return await run_steps(network, transfers, wallet, timeline)
        except Unreachable:
            network.check()  # raises a more informative error if a node has exited
            raise
        finally:
            timeline.set_status("stopping the nodes")


def _has_messages(ledger: str) -> bool:
    return traits.MESSAGES in traits_of(ledger).capabilities


async def run_steps(network: LocalNetwork, transfers: int, wallet: Wallet | None, timeline: Timeline) -> dict[str, Any]:
    """Run the load, faults and messages, then report the final state of all nodes."""
    loop, latecomer = await run_load(network, transfers, timeline)
    members = [*network.nodes, latecomer]
    keys = await make_accounts(network, wallet, timeline) if _has_messages(network.plan.ledger) else []
    last_message_height = await send_messages(network, keys, timeline) if keys else 0
    height = await await_agreement(members, last_message_height, timeline)
    timeline.set_status("comparing the nodes' states")
    rows = [await node_row(node, height, network.plan.ledger) for node in members]
    messages_read = await read_messages(latecomer, keys, sender_count(network.plan)) if keys else 0
    if keys:
        timeline.print_event(
            f"{messages_read} of {MESSAGES} encrypted messages read from the late joiner's copy of the chain"
        )
    return report(loop, rows, messages_read, network)


async def run_load(network: LocalNetwork, transfers: int, timeline: Timeline) -> tuple[ClosedLoop, LocalNode]:
    """Send the transactions, a fixed number in flight, during the faults. Return the generator and the late node."""
    nodes = network.nodes  # the four validators
    latecomer = network.members[-1]  # `members` also has the plan's `late` node, which has not started yet
    ledger, senders = network.plan.ledger, sender_count(network.plan)
    timeline.set_status(f"signing {transfers:,} transactions")
    transactions = sample_transactions(network.genesis, Demand(count=transfers, seed=1, accounts=senders))
    sender_indexes = sample_turns_of(ledger, transfers, senders)  # for each transaction, the account that signed it
    outstanding = min(OUTSTANDING_MAX, transfers // 5)
    loop = ClosedLoop([node.client for node in nodes], transactions, sender_indexes, outstanding)
    milestones = {tenths: asyncio.Event() for tenths in (KILL_AT_TENTHS, JOIN_AT_TENTHS, RESTART_AT_TENTHS)}

    def progress(committed: int) -> None:
        for tenths, event in milestones.items():
            if committed * 10 >= transfers * tenths:
                event.set()

    loop.on_progress = progress
    timeline.print_event(f"sending {transfers:,} signed {ledger} transactions to all nodes, {outstanding} at a time")

    def status() -> str:
        # Once all are committed, only `inject_faults` can still be at work.
        waits = "; a node is starting" if len(loop.committed) == transfers else ""
        return f"{len(loop.committed):,} of {transfers:,} transactions committed{waits}"

    timeline.set_status(status)
    load_task = asyncio.create_task(loop.run(nodes[0].client))  # commits are observed at node 0, which stays up
    faults_task = asyncio.create_task(inject_faults(loop, nodes[VICTIM_INDEX], latecomer, milestones, timeline))
    try:
        await asyncio.gather(load_task, faults_task)
    finally:
        load_task.cancel()
        faults_task.cancel()
    timeline.print_event(f"{len(loop.committed):,} transactions committed")
    return loop, latecomer


async def inject_faults(
    loop: ClosedLoop, victim: LocalNode, latecomer: LocalNode, milestones: dict[int, asyncio.Event], timeline: Timeline
) -> None:
    """Kill one node, start the late joiner, then restart the killed node."""
    await milestones[KILL_AT_TENTHS].wait()
    # Stop sending to the victim, and wait until nothing that was sent to it is in flight.
    loop.retire(VICTIM_INDEX)
    await loop.settled(VICTIM_INDEX)
    await victim.kill()
    timeline.print_event(f"killed {victim.name} with SIGKILL; the others continue")
    await milestones[JOIN_AT_TENTHS].wait()
    await latecomer.start()
    timeline.print_event(f"{latecomer.name} joins late: it fetches and verifies the history")
    await milestones[RESTART_AT_TENTHS].wait()
    await victim.start()
    timeline.print_event(f"restarted {victim.name} from its own database")


async def make_accounts(network: LocalNetwork, wallet: Wallet | None, timeline: Timeline) -> list[AccountKey]:
    """Create the users' keys, fund them from sample accounts, and register their names and public keys."""
    timeline.set_status(f"funding and registering {len(WRITERS)} new accounts")
    keys = [AccountKey.from_entropy(secrets.token_bytes(64)) for _ in WRITERS]

    async def fund_and_register(index: int) -> None:
        name, key = WRITERS[index], keys[index]
        if wallet is not None:
            wallet.keep(name, key, PASSPHRASE, work=SCRYPT_WORK_FAST)
        client = network.nodes[index % len(network.nodes)].client
        recipient = operations.Recipient(key.address, key.public_key, name)
        sent = await operations.send(client, sample_key(sender_count(network.plan) + index), recipient, WALLET_MONEY)
        await included(client, sent["hash"], INCLUSION_TIMEOUT_S)
        registered = await operations.register(client, key, name)
        await included(client, registered["hash"], INCLUSION_TIMEOUT_S)

    await asyncio.gather(*(fund_and_register(index) for index in range(len(WRITERS))))
    timeline.print_event(f"{len(WRITERS)} new accounts funded and registered by name: {', '.join(WRITERS)}")
    return keys


async def send_messages(network: LocalNetwork, keys: list[AccountKey], timeline: Timeline) -> int:
    """Send payments with encrypted messages through different nodes. Returns the height that has them all."""
    timeline.set_status(f"sending {MESSAGES} payments with encrypted messages")
    empty_wallet = Wallet(network.plan.folder / "empty")  # so that names come from the chain

    async def write(index: int) -> int:
        client = network.nodes[index % len(network.nodes)].client
        to = await names_at(client, empty_wallet).resolve(WRITERS[(index + 1) % len(WRITERS)])
        text = f"message {index}: the cheese is melting"
        sent = await operations.send(client, keys[index % len(keys)], to, ETHER, text)
        receipt = await included(client, sent["hash"], INCLUSION_TIMEOUT_S)
        return int(receipt["blockNumber"], 16)

    heights = []
    # In each round, every user sends one message to the next user.
    for first in range(0, MESSAGES, len(WRITERS)):
        heights += await asyncio.gather(*(write(index) for index in range(first, first + len(WRITERS))))
    timeline.print_event(f"{MESSAGES} payments by name committed, each with an encrypted message")
    return max(heights)


async def read_messages(node: LocalNode, keys: list[AccountKey], funder_index: int) -> int:
    """Count the messages that their receivers can read. Raises RacletteError if another account can."""
    messages_read = 0
    for key in keys:
        mine = [letter for letter in await operations.letters(node.client, key) if letter.receiver == address_of(key)]
        messages_read += sum(letter.text.startswith("message ") for letter in mine)
    # Try two outsiders: a sender of the load, and the sample account that funded the first writer.
    for third_party in (sample_key(0), sample_key(funder_index)):
        if await operations.letters(node.client, third_party):
            raise RacletteError("a third party could read an encrypted message")
    return messages_read


def address_of(key: AccountKey) -> str:
    """Return the checksummed address."""
    return checksum_address(key.address)


async def await_agreement(nodes: list[LocalNode], min_height: int, timeline: Timeline) -> int:
    """Wait until all nodes have the same block at their lowest head, at `min_height` or above; return the height.

    Heads may keep differing where blocks are never final. A timeout does not raise, but returns the lowest head's
    height all the same: `report` judges the blocks there.
    """
    timeline.set_status("waiting until all five nodes have the same block")
    deadline = time.perf_counter() + AGREE_TIMEOUT_S
    while True:
        heights = [int(await node.client.call("eth_blockNumber"), 16) for node in nodes]
        lowest = min(heights)
        blocks = {(await block_at(node, lowest))["hash"] for node in nodes}
        if len(blocks) == 1 and lowest >= min_height:
            timeline.print_event(f"all five nodes have the same block at height {lowest}")
            return lowest
        if time.perf_counter() > deadline:
            timeline.print_event("the nodes do not agree", "red")
            return lowest
        await asyncio.sleep(0.1)


async def block_at(node: LocalNode, number: int) -> dict[str, Any]:
    """Return the block, or empty fields if a reorganisation has just made the node's chain shorter than that."""
    found = await node.client.call("eth_getBlockByNumber", hex(number), False)
    return found or {"hash": "", "stateRoot": ""}


async def node_row(node: LocalNode, height: int, ledger: str) -> dict[str, Any]:
    """Return a table row: the block at the common height, and the supply at the node's own head."""
    block = await block_at(node, height)
    supply = await node.client.call("raclette_supply")
    # One entry for each token: its declared "supply", and the sum of its balances, "held".
    tokens = await node.client.call("raclette_query", "market", []) if traits_of(ledger).contracts else []
    return {
        "name": node.name,
        "tokens": tokens,
        "height": height,
        "head": block["hash"],
        "state_root": block["stateRoot"],
        "supply": int(supply["supply"]),
        "issued": int(supply["issued"]),
        "supply_height": supply["number"],
        "peers": int(await node.client.call("net_peerCount"), 16),
    }


def report(loop: ClosedLoop, rows: list[dict[str, Any]], messages_read: int, network: LocalNetwork) -> dict[str, Any]:
    """Return the verdict and figures of the live run."""
    plan, ledger = network.plan, ledger_of(network.genesis)
    messages_sent = MESSAGES if _has_messages(plan.ledger) else 0
    # `committed` has (commit time, latency) in seconds. The duration runs from the first submission to the last commit.
    commit_times = [when for when, _ in loop.committed]
    submit_times = [when - latency for when, latency in loop.committed]
    duration_s = max(commit_times) - min(submit_times) if commit_times else 0.0
    p50, p99 = percentiles([latency for _, latency in loop.committed])
    genesis_supply = ledger.supply(ledger.genesis(network.genesis.alloc).items())
    agreed = len({(row["head"], row["state_root"]) for row in rows}) == 1
    return {
        "protocol": plan.protocol,
        "ledger": plan.ledger,
        "agreed": agreed,
        "nodes": len(rows),
        "height": rows[0]["height"],
        # Each writer also needed one payment to fund it and one registration.
        "transactions": len(loop.committed) + (messages_sent + 2 * len(WRITERS) if messages_sent else 0),
        "state_root": rows[0]["state_root"],
        # `issued` is the net change of the supply through block rewards and burnt fees.
        "supply_conserved": all(row["supply"] == genesis_supply + row["issued"] for row in rows),
        "tokens_conserved": all(
            row["tokens"] == rows[0]["tokens"] and all(token["supply"] == token["held"] for token in row["tokens"])
            for row in rows
        ),
        "committed_per_s": len(loop.committed) / duration_s if duration_s else 0.0,
        "p50_ms": p50,
        "p99_ms": p99,
        "letters": messages_sent,
        "letters_read": messages_read,
        # Amounts in wei are too large for the numbers of many JSON readers.
        "table": [row | {"supply": str(row["supply"]), "issued": str(row["issued"])} for row in rows],
    }


def run_simulated(protocol: str, ledger: str, transfers: int, timeline: Timeline) -> dict[str, Any]:
    """Simulate the same scenario: five nodes, a crash with a restart, and a late start."""
    from raclette.sim.demo import demo_config
    from raclette.sim.simulate import Simulation

    timeline.print_event("repeating the run in the simulator: the same node code, on a worldwide network")
    timeline.set_status(f"signing {transfers:,} transactions")
    simulation = Simulation(demo_config(protocol, ledger, transfers=transfers, accounts=account_count(transfers)))
    clock, clients = simulation.world.kernel, simulation.clients
    timeline.set_status(
        lambda: f"{clients.executed:,} of {transfers:,} committed in {clock.now / SECOND:.1f} virtual s"
    )
    return simulation.run().to_json()


def show(result: dict[str, Any]) -> None:
    """Print the table and the verdict."""
    console.print()
    rows = (
        (
            row["name"],
            row["height"],
            row["head"][:14] + "…",
            row["state_root"][:14] + "…",
            format_amount(int(row["supply"]) - int(row["issued"])),  # the genesis supply, if money is conserved
            row["peers"],
        )
        for row in result["table"]
    )
    print_table("", ("node", "height", "block", "state root", "coins", "peers"), rows)
    if any(int(row["issued"]) for row in result["table"]):
        console.print("coins      the supply before block rewards and burnt fees")
    simulated = result["simulated"]
    console.print(
        f"live       {result['transactions']:,} transactions, {result['committed_per_s']:,.0f} a second, "
        f"latency p50 {result['p50_ms']:.0f} ms, p99 {result['p99_ms']:.0f} ms"
    )
    console.print(
        f"simulated  {simulated['transactions']:,} transactions to height {simulated['height']} in "
        f"{simulated['virtual_ms'] / 1000:.1f} virtual s, digest {simulated['digest'][:12]}…"
    )
    for token in result["table"][0]["tokens"]:
        console.print(f"token      {token['token']}: {format_amount(int(token['held']))}, the same balances everywhere")
    if faults := _failed_checks(result):
        console.print(f"[red]FAILED: {', and '.join(faults)}[/red]")
    else:
        what = "no money and no token" if traits.CONTRACTS in traits_of(result["ledger"]).capabilities else "no money"
        console.print(f"[green]agreed: one ledger everywhere, and {what} appeared or vanished[/green]")


def _failed_checks(result: dict[str, Any]) -> list[str]:
    """Return a complaint for each failed check; an empty list means that the demo has passed."""
    passed_by_failure_text = {
        "the nodes differ": result["agreed"],
        "money appeared or vanished": result["supply_conserved"],
        "tokens appeared or vanished": result["tokens_conserved"],
        "encrypted messages cannot be read": result["letters_read"] == result["letters"],
    }
    return [fault for fault, holds in passed_by_failure_text.items() if not holds]
