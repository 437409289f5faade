"""Outage tolerance of a chain: how many nodes may be offline, and how soon it halts with more.

A fixed committee halts as soon as it lacks a quorum. Where committees are drawn at random, each block has some
probability of a halt (`ProtocolParameters.outage`), which is converted here to a mean time.
"""

from collections.abc import Mapping, Sequence
from fractions import Fraction
from typing import NamedTuple

from raclette.chain.genesis import Genesis
from raclette.protocols import find_protocol
from raclette.protocols.parameters import ProtocolParameters, parse_parameters

# Halt probability per block that is treated as zero: once in 1.5 years at two blocks a second.
NEGLIGIBLE = Fraction(1, 10**8)
MS_PER_S = 1_000


class Tolerance(NamedTuple):
    """Outage tolerance: any `offline` of `nodes` may be offline.

    With one more, the chain halts after `halts_after_s` seconds on average. 0 means at once, or within half a second.
    None means that a single node keeps the chain going, so `offline` is all the others.
    """

    nodes: int
    offline: int
    halts_after_s: int | None
    # Whether the protocol sets its own fault bound and quorum instead of the standard ones, such as f of 3f + 1.
    has_own_thresholds: bool = False

    @property
    def warning(self) -> str | None:
        """Warning text if the chain tolerates fewer offline nodes than other parameters would, else None."""
        # The fewest offline nodes that a well-configured chain of this size should tolerate.
        expected_offline = 1 if self.has_own_thresholds else max(1, (self.nodes - 1) // 3)
        # No parameters could help a lone node, or improve on a chain that needs only one.
        if self.nodes == 1 or self.halts_after_s is None or self.offline >= expected_offline:
            return None
        when = f"within {_format_duration(self.halts_after_s)} on average" if self.halts_after_s else "at once"
        advice = "this protocol needs more nodes" if self.has_own_thresholds else "use at least 4 nodes of equal weight"
        conclusion = f"{self.offline} may be offline" if self.offline else advice
        # The subject is `offline + 1` nodes, which is singular only if `offline` is 0.
        verb = "are" if self.offline else "is"
        return f"if {self.offline + 1} of {self.nodes} nodes {verb} offline, the chain halts {when}; {conclusion}"


def tolerance_of(genesis: Genesis, nodes: int) -> Tolerance | None:
    """Return the tolerance of `nodes` nodes under this genesis; None if unknown. Raises ConfigError."""
    stakes = _stakes(genesis.alloc) if find_protocol(genesis.protocol).enrolls else [1] * nodes
    return tolerance_under(genesis.protocol, genesis.protocol_parameters, stakes)


def tolerance_under(protocol: str, values: Mapping[str, object], stakes: Sequence[int]) -> Tolerance | None:
    """Return the tolerance under a chain's parameter `values`, with one node per stake. Raises ConfigError.

    The result is None if the protocol gives no estimate.
    """
    definition = find_protocol(protocol)
    parameters = parse_parameters(definition.parameters, values)
    # A protocol that `enrolls` weights votes by stake. Otherwise each listed validator counts once (`voters` is their
    # number), or each node if there is no such list.
    return tolerance(parameters, stakes if definition.enrolls else [1] * getattr(parameters, "voters", len(stakes)))


def tolerance(parameters: ProtocolParameters, stakes: Sequence[int]) -> Tolerance | None:
    """Return the tolerance with one node per stake; None if the protocol gives no estimate."""
    # Find the smallest outage that halts the chain; one node fewer is tolerated. That of all nodes needs no test.
    for offline in range(1, len(stakes)):
        # The probability of a halt at each block while the `offline` largest stakers are down.
        chance = parameters.outage(stakes, offline)
        if chance is None:
            return None
        if chance > NEGLIGIBLE:
            # The mean number of blocks until the halt; each takes `block_ms` milliseconds.
            blocks = 0 if chance == 1 else 1 / chance
            seconds = round(blocks * parameters.block_ms / MS_PER_S)
            has_own_thresholds = parameters.faults_and_quorum(len(stakes)) is not None
            return Tolerance(len(stakes), offline - 1, seconds, has_own_thresholds)
    return Tolerance(nodes=len(stakes), offline=max(0, len(stakes) - 1), halts_after_s=None)


def _stakes(alloc: Mapping[str, Mapping[str, object]]) -> list[int]:
    """Return the balances of the accounts that have a voting node."""
    balances = [entry.get("balance", 0) for entry in alloc.values() if "node" in entry]
    # Genesis may give a balance as a decimal or 0x string; base 0 reads both.
    return [balance if isinstance(balance, int) else int(str(balance), 0) for balance in balances]


def _format_duration(seconds: int) -> str:
    """Format a duration, rounded down, in the largest unit that fits at least twice, or else in seconds."""
    for name, size in (("days", 86_400), ("hours", 3_600), ("minutes", 60)):
        if seconds >= 2 * size:
            return f"{seconds // size:,} {name}"
    return f"{seconds} seconds"


__all__ = ["Tolerance", "tolerance", "tolerance_of", "tolerance_under"]
