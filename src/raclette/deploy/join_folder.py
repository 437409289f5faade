"""Implements `raclette join`: creates a node's folder with genesis file, database, key, configuration and service.

The files are first written to a temporary *draft* folder. A new folder then appears atomically; an existing empty one
is filled, with the configuration last. Nothing is overwritten.

- The *source* is the node or *tracker* (a server that lists peers) at the address that the user typed. `source.node`
  is that address with its id, `source.ip` the resolved host, and `source.seed` our private key for the connection.
- `source.first` is the source's first reply, a `GenesisPart`: the start of the genesis file, and facts about the chain.
  Its `peers` go into the configuration; its `nodes`, which only a tracker sends, are just asked for blocks or
  snapshots.
- A chain's *fingerprint* is the hash of block 0. The wallet *pins* it, to recognise the chain at an RPC address.
- A *term* is the period of one validator set. A *reset*, stored as a `Border`, begins a term without a vote. Nothing
  proves a reset, so the user must supply its file.
- A *sample chain* is a test chain of `raclette up`, whose accounts have publicly known keys.
"""

import asyncio
import os
import re
import secrets
import socket
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple, Protocol

from raclette.chain.genesis import Genesis
from raclette.chain.presets import SAMPLE_MARK
from raclette.deploy.extension_files import copy_into, extension_paths
from raclette.deploy.joined_nodes import CONFIG, DATA, GENESIS, JOINED, default_folder, reserved_ports
from raclette.deploy.local_network import write_toml
from raclette.deploy.network_folders import PEER_PORT, RPC_PORT, write_service
from raclette.deploy.ports import claim_port
from raclette.deploy.sample_faucet import sample_payer
from raclette.deploy.state_sync import Display, Synced, SyncOptions, check_file, sync_state
from raclette.deploy.tracker_names import find_holder
from raclette.deploy.windows_limits import refuse_on_windows
from raclette.live.addresses import host_and_port, parse_host_port, parse_peer
from raclette.live.config import NodeConfigFile, load_config
from raclette.live.database_swap import finish_swap
from raclette.live.keyfile import load_key, load_or_create_key
from raclette.live.logs import set_up_logs
from raclette.live.open_database import OpenDatabase, chain_identity, open_database, read_genesis
from raclette.live.peer_addresses import hosts_to_dial, is_loopback, listen_host, listen_host_of_member
from raclette.live.resets import read_reset, stored_resets, write_reset
from raclette.live.sockets import EVERYWHERE
from raclette.live.transport.contract import ChainIdentity, PeerAddress
from raclette.live.transport.controls import check_name
from raclette.live.transport.genesis_source import GenesisSource, contact
from raclette.live.transport.tls_transport import NOT_PERMITTED
from raclette.node.trusted_block import TrustedBlock, check_applies
from raclette.primitives.errors import ConfigError, DecodeError, PeerFault, StoreRefused
from raclette.primitives.keys import checksum_address, parse_address
from raclette.primitives.signing import Ed25519Signer
from raclette.protocols import find_protocol
from raclette.protocols.terms import Border, has_terms
from raclette.rpc.methods.terms import reset_id
from raclette.store.database import open_existing
from raclette.store.files import create_file, make_folder, visible, write_file
from raclette.store.text_files import read_text
from raclette.system.files import rename, sync_file, sync_folder
from raclette.system.interpreters import python_program
from raclette.wallet.folder import Account, Wallet
from raclette.wallet.pins import Pins

# Name of the account that is created if the wallet has none.
ACCOUNT = "me"
FAUCET_KEY = "sample-faucet.key"
# A file in the wallet's folder. If a network admits only permitted nodes, the future node's key waits there until an
# administrator has permitted it and `join` succeeds.
WAITING_KEY = "joining-node.key"
_DRAFT_PREFIX = ".raclette-join-"
# A node's default name is the start of the host name plus the start of the node id: a tracker needs unique names.
_HOST_CHARS, _ID_DIGITS = 32, 6


class Joined(NamedTuple):
    """A folder with a node of this chain. `is_new`: it was made just now. `has_terms`: validators can change."""

    folder: Path
    chain: ChainIdentity
    node_id: bytes
    config: NodeConfigFile
    is_new: bool
    has_terms: bool = False
    resets: Sequence[Border] = ()
    synced: Synced = Synced("blocks", "the protocol has no snapshots")  # how the node gets the chain's state, and why
    # Whether an account can let the node vote with its stake.
    enrolls: bool = False


