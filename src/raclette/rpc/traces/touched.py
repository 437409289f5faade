"""Tracer of the accounts and slots that a transaction accessed, before and after. Source: geth's prestateTracer.

It observes state reads and writes instead of opcodes, so it can use the native EVM.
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


def execute_and_look(
    turn: ReplayedTransaction, watcher: "ExecutionObserver | None" = None
) -> tuple[list[Touched], bytes]:
    """Execute the transaction; return the accessed accounts by address and its output. Raises Refused."""
    witness, message = Witness(turn.state), turn.message
    to = message.to or created_address(message.sender, message.nonce)
    signers = [each.authority for each in message.authorizations or () if each.authority is not None]
    for address in (message.sender, to, turn.context.beneficiary, *signers):
        witness.get(address)
    output = turn.execute(watcher, state=witness).output
    return list(_touched(witness.touched, turn.state)), output


def _touched(seen: Mapping[bytes, bytes | None], state: StateReader) -> Iterator[Touched]:
    slots: dict[bytes, dict[int, tuple[int, int]]] = {}
    for key in sorted(filter(is_slot, seen)):
        address, slot = key[1 : 1 + ADDRESS_BYTES], int.from_bytes(key[1 + ADDRESS_BYTES :])
        slots.setdefault(address, {})[slot] = decode_word(seen[key]), read_slot(state, address, slot)
    for address in sorted(key for key in seen if len(key) == ADDRESS_BYTES):
        record, now = seen[address], state.get(address)
        before = NO_ACCOUNT if record is None else decode_account(record)
        after = NO_ACCOUNT if now is None else decode_account(now)
        is_gone = now is None and before.code_hash != EMPTY_CODE_HASH
        yield Touched(address, before, after, is_gone, slots.get(address, {}))


# JSON


class PrestateOptions(NamedTuple):
    """Options of the state tracer. `changes`: only differences; `empty`: include nonexistent accounts."""

    changes: bool = False
    code: bool = True
    storage: bool = True
    empty: bool = False


def state_tracer(shown: PrestateOptions) -> Tracer:
    """Return a tracer of the accounts before the transaction, or of its changes."""

    def trace(turn: ReplayedTransaction) -> bytes:
        touched, _ = execute_and_look(turn)
        before: dict[str, Any] = {}
        after: dict[str, Any] = {}
        for each in touched:
            if shown.changes and not each.is_gone:
                changes = _changes(each, turn.state, shown)
                if changes is None:
                    continue
                after[hex_data(each.address)] = changes
            if each.before == NO_ACCOUNT and not shown.empty:
                continue
            is_whole = not shown.changes or each.is_gone
            slots = {slot: old for slot, (old, new) in each.slots.items() if is_whole or (old and old != new)}
            before[hex_data(each.address)] = _account_json(each.before, slots, turn.state, shown)
        return turn.budget.encode({"post": after, "pre": before} if shown.changes else before)

    return trace


def _account_json(
    account: AccountRecord, slots: Mapping[int, int], state: StateReader, shown: PrestateOptions
) -> dict[str, Any]:
    fields: dict[str, Any] = {"balance": hex(account.balance)}
    if account.nonce:
        fields["nonce"] = account.nonce
    if shown.code and account.code_hash != EMPTY_CODE_HASH:
        fields |= _code_json(account, state)
    if shown.storage and slots:
        fields["storage"] = _slots_json(slots)
    return fields


def _changes(touched: Touched, state: StateReader, shown: PrestateOptions) -> dict[str, Any] | None:
    """Return the changed fields without cleared slots, or None if nothing changed."""
    _, before, after, _, slots = touched
    changed = {slot: new for slot, (old, new) in slots.items() if old != new} if shown.storage else {}
    fields: dict[str, Any] = {}
    if after.balance != before.balance:
        fields["balance"] = hex(after.balance)
    if after.nonce != before.nonce:
        fields["nonce"] = after.nonce
    if shown.code and after.code_hash != before.code_hash:
        fields |= _code_json(after, state)
    if left := {slot: new for slot, new in changed.items() if new}:
        fields["storage"] = _slots_json(left)
    return fields if fields or changed else None


def _code_json(account: AccountRecord, state: StateReader) -> dict[str, str]:
    return {"code": hex_data(read_code(state, account.code_hash)), "codeHash": hex_data(account.code_hash)}


def _slots_json(slots: Mapping[int, int]) -> dict[str, str]:
    return {f"0x{slot:064x}": f"0x{word:064x}" for slot, word in slots.items()}
