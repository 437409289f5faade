"""Invariant `honest-blamed` on whole nodes: slow and broken links alone cost no peer a penalty point.

A node gives points to a peer that misbehaves, and bans it when they add up. A short simulated run seldom reaches a ban
where a deployed node would, so the first point already counts as a violation (a *breach*).
"""

from raclette.lab.hunt.outcome import Breach
from raclette.node.host import Noted, Notice
from raclette.protocols import PROTOCOLS
from raclette.sim.config import SimConfig
from raclette.sim.faults import CutLink, LoseFrames, SlowLink
from raclette.sim.host import Host
from raclette.sim.world import World


class PenaltyWatch:
    """An observer that records the first penalty of a run in which no node has a reason for suspicion."""

    def __init__(self, config: SimConfig) -> None:
        self.breaches: tuple[Breach, ...] = ()
        only_links = all(isinstance(fault, CutLink | LoseFrames | SlowLink) for fault in config.faults)
        # Byzantine nodes, validator changes and misbehaving clients can all give a reason for a penalty.
        has_suspects = config.liars or config.changes or config.workload.mischief or config.usage.attempts
        self._applies = config.protocol in PROTOCOLS and only_links and not has_suspects

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        """Record a violation if the node reports a peer's "fault", which it does only for those that cost points."""
        if self._applies and not self.breaches and isinstance(notice, Noted) and notice.what == "fault":
            detail = f"an honest peer gets penalty points for {notice.detail['reason']}"
            self.breaches = (Breach("honest-blamed", detail, world.kernel.now, host.index),)
