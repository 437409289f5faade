"""Ethereum's transaction tests: encoded transactions and their validity in each fork."""

from collections.abc import Iterator
from functools import partial

from raclette.chain.transaction import decode_authored
from raclette.lab.ethereum.reading import FORKS, Json, hex_to_bytes, hex_to_int
from raclette.lab.ethereum.verdict import Case
from raclette.ledgers.evm.admission import flaw, intrinsic_gas
from raclette.ledgers.evm.envelope import message_of, types_of
from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.machines import MachineFactory
from raclette.primitives.errors import DecodeError, Refused


def transaction_cases(name: str, test: Json) -> Iterator[Case]:
    """Yield one case per fork. Nothing is executed, so the cases ignore the EVM interpreter that they are given."""
    for fork, expected in test["result"].items():
        yield Case(f"{name} {fork}", partial(_run, hex_to_bytes(test["txbytes"]), fork, expected))


def _run(raw: bytes, network: str, expected: Json, _: MachineFactory) -> str | None:
    """Decode and validate a transaction under the fork named `network`; return a mismatch with `expected`, or None."""
    fork = FORKS[network]
    try:
        hash_, sender, transaction = decode_authored(
            raw, chain_id=1, allow_unprotected=True, allow_high_s=fork < Fork.HOMESTEAD, types=types_of(fork)
        )
        if fork < Fork.SPURIOUS and transaction.chain_id is not None:
            raise Refused("bad-signature")  # signatures have a chain id only since EIP-155
        message = message_of(sender, transaction)
        # `flaw` returns the reason why a transaction is invalid in any state, or None. It would reject a value that no
        # account could pay together with the gas. These tests accept such a value, so it is left out.
        refusal = flaw(message._replace(value=0), fork)
    except (DecodeError, Refused) as refused:
        refusal = refused.reason
    if "exception" in expected:
        return f"not refused, but the fixture expects {expected['exception']}" if refusal is None else None
    if refusal is not None:
        return f"refused: {refusal}"
    actual = (hash_, sender, intrinsic_gas(message, fork))
    wanted = (hex_to_bytes(expected["hash"]), hex_to_bytes(expected["sender"]), hex_to_int(expected["intrinsicGas"]))
    return None if actual == wanted else f"{actual} instead of {wanted}"
