"""Conversion of another chain's state to the `alloc` of a new one, and verification against the source's state root.

geth leaves out, without a mark, accounts and slots whose preimages it lacks. Only the root shows that a dump is whole.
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

Accounts = dict[str, dict[str, Any]]

# Every node gets genesis, so the private keys in Besu's sample files must not reach it.
_NOT_READ = ("node", "comment", "privateKey", "secretKey")
_STATE_KEYS = ("nonce", "code", "storage")
_ACCEPTED = 'accepted: {ADDRESS: {"balance": …}}, a genesis, a state of geth, Anvil or Raclette, or a table'


def imported(found: Any, cap: int | None = None) -> tuple[Accounts, list[str]]:
    """Return the accounts of parsed JSON, with balances of at most `cap` wei, and the lines of a summary.

    Raises ConfigError if the state is partial, ambiguous or differs from the root that it states.
    """
    if isinstance(found, dict) and found.keys() == {"root"}:
        raise ConfigError(f"the dump has a root but no account: {PREIMAGES}")
    if isinstance(found, dict) and isinstance(found.get("alloc"), dict):
        found = {"alloc": found["alloc"], "config": found.get("config")}
    given = accounts_in(found)
    if given is None and isinstance(found, dict):
        given = found  # an `alloc` that is empty or has a wrong address, which the ledger names
    if given is None or not all(isinstance(entry, dict) for entry in given.values()):
        raise ConfigError(_ACCEPTED)
    source, root = _source(found) if given is not found else ("", None)
    # Without a nonce, a contract has 0 in the genesis of geth and Besu, and 1 in Raclette's.
    is_foreign = "alloc" in found and isinstance(config := found.get("config"), dict) and "ledger" not in config
    whole = {text: _cleaned(text, entry, is_foreign) for text, entry in given.items()}
    accounts = without_history(whole)
    omitted = "; the history of block hashes (EIP-2935) is omitted" if len(accounts) < len(whole) else ""
    notes = [source] if source else []
    contracts = sum("code" in entry for entry in accounts.values())
    slots = sum(len(entry.get("storage", ())) for entry in accounts.values())
    if contracts or slots or omitted:
        notes.append(f"contracts: {contracts:,}; storage slots: {slots:,}{omitted}")
    if unread := [repr(key) for key in _NOT_READ if any(key in entry for entry in given.values())]:
        notes.append(f"keys not read: {', '.join(unread)}")
    if root is not None:
        _verify(whole, root, found)
        notes.append(f"the accounts match the state root 0x{root.hex()}")
    elif "accounts" in found:
        notes.append("it states no state root, so missing accounts or slots cannot be detected")
    if "accounts" in found or is_foreign:
        notes += _drop_unreachable_storage(accounts)
    return accounts, notes + _limit_balances(accounts, cap)


def dump_of(state: Mapping[bytes, bytes]) -> dict[str, Any]:
    """Return the accounts of a `bank` or `evm` state as geth dumps them, with names. The root covers no names."""
    accounts: dict[bytes, dict[str, Any]] = {}
    reader = DictState(dict(state))
    covered = {key: value for key, value in sorted(state.items()) if is_slot(key) or directory.is_account_key(key)}
    for key, value in covered.items():
        if is_slot(key):
            storage = accounts.setdefault(key[1:-HASH_BYTES], {}).setdefault("storage", {})
            storage["0x" + key[-HASH_BYTES:].hex()] = hex(decode_word(value))
            continue
        account = decode_account(value)
        entry = accounts.setdefault(key, {})
        entry |= {"balance": str(account.balance), "nonce": account.nonce}
        if code := read_code(reader, account.code_hash):
            entry["code"] = "0x" + code.hex()
    for key, value in state.items():
        if (owner := directory.published_by(key)) is not None:
            published = directory.decode_entry(value)
            entry = accounts.setdefault(owner, {})
            entry |= {"name": published.name, "publicKey": "0x" + published.public_key.hex()}
    listed = {checksum_address(owner): accounts[owner] for owner in sorted(accounts)}
    return {"root": "0x" + root_of_state(covered).hex(), "accounts": listed}


def _source(found: Mapping[str, Any]) -> tuple[str, bytes | None]:
    """Return a file's kind, and the state root that it states. Raises ConfigError if it holds only part of a state."""
    if "accounts" not in found:
        return "only the key 'alloc' is read", None
    if "root" in found:
        if found.get("next"):
            raise ConfigError(
                "the dump is partial: it has 'next' (debug_dumpBlock ends after 256 accounts); accepted: the output "
                "of `geth dump` without --limit"
            )
        return "a state dump", _hash(found["root"], "the dump's root")
    if found.get("format", 1) != 1:
        raise ConfigError(
            f"this state has format {quoted(str(found['format']))}; accepted: 1, since a fork's has only its changes"
        )
    if "format" in found:
        return "a state of `raclette dev`", None
    if found.get("blocks") is None or not found.get("best_block_number"):
        return "a state of Anvil", None
    try:
        headers = sorted(
            (block["header"] for block in found["blocks"]), key=lambda one: quantity(one["number"], "block")
        )
        if not headers or any(_hash(headers[0]["parentHash"], "parentHash")):
            raise ConfigError("Anvil's state lacks the first block: a fork has only the accounts that it has fetched")
        # Anvil's first block states the root of an empty state.
        return "a state of Anvil", _hash(headers[-1]["stateRoot"], "stateRoot") if len(headers) > 1 else None
    except (TypeError, KeyError):
        raise ConfigError("'blocks' is malformed; accepted: Anvil's list of blocks with headers") from None