class Dialogue(Display, Protocol):
    """The output and prompts of `join_network`, which the command line implements."""

    def new_passphrase(self) -> str:
        """Return the passphrase for a new account."""


def join_network(
    address: tuple[str, int],
    folder: Path | None = None,
    *,
    fingerprint: bytes = b"",
    name: str = "",
    account: str = "",
    mines: bool = True,
    trusted: TrustedBlock | None = None,
    reset_files: Sequence[Path] = (),
    sync: SyncOptions = SyncOptions(),  # noqa: B008
    user: Dialogue,
    wallet_folder: Path | None = None,
    ask_name: Callable[[], str] | None = None,
) -> Joined:
    """Fetch the genesis file from the node or tracker at `address` and create a node folder for that chain.

    If the folder already has a node of this chain, and the options match its settings, that node is returned. Without
    `mines` the node mines only on request. Every reset that the source follows must be in `reset_files`, or in the
    existing folder. `ask_name` supplies another name if the tracker has given `name` to another account.

    Raises PeerFault ("wrong-genesis" for another fingerprint), ConfigError or StoreRefused. A failure leaves no node
    behind, though `WAITING_KEY` stays. Only if the last step, `sync_state`, fails does a node with block 0 remain.
    """
    set_up_logs("warning", for_person=True)
    _check_name(name)
    wallet = Wallet(wallet_folder)
    if account and not wallet.has(account):
        wallet.check_free(account)  # fail early if no account of this name can be created
    source_address = host_and_port(*address)
    waiting_key = wallet.folder / WAITING_KEY
    source, uses_waiting_key = _contact(address, folder, waiting_key)
    chain = source.first.chain
    # `trusted` is a block that the user vouches for. It can be checked this early only if it is block 0.
    fits_trusted = trusted is None or trusted.number > 0 or trusted.hash == chain.genesis_hash
    fits_fingerprint = not fingerprint or chain.genesis_hash == fingerprint
    if not (fits_trusted and fits_fingerprint):
        raise PeerFault("wrong-genesis", f"its chain has fingerprint 0x{chain.genesis_hash.hex()}, not the given one")
    resets = [read_reset(file, chain.genesis_hash) for file in reset_files]
    # For `reserved_ports`, which keeps the new node off the ports of other nodes, even stopped ones. Given a chain, it
    # leaves out the nodes of other sample chains in default folders. With --folder it gets None, and leaves out none.
    port_reusing_chain = None if folder else chain
    folder = folder or default_folder(chain)
    if sync.file is not None:
        check_file(sync.file, chain.genesis_hash)  # a snapshot file that the user supplies
    # An existing node only gets current addresses, and perhaps a snapshot.
    if _prepare_existing_node(folder, chain, source_address):
        joined = _load_node(folder, chain)
        _check_unchanged(joined, wallet, name, account, trusted, mines=mines)
        if not {*resets} <= {*joined.resets}:
            raise ConfigError(
                f"{folder} has a node that lacks a reset of this chain (the operators have replaced its validators by "
                "hand); to apply the reset to this node, see `raclette validators reset`"
            )
        _check_resets(source, joined.resets, f"give it to `raclette validators reset --file` for {folder}")
        joined = _update_moved_addresses(joined, source, user)
        _restore_pin(joined, wallet, user)
        for warning in _address_warnings(joined, source):
            user.say(f"warning: {warning}")
        return _sync_node(joined, source, sync, user)
    # Otherwise, build a new node in a draft folder.
    # The reply's field `first` is the oldest block that the source offers: 1 with the full history, 0 if unknown.
    source_has_pruned = source.first.first > 1
    if source_has_pruned and not sync.full_history:
        refuse_on_windows(f"joining by a snapshot, since {source_address} has pruned its blocks,")
    _check_resets(source, resets, "add --reset FILE")
    _check_account_choice(wallet, account)
    if name and ask_name is not None:
        name, account = _choose_free_name(source, wallet, name, account, user, ask_name)
    target = Path(os.path.realpath(folder))
    with _draft_folder(target) as draft:
        _write_service(draft, target)  # first, so that a path that systemd cannot use fails before the download
        key_file = draft / DATA / "node.key"
        if uses_waiting_key:
            make_folder(key_file.parent)
            create_file(key_file, waiting_key.read_bytes(), 0o600)
        node_id = Ed25519Signer(load_or_create_key(key_file)).public_key
        _fetch(source, draft / GENESIS, user)
        genesis = _init_database(draft, source_address, chain, user).genesis
        user.say(f"chain {chain.chain_id}: {genesis.protocol}, ledger {genesis.ledger}")
        user.say(f"fingerprint: 0x{chain.genesis_hash.hex()}")
        if trusted is not None:
            check_applies(genesis.protocol)  # raises unless the protocol supports a trusted block
        for reset in resets:
            write_reset(draft / DATA, chain.genesis_hash, reset)
        name = name or f"{socket.gethostname().partition('.')[0][:_HOST_CHARS] or 'node'}-{node_id.hex()[:_ID_DIGITS]}"
        owner = _account(wallet, account, user)
        taken_ports = reserved_ports(wallet.folder, target, port_reusing_chain)
        _write_config(draft, genesis, source, name, owner, taken_ports, trusted, mines=mines)
        load_config(NodeConfigFile, draft / CONFIG)  # only to validate the new file
    if uses_waiting_key:
        waiting_key.unlink()
    # Record the folder in the wallet, so that later joins avoid this node's ports.
    with suppress(OSError), (wallet.folder / JOINED).open("ab") as folder_list:
        folder_list.write(os.fsencode(target) + b"\n")
    joined = _load_node(folder, chain)._replace(is_new=True)
    # Pin the chain, and tie the node's RPC URL to it. `keeps_for_another` is True if the wallet has tied that URL to
    # another chain that is not a sample chain. Only the user may reassign it then.
    try:
        pins, url = Pins(wallet.folder), f"http://{joined.config.rpc.listen}"
        is_taken = pins.keeps_for_another(url, chain.genesis_hash)
        pins.add(chain.genesis_hash, genesis, [] if is_taken else [url], [reset.encode() for reset in resets])
        if is_taken:
            user.say(_taken_address_warning(url, chain.genesis_hash))
    except (ConfigError, OSError) as error:
        user.say(f"warning: the wallet has not pinned this chain: {error}")
    return _sync_node(joined, source, sync, user)


