"""Simulates double-spend races on the real fork choice (`BlockTree`), without nodes or a network.

Other mining experiments also use `BlockFactory`. Its headers get a counter in place of a real hash.
"""

from collections.abc import Callable

from raclette.chain.header import Header
from raclette.primitives.randomness import Random
from raclette.protocols.nakamoto.forkchoice import WINDOW, BlockTree


class BlockFactory:
    """Factory and index of one race's blocks."""

    def __init__(self) -> None:
        self.genesis = Header(parent_hash=bytes(32), number=0, timestamp=0)
        self.known: dict[bytes, Header] = {self.genesis.hash: self.genesis}

    def on(self, parent: bytes) -> Header:
        """Create a block on `parent`."""
        header = Header(parent_hash=parent, number=self.known[parent].number + 1, timestamp=0)
        header.__dict__["hash"] = len(self.known).to_bytes(32, "big")  # preset the cached hash
        self.known[header.hash] = header
        return header

    def tree(self, *, ghost: bool = False, window: int = WINDOW) -> BlockTree:
        """Create an observer's block tree, in which every block weighs 1."""
        return BlockTree(
            self.genesis,
            ghost=ghost,
            weight=lambda header: header.difficulty,  # 1 by default
            lookup=self.known.get,
            lowest=lambda: 0,
            window=window,
        )


def overtakes(seed: int, stream: int, q: float, confirmations: int, give_up: int, trials: int) -> int:
    """Count the trials in which the observer's tree switches to the private branch.

    The attacker starts one block ahead, and publishes once the payment is confirmed and the branch can win.

    It has the share `q` of the hash power, and abandons a race when it is `give_up` blocks behind after the
    confirmations. `seed` and `stream` select the random numbers.
    """
    random = Random(seed, stream)
    bound = int(q * 2**53) << 11  # q as a fraction of 2**64
    return sum(_overtakes(lambda: random.next64() < bound, confirmations, give_up) for _ in range(trials))


def _overtakes(attacker_finds: Callable[[], bool], confirmations: int, give_up: int) -> bool:
    blocks = BlockFactory()
    tree = blocks.tree()
    private = [blocks.on(blocks.genesis.hash)]
    public = blocks.genesis
    while public.number < confirmations or len(private) <= public.number:
        if public.number >= confirmations and public.number - len(private) >= give_up:
            return False
        if attacker_finds():
            private.append(blocks.on(private[-1].hash))
        else:
            public = blocks.on(tree.head)
            tree.add(public)
    for header in private:
        tree.add(header)
    return tree.head == private[-1].hash
