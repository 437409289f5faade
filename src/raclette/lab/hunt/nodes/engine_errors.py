"""Errors injected into the engines of whole nodes, which restart them as live nodes do.

Any other exception fails the seed (checker `no-engine-error`). The draws use a separate random stream, so a run that
gets no errors is unaffected.

An *engine* is a node's consensus state machine. When it raises, the node restarts it, and may *mute* (ignore) the peer
that it blames. A *transient* error hits one node a few times. A *lasting* error is caused at all honest nodes by the
*poison* messages of one Byzantine node (liar), the *culprit*.
"""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from raclette.engine.contract import Engine
from raclette.engine.effects import Adopt, Effect, Finalize
from raclette.engine.events import BlockReceived, Event, Gathered, Received
from raclette.engine.message import Message, author_of, carries_block, counts_as_vote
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

_STREAM = 652
# One run in so many has transient errors at any nodes; runs with one liar or an observer have errors more often.
ERRORS_ONE_IN = 4
ERRORS_MAX = 3
# An engine raises "before" or "after" it handles a peer's event, or after one that "decides" a block for the first
# time: adopts or finalises it.
TRANSIENT = ("before", "after", "decides")
# After a poison message, the engine raises when it next decides a block. With "buffered" the traceback contains that
# message, and with "prepared" it does not. The culprit's votes stay poison for ever, also while liveness is checked.
# Its other messages are poison only for `BLOCKS_RAISE_NS`, since muting cannot avoid a block that others have built on.
LASTING = ("buffered", "prepared")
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
        """Raise ConfigError for a value out of range."""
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
    # A culprit is muted, so it counts as Byzantine.
    if len(config.liars) == 1 and random.chance(1, 3):
        return (EngineError(random.choice(LASTING), min(config.liars), random.below(config.duration // 4)),)
    # Observers are the last nodes, and do not vote. Let one fail up to once for each transaction, malicious
    # ones (`mischief`) included. The last block is the hard case, since no later block helps the observer to recover.
    if config.observers and random.chance(1, 2):
        return (EngineError("decides", config.nodes - 1, times=config.workload.count + config.workload.mischief),)
    if not random.chance(1, ERRORS_ONE_IN):
        return ()
    honest = [node for node in range(config.nodes) if node not in config.liars]
    return tuple(
        EngineError(
            random.choice(TRANSIENT),
            random.choice(honest),
            random.below(config.workload.end(config.seed) + 1),
            skip=random.choice((0, 0, 1, 5)),
            times=random.choice((1, 2, 5)),
        )
        for _ in range(random.between(1, ERRORS_MAX))
    )


class FailingEngines(Simulation):
    """A simulation whose honest nodes raise the `errors`. `raised` counts them by kind."""

    def __init__(self, config: SimConfig, errors: tuple[EngineError, ...], log: Callable[[Entry], None] | None) -> None:
        self.raised: Counter[str] = Counter()
        self._errors = errors
        # For each transient error, the number of matching events so far.
        self._match_counts = [0] * len(errors)
        # (node, block hash) of each block that was adopted or finalised.
        self._decided: set[tuple[int, bytes]] = set()
        super().__init__(config, log, lemmas=True)
        if errors:
            # A restarted engine has forgotten the first of two conflicting votes, and gets no votes of a muted author.
            # So the node cannot be required to have evidence of every double vote.
            self.checkers = [checker for checker in self.checkers if not isinstance(checker, EvidenceKept)]

    def _make_honest(self, index: int, store: MemoryStore) -> Node:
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
        pending_poison: dict[EngineError, Received] = {}

        def failing(event: Event) -> tuple[Effect, ...]:
            # Only input from peers fails: a message, a batch of votes (`Gathered`) or a downloaded block.
            if not isinstance(event, Received | Gathered) and not (isinstance(event, BlockReceived) and event.peer):
                return handle(event)  # type: ignore[no-any-return]
            self._raise_if_due(index, ("before",))
            effects: tuple[Effect, ...] = handle(event)
            decided = {(index, effect.block_hash) for effect in effects if isinstance(effect, Adopt | Finalize)}
            kinds = ("after",) if decided <= self._decided else ("after", "decides")
            self._decided |= decided
            self._raise_if_due(index, kinds)
            if decided and pending_poison:
                error, poison = pending_poison.popitem()
                self.raised[error.how] += 1
                if error.how == "buffered":
                    _replay(poison.peer, poison.message)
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
        return (author_of(event.message) or event.peer) == self.world.hosts[error.node].node_id


def _replay(peer: bytes, message: Message) -> None:
    """Raise as a handler does for a buffered message. The node finds whom to blame in this frame's variables."""
    raise InjectedError(f"buffered {message.kind} of {peer.hex()[:16]}")
