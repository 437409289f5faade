"""Adapter that gives the hunt (randomised testing with faults) the parameters and checkers for mining rules.

A *mining rule* is a variant of `nakamoto`, the proof-of-work protocol (spec/mining.md). It compares branches itself, so
the fork choice `ghost` is not available. `sim.harness.adapter` documents the hooks.
"""

from typing import Any

from raclette.primitives.randomness import Random
from raclette.protocols.mining.lab.adversary import RuleAdversary
from raclette.protocols.mining.lab.invariants import ForkChoice, Headers
from raclette.protocols.nakamoto.lab.adapter import ODD_VALUES, Nakamoto
from raclette.protocols.nakamoto.lab.invariants import Finality, Timestamps
from raclette.sim.harness.invariants import FinalityKept
from raclette.sim.harness.world import Checker

_NO_GHOST = {"fork_choice": "heaviest"}


class MiningRule(Nakamoto):
    """The adapter of `nakamoto`, without `ghost`."""

    adversary = RuleAdversary
    # Unusual values of parameters that the hunt tries.
    odd_values = {**ODD_VALUES, "fork_choice": ("heaviest",)}  # noqa: RUF012  # never changed

    def draw_parameters(self, random: Random) -> dict[str, Any]:
        return super().draw_parameters(random) | _NO_GHOST

    def draw_node_parameters(self, random: Random, plain: bool) -> dict[str, Any]:
        return super().draw_node_parameters(random, plain) | _NO_GHOST

    def checkers(self) -> list[Checker]:
        return [FinalityKept(), Timestamps(), Headers(), ForkChoice(), Finality()]


# The hunt looks this name up.
ADAPTER = MiningRule
