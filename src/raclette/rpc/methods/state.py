"""RPC methods for account state: balances, nonces, code, storage and proofs.

Each handler reads the state after the block that `ref` names by number, hash or tag, such as "latest".
`context.lookup.require_state` returns that block's (header, state), or raises RpcError if it is unknown or pruned.
The *ledger*, the chain's state machine, interprets the state. On a ledger without contracts, code and storage read
as empty. The handlers' docstrings appear in the RPC reference.

JSON-RPC has two hex forms: a *quantity* (`hex`) has no leading zeros, and *data* (`hex_data`) has two digits a byte.
"""

import sys
from typing import Any, NamedTuple

from raclette.chain.header import EMPTY_ROOT, Header
from raclette.chain.ledger import StateReader
from raclette.chain.storage_keys import is_account
from raclette.chain.trie.proof import verify_proof
from raclette.ledgers.bank.account import EMPTY_CODE_HASH
from raclette.ledgers.permissions import PERMISSIONS
from raclette.primitives import rlp
from raclette.primitives.errors import Misuse, UnknownQuery
from raclette.primitives.hashing import keccak256
from raclette.rpc.errors import SERVER_ERROR, TOO_MANY, RpcError, invalid_parameters, server_error
from raclette.rpc.lookup import has_contracts, require_accounts, state_not_kept
from raclette.rpc.parameter_types import (
    ADDRESS,
    BLOCK,
    KNOWN_BLOCK,
    LATEST,
    BlockRef,
    Kind,
    read_address,
    read_data,
    read_list,
)
from raclette.rpc.render import hex_data
from raclette.rpc.table import Context, MethodTable, Parameter, Reads

# Most storage slots in one eth_getProof (as in geth) or eth_getStorageValues.
STORAGE_KEYS_MAX = 1_024
SLOT_BYTES = 32
_ACCOUNT_FIELDS = 4  # nonce, balance, storage root and code hash
_ZERO_WORD = "0x" + "00" * 32


class Slot(NamedTuple):
    """A storage slot's 32-byte key and its spelling in the response of eth_getProof (see `_read_slot`)."""

    key: bytes
    shown: str


def ask_ledger(context: Context, path: str, arguments: list[Any], state: StateReader) -> Any:
    """Run the ledger's query named `path`, such as "balance". Raises RpcError if it is unknown or misused."""
    try:
        return context.view.ledger.query(path, arguments, state)
    except UnknownQuery as error:
        raise RpcError(SERVER_ERROR, str(error), {"reason": error.reason}) from None
    except Misuse as error:
        raise server_error(str(error)) from None


async def list_permissions(context: Context, header: Header) -> Any:
    """Return who holds which permissions after a block, for handlers in other modules. Raises RpcError.

    The query reads every holder, so it runs in a thread with a limited share of the CPU, on a snapshot that new blocks
    do not change.
    """
    state = (await context.lookup.snapshot(context.view, header)).state
    return await context.lookup.run_throttled(context.client, lambda: ask_ledger(context, PERMISSIONS, [], state))


async def balance(context: Context, address: bytes, ref: BlockRef) -> str:
    """Return the account's balance after the block."""
    _, state = await context.lookup.require_state(context.view, ref)
    return hex(ask_ledger(context, "balance", [address], state))


async def transaction_count(context: Context, address: bytes, ref: BlockRef) -> str:
    """Return the account's next nonce; `pending` includes its transactions in the mempool."""
    require_accounts(context.view)  # raises if the ledger has no Ethereum accounts
    if ref.tag == "pending":
        return hex(context.view.next_nonce(address))
    _, state = await context.lookup.require_state(context.view, ref)
    return hex(ask_ledger(context, "nonce", [address], state))


async def code(context: Context, address: bytes, ref: BlockRef) -> str:
    """Return the account's code, or 0x."""
    _, state = await context.lookup.require_state(context.view, ref)
    ledger = context.view.ledger
    return hex_data(ledger.code(address, state)) if has_contracts(ledger) else "0x"


async def storage_at(context: Context, address: bytes, slot: Slot, ref: BlockRef) -> str:
    """Return a 32-byte word of the account's storage; zeros if unset."""
    _, state = await context.lookup.require_state(context.view, ref)
    return hex_data(_slot_value(context, address, slot, state).to_bytes(SLOT_BYTES))


async def storage_values(context: Context, wanted: dict[bytes, list[Slot]], ref: BlockRef) -> dict[str, list[str]]:
    """Return storage words of several accounts by address, at most 1,024 in total."""
    if not any(wanted.values()):
        raise invalid_parameters("empty request")
    if sum(map(len, wanted.values())) > STORAGE_KEYS_MAX:
        raise RpcError(TOO_MANY, f"too many slots (max {STORAGE_KEYS_MAX})")
    _, state = await context.lookup.require_state(context.view, ref)
    return {
        hex_data(address): [hex_data(_slot_value(context, address, slot, state).to_bytes(SLOT_BYTES)) for slot in slots]
        for address, slots in wanted.items()
    }


def _slot_value(context: Context, address: bytes, slot: Slot, state: StateReader) -> int:
    ledger = context.view.ledger
    return ledger.slot(address, int.from_bytes(slot.key), state) if has_contracts(ledger) else 0


