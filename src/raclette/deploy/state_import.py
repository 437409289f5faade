"""Converts another chain's state to `alloc`, the initial accounts in a genesis file, for the option `--alloc`.

The input is parsed JSON in one of these forms:

- a genesis file, with the key "alloc", or a bare `alloc`;
- a dump of the Ethereum node geth or of `dump_of`, with "accounts" and "root";
- a state of `raclette dev`, with "accounts" and "format";
- a state of the development chain Anvil, with "accounts" and perhaps "blocks".

A partial state must be refused. A *fork* (a development chain on top of a remote one) saves only a part of its state.
geth silently omits accounts and storage slots of which it knows only the hash. So if the input has a state root, the
root is recomputed to show that nothing is missing. `PREIMAGES` is the advice on how to get a complete dump from geth.
"""

from collections.abc import Mapping
from typing import Any

from raclette.chain.dict_state import DictState
from raclette.chain.genesis import CHAIN_ID_DEFAULT, owners_of, quantity
from raclette.chain.storage_keys import is_slot
from raclette.chain.trie.bulk import root_of_state
from raclette.chain.trie.persistent import root_of_mapping
from raclette.deploy.foreign_state import PREIMAGES, accounts_in
from raclette.ledgers.bank import directory
from raclette.ledgers.bank.account import encode_account, encode_integer
from raclette.ledgers.bank.bank import SUPPLY_WEI_MAX
from raclette.ledgers.evm import make_ledger
from raclette.ledgers.evm.block_hashes import without_history
from raclette.ledgers.evm.records import decode_account, decode_word, read_code
from raclette.primitives.errors import ConfigError
from raclette.primitives.hashing import HASH_BYTES, keccak256
from raclette.primitives.keys import checksum_address
from raclette.primitives.spelling import parse_hex, quoted
from raclette.primitives.tables import listing

# An `alloc`: address, as the file spells it -> optional fields such as "balance", "nonce", "code" and "storage".
Accounts = dict[str, dict[str, Any]]

# Keys that are dropped from each account. Every node gets the genesis file, so it must not contain the private keys
# that the sample files of the Ethereum node Besu have.
_IGNORED_KEYS = ("node", "comment", "privateKey", "secretKey")
_STATE_KEYS = ("nonce", "code", "storage")  # what the state root covers of an account, besides its balance
_UNKNOWN_FORMAT = (
    'unknown format; accepted: {ADDRESS: {"balance": …}}, a genesis, a state of geth, Anvil or Raclette, or a table'
)


def imported(document: Any, cap: int | None = None) -> tuple[Accounts, list[str]]:
    """Return the accounts of parsed JSON, with balances of at most `cap` wei, and the lines of a summary.

    Raises ConfigError if the state is partial, ambiguous or differs from the root that it states.
    """
    if isinstance(document, dict) and document.keys() == {"root"}:
        raise ConfigError(
            f"the dump has a root but no account: geth omits accounts whose addresses it has not stored; {PREIMAGES}"
        )
    if isinstance(document, dict) and isinstance(document.get("alloc"), dict):
        document = {"alloc": document["alloc"], "config": document.get("config")}  # a genesis: ignore its other keys
    raw_accounts = accounts_in(document)  # in genesis format; for a bare `alloc`, the document itself
    if raw_accounts is None and isinstance(document, dict):
        raw_accounts = document  # an `alloc` that is empty or has a wrong address, which the ledger will report
    if raw_accounts is None or not all(isinstance(entry, dict) for entry in raw_accounts.values()):
        raise ConfigError(_UNKNOWN_FORMAT)
    is_bare_alloc = raw_accounts is document
    format_note, root = ("", None) if is_bare_alloc else _kind_and_root(document)
    # A contract's default nonce is 0 in a genesis of geth or Besu, but 1 in Raclette's, which has `config.ledger`.
    is_foreign_genesis = (
        "alloc" in document and isinstance(config := document.get("config"), dict) and "ledger" not in config
    )
    all_accounts = {
        address: _clean_account(address, entry, is_foreign_genesis) for address, entry in raw_accounts.items()
    }
    # Drop the system contract that stores the source chain's block hashes. The source's state root covers it, so
    # `all_accounts` is what is verified. Both dicts share their entries, so verify before any of these is edited.
    accounts = without_history(all_accounts)
    omitted = "; the history of block hashes (EIP-2935) is omitted" if len(accounts) < len(all_accounts) else ""
    notes = [format_note] if format_note else []
    contracts = sum("code" in entry for entry in accounts.values())
    slots = sum(len(entry.get("storage", ())) for entry in accounts.values())
    if contracts or slots or omitted:
        notes.append(f"contracts: {contracts:,}; storage slots: {slots:,}{omitted}")
    if ignored := [repr(key) for key in _IGNORED_KEYS if any(key in entry for entry in raw_accounts.values())]:
        notes.append(f"keys not read: {', '.join(ignored)}")
    if root is not None:
        _verify_root(all_accounts, root, document)
        notes.append(f"the accounts match the state root 0x{root.hex()}")
    elif "accounts" in document:
        notes.append("it states no state root, so missing accounts or slots cannot be detected")
    if "accounts" in document or is_foreign_genesis:  # a dump or saved state, or another program's genesis
        notes += _drop_unreachable_storage(accounts)
    return accounts, notes + _limit_balances(accounts, cap)


