"""Parameter types of the test-only RPC methods. Numbers may be hexadecimal, decimal text or JSON numbers.

A `Kind` is a parameter type. It has a name, a description for the reference, a parser and an example.
"""

from collections.abc import Callable
from typing import Any, NamedTuple

from raclette.chain.genesis import GAS_LIMIT_DEFAULT, GAS_LIMIT_MIN, UINT64_MAX, UINT256_MAX, quantity
from raclette.chain.transaction import CHAIN_ID_MAX
from raclette.ledgers.evm.ledger import GAS_LIMIT_MAX
from raclette.rpc.parameter_types import Kind, read_call, read_data, read_object

# The latest timestamp that a request may set. A header has room for the later timestamps of further blocks.
TIME_MAX = 2**62
# Maximum blocks mined by one request. That covers the voting period of a governance contract, and takes about a minute
# if each block must be executed.
BLOCKS_MAX = 100_000


class Replacement(NamedTuple):
    """A raw transaction or transaction object, and the index of its new block in `anvil_reorg`."""

    transaction: Any
    block: int


class MineOptions(NamedTuple):
    """The options of `evm_mine`."""

    timestamp: int | None = None
    blocks: int = 1


def _integer_parser(maximum: int) -> Callable[[Any], int]:
    return lambda value: quantity(value, "the number", high=maximum)


def _read_mine_options(value: Any) -> MineOptions:
    """Parse a timestamp, or an object with `timestamp` and `blocks`."""
    if not isinstance(value, dict):
        return MineOptions(_integer_parser(TIME_MAX)(value))
    fields = read_object(value, ("timestamp", "blocks"))
    timestamp, blocks = fields.get("timestamp"), fields.get("blocks")
    return MineOptions(
        None if timestamp is None else _integer_parser(TIME_MAX)(timestamp),
        1 if blocks is None else _integer_parser(BLOCKS_MAX)(blocks),
    )


def _read_replacements(value: Any) -> list[Replacement]:
    """Parse pairs of a transaction and a block index."""
    if not isinstance(value, list) or len(value) > BLOCKS_MAX:
        raise ValueError(f"not an array of at most {BLOCKS_MAX} [transaction, block] pairs")
    pairs = [each for each in value if isinstance(each, list) and len(each) == 2]
    if len(pairs) < len(value):
        raise ValueError("not an array of [transaction, block]")
    return [
        Replacement(
            read_data(transaction) if isinstance(transaction, str) else read_call(transaction),
            _integer_parser(BLOCKS_MAX)(block),
        )
        for transaction, block in pairs
    ]


NUMBER = Kind("number", "An unsigned integer of up to 256 bits.", _integer_parser(UINT256_MAX), "0x1")
TIME = Kind("seconds", "A whole number of seconds.", _integer_parser(TIME_MAX), 60)
BLOCKS = Kind("blocks", f"At most {BLOCKS_MAX}.", _integer_parser(BLOCKS_MAX), 1)
NONCE = Kind("nonce", "Below 2^64.", _integer_parser(UINT64_MAX - 1), 7)
MINE_OPTIONS = Kind(
    "wanted", "A timestamp, or an object with `timestamp` and `blocks`.", _read_mine_options, {"blocks": 1}
)
CHAIN_ID = Kind(
    "chain id",
    f"From 1 to {CHAIN_ID_MAX}.",
    lambda value: quantity(value, "the chain id", low=1, high=CHAIN_ID_MAX),
    "0x7a69",
)
GAS = Kind(
    "gas",
    f"From {GAS_LIMIT_MIN} to {GAS_LIMIT_MAX}.",
    lambda value: quantity(value, "the gas limit", low=GAS_LIMIT_MIN, high=GAS_LIMIT_MAX),
    hex(GAS_LIMIT_DEFAULT),
)
REPLACEMENTS = Kind(
    "transactions", "Pairs: a transaction, raw or as an object, and a block, from 0.", _read_replacements, []
)
ANYTHING = Kind("anything", "Any JSON value; the method says what it reads.", lambda value: value, None)
