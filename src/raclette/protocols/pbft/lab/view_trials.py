"""Tests of PBFT's view change and recovery in cases that random faults seldom reach.

`boundary_values.ask` runs them on a `Case`: one committee, whose parsed parameters are `case.read`; `case.complete` are
the raw ones with the validators. A view's *base* is the block from which it starts.
Engines verify no signatures, so zeros serve. PBFT-n are rules of spec/pbft.md.
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from raclette.engine.events import Received, Started
from raclette.lab.hunt.boundary_values.case import EPOCH_S, Case
from raclette.lab.hunt.boundary_values.committees import TIMEOUT_MS
from raclette.primitives.randomness import Random
from raclette.primitives.signing import SIGNATURE_BYTES
from raclette.primitives.units import SECOND
from raclette.protocols.pbft.quorum import Certificate
from raclette.protocols.pbft.statement import Statement
from raclette.sim.harness.adapter import find_adapter
from raclette.sim.harness.quorum_rules import quorum_of, turns_of
from raclette.sim.harness.world import EngineWorld, Violation

_NOW, _SIGNATURE = EPOCH_S * SECOND, bytes(SIGNATURE_BYTES)
# Each entry names kinds of messages that are all lost, which stalls the replicas in a different phase.
_LOSSES = (("prepare",), ("commit",), ("checkpoint",), ("commit", "view-change"), ("commit", "new-view"))


class _Change(NamedTuple):
    """A VIEW-CHANGE; `prepared` is the view and height of its certificate."""

    sender: int
    view: int
    prepared: tuple[int, int] | None


def check_new_views(case: Case, random: Random) -> None:
    """Check that only a valid NEW-VIEW begins a view, on its highest prepared block, and once (PBFT-32, 34, 38)."""
    weights, view = list(case.read.weights) or [1] * case.nodes, random.between(2, 5)
    turns = turns_of(weights, alternate=case.read.alternate)  # the primaries of one rotation
    primary = turns[view % len(turns)]
    engine, _ = case.engine((primary + 1) % case.nodes)  # a backup is under test
    engine.handle(Started(_NOW))
    codec, votes = engine.core.codec, tuple((number, _SIGNATURE) for number in range(case.nodes))

    def view_and_base_after(changes: Sequence[_Change]) -> tuple[int, int]:
        """Deliver a NEW-VIEW of these VIEW-CHANGEs; return the engine's view and the height of its base."""
        view_changes = []
        for sender, target_view, prepared in sorted(changes, key=lambda change: change.sender):
            # The invented block hash repeats the two bytes of view and height.
            certified = prepared and Certificate(Statement(*prepared, bytes(prepared) * 16), votes)
            # None: the sender has no checkpoint certificate.
            view_changes.append(codec.make_view_change(target_view, None, certified, sender, _SIGNATURE))
        engine.handle(Received(_NOW, case.ids[primary], codec.make_new_view(view, tuple(view_changes), _SIGNATURE)))
        status = engine.status()
        return status["view"], status["base"]

    valid = _draw_quorum(weights, view, random)
    for flaw, changes in _invalid_variants(valid):
        if view_and_base_after(changes) != (0, 0):  # it must stay in view 0, on genesis
            raise Violation("view-quorum", f"a replica enters view {view} by a NEW-VIEW with {flaw}")
    certified = [change.prepared for change in valid if change.prepared]
    _, base = max(certified, default=(0, 0))
    if (found := view_and_base_after(valid)) != (view, base):
        raise Violation("view-base", f"NEW-VIEW {view} shows {certified} as prepared, but view and base become {found}")
    if view_and_base_after(_draw_quorum(weights, view, random)) != (view, base):
        raise Violation("view-base", f"a second NEW-VIEW changes the base of view {view}")


def _draw_quorum(weights: Sequence[int], view: int, random: Random) -> list[_Change]:
    """Draw VIEW-CHANGEs of which only the last completes a quorum."""
    senders, changes = random.sample(range(len(weights)), len(weights)), list[_Change]()
    while sum(weights[change.sender] for change in changes) < quorum_of(sum(weights)):
        prepared = (random.below(view - 1), random.between(1, 4)) if random.chance(3, 4) else None
        changes.append(_Change(senders.pop(), view, prepared))
    return changes


def _invalid_variants(quorum: Sequence[_Change]) -> Iterator[tuple[str, Sequence[_Change]]]:
    """Yield (description, VIEW-CHANGEs) for each invalid variant of a quorum."""
    *others, last = quorum
    yield "too few seats", others
    yield "each sender twice", others * 2
    yield "a VIEW-CHANGE for an earlier view", [*others, last._replace(view=last.view - 1)]
    yield "a VIEW-CHANGE for a later view", [*others, last._replace(view=last.view + 1)]
    yield "a block prepared in that same view", [*others, last._replace(prepared=(last.view, 1))]


def check_recovery(case: Case, random: Random) -> None:
    """Check that three of four replicas go on after lost messages have stalled them, and any of them have restarted."""
    adapter, lost_kinds = find_adapter(case.protocol), random.choice(_LOSSES)
    timing = {"view_timeout_ms": TIMEOUT_MS, "view_timeout_cap_ms": 2 * TIMEOUT_MS}
    small_case = Case(case.protocol, case.seed, nodes=4, parameters={**timing, "checkpoint_interval": 1, "window": 2})
    world = EngineWorld(
        small_case.factory(), small_case.complete, small_case.ids, seed=case.seed, checkers=adapter.checkers()
    )
    world.wire = False  # the simulated network passes messages without encoding them
    world.start()
    absent, *running = random.sample(range(small_case.nodes), small_case.nodes)
    world.crash(absent)
    world.withhold(*lost_kinds)
    for number in range(small_case.read.window + 1):  # more blocks than fit between the watermarks
        world.submit(b"stalled %d" % number)
        world.run_for(TIMEOUT_MS)
    restarted = running[: random.below(small_case.nodes)]
    for place in restarted:
        world.crash(place)
    world.settle(absent=(absent,))  # ends the losses and restarts the other replicas
    if not world.run_until(lambda: world.included_everywhere(world.submitted), adapter.patience_ms(world)):
        cause = f"the loss of each {' and '.join(lost_kinds)}, and a restart of {restarted}"
        raise Violation("liveness", f"replicas {running} of {small_case.nodes} stall after {cause}")
