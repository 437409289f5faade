"""The local network of `raclette up`, which persists in a folder and resumes from it.

A second `raclette up` must continue the same chain, at the addresses that wallets and other nodes already know.
`as_kept` fills the user's `NetworkPlan` from what an earlier run has stored (*kept*). `PersistentNetwork` then refuses
contradicting options, reports lost files, and gives each process its previous port if that is free. The folder has:

- `genesis.json`, and `faucet.key` if there is a faucet.
- `tracker/`, for the server that tells the nodes each other's addresses.
- `node-N/`, with `node.toml`, `node.key` and the database `db/`, which is recognised by its file `CURRENT`.
  Node 0 can also serve a browser wallet, the *wallet page*.

Validators may have changed since genesis. A *term* is the period of one validator set, and a *reset* is a file, in a
node's subfolder `resets.FOLDER`, with which operators begin a term without a vote.
"""

import asyncio
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import replace
from itertools import chain
from pathlib import Path
from typing import Any

from raclette.chain.genesis import Genesis, even_alloc
from raclette.chain.limits import HISTORY_ALL
from raclette.chain.presets import SAMPLE_BALANCE
from raclette.deploy.founding import check_same_currency
from raclette.deploy.genesis_defaults import with_common_contracts, with_idle_blocks
from raclette.deploy.links import LOOPBACK
from raclette.deploy.local_network import LocalNetwork, LocalNode, NetworkPlan
from raclette.deploy.moved_ports import MovedPort, port_warnings
from raclette.deploy.network_folders import PEER_PORT, TRACKER_PORT
from raclette.deploy.ports import avoid_ports, can_listen, free_port, hold_port
from raclette.ledgers.bank.bank import FREE_GAS
from raclette.ledgers.permissions import ADMIN, ISSUE, ORGANISE, PERMISSIONS
from raclette.ledgers.traits import CONTRACTS, TREASURY
from raclette.live.addresses import parse_host_port
from raclette.live.keyfile import load_key
from raclette.live.process import read_genesis
from raclette.live.resets import FOLDER
from raclette.live.stopped_node import stopped_node
from raclette.primitives.errors import GIVE_UP_DATABASE, ConfigError, RacletteError, StoreRefused
from raclette.primitives.signing import Ed25519Signer
from raclette.protocols import find_protocol
from raclette.protocols.outage import Tolerance, tolerance_of
from raclette.protocols.terms import Term, has_terms
from raclette.store.files import create_file, make_folder, visible
from raclette.store.locks import folder_locked
from raclette.store.text_files import read_toml
from raclette.system.locks import lock_holder, process_called

# Initial balance of the first node's faucet: enough for a hundred new accounts.
FAUCET_COINS = 10_000
# The wallet page's usual port is the first RPC port plus this.
PAGE_PORT_OFFSET = 100
# How often a network starts again because other programs have taken its ports.
RESTARTS_MAX = 4
# What a tracker and a node print once they have all their ports, at any log level.
_TRACKER_READY, _NODE_READY = "tracker is listening", "JSON-RPC on"
_PAGE_MOVED = "; accounts that a browser has stored for the old port do not appear at the new one"


@contextmanager
def claimed(folder: Path) -> Iterator[None]:
    """Lock `folder` against other networks. Raises StoreRefused if one runs there."""
    make_folder(folder, is_private=False)
    for database in visible(folder, "*/db"):
        if holder := lock_holder(database):
            raise StoreRefused(
                f"{folder}: {database.parent.name} runs already, as {process_called(holder)}; stop it, or name "
                "another --folder"
            )
    with folder_locked(folder, "another `raclette up` is using this folder; stop it, or name another --folder"):
        yield


def kept_genesis(folder: Path) -> Genesis | None:
    """Return the genesis in `folder`, or None if there is none. Raises ConfigError."""
    file = folder / "genesis.json"
    return read_genesis(file) if file.exists() else None


def sample_owners(stored: Genesis) -> dict[str, Any]:
    """Return the sample accounts in `alloc`: those with names, unlike the faucet and contracts."""
    return {address: entry for address, entry in stored.alloc.items() if "name" in entry}


