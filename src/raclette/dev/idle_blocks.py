"""Fast encoding of *idle runs*: consecutive empty blocks, made without executing them.

`hardhat_mine` may ask for tens of thousands of empty blocks, which `DevChain.mine_idle` then appends in bulk. They
change no state except the contract that records block hashes (EIP-2935). They are real blocks, byte for byte those that
`DevChain.mine` would make, so every one of them can be queried and verified.
"""

from dataclasses import replace
from typing import NamedTuple

from raclette.chain.chain import Chain
from raclette.chain.header import EncodedHeader, Header
from raclette.chain.state import Changes
from raclette.chain.trie.state_trie import PathCache, updated
from raclette.ledgers.evm.block_hashes import HISTORY_ADDRESS, history_entry
from raclette.primitives import rlp
from raclette.primitives.hashing import HASH_BYTES, keccak256
from raclette.primitives.rlp import int_to_bytes

# Indexes of the header fields that differ within a run, besides the parent's hash at index 0.
_STATE_ROOT, _NUMBER, _TIMESTAMP, _MIX_HASH = 3, 8, 11, 13
# RLP prefixes: for a 32-byte string, and for a list whose length takes two bytes, as a header's does.
_HASH_PREFIX, _LIST_PREFIX = b"\xa0", b"\xf9"


class HashRecorder:
    """Imitates EIP-2935's contract in the blocks after a chain's head, to compute their state roots.

    `changes` collects the state writes of each block.
    """

    def __init__(self, chain: Chain) -> None:
        self._trie, self._paths = chain.idle_trie(), PathCache()
        self._account = chain.state(chain.head.hash).get(HISTORY_ADDRESS)
        self._head_number = chain.head.number
        self.changes: list[Changes] = []

    def record(self, parent_hash: bytes) -> bytes:
        """Record the parent of the next block, and return that block's state root."""
        key, value = history_entry(self._head_number + len(self.changes), parent_hash)
        # `updated` needs the account record of every changed slot.
        self.changes.append({key: value, HISTORY_ADDRESS: self._account})
        self._trie = updated(self._trie, self.changes[-1], self._paths)
        return self._trie.root_hash


class IdleRun(NamedTuple):
    """A run of `blocks` empty blocks on an empty `parent`, from `timestamp` on and `step` seconds apart."""

    parent: Header
    blocks: int
    timestamp: int
    step: int
    beneficiary: bytes
    extra_data: bytes
    # Each block writes to the contract of block hashes, so `headers` needs a recorder.
    records_hashes: bool

    def headers(self, recorder: HashRecorder | None) -> list[EncodedHeader]:
        """Return the hash and RLP of each header, oldest first.

        For speed, the fields that all headers share are encoded once, and joined with the varying ones for each block.
        Each shared segment is named after the varying field that follows it. If that field is a hash, the segment ends
        with the hash's RLP prefix.
        """
        template = replace(self.parent, beneficiary=self.beneficiary, extra_data=self.extra_data)
        fields = [rlp.encode(field) for field in rlp.decode_list(template.encoded)]
        pre_root, root = b"".join(fields[1:_STATE_ROOT]) + _HASH_PREFIX, self.parent.state_root
        pre_number, pre_time = b"".join(fields[_STATE_ROOT + 1 : _NUMBER]), b"".join(fields[_NUMBER + 1 : _TIMESTAMP])
        pre_mix, tail = fields[_TIMESTAMP + 1] + _HASH_PREFIX, b"".join(fields[_MIX_HASH + 1 :])
        # The length without number and timestamp. The two extra hashes are the parent's hash and the mix hash.
        fixed_length = len(_HASH_PREFIX + pre_root + root + pre_number + pre_time + pre_mix + tail) + 2 * HASH_BYTES
        # The bytes before the parent's hash, indexed by the combined length of the encoded number and timestamp.
        prefixes = [_LIST_PREFIX + (fixed_length + length).to_bytes(2) + _HASH_PREFIX for length in range(32)]
        headers, last_hash = [], self.parent.hash
        numbers = _rlp_integers(self.parent.number + 1, step=1, count=self.blocks)
        for number, timestamp in zip(numbers, _rlp_integers(self.timestamp, self.step, self.blocks), strict=True):
            prefix = prefixes[len(number) + len(timestamp)]
            if recorder is not None:
                root = recorder.record(last_hash)
            mix = keccak256(last_hash)  # the default PREVRANDAO of `DevChain.mine`
            encoded = b"".join(
                (prefix, last_hash, pre_root, root, pre_number, number, pre_time, timestamp, pre_mix, mix, tail)
            )
            last_hash = keccak256(encoded)
            headers.append((last_hash, encoded))
        return list(map(EncodedHeader._make, headers))


def _rlp_integers(first: int, step: int, count: int) -> list[bytes]:
    """Return the RLP of each of `count` rising integers."""
    values = range(first, first + step * count, step)
    size = len(int_to_bytes(first))
    # RLP gives values below 0x80 no prefix, and others the prefix 0x80 + size. The shortcut below needs the same prefix
    # for all values.
    if first < 0x80 or values[-1] >> 8 * size:  # the shift is nonzero if the last value needs more bytes
        return [rlp.encode(int_to_bytes(value)) for value in values]
    prefix = (0x80 + size) << 8 * size
    return [(prefix | value).to_bytes(size + 1) for value in values]
