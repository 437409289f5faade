"""Ethereum's transaction tests: encoded transactions and their validity in each fork."""

from collections.abc import Iterator
from functools import partial

from raclette.chain.transaction import decode_authored
from raclette.lab.ethereum.reading import FORKS, Json, number, octets
from raclette.lab.ethereum.verdict import Case
from raclette.ledgers.evm.admission import flaw, intrinsic_gas
from raclette.ledgers.evm.envelope import message_of, types_of
from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.machines import MachineFactory
from raclette.primitives.errors import DecodeError, Refused


def transaction_cases(name: str, test: Json) -> Iterator[Case]:
    """Yield one case per fork. The result does not depend on the machine."""
    for fork, expected in test["result"].items():
        yield Case(f"{name} {fork}", partial(_run, octets(test["txbytes"]), fork, expected))


def _run(raw: bytes, network: str, expected: Json, _: MachineFactory) -> str | None:
    fork = FORKS[network]
    try:
        hash_, sender, transaction = decode_authored(
            raw, 1, allow_unprotected=True, allow_high_s=fork < Fork.HOMESTEAD, types=types_of(fork)
        )
        if fork < Fork.SPURIOUS and transaction.chain_id is not None:
            raise Refused("bad-signature")  # EIP-155
        message = message_of(sender, transaction)
        # These tests have no state, so they accept a value that no account could pay together with the gas.
        refusal = flaw(message._replace(value=0), fork)
    except (DecodeError, Refused) as refused:
        refusal = refused.reason
    if "exception" in expected:
        return f"taken, which is wrong: {expected['exception']}" if refusal is None else None
    if refusal is not None:
        return f"refused: {refusal}"
    found = (hash_, sender, intrinsic_gas(message, fork))
    wanted = (octets(expected["hash"]), octets(expected["sender"]), number(expected["intrinsicGas"]))
    return None if found == wanted else f"{found} instead of {wanted}"