def as_kept(plan: NetworkPlan, typed_options: Collection[str]) -> NetworkPlan:
    """Return `plan` with the settings of the folder's existing network, except for the options that the user typed."""
    stored = kept_genesis(plan.folder)
    if stored is None:
        return plan
    owners = sample_owners(stored)
    if not {"accounts", "start"} & set(typed_options):  # --start names a preset of initial balances
        plan = replace(plan, alloc=owners, accounts=len(owners))
    stored_values = {
        "protocol": stored.protocol,
        "ledger": stored.ledger,
        "chain_id": stored.chain_id,
        "nodes": len(stored.protocol_parameters.get("validators") or list(plan.folder.glob("node-*/"))),
    }
    inherited: dict[str, Any] = {name: value for name, value in stored_values.items() if name not in typed_options}
    # Sample accounts have a name and contracts have code. Any other account is the faucet, or a currency's reserve.
    has_other_account = any(not {"name", "code"} & set(entry) for entry in stored.alloc.values())
    has_faucet = has_other_account and TREASURY not in stored.ledger_parameters
    return replace(plan, faucet=FAUCET_COINS if has_faucet else 0, **inherited)


class PersistentNetwork(LocalNetwork):
    """A local network that resumes from its folder. `notes` lists missing files and their consequences.

    Node `i` serves RPC at `rpc_port` + i if that is free; 0 means any port. `moved` has the warnings about ports that
    were taken, including those taken during the start.

    The base constructor sets `plan`, `genesis`, `tracker` and `members` (`nodes`, plus `plan.late` more that start on
    request), with arbitrary free ports. It calls `_member`, `_make_genesis` and `_write_tracker_config`, which this
    class overrides to put in the kept genesis and the preferred ports.
    """

    def __init__(self, plan: NetworkPlan, rpc_port: int = 0) -> None:
        """Raise ConfigError if the folder has a different network, or too little of one to resume."""
        self._first_rpc_port = rpc_port
        self._kept = kept_genesis(plan.folder)  # None for a new network
        self.notes: list[str] = []
        self._term = None if self._kept is None else _latest_term(plan, self._kept)
        if self._kept is None:
            plan = replace(plan, parameters=with_idle_blocks(plan.protocol, plan.ledger, plan.parameters))
        else:
            _check_same_network(plan, self._kept)
            self.notes = _notes_on_lost_files(plan, self._kept, self._term) + _share_resets(plan)
            if not (plan.folder / "faucet.key").exists():
                plan = replace(plan, faucet=0)
        avoid_ports(_last_ports(plan.folder))  # `free_port` must not hand out a port that a process wants back
        self._moves: list[MovedPort] = []
        super().__init__(plan)  # chooses the ports, which fills `_moves`
        self.moved = port_warnings(self._moves)

    @property
    def parameters(self) -> Mapping[str, Any]:
        """The protocol's parameters in the last term; those of genesis if this release has a `problem` following it."""
        term = self._term
        return self.genesis.protocol_parameters if term is None or term.problem else term.record.parameters

    def tolerance(self) -> Tolerance | None:
        """Return how many of the current validators may be offline; None if unknown."""
        return tolerance_of(replace(self.genesis, protocol_parameters=self.parameters), self.plan.nodes)

    async def _start(self) -> None:
        """Start all processes, and again on other ports if a port was taken after its choice."""
        if any(node.is_far for node in self.nodes):  # nodes on other machines have fixed ports
            await super()._start()
            return
        restarts = 0
        while taken := await self._spawn_all():
            if restarts == RESTARTS_MAX:
                self.check()  # raises, since the process whose port was taken has exited
            restarts += 1
            await self.stop()
            self._replace_ports(taken)

    async def _spawn_all(self) -> set[int]:
        """Start the tracker and the nodes; return the ports that they found taken. Raises ProcessFailed."""
        nodes = (node.spawn_listening(_NODE_READY) for node in self.nodes)
        ports = await asyncio.gather(self.tracker.spawn_listening(_TRACKER_READY), *nodes)
        return {port for port in ports if port is not None}

    def _replace_ports(self, taken: Collection[int]) -> None:
        """Replace the stopped network's ports that were `taken` or are in use now, and write its configuration."""
        moves: list[MovedPort] = []

        def usable(listener: str, port: int) -> int:
            """Return `port` or a replacement, which is noted in `moves`. `listener` labels it in the warning."""
            if port not in taken and can_listen(port):
                return port
            moves.append(MovedPort(listener, port, free_port()))
            return moves[-1].used

        self.tracker_port = usable("tracker", self.tracker_port)
        for node in self.members:
            node.port = usable("peer", node.port)
            node.serve_at(usable("RPC", node.rpc_port), usable("metrics", node.metrics_port))
        self.moved += port_warnings(moves)
        if page := [parse_host_port(address) for address in self.plan.wallet_page]:
            moves.clear()  # the page's warning is worded separately
            _, page_port = page[0]  # all its addresses have the same port
            port = usable("wallet page", page_port)
            self.plan = replace(self.plan, wallet_page=tuple(f"{host}:{port}" for host, _ in page))
            self.moved += [warning + (_PAGE_MOVED if self._kept else "") for warning in port_warnings(moves)]
        super()._write_tracker_config(self.tracker.folder)  # the override would choose the port once more
        for node in self.members:
            self._write_node_config(node)

    def _choose_port(self, listener: str, wanted: int, fallback: int) -> int:
        """Return the `wanted` port, unless it is 0 or taken; else the `fallback` one."""
        if wanted and can_listen(wanted):
            return wanted
        if wanted:
            self._moves.append(MovedPort(listener, wanted, fallback))
        return fallback

    def _peer_port(self, config: Path, usual: int) -> int:
        """Return the preferred port for peers, or 0 for any: the previous run's port if there is one.

        Otherwise, a network that is open to other machines takes the `usual` port, since a firewall has to admit it.
        """
        return _last_port(config) or (usual if self.plan.open_at else 0)

    def _write_tracker_config(self, folder: Path) -> None:
        self.tracker_port = self._choose_port(
            "tracker", self._peer_port(folder / "tracker.toml", TRACKER_PORT), self.tracker_port
        )
        super()._write_tracker_config(folder)

    def _make_genesis(self) -> Genesis:
        return self._kept or with_common_contracts(super()._make_genesis())

    def _member(self, index: int) -> LocalNode:
        node = super()._member(index)
        node.port = self._choose_port("peer", self._peer_port(node.folder / "node.toml", PEER_PORT + index), node.port)
        wanted_rpc_port = self._first_rpc_port + index if self._first_rpc_port else 0
        port = self._choose_port("RPC", wanted_rpc_port, fallback=node.rpc_port)
        if port != node.rpc_port:
            node.serve_at(port, node.metrics_port)
        return node


