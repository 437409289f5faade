"""A local network that persists in a folder and resumes from it, without silently replacing any file."""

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
from raclette.deploy.founding import check_kept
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
from raclette.live.resets import FOLDER, stopped_node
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
_PAGE_MOVED = "; browsers show its accounts only at their own port"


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
    with folder_locked(folder, "another `raclette up` has it; stop that, or name another --folder"):
        yield


def kept_genesis(folder: Path) -> Genesis | None:
    """Return the genesis in `folder`, or None if there is none. Raises ConfigError."""
    file = folder / "genesis.json"
    return read_genesis(file) if file.exists() else None


def sample_owners(kept: Genesis) -> dict[str, Any]:
    """Return the sample accounts in `alloc`: those with names, unlike the faucet and contracts."""
    return {address: entry for address, entry in kept.alloc.items() if "name" in entry}


def as_kept(plan: NetworkPlan, said: Collection[str]) -> NetworkPlan:
    """Return `plan` with the values of the folder's existing network for all options not in `said`."""
    kept = kept_genesis(plan.folder)
    if kept is None:
        return plan
    owners = sample_owners(kept)
    if not {"accounts", "start"} & set(said):
        plan = replace(plan, alloc=owners, accounts=len(owners))
    was = {
        "protocol": kept.protocol,
        "ledger": kept.ledger,
        "chain_id": kept.chain_id,
        "nodes": len(kept.protocol_parameters.get("validators") or list(plan.folder.glob("node-*/"))),
    }
    unsaid: dict[str, Any] = {name: value for name, value in was.items() if name not in said}
    has_faucet = any(not {"name", "code"} & set(entry) for entry in kept.alloc.values())
    return replace(plan, faucet=FAUCET_COINS if has_faucet and TREASURY not in kept.ledger_parameters else 0, **unsaid)


class PersistentNetwork(LocalNetwork):
    """A local network that resumes from its folder. `notes` lists missing files and their consequences.

    Node `i` serves RPC at `rpc_port` + i if that is free; 0 means any port. `moved` has the warnings about ports that
    were taken, including those taken during the start.
    """

    def __init__(self, plan: NetworkPlan, rpc_port: int = 0) -> None:
        """Raise ConfigError if the folder has a different network, or too little of one to resume."""
        self._first_rpc_port = rpc_port
        self._kept = kept_genesis(plan.folder)
        self.notes: list[str] = []
        self._term = None if self._kept is None else _later_term(plan, self._kept)
        if self._kept is None:
            plan = replace(plan, parameters=with_idle_blocks(plan.protocol, plan.ledger, plan.parameters))
        else:
            _compare(plan, self._kept)
            self.notes = _missing(plan, self._kept, self._term) + _share_resets(plan)
            if not (plan.folder / "faucet.key").exists():
                plan = replace(plan, faucet=0)
        avoid_ports(_last_ports(plan.folder))
        self._moves: list[MovedPort] = []
        super().__init__(plan)
        self.moved = port_warnings(self._moves)

    @property
    def parameters(self) -> Mapping[str, Any]:
        """The protocol's parameters in the last term, if this release can follow it; else those of genesis."""
        term = self._term
        return self.genesis.protocol_parameters if term is None or term.problem else term.record.parameters

    def tolerance(self) -> Tolerance | None:
        """Return how many of the current validators may be offline; None if unknown."""
        return tolerance_of(replace(self.genesis, protocol_parameters=self.parameters), self.plan.nodes)

    async def _start(self) -> None:
        """Start all processes, and again on other ports if a port was taken after its choice."""
        if any(node.is_far for node in self.nodes):  # the inventory fixes their ports
            await super()._start()
            return
        restarts = 0
        while taken := await self._spawn_all():
            if restarts == RESTARTS_MAX:
                self.check()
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
            moves.clear()
            port = usable("wallet page", page[0][1])
            self.plan = replace(self.plan, wallet_page=tuple(f"{host}:{port}" for host, _ in page))
            self.moved += [warning + (_PAGE_MOVED if self._kept else "") for warning in port_warnings(moves)]
        super()._write_tracker_config(self.tracker.folder)
        for node in self.members:
            self._write_node_config(node)

    def _prefer(self, listener: str, wanted: int, other: int) -> int:
        """Return the `wanted` port, unless it is 0 or taken; else the `other` one."""
        if wanted and can_listen(wanted):
            return wanted
        if wanted:
            self._moves.append(MovedPort(listener, wanted, other))
        return other

    def _peer_port(self, config: Path, usual: int) -> int:
        """Return a process's last port for peers; else the `usual` one if a firewall has to admit it, or 0 for any."""
        return _last_port(config) or (usual if self.plan.open_at else 0)

    def _write_tracker_config(self, folder: Path) -> None:
        self.tracker_port = self._prefer(
            "tracker", self._peer_port(folder / "tracker.toml", TRACKER_PORT), self.tracker_port
        )
        super()._write_tracker_config(folder)

    def _make_genesis(self) -> Genesis:
        return self._kept or with_common_contracts(super()._make_genesis())

    def _member(self, index: int) -> LocalNode:
        node = super()._member(index)
        node.port = self._prefer("peer", self._peer_port(node.folder / "node.toml", PEER_PORT + index), node.port)
        port = self._prefer("RPC", self._first_rpc_port and self._first_rpc_port + index, node.rpc_port)
        if port != node.rpc_port:
            node.serve_at(port, node.metrics_port)
        return node


