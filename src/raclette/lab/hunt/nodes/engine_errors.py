"""Injection of exceptions into consensus engines, to test that simulated nodes survive a bug in their engine.

An *engine* is a node's consensus state machine. When it raises, the node replaces it by a new one, and may *mute*
(ignore) the peer that it blames. `draw_errors` plans the errors of a run, and `FailingEngines` raises them:

- A *transient* error hits one node a limited number of times.
- A *lasting* error imitates a bug that one Byzantine node, the *culprit*, can trigger at every honest node. Its
  messages are *poison*: an engine accepts one, and raises later, when it next *decides* (adopts or finalises) a block.

Any exception but `InjectedError` fails the run (checker `no-engine-error`). `config.liars` are the Byzantine nodes.
"""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from raclette.engine.contract import Engine
from raclette.engine.effects import Adopt, Effect, Finalize
from raclette.engine.events import BlockReceived, Event, Gathered, Received
from raclette.engine.message import author_of, carries_block, counts_as_vote
from raclette.node.node import Node
from raclette.primitives.errors import ConfigError
from raclette.primitives.randomness import Random
from raclette.primitives.units import SECOND
from raclette.sim.checkers.engine_error import InjectedError
from raclette.sim.checkers.evidence_kept import EvidenceKept
from raclette.sim.config import SimConfig
from raclette.sim.log import Entry
from raclette.sim.simulate import Simulation
from raclette.store.memory import MemoryStore

_STREAM = 652  # selects this module's own random numbers, so that its draws do not change the rest of a run
# Of the runs to which no special case of `draw_errors` applies, one in so many gets 1 to ERRORS_MAX transient errors.
ERRORS_ONE_IN = 4
ERRORS_MAX = 3
# When a transient error strikes: "before" or "after" the engine handles a peer's event, or after such an event that
# "decides" a block for the first time at that node.
TRANSIENT = ("before", "after", "decides")
# A culprit's message (the poison) raises at a later decision. The two names act alike; stored replays have both.
LASTING = ("buffered", "prepared")
# For how long after `EngineError.at` the culprit's messages other than votes are poison. This must end, since muting
# cannot avoid a block that others have built on. Its votes stay poison for ever, also while liveness is checked.
BLOCKS_RAISE_NS = 10 * SECOND


@dataclass(frozen=True, slots=True)
class EngineError:
    """Errors from `at` (ns) on, whose kind `how` is in `TRANSIENT` or `LASTING`.

    A transient error hits the engine of `node` `times` times, and lets `skip` matching events pass before each. With a
    lasting one, `node` is the culprit and the engines of all honest nodes fail.
    """

    how: str
    node: int
    at: int = 0
    skip: int = 0
    times: int = 1

    def check(self, nodes: int, path: str) -> None:
        """Raise ConfigError for a value out of range. `path` names this entry in the error's text."""
        if self.how not in (*TRANSIENT, *LASTING):
            raise ConfigError(f"{path}.how: {self.how!r}; accepted are {', '.join((*TRANSIENT, *LASTING))}")
        if self.skip < 0:
            raise ConfigError(f"{path}.skip: {self.skip}; accepted are 0 and more")
        if not 0 <= self.node < nodes:
            raise ConfigError(f"{path}.node: {self.node}; accepted are 0 to {nodes - 1}")

    def describe(self) -> str:
        """Describe the error in a line."""
        what = "culprit" if self.how in LASTING else f"skip={self.skip} times={self.times} node"
        return f"{self.at / SECOND:>9.3f} s  engine-error {self.how} {what}={self.node}"


