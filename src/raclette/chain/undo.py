"""Undo records: the state values that a block overwrote, so that the state on disk can be reverted to its parent's.

A record is an RLP list: the reward that the block paid (so that it can be executed again), then alternating keys and
former values. No state value is empty, so the empty string means that the key did not exist.
"""

from raclette.chain.rewards import Reward, decode_reward, encode_reward
from raclette.chain.state import Changes
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError
from raclette.primitives.rlp import header_at


def encode_undo(reward: Reward, before: Changes) -> bytes:
    """Encode the record of a block that paid `reward` and overwrote the values `before`."""
    items = [encode_reward(reward)]
    for key, value in before.items():
        items += key, value or b""
    return rlp.encode(items)


def decode_undo(data: bytes) -> tuple[Reward, Changes]:
    """Return the reward and the overwritten values. Raises DecodeError."""
    items = _strings(data)
    if len(items) % 2 == 0:
        raise DecodeError("undo", "a key without its value")
    values = iter(items[1:])
    return decode_reward(items[0]), {key: value or None for key, value in zip(values, values, strict=True)}


def _strings(data: bytes) -> list[bytes]:
    """Decode a list of strings faster than `rlp.decode_list`: rebuilding an old state decodes a record per block."""
    is_list, position, end = header_at(data, 0, len(data))
    if not is_list or end != len(data):
        raise DecodeError("undo", "not one list")
    strings: list[bytes] = []
    while position < end:
        prefix = data[position]
        # Fast paths for keys and account records: RLP strings of 2 to 55 bytes, whose prefix is 0x80 + length, and of
        # 56 to 255 bytes, whose prefix is 0xB8 and a length byte.
        if 0x82 <= prefix <= 0xB7 and position + prefix - 0x7F <= end:
            start, position = position + 1, position + prefix - 0x7F
        elif prefix == 0xB8 and position + 2 < end and 56 <= data[position + 1] <= end - position - 2:
            start, position = position + 2, position + 2 + data[position + 1]
        else:
            nested, start, position = header_at(data, position, end)
            if nested:
                raise DecodeError("undo", "expected a string, got a list")
        strings.append(data[start:position])
    return strings
