"""Test host of one `TermsEngine` without peers: its chain, database records, clock and links.

That *outer* engine changes the validators, by running one *instance* (inner engine) of a consensus protocol for each
*term*, the period of one validator set. The hunt's tactic `term-rules` feeds it events here and checks its effects.
"""

from collections.abc import Callable, Iterable, Mapping
from typing import Any, cast

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import Draft, Engine, EngineSetup
from raclette.engine.effects import CancelTimer, Effect, Persist, Send, SetTimer
from raclette.engine.events import Event, Started, TimerFired
from raclette.engine.lightchain import LightChain
from raclette.lab.hunt.engines.run_schedule import replica_id
from raclette.lab.hunt.term_rules.spec_terms import SpecTerm
from raclette.primitives.errors import NotYet, PeerFault, Refused
from raclette.primitives.hashing import ZERO_HASH
from raclette.primitives.randomness import Random
from raclette.primitives.signing import Claim, IdealSignatures
from raclette.primitives.units import SECOND
from raclette.protocols import Protocol, find_protocol
from raclette.protocols.terms import TermRecord, TermsEngine
from raclette.protocols.terms.frame import TermView
from raclette.protocols.terms.record import encode_parameters
from raclette.sim.harness.adapter import Adapter
from raclette.sim.harness.checker import Violation
from raclette.sim.harness.replica import CHAIN_ID, apply_to_chain
from raclette.sim.harness.world import EPOCH_S

NODES = tuple(map(replica_id, range(7)))
SIGNATURES = IdealSignatures(b"world")  # simulated signatures, so that a test can sign as any node
GENESIS = Header(parent_hash=ZERO_HASH, number=0, timestamp=EPOCH_S, extra_data=b"hunt")
ACCEPTED, REFUSED, POSTPONED = "accepted", "refused", "postponed"


def draw_seats(random: Random, least: int, most: int) -> dict[bytes, int]:
    """Draw `least` to `most` validators, and return their weights by node id."""
    weights = random.choice(((1,), (1, 1, 2, 3)))
    return {node_id: random.choice(weights) for node_id in random.sample(NODES, random.between(least, most))}


def verdict(check: Callable[[], Iterable[Claim] | None]) -> str:
    """Run a check, verify the signatures (claims) that it returns, and give ACCEPTED, REFUSED or POSTPONED."""
    try:
        return ACCEPTED if all(map(SIGNATURES.holds, check() or ())) else REFUSED
    except NotYet:
        return POSTPONED
    except PeerFault, Refused:
        return REFUSED


def receivers(effects: Iterable[Effect], message: object) -> set[bytes]:
    """Return the peers to which the effects send this message."""
    return {effect.peer for effect in effects if isinstance(effect, Send) and effect.message == message}


class _ObservedProtocol:
    """A protocol whose instances show their setup, events and effects to the bench."""

    def __init__(self, protocol: Protocol, bench: Bench) -> None:
        self._protocol, self._bench = protocol, bench

    def __getattr__(self, name: str) -> Any:
        return getattr(self._protocol, name)

    def make(self, setup: EngineSetup) -> Engine:
        engine, bench = self._protocol.make(setup), self._bench
        handle = engine.handle

        def record_event(event: Event) -> tuple[Effect, ...]:
            event, bench.substitute_event = bench.substitute_event or event, None
            bench.inner_events.append((event, handle(event)))
            _, effects = bench.inner_events[-1]
            return effects

        build: Callable[[Header, Draft], Block]

        def record_build(parent: Header, draft: Draft) -> Block:
            block = build(parent, draft)
            bench.built.append(block.header)
            return block

        # Observe only the engine that runs a term, which sees the chain through a `TermView`.
        if isinstance(setup.chain, TermView):
            build, setup.chain.build = setup.chain.build, record_build  # type: ignore[method-assign]
            bench.inner_setup, engine.handle = setup, record_event  # type: ignore[method-assign]
        return engine


