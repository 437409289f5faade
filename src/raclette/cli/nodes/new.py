"""Command group `raclette new`, and its command `network`."""

import os
import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Annotated, Any

import typer

from raclette.chain.genesis import address
from raclette.chain.transaction import CHAIN_ID_MAX
from raclette.cli import manual
from raclette.cli.commands import examples
from raclette.cli.keystores import new_passphrase
from raclette.cli.nodes.alloc import read_alloc
from raclette.cli.nodes.chain_options import LEDGER, Put, fork_notes, read_settings
from raclette.cli.nodes.currency_options import (
    CURRENCY_LEDGER,
    Ceiling,
    CommunityName,
    CurrencyName,
    Decimals,
    RecoveryTime,
    Symbol,
    read_founding,
)
from raclette.cli.nodes.tolerance import described_tolerance, told_tolerance
from raclette.cli.output import Json, console, errors, one_line_errors, print_json
from raclette.cli.summaries import print_notes
from raclette.deploy.compose import check_compose, containers, write_compose
from raclette.deploy.genesis_defaults import free_gas_notes, parse_restricted
from raclette.deploy.host_lists import ListedHost, has_inventory, hosts_in
from raclette.deploy.inventory import read_inventory
from raclette.deploy.network_folders import (
    PEER_PORT,
    RPC_PORT,
    CreatedNetwork,
    Machine,
    Plan,
    beneficiary_notes,
    check_new,
    create_network,
    is_loopback,
    parse_machines,
    parse_tracker,
    start_line,
)
from raclette.deploy.server.public_page import SCRIPT, page_host, write_page
from raclette.deploy.windows_limits import HAS_SERVICES, refuse_on_windows
from raclette.ledgers import DEFAULT_LEDGER
from raclette.live.addresses import host_and_port
from raclette.live.open_database import chain_identity, read_genesis
from raclette.primitives.defaults import DEFAULT_PROTOCOL
from raclette.primitives.errors import ConfigError
from raclette.primitives.tables import Reading, at_line
from raclette.primitives.units import ETHER
from raclette.protocols import find_protocol
from raclette.protocols.outage import tolerance_of
from raclette.store.paths import parse_path
from raclette.store.table_files import read_table
from raclette.system.shell import command_line, quote

# Note for protocols with terms.
CHANGING_MEMBERS = "under {} a quorum of the validators can add and remove others: `raclette docs change-validators`"


