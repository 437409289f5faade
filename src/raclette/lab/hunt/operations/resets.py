"""The use `resets`: validators are lost for good, or approve unknown rules, and operators reset the set.

A *use* adds one activity to the config of a randomised simulation (`use.py`). A *term* is the period of one validator
set, whose *seats* map nodes to weights. Validators normally approve the next set. A *reset* replaces them without a
vote, by a file that each operator installs. Nodes halt at a term whose version number (`rules`) they do not know.
"""

from collections.abc import Collection
from dataclasses import replace

from raclette.lab.hunt.nodes.changes import change_between
from raclette.lab.hunt.operations.use import Use
from raclette.lab.hunt.operations.validators import (
    NEXT_SEATS_DRAWS,
    seats_by_term,
    with_change,
    with_stress_around_changes,
)
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols import find_protocol
from raclette.protocols.terms import RULES_KNOWN, has_terms
from raclette.sim.config import SimConfig
from raclette.sim.harness.seats import quorum_under
from raclette.sim.validator_changes import ValidatorChange


def _add_resets(config: SimConfig, random: Random) -> SimConfig:
    """Add one or two resets after the run's changes, and sometimes an approved change after them."""
    if not has_terms(find_protocol(config.protocol)):
        return config
    # A reset shortly after a change races with the block that completes the change.
    at = config.changes[-1].at + _draw_gap_ns(random) if config.changes else random.below(config.duration)
    # Sometimes halt the chain first, by a change to unknown rules. Runs with Byzantine nodes cannot do so: such a node
    # wraps a running consensus engine, and none runs under unknown rules.
    if not config.liars and random.chance(1, 2):
        config = replace(config, changes=(*config.changes, ValidatorChange(at, rules=RULES_KNOWN + 1)))
        at += SECOND
    config = _with_reset(config, random, at)
    if random.chance(1, 3):
        config = _with_reset(config, random, config.changes[-1].at + _draw_gap_ns(random))
    if random.chance(1, 3):
        config = with_change(
            config, _draw_change(config, random, config.changes[-1].at + _draw_gap_ns(random), lost=())
        )
    return with_stress_around_changes(config, random)  # payments and crashes around the changes


def _draw_gap_ns(random: Random) -> int:
    return random.below(random.choice((20, 300, 1_500)) * MILLISECOND)


def _surviving_nodes(config: SimConfig) -> list[int]:
    """Return the honest nodes that can vote and are not lost."""
    gone = {*config.liars, *(node for change in config.changes for node in change.lost)}
    return [node for node in range(config.nodes - config.observers) if node not in gone]


def _draw_change(config: SimConfig, random: Random, at: int, lost: Collection[int]) -> ValidatorChange:
    """Draw a change to honest validators, none of which is `lost`."""
    before, honest = seats_by_term(config)[-1], [node for node in _surviving_nodes(config) if node not in lost]
    surviving_seats = {node: weight for node, weight in before.items() if node in honest} or {honest[0]: 1}
    draw_next_seats = random.choice(NEXT_SEATS_DRAWS)  # one kind of change, such as adding a validator
    return change_between(before, draw_next_seats(random, surviving_seats, honest), at)


def _is_quorum_of_any_term(config: SimConfig, survivors: list[int]) -> bool:
    model = find_protocol(config.protocol).parameters
    return any(
        sum(seats.get(node, 0) for node in survivors) >= quorum_under(model, sum(seats.values()))
        for seats in seats_by_term(config)
    )


def _with_reset(config: SimConfig, random: Random, at: int) -> SimConfig:
    """Add a reset, at which up to two nodes are lost for good.

    A survivor may get the reset's file late, but only if the survivors are a quorum of no earlier term. Otherwise that
    term could go on and split the chain.
    """
    remaining = _surviving_nodes(config)
    lost_count = min(random.choice((0, 1, 2, 2)), max(0, len(remaining) - 2))  # never lose the last two
    lost = sorted(random.sample(remaining, lost_count))
    survivors = [node for node in remaining if node not in lost]
    late: tuple[tuple[int, int], ...] = ()  # (node, delay in ns)
    if not (config.liars or _is_quorum_of_any_term(config, survivors)) and random.chance(3, 4):
        late = ((random.choice(survivors), random.between(1, 20) * SECOND // 10),)
    reset = replace(_draw_change(config, random, at, lost), reset=True, lost=tuple(lost), late=late)
    # With `at_block` the reset waits for the next block. None comes after a change to unknown rules.
    reset = replace(reset, at_block=random.chance(2, 3) and not (config.changes and config.changes[-1].rules))
    return replace(config, changes=(*config.changes, reset))


RESETS = Use("resets", _add_resets, one_in=3)