def draw_errors(config: SimConfig) -> tuple[EngineError, ...]:
    """Draw the errors of this run; most runs have none."""
    random = Random(config.seed, _STREAM)
    # Muting makes the culprit a faulty node, so choose one that is Byzantine already.
    if len(config.liars) == 1 and random.chance(1, 3):
        return (EngineError(random.choice(LASTING), node=min(config.liars), at=random.below(config.duration // 4)),)
    # Observers are the last nodes, and do not vote. Let one fail up to once for each transaction, malicious
    # ones (`mischief`) included. The last block is the hard case, since no later block helps the observer to recover.
    if config.observers and random.chance(1, 2):
        transactions = config.workload.count + config.workload.mischief
        return (EngineError(how="decides", node=config.nodes - 1, times=transactions),)
    if not random.chance(1, ERRORS_ONE_IN):
        return ()
    honest = [node for node in range(config.nodes) if node not in config.liars]
    return tuple(
        EngineError(
            how=random.choice(TRANSIENT),
            node=random.choice(honest),
            at=random.below(config.workload.end(config.seed) + 1),  # up to the end of the load
            skip=random.choice((0, 0, 1, 5)),
            times=random.choice((1, 2, 5)),
        )
        for _ in range(random.between(1, ERRORS_MAX))
    )


class FailingEngines(Simulation):
    """A simulation whose honest nodes raise the `errors`. `raised` counts them by `how`.

    It inherits `config`, the invariants in `checkers`, and the network `world`, whose clock is `kernel.now` (ns).
    """

    def __init__(self, config: SimConfig, errors: tuple[EngineError, ...], log: Callable[[Entry], None] | None) -> None:
        self.raised: Counter[str] = Counter()
        self._errors = errors
        # Parallel to `errors`: the matching events so far. It stays 0 for a lasting error.
        self._match_counts = [0] * len(errors)
        # (node, block hash) of each block that was adopted or finalised.
        self._decided: set[tuple[int, bytes]] = set()
        super().__init__(config, log, lemmas=True)  # also checks the protocol's own invariants (lemmas)
        if errors:
            # A restarted engine has forgotten the first of two conflicting votes, and gets no votes of a muted author.
            # So the node cannot be required to have evidence of every double vote.
            self.checkers = [checker for checker in self.checkers if not isinstance(checker, EvidenceKept)]

    def _make_honest(self, index: int, store: MemoryStore) -> Node:
        """Create a node for the base class. Unless it belongs to a liar, its engines raise the errors."""
        node: Any = super()._make_honest(index, store)
        if self._errors and index not in self.config.liars:
            # Patch both the running engine and those that the node creates after an error.
            make = node._make_engine
            node._make_engine = lambda: self._make_failing(index, make())
            self._make_failing(index, node.engine)
        return node  # type: ignore[no-any-return]

    def _make_failing(self, index: int, engine: Any) -> Engine:
        """Patch the engine's `handle` in place to raise the errors, and return the engine.

        The checkers' wrappers go around this one, since they must not see the effects of a failed event.
        """
        handle = engine.handle
        # By lasting error: the latest poison that this engine has received. A new engine starts without any.
        pending_poison: dict[EngineError, Received] = {}

        def failing(event: Event) -> tuple[Effect, ...]:
            # Only input from peers fails: a message, a batch of votes (`Gathered`) or a downloaded block.
            is_from_peer = isinstance(event, Received | Gathered) or (isinstance(event, BlockReceived) and event.peer)
            if not is_from_peer:
                return handle(event)  # type: ignore[no-any-return]
            self._raise_if_due(index, ("before",))
            effects: tuple[Effect, ...] = handle(event)
            decided = {(index, effect.block_hash) for effect in effects if isinstance(effect, Adopt | Finalize)}
            newly_decided = decided - self._decided
            kinds = ("after", "decides") if newly_decided else ("after",)
            self._decided |= decided
            self._raise_if_due(index, kinds)
            # Unlike "decides", poison also strikes at a block that the node has decided before.
            if decided and pending_poison:
                error, _ = pending_poison.popitem()
                self.raised[error.how] += 1
                raise InjectedError(error.how)
            if isinstance(event, Received):
                pending_poison.update({error: event for error in self._errors if self._is_poison(error, event)})
            return effects

        engine.handle = failing
        return engine  # type: ignore[no-any-return]

    def _raise_if_due(self, index: int, kinds: tuple[str, ...]) -> None:
        """Count an event for the transient errors of these kinds at node `index`; raise InjectedError if one is due."""
        for position, error in enumerate(self._errors):
            if error.node == index and error.how in kinds and self.world.kernel.now >= error.at:
                self._match_counts[position] += 1
                # For example, with skip=1 and times=2 the second and the fourth matching event fail.
                occurrence, remainder = divmod(self._match_counts[position], error.skip + 1)
                if not remainder and occurrence <= error.times:
                    self.raised[error.how] += 1
                    raise InjectedError(error.how)

    def _is_poison(self, error: EngineError, event: Received) -> bool:
        """Return whether this message triggers the lasting error at the engine's next decision."""
        age = self.world.kernel.now - error.at
        is_vote = counts_as_vote(event.message) and not carries_block(event.message)  # a proposal may also be a vote
        if error.how not in LASTING or age < 0 or (age > BLOCKS_RAISE_NS and not is_vote):
            return False
        origin = author_of(event.message) or event.peer  # the signer, or the sender if there is none
        return origin == self.world.hosts[error.node].node_id
