"""Call and creation opcodes, with their gas costs and gas forwarding (Yellow Paper, H.2).

Each EVM opcode here returns a `Call`, which `execution` runs while the calling frame waits. `Frame.run` has already
checked the stack's size and charged the fixed gas. A call's *obstacle* is the reason why it cannot start: unlike a
failed `frame.require`, it fails only the nested call, and the caller continues.
"""

from raclette.chain.transaction import NONCE_MAX
from raclette.ledgers.evm.addresses import created_address, delegate_of, salted_address
from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.plain.code import Code
from raclette.ledgers.evm.plain.frame import Call, Frame, Operation, Outcome
from raclette.ledgers.evm.plain.memory import words
from raclette.ledgers.evm.plain.opcodes.environment import address_of
from raclette.ledgers.evm.schedule import (
    DEPTH_MAX,
    GAS_CALL_VALUE,
    GAS_KECCAK_WORD,
    GAS_NEW_ACCOUNT,
    GAS_WARM,
    STIPEND,
)


def _call(frame: Frame, _: list[int]) -> Outcome:
    gas, to, value, *memory_ranges = frame.pop(7)  # seven stack items, top first
    if value:
        frame.require_writable()  # halts the frame within a static call
    address = address_of(to)
    sender = frame.call.address
    return _prepare_call(frame, "CALL", gas, memory_ranges, sender, address, code_address=address, value=value)


def _call_code(frame: Frame, _: list[int]) -> Outcome:
    """Run another account's code on the caller's storage; the value goes from the caller to itself."""
    gas, to, value, *memory_ranges = frame.pop(7)
    sender = address = frame.call.address
    return _prepare_call(frame, "CALLCODE", gas, memory_ranges, sender, address, address_of(to), value)


def _delegate_call(frame: Frame, _: list[int]) -> Outcome:
    """Run like CALLCODE, keeping the caller's sender and value (EIP-7)."""
    gas, to, *memory_ranges = frame.pop(6)
    call = frame.call
    return _prepare_call(
        frame, "DELEGATECALL", gas, memory_ranges, call.sender, call.address, address_of(to), call.value
    )


def _static_call(frame: Frame, _: list[int]) -> Outcome:
    """Call with state changes forbidden, also in nested calls (EIP-214)."""
    gas, to, *memory_ranges = frame.pop(6)
    address = address_of(to)
    sender = frame.call.address
    return _prepare_call(frame, "STATICCALL", gas, memory_ranges, sender, address, code_address=address, value=0)


def _prepare_call(
    frame: Frame,
    kind: str,
    gas: int,
    memory_ranges: list[int],
    sender: bytes,
    address: bytes,
    code_address: bytes,
    value: int,
) -> Outcome:
    """Charge for a call and build it: the code of `code_address` will run on the storage and balance of `address`.

    `gas` is the amount that the caller asks to forward, and `memory_ranges` locate input and output in its memory.
    """
    input_at, input_size, output_at, output_size = memory_ranges
    world, fork, transfers_value = frame.world, frame.context.fork, kind != "DELEGATECALL"
    data = frame.read(input_at, input_size)
    frame.expand_memory(output_at, output_size)
    frame.charge_access(code_address)  # extra gas for the transaction's first access to the account (EIP-2929)
    code = _resolve_code(frame, code_address)
    sent_wei = value if transfers_value else 0
    if sent_wei:
        frame.charge(GAS_CALL_VALUE)
    # EIP-161: a call without value creates no account. A dead account is an absent or empty one.
    if kind == "CALL" and world.is_dead(address) and (value or fork < Fork.SPURIOUS):
        frame.charge(GAS_NEW_ACCOUNT)
    # Before this fork (EIP-150) the requested gas is not capped, and a caller that asks for too much runs out of gas.
    if fork >= Fork.TANGERINE:
        gas = min(gas, _forwardable_gas(frame))
    frame.charge(gas)
    if sent_wei:
        gas += STIPEND  # a callee that receives value gets this gas on top of what is forwarded
    return Call(
        kind,
        sender,
        address,
        code_address,
        code,
        data,
        value,
        gas,
        depth=frame.call.depth + 1,
        paid=transfers_value,
        static=frame.call.static or kind == "STATICCALL",
        output_at=output_at,
        output_size=output_size,
        obstacle=_obstacle(frame, sent_wei),
    )


