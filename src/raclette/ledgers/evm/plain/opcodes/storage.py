"""Opcodes for storage, transient storage, logs and SELFDESTRUCT.

Each function implements an EVM opcode; `Frame.run` has already checked the stack's size and charged the fixed gas.
`frame.world` is the journalled state. `frame.warm` marks an address or slot as accessed, and returns True if it was
*cold*: this is the transaction's first access, which costs more (EIP-2929).
"""

from raclette.chain.receipt import SELF_DESTRUCT
from raclette.ledgers.evm.contract import Log, Move
from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.plain.frame import CallResult, Frame, Operation
from raclette.ledgers.evm.plain.opcodes.environment import address_of
from raclette.ledgers.evm.schedule import (
    GAS_COLD_ACCOUNT,
    GAS_COLD_SLOT,
    GAS_LOG_BYTE,
    GAS_NEW_ACCOUNT,
    GAS_WARM,
    GAS_WRITE,
    GAS_WRITE_NEW,
    STIPEND,
)


def _load(frame: Frame, stack: list[int]) -> None:
    address, slot = frame.call.address, stack.pop()
    if frame.warm((address, slot)):
        frame.charge(GAS_COLD_SLOT - GAS_WARM)  # the fixed gas has covered a warm access
    stack.append(frame.world.slots(address)[slot])


def _store(frame: Frame, stack: list[int]) -> None:
    frame.require_writable()  # halts the frame within a static call
    context, world, address = frame.context, frame.world, frame.call.address
    slot, new = stack.pop(), stack.pop()
    # EIP-2200: a frame with no more than the stipend (the 2,300 gas that come with a value transfer) may not write,
    # whatever the write costs.
    frame.require(context.fork < Fork.ISTANBUL or frame.gas > STIPEND, "out-of-gas")
    cold_gas = GAS_COLD_SLOT if frame.warm((address, slot)) else 0
    current = world.slots(address)[slot]
    # Constantinople has net metering, Petersburg does not, and all forks from Istanbul on do.
    if context.fork >= Fork.ISTANBUL or context.fork == Fork.CONSTANTINOPLE:
        gas, refund = _net_price(
            context.fork, world.original(address, slot), current, new, context.prices.refund_clearing
        )
    else:
        # Filling a zero slot costs more than any other write, and clearing a slot earns a refund.
        gas = GAS_WRITE if current or not new else GAS_WRITE_NEW
        refund = context.prices.refund_clearing if current and not new else 0
    frame.charge(cold_gas + gas)
    world.refund += refund
    world.write(address, slot, new)


def _net_price(fork: Fork, original: int, current: int, new: int, clear_refund: int) -> tuple[int, int]:
    """Return (gas, refund) by net metering, which charges a transaction's net change (EIP-1283, 2200, 2929, 3529).

    `original` is the slot's value at the start of the transaction. A negative refund takes back an earlier one.
    """
    read_gas = GAS_WARM if fork >= Fork.BERLIN else 800 if fork >= Fork.ISTANBUL else 200  # the price of SLOAD
    write_gas = GAS_WRITE - GAS_COLD_SLOT if fork >= Fork.BERLIN else GAS_WRITE
    if current == new:
        return read_gas, 0
    if current == original:
        if not original:
            return GAS_WRITE_NEW, 0
        return write_gas, 0 if new else clear_refund
    # An earlier write of this transaction has paid for changing the slot, so only the refunds need correcting.
    refund = 0
    if original:
        # Grant the refund if this write clears the slot; take it back if this write refills a cleared slot.
        refund += (clear_refund if not new else 0) - (clear_refund if not current else 0)
    if new == original:  # there is no net change, so the first write should have cost only a read
        refund += (write_gas if original else GAS_WRITE_NEW) - read_gas
    return read_gas, refund


def _load_transient(frame: Frame, stack: list[int]) -> None:
    stack.append(frame.world.transient[frame.call.address, stack.pop()])


def _store_transient(frame: Frame, stack: list[int]) -> None:
    frame.require_writable()
    # The slot is popped first, then the value. `put(table, key, value)` is a write that a revert undoes.
    frame.world.put(frame.world.transient, (frame.call.address, stack.pop()), stack.pop())


def _log(topic_count: int) -> Operation:
    def operation(frame: Frame, stack: list[int]) -> None:
        frame.require_writable()
        offset, size, *topics = frame.pop(2 + topic_count)
        frame.charge(GAS_LOG_BYTE * size)
        data = frame.read(offset, size)
        frame.world.logs.append(Log(frame.call.address, tuple(word.to_bytes(32) for word in topics), data))

    return operation


def _self_destruct(frame: Frame, stack: list[int]) -> CallResult:
    """Send the balance to a beneficiary, and schedule the account's deletion.

    Since Cancun (EIP-6780), the account is deleted only if this transaction created it.
    """
    frame.require_writable()
    fork, world, address = frame.context.fork, frame.world, frame.call.address
    beneficiary, balance = address_of(stack.pop()), world.account(address).balance
    if frame.warm(beneficiary):
        frame.charge(GAS_COLD_ACCOUNT)
    # A dead (absent or empty) beneficiary costs the gas of a new account (EIP-150); since EIP-161 only if it is paid.
    if fork >= Fork.TANGERINE and world.is_dead(beneficiary) and (balance or fork < Fork.SPURIOUS):
        frame.charge(GAS_NEW_ACCOUNT)
    world.moves.append(Move(SELF_DESTRUCT, address, beneficiary, balance))  # lists the transfer in the receipt
    world.credit(beneficiary, balance)
    world.debit(address, balance)
    if fork < Fork.CANCUN or world.created[address]:
        # An account that names itself as beneficiary burns its balance.
        world.change(address, balance=0)
        if not world.destroyed[address]:
            world.refund += frame.context.prices.refund_selfdestruct
            world.put(world.destroyed, address, True)
    return CallResult(error=None, gas=frame.gas, output=b"")


OPERATIONS: dict[str, Operation] = {
    "SLOAD": _load,
    "SSTORE": _store,
    "TLOAD": _load_transient,
    "TSTORE": _store_transient,
    **{f"LOG{topic_count}": _log(topic_count) for topic_count in range(5)},
    "SELFDESTRUCT": _self_destruct,
}
