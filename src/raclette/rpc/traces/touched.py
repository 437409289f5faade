"""Tracer of the accounts and slots that a transaction accessed, before and after. Source: geth's prestateTracer.

It observes state reads and writes instead of opcodes, so it can use the native EVM.

A `Witness` wraps the state and records the original value of each accessed key. An account's key is its address; a
storage slot's key is a prefix byte, the address and the slot number.
"""

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

from raclette.chain.header import ADDRESS_BYTES
from raclette.chain.ledger import StateReader
from raclette.chain.storage_keys import is_slot
from raclette.ledgers.evm.addresses import created_address
from raclette.ledgers.evm.contract import EMPTY_CODE_HASH, AccountRecord
from raclette.ledgers.evm.records import decode_account, decode_word, read_code, read_slot
from raclette.rpc.render import hex_data
from raclette.rpc.traces.replay import ReplayedTransaction, Tracer
from raclette.rpc.witness import Witness

if TYPE_CHECKING:  # the Python EVM is imported only for tracing
    from raclette.ledgers.evm.plain.tracing import ExecutionObserver

# A nonexistent account.
NO_ACCOUNT = AccountRecord(0, 0, EMPTY_CODE_HASH)


class Touched(NamedTuple):
    """An accessed account, with its accessed slots as (before, after)."""

    address: bytes
    before: AccountRecord
    after: AccountRecord
    # True for a self-destructed contract, whatever else it changed.
    is_gone: bool
    slots: Mapping[int, tuple[int, int]]


def execute_recording_accesses(
    replayed: ReplayedTransaction, watcher: ExecutionObserver | None = None
) -> tuple[list[Touched], bytes]:
    """Execute the transaction; return the accessed accounts by address and its output. Raises Refused."""
    witness, message = Witness(replayed.state), replayed.message
    to = message.to or created_address(message.sender, message.nonce)
    signers = [each.authority for each in message.authorizations or () if each.authority is not None]
    # Read these accounts so that they are always reported. The signers are those of EIP-7702 authorisations.
    for address in (message.sender, to, replayed.context.beneficiary, *signers):
        witness.get(address)
    output = replayed.execute(watcher, state=witness).output
    return list(_touched_accounts(witness.touched, replayed.state)), output


def _touched_accounts(originals: Mapping[bytes, bytes | None], state: StateReader) -> Iterator[Touched]:
    """Pair the original value of each accessed account and slot with its value in `state`, sorted by address."""
    slots: dict[bytes, dict[int, tuple[int, int]]] = {}
    for key in sorted(filter(is_slot, originals)):
        address, slot = key[1 : 1 + ADDRESS_BYTES], int.from_bytes(key[1 + ADDRESS_BYTES :])
        slots.setdefault(address, {})[slot] = decode_word(originals[key]), read_slot(state, address, slot)
    for address in sorted(key for key in originals if len(key) == ADDRESS_BYTES):
        old_record, new_record = originals[address], state.get(address)
        before = NO_ACCOUNT if old_record is None else decode_account(old_record)
        after = NO_ACCOUNT if new_record is None else decode_account(new_record)
        is_gone = new_record is None and before.code_hash != EMPTY_CODE_HASH
        yield Touched(address, before, after, is_gone, slots.get(address, {}))


# JSON


class PrestateOptions(NamedTuple):
    """Options of the state tracer. `changes`: only differences; `empty`: include nonexistent accounts."""

    changes: bool = False
    code: bool = True
    storage: bool = True
    empty: bool = False


def state_tracer(options: PrestateOptions) -> Tracer:
    """Return a tracer of the accounts before the transaction, or of its changes."""

    def trace(replayed: ReplayedTransaction) -> bytes:
        touched, _ = execute_recording_accesses(replayed)
        before: dict[str, Any] = {}
        after: dict[str, Any] = {}
        for account in touched:
            if options.changes and not account.is_gone:
                changes = _changes(account, replayed.state, options)
                if changes is None:
                    continue
                after[hex_data(account.address)] = changes
            if account.before == NO_ACCOUNT and not options.empty:
                continue
            # A diff lists only the changed slots that were not zero, except for a self-destructed contract.
            all_slots = not options.changes or account.is_gone
            slots = {slot: old for slot, (old, new) in account.slots.items() if all_slots or (old and old != new)}
            before[hex_data(account.address)] = _account_json(account.before, slots, replayed.state, options)
        return replayed.budget.encode({"post": after, "pre": before} if options.changes else before)

    return trace


def _account_json(
    account: AccountRecord, slots: Mapping[int, int], state: StateReader, options: PrestateOptions
) -> dict[str, Any]:
    fields: dict[str, Any] = {"balance": hex(account.balance)}
    if account.nonce:
        fields["nonce"] = account.nonce
    if options.code and account.code_hash != EMPTY_CODE_HASH:
        fields |= _code_json(account, state)
    if options.storage and slots:
        fields["storage"] = _slots_json(slots)
    return fields


def _changes(touched: Touched, state: StateReader, options: PrestateOptions) -> dict[str, Any] | None:
    """Return the changed fields without cleared slots, or None if nothing changed."""
    _, before, after, _, slots = touched
    changed = {slot: new for slot, (old, new) in slots.items() if old != new} if options.storage else {}
    fields: dict[str, Any] = {}
    if after.balance != before.balance:
        fields["balance"] = hex(after.balance)
    if after.nonce != before.nonce:
        fields["nonce"] = after.nonce
    if options.code and after.code_hash != before.code_hash:
        fields |= _code_json(after, state)
    if nonzero := {slot: new for slot, new in changed.items() if new}:
        fields["storage"] = _slots_json(nonzero)
    return fields if fields or changed else None


def _code_json(account: AccountRecord, state: StateReader) -> dict[str, str]:
    return {"code": hex_data(read_code(state, account.code_hash)), "codeHash": hex_data(account.code_hash)}


def _slots_json(slots: Mapping[int, int]) -> dict[str, str]:
    return {f"0x{slot:064x}": f"0x{word:064x}" for slot, word in slots.items()}
