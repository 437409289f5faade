"""Setting ERC-20 balances and allowances, for `anvil_dealERC20` and `anvil_setERC20Allowance`.

A token's storage layout is unknown, so it is found by experiment. The getter is called once to see which slots it
reads. Each of these is then overridden with a probe value, until the getter returns that value.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterator
from functools import partial

from raclette.chain.ledger import BlockContext, StateReader
from raclette.chain.storage_keys import is_slot, slot_key
from raclette.dev.chain import DevChain
from raclette.ledgers.evm.abi import encode
from raclette.ledgers.evm.contract import Message
from raclette.ledgers.evm.overrides import AccountOverride, overlay_with_overrides
from raclette.ledgers.evm.records import decode_word
from raclette.primitives.errors import Refused
from raclette.primitives.hashing import keccak256
from raclette.rpc.errors import server_error
from raclette.rpc.witness import Witness

_GAS = 10_000_000
_WORD_BITS = 256
# A probe value that no real balance has.
_PROBE = int.from_bytes(b"raclette")


def set_token_balance(dev: DevChain, context: BlockContext, token: bytes, owner: bytes, amount: int) -> None:
    """Set a token balance. Raises RpcError if the contract does not keep it in a plain slot."""
    _set_getter_result(dev, context, token, _encode_call("balanceOf(address)", owner), amount)


def set_allowance(
    dev: DevChain, context: BlockContext, token: bytes, owner: bytes, spender: bytes, amount: int
) -> None:
    """Set a token allowance. Raises RpcError if the contract does not keep it in a plain slot."""
    _set_getter_result(dev, context, token, _encode_call("allowance(address,address)", owner, spender), amount)


def _encode_call(signature: str, *addresses: bytes) -> bytes:
    return keccak256(signature.encode())[:4] + encode(["address"] * len(addresses), addresses)


def _set_getter_result(dev: DevChain, context: BlockContext, token: bytes, calldata: bytes, amount: int) -> None:
    """Edit storage so that calling `token` with `calldata` returns `amount`. Raises RpcError."""
    message = Message(sender=bytes(20), nonce=0, to=token, value=0, data=calldata, gas=_GAS)

    def call_getter(state: StateReader) -> int | None:
        try:
            output = dev.ledger.call(message, context, state).output
        except Refused:
            return None
        return int.from_bytes(output[:32]) if len(output) >= 32 else None

    def call_with_slot(address: bytes, slot: int, word: int) -> int | None:
        return call_getter(overlay_with_overrides(dev.state, {address: AccountOverride(storage={slot: word})}))

    # `overlay_with_overrides` gives a throwaway overlay of the state, and `Witness` records the keys that are read.
    witness = Witness(overlay_with_overrides(dev.state, {}))
    call_getter(witness)
    for address, slot in _slots_read(witness):
        getter_result = partial(call_with_slot, address, slot)
        if (field := _find_field(getter_result)) is not None:
            shift, bits = field
            other_bits = decode_word(dev.state.get(slot_key(address, slot))) & ~((2**bits - 1) << shift)
            is_too_wide = amount >> bits != 0
            if is_too_wide or getter_result(other_bits | amount << shift) != amount:
                raise server_error(f"this contract cannot store the amount {amount}: it has {bits} bits for it")
            dev.edit(address, storage={slot: other_bits | amount << shift})
            return
    raise server_error("no storage slot holds this value directly: the contract is not an ordinary ERC-20 token")


def _find_field(getter_result: Callable[[int], int | None]) -> tuple[int, int] | None:
    """Return offset and width, in bits, of the part of a slot that the getter returns; None if there is none.

    `getter_result` gives the getter's result with a word in the slot. A token may pack other values into it.
    """
    # Rule out unrelated slots early. Zero alone cannot decide, since the getter may return a default for an empty slot.
    if getter_result(0) != 0 and getter_result(_PROBE) != _PROBE:
        return None
    shift = next(
        (shift for shift in range(0, _WORD_BITS - _PROBE.bit_length(), 8) if getter_result(_PROBE << shift) == _PROBE),
        None,
    )
    if shift is None:
        return None
    # The field ends at the first bit that the getter does not return.
    return shift, bisect_left(
        range(_WORD_BITS - shift), True, key=lambda bit: getter_result(1 << (shift + bit)) != 1 << bit
    )


def _slots_read(witness: Witness) -> Iterator[tuple[bytes, int]]:
    """Yield (address, slot) for each storage key that was read. A key is a prefix byte, the address and the slot."""
    return ((key[1:21], int.from_bytes(key[21:])) for key in witness.seen if is_slot(key))
