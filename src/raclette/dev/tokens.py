"""Setting ERC-20 balances and allowances: the getter's slot is found by overriding each slot that it reads in turn."""

from collections.abc import Iterator

from raclette.chain.ledger import BlockContext, StateReader
from raclette.chain.storage_keys import is_slot
from raclette.dev.chain import DevChain
from raclette.ledgers.evm.abi import encode
from raclette.ledgers.evm.contract import Message
from raclette.ledgers.evm.overrides import AccountOverride, suppose
from raclette.primitives.errors import Refused
from raclette.primitives.hashing import keccak256
from raclette.rpc.errors import server_error
from raclette.rpc.witness import Witness

_GAS = 10_000_000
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

    witness = Witness(suppose(dev.state, {}))
    ask(witness)
    for address, slot in _slots(witness):
        if ask(suppose(dev.state, {address: AccountOverride(storage={slot: _MARK})})) == _MARK:
            if ask(suppose(dev.state, {address: AccountOverride(storage={slot: amount})})) != amount:
                raise server_error(f"this contract cannot keep the number {amount}: it has fewer bits for it")
            dev.edit(address, storage={slot: amount})
            return
    raise server_error("no storage slot holds this value directly: the contract is no ordinary token")


def _slots(witness: Witness) -> Iterator[tuple[bytes, int]]:
    return ((key[1:21], int.from_bytes(key[21:])) for key in witness.seen if is_slot(key))
