"""Planted durability bugs of PBFT: votes sent before they are on disk, and state lost in a restart.

Each *mutant* monkey-patches the real code (`Swap`), and randomised tests must then report one of its `invariants`.
`SAFETY` and `PROGRESS` list the checkers of agreement and of liveness. `source` says where the bug or the rule was
published. PBFT-n are rules of spec/pbft.md.
"""

from typing import Any
from weakref import WeakSet

from raclette.engine.effects import Effect, Persist
from raclette.engine.events import BlockReceived, Event
from raclette.lab.mutants.contract import Mutant
from raclette.lab.mutants.planting import PROGRESS, SAFETY, Swap, mutant
from raclette.node.outbound import Outbound
from raclette.protocols.pbft.engine import PbftEngine
from raclette.protocols.pbft.records import Restored
from raclette.protocols.pbft.recovery import Recovery

# The original functions, saved before any patch so that their replacements can call them.
_handle = PbftEngine.handle
_init = PbftEngine.__init__
_restore = Recovery.restore


def _skip_flush(self: Outbound) -> None:
    """Do not request the disk flush that must precede the next outgoing message."""


def _handle_without_records(self: PbftEngine, event: Event) -> tuple[Effect, ...]:
    """Drop all of the engine's writes to its database (*records*)."""
    return tuple(effect for effect in _handle(self, event) if not isinstance(effect, Persist))


def _restore_without_lock(self: Recovery, state: Restored) -> None:
    """Restore the view, but not the votes and the prepared certificate."""
    state.prepared = None
    state.votes.clear()
    _restore(self, state)


class _MuteAfterSync:
    """Tracker of replicas that started empty and caught up by sync, which then never vote."""

    def __init__(self) -> None:
        # Engines that started without blocks or records, and have finalised nothing since.
        self.started_empty: WeakSet[PbftEngine] = WeakSet()

    def init(self, engine: PbftEngine, setup: Any) -> None:
        _init(engine, setup)
        if engine.core.final.number == 0 and not setup.records:
            self.started_empty.add(engine)

    def handle(self, engine: PbftEngine, event: Event) -> tuple[Effect, ...]:
        core = engine.core
        final_before = core.final.number
        effects = _handle(engine, event)
        if engine in self.started_empty and core.final.number > final_before:
            self.started_empty.discard(engine)
            if isinstance(event, BlockReceived):  # its first final block came by sync
                core.me = None  # without a replica number, the engine is an observer
        return effects


_MUTE_AFTER_SYNC = _MuteAfterSync()


def _init_watched(self: PbftEngine, setup: Any) -> None:
    _MUTE_AFTER_SYNC.init(self, setup)


def _handle_watched(self: PbftEngine, event: Event) -> tuple[Effect, ...]:
    return _MUTE_AFTER_SYNC.handle(self, event)


# "Caught by" names the checkers that fire in the bug's stored run (tests/replays/test_mutants_caught).
MUTANTS: tuple[Mutant, ...] = (
    mutant(
        "P13",  # breaks PBFT-14; caught by "agreement", among others
        "pbft",
        "votes are sent before they are on disk",
        source="aptos-labs/aptos-core #18298",
        invariants=SAFETY,
        swaps=(Swap(Outbound, "promise", _skip_flush),),
    ),
    mutant(
        "P13b",  # breaks PBFT-40; caught by "equivocation"
        "pbft",
        "a replica restarts without its consensus state",
        source="onflow/flow-go #105 (a node that lost its state proposed twice)",
        invariants=SAFETY,
        swaps=(Swap(PbftEngine, "handle", _handle_without_records),),
    ),
    mutant(
        "T4",  # breaks PBFT-43; caught by "equivocation"
        "pbft",
        "amnesia: a restarted replica forgets what it has prepared and voted for",
        source="CometBFT evidence specification (amnesia)",
        invariants=SAFETY,
        swaps=(Swap(Recovery, "restore", _restore_without_lock),),
    ),
    mutant(
        "P16",  # treats a validator like the observer of PBFT-7; caught by "liveness"
        "pbft",
        "a validator that restarts with an empty database catches up and never votes again",
        source="hyperledger/besu #8307",
        invariants=PROGRESS,
        swaps=(
            Swap(PbftEngine, "__init__", _init_watched),
            Swap(PbftEngine, "handle", _handle_watched),
        ),
    ),
)