def _sync_node(joined: Joined, source: GenesisSource, options: SyncOptions, user: Dialogue) -> Joined:
    """Let `sync_state` fetch a snapshot if one applies, from any known peer; return `joined` with the result."""
    # A node that the source lists at a loopback address is on the source's machine. `hosts_to_dial` allows for that,
    # and puts the likeliest host first. Its "" means that we do not know from where a tracker saw the node connect.
    listed = (node._replace(host=hosts_to_dial(node.host, "", source.ip)[0]) for node in source.first.nodes)
    from_source = _reachable((*listed, *source.first.peers), is_here=is_loopback(source.ip))
    peers = _reachable((*from_source, *joined.config.peers), is_here=True)  # our own loopback peers are valid
    synced = sync_state(joined.config, source, peers, options, user)
    known = {joined.node_id, *(peer.node_id for peer in joined.config.peers)}
    if not source.is_tracker and source.node.node_id not in known:
        user.say(
            f'If this node\'s peers lack the blocks that it needs, add "{source.node}" to network.peers in '
            f"{joined.folder / CONFIG}; `join` adds no peers to that file."
        )
    return joined._replace(synced=synced)


def _contact(address: tuple[str, int], folder: Path | None, waiting_key: Path) -> tuple[GenesisSource, bool]:
    """Contact `address`; return the source and whether `waiting_key` was used. Raises PeerFault, ConfigError.

    A network may admit only permitted node keys. This tries a throwaway key, then the keys of existing nodes, and last
    the key file `waiting_key`. That file is created if missing, so that the refusal names the id of the future node.
    """
    # Without a given folder, look in the default folders, which are named "chain-...".
    files = (
        node_folder / DATA / "node.key" for node_folder in ([folder] if folder else sorted(Path().glob("chain-*")))
    )
    for file in (None, *filter(Path.is_file, files)):  # None stands for the throwaway key
        try:
            return asyncio.run(contact(*address, secrets.token_bytes(32) if file is None else load_key(file))), False
        except PeerFault as fault:
            if fault.reason != NOT_PERMITTED:
                raise
    return asyncio.run(contact(*address, load_or_create_key(waiting_key))), True


