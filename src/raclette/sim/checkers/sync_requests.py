"""Checker `sync-requests`: an honest node's block sync does not send excessive requests.

The node must not repeat a request for headers without a pause, or ask for more bodies than its limits allow. A
Byzantine peer may serve *invented* headers, which no certificate proves; the simulator marks them with the root
`INVENTED`. The node must never request their bodies, and must pause after `barren_max` answers that prove no block.
"""

from collections import defaultdict

from raclette.node.host import Parcel
from raclette.node.node import Node
from raclette.node.sync import GetBodies, GetHeaders, Headers, SyncLimits
from raclette.primitives.units import SECOND
from raclette.sim.checkers.contract import Base, ViewOf
from raclette.sim.host import Host
from raclette.sim.liars.false_history import INVENTED
from raclette.sim.world import World

# Most answers to the same request within a second: the first, that of a second pass, and one after the shortest
# back-off.
REPEATS_MAX = 3


class SyncRequests(Base):
    """Checks requests for bodies when they arrive, and requests for headers when they are answered."""

    name = "sync-requests"

    def __init__(self, view_of: ViewOf) -> None:
        super().__init__(view_of)
        # (requester's id, request number) -> hash of the block after which that open request wants headers.
        self._open_requests: dict[tuple[bytes, int], bytes] = {}
        # (requester, peer, session of their link, that hash) -> (virtual time, requester's clock) of each recent
        # answer.
        self._answer_times: defaultdict[tuple[int, int, int, bytes], list[tuple[int, int]]] = defaultdict(list)
        self._invented_hashes: set[bytes] = set()

    def heard(self, world: World, host: Host, peer: bytes, parcel: Parcel) -> None:
        """Check a request for bodies, note one for headers, or count its answer."""
        content = parcel.content
        if not isinstance(content, GetHeaders | GetBodies | Headers):
            return
        sender = next(other for other in world.hosts if other.node_id == peer)
        if isinstance(content, Headers):
            self._invented_hashes.update(
                header.hash for header, _ in content.items if header.transactions_root == INVENTED
            )
            after = self._open_requests.pop((host.node_id, content.request), None)
            if after is not None and (limits := _limits_of(host)) is not None:
                self._count_answer(world, host.index, sender.index, after, limits)
        elif isinstance(content, GetHeaders):
            if content.locator and not content.target:  # without a target, it asks for the peer's best chain
                self._open_requests[peer, content.request] = content.locator[0]
        elif (limits := _limits_of(sender)) is not None:
            self._check_bodies(world, sender.index, content, limits)

    def _check_bodies(self, world: World, requester: int, request: GetBodies, limits: SyncLimits) -> None:
        if not self._invented_hashes.isdisjoint(request.hashes):
            self.report(world, requester, "asks for the body of a header that no certificate proves")
        if len(request.hashes) > min(limits.bodies_per_request, limits.bodies_ahead_max):
            self.report(world, requester, f"asks for {len(request.hashes)} bodies at once, above its limits")

    def _count_answer(self, world: World, requester: int, peer: int, after: bytes, limits: SyncLimits) -> None:
        """Record an answer with the headers after block `after`, and report too many within a second."""
        now, limit, what = world.kernel.now, REPEATS_MAX, "the same headers"
        if after in self._invented_hashes:  # all such requests share one count
            after, limit, what = INVENTED, REPEATS_MAX + limits.barren_max, "more of its invented headers"
        times = self._answer_times[requester, peer, world.network.link(requester, peer).session, after]
        # A pause is measured by the requester's clock, which may have jumped.
        clock = world.hosts[requester].now
        times[:] = [*((at, local) for at, local in times if max(now - at, abs(clock - local)) < SECOND), (now, clock)]
        if len(times) == limit + 1:
            self.report(world, requester, f"asks n{peer:02d} for {what} {len(times)} times within a second")


def _limits_of(host: Host) -> SyncLimits | None:
    """Return the limits of an honest node."""
    return host.node.sync._sync.limits if host.honest and isinstance(host.node, Node) else None