def _hash(value: Any, name: str) -> bytes:
    digits = value.removeprefix("0x") if isinstance(value, str) else ""
    if len(digits) != 2 * HASH_BYTES:
        raise ConfigError(f"{name} is {quoted(str(value))}; accepted: {2 * HASH_BYTES} hex digits")
    return parse_hex(digits)


def _cleaned(text: str, entry: Mapping[str, Any], is_foreign: bool) -> dict[str, Any]:
    """Return an account without unread keys and empty values. Raises ConfigError for ambiguous storage."""
    kept = {key: value for key, value in entry.items() if key not in _NOT_READ}
    for key in _STATE_KEYS:
        if kept.get(key) in (None, "", "0x", {}):
            kept.pop(key, None)
    if "code" in kept and is_foreign:
        kept.setdefault("nonce", 0)
    elif "code" not in kept and kept.get("nonce") in (0, "0", "0x0"):
        del kept["nonce"]
    storage = kept.get("storage", {})
    if not isinstance(storage, dict):
        raise ConfigError(f"the storage of {quoted(text)} is no object; accepted: {{SLOT: VALUE}}")
    if len({slot.lower().removeprefix("0x").lstrip("0") for slot in storage}) < len(storage):
        raise ConfigError(f"the storage of {quoted(text)} has one slot in two spellings; accepted: each slot once")
    return kept


def _verify(accounts: Accounts, root: bytes, found: Mapping[str, Any]) -> None:
    """Raise ConfigError with the cause unless the state that the ledger builds from `accounts` has this root."""
    # The source may hold more money than the ledger accepts, and empty accounts, which the ledger omits.
    bare = {text: {key: entry[key] for key in _STATE_KEYS if key in entry} for text, entry in accounts.items()}
    # The ledger refuses storage without code and nonce, so such accounts have a nonce until the loop below.
    unreachable = set(_with_unreachable_storage(accounts))
    state = make_ledger(CHAIN_ID_DEFAULT).genesis(bare | {text: bare[text] | {"nonce": 1} for text in unreachable})
    for owner, (text, entry) in zip(owners_of(accounts), accounts.items(), strict=True):
        if "balance" in entry or text in unreachable:
            record = state.get(owner) or encode_account(0, 0)
            nonce = 0 if text in unreachable else decode_account(record).nonce
            balance = quantity(entry.get("balance", 0), f"{text}.balance")
            state[owner] = encode_account(nonce, balance, record[-2 * (1 + HASH_BYTES) :])
    if (actual := root_of_state(state)) == root:
        return
    differs = f"the accounts have the state root 0x{actual.hex()}, but the file states 0x{root.hex()}"
    if "root" not in found:
        raise ConfigError(f"{differs}; after anvil_setBalance or another edit, call anvil_mine and dump again")
    for text, entry in accounts.items():
        stated = found["accounts"][text]
        code = parse_hex(entry.get("code", ""))
        if "codeHash" in stated and _hash(stated["codeHash"], "codeHash") != keccak256(code):
            raise ConfigError(f"the code of {text} differs from its codeHash; accepted: a dump without --nocode")
        words = {int(slot, 16).to_bytes(HASH_BYTES): int(word, 16) for slot, word in entry.get("storage", {}).items()}
        storage = {slot: encode_integer(word) for slot, word in words.items() if word}
        if "root" in stated and _hash(stated["root"], "root") != root_of_mapping(storage):
            raise ConfigError(f"the storage of {text} differs from its root; dump without --nostorage, or {PREIMAGES}")
    raise ConfigError(f"{differs}: the dump is truncated or edited, or geth left accounts out; if so, {PREIMAGES}")


def _with_unreachable_storage(accounts: Accounts) -> list[str]:
    """Return the accounts with storage but neither code nor nonce, which creations before EIP-161 could leave."""
    without_code = (text for text, entry in accounts.items() if "storage" in entry and "code" not in entry)
    return [text for text in without_code if not quantity(accounts[text].get("nonce", 0), f"{text}.nonce")]


def _drop_unreachable_storage(accounts: Accounts) -> list[str]:
    """Remove the storage that no code can read, and return a note on it."""
    found = _with_unreachable_storage(accounts)
    for text in found:
        del accounts[text]["storage"]
    said = "accounts whose storage is omitted, since they have neither code nor a nonce"
    return [f"{said}: {len(found):,} ({listing(found, 3)})"] if found else []


def _limit_balances(accounts: Accounts, cap: int | None) -> list[str]:
    """Lower the balances above `cap` wei, and return a note on them. Raises ConfigError if the sum is too large."""
    balances = {text: quantity(entry.get("balance", 0), f"alloc.{text}.balance") for text, entry in accounts.items()}
    lowered = [text for text, balance in balances.items() if cap is not None and balance > cap]
    for text in lowered:
        accounts[text]["balance"] = str(cap)
    if sum(balances.values()) - sum(balances[text] - (cap or 0) for text in lowered) > SUPPLY_WEI_MAX:
        raise ConfigError(
            f"the accounts hold more than 2^{SUPPLY_WEI_MAX.bit_length() - 1} wei together, most of all "
            f"{max(balances, key=balances.__getitem__)}; accepted: with --alloc-cap COINS, which lowers larger balances"
        )
    return [f"balances lowered to --alloc-cap: {len(lowered):,} ({listing(lowered, 3)})"] if lowered else []
