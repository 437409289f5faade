"""State shared by the parts of the ballot engine (`polls`, `voter`, `mining`): registers, effects, refusal counts."""

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import EngineSetup
from raclette.engine.effects import Accuse
from raclette.primitives.errors import Misuse
from raclette.primitives.units import MILLISECOND
from raclette.protocols.ballot.codec import Codec
from raclette.protocols.ballot.election import is_decisive
from raclette.protocols.ballot.messages import Candidate, Vote
from raclette.protocols.ballot.parameters import Parameters
from raclette.protocols.ballot.tree import WINDOW
from raclette.protocols.ballot.vote_store import ROUNDS_MAX
from raclette.protocols.ballot.weights import Register, register_of
from raclette.protocols.core import EngineCore

# Cached registers: one for each block that is being voted on, forks included.
REGISTERS_MAX = 32
# BAL-40: in voting version 2 no honest voter reaches the last round; 8 bytes hold its number.
CONFIRMED_ROUNDS_MAX = 2**62


class Core(EngineCore):
    """Shared state of one ballot node."""

    def __init__(self, setup: EngineSetup, parameters: Parameters) -> None:
        super().__init__(setup)
        self.parameters = parameters
        self.active = setup.active
        rounds_max = CONFIRMED_ROUNDS_MAX if parameters.confirms else ROUNDS_MAX
        self.codec = Codec(setup.chain.chain_id, rounds_max)
        self.needed = parameters.needed
        self.is_decisive = is_decisive(parameters.needed)
        self.liars = parameters.liars
        # BAL-45: weights by stake, and the hardest candidate is chosen. BAL-47: two phases.
        self.by_stake = parameters.voting_version == 2
        self.confirms = parameters.confirms
        self.rounds_max = rounds_max if self.is_decisive else 0  # BAL-32, BAL-40
        self.final = setup.chain.finalized.number
        # Messages refused since the start, by reason.
        self.refused: dict[str, int] = {}
        self._registers: dict[bytes, Register] = {}

    @property
    def now_ms(self) -> int:
        """Time of the current event in milliseconds."""
        return self.now // MILLISECOND

    def refuse(self, peer: bytes | None, reason: str, *, blame: bool = True) -> None:
        """Count a refusal and, with `blame`, accuse the delivering peer."""
        self.refused[reason] = self.refused.get(reason, 0) + 1
        if blame and peer is not None:
            self.emit(Accuse(peer, reason))

    def own_vote(self, height: int, round_number: int, block_hash: bytes) -> Vote:
        """Sign a vote. Signatures are deterministic, so repeating the call gives the same bytes."""
        unsigned = self.codec.make_vote(height, round_number, block_hash, self.node_id, b"")
        signature = self.signer.sign(unsigned.claim.digest)
        return self.codec.make_vote(height, round_number, block_hash, self.node_id, signature)

    def announcement(self, block: Block, certificate: bytes) -> Candidate:
        """Build a candidate's message, with its parent's certificate (BAL-12)."""
        return self.codec.make_candidate(block.header, certificate).with_block(block)

    def is_canonical(self, header: Header) -> bool:
        """Return whether a block is on the branch of the adopted head."""
        ours = self.chain.canonical(header.number)
        return ours is not None and ours.hash == header.hash

    def is_abandoned(self, header: Header) -> bool:
        """Return whether an old side block is not elected, or older than the states that the node keeps (BAL-57).

        The chain would rebuild its state by reverting every block since its fork.
        """
        ours = self.chain.canonical(header.number) if header.number + WINDOW < self.chain.head.number else None
        if ours is None or ours.hash == header.hash:
            return False
        return not self.chain.certificate(header.hash) or self.register(ours) is None

    def register(self, header: Header) -> Register | None:
        """Return the voters on the children of `header` (BAL-1); None if its state was pruned."""
        known = self._registers.get(header.hash)
        if known is None:
            if self.is_abandoned(header):
                return None
            try:
                known = register_of(self.chain.members(header.hash), by_stake=self.by_stake)
            except Misuse:
                return None
            if len(self._registers) >= REGISTERS_MAX:
                del self._registers[next(iter(self._registers))]
            self._registers[header.hash] = known
        return known