@examples(
    "raclette new network cheese --hosts 10.0.0.1,10.0.0.2,10.0.0.3,10.0.0.4",
    "raclette new network cheese --hosts inventory.toml --protocol nakamoto --set block_interval_s=15",
    "raclette new network cheese --tracker 127.0.0.1 --protocol nakamoto",
    "raclette new network cheese --hosts 10.0.0.1,10.0.0.2,10.0.0.3,10.0.0.4 --permissions send,connect",
    "raclette new network cheese --hosts 10.0.0.1,10.0.0.2,10.0.0.3,10.0.0.4 --ledger evm --free-gas",
    "raclette new network cheese --compose",
    "raclette new network shop --hosts 127.0.0.1 --page https://pay.example.org --currency Taler --recovery 7days",
)
@one_line_errors
def network(
    folder: Annotated[Path, typer.Argument(help="Folder to create; its last component is the network's name.")],
    hosts: Annotated[
        str,
        typer.Option(
            help="Comma-separated machines: ADDRESS, USER@ADDRESS for SSH, or NODE-ID@ADDRESS if the machine's owner"
            " keeps its key (`raclette node --id`). Or a file with one machine per row (text, CSV, .xlsx), or "
            "an inventory (Ansible's, or see `raclette docs testbed`). Required, except with --compose, or with "
            "--tracker and --protocol nakamoto."
        ),
    ] = "",
    protocol: Annotated[
        str,
        typer.Option(help="Consensus protocol: see `raclette protocols`. The default is recommended for deployment."),
    ] = DEFAULT_PROTOCOL,
    ledger: Annotated[
        str, typer.Option(help="Ledger: see `raclette ledger list`. --currency extends bank to community.")
    ] = DEFAULT_LEDGER,
    coins: Annotated[
        int,
        typer.Option(
            min=1,
            max=10**12,
            help="Initial coins of the account `owner`; under proof of stake, of each machine's account.",
        ),
    ] = Plan.coins,
    put: Put = None,
    chain_id: Annotated[
        int | None, typer.Option(min=1, max=CHAIN_ID_MAX, help="Chain id (default: one that no other chain has).")
    ] = None,
    tracker: Annotated[
        str,
        typer.Option(
            metavar="HOST[:PORT]",
            help="Also create a folder for a tracker at this address (default port: 7044), through which nodes find "
            "each other.",
        ),
    ] = "",
    alloc: Annotated[
        Path | None,
        typer.Option(
            help="Initial accounts, instead of the account `owner`: a state of geth, Anvil or `raclette dev`, a "
            "genesis file, a node's data folder, the output of `raclette db alloc`, or a table of addresses and "
            "balances (CSV, .xlsx). See `raclette docs coming-from-clique-goquorum-besu`."
        ),
    ] = None,
    alloc_cap: Annotated[
        int | None,
        typer.Option(min=1, metavar="COINS", help="Lower larger balances of --alloc to this; a chain holds 2^192 wei."),
    ] = None,
    free_gas: Annotated[
        bool, typer.Option("--free-gas", help="No fees and no empty blocks; senders take turns in full blocks.")
    ] = False,
    contracts: Annotated[
        bool, typer.Option("--contracts", help="With the ledger community: also run Ethereum's smart contracts.")
    ] = False,
    permissions: Annotated[
        str,
        typer.Option(
            metavar="NAMES",
            help="Restrict any of send, deploy, connect and organise, with commas: see `raclette docs permissions`.",
        ),
    ] = "",
    admin: Annotated[
        list[str] | None,
        typer.Option(
            metavar="ADDRESS",
            help="An administrator of the permissions; repeatable (default: the new wallet's first account).",
        ),
    ] = None,
    port: Annotated[
        int, typer.Option(min=1, max=65_535, help="Peer port of machines whose address has no port.")
    ] = PEER_PORT,
    rpc_port: Annotated[
        int | None,
        typer.Option(
            min=1,
            max=65_000,
            help="RPC port of each machine (default: the inventory's, else 8545). A second chain on the same "
            "machines needs another.",
        ),
    ] = None,
    compose: Annotated[
        bool,
        typer.Option(
            "--compose",
            help="Also write files for Docker Compose: for each of --hosts, or else for four nodes on this machine. "
            "See `raclette docs containers`.",
        ),
    ] = False,
    json: bool = Json,
    page: Annotated[
        str | None,
        typer.Option(
            metavar="URL", help="Let the first machine serve the wallet and election pages at this https:// address."
        ),
    ] = None,
    currency: CurrencyName = None,
    symbol: Symbol = None,
    decimals: Decimals = None,
    ceiling: Ceiling = None,
    community: CommunityName = None,
    recovery: RecoveryTime = None,
) -> None:
    """Write the genesis file of a new chain, and a folder for each machine that runs it.

    New keys are generated. The passphrase of the funded account is prompted for, or taken from $RACLETTE_PASSPHRASE.
    """
    if hosts or compose or page:
        refuse_on_windows("--hosts" if hosts else "--compose" if compose else "--page")
    if compose and not hosts:
        machines = containers(check_new(folder), port, rpc_port or RPC_PORT)
    else:
        machines = _machines(hosts, port, rpc_port) if hosts or not tracker else []
    if compose:
        check_compose(machines, bool(tracker), manual.ROOT)
    where = parse_tracker(tracker) if tracker else None
    if alloc_cap and alloc is None:
        raise ConfigError("--alloc-cap has no balances to lower; accepted: with --alloc")
    founding = read_founding(currency, symbol, decimals, ceiling, community, recovery)
    if founding is not None and ledger == DEFAULT_LEDGER:
        ledger = CURRENCY_LEDGER
    chosen = read_settings(put).with_switches(ledger, contracts=contracts, free_gas=free_gas, founding=founding)
    if founding is not None:
        founding.check(protocol, ledger)
        if coins != Plan.coins:
            raise ConfigError("--coins: a currency begins with all money in its reserve; accepted: --ceiling")
        coins, permissions = 0, f"{permissions},send"
    parameters = chosen.protocol | {LEDGER + key: value for key, value in chosen.ledger.items()}
    plan = Plan(
        machines,
        protocol,
        ledger,
        coins,
        parameters,
        chain_id,
        where,
        port,
        rpc_port or RPC_PORT,
        {},
        parse_restricted(permissions),
        [address(text, "--admin") for text in admin or ()],
        founding,
    )
    if alloc is not None:
        cap, own = alloc_cap and alloc_cap * ETHER, founding and founding.settings.currency
        plan = replace(plan, alloc=read_alloc(alloc, ledger, cap, plan.ledger_parameters, own))
    newcomer = Machine("0.0.0.0", plan.peer_port, plan.rpc_port)
    add_files = partial(
        write_compose, machines=machines, manual=manual.ROOT, is_one_machine=not hosts, newcomer=newcomer
    )
    if page and compose:
        raise ConfigError("--page and --compose exclude each other; for containers, see `raclette docs public-rpc`")
    if page:
        add_files = partial(write_page, plan=plan, host=page_host(page, plan), home=folder)
    found = create_network(folder, plan, new_passphrase, add_files if compose or page else None)
    projects = [] if not compose else [folder / name for name in found.names] if hosts else [folder]
    cautions = find_protocol(protocol).cautions(found.genesis.protocol_parameters)
    of_genesis = (*fork_notes(found.genesis), *free_gas_notes(found.genesis), *(founding.notes() if founding else ()))
    for note in (*_notes_on(protocol), *cautions, *of_genesis, *beneficiary_notes(plan)):
        errors.print(f"note: {note}", markup=False, soft_wrap=True)
    tolerance = tolerance_of(found.genesis, len(machines)) if machines else None
    if tolerance is not None and tolerance.warning:
        errors.print(f"note: {tolerance.warning}", markup=False, soft_wrap=True)
    if json:
        files = {"compose": [str(project / "compose.yaml") for project in projects]} if compose else {}
        print_json(_described(found, plan) | described_tolerance(tolerance) | files)
    else:
        if tolerance is not None:
            console.print(told_tolerance(tolerance), markup=False, soft_wrap=True)
        told = _how_to_compose(found, plan, projects) if compose else _how_to_start(found, plan)
        if page:
            told = _how_to_publish(found, plan, told)
        console.print(told, markup=False, soft_wrap=True)


