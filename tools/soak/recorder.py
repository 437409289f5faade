"""Run `raclette ARGUMENTS`, and record the inputs of its node: `python -m soak.recorder FILE ARGUMENTS`.

The gate's threads read the node's ceiling, floor and term, and a parcel is delivered some turns after its opening. So
the opening is a turn of its own, and a lock gives all turns one order. A race of a gate thread with a turn can
therefore happen only in the nodes that are not recorded.
"""

import sys
from collections.abc import Callable
from dataclasses import fields, replace
from functools import partial
from pathlib import Path
from threading import RLock
from typing import Any, BinaryIO

from raclette import cli
from raclette.live import process
from raclette.node.host import Parcel
from raclette.node.node import Node, NodeConfig, open_node
from raclette.primitives.signing import Signer
from raclette.store.contract import Batch, Store, Table
from soak.calls import INPUTS, effects_of, parts_of
from soak.recording import NumberedParcel, Signatures, Start, Turn, pack, write


class _NotingSigner:
    """A signer that keeps its results until they are taken."""

    def __init__(self, signer: Signer) -> None:
        self.public_key = signer.public_key
        self._signer = signer
        self._made: Signatures = {}

    def sign(self, digest: bytes) -> bytes:
        return self._made.setdefault(("sign", digest), self._signer.sign(digest))

    def draw(self, alpha: bytes) -> bytes:
        return self._made.setdefault(("draw", alpha), self._signer.draw(alpha))

    def take(self) -> Signatures:
        made, self._made = self._made, {}
        return made


class Recorder:
    """Opens `node`, and writes each of its turns to the file before the host gets the effects."""

    def __init__(self, file: BinaryIO, config: NodeConfig, store: Store) -> None:
        rows = Batch(*((table, key, value) for table in Table for key, value in store.scan(table)))
        settings = pack({field.name: getattr(config, field.name) for field in fields(config)})
        self._file, self._signer = file, _NotingSigner(config.signer)
        self._lock, self._is_in_turn, self._turns = RLock(), False, 0
        self.node = open_node(replace(config, signer=self._signer), store)
        write(file, Start(rows, settings, self._signer.take()))
        for part, owner in parts_of(self.node).items():
            for name in INPUTS[part]:
                setattr(owner, name, partial(self._call, f"{part}.{name}", getattr(owner, name)))

    def _call(self, call: str, method: Callable[..., object], /, *given: Any, **named: Any) -> object:
        with self._lock:
            if self._is_in_turn:
                return method(*given, **named)
            arguments = pack((given, named))
            self._is_in_turn = True
            try:
                result = method(*given, **named)
            except Exception as error:
                self._write(call, arguments, error)
                raise
            finally:
                self._is_in_turn = False
            self._write(call, arguments, result)
            if isinstance(result, Parcel):
                result = NumberedParcel(*result)
                result.turn = self._turns
            return result

    def _write(self, call: str, arguments: bytes, result: object) -> None:
        self._turns += 1
        write(self._file, Turn(self._turns, call, arguments, self._signer.take(), effects_of(self.node, result)))


def main() -> None:
    path = Path(sys.argv.pop(1))

    def open_recorded(config: NodeConfig, store: Store) -> Node:
        # The file stays open until the process ends, since a gate thread may outlast the host.
        return Recorder(path.open("wb"), config, store).node

    path.touch()
    # The only change to the process. If it opens its node in another way, the soak fails for an empty recording.
    process.open_node = open_recorded  # type: ignore[attr-defined]
    cli.main()


if __name__ == "__main__":
    main()