def dump_of(state: Mapping[bytes, bytes]) -> dict[str, Any]:
    """Return the accounts of a `bank` or `evm` state in geth's dump format, for `raclette db alloc`.

    Accounts also get the name and public key that they have registered in the ledger's `directory`. The dump's root
    does not cover these.
    """
    accounts: dict[bytes, dict[str, Any]] = {}
    reader = DictState(dict(state))
    # The root covers only accounts and storage slots.
    covered = {key: value for key, value in sorted(state.items()) if is_slot(key) or directory.is_account_key(key)}
    for key, value in covered.items():
        if is_slot(key):
            # A storage key is a prefix byte, the address, and the slot.
            storage = accounts.setdefault(key[1:-HASH_BYTES], {}).setdefault("storage", {})
            storage["0x" + key[-HASH_BYTES:].hex()] = hex(decode_word(value))
            continue
        account = decode_account(value)  # here the key is the address
        entry = accounts.setdefault(key, {})
        entry |= {"balance": str(account.balance), "nonce": account.nonce}
        if code := read_code(reader, account.code_hash):
            entry["code"] = "0x" + code.hex()
    for key, value in state.items():
        if (owner := directory.published_by(key)) is not None:  # None unless the key is a directory entry's
            published = directory.decode_entry(value)
            entry = accounts.setdefault(owner, {})
            entry |= {"name": published.name, "publicKey": "0x" + published.public_key.hex()}
    listed = {checksum_address(owner): accounts[owner] for owner in sorted(accounts)}
    return {"root": "0x" + root_of_state(covered).hex(), "accounts": listed}


def _kind_and_root(document: Mapping[str, Any]) -> tuple[str, bytes | None]:
    """Return the summary's line on the file's format, and the state root to verify, or None if there is none.

    Raises ConfigError if the file holds only part of a state.
    """
    if "accounts" not in document:
        return "only the key 'alloc' is read", None
    if "root" in document:
        if document.get("next"):  # geth's cursor to further accounts
            raise ConfigError(
                "the dump is partial: it has 'next' (debug_dumpBlock ends after 256 accounts); use the output "
                "of `geth dump` without --limit"
            )
        return "a state dump", _parse_hash(document["root"], "the dump's root")
    if document.get("format", 1) != 1:  # `raclette dev` writes 1 for a complete state; Anvil has no such key
        raise ConfigError(
            f"this state file has format {quoted(str(document['format']))}; only format 1 can be imported, since the "
            "state of a fork has only its changes"
        )
    if "format" in document:
        return "a state of `raclette dev`", None
    if document.get("blocks") is None or not document.get("best_block_number"):  # no block above block 0 is saved
        return "a state of Anvil", None
    try:
        headers = sorted(
            (block["header"] for block in document["blocks"]), key=lambda one: quantity(one["number"], "block")
        )
        # Only block 0 has a parent hash of all zeros.
        if not headers or any(_parse_hash(headers[0]["parentHash"], "parentHash")):
            raise ConfigError(
                "Anvil's state lacks the first block: it seems to be from a fork of another chain, and a fork has "
                "only the accounts that it has fetched; use the state of an Anvil that runs without --fork-url"
            )
        # Anvil's first block states the root of an empty state, so only a later block's root can be verified.
        root = _parse_hash(headers[-1]["stateRoot"], "stateRoot") if len(headers) > 1 else None
        return "a state of Anvil", root
    except TypeError, KeyError:
        raise ConfigError(
            "'blocks' is malformed in this state file; accepted: Anvil's list of blocks with headers"
        ) from None


def _parse_hash(value: Any, name: str) -> bytes:
    digits = value.removeprefix("0x") if isinstance(value, str) else ""
    if len(digits) != 2 * HASH_BYTES:
        raise ConfigError(f"{name} is {quoted(str(value))}; accepted: {2 * HASH_BYTES} hex digits")
    return parse_hex(digits)


def _clean_account(address: str, entry: Mapping[str, Any], is_foreign_genesis: bool) -> dict[str, Any]:
    """Return an account without `_IGNORED_KEYS` and empty values. Raises ConfigError for ambiguous storage."""
    account = {key: value for key, value in entry.items() if key not in _IGNORED_KEYS}
    for key in _STATE_KEYS:
        if account.get(key) in (None, "", "0x", {}):
            account.pop(key, None)
    if "code" in account and is_foreign_genesis:
        account.setdefault("nonce", 0)  # or else Raclette's default for contracts, 1, would apply
    elif "code" not in account and account.get("nonce") in (0, "0", "0x0"):
        del account["nonce"]  # 0 is the default without code
    storage = account.get("storage", {})
    if not isinstance(storage, dict):
        raise ConfigError(f"the storage of {quoted(address)} is not a JSON object; accepted: {{SLOT: VALUE}}")
    distinct_slots = {slot.lower().removeprefix("0x").lstrip("0") for slot in storage}  # "0x0A" and "a" are one slot
    if len(distinct_slots) < len(storage):
        raise ConfigError(
            f"the storage of {quoted(address)} has one slot in two spellings, such as 0x1 and 0x01; remove one of them"
        )
    return account


