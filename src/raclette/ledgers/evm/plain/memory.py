"""Memory of an EVM call frame, which grows in 32-byte words at a quadratic price (Yellow Paper, H.1: C_mem)."""

from raclette.ledgers.evm.schedule import GAS_MEMORY_WORD


def words(size: int) -> int:
    """Return the number of words that hold `size` bytes."""
    return (size + 31) >> 5


def _price(word_count: int) -> int:
    return GAS_MEMORY_WORD * word_count + (word_count * word_count >> 9)


class Memory(bytearray):
    """Byte array whose length is always a whole number of words."""

    def price(self, end: int) -> int:
        """Return the gas for growing to `end` bytes."""
        return _price(words(end)) - _price(len(self) >> 5)

    def grow(self, end: int) -> None:
        """Grow to cover `end` bytes. The caller has charged the gas."""
        self.extend(bytes(32 * words(end) - len(self)))

    def put(self, offset: int, data: bytes | bytearray) -> None:
        """Write data within the current size."""
        if data:
            self[offset : offset + len(data)] = data