def _check_resets(source: GenesisSource, accepted: Sequence[Border], remedy: str) -> None:
    """Raise ConfigError if the source follows a reset that is not `accepted` (TERM-42).

    Raises PeerFault if the source presents an ordinary change of term as a reset.
    """
    for reset in map(Border.decode, source.first.resets):
        if not reset.is_reset:
            raise PeerFault("bad-genesis-part", "a reset with a certificate")  # the code for an invalid `GenesisPart`
        if reset not in accepted:
            term = reset.record.number
            raise ConfigError(
                f"the node that you join through says that term {term} began with reset {reset_id(reset)} (the "
                "validators were replaced by hand). Any node can make such a reset, and no fingerprint or trusted "
                f"block proves it; get term-{term}.json from an operator that you trust, and {remedy}; if the "
                "operators have made no such reset, join through another node"
            )


@contextmanager
def _draft_folder(target: Path) -> Iterator[Path]:
    """Yield a temporary folder whose contents appear at `target` if the block succeeds. Raises ConfigError.

    An existing folder is not replaced, since it may be a shell's current folder or a mount point.
    """
    # Work in the nearest existing folder, so that the final rename stays on one file system.
    nearest = next(path for path in (target, *target.parents) if os.path.lexists(path))
    try:
        temporary = tempfile.TemporaryDirectory(prefix=_DRAFT_PREFIX, dir=nearest)
    except OSError as error:
        raise ConfigError(f"{target}: cannot be created in {nearest}: {error.strerror}") from None
    with temporary:
        draft = Path(temporary.name) / "node"
        make_folder(draft)
        yield draft
        if not _is_vacant(target):
            raise ConfigError(f"{target} is no longer empty, and nothing is overwritten; name another --folder")
        if target.exists():
            for path in sorted(draft.iterdir(), key=lambda path: path.name == CONFIG):  # the configuration last
                rename(path, target / path.name)
            sync_folder(target)
        else:
            make_folder(target.parent, is_private=False)
            rename(draft, target)
            sync_folder(target.parent)


def _is_vacant(folder: Path) -> bool:
    """Return whether the folder is missing or empty, apart from a volume's `lost+found` and hidden files."""
    if not folder.is_dir():
        return not folder.exists()
    return all(path.name == "lost+found" for path in visible(folder))


def _check_unchanged(
    joined: Joined, wallet: Wallet, name: str, account: str, trusted: TrustedBlock | None, *, mines: bool
) -> None:
    """Raise ConfigError if an option asks for something else than the existing node does."""
    node, differences = joined.config.node, []
    if name and name != node.name:
        differences.append(f"--name {name}: node.name is {node.name!r}")
    if account and not (wallet.has(account) and wallet.find(account).address == parse_address(node.beneficiary)):
        differences.append(f"--account {account}: node.beneficiary is {node.beneficiary}, another account")
    if not mines and node.miner_threads:
        differences.append(f"--no-mining: node.miner_threads is {node.miner_threads}, not 0")
    if trusted is not None and str(trusted) != node.trust:
        differences.append(f"--trust {trusted}: node.trust is {node.trust!r}")
    if differences:
        raise ConfigError(
            f"{joined.folder} has a node with other settings ({'; '.join(differences)}); omit these options, edit "
            f"{joined.folder / CONFIG}, or name another folder with --folder"
        )


def _choose_free_name(
    source: GenesisSource, wallet: Wallet, name: str, account: str, user: Dialogue, ask_name: Callable[[], str]
) -> tuple[str, str]:
    """Ask for node names until one is free at the tracker, or is this wallet's own. Return (node name, account name).

    If a new account was to be named like the node, it gets the new name too.
    """
    tracker, _ = _find_tracker(source)
    chosen = name
    own_addresses = {one.address for one in wallet.accounts()}
    account_follows_name = account == name and not wallet.has(account)
    while tracker is not None:  # without a tracker any name will do; with one, only `break` ends the loop
        holder = asyncio.run(find_holder(tracker, source.first.chain, source.seed, chosen))
        if holder is None or holder.account in own_addresses:
            break
        user.say(f"The name {chosen} is taken: another key has joined the tracker with it.")
        answer = ask_name()
        try:
            _check_name(answer)
            if account_follows_name and not wallet.has(answer):
                wallet.check_free(answer)
            chosen = answer or chosen
        except ConfigError as error:
            user.say(str(error))
    account = chosen if account_follows_name else account
    if chosen != name:
        user.say(f"In later commands, your name is {chosen}" + (f" and your account {account}." if account else "."))
    return chosen, account