def with_wallet_page(plan: NetworkPlan, rpc_port: int, lan: str = "") -> tuple[NetworkPlan, list[str]]:
    """Return `plan` with the wallet page on loopback and the address `lan`, and a warning if its port is taken.

    Browsers store accounts by address and port, so the folder's last port is preferred, then the one that belongs to
    the first `rpc_port` unless that is 0. The page never takes a port of the nodes.
    """
    last = 0
    with suppress(OSError, ConfigError, LookupError, TypeError):
        last = parse_host_port(read_toml(plan.folder / "node-0" / "node.toml")["wallet_page"]["listen"][0])[1]
    of_nodes = {*_last_ports(plan.folder), *(range(rpc_port, rpc_port + plan.nodes + plan.late) if rpc_port else ())}
    avoid_ports(of_nodes)
    hosts = dict.fromkeys(host for host in (LOOPBACK, lan) if host)
    usual = rpc_port and rpc_port + PAGE_PORT_OFFSET
    port = next(
        port
        for port in chain((last, usual), iter(free_port, None))
        if 0 < port < 2**16
        and port not in of_nodes
        and all(can_listen(port, host) for host in hosts)
        and hold_port(port)
    )
    moved = port_warnings([MovedPort("wallet page", last or usual or port, port)])
    consequence = _PAGE_MOVED if last else ""
    addresses = tuple(f"{host}:{port}" for host in hosts)
    return replace(plan, wallet_page=addresses), [warning + consequence for warning in moved]


def _last_port(config: Path) -> int:
    """Return a process's last peer port, at which nodes that have joined look for it; 0 if it is unknown."""
    try:
        return parse_host_port(read_toml(config)["network"]["listen"])[1]
    except (OSError, ConfigError, LookupError, TypeError):
        return 0


def _last_ports(folder: Path) -> list[int]:
    return [_last_port(config) for config in (*folder.glob("node-*/node.toml"), folder / "tracker" / "tracker.toml")]


def _later_term(plan: NetworkPlan, kept: Genesis) -> Term | None:
    """Return the last term in the nodes' databases; None if the validators are still those of genesis."""
    terms = []
    for database in plan.folder.glob("node-*/db/CURRENT") if has_terms(find_protocol(kept.protocol)) else ():
        folder = database.parents[1]
        with suppress(RacletteError, OSError):  # the node reports its own trouble when it starts
            signer = Ed25519Signer(load_key(folder / "node.key"))
            with stopped_node(plan.folder / "genesis.json", folder, signer, HISTORY_ALL) as node:
                terms += [known.current] if (known := node.view.terms()) and known.borders else []
    return max(terms, key=lambda term: term.number, default=None)


def has_secret_election(folder: Path) -> bool:
    """Return whether any stopped node of the network in `folder` has one on its chain."""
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
    """Give each node the others' resets, or it would continue the abandoned term; return notes. Raises ConfigError."""
    notes = []
    for file in sorted(plan.folder.glob(f"node-*/{FOLDER}/term-*.json")):
        for index in range(plan.nodes):
            own = plan.folder / f"node-{index}" / FOLDER / file.name
            if not own.exists():
                make_folder(own.parent)
                create_file(own, file.read_bytes(), 0o644)
                notes.append(f"node-{index} lacked the reset {file}, and has a copy now")
            elif own.read_bytes() != file.read_bytes():
                remedy = f"delete one, and at its node {GIVE_UP_DATABASE}"
                raise ConfigError(f"{own} and {file} are different resets; {remedy}")
    return notes


