"""Boundary-value tests of HotStuff-2: those of all committees, and the lock (spec/hotstuff.md).

The randomised tests call `ask` with a `Case`, which is one committee with its parameters. `expect(what, actual,
expected)` raises a violation if the engine departs from the rule. A *word* is a signed message, and its `claim` the
signature. `below` is the certificate that a proposal extends, or in a vote that certificate's view. The *lock* forbids
votes for proposals that extend a lower certificate.
"""

from dataclasses import replace
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import Draft
from raclette.engine.effects import Send
from raclette.engine.events import Received, Started
from raclette.engine.lightchain import LightChain
from raclette.engine.message import Message
from raclette.lab.hunt.boundary_values import committees
from raclette.lab.hunt.boundary_values.case import CHAIN_ID, EPOCH_S, GENESIS, SIGNATURES, Case, expect
from raclette.lab.hunt.boundary_values.committees import draw_parameters as draw_parameters
from raclette.primitives.randomness import Random
from raclette.primitives.units import SECOND
from raclette.protocols.hotstuff.messages import Proposal, Standpoint, Timeout, Vote
from raclette.protocols.kit import Quorum, Word
from raclette.protocols.kit.finalisation import extra_data
from raclette.sim.harness.replica import feed

# Number of this module's own stream of random numbers, derived from the run's seed.
_STREAM = 126
# Replica 0 is under test; the others are a quorum, and lead the views 1 to 3.
_NODES = 4


class _ScriptedPeers:
    """Scripted peers of the engine under test, which can sign for replicas 1 to 3."""

    def __init__(self, case: Case) -> None:
        self._ids, self._builder = case.ids, LightChain(CHAIN_ID, GENESIS)
        self._engine, self._chain = case.engine(0)
        feed(self._engine, self._chain, Started(EPOCH_S * SECOND))

    def deliver(self, sender: int, message: Message) -> bool:
        """Deliver a message; return whether the engine sends a vote."""
        effects = feed(self._engine, self._chain, Received(EPOCH_S * SECOND, self._ids[sender], message))
        return any(isinstance(effect, Send) and isinstance(effect.message, Vote) for effect in effects)

    def certificate(self, word: Word) -> Quorum[Any]:
        """Return the certificate of all peers for a word."""
        return Quorum(word, tuple(self._signed(word, sender).claim for sender in range(1, _NODES)))

    def propose(self, view: int, parent: Header, below: Quorum[Vote] | None) -> tuple[Block, bool]:
        """Deliver the proposal of a view's leader; return its block, and whether the engine votes."""
        self._builder.submit(b"border %d" % view)  # any transaction, so that the block is not empty
        block = self._builder.build(parent, Draft(EPOCH_S, extra_data=extra_data(self._ids[view], view)))
        self._builder.check(block)  # stores the block, so that later ones can extend it
        return block, self.deliver(view, self._signed(Proposal(view, block.header, below, block=block), view))

    def _signed(self, word: Word, sender: int) -> Any:
        return self._engine.codec.sign(word, SIGNATURES.signer(self._ids[sender]))


def ask(case: Case) -> None:
    """Test all rules on one case. Raises Violation."""
    committees.ask(case)
    _check_lock(_ScriptedPeers(replace(case, nodes=_NODES, parameters={})), Random(case.seed, _STREAM))


def _check_lock(peers: _ScriptedPeers, random: Random) -> None:
    """Check that a replica is locked by a certificate that it has voted on, not by one that it has seen (HS-21)."""
    first, _ = peers.propose(1, GENESIS, below=None)
    certificate = peers.certificate(Vote(1, first.hash, below=0))
    is_locked, extends = random.chance(1, 2), random.chance(1, 3)
    if is_locked:
        peers.propose(2, first.header, certificate)
    # Replica 1 shows the certificate of view 1, and the TIMEOUTs of view 2, which take the engine into view 3.
    peers.deliver(1, Standpoint(certificate, peers.certificate(Timeout(2))))
    _, did_vote = peers.propose(3, first.header, certificate) if extends else peers.propose(3, GENESIS, None)
    what = f"a vote {'on' if extends else 'below'} a certificate that was {'voted on' if is_locked else 'only seen'}"
    expect(what, did_vote, extends or not is_locked)