def _verify_root(accounts: Accounts, root: bytes, document: Mapping[str, Any]) -> None:
    """Raise ConfigError with the cause unless the state that the ledger builds from `accounts` has this root."""
    # Build the state without balances, and write them in afterwards: the source may hold more money than the ledger
    # accepts, and empty accounts, which the ledger omits.
    unfunded = {
        address: {key: entry[key] for key in _STATE_KEYS if key in entry} for address, entry in accounts.items()
    }
    # The ledger refuses storage without code and nonce, so such accounts have a nonce until the loop below.
    unreachable = set(_with_unreachable_storage(accounts))
    acceptable = unfunded | {address: unfunded[address] | {"nonce": 1} for address in unreachable}
    state = make_ledger(CHAIN_ID_DEFAULT).genesis(acceptable)  # state key -> encoded value
    # `address` is the text in the file. `owner` is its 20 bytes, which are the account's state key.
    for owner, (address, entry) in zip(owners_of(accounts), accounts.items(), strict=True):
        if "balance" in entry or address in unreachable:
            record = state.get(owner) or encode_account(0, 0)
            nonce = 0 if address in unreachable else decode_account(record).nonce
            balance = quantity(entry.get("balance", 0), f"{address}.balance")
            # A record is the RLP list [nonce, balance, storage root, code hash], and each hash has one length byte.
            encoded_hashes = record[-2 * (1 + HASH_BYTES) :]
            state[owner] = encode_account(nonce, balance, encoded_hashes)
    if (actual := root_of_state(state)) == root:
        return
    # The roots differ. Look for the most specific cause to report.
    differs = f"the accounts have the state root 0x{actual.hex()}, but the file states 0x{root.hex()}"
    if "root" not in document:  # the root came from Anvil's last block, which does not cover later edits
        raise ConfigError(
            f"{differs}; after anvil_setBalance or another edit, call anvil_mine and then save Anvil's state to the "
            "file again (anvil_dumpState)"
        )
    for address, entry in accounts.items():
        stated = document["accounts"][address]  # geth's own entry, whose "root" is that of the account's storage
        code = parse_hex(entry.get("code", ""))
        if "codeHash" in stated and _parse_hash(stated["codeHash"], "codeHash") != keccak256(code):
            raise ConfigError(
                f"the code of {address} differs from its codeHash; create the file again: run `geth dump` without "
                "--nocode"
            )
        words = {int(slot, 16).to_bytes(HASH_BYTES): int(word, 16) for slot, word in entry.get("storage", {}).items()}
        storage = {slot: encode_integer(word) for slot, word in words.items() if word}
        if "root" in stated and _parse_hash(stated["root"], "root") != root_of_mapping(storage):
            raise ConfigError(
                f"the storage of {address} differs from its root (the hash that the dump states for it); create the "
                f"file again with `geth dump` without --nostorage, or {PREIMAGES}"
            )
    raise ConfigError(
        f"{differs}: the dump is truncated or edited, or geth left accounts out; in the last case, {PREIMAGES}"
    )


def _with_unreachable_storage(accounts: Accounts) -> list[str]:
    """Return the accounts with storage but neither code nor nonce, which creations before EIP-161 could leave."""
    without_code = (address for address, entry in accounts.items() if "storage" in entry and "code" not in entry)
    return [address for address in without_code if not quantity(accounts[address].get("nonce", 0), f"{address}.nonce")]


def _drop_unreachable_storage(accounts: Accounts) -> list[str]:
    """Remove, in place, the storage that no code can read. Return the summary's line on it, if any."""
    addresses = _with_unreachable_storage(accounts)
    for address in addresses:
        del accounts[address]["storage"]
    note = "accounts whose storage is omitted, since they have neither code nor a nonce"
    return [f"{note}: {len(addresses):,} ({listing(addresses, 3)})"] if addresses else []


def _limit_balances(accounts: Accounts, cap: int | None) -> list[str]:
    """Cap the balances at `cap` wei in place; return a note, if any. Raises ConfigError if the sum is too large."""
    balances = {
        address: quantity(entry.get("balance", 0), f"alloc.{address}.balance") for address, entry in accounts.items()
    }
    lowered = [address for address, balance in balances.items() if cap is not None and balance > cap]
    for address in lowered:
        accounts[address]["balance"] = str(cap)
    excess = sum(balances[address] - (cap or 0) for address in lowered)
    if sum(balances.values()) - excess > SUPPLY_WEI_MAX:
        raise ConfigError(
            f"the accounts hold more than 2^{SUPPLY_WEI_MAX.bit_length() - 1} wei together, and the richest is "
            f"{max(balances, key=balances.__getitem__)}; add --alloc-cap COINS, which lowers larger balances"
        )
    return [f"balances lowered to --alloc-cap: {len(lowered):,} ({listing(lowered, 3)})"] if lowered else []
