"""The new money of a block: the reward of its beneficiary, and payments to other accounts.

The *beneficiary* is the account that the header names, such as the miner's. Some mining rules also pay others, such as
the miners of stale blocks that the block references.
"""

from dataclasses import replace
from typing import NamedTuple

from raclette.chain.header import ADDRESS_BYTES
from raclette.chain.ledger import BlockContext, Ledger, StateWriter
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, InvalidBlock
from raclette.primitives.rlp import as_bytes, bytes_to_int, int_to_bytes


class Split(NamedTuple):
    """A reward for several accounts: the beneficiary gets the amount `own`, and `others` get the rest."""

    # `others` holds sorted (address, amount) pairs, one for each account.
    own: int
    others: tuple[tuple[bytes, int], ...]


# In the ledger's smallest unit. An integer goes to the beneficiary alone.
type Reward = int | Split
# First byte of a stored `Split`. A plain reward is stored without leading zeros, so it never begins with this byte.
_SPLIT = b"\0"


def own_part(reward: Reward) -> int:
    """Return the beneficiary's part."""
    return reward if isinstance(reward, int) else reward.own


def other_parts(reward: Reward) -> tuple[tuple[bytes, int], ...]:
    """Return the other accounts and their amounts."""
    return () if isinstance(reward, int) else reward.others


def total_of(reward: Reward) -> int:
    """Return the growth of the supply."""
    return own_part(reward) + sum(amount for _, amount in other_parts(reward))


def pay_others(ledger: Ledger, context: BlockContext, reward: Reward, state: StateWriter) -> None:
    """Pay the accounts other than the beneficiary, after the block's execution.

    Each is paid by executing an empty list of transactions with that account as beneficiary, which every ledger
    supports. An account that the ledger refuses as a beneficiary gets nothing; otherwise a stale block with such a
    miner would make every block that references it invalid.
    """
    for account, amount in other_parts(reward):
        mark = state.checkpoint()
        try:
            ledger.execute(replace(context, beneficiary=account, reward=amount), (), state, strict=True)
        except InvalidBlock:
            state.revert(mark)


def encode_reward(reward: Reward) -> bytes:
    """Encode a reward for the store."""
    if isinstance(reward, int):
        return int_to_bytes(reward)
    others = (account + int_to_bytes(amount) for account, amount in reward.others)
    return _SPLIT + rlp.encode([int_to_bytes(reward.own), *others])


def decode_reward(data: bytes) -> Reward:
    """Decode the output of `encode_reward`. Raises DecodeError."""
    if not data.startswith(_SPLIT):
        return bytes_to_int(data)
    items = [as_bytes(item) for item in rlp.decode_list(data[1:])]
    if len(items) < 2:
        raise DecodeError("reward", "a split reward without other accounts")
    others = tuple((item[:ADDRESS_BYTES], bytes_to_int(item[ADDRESS_BYTES:])) for item in items[1:])
    return Split(bytes_to_int(items[0]), others)