def with_wallet_page(plan: NetworkPlan, rpc_port: int, lan: str = "") -> tuple[NetworkPlan, list[str]]:
    """Return `plan` with the wallet page on loopback and the address `lan`, and a warning if its port is taken.

    Browsers store accounts by address and port, so the previous run's port is preferred. Next comes `rpc_port` plus
    `PAGE_PORT_OFFSET`, unless `rpc_port` is 0, and then any free port. The page never takes a port of the nodes.
    """
    previous_port = 0
    with suppress(OSError, ConfigError, LookupError, TypeError):
        _, previous_port = parse_host_port(read_toml(plan.folder / "node-0" / "node.toml")["wallet_page"]["listen"][0])
    node_ports = {*_last_ports(plan.folder), *(range(rpc_port, rpc_port + plan.nodes + plan.late) if rpc_port else ())}
    avoid_ports(node_ports)
    hosts = dict.fromkeys(host for host in (LOOPBACK, lan) if host)
    default_port = rpc_port + PAGE_PORT_OFFSET if rpc_port else 0
    port = next(
        port
        for port in chain((previous_port, default_port), iter(free_port, None))  # an endless supply of free ports
        if 0 < port < 2**16
        and port not in node_ports
        and all(can_listen(port, host) for host in hosts)
        and hold_port(port)  # reserves it, unless a concurrent program has
    )
    wanted_port = previous_port or default_port or port
    moved = port_warnings([MovedPort("wallet page", wanted_port, port)])  # empty if the two are equal
    consequence = _PAGE_MOVED if previous_port else ""
    addresses = tuple(f"{host}:{port}" for host in hosts)
    return replace(plan, wallet_page=addresses), [warning + consequence for warning in moved]


