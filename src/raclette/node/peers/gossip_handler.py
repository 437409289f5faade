"""Adapter between the node and Plumtree gossip: turns gossip effects into network frames and looks up payloads.

The state machine `Gossip` knows only the ids of *items* (transactions or blocks). It pushes whole items over *eager*
links, and announces their ids (IHAVE) over *lazy* ones. GRAFT requests items and makes a link eager; PRUNE makes it
lazy. The node reports payloads with `fresh`, validates the new ones, and passes them on with `publish`. An item is
*seen* once `Gossip` remembers its id, and *held* while the node has its payload. A transaction travels in three ways:

- *Pushed*: sent whole, without a request.
- *Announced*: named in an IHAVE with no size, or size 0. The receiver's `Gossip` requests it if no push brings it soon.
- *Offered*: named in an IHAVE with its size. The receiver's `Pulls` requests it at its own pace. This addition to
  Plumtree replaces the other two for a transaction above LARGE_BYTES, and on a link with a long backlog.

Blocks are only pushed or announced. A *lane* is one of a link's send queues. `Lane.BLOCKS` has priority over
`Lane.TRANSACTIONS`, so it also carries urgent control frames about transactions. REP-n are rules of spec/repetition.md.
"""

from collections.abc import Callable, Collection, Sequence
from itertools import accumulate

from raclette.gossip.events import (
    Deliver,
    Effect,
    Event,
    GotGraft,
    GotIHave,
    GotItems,
    GotPrune,
    Learned,
    Offer,
    PeerDown,
    PeerUp,
    Publish,
    SendControl,
    SendItems,
    SetTimer,
    TimerFired,
    Topic,
    Verb,
)
from raclette.gossip.machine import Gossip
from raclette.node.host import Lane
from raclette.node.outbound import Outbound
from raclette.node.peers.links import Links, split
from raclette.node.peers.pulls import LARGE_BYTES, OFFERS_MAX, TICK, WINDOW_BYTES, Pulls
from raclette.node.wire import IDS_PER_FRAME_MAX, Announced, encode_announcement, encode_gone

# Maps ids to pairs of (frame with their payloads, kind for traffic statistics). Ids no longer held are left out.
type Payloads = Callable[[Sequence[bytes]], list[tuple[bytes, str]]]

# The node routes the timers of OWNER to `GossipHandler.fired`.
OWNER, PULL_TIMER = "gossip", "pulls"
_LANES = {Topic.TRANSACTIONS: Lane.TRANSACTIONS, Topic.BLOCKS: Lane.BLOCKS}