async def proof(context: Context, address: bytes, slots: list[Slot], ref: BlockRef) -> dict[str, Any]:
    """Return the account and slots with Merkle proofs of presence or absence (EIP-1186).

    The account's proof starts at the block's `stateRoot`, each slot's at the account's `storageHash`.
    """
    require_accounts(context.view)
    header, state = await context.lookup.require_state(context.view, ref)
    # Read the values before the next await, during which the chain may advance and change a live `state`.
    words = [_slot_value(context, address, slot, state) for slot in slots]
    trie_nodes = await context.lookup.prove(context.view, header, address)
    if trie_nodes is None:  # pruned; an absent account would still have a proof
        raise state_not_kept(context.view, header)
    # Verifying the proof yields the stored record, or None if the account does not exist.
    record = verify_proof(header.state_root, keccak256(address), trie_nodes)
    # The state trie also holds the ledger's other records, whose keys can look like addresses.
    if record is not None and not is_account(record):
        raise server_error(
            f"{hex_data(address)} is the state key of another record, such as an election; it is not an account"
        )
    # An absent account is reported as an empty one. RLP encodes a zero nonce or balance as b"".
    fields = (b"", b"", EMPTY_ROOT, EMPTY_CODE_HASH) if record is None else _account_fields(record)
    nonce, amount, storage_hash, code_hash = fields
    proofs: list[list[bytes]] | None = [[]] * len(slots)  # an empty storage trie needs no nodes to prove absence
    if storage_hash != EMPTY_ROOT:
        keys = [int.from_bytes(slot.key) for slot in slots]
        proofs = await context.lookup.prove_slots(context.view, header, address, keys)
    if proofs is None:
        raise state_not_kept(context.view, header)
    return {
        "address": hex_data(address),
        "accountProof": [hex_data(node) for node in trie_nodes],
        "balance": hex(int.from_bytes(amount, "big")),
        "nonce": hex(int.from_bytes(nonce, "big")),
        "storageHash": hex_data(storage_hash),
        "codeHash": hex_data(code_hash),
        "storageProof": [
            {"key": slot.shown, "value": hex(word), "proof": list(map(hex_data, path))}
            for slot, word, path in zip(slots, words, proofs, strict=True)
        ],
    }


def _account_fields(record: bytes) -> tuple[bytes, ...]:
    items = rlp.decode_list(record, _ACCOUNT_FIELDS)
    return tuple(rlp.as_bytes(item) for item in items)


def _read_slot(value: Any) -> Slot:
    """Parse up to 64 hex digits, with or without 0x. As in geth, 32 bytes are echoed as data, fewer as a quantity.

    The dispatcher prefixes a ValueError with "invalid argument N", but sends an RpcError with exactly its own text.
    """
    if not isinstance(value, str):
        raise ValueError("non-string where hex data is expected")
    digits = value[2:] if value[:2] in ("0x", "0X") else value
    if len(digits) > 2 * SLOT_BYTES:
        raise invalid_parameters(f'storage key too long (want at most {SLOT_BYTES} bytes): "{value[:100]}"')
    try:
        data = read_data("0x" + "0" * (len(digits) % 2) + digits)
    except ValueError:
        raise invalid_parameters(f'invalid hex in storage key: "{value}"') from None
    shown = hex_data(data) if len(data) == SLOT_BYTES else hex(int.from_bytes(data, "big"))
    return Slot(data.rjust(SLOT_BYTES, b"\0"), shown)


def _read_slots_by_address(value: Any) -> dict[bytes, list[Slot]]:
    if not isinstance(value, dict):
        raise ValueError("not an object")
    if len(value) > STORAGE_KEYS_MAX:
        raise RpcError(TOO_MANY, f"too many accounts (max {STORAGE_KEYS_MAX})")
    # The lists have no limit here, since `storage_values` limits their total.
    return {read_address(address): read_list(_read_slot, sys.maxsize)(slots) for address, slots in value.items()}


# Types of parameters: name, description, parser and example.
SLOT = Kind("slot", "A storage slot: up to 32 bytes in hex, or a quantity.", _read_slot, "0x0")
SLOTS = Kind("slots", "Storage slots.", read_list(_read_slot, STORAGE_KEYS_MAX), [])
SLOTS_BY_ADDRESS = Kind("slots by address", "An object.", _read_slots_by_address, {ADDRESS.example: ["0x0"]})


def register(table: MethodTable) -> None:
    """Add this file's methods. `add(...)` returns a decorator for the handler, which gets the parameters parsed.

    `Reads` lets a development chain that continues a remote one forward requests about remote blocks. A `Parameter`
    takes a name, a type and optionally a default. For the tag "pending", the type BLOCK has a block built from the
    mempool, whereas KNOWN_BLOCK passes the tag on, and lookups read it as "latest".
    """
    address, block = Parameter("address", ADDRESS), Parameter("block", BLOCK, LATEST)
    add = table.add
    add("eth_getBalance", Reads.STATE, address, block, returns="quantity (wei)", example="0x56bc75e2d63100000")(balance)
    add(
        "eth_getTransactionCount",
        Reads.STATE,
        address,
        Parameter("block", KNOWN_BLOCK, LATEST, example="pending"),
        returns="quantity",
        example="0x7",
    )(transaction_count)
    add("eth_getCode", Reads.STATE, address, block, returns="data", example="0x")(code)
    add("eth_getStorageAt", Reads.STATE, address, Parameter("slot", SLOT), block, returns="data", example=_ZERO_WORD)(
        storage_at
    )
    add(
        "eth_getStorageValues",
        Reads.STATE,
        Parameter("slots", SLOTS_BY_ADDRESS),
        block,
        returns="object",
        example={ADDRESS.example: [_ZERO_WORD]},
    )(storage_values)
    add(
        "eth_getProof",
        Reads.PROOF,
        address,
        Parameter("slots", SLOTS),
        Parameter("block", KNOWN_BLOCK, LATEST),
        returns="object",
        example={"address": ADDRESS.example, "accountProof": ["0xf9…"], "balance": "0x1", "nonce": "0x0", "…": "…"},
    )(proof)
