"""Runs of empty blocks that change no state but the history of block hashes, encoded without executing them.

`hardhat_mine` asks for tens of thousands of such blocks. They are real blocks, byte for byte those that `DevChain.mine`
would make, so every one of them can be queried and verified.
"""

from dataclasses import replace
from typing import NamedTuple

from raclette.chain.chain import Chain
from raclette.chain.header import EncodedHeader, Header
from raclette.chain.state import Changes
from raclette.chain.trie.state_trie import Paths, updated
from raclette.ledgers.evm.block_hashes import HISTORY_ADDRESS, history_entry
from raclette.primitives import rlp
from raclette.primitives.hashing import HASH_BYTES, keccak256
from raclette.primitives.rlp import int_to_bytes

# Positions of the fields in which the headers of a run differ.
_STATE_ROOT, _NUMBER, _TIMESTAMP, _MIX_HASH = 3, 8, 11, 13
# RLP prefixes of a hash, and of a list whose length takes two bytes, as that of every header does.
_HASH, _LIST = b"\xa0", b"\xf9"


class HashRecorder:
    """The writes of EIP-2935's contract in the blocks after a chain's head. `changes` are those of each block."""

    def __init__(self, chain: Chain) -> None:
        self._trie, self._paths = chain.idle_trie(), Paths()
        self._account = chain.state(chain.head.hash).get(HISTORY_ADDRESS)
        self._first = chain.head.number
        self.changes: list[Changes] = []

    def record(self, parent_hash: bytes) -> bytes:
        """Record the parent of the next block, and return that block's state root."""
        key, value = history_entry(self._first + len(self.changes), parent_hash)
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
        """Return the hash and RLP of each header, oldest first."""
        template = replace(self.parent, beneficiary=self.beneficiary, extra_data=self.extra_data)
        fields = [rlp.encode(field) for field in rlp.decode_list(template.encoded)]
        miner, root = b"".join(fields[1:_STATE_ROOT]) + _HASH, self.parent.state_root
        body, gas = b"".join(fields[_STATE_ROOT + 1 : _NUMBER]), b"".join(fields[_NUMBER + 1 : _TIMESTAMP])
        extra, rest = fields[_TIMESTAMP + 1] + _HASH, b"".join(fields[_MIX_HASH + 1 :])
        # What precedes the parent's hash, by the length of number and timestamp together.
        constant = len(_HASH + miner + root + body + gas + extra + rest) + 2 * HASH_BYTES
        prefixes = [_LIST + (constant + length).to_bytes(2) + _HASH for length in range(32)]
        headers, last = [], self.parent.hash
        numbers = _integers(self.parent.number + 1, 1, self.blocks)
        for number, timestamp in zip(numbers, _integers(self.timestamp, self.step, self.blocks), strict=True):
            prefix = prefixes[len(number) + len(timestamp)]
            if recorder is not None:
                root = recorder.record(last)
            encoded = b"".join((prefix, last, miner, root, body, number, gas, timestamp, extra, keccak256(last), rest))
            last = keccak256(encoded)
            headers.append((last, encoded))
        return list(map(EncodedHeader._make, headers))


def _integers(first: int, step: int, count: int) -> list[bytes]:
    """Return the RLP of each of `count` rising integers."""
    values = range(first, first + step * count, step)
    size = len(int_to_bytes(first))
    if first < 0x80 or values[-1] >> 8 * size:
        return [rlp.encode(int_to_bytes(value)) for value in values]
    prefix = (0x80 + size) << 8 * size
    return [(prefix | value).to_bytes(size + 1) for value in values]
