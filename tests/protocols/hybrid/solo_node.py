"""Test fixture: a whole hybrid node that is the only miner and validator, on any store and on virtual time."""

from pathlib import Path
from typing import Any

from raclette.chain.genesis import Genesis, even_alloc, make_genesis_block
from raclette.chain.presets import SAMPLE_BALANCE
from raclette.chain.trie.bulk import root_of_state
from raclette.engine.effects import Seal
from raclette.ledgers import ledger_of
from raclette.node.host import CancelTimer, Fired, NodeEvent, NodeStarted, NonceFound, SetTimer
from raclette.node.node import Node, NodeConfig
from raclette.primitives.signing import Ed25519Signer
from raclette.primitives.units import SECOND
from raclette.store.contract import Store
from raclette.store.database import open_store
from raclette.store.rocks import RocksStore

SIGNER = Ed25519Signer(bytes(range(32)))
# A difficulty of 1 holds for every nonce.
PARAMETERS = {
    "validators": ["0x" + SIGNER.public_key.hex()],
    "committee_size": 4,
    "election_interval": 4,
    "stable_depth": 2,
    "patience": 4,
    "difficulty_rule": "fixed",
    "initial_difficulty": 1,
    "block_interval_s": 1,
}
GENESIS = Genesis(protocol="hybrid", ledger="bank", protocol_parameters=PARAMETERS, alloc=even_alloc(2, SAMPLE_BALANCE))
FIRST_BLOCK = make_genesis_block(GENESIS, ledger_of(GENESIS), root_of_state)[0]


def open_folder(folder: Path) -> RocksStore:
    """Open or create a database of this chain."""
    return open_store(folder, GENESIS.chain_id, FIRST_BLOCK.hash)


class Solo:
    """A started node. Snail block n is mined n seconds after genesis; `height` is that of the store's head."""

    def __init__(self, store: Store, height: int = 0) -> None:
        self.now = (FIRST_BLOCK.header.timestamp + height) * SECOND
        self._timers: dict[str, int] = {}
        self._sought: Seal | None = None
        self.node = Node(NodeConfig(GENESIS, SIGNER, bytes(20)), store)
        self._handle(NodeStarted(self.now))

    @property
    def snail(self) -> Any:
        """The node's snail chain."""
        engine: Any = self.node.engine
        return engine.snail.chain

    def mine(self, height: int) -> None:
        """Mine up to this snail block."""
        while self.snail.head.number < height:
            until = self.now + SECOND
            while self._timers and (due := min((at, name) for name, at in self._timers.items()))[0] <= until:
                self.now = due[0]
                del self._timers[due[1]]
                self._handle(Fired(self.now, due[1]))
            self.now = until
            assert self._sought is not None
            self._handle(NonceFound(self.now, self._sought.header))

    def _handle(self, event: NodeEvent) -> None:
        for effect in self.node.handle(event):
            if isinstance(effect, SetTimer):
                self._timers[effect.name] = self.now + effect.delay
            elif isinstance(effect, CancelTimer):
                self._timers.pop(effect.name, None)
            elif isinstance(effect, Seal):
                self._sought = effect