def _last_port(config: Path) -> int:
    """Return a process's last peer port, at which nodes that have joined look for it; 0 if it is unknown."""
    try:
        return parse_host_port(read_toml(config)["network"]["listen"])[1]
    except OSError, ConfigError, LookupError, TypeError:
        return 0


def _last_ports(folder: Path) -> list[int]:
    return [_last_port(config) for config in (*folder.glob("node-*/node.toml"), folder / "tracker" / "tracker.toml")]


def _latest_term(plan: NetworkPlan, stored: Genesis) -> Term | None:
    """Return the last term in the nodes' databases; None if the validators are still those of genesis."""
    if not has_terms(find_protocol(stored.protocol)):
        return None
    terms = []
    for database in plan.folder.glob("node-*/db/CURRENT"):
        folder = database.parents[1]
        with suppress(RacletteError, OSError):  # the node reports its own trouble when it starts
            signer = Ed25519Signer(load_key(folder / "node.key"))
            with stopped_node(plan.folder / "genesis.json", folder, signer, HISTORY_ALL) as node:
                history = node.view.terms()
                if history and history.borders:  # one border for each change of term
                    terms.append(history.current)
    return max(terms, key=lambda term: term.number, default=None)


def has_secret_election(folder: Path) -> bool:
    """Return whether the chain of any stopped node in `folder` holds an election with encrypted ballots."""
    for database in folder.glob("node-*/db/CURRENT"):
        with suppress(RacletteError, OSError):
            if not read_genesis(folder / "genesis.json").ledger_parameters.get("secretBallots"):
                return False
            signer = Ed25519Signer(load_key(database.parents[1] / "node.key"))
            with stopped_node(folder / "genesis.json", database.parents[1], signer, HISTORY_ALL) as node:
                if node.chain.ledger.query("secret_elections", [0], node.chain.state(node.chain.head.hash))["entries"]:
                    return True
    return False


def _share_resets(plan: NetworkPlan) -> list[str]:
    """Copy each reset file to the nodes that lack it, and return notes for the user. Raises ConfigError.

    A node without the file would continue the abandoned term.
    """
    notes = []
    for file in sorted(plan.folder.glob(f"node-*/{FOLDER}/term-*.json")):
        for index in range(plan.nodes):
            copy = plan.folder / f"node-{index}" / FOLDER / file.name
            if not copy.exists():
                make_folder(copy.parent)
                create_file(copy, file.read_bytes(), 0o644)
                notes.append(f"node-{index} lacked the reset {file}, and has a copy now")
            elif copy.read_bytes() != file.read_bytes():
                remedy = f"delete one, and at its node {GIVE_UP_DATABASE}"
                raise ConfigError(
                    f"{copy} and {file} are different resets of the validators, but all nodes need the same one; "
                    f"{remedy}"
                )
    return notes