def _compare(plan: NetworkPlan, kept: Genesis) -> None:
    """Raise ConfigError if the stored network differs. Unspecified parameters are ignored, as defaults may change."""
    validators = kept.protocol_parameters.get("validators")
    nodes = len(validators) if isinstance(validators, list) else plan.nodes
    asked, owners = _balances(plan.alloc or even_alloc(plan.accounts, SAMPLE_BALANCE)), _balances(sample_owners(kept))
    if plan.chain_id != kept.chain_id:
        raise ConfigError(
            f"{plan.folder} has a network of chain id {kept.chain_id}; repeat or omit it, or name another --folder"
        )
    if plan.founding is not None:
        check_kept(plan.founding, kept, plan.folder)
    restricted, wanted = set(kept.ledger_parameters.get(PERMISSIONS, ())) - {ISSUE}, {ADMIN, *plan.restricted}
    if plan.restricted and restricted not in (wanted, wanted | {ORGANISE}):
        raise ConfigError(
            f"{plan.folder} has a network with other permissions, which genesis fixes; omit --permissions, or name "
            "another --folder"
        )
    if plan.ledger_parameters.get(FREE_GAS) and not kept.ledger_parameters.get(FREE_GAS):
        raise ConfigError(f"{plan.folder} has a network without free gas; omit --free-gas, or name another --folder")
    if plan.ledger_parameters.get(CONTRACTS) and not kept.ledger_parameters.get(CONTRACTS):
        raise ConfigError(f"{plan.folder} has a network without contracts; omit --contracts, or name another --folder")
    other = any(kept.protocol_parameters.get(name) != value for name, value in plan.parameters.items())
    if other or (plan.protocol, plan.ledger, plan.nodes, asked) != (kept.protocol, kept.ledger, nodes, owners):
        raise ConfigError(
            f"{plan.folder} has another network: {kept.protocol}, {kept.ledger}, {len(owners)} accounts, "
            f"{nodes} nodes; repeat or omit these options, or name another --folder"
        )


def _balances(alloc: Mapping[str, Any]) -> dict[str, Any]:
    return {address: entry.get("balance") for address, entry in alloc.items()}


def _missing(plan: NetworkPlan, kept: Genesis, term: Term | None) -> list[str]:
    """Describe missing files and their consequences. Raises ConfigError if the network cannot resume."""
    validators = kept.protocol_parameters.get("validators")
    names = [f"node-{index}" for index in range(plan.nodes)]
    lost = [name for name in names if not (plan.folder / name / "node.key").exists()]
    if term is None and isinstance(validators, list) and lost and find_protocol(kept.protocol).has_fixed_committee:
        if 3 * (len(validators) - len(lost)) <= 2 * len(validators):
            raise ConfigError(
                f"{plan.folder}: the keys of {', '.join(lost)} are gone, and without more than two thirds of its "
                f"{len(validators)} validators the network decides nothing; put them back, or name another --folder"
            )
        notes = [f"{name} had lost its key and has a new one: it follows the chain, but has no vote" for name in lost]
    else:
        is_elected = isinstance(validators, list) and find_protocol(kept.protocol).seals
        halt = "; the chain may halt until miners elect the next committee" if is_elected else ""
        notes = [f"{name} has a new key: there was none{halt}" for name in lost]
    if term is not None:
        keys = (plan.folder / name / "node.key" for name in names if name not in lost)
        others = {*term.record.validators} - {Ed25519Signer(load_key(key)).public_key for key in keys}
        notes += [
            f"validator 0x{node_id.hex()} of term {term.number} is no node of this folder: start it yourself"
            for node_id in sorted(others)
        ]
    without = [name for name in names if not (plan.folder / name / "db").exists()]
    if len(without) < len(names):  # else it has not run yet
        notes += [
            f"{name} had lost its database: it fetches the chain from the others, and has forgotten how it voted"
            for name in without
            if name not in lost
        ]
    if plan.faucet and not (plan.folder / "faucet.key").exists():
        notes.append("the faucet's key is gone, and with it its money: there is no faucet")
    return notes
