"""State shared by the ballot engine and its parts (`polls`, `voter`, `admission`).

In this protocol miners propose *candidate* blocks, and stakeholders elect one; the electing votes are its
*certificate*. A block's *register* lists the voters on its children, with their weights. The base class provides the
chain, the signer, the event's time `now` (ns), and `emit`, which queues effects for the node to carry out. BAL-n are
rules of spec/ballot.md.
"""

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
# BAL-40: the highest round number accepted in two-phase voting. No honest voter reaches it, and it fits in 8 bytes.
CONFIRMED_ROUNDS_MAX = 2**62


class Core(EngineCore):
    """Shared state of one ballot node.

    A block is *elected* once it has a certificate, *canonical* while it is on the head's branch, and *final* once it
    cannot be reverted. An election makes a block final only with a quorum of at least 2/3 (BAL-30).
    """

    def __init__(self, setup: EngineSetup, parameters: Parameters) -> None:
        super().__init__(setup)
        self.parameters = parameters
        # Whether this node mines and votes, rather than only following the chain.
        self.active = setup.active
        rounds_max = CONFIRMED_ROUNDS_MAX if parameters.two_phase else ROUNDS_MAX
        self.codec = Codec(setup.chain.chain_id, rounds_max)
        self.quorum = parameters.quorum_fraction
        # Whether the quorum is at least 1/2, so that two candidates cannot both reach it without double votes.
        self.is_decisive = is_decisive(parameters.quorum_fraction)
        # The fraction of the weight that may be Byzantine.
        self.fault_bound = parameters.fault_bound
        # Whether votes weigh by stake (BAL-45); voters then also prefer the candidate with the highest difficulty.
        self.by_stake = parameters.voting_version == 2
        # Whether voting has two phases: even rounds choose a candidate, and odd ones confirm it (BAL-47).
        self.two_phase = parameters.two_phase
        # The highest round accepted in a vote; the codec's limit above is for certificates. With a quorum below 1/2 a
        # voter votes only once at a height, so only round 0 exists.
        self.rounds_max = rounds_max if self.is_decisive else 0  # BAL-32, BAL-40
        # Height of the last final block. The engine advances it when it emits `Finalize`.
        self.final = setup.chain.finalized.number
        # Messages refused since the start, by reason.
        self.refused: dict[str, int] = {}
        # Cache by block hash, which fixes the state, so no entry goes stale. The oldest is evicted first. None is never
        # cached, since an abandoned block may yet be elected.
        self._registers: dict[bytes, Register] = {}

    @property
    def now_ms(self) -> int:
        """Time of the current event in milliseconds."""
        return self.now // MILLISECOND

    def refuse(self, peer: bytes | None, reason: str, *, blame: bool = True) -> None:
        """Count a refusal and, with `blame`, accuse `peer`: the node at fault, or None if there is none to accuse."""
        self.refused[reason] = self.refused.get(reason, 0) + 1
        if blame and peer is not None:
            self.emit(Accuse(peer, reason))

    def own_vote(self, height: int, round_number: int, block_hash: bytes) -> Vote:
        """Sign a vote. Signatures are deterministic, so repeating the call gives the same bytes."""
        # Nothing here prevents a double vote: the caller must emit this one's `Persist` before sending it (BAL-16).
        unsigned = self.codec.make_vote(height, round_number, block_hash, self.node_id, signature=b"")
        signature = self.signer.sign(unsigned.claim.digest)
        return self.codec.make_vote(height, round_number, block_hash, self.node_id, signature)

    def candidate_message(self, block: Block, certificate: bytes) -> Candidate:
        """Build a candidate's message, with its parent's certificate (BAL-12)."""
        return self.codec.make_candidate(block.header, certificate).with_block(block)

    def is_canonical(self, header: Header) -> bool:
        """Return whether a block is on the branch of the adopted head."""
        canonical = self.chain.canonical(header.number)
        return canonical is not None and canonical.hash == header.hash

    def is_abandoned(self, header: Header) -> bool:
        """Return whether `header` is an old side block whose state should not be read (BAL-57).

        That holds if it is more than `WINDOW` blocks (the depth of the engine's tree) below the head, and either is not
        elected or is older than the states that the node keeps. The chain would rebuild its state by reverting every
        block since its fork.
        """
        canonical = self.chain.canonical(header.number) if header.number + WINDOW < self.chain.head.number else None
        # `canonical` is also None for any block within the window, which is never abandoned.
        if canonical is None or canonical.hash == header.hash:
            return False
        # If even the canonical block of that height has no register, the states of that height are pruned.
        return not self.chain.certificate(header.hash) or self.register(canonical) is None

    def register(self, header: Header) -> Register | None:
        """Return the voters on the children of `header` (BAL-1); None if it is abandoned or its state is pruned."""
        register = self._registers.get(header.hash)
        if register is None:
            if self.is_abandoned(header):
                return None
            try:
                # `members` reads the registered nodes and their stakes from the state after the block.
                register = register_of(self.chain.members(header.hash), by_stake=self.by_stake)
            except Misuse:  # The chain no longer has this block's state.
                return None
            if len(self._registers) >= REGISTERS_MAX:
                del self._registers[next(iter(self._registers))]
            self._registers[header.hash] = register
        return register