def _check_same_network(plan: NetworkPlan, stored: Genesis) -> None:
    """Raise ConfigError if the stored network differs. Unspecified parameters are ignored, as defaults may change."""
    validators = stored.protocol_parameters.get("validators")
    nodes = len(validators) if isinstance(validators, list) else plan.nodes
    planned_balances = _balances(plan.alloc or even_alloc(plan.accounts, SAMPLE_BALANCE))
    stored_balances = _balances(sample_owners(stored))
    if plan.chain_id != stored.chain_id:
        raise ConfigError(
            f"{plan.folder} has a network of chain id {stored.chain_id}; use that id, omit --chain-id, "
            "or name another --folder"
        )
    if plan.founding is not None:  # the options define a currency
        check_same_currency(plan.founding, stored, plan.folder)
    # Compare the actions that need a permission.
    # Genesis may have gained ISSUE and ORGANISE automatically, so they do not count as a difference.
    restricted = set(stored.ledger_parameters.get(PERMISSIONS, ())) - {ISSUE}
    wanted = {ADMIN, *plan.restricted}
    if plan.restricted and restricted not in (wanted, wanted | {ORGANISE}):
        raise ConfigError(
            f"{plan.folder} has a network with other permissions, which cannot change; omit --permissions, or name "
            "another --folder"
        )
    if plan.ledger_parameters.get(FREE_GAS) and not stored.ledger_parameters.get(FREE_GAS):
        raise ConfigError(f"{plan.folder} has a network without free gas; omit --free-gas, or name another --folder")
    if plan.ledger_parameters.get(CONTRACTS) and not stored.ledger_parameters.get(CONTRACTS):
        raise ConfigError(f"{plan.folder} has a network without contracts; omit --contracts, or name another --folder")
    parameters_differ = any(stored.protocol_parameters.get(name) != value for name, value in plan.parameters.items())
    planned_setup = (plan.protocol, plan.ledger, plan.nodes, planned_balances)
    stored_setup = (stored.protocol, stored.ledger, nodes, stored_balances)
    if parameters_differ or planned_setup != stored_setup:
        raise ConfigError(
            f"{plan.folder} has another network: {stored.protocol}, {stored.ledger}, {len(stored_balances)} accounts, "
            f"{nodes} nodes; omit the options that differ, or name another --folder"
        )


def _balances(alloc: Mapping[str, Any]) -> dict[str, Any]:
    return {address: entry.get("balance") for address, entry in alloc.items()}


def _notes_on_lost_files(plan: NetworkPlan, stored: Genesis, term: Term | None) -> list[str]:
    """Describe missing files and their consequences. Raises ConfigError if the network cannot resume.

    `term` comes from `_latest_term`. Call this before `LocalNetwork.__init__`, which replaces missing keys.
    """
    validators = stored.protocol_parameters.get("validators")
    names = [f"node-{index}" for index in range(plan.nodes)]
    without_key = [name for name in names if not (plan.folder / name / "node.key").exists()]
    # While the fixed validators of genesis are in office, each lost key is a lost vote.
    if (
        term is None
        and isinstance(validators, list)
        and without_key
        and find_protocol(stored.protocol).has_fixed_committee
    ):
        if 3 * (len(validators) - len(without_key)) <= 2 * len(validators):
            raise ConfigError(
                f"{plan.folder}: the keys of {', '.join(without_key)} are gone, and without more than two thirds "
                f"of its {len(validators)} validators the network decides nothing; put them back, "
                "or name another --folder"
            )
        notes = [
            f"{name} had lost its key and has a new one: it follows the chain, but has no vote" for name in without_key
        ]
    else:
        # With both validators and proof of work (`seals`), the miners elect the validators.
        is_elected = isinstance(validators, list) and find_protocol(stored.protocol).seals
        halt = "; the chain may halt until miners elect the next committee" if is_elected else ""
        notes = [f"{name} had no key file, so it has a new key{halt}" for name in without_key]
    if term is not None:
        keys = (plan.folder / name / "node.key" for name in names if name not in without_key)
        external_ids = {*term.record.validators} - {Ed25519Signer(load_key(key)).public_key for key in keys}
        notes += [
            f"validator 0x{node_id.hex()} of term {term.number} is not a node of this folder: start it yourself"
            for node_id in sorted(external_ids)
        ]
    without_database = [name for name in names if not (plan.folder / name / "db").exists()]
    if len(without_database) < len(names):  # else it has not run yet
        notes += [
            f"{name} had lost its database: it fetches the chain from the others, and has forgotten how it voted"
            for name in without_database
            if name not in without_key
        ]
    if plan.faucet and not (plan.folder / "faucet.key").exists():
        notes.append("the faucet's key is gone, and with it its money: there is no faucet")
    return notes