def _notes_on(protocol: str) -> Iterator[str]:
    """Yield what an operator should know about the protocol before deploying it."""
    from raclette.protocols.terms import has_terms

    known = find_protocol(protocol)
    recommended = f"{DEFAULT_PROTOCOL} is recommended for deployment"
    if known.own is not None:
        yield f"{protocol} is a custom protocol; {recommended}"
    elif known.has_mining_rule:
        yield f"{protocol} is a mining rule for research; {recommended}"
    elif known.declared.research:
        yield f"{protocol} implements a research design without a published proof of this form; {recommended}"
    else:
        yield f"{protocol} follows a published, proven design; {recommended}"
    if has_terms(known):
        yield CHANGING_MEMBERS.format(protocol)


def _machines(hosts: str, port: int = PEER_PORT, rpc_port: int | None = None) -> list[Machine]:
    """Return one node per machine, ignoring an inventory's slots: two on one machine would fail together."""
    if not _is_inventory(hosts):
        return parse_machines(hosts, port, rpc_port or RPC_PORT)
    found = read_table(parse_path(hosts), _listed_hosts)
    if found.items:
        print_notes(found.summary)
        machines = parse_machines(" ".join(host.word for host in found.items), port, rpc_port or RPC_PORT)
        return [
            replace(machine, ssh=f"-p {host.ssh_port} {machine.ssh}") if host.ssh_port and machine.ssh else machine
            for machine, host in zip(machines, found.items, strict=True)
        ]
    return [
        Machine(
            host.address, host.first_port, rpc_port or host.first_port + 1, command_line(host.ssh_words), host.raclette
        )
        for host in read_inventory(parse_path(hosts)).hosts
    ]


def _listed_hosts(text: str) -> Reading[ListedHost]:
    """Return the validated hosts of a list; none for a testbed inventory. Raises TextError with the line."""
    if has_inventory(text):
        return Reading([], [], ["a testbed inventory"])
    found = hosts_in(text)
    for host, line in zip(found.items, found.lines, strict=True):
        with at_line(line):
            parse_machines(host.word)
    return found


def _is_inventory(hosts: str) -> bool:
    """Return whether `hosts` names a file. A list of machines may be too long for a file name."""
    if re.search(r"[@,;\s]", hosts):
        return os.path.isfile(hosts)
    return hosts.endswith(".toml") or os.path.isfile(hosts)


def _described(found: CreatedNetwork, plan: Plan) -> dict[str, Any]:
    """Return the JSON output."""
    nodes = [
        {
            "name": name,
            "address": host_and_port(machine.host, machine.port),
            "folder": str(found.folder / name),
            "start": start_line(found, name, machine.ssh) if machine.ssh else None,
        }
        for name, machine in zip(found.names, plan.machines, strict=True)
    ]
    tracker = plan.tracker and {
        "address": host_and_port(plan.tracker.host, plan.tracker.port),
        "folder": str(found.folder / found.tracker),
        "start": start_line(found, found.tracker, plan.tracker.ssh) if HAS_SERVICES else None,
    }
    return {
        "folder": str(found.folder),
        "genesis": str(found.folder / "genesis.json"),
        "chain_id": found.genesis.chain_id,
        "fingerprint": _fingerprint(found),
        "wallet": str(found.folder / "wallet"),
        "nodes": nodes,
        "newcomer": str(found.folder / found.newcomer),
        "tracker": tracker,
    }