def _resolve_code(frame: Frame, address: bytes) -> Code:
    """Return the code that a call of `address` runs, following a delegation (EIP-7702)."""
    code = frame.world.code(address)
    delegate = delegate_of(code.raw) if frame.context.fork >= Fork.PRAGUE else None
    if delegate is None:
        return code
    # The fixed gas covers only one account, so the access to the delegate is charged in full.
    frame.charge(GAS_WARM)
    frame.charge_access(delegate)
    return frame.world.code(delegate)


def _forwardable_gas(frame: Frame) -> int:
    """Return the most gas that a call can forward: all but 1/64, which limits the call depth by gas (EIP-150)."""
    return frame.gas - frame.gas // 64


def _obstacle(frame: Frame, sent_wei: int) -> str | None:
    """Return why a call cannot start, or None."""
    if frame.call.depth >= DEPTH_MAX:
        return "call-depth"
    return "call-funds" if sent_wei > frame.world.account(frame.call.address).balance else None


def _create(frame: Frame, _: list[int]) -> Outcome:
    value, offset, size = frame.pop(3)
    return _prepare_creation(frame, "CREATE", value, offset, size, salt=None)


def _create2(frame: Frame, _: list[int]) -> Outcome:
    """Create a contract at an address derived from salt and init code (EIP-1014)."""
    value, offset, size, salt = frame.pop(4)
    return _prepare_creation(frame, "CREATE2", value, offset, size, salt)


def _prepare_creation(frame: Frame, kind: str, value: int, offset: int, size: int, salt: int | None) -> Outcome:
    """Charge for a creation and build the call of its init code, which is in memory. `salt` is None for CREATE."""
    frame.require_writable()
    # A chain can restrict which senders' transactions may deploy contracts.
    frame.require(frame.context.may_create, "creation-not-permitted")
    world, prices, creator = frame.world, frame.context.prices, frame.call.address
    # Init code is priced per 32-byte word. CREATE2 also pays for hashing it to derive the address.
    frame.charge(words(size) * (prices.initcode_word + (0 if salt is None else GAS_KECCAK_WORD)))
    initcode = frame.read(offset, size)
    frame.require(prices.initcode_max is None or size <= prices.initcode_max, "initcode-size")  # EIP-3860
    gas = _forwardable_gas(frame) if frame.context.fork >= Fork.TANGERINE else frame.gas
    frame.charge(gas)
    nonce = world.account(creator).nonce
    address = created_address(creator, nonce) if salt is None else salted_address(creator, salt, initcode)
    # NONCE_MAX is the highest nonce that can still be incremented (EIP-2681).
    obstacle = _obstacle(frame, value) or ("nonce-max" if nonce > NONCE_MAX else None)
    if obstacle is None:
        world.change(creator, nonce=nonce + 1)
        frame.warm(address)  # counts as accessed from now on, even if the creation fails (EIP-2929)
        obstacle = "address-taken" if world.is_taken(address) else None
    # The new address is both the call's account and its code address, and the call data is empty.
    return Call(
        kind, creator, address, address, Code(initcode), b"", value, gas, frame.call.depth + 1, obstacle=obstacle
    )


# An operation gets the frame and its stack. These ignore the second argument, and use `frame.pop`.
OPERATIONS: dict[str, Operation] = {
    "CALL": _call,
    "CALLCODE": _call_code,
    "DELEGATECALL": _delegate_call,
    "STATICCALL": _static_call,
    "CREATE": _create,
    "CREATE2": _create2,
}