def _check_name(name: str) -> None:
    try:
        check_name(name)
    except DecodeError:
        raise ConfigError(
            f"--name {name!r}: a name must have only printable characters, and at most 64 bytes"
        ) from None


def _check_account_choice(wallet: Wallet, name: str) -> None:
    """Raise ConfigError if no account is named, and the wallet has several but no chosen default."""
    if not name and len(accounts := wallet.accounts()) > 1 and not wallet.has_choice:
        names = ", ".join(account.name for account in accounts)
        raise ConfigError(f"choose the account for the node's block rewards with --account; there are: {names}")


def _account(wallet: Wallet, name: str, user: Dialogue) -> Account:
    """Return the account for the node's rewards: the named or the default one, created if it is missing."""
    if name or not wallet.accounts():
        name = name or ACCOUNT
        if wallet.has(name):
            return wallet.find(name)
        user.say(f"Creating the account {name}; its passphrase protects its key in {wallet.folder}.")
        return wallet.create(name, user.new_passphrase())
    return wallet.default()


def _prepare_existing_node(folder: Path, chain: ChainIdentity, source_address: str) -> bool:
    """Return whether the folder has a node of this chain; False if missing or empty.

    A node without a database gets an empty one. Raises ConfigError, StoreRefused.
    """
    if _is_vacant(folder):
        return False
    file = folder / CONFIG
    data = load_config(NodeConfigFile, file).node.data_dir if file.is_file() else folder / DATA
    finish_swap(data)  # completes an interrupted replacement of the database
    if not (data / "db" / "CURRENT").exists():  # every RocksDB database has this file
        if not file.is_file():
            raise ConfigError(f"{folder} exists, and nothing is overwritten; name another folder with --folder")
        _create_database(load_config(NodeConfigFile, file), chain, source_address)
    store, identity = open_existing(data / "db")
    store.close()
    if (identity.chain_id, identity.genesis_hash) != chain:  # a ChainIdentity is such a tuple
        raise StoreRefused(
            f"{folder} has data of chain {identity.chain_id} (0x{identity.genesis_hash.hex()[:16]}…), and "
            f"{source_address} is on chain {chain.chain_id} (0x{chain.genesis_hash.hex()[:16]}…); "
            "name another folder with --folder"
        )
    if not file.is_file():
        raise ConfigError(f"{folder} has a database of this chain, but no {CONFIG}; name another folder with --folder")
    return True


def _create_database(config: NodeConfigFile, chain: ChainIdentity, source_address: str) -> None:
    """Give a configured node the empty database that its start would make. Raises ConfigError, StoreRefused."""
    node = config.node
    if chain_identity(read_genesis(node.genesis)) != chain:
        raise StoreRefused(
            f"{node.genesis} is not the genesis of {source_address}'s chain; name another folder with --folder"
        )
    open_database(node.genesis, node.data_dir, with_chain=True, options=config.storage.options()).store.close()


def _load_node(folder: Path, chain: ChainIdentity) -> Joined:
    config = load_config(NodeConfigFile, folder / CONFIG)
    node_id = Ed25519Signer(load_or_create_key(config.key_path)).public_key
    protocol = find_protocol(read_genesis(config.node.genesis).protocol)
    resets = list(stored_resets(config.node.data_dir, chain.genesis_hash).values())
    return Joined(
        folder,
        chain,
        node_id,
        config,
        is_new=False,
        has_terms=has_terms(protocol),
        resets=resets,
        enrolls=protocol.enrolls,
    )


def _fetch(source: GenesisSource, file: Path, user: Dialogue) -> None:
    """Download the genesis file."""
    with user.progress("genesis file, KiB", source.first.size >> 10) as report, file.open("wb") as opened:
        asyncio.run(source.save(opened, lambda done: report(done >> 10)))
        opened.flush()
        sync_file(opened.fileno())


def _init_database(draft: Path, source_address: str, chain: ChainIdentity, user: Dialogue) -> OpenDatabase:
    """Compute block 0 from the genesis file and return the new database, closed. Raises ConfigError, PeerFault."""
    file = draft / GENESIS
    try:
        with user.progress("first state of the chain", None):
            database = open_database(file, draft / DATA, with_chain=True)
    except ConfigError as error:
        reason = str(error).replace(f"genesis file {file}: ", "").replace("\n", "; ")
        raise ConfigError(f"{source_address} sent a genesis file that cannot be used here: {reason}") from error
    database.store.close()
    if database.chain != chain:
        actual_hash = database.chain.genesis_hash.hex()
        raise PeerFault(
            "wrong-genesis",
            f"its genesis file has hash 0x{actual_hash}, but its chain has fingerprint 0x{chain.genesis_hash.hex()}",
        )
    return database


