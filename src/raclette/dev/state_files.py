"""Saves and loads a development chain's accounts, without blocks, as JSON that Foundry's node Anvil can read too.

    {"format": 1, "time": 1765000000, "accounts": {"0x…": {"balance": "0x…", "nonce": 1, "code": "0x…", …}}}

They serve `raclette dev --state`, `anvil_dumpState` and `anvil_loadState`. Files of other programs are read too, but
never overwritten. Accounts have the form of a genesis file's `alloc`. There are two formats:

1. An ordinary chain saves whole accounts. Loading one replaces all its storage.
2. A *fork*, which continues a remote chain (`dev.origin`) from one of its blocks, saves only the local changes, and its
   `genesis`, which names that block. A slot with the value zero was cleared locally; unlisted slots stay on loading.

`write` and `read` make and parse the text, and touch no file. `restore` applies it to the chain's state, a flat map of
bytes in which an address is the key of its account's record, and each storage slot has a key of its own.
"""

import gzip
import json
from collections.abc import Mapping
from hashlib import sha256
from pathlib import Path
from typing import Any, NamedTuple

from raclette.chain.genesis import Genesis, quantity
from raclette.chain.storage_keys import is_slot, slot_key, slots_of
from raclette.chain.transaction import CHAIN_ID_MAX
from raclette.chain.validator_registry import read_roll
from raclette.deploy.foreign_state import accounts_in, parse_state, unpack
from raclette.dev.chain import DevChain
from raclette.dev.fork.fork_block import fork_block_of
from raclette.dev.parameter_types import TIME_MAX
from raclette.ledgers.bank.directory import is_account_key, read_entry
from raclette.ledgers.evm.block_hashes import without_history
from raclette.ledgers.evm.contract import EMPTY_CODE_HASH
from raclette.ledgers.evm.records import decode_account, encode_account, read_code
from raclette.ledgers.evm.standard_contracts import common_contracts
from raclette.primitives import rlp
from raclette.primitives.errors import ConfigError
from raclette.primitives.keys import checksum_address, parse_address
from raclette.store.text_files import read_bytes

FORMAT, FORKED_FORMAT = 1, 2
# Anvil requires these keys and accepts null.
_FOR_ANVIL = {"block": None, "best_block_number": None}
_OWN_KEYS = {"format", "genesis", "time", "accounts", *_FOR_ANVIL}


class Saved(NamedTuple):
    """A parsed state file: accounts, and the last block's time if given.

    `genesis` is set for a fork, `chain_id` for a network's genesis file, `is_own` if `write` made the whole file.
    """

    accounts: Mapping[str, Any]
    time: int | None
    genesis: Genesis | None = None
    chain_id: int | None = None
    is_own: bool = False


def write(dev: DevChain) -> str:
    """Return the current state as JSON text, including edits made without a transaction, such as a set balance."""
    storages: dict[bytes, dict[str, str]] = {}  # address -> slot -> value, the last two in hex
    records: dict[bytes, bytes] = {}  # address -> encoded account
    for key, value in sorted(dev.entries()):
        if is_slot(key):
            word = rlp.as_bytes(rlp.decode(value)).rjust(32, b"\0")
            # A slot's key is a prefix byte, the address (20 bytes) and the slot.
            storages.setdefault(key[1:21], {})["0x" + key[21:].hex()] = "0x" + word.hex()
        elif is_account_key(key):
            records[key] = value
    # The node id of each account in the validator registry.
    nodes = {account: node for node, account in read_roll(dev.state)}
    accounts = {}
    for address, record in records.items():
        account = decode_account(record)
        # Anvil needs all four fields.
        fields: dict[str, Any] = {
            "balance": hex(account.balance),
            "nonce": account.nonce,
            "code": "0x" + read_code(dev.state, account.code_hash).hex(),
            "storage": storages.get(address, {}),
        }
        # The account may have registered a name in the ledger's directory.
        if (entry := read_entry(address, dev.state)) is not None:
            fields |= {"name": entry.name, "publicKey": "0x" + entry.public_key.hex()}
        if address in nodes:
            fields["node"] = "0x" + nodes[address].hex()
        accounts[checksum_address(address)] = fields
    if dev.origin is None:
        # A new chain starts with these accounts. List the deleted ones as empty, or they would return after loading.
        for address in map(parse_address, (*dev.genesis.alloc, *common_contracts())):
            if address not in records:
                accounts[checksum_address(address)] = {"balance": "0x0", "nonce": 0, "code": "0x", "storage": {}}
    preamble: dict[str, Any] = {"format": FORMAT, **_FOR_ANVIL}
    if dev.origin is not None:
        preamble = {"format": FORKED_FORMAT, "genesis": dev.genesis.to_json()}
    return json.dumps(preamble | {"time": dev.head.timestamp, "accounts": accounts}, indent=1) + "\n"