class GossipHandler:
    """Drives one node's `Gossip`. Each topic must be registered with `serve` before use."""

    def __init__(
        self,
        gossip: Gossip,
        out: Outbound,
        links: Links,
        *,
        pool_count_max: int,
        validators: Callable[[], Collection[bytes]],
        is_catching_up: Callable[[], bool],
        sizes: Callable[[Sequence[bytes]], Sequence[int]],
        answer: Callable[[Sequence[bytes]], tuple[list[tuple[bytes, str]], list[bytes]]],
        on_request: Callable[[bytes, Collection[bytes]], None],
    ) -> None:
        """Start without neighbours.

        Args:
            gossip: the state machine.
            out: has the clock, sends frames and sets timers.
            links: tells which links are busy.
            pool_count_max: the most transactions in the mempool. At least as many offers of each peer are kept.
            validators: returns the current validators' ids.
            is_catching_up: returns whether sync is downloading a long stretch of the chain.
            sizes: returns the bytes of each transaction, or 0 if it is not in the mempool.
            answer: returns the frames for a request of transactions, and the ids that cannot be sent. Unlike the
                topic's `Payloads`, it also finds transactions that have left the mempool for a recent block.
            on_request: gets a peer and the ids of the transactions that it has requested.
        """
        self._on_request = on_request
        self._gossip, self._out, self._links = gossip, out, links
        self._is_catching_up, self._sizes, self._answer_frames = is_catching_up, sizes, answer
        # Tracks the peers' offers and requests them. It is falsy while no offer or request is open.
        self.pulls = Pulls(
            lambda peer, ids: self._send_control((peer,), Verb.GRAFT, Topic.TRANSACTIONS, ids),
            validators,
            offers_max=max(OFFERS_MAX, pool_count_max),
        )
        self._is_ticking = False  # whether PULL_TIMER is set
        # The callbacks given to `serve`.
        self._payloads: dict[Topic, Payloads] = {}
        self._holds: dict[Topic, Callable[[bytes], bool]] = {}
        self._has_room: dict[Topic, Callable[[], bool]] = {}

    def serve(
        self,
        topic: Topic,
        payloads: Payloads,
        holds: Callable[[bytes], bool],
        has_room: Callable[[], bool] = lambda: False,
    ) -> None:
        """Register a topic's payload source.

        `holds(id)` says whether this node has an item, which is then never requested. While `has_room()` is true, items
        that arrived but were dropped (see `lacks`) are requested again.
        """
        self._payloads[topic] = payloads
        self._holds[topic] = holds
        self._has_room[topic] = has_room

    def up(self, peer: bytes) -> None:
        """Add a neighbour."""
        self._feed(PeerUp(self._out.now, peer))

    def down(self, peer: bytes) -> None:
        """Remove a neighbour."""
        self._feed(PeerDown(self._out.now, peer))
        self.pulls.down(peer)

    def fresh(self, peer: bytes, topic: Topic, ids: tuple[bytes, ...]) -> tuple[bytes, ...]:
        """Record payloads from a peer; return the ids that are new."""
        if self.pulls and topic is Topic.TRANSACTIONS:
            self.pulls.arrived(ids, peer)
        return self._feed(GotItems(self._out.now, peer, topic, ids))

    def publish(
        self,
        topic: Topic,
        ids: tuple[bytes, ...],
        origin: bytes | None = None,
        audience: Collection[bytes] | None = None,
    ) -> None:
        """Pass on valid items from the peer `origin`. Our own transactions have None, and go to all peers (REP-16)."""
        now, is_busy = self._out.now, self.is_congested()
        self._feed(Publish(now, topic, ids, origin, audience, is_busy, is_saturated=now < self._links.saturated_until))

    def is_congested(self) -> bool:
        """Return whether most links are busy."""
        return 2 * len(self._links.busy()) > len(self._links)

    def learned(self, topic: Topic, ids: tuple[bytes, ...]) -> None:
        """Mark items as seen that arrived outside gossip, such as a block that this validator has helped to decide.

        A later push of one is then a duplicate, which counts towards making its link lazy.
        """
        self._feed(Learned(self._out.now, topic, ids))

    def offer(self, peer: bytes, topic: Topic, ids: tuple[bytes, ...]) -> None:
        """Have `Gossip` send a new neighbour an IHAVE of held items. Despite the name, it need not have sizes."""
        if ids:
            self._feed(Offer(self._out.now, peer, topic, ids))

    def lacks(self, topic: Topic, ids: Sequence[bytes]) -> None:
        """Mark seen items as dropped, so that a later IHAVE fetches them again if the topic then `has_room`."""
        if ids:
            self._gossip.lacks(topic, ids)

    def forget(self, topic: Topic, ids: Sequence[bytes]) -> None:
        """Mark items as unseen, since what arrived under their ids has turned out to be useless."""
        self._gossip.lacks(topic, ids)
        self._gossip.forget_lacking(topic, ids)

    def announce(self, peers: tuple[bytes, ...], topic: Topic, ids: Sequence[bytes]) -> None:
        """Announce held items to these peers directly, whether their links are eager or lazy."""
        for start in range(0, len(ids), IDS_PER_FRAME_MAX):
            self._send_control(peers, Verb.IHAVE, topic, ids[start : start + IDS_PER_FRAME_MAX])

    def push(self, peers: tuple[bytes, ...], topic: Topic, ids: Sequence[bytes], *, again: bool = False) -> None:
        """Send unrequested items. Transactions are offered instead where they would queue up.

        `again` marks a repetition. Then large transactions also go whole over an idle link, up to WINDOW_BYTES in all,
        since a peer that has refused a transaction does not request it.
        """
        if topic is not Topic.TRANSACTIONS:
            self._send_whole(peers, topic, ids)
            return
        # An offer and its request cost almost as much as a payment, so they only bound a link's backlog. A *full* link
        # gets only offers. Any other gets up to WINDOW_BYTES pushed per call, and offers for the rest.
        full = {peer for peer, size in self._links.unsent.items() if size > WINDOW_BYTES}
        for group, is_full in split(peers, self._links.moving | full if again else full):
            offered = _offers(self._sizes(ids), 0 if is_full else WINDOW_BYTES, WINDOW_BYTES if again else LARGE_BYTES)
            # `offered` has the size of each item that must be offered, and 0 for each that is sent whole.
            pairs = list(zip(ids, offered, strict=True))
            self._send_whole(group, topic, [item for item, size in pairs if not size])
            offers = [(item, size) for item, size in pairs if size]
            for start in range(0, len(offers), IDS_PER_FRAME_MAX):
                # `zip` splits one frame's pairs into the arguments `ids` and `sizes`.
                self._transmit(group, Verb.IHAVE, topic, *zip(*offers[start : start + IDS_PER_FRAME_MAX], strict=True))

    def _send_whole(self, peers: tuple[bytes, ...], topic: Topic, ids: Sequence[bytes]) -> None:
        for frame, kind in self._payloads[topic](ids):
            self._out.transmit(peers, _LANES[topic], frame, kind)

    def _answer(self, peers: tuple[bytes, ...], topic: Topic, ids: Sequence[bytes]) -> None:
        """Send the requested items, and a "gone" frame that names the transactions we no longer have (REP-14)."""
        frames, gone = self._answer_frames(ids) if topic is Topic.TRANSACTIONS else (self._payloads[topic](ids), [])
        if gone:
            self._out.transmit(peers, Lane.BLOCKS, encode_gone(topic, gone), "gone")  # overtakes queued transactions
        for frame, kind in frames:
            self._out.transmit(peers, _LANES[topic], frame, kind)

    def _send_control(self, peers: tuple[bytes, ...], verb: Verb, topic: Topic, ids: Sequence[bytes]) -> None:
        """Send an IHAVE, GRAFT or PRUNE. Announced transactions become offers if they are large."""
        if verb is not Verb.IHAVE or topic is not Topic.TRANSACTIONS:
            self._transmit(peers, verb, topic, ids)
            return
        offered = [size if size > LARGE_BYTES else 0 for size in self._sizes(ids)]
        self._transmit(peers, verb, topic, ids, offered if any(offered) else ())

    def _transmit(
        self, peers: tuple[bytes, ...], verb: Verb, topic: Topic, ids: Sequence[bytes], sizes: Sequence[int] = ()
    ) -> None:
        """Send a control frame. Offers, GRAFTs and PRUNEs overtake queued transactions; plain announcements do not."""
        lane = _LANES[topic] if verb is Verb.IHAVE and not sizes else Lane.BLOCKS
        self._out.transmit(peers, lane, encode_announcement(verb, topic, ids, sizes), verb.name.lower())

    def control(self, peer: bytes, message: Announced) -> None:
        """Handle a peer's IHAVE, GRAFT or PRUNE. Duplicate ids count once."""
        now, topic = self._out.now, message.topic
        if message.verb is Verb.IHAVE:
            if topic is Topic.BLOCKS and self._is_catching_up():
                return  # sync will bring these blocks. On its full line pushes are late, so each link would turn eager
            holds = self._holds[topic]
            if self._has_room[topic]():
                # Items that this node has seen but dropped become unseen again, so that they are requested.
                self._gossip.forget_lacking(topic, message.ids)
            unseen = dict.fromkeys(self._gossip.unseen(topic, message.ids))  # an ordered set, usually empty
            # A plain announcement has no sizes, so this dictionary is then empty.
            sizes = dict(zip(message.ids, message.sizes, strict=False)) if topic is Topic.TRANSACTIONS else {}
            missing = [item for item in unseen if not holds(item)]
            # An id with a size is an offer, and goes to `pulls`. The others go to Plumtree.
            offers = {item: sizes[item] for item in missing if sizes.get(item)}
            self._feed(GotIHave(now, peer, topic, tuple(item for item in missing if item not in offers)))
            if offers:
                self.pulls.announced(peer, offers)
                self._schedule_tick()
            return
        ids = tuple(dict.fromkeys(message.ids))
        self._feed(GotGraft(now, peer, topic, ids) if message.verb is Verb.GRAFT else GotPrune(now, peer, topic, ids))
        if message.verb is Verb.GRAFT and topic is Topic.TRANSACTIONS:
            self._on_request(peer, ids)

    def fired(self, name: str) -> None:
        """Handle PULL_TIMER, or a timer that `Gossip` has set and named."""
        # The peers with a transfer under way (`moving`), or with frames that we have not decoded yet (`unheard`).
        # Their answers may be on the way, so they get more time: both kinds from `pulls`, the first from `Gossip`.
        delayed_peers = self._links.moving | self._links.unheard
        if name != PULL_TIMER:
            self._feed(TimerFired(self._out.now, name, self._links.moving))
            return
        # After a request has timed out, other peers' offers of that item become ordinary announcements.
        for peer, ids in self.pulls.tick(delayed_peers):
            self._feed(GotIHave(self._out.now, peer, Topic.TRANSACTIONS, ids))
        self._is_ticking = False
        self._schedule_tick()

    def _schedule_tick(self) -> None:
        if self.pulls and not self._is_ticking:
            self._is_ticking = True
            self._out.set_timer(OWNER, PULL_TIMER, TICK)

    def _feed(self, event: Event) -> tuple[bytes, ...]:
        """Give an event to Plumtree and carry out its effects; return the ids that it reports as new."""
        delivered: tuple[bytes, ...] = ()
        for effect in self._gossip.handle(event):
            if isinstance(effect, Deliver):
                delivered = effect.ids
            elif isinstance(effect, SendItems):
                # Requested items must go whole, whereas `push` may turn them into offers.
                send = self._answer if isinstance(event, GotGraft) else self.push
                send(effect.peers, effect.topic, effect.ids)
            else:
                self._execute_effect(effect)
        return delivered

    def _execute_effect(self, effect: Effect) -> None:
        if isinstance(effect, SendControl):
            ids = effect.ids
            if effect.verb is Verb.IHAVE and effect.topic is Topic.TRANSACTIONS:
                # Announcements are delayed, so some of these transactions may have left the mempool meanwhile.
                ids = tuple(filter(self._holds[effect.topic], ids))
                if not ids:
                    return
            self._send_control(effect.peers, effect.verb, effect.topic, ids)
        elif isinstance(effect, SetTimer):
            self._out.set_timer(OWNER, effect.name, effect.delay)


def _offers(sizes: Sequence[int], push_bytes: int, size_max: int = LARGE_BYTES) -> list[int]:
    """Return for each item its size if it must be offered, and 0 if it may be pushed.

    An item may be pushed if it has at most `size_max` bytes, and fits into `push_bytes` with the earlier such items.
    For example, sizes [40, 900, 50, 30] with `push_bytes` 100 and `size_max` 500 give [0, 900, 0, 30].
    """
    totals = accumulate(size if size <= size_max else 0 for size in sizes)
    return [size if size > size_max or total > push_bytes else 0 for size, total in zip(sizes, totals, strict=True)]