def _write_config(
    draft: Path,
    genesis: Genesis,
    source: GenesisSource,
    name: str,
    owner: Account,
    taken: set[int],
    trusted: TrustedBlock | None,
    *,
    mines: bool,
) -> None:
    """Write the configuration, with ports that are not in `taken`, and copy custom modules."""
    protocol = find_protocol(genesis.protocol)
    is_here = is_loopback(source.ip)
    source_as_peer = () if source.is_tracker else (source.node,)
    peers = _reachable((*source_as_peer, *source.first.peers), is_here=is_here)
    tracker, listen = _find_tracker(source)
    # On a sample chain that is open to other machines and lets anyone pay, the node gets a faucet, which funds new
    # users from a sample account. `genesis`, from the database, omits the initial accounts, so the file is read again.
    is_open_sample = genesis.extra_data == SAMPLE_MARK and not is_loopback(listen)
    payer = sample_payer(read_genesis(draft / GENESIS), owner.address) if is_open_sample else None
    if payer is not None:
        create_file(draft / FAUCET_KEY, f"{payer.secret.hex()}\n".encode(), 0o600)
    write_toml(
        draft / CONFIG,
        {
            "node": {
                "name": name,
                "data_dir": DATA,
                "genesis": GENESIS,
                "beneficiary": checksum_address(owner.address),
                "account_key": owner.public_key.hex(),
                # Whether it may take part in consensus: by mining (`seals`), by stake (`enrolls`), or in a later term.
                "active": protocol.seals or protocol.enrolls or has_terms(protocol),
                **({"joined": True} if has_terms(protocol) else {}),  # health checks then expect no votes yet
                **({} if mines else {"miner_threads": 0}),
                **({} if trusted is None else {"trust": str(trusted)}),
            },
            "network": {
                "listen": host_and_port(listen, claim_port(PEER_PORT, taken)),
                "peers": [str(peer) for peer in peers],
                "tracker": str(tracker or ""),
            },
            "rpc": {"listen": f"127.0.0.1:{claim_port(RPC_PORT, taken)}"},
            **({} if payer is None else {"faucet": {"key_file": FAUCET_KEY}}),
        },
    )
    for path in extension_paths(genesis.protocol, genesis.ledger):
        copy_into(draft, path)


def _find_tracker(source: GenesisSource) -> tuple[PeerAddress | None, str]:
    """Return (the tracker's address as seen from this machine, or None; the host at which the new node listens).

    There is at most one tracker, with two addresses. `source.first.tracker` is what the source reports: the tracker
    that a node uses, or a tracker's own listen address, such as 0.0.0.0. `source.tracker` is the same for a node, but
    for a tracker it is the address that we dialled.

    Whoever reaches the tracker must reach the node too. `listen_host(host)` gives loopback for a loopback host, all
    IPv4 interfaces for an IPv4 address, and otherwise EVERYWHERE, which accepts both IP versions.
    """
    tracker = source.tracker
    if tracker is not None and not source.is_tracker and is_loopback(tracker.host):
        # The tracker runs on the source's machine. Only its own answer tells whether other machines reach it, so
        # contact it there, and use it as the source below.
        host = hosts_to_dial(tracker.host, "", source.node.host)[0]
        with suppress(PeerFault):
            answer = asyncio.run(contact(host, tracker.port, source.seed))
            if answer.node.node_id == tracker.node_id:
                source = answer
    if source.is_tracker and source.first.tracker is not None:  # the second test only narrows the type
        # For a remote tracker this is `listen_host` of the dialled host. For one that we reach on loopback, the node
        # listens on all interfaces if the tracker does, and otherwise on loopback.
        return source.node, listen_host_of_member(source.ip, source.first.tracker.host, source.node.host)
    if tracker is None or is_loopback(tracker.host):
        # No tracker, or one known only by a loopback address, which is of use only if the source is on this machine.
        usable_tracker = tracker if is_loopback(source.ip) else None
        return usable_tracker, listen_host(source.ip)
    # The node announces the local address of its connection to the tracker, so it must listen on that IP version. The
    # source may need both versions.
    listen = listen_host(tracker.host)
    return tracker, (EVERYWHERE if listen_host(source.ip) == EVERYWHERE else listen)


