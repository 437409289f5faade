"""Run recordings through new nodes, and compare each turn's effects: `python -m soak.replay FILE...`.

Prints the fields of `Replayed` as one line of JSON for each file. Exit code 1: a recording has a problem.
"""

import json
import sys
from collections.abc import Iterable
from itertools import zip_longest
from pathlib import Path
from typing import Any, NamedTuple

from raclette.node.host import Parcel
from raclette.node.node import NodeConfig, open_node
from raclette.store.memory import MemoryStore
from soak.calls import describe, effects_of, parts_of
from soak.recording import Signatures, Start, Turn, read, unpack

# Most characters of an input or an effect in a report.
SHOWN_MAX = 2_000


class Replayed(NamedTuple):
    """The number of turns with equal effects, and the problem that ended the replay, if any."""

    turns: int
    problem: str = ""


class _RecordedSigner:
    """A signer without a private key, which looks its results up."""

    def __init__(self, public_key: bytes, signatures: Signatures) -> None:
        self.public_key = public_key
        self._signatures = signatures

    def sign(self, digest: bytes) -> bytes:
        return self._look_up("sign", digest)

    def draw(self, alpha: bytes) -> bytes:
        return self._look_up("draw", alpha)

    def _look_up(self, method: str, argument: bytes) -> bytes:
        if (method, argument) not in self._signatures:
            raise LookupError(f"the recorded node did not {method} 0x{argument.hex()}")
        return self._signatures[method, argument]


class _Player:
    """A node in memory that begins as the recorded one did."""

    def __init__(self, start: Start) -> None:
        self._signatures = dict(start.signatures)
        # Opened and not delivered yet, by the number of the opening turn.
        self._parcels: dict[int, Parcel] = {}
        store = MemoryStore()
        store.write(start.rows)
        settings = unpack(start.settings, signer=lambda key: _RecordedSigner(key, self._signatures))
        self._node = open_node(NodeConfig(**settings), store)

    def _take_parcel(self, turn: int) -> Parcel:
        return self._parcels.pop(turn, Parcel(f"not opened in turn {turn}", None, 0))

    def play(self, turn: Turn) -> str:
        """Make the turn's call; return how its effects differ, or an empty string."""
        self._signatures.update(turn.signatures)
        part, name = turn.call.split(".")
        given, named = unpack(turn.arguments, parcel=self._take_parcel, transaction=self._node.decode)
        try:
            result = getattr(parts_of(self._node)[part], name)(*given, **named)
        except Exception as error:
            result = error
        if isinstance(result, Parcel):
            self._parcels[turn.number] = result
        pairs = zip_longest(turn.effects, effects_of(self._node, result), fillvalue="nothing")
        for position, (recorded, replayed) in enumerate(pairs, 1):
            if recorded != replayed:
                return (
                    f"turn {turn.number} differs in effect {position}\n"
                    f"  input:    {turn.call}{describe((*given, *named.items())):.{SHOWN_MAX}}\n"
                    f"  recorded: {recorded:.{SHOWN_MAX}}\n"
                    f"  replayed: {replayed:.{SHOWN_MAX}}"
                )
        return ""


def replay(entries: Iterable[Any]) -> Replayed:
    """Replay a recording up to its first difference. One without a turn is a problem too."""
    remaining, turns = iter(entries), 0
    if (start := next(remaining, None)) is not None:
        player = _Player(start)
        for turn in remaining:
            if problem := player.play(turn):
                return Replayed(turns, problem)
            turns += 1
    return Replayed(turns, "" if turns else "no turn was recorded")


def main() -> int:
    has_failed = False
    for name in sys.argv[1:]:
        replayed = replay(read(Path(name)))
        print(json.dumps(replayed._asdict()), flush=True)
        has_failed |= bool(replayed.problem)
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
