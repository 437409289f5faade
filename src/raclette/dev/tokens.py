"""Setting ERC-20 balances and allowances: the getter's slot is found by overriding each slot that it reads in turn."""

from bisect import bisect_left
from collections.abc import Callable, Iterator
from functools import partial

from raclette.chain.ledger import BlockContext, StateReader
from raclette.chain.storage_keys import is_slot, slot_key
from raclette.dev.chain import DevChain
from raclette.ledgers.evm.abi import encode
from raclette.ledgers.evm.contract import Message
from raclette.ledgers.evm.overrides import AccountOverride, suppose
from raclette.ledgers.evm.records import decode_word
from raclette.primitives.errors import Refused
from raclette.primitives.hashing import keccak256
from raclette.rpc.errors import server_error
from raclette.rpc.witness import Witness

_GAS = 10_000_000
_WORD_BITS = 256
# A probe value that no real balance has.
_MARK = int.from_bytes(b"raclette")


def set_holding(dev: DevChain, context: BlockContext, token: bytes, owner: bytes, amount: int) -> None:
    """Set a token balance. Raises RpcError if the contract does not keep it in a plain slot."""
    _set(dev, context, token, _call("balanceOf(address)", owner), amount)


def set_allowance(
    dev: DevChain, context: BlockContext, token: bytes, owner: bytes, spender: bytes, amount: int
) -> None:
    """Set a token allowance. Raises RpcError if the contract does not keep it in a plain slot."""
    _set(dev, context, token, _call("allowance(address,address)", owner, spender), amount)


def _call(signature: str, *addresses: bytes) -> bytes:
    return keccak256(signature.encode())[:4] + encode(["address"] * len(addresses), addresses)


def _set(dev: DevChain, context: BlockContext, token: bytes, question: bytes, amount: int) -> None:
    message = Message(bytes(20), 0, token, 0, question, _GAS)

    def ask(state: StateReader) -> int | None:
        try:
            output = dev.ledger.call(message, context, state).output
        except Refused:
            return None
        return int.from_bytes(output[:32]) if len(output) >= 32 else None

    def ask_with(address: bytes, slot: int, word: int) -> int | None:
        return ask(suppose(dev.state, {address: AccountOverride(storage={slot: word})}))

    witness = Witness(suppose(dev.state, {}))
    ask(witness)
    for address, slot in _slots(witness):
        answer = partial(ask_with, address, slot)
        if (field := _find_field(answer)) is not None:
            shift, bits = field
            others = decode_word(dev.state.get(slot_key(address, slot))) & ~((2**bits - 1) << shift)
            if amount >> bits or answer(others | amount << shift) != amount:
                raise server_error(f"this contract cannot keep the number {amount}: it has {bits} bits for it")
            dev.edit(address, storage={slot: others | amount << shift})
            return
    raise server_error("no storage slot holds this value directly: the contract is no ordinary token")


def _find_field(answer: Callable[[int], int | None]) -> tuple[int, int] | None:
    """Return offset and width, in bits, of the part of a slot that the getter returns; None if there is none.

    `answer` gives the getter's result with a word in the slot. A token may pack other values into it.
    """
    if answer(0) != 0 and answer(_MARK) != _MARK:  # an empty slot may stand for a default
        return None
    shift = next(
        (shift for shift in range(0, _WORD_BITS - _MARK.bit_length(), 8) if answer(_MARK << shift) == _MARK), None
    )
    if shift is None:
        return None
    return shift, bisect_left(range(_WORD_BITS - shift), True, key=lambda bit: answer(1 << (shift + bit)) != 1 << bit)


def _slots(witness: Witness) -> Iterator[tuple[bytes, int]]:
    return ((key[1:21], int.from_bytes(key[21:])) for key in witness.seen if is_slot(key))