class Bench:
    """The node `own` of a chain with these `founders`. Its violations are those of the invariant `name`.

    `founders` has the weights of the genesis validators, and `drawn` the protocol's parameters.
    """

    engine: TermsEngine
    inner_setup: EngineSetup  # the arguments of the current instance

    def __init__(
        self, name: str, adapter: Adapter, drawn: Mapping[str, Any], founders: Mapping[bytes, int], own: bytes
    ) -> None:
        self._invariant, self.own_id = name, own
        self._protocol = find_protocol(adapter.protocol)
        weights = tuple(founders.values())
        parameters = adapter.parameters({**drawn, "weights": list(weights)}, list(founders))
        record = TermRecord(
            number=0,
            previous=ZERO_HASH,
            validators=tuple(founders),
            weights=weights,
            settings=encode_parameters(parameters),
        )
        # Term 0, as the specification defines it.
        self.first_term = SpecTerm(record, GENESIS, CHAIN_ID, self._protocol.parameters)
        self.chain = LightChain(CHAIN_ID, GENESIS)
        self.setup = EngineSetup(parameters, self.chain, SIGNATURES.signer(own), beneficiary=own[:20], records={})
        self.now = EPOCH_S * SECOND  # ns
        self.records: dict[bytes, bytes] = {}  # the engine's database
        # The delay of each timer that is set.
        self.timers: dict[str, int] = {}
        self.linked: set[bytes] = set()  # the nodes that count as connected
        self.is_ready = True  # whether it may approve a set that it joins (TERM-15 in spec/terms.md)
        # Each (event, effects) of the instance during the outer engine's last event.
        self.inner_events: list[tuple[Event, tuple[Effect, ...]]] = []
        # The blocks that the instance has built within the last event.
        self.built: list[Header] = []
        self.substitute_event: Event | None = None  # if set, the instance gets it in place of its next event
        self.events = 0
        # What the node was last given, for the text of a violation.
        self.step = "its start"

    def start(self) -> tuple[Effect, ...]:
        """Start a new engine on the chain and the records."""
        self.timers.clear()
        self.engine = TermsEngine(
            cast(Protocol, _ObservedProtocol(self._protocol, self)),
            self.setup._replace(records=dict(sorted(self.records.items()))),
            is_ready=lambda record: self.is_ready,
            is_linked=self.linked.__contains__,
        )
        return self.handle(Started(self.now))

    def handle(self, event: Event) -> tuple[Effect, ...]:
        """Pass an event to the engine, and execute the effects on records, timers and chain."""
        self.events += 1
        self.inner_events, self.built = [], []
        effects = self.engine.handle(event)
        for effect in effects:
            if isinstance(effect, Persist):  # a value of None deletes the key
                self.records.pop(effect.key, None)
                self.records.update({} if effect.value is None else {effect.key: effect.value})
            elif isinstance(effect, SetTimer):
                self.timers[effect.name] = effect.delay
            elif isinstance(effect, CancelTimer):
                self.timers.pop(effect.name, None)
            else:
                apply_to_chain(self.chain, effect)
        return effects

    def fire(self, name: str) -> tuple[Effect, ...]:
        """Fire a timer that is set."""
        del self.timers[name]
        return self.handle(TimerFired(self.now, name))

    def require(self, holds: object, fault: str) -> None:
        """Raise Violation with `fault`, unless the condition holds or the run leaves this invariant out."""
        if not holds:
            Violation(self._invariant, f"after {self.step}: {fault}", node=0).report()

    def expect(self, actual: object, expected: object, what: str) -> None:
        """Report a difference in `what`."""
        if actual != expected:
            self.require(False, f"{what}: {_abbreviate(actual)}; expected {_abbreviate(expected)}")


def _abbreviate(value: object) -> str:
    """Format a value with the beginnings of its hashes and ids."""
    if isinstance(value, bytes):
        return value.hex()[:8]
    if isinstance(value, TermRecord):
        return f"record {_abbreviate(value.hash)}"
    if isinstance(value, Mapping):
        return _abbreviate(set(value.items()))
    if isinstance(value, set | frozenset):
        return f"{{{', '.join(sorted(map(_abbreviate, value)))}}}"
    return f"({', '.join(map(_abbreviate, value))})" if isinstance(value, list | tuple) else str(value)
