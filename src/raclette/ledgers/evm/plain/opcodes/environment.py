"""Opcodes that read the call, other accounts and the block, and KECCAK256 (Yellow Paper, H.2).

Each function implements an EVM opcode; `Frame.run` has already checked the stack's size and charged the fixed gas. The
copying opcodes pop the memory offset, the source offset and the size, in that order.

`frame.call` holds the call's inputs, `frame.context` the transaction's values, its `environment` those of the block,
and `frame.world` the accounts. `frame.read` and `frame.copy` access the memory, and charge gas for growing it.
"""

from collections.abc import Callable

from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.plain.frame import Frame, Operation
from raclette.ledgers.evm.plain.memory import words
from raclette.ledgers.evm.schedule import GAS_KECCAK_WORD, HASHES_KEPT
from raclette.primitives.hashing import keccak256

_ADDRESS_MAX = 2**160 - 1


def address_of(word: int) -> bytes:
    """Return the address in a word's last 20 bytes."""
    return (word & _ADDRESS_MAX).to_bytes(20)


def _pushes(value_of: Callable[[Frame], int]) -> Operation:
    """Build an operation that pushes one value and pops nothing."""

    def operation(frame: Frame, stack: list[int]) -> None:
        stack.append(value_of(frame))

    return operation


def _random(frame: Frame) -> int:
    """Return PREVRANDAO, or the difficulty before the merge (EIP-4399)."""
    environment = frame.context.environment
    return int.from_bytes(environment.random) if frame.context.fork >= Fork.PARIS else environment.difficulty


def _keccak256(frame: Frame, stack: list[int]) -> None:
    offset, size = stack.pop(), stack.pop()
    frame.charge(GAS_KECCAK_WORD * words(size))
    stack.append(int.from_bytes(keccak256(frame.read(offset, size))))


def _balance(frame: Frame, stack: list[int]) -> None:
    address = address_of(stack.pop())
    frame.charge_access(address)  # extra gas for the transaction's first access to the account (EIP-2929)
    stack.append(frame.world.account(address).balance)


def _call_data_load(frame: Frame, stack: list[int]) -> None:
    offset = stack.pop()
    stack.append(int.from_bytes(frame.call.data[offset : offset + 32].ljust(32, b"\0")))


def _call_data_copy(frame: Frame, stack: list[int]) -> None:
    frame.copy(frame.call.data, stack.pop(), stack.pop(), stack.pop())


def _code_copy(frame: Frame, stack: list[int]) -> None:
    frame.copy(frame.code.raw, stack.pop(), stack.pop(), stack.pop())


def _ext_code_size(frame: Frame, stack: list[int]) -> None:
    address = address_of(stack.pop())
    frame.charge_access(address)
    stack.append(len(frame.world.code(address).raw))


def _ext_code_copy(frame: Frame, stack: list[int]) -> None:
    address = address_of(stack.pop())
    frame.charge_access(address)
    frame.copy(frame.world.code(address).raw, stack.pop(), stack.pop(), stack.pop())


def _ext_code_hash(frame: Frame, stack: list[int]) -> None:
    """Push the code hash; 0 for an absent or empty account (EIP-1052)."""
    address = address_of(stack.pop())
    frame.charge_access(address)
    world = frame.world
    stack.append(0 if world.is_dead(address) else int.from_bytes(world.account(address).code_hash))


def _return_data_copy(frame: Frame, stack: list[int]) -> None:
    """Copy the latest nested call's output; reading past its end halts the frame instead of padding (EIP-211)."""
    target, offset, size = stack.pop(), stack.pop(), stack.pop()
    frame.copy(frame.returned, target, offset, size)  # first, since a lack of gas takes precedence as the error
    frame.require(offset + size <= len(frame.returned), "return-data")


def _block_hash(frame: Frame, stack: list[int]) -> None:
    """Push the hash of one of the previous 256 blocks (HASHES_KEPT); 0 for any other number."""
    number, current = stack.pop(), frame.context.environment.number
    is_known = max(current - HASHES_KEPT, 0) <= number < current
    stack.append(int.from_bytes(frame.context.block_hash(number)) if is_known else 0)


def _blob_hash(frame: Frame, stack: list[int]) -> None:
    """Push one of the transaction's blob hashes (EIP-4844)."""
    index, blobs = stack.pop(), frame.context.blobs
    stack.append(int.from_bytes(blobs[index]) if index < len(blobs) else 0)


OPERATIONS: dict[str, Operation] = {
    "KECCAK256": _keccak256,
    "ADDRESS": _pushes(lambda frame: int.from_bytes(frame.call.address)),
    "BALANCE": _balance,
    "ORIGIN": _pushes(lambda frame: int.from_bytes(frame.context.origin)),
    "CALLER": _pushes(lambda frame: int.from_bytes(frame.call.sender)),
    "CALLVALUE": _pushes(lambda frame: frame.call.value),
    "CALLDATALOAD": _call_data_load,
    "CALLDATASIZE": _pushes(lambda frame: len(frame.call.data)),
    "CALLDATACOPY": _call_data_copy,
    "CODESIZE": _pushes(lambda frame: len(frame.code.raw)),
    "CODECOPY": _code_copy,
    "GASPRICE": _pushes(lambda frame: frame.context.gas_price),
    "EXTCODESIZE": _ext_code_size,
    "EXTCODECOPY": _ext_code_copy,
    "RETURNDATASIZE": _pushes(lambda frame: len(frame.returned)),
    "RETURNDATACOPY": _return_data_copy,
    "EXTCODEHASH": _ext_code_hash,
    "BLOCKHASH": _block_hash,
    "COINBASE": _pushes(lambda frame: int.from_bytes(frame.context.environment.beneficiary)),
    "TIMESTAMP": _pushes(lambda frame: frame.context.environment.timestamp),
    "NUMBER": _pushes(lambda frame: frame.context.environment.number),
    "PREVRANDAO": _pushes(_random),
    "GASLIMIT": _pushes(lambda frame: frame.context.environment.gas_limit),
    "CHAINID": _pushes(lambda frame: frame.context.environment.chain_id),
    "SELFBALANCE": _pushes(lambda frame: frame.world.account(frame.call.address).balance),
    "BASEFEE": _pushes(lambda frame: frame.context.environment.base_fee),
    "BLOBHASH": _blob_hash,
    "BLOBBASEFEE": _pushes(lambda frame: frame.context.environment.blob_base_fee),
}
