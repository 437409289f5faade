"""The file of a recording: a `Start`, then one `Turn` for each call that the host made to the node, its gate or store.

Entries are pickles behind their lengths, so read only your own recordings, with the code that wrote them. A recording
has the node's database, pending transactions, peers and signatures, but not its private key.
"""

import pickle
from collections.abc import Callable, Iterator
from io import BytesIO
from pathlib import Path
from typing import Any, BinaryIO, NamedTuple

from raclette.chain.ledger import Transaction
from raclette.node.host import Parcel
from raclette.primitives.signing import Ed25519Signer
from raclette.store.contract import Batch

LENGTH_BYTES = 8

# The results of the node's signer, by the name of its method and the argument.
Signatures = dict[tuple[str, bytes], bytes]


class Start(NamedTuple):
    """The database before the node opened it, the packed fields of its `NodeConfig`, and what the opening signed."""

    rows: Batch
    settings: bytes
    signatures: Signatures


class Turn(NamedTuple):
    """One call, such as `node.handle`, with its packed arguments, what it signed, and its effects as text."""

    number: int
    call: str
    arguments: bytes
    signatures: Signatures
    effects: list[str]


class NumberedParcel(Parcel):
    """A parcel with the number of the turn in which the gate opened it."""

    turn: int


def write(file: BinaryIO, entry: Start | Turn) -> None:
    """Append an entry, so that it survives a kill of the process."""
    data = pickle.dumps(entry)
    file.write(len(data).to_bytes(LENGTH_BYTES) + data)
    file.flush()


def read(path: Path) -> Iterator[Any]:
    """Yield the whole entries: a `Start`, then turns. A kill may have cut the last one."""
    with path.open("rb") as file:
        while size := int.from_bytes(file.read(LENGTH_BYTES)):
            if len(data := file.read(size)) < size:
                return
            yield pickle.loads(data)


class _Packer(pickle.Pickler):
    def persistent_id(self, value: object) -> tuple[str, object] | None:
        if isinstance(value, Ed25519Signer):
            return "signer", value.public_key
        if isinstance(value, NumberedParcel):
            return "parcel", value.turn
        if isinstance(value, Transaction):
            return "transaction", value.raw
        return None


class _Unpacker(pickle.Unpickler):
    def __init__(self, data: bytes, makers: dict[str, Callable[[Any], object]]) -> None:
        super().__init__(BytesIO(data))
        self._makers = makers

    def persistent_load(self, reference: tuple[str, object]) -> object:
        kind, key = reference
        return self._makers[kind](key)


def pack(value: object) -> bytes:
    """Serialise a value. Of a signer it keeps the public key, of a parcel its turn, of a transaction its raw bytes."""
    buffer = BytesIO()
    _Packer(buffer).dump(value)
    return buffer.getvalue()


def unpack(data: bytes, **makers: Callable[[Any], object]) -> Any:
    """Reverse `pack`; the functions `signer`, `parcel` and `transaction` make those from what it has kept."""
    return _Unpacker(data, makers).load()