def fingerprint(state: Path) -> str:
    """Return the file's SHA-256, or an empty string if it does not exist. Raises OSError."""
    return sha256(read_bytes(state)).hexdigest() if state.exists() else ""


def safe_save_path(state: Path, initial_fingerprint: str | None = None) -> Path:
    """Return the path to save to, so that nobody else's data is overwritten.

    That is `state`, unless another program wrote that file, or it no longer has its `initial_fingerprint` (None skips
    this check). Then state-1.json, state-2.json and so on are tried by the same rule.
    """
    path, number = state, 0
    while path.exists() and not (_is_own(path) and initial_fingerprint in (None, fingerprint(path))):
        number += 1
        path = state.with_name(f"{state.stem}-{number}{state.suffix}")
    return path


def _is_own(file: Path) -> bool:
    try:
        return read(unpack(read_bytes(file))).is_own
    except ConfigError:
        return False


def read(text: str) -> Saved:
    """Parse a state file. Raises ConfigError."""
    document = parse_state(text)
    accounts = accounts_in(document)
    if accounts is None:
        raise ConfigError(
            "this is not a saved state: it has no accounts; use a file written by `raclette dev --state` or by Anvil"
        )
    version = document.get("format", FORMAT)
    if version not in (FORMAT, FORKED_FORMAT):
        raise ConfigError(f"this state file has format {version!r}; this program reads {FORMAT} and {FORKED_FORMAT}")
    genesis = Genesis.from_json(document.get("genesis", {})) if version == FORKED_FORMAT else None
    # Anvil's dumps have the time in "block", and genesis files have the chain id in "config".
    block = document.get("block")
    time = document.get("time", block.get("timestamp") if isinstance(block, dict) else None)
    config = document.get("config")
    chain_id = config.get("chainId") if isinstance(config, dict) else None
    return Saved(
        without_history(accounts),  # the old chain's block hashes (EIP-2935) do not apply
        None if time is None else quantity(time, "time", high=TIME_MAX),
        genesis,
        None if chain_id is None else quantity(chain_id, "config.chainId", low=1, high=CHAIN_ID_MAX),
        # `write` always sets "format", uses no other keys than these, and leaves Anvil's keys null.
        is_own="format" in document and document.keys() <= _OWN_KEYS and not any(map(document.get, _FOR_ANVIL)),
    )


def dump(dev: DevChain) -> bytes:
    """Return the gzipped state for `anvil_dumpState`."""
    return gzip.compress(write(dev).encode(), compresslevel=1, mtime=0)


def load(packed: bytes, dev: DevChain) -> None:
    """Replace the accounts that a dump contains; others stay. Raises ConfigError."""
    restore(read(unpack(packed)), dev)  # `unpack` accepts plain text, gzip and hex


def restore(saved: Saved, dev: DevChain) -> None:
    """Replace the accounts that a parsed state contains; others stay. Raises ConfigError."""
    # Convert the accounts into raw state entries. A value of None deletes its key.
    entries: dict[bytes, bytes | None] = dict(dev.ledger.genesis(saved.accounts))
    if saved.genesis is None:  # the file has whole accounts, so their old slots are deleted
        entries |= _deletions(saved.accounts)
        old_slots = [key for address in filter(is_account_key, entries) for key in dev.state.keys(slots_of(address))]
        entries = dict.fromkeys(old_slots) | entries  # the file's slots override these deletions
    else:
        fork_block = fork_block_of(saved.genesis)
        if fork_block is None or dev.origin is None or fork_block.hash != dev.origin.fork_block.hash:
            raise ConfigError(
                f"this state was saved from a fork of {fork_block and fork_block.description}; load it into a fork of "
                "the same block (--fork URL --fork-block NUMBER)"
            )
        # A contract may have storage on the remote chain even if the file lists none.
        # So set the record's storage flag for every account with code.
        for address, record in [(key, value) for key, value in entries.items() if is_account_key(key) and value]:
            account = decode_account(record)
            entries[address] = encode_account(account, has_storage=account.code_hash != EMPTY_CODE_HASH)
        entries |= _deletions(saved.accounts)
    dev.put(entries)
    if saved.time is not None and saved.time > dev.clock.now():  # the clock never moves back
        dev.move_clock(saved.time - dev.clock.now())


def _deletions(accounts: Mapping[str, Any]) -> dict[bytes, None]:
    """Map to None the state keys of zero slots, and of accounts without code, balance and nonce."""
    deletions: dict[bytes, None] = {}
    for address_text, entry in accounts.items():
        address, storage = parse_address(address_text), entry.get("storage") or {}
        deletions |= {slot_key(address, int(slot, 16)): None for slot, word in storage.items() if not int(word, 16)}
        has_code = entry.get("code") not in (None, "", "0x")
        # `quantity` parses a decimal or hex number; its second argument only labels errors.
        if not (
            has_code or quantity(entry.get("balance", 0), address_text) or quantity(entry.get("nonce", 0), address_text)
        ):
            deletions[address] = None
    return deletions
