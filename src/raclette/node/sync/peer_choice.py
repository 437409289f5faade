"""Choice of the peer for a queued body, and of the requests that a faster peer should take over.

One missing body holds up the import of all later blocks, so sync prefers quick peers. But all answers share this node's
own line, on which a second copy would delay both. RELAY-n are rules of spec/relay.md, and REP-n of spec/repetition.md.
"""

from collections.abc import Container, Mapping

from raclette.node.sync.download_scheduler import DownloadScheduler
from raclette.node.sync.limits import SyncLimits
from raclette.node.sync.peers import HEADERS_FIRST, ROUND_TRIP_MAX, SyncPeer
from raclette.node.sync.queue import BlockQueue, State, Wanted
from raclette.node.sync.requests import Request


class PeerChoice:
    """Queries on the state of the main download and its peers. None of them changes it."""

    def __init__(
        self,
        limits: SyncLimits,
        peers: Mapping[bytes, SyncPeer],
        queue: BlockQueue,
        downloads: DownloadScheduler,
    ) -> None:
        self._limits, self._peers, self._queue = limits, peers, queue
        self._downloads = downloads

    def body_peer(self, now: int, wanted: Wanted) -> bytes | None:
        """Return the least busy, then fastest, peer that may have the body; a slow one only if no other is left."""
        candidates = self.body_sources(now, wanted)
        quick = [peer for peer in candidates if not self._peers[peer].is_shunned(now)]
        # A far peer would only hold up the import, if another sends all the bodies ahead in less than its round trip.
        best_ns = min((self._peers[peer].answer_ns or ROUND_TRIP_MAX for peer in quick), default=0)
        quick = [peer for peer in quick if self._peers[peer].round_trip <= self._limits.slow + 4 * best_ns]
        if wanted.was_put_back:
            quick = self._most_reliable(quick) or quick
        # REP-6: once a peer has refused the body, prefer the `source`, which sent the header. Otherwise each other peer
        # in turn could delay the block by an empty answer. But do not wait for a source that is not quick to answer.
        if wanted.refused and wanted.source in quick and not self._peers[wanted.source].awaits_slow_answer:
            quick = [wanted.source]
        free = [peer for peer in quick or candidates if not self._peers[peer].is_busy(self._limits)]
        return min(free, key=self._rank, default=None)

    def _most_reliable(self, peers: list[bytes]) -> list[bytes]:
        """Return the peers with at least half the highest credit, without those that are busy with a slow answer.

        A body that has failed to come goes to these (RELAY-21). New links cost nothing, and could take it in turn.
        """
        credits = {peer: self._peers[peer].credit for peer in peers if not self._peers[peer].awaits_slow_answer}
        highest = max(credits.values(), default=0)
        return [peer for peer, credit in credits.items() if credit and 2 * credit >= highest]

    def _rank(self, peer: bytes) -> tuple[int, bool, int]:
        state = self._peers[peer]
        return state.requests, not state.credit, state.answer_ns or 0

    def body_sources(self, now: int, wanted: Wanted) -> list[bytes]:
        """Return the available peers that may have the body."""
        return [
            peer
            for peer, state in self._peers.items()
            if (peer == wanted.source or state.may_have(wanted.header.number))
            and state.backoff_end <= now
            and peer not in wanted.refused
        ]

    def has_faster(self, now: int, request: Request, unheard: Container[bytes], moving: Container[bytes]) -> bool:
        """Return whether another peer, which was not slow recently, should get this request.

        It must have room, and be so fast that it would have answered twice by now. Long overdue headers go to any.
        """
        if request.is_for_fetch:
            return False
        age, has_waited = now - request.asked, request.waited >= self._limits.overtake_ticks
        is_late = age >= self._limits.slow + self._peers[request.peer].round_trip and request.peer not in unheard
        if request.download is not None:
            peers = map(self._peers.__getitem__, self._downloads.candidate_peers(now, request.download))
            others = [peer for peer in peers if peer.slow_until <= now and peer is not self._peers[request.peer]]
            if self._downloads.is_catching_up(now) or (request.peer in moving and age < self._limits.deadline):
                # If our own line is full, a second answer would delay both. A grown batch shows that it is not, and so
                # does a peer that would have answered twice by now.
                count = request.download.count_asked
                others = [
                    peer
                    for peer in others
                    if peer.header_batch > HEADERS_FIRST or 0 < 2 * peer.time_for_headers(count) < age
                ]
            return any(has_waited or (is_late and not one.requests and age > 2 * one.round_trip) for one in others)
        awaited = [one for one in map(self._queue.get, request.hashes) if one is not None and one.state is State.ASKED]
        if not awaited or not (has_waited or is_late):
            return False
        gas = sum(request.hashes.values())
        sources = (self._peers[peer] for peer in self.body_sources(now, awaited[0]) if peer != request.peer)
        idle = [source for source in sources if source.has_room(self._limits) and not source.is_shunned(now)]
        if has_waited:  # gas is no longer trusted as a size, and a peer of unknown speed gets its chance
            return any(age > 2 * (peer.answer_ns or 0) for peer in idle)
        return any(peer.answer_ns and age > 2 * peer.time_for(gas) for peer in idle)