def _how_to_start(found: CreatedNetwork, plan: Plan) -> str:
    """Return the instructions for starting the network."""
    tracker = ", a folder for the tracker" if plan.tracker else ""
    folders = (", a folder for each machine" if plan.machines else "") + tracker
    content = "the first account" if plan.founding else "the money"
    wallet = f", and a wallet with {content}" if (found.folder / "wallet").exists() else ""
    lines = [f"{found.folder} has the chain's genesis{folders}{wallet}."]
    if plan.tracker is not None:
        lines += _how_to_track(found, plan.tracker)
    if plan.machines:
        lines += _how_to_start_nodes(found, plan.machines)
    else:
        lines.append("Then let peers join, one by one. On each machine:")
    entrance = plan.tracker or plan.machines[0]
    lines += ["", f"  raclette join {_address(entrance)} --fingerprint {_fingerprint(found)}", ""]
    if plan.machines:
        lines.append(f"Or copy {found.folder / found.newcomer} to it.")
    return "\n".join([*lines, "More: raclette docs create-a-network"])


def _how_to_publish(found: CreatedNetwork, plan: Plan, starting: str) -> str:
    """Return the instructions for --page. A sole node on this machine needs no others for `starting`."""
    first = plan.machines[0]
    script = Path(found.folder if is_loopback(first.host) else "", found.names[0], SCRIPT)
    lines = [] if is_loopback(first.host) and len(plan.machines) == 1 and not plan.tracker else [starting, ""]
    lines += [f"On {first.host}, this starts the node and adds its pages to Caddy, with sudo:", ""]
    guide = "own-currency" if plan.founding else "secret-elections"
    return "\n".join([*lines, f"  sh {quote(str(script))}", "", f"More: raclette docs {guide}"])


def _how_to_compose(found: CreatedNetwork, plan: Plan, projects: Sequence[Path]) -> str:
    """Return the instructions for starting the Compose projects in these folders."""
    up = "docker compose up --build --detach"
    if projects == [found.folder]:
        lines = [
            f"{found.folder} has the chain's genesis and a container for each node. Start them:",
            "",
            f"  cd {quote(str(found.folder))} && {up} --wait",
        ]
    else:
        lines = ["Copy each folder to its machine:", ""]
        lines += [f"  {project} to {machine.host}" for project, machine in zip(projects, plan.machines, strict=True)]
        lines += ["", "There, in the folder:", "", f"  {up}"]
    rpc = f"The first node's RPC is then at http://127.0.0.1:{plan.machines[0].rpc_port} on its machine."
    return "\n".join([*lines, "", rpc, "More: raclette docs containers"])


def _how_to_track(found: CreatedNetwork, tracker: Machine) -> list[str]:
    """Return the instructions for starting the tracker."""
    folder = found.folder / found.tracker
    here = command_line(["raclette", "node", "tracker", "--config", str(folder / "tracker.toml")])
    return [
        "Start the tracker first:",
        "",
        f"  {here if is_loopback(tracker.host) or not HAS_SERVICES else start_line(found, found.tracker, tracker.ssh)}",
        "",
    ]


def _how_to_start_nodes(found: CreatedNetwork, machines: Sequence[Machine]) -> list[str]:
    named = list(zip(found.names, machines, strict=True))
    return [
        "This copies the folders by SSH, and starts the nodes, now and whenever their machines start:",
        "",
        *(f"  {start_line(found, name, machine.ssh)}" for name, machine in named if machine.ssh),
        *(f"  {name}: send it to the owner of {machine.host}" for name, machine in named if not machine.ssh),
        "",
        "Without SSH or systemd: copy a folder, and in it: raclette node --config node.toml",
        "To add a machine later, type there:",
    ]


def _address(machine: Machine) -> str:
    """Format the address for `raclette join`."""
    return machine.host if machine.port == PEER_PORT else host_and_port(machine.host, machine.port)


def _fingerprint(found: CreatedNetwork) -> str:
    """Return the hash of block 0."""
    return f"0x{chain_identity(read_genesis(found.folder / 'genesis.json')).genesis_hash.hex()}"