def _update_moved_addresses(joined: Joined, source: GenesisSource, user: Dialogue) -> Joined:
    """Update node.toml if the source is a configured peer or tracker that now has another address."""
    network, file = joined.config.network, joined.folder / CONFIG
    current = {source.node.node_id: source.node}  # the addresses known to be up to date, by id
    is_moved_peer = any(peer.node_id == source.node.node_id and peer != source.node for peer in joined.config.peers)
    if is_moved_peer:
        tracker, _ = _find_tracker(source)
        if tracker is not None and tracker.host == source.node.host:  # it has moved with the peer's machine
            current[tracker.node_id] = tracker
    for entry in filter(None, (network.tracker, *network.peers)):
        old = parse_peer(entry)
        new = current.get(old.node_id, old)
        if new == old:
            continue
        before, now = host_and_port(old.host, old.port), host_and_port(new.host, new.port)
        if _replace_string(file, entry, str(new)):
            user.say(f"The node now dials {now} instead of {before}; {file} has the new address.")
        else:
            user.say(f'warning: the node still dials {before}, which `join` cannot change in {file}; set "{new}"')
    return joined._replace(config=load_config(NodeConfigFile, file))


def _replace_string(file: Path, old: str, new: str) -> bool:
    """Replace a string in a TOML file, and keep its comments; return False if it lacks the string or is read-only."""
    text, count = re.subn(f"[\"']{re.escape(old)}[\"']", lambda _: f'"{new}"', read_text(file))
    try:
        if count:
            write_file(file, text)
    except OSError:
        return False
    return count > 0


def _taken_address_warning(url: str, fingerprint: bytes) -> str:
    command = f"raclette wallet pin 0x{fingerprint.hex()} --node {url}"
    return f"warning: the wallet knows another chain at {url}. To sign for this one there: {command}"


def _restore_pin(joined: Joined, wallet: Wallet, user: Dialogue) -> None:
    """Pin this chain at its node's RPC address again, if a sample chain has been pinned there meanwhile."""
    pins, url, fingerprint = Pins(wallet.folder), f"http://{joined.config.rpc.listen}", joined.chain.genesis_hash
    with suppress(ConfigError, OSError):  # the commands that need the pins will report the error
        is_displaced = pins.find(fingerprint) is not None and pins.chain_at(url) not in (None, fingerprint)
        if pins.keeps_for_another(url, fingerprint):
            user.say(_taken_address_warning(url, fingerprint))
        elif is_displaced:
            pins.add(fingerprint, urls=[url])


def _address_warnings(joined: Joined, source: GenesisSource) -> Iterator[str]:
    """Yield warnings about addresses in node.toml that look outdated, but that the user may have set on purpose."""
    network, file = joined.config.network, joined.folder / CONFIG
    if not source.is_tracker:
        return
    if network.tracker and parse_peer(network.tracker).node_id != source.node.node_id:
        yield f'the node uses a tracker with another key; to use this one, set tracker = "{source.node}" in {file}'
    if network.advertise and parse_host_port(network.advertise)[0] != source.own_ip:
        yield (
            f"the node announces {network.advertise}, but reaches the tracker from {source.own_ip}; unless you have "
            f"chosen that address, delete the line `advertise` in {file}"
        )
    host, port = parse_host_port(network.listen)
    if not is_loopback(host):
        return
    _, needed_host = _find_tracker(source)
    if not is_loopback(needed_host):
        setting = f'listen = "{host_and_port(needed_host, port)}"'
        yield f"other machines can reach the tracker, but not this node; for that, set {setting} in {file}"


def _write_service(draft: Path, target: Path) -> None:
    """Write the systemd unit for the folder's final path `target`. Raises ConfigError for an unusable path."""
    program = Path(python_program()).with_name("raclette")
    service = re.sub(r"[^A-Za-z0-9-]", "-", target.name).lstrip("-") or "raclette"
    write_service(draft, service, str(program) if program.exists() else "raclette", target)


def _reachable(peers: Sequence[PeerAddress], *, is_here: bool) -> list[PeerAddress]:
    """Return distinct peers. Loopback addresses count only with `is_here`: if the list comes from this machine."""
    by_id: dict[bytes, PeerAddress] = {}
    for peer in peers:
        if is_here or not is_loopback(peer.host):
            by_id.setdefault(peer.node_id, peer)
    return list(by_id.values())
