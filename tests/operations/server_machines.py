"""Servers without processes: real folders and databases, whose nodes run in the test while they make a block."""

import json
import shutil
from contextlib import ExitStack, closing
from dataclasses import dataclass, replace
from pathlib import Path
from types import SimpleNamespace

from node.cluster import Cluster

from raclette.chain.archive import Archive, read_kept
from raclette.chain.limits import ChainLimits, Retention
from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transfer
from raclette.chain.verify import verify_chain
from raclette.cli.nodes.inspection import backup_warning
from raclette.deploy.network_folders import write_service
from raclette.live.keyfile import create_key, load_key
from raclette.live.open_database import open_database, read_genesis
from raclette.live.server_copies import describe_backup
from raclette.primitives.hashing import keccak256
from raclette.primitives.signing import Ed25519Signer
from raclette.primitives.units import SECOND
from raclette.store.database import open_existing
from raclette.store.recovery import database_options

SETTINGS = '[node]\nname = "shop"\ndata_dir = "data"\ngenesis = "genesis.json"\n[rpc]\nenabled = false\n'
WINDOWS = Retention(keep_min=2, headers_below=1, round_blocks=1)
PRUNING = {"keep_blocks": 2, "history": 1, "limits": ChainLimits(flush_blocks=1, retention=WINDOWS)}


@dataclass
class Machine:
    """A server's folder, and what the model knows of it. A copy of the folder inherits that knowledge."""

    folder: Path
    key: bytes
    # The hashes of its final blocks from block 1, and the number below which it has pruned the headers.
    blocks: tuple = ()
    first: int = 0
    signs: bool = True
    is_on: bool = True
    is_0_19: bool = False
    clock: int = 0
    uploads: frozenset = frozenset()
    uploaded_at: int = 0
    # How many decisions the operators had made at its last one, and those of its own that it has not uploaded.
    decided_at: int = 0
    untold: tuple = ()
    # The uploads that it must thin out, and whether its next one carries a decision, and therefore stays.
    thinnable: frozenset = frozenset()
    has_news: bool = False
    has_repository: bool = True
    # The blocks of its folder `backup`, and whether a command has named that copy before a confirmation.
    local: tuple = ()
    is_local_given_up: bool = False
    # The blocks of the chain's file that `node restore` has left in its folder.
    restored: tuple = ()
    # The locks that its last backup has met, and the time on its clock since which it has met no other.
    locks: frozenset = frozenset()
    locks_since: int = 0

    @property
    def data(self):
        return self.folder / "data"

    def copied(self, folder):
        return replace(self, folder=shutil.copytree(self.folder, folder))

    def has(self, blocks):
        return self.blocks[: len(blocks)] == blocks

    def read_chain(self, store):
        """Take over the blocks that the database has above the known ones."""
        while found := Archive(store).canonical(len(self.blocks) + 1):
            self.blocks += (found,)
        self.first = read_kept(store).header

    def warning(self, fetching_to=None):
        """Return what `status --check` says of the backups."""
        headers = {number: SimpleNamespace(hash=one) for number, one in enumerate(self.blocks, 1)}
        view = SimpleNamespace(
            finalized=SimpleNamespace(number=len(self.blocks)),
            canonical=lambda number: headers.get(number) if number >= self.first else None,
            syncing=lambda: fetching_to and SimpleNamespace(highest=fetching_to),
        )
        return backup_warning(describe_backup(self.data, view))


class SharedReaders(ExitStack):
    """An `open_existing` that keeps a database open until it is written. Opening takes most of a life's time."""

    def __init__(self):
        super().__init__()
        self.opened = {}

    def __call__(self, path):
        # Each writer begins a new manifest, which CURRENT names.
        version = (path, (path / "IDENTITY").read_text(), (path / "CURRENT").read_text())
        if version not in self.opened:
            store, _ = self.opened[version] = open_existing(path)
            self.callback(store.close)
            store.close = lambda: None
        return self.opened[version]


def with_one_opening_thread(chosen):
    options = database_options(chosen)
    options.set_max_file_opening_threads(1)
    return options


def verify_with_short_windows(archive, genesis, head, base, reward_of, _windows, plan):
    return verify_chain(archive, genesis, head, base, reward_of, WINDOWS, plan)


def found(folders, idle_seconds):
    """Return the machines of a new chain. The last one is a quorum alone."""
    machines = [Machine(one, Ed25519Signer(create_key(one / "data/node.key")).public_key) for one in folders]
    seats = {"validators": [f"0x{one.key.hex()}" for one in machines], "weights": [1, 9][: len(folders)]}
    idling = {"idle_interval_ms": 1000 * idle_seconds}
    genesis = replace(Cluster(1, accounts=1).genesis, protocol_parameters=seats | idling)
    for folder in folders:
        (folder / "genesis.json").write_text(json.dumps(genesis.to_json()))
        (folder / "node.toml").write_text(SETTINGS)
        (folder / "Caddyfile").write_text("pay.example.org {\n}\n")
        write_service(folder, "shop", "raclette", folder)
    return machines


def make_blocks(machines, payments, seconds, settings):
    """Run these machines' nodes for a block with each payment, or else for an empty one. Return the former's hashes.

    The time makes each block unique.
    """
    net = Cluster(
        len(machines), accounts=1, signers=[Ed25519Signer(load_key(one.data / "node.key")) for one in machines]
    )
    net.genesis, net.now, net.more = read_genesis(machines[0].folder / "genesis.json"), seconds * SECOND, settings
    with ExitStack() as stack:
        origins = (open_database(one.folder / "genesis.json", one.data, with_chain=True) for one in machines)
        net.stores = [stack.enter_context(closing(origin.store)) for origin in origins]
        net.start()
        paid = set()
        for _ in range(payments or 1):
            goal = len(machines[-1].blocks) + 1
            if payments:
                block = _pay(net, seconds)
                paid.add(block.hash)
                goal = block.number
            net.run_until(lambda goal=goal: all(node.chain.finalized.number >= goal for node in net.nodes))
            net.run(100)
            for machine, store in zip(machines, net.stores, strict=True):
                machine.read_chain(store)
    return paid


def _pay(net, value):
    """Pay at the last node, and return the header of the payment's block."""
    payer, archive = sample_key(0), Archive(net.stores[-1])
    nonce = net.node(-1).view.next_nonce(payer.address)
    payment = sign_transfer(payer, chain_id=net.genesis.chain_id, nonce=nonce, to=b"F" * 20, value=value)
    net.submit(len(net.nodes) - 1, payment)
    net.run_until(lambda: archive.place(keccak256(payment)))
    return archive.need_header(archive.place(keccak256(payment))[0])
