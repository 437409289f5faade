"""Message delivery between simulated consensus engines: the base class, and its implementation in plain Python.

This simulation runs engines without real nodes, so `Delivery` stands in for their networking. The *world* (the event
loop) calls `broadcast`, `publish` or `send`, which wrap a message in one `Envelope` for all receivers. `_transmit` asks
the link model for each copy's *fate*, its arrival time or loss. `_arrive` applies the policy of the message's kind:
- EVERY: the engine receives each copy.
- FIRST: it receives only the first copy with that `content` (the message's hash). This is the default for gossip.
- QUORUM: to save events, the receiver's `Tally` holds votes back, and releases them together at a threshold. An
  envelope's `ballot` says what such a vote is for; it is None for all other messages.

Nodes are named by index. `neighbours` lists each one's links, or is None for a full mesh. Without a full mesh, gossip
is flooded, and a *word* (any other message that its own author sends) is relayed by `VoteForwarding`. Only block
requests and responses need no link. `envelope.sender` is always the first sender; a parameter `sender` is the last hop.

`world.now` counts ns from the run's start, and engines see it with `EPOCH` added. `world.trace` is a rolling hash of
the run. A *kernel* is an implementation of `Delivery`: the reference here, or the compiled one in `fast_delivery`.
"""

from abc import ABC, abstractmethod
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Protocol

from raclette.chain.block import Block
from raclette.engine.events import BlockReceived, Gathered
from raclette.engine.message import Message, author_of, carries_block
from raclette.node.consensus.neighbours import Neighbourhood
from raclette.node.consensus.relayed_votes import RelayedHashes, RelayStatus
from raclette.node.peers.links import Links
from raclette.node.wire import Neighbours
from raclette.protocols.certified import Decided
from raclette.sim.engines import trace
from raclette.sim.engines.links import LOSS_REASONS, Fate, LinkModel
from raclette.sim.engines.messages import (
    ANSWER_BLOCKS_MAX,
    REQUEST_BYTES,
    BlockRequest,
    BlockResponse,
    Envelope,
    Policy,
)
from raclette.sim.engines.tally import HeldVote, Tally
from raclette.sim.engines.world import EPOCH, EngineLoop, Node
from raclette.sim.kernel import Kind, place
from raclette.sim.network import FRAME_OVERHEAD_BYTES, content_of

# Message hashes remembered to detect duplicates; far more than are ever in flight at once.
SEEN_MAX = 4_096
# The last tie-break in the event queue: the fast kernel's release of held votes precedes an arrival with the same key.
WAKE_STEP, ARRIVAL_STEP = 0, 1
# These aliases are for speed: reading a member of an enumeration takes as long as a call.
_EVERY, _FIRST, _QUORUM = Policy.EVERY, Policy.FIRST, Policy.QUORUM

# Votes for an engine, and the sum of their contents for the run's trace.
VoteBatch = tuple[Gathered, int]


class VoteForwarding:
    """Vote relay as in `node.consensus.bridge`. Links never break here, so nodes know all links at once."""

    def __init__(self, ids: Sequence[bytes], graph: Sequence[Sequence[int]]) -> None:
        self._ids = ids
        self._numbers = {node_id: number for number, node_id in enumerate(ids)}
        self._relayed = [RelayedHashes() for _ in ids]  # by node: the messages that it has recently seen
        self._neighbourhoods: list[Neighbourhood] = []  # by node: its links and those of its neighbours
        announced = [Neighbours(frozenset(ids[peer] for peer in adjacent)) for adjacent in graph]
        for node_id, adjacent in zip(ids, graph, strict=True):
            links = Links(node_id)
            neighbourhood = Neighbourhood(links)
            for peer in adjacent:
                links.up(ids[peer])
                neighbourhood.set_report(ids[peer], announced[peer])  # tells the node its neighbour's links
            self._neighbourhoods.append(neighbourhood)

    def record_receipt(self, now: int, node: int, last_hop: int, author: int, message_hash: int) -> RelayStatus:
        """Record that `node` received `author`'s message from the neighbour `last_hop`, and classify it.

        NEWS is delivered and relayed; OURS, such as a repeat by the author, is only delivered; an ECHO is dropped.
        """
        status = self._relayed[node].add(now, self._ids[last_hop], message_hash)
        return RelayStatus.OURS if status is RelayStatus.ECHO and last_hop == author else status

    def receivers(self, node: int, last_hop: int, author: int, validators: tuple[bytes, ...]) -> tuple[int, ...]:
        """Return the nodes to which `node` relays the message."""
        peer_ids = self._neighbourhoods[node].receivers(self._ids[author], validators)
        return tuple(self._numbers[peer] for peer in peer_ids if peer != self._ids[last_hop])


class Uplinks(Protocol):
    """Interface shared by the reference and the fast link model."""

    def clear_uplink(self, node: int) -> None:
        """Drop the unsent frames of a restarting node."""


class Delivery(ABC):
    """Routing of the engines' messages. `sent`, `bytes` and `arriving` (not lost) count by kind, `lost` by reason."""

    kernel = ""  # the implementation's name, set by each subclass

    def __init__(
        self,
        world: EngineLoop,
        link_model: Uplinks,
        policies: Mapping[str, Policy],
        default: Policy,
        neighbours: Sequence[Sequence[int]] | None,
    ) -> None:
        self.sent = defaultdict[str, int](int)
        self.bytes = defaultdict[str, int](int)
        self.arriving = defaultdict[str, int](int)
        self.lost: Counter[str] = Counter()
        # The last arrival (ns) of the copies sent while some node had not yet reached the run's goal
        # (`world.unfinished_nodes`). A complete run ends no earlier.
        self.last_arrival = 0
        # (arrival, kind) of the copies sent after that, which may arrive after the run's end.
        self._late_arrivals: list[tuple[int, str]] = []
        self._world = world
        self._uplinks = link_model
        self._policies = policies  # by message kind
        self._default = default
        all_nodes = tuple(range(len(world.nodes)))
        self._others = [all_nodes[:index] + all_nodes[index + 1 :] for index in all_nodes]
        self._neighbours = [tuple(adjacent) for adjacent in neighbours] if neighbours is not None else self._others
        self._forwarding = (
            VoteForwarding([node.node_id for node in world.nodes], neighbours) if neighbours is not None else None
        )
        # By sender: (validators, receivers) of its last broadcast; valid while the engine returns that same tuple.
        self._receivers: dict[int, tuple[tuple[bytes, ...], tuple[int, ...]]] = {}
        self._seen: dict[int, bytearray] = {}  # by content: a flag for each node that has it
        self._tallies = [Tally() for _ in world.nodes]

    # --- sending --------------------------------------------------------------------------------------------------

    def broadcast(self, node: Node, message: Message) -> None:
        """Send to every other linked validator."""
        validators = node.engine.validators()
        cached = self._receivers.get(node.index)
        if cached is None or cached[0] is not validators:
            numbers = self._world.index_by_id
            receivers = tuple(sorted(numbers[v] for v in validators if v in numbers and numbers[v] != node.index))
            if self._forwarding is not None:
                receivers = tuple(receiver for receiver in receivers if receiver in self._neighbours[node.index])
            cached = self._receivers[node.index] = (validators, receivers)
        _, receivers = cached
        self._send_own(self._make_envelope(node, message), node, receivers)

    def publish(self, node: Node, message: Message) -> None:
        """Gossip to all nodes."""
        envelope = self._make_envelope(node, message, gossip=True)
        self._mark_seen(node.index, envelope)  # the sender already has it
        for copy, receivers in self._by_body(envelope, node.index, self._neighbours[node.index]):
            self._send_own(copy, node, receivers)

    def _by_body(
        self, envelope: Envelope, sender: int, receivers: tuple[int, ...]
    ) -> list[tuple[Envelope, tuple[int, ...]]]:
        """Split gossip by size: a certified block costs validators no body, which they have from its proposal."""
        message, world = envelope.message, self._world
        if not isinstance(message, Decided) or message.block is None:
            return [(envelope, receivers)]
        validators = set(world.nodes[sender].engine.validators())
        voters = tuple(receiver for receiver in receivers if world.nodes[receiver].node_id in validators)
        others = tuple(receiver for receiver in receivers if world.nodes[receiver].node_id not in validators)
        bare_size = len(world.nodes[sender].engine.encode(envelope.message)) + FRAME_OVERHEAD_BYTES
        sizes = ((voters, bare_size), (others, bare_size + world.registry.work.body_bytes(message.block)))
        return [(replace(envelope, size=size), group) for group, size in sizes if group]

    def send(self, node: Node, receiver: int, message: Message) -> None:
        """Send to one node; without a link, send to all neighbours for relaying."""
        envelope = self._make_envelope(node, message, to_all=False)
        if self._forwarding is None or receiver in self._neighbours[node.index]:
            self._send_own(envelope, node, (receiver,))
        elif not envelope.is_word:  # neighbours would not relay it
            self.lost["unlinked"] += 1
        else:
            # Treat the message as received from the node itself, so that a recent repeat is not flooded again.
            status = self._forwarding.record_receipt(
                self._world.now, node.index, last_hop=node.index, author=node.index, message_hash=envelope.content
            )
            if status is RelayStatus.NEWS:
                self._send_own(envelope, node, self._neighbours[node.index])

    def count_unsent(self, node: Node, message: Message) -> None:
        """Count a vote that the node has addressed to itself or to an unknown peer. No engine receives it."""
        envelope = self._make_envelope(node, message, to_all=False)
        if envelope.ballot is not None:
            self._send_own(envelope, node, ())

    def _make_envelope(self, node: Node, message: Message, *, gossip: bool = False, to_all: bool = True) -> Envelope:
        """Wrap a message. For a proposal that goes `to_all`, also note the time in the world's registry of blocks."""
        payload = node.engine.encode(message)
        size = len(payload) + FRAME_OVERHEAD_BYTES
        if carries_block(message):
            registry = self._world.registry
            # If a block is built only after its proposal was ordered, its latency counts from the first broadcast.
            # The digest under the proposal's first signature (*claim*), if it has one, identifies the proposal.
            for claim in message.claims()[:1] if to_all else ():
                registry.proposed_at.setdefault(claim.digest, self._world.now)
            if message.block is not None:
                size += registry.work.body_bytes(message.block)
        kind, author = message.kind, node.node_id
        policy = self._policies.get(kind, _FIRST if gossip else self._default)
        # `node.counts` is the engine's optional function that describes a message as a vote.
        ballot = node.counts(message) if policy is _QUORUM and node.counts is not None else None
        # Count only votes that their author sends, and none of which the engine may act on each.
        if ballot is not None and (ballot.author != author or len(ballot.acts_at) == ballot.acts_at[-1]):
            ballot = None
        is_word = self._forwarding is not None and not gossip and author_of(message) == author
        content = content_of(payload) >> 1  # 63 bits fit a signed integer
        return Envelope(node.index, message, kind, size, content, (author, message), policy, ballot, gossip, is_word)

    def _send_own(self, envelope: Envelope, node: Node, receivers: tuple[int, ...]) -> None:
        """Send a node's own message. If it is a vote, count it at that node first."""
        if envelope.ballot is not None:
            gathered = self._tallies[node.index].own(envelope.ballot, node.chain.finalized.number)
            if gathered:  # the own vote reached a threshold; the world delivers the batch after the current effects
                self._world.released_votes.append(self._make_batch(gathered))
        self._transmit(envelope, node.index, receivers)

    @abstractmethod
    def _transmit(self, envelope: Envelope, sender: int, receivers: tuple[int, ...]) -> None:
        """Compute the envelope's arrivals, trace and count them, and schedule the deliveries."""

    def _count_traffic(self, envelope: Envelope, count: int, arriving: int) -> None:
        self.sent[envelope.kind] += count
        self.bytes[envelope.kind] += count * envelope.size
        self.arriving[envelope.kind] += arriving

    def delivered(self) -> Counter[str]:
        """Count the copies that have arrived so far, by kind."""
        in_flight = Counter(kind for arrival, kind in self._late_arrivals if arrival > self._world.now)
        return Counter(self.arriving) - in_flight

    # --- receiving ------------------------------------------------------------------------------------------------

    def _arrive(self, argument: tuple[Envelope, int, int, int]) -> None:
        """Handle the arrival of one copy: (envelope, last hop, receiver, frame number on that link)."""
        envelope, sender, receiver, number = argument
        world = self._world
        if envelope.gossip:
            self._on_gossip(envelope, sender, receiver)
        elif isinstance(envelope.message, BlockRequest):
            self._on_block_request(receiver, sender, envelope.message)
        elif isinstance(envelope.message, BlockResponse):
            self._on_block_response(receiver, sender, envelope.message)
        elif (
            envelope.is_word
            and self._forwarding is not None
            and not self._relay(self._forwarding, envelope, sender, receiver)
        ):
            return  # a duplicate. For any other word, `_relay` has done the forwarding, and a branch below delivers it
        elif envelope.ballot is not None:
            final_height = world.nodes[receiver].chain.finalized.number
            verdict = self._tallies[receiver].arrive(world.now, number, envelope, envelope.ballot, final_height)
            # The tally holds the vote back, or releases votes: `gathered` in one event, and each of `alone` singly.
            if verdict.gathered:
                world.dispatch(world.nodes[receiver], *self._make_batch(verdict.gathered))
            for alone in verdict.alone:
                world.deliver(receiver, alone)
        elif envelope.policy is not _FIRST or self._mark_seen(receiver, envelope):
            world.deliver(receiver, envelope, sender)

    def _relay(self, forwarding: VoteForwarding, envelope: Envelope, sender: int, receiver: int) -> bool:
        """Relay an envelope to nodes without a link to its author; return False for a duplicate."""
        status = forwarding.record_receipt(self._world.now, receiver, sender, envelope.sender, envelope.content)
        if status is RelayStatus.NEWS:
            validators = self._world.nodes[receiver].engine.validators()
            next_hops = forwarding.receivers(receiver, sender, envelope.sender, validators)
            if next_hops:
                self._transmit(envelope, receiver, next_hops)
        return status is not RelayStatus.ECHO

    def _on_gossip(self, envelope: Envelope, sender: int, receiver: int) -> None:
        """Deliver gossip. Without a full mesh, also forward its first copy to all neighbours but `sender`."""
        is_first_copy = self._mark_seen(receiver, envelope)
        if is_first_copy and self._forwarding is not None:
            next_hops = tuple(n for n in self._neighbours[receiver] if n != sender)
            for copy, receivers in self._by_body(envelope, receiver, next_hops):
                self._transmit(copy, receiver, receivers)
        if is_first_copy or envelope.policy is _EVERY:
            self._world.deliver(receiver, envelope)

    def _mark_seen(self, receiver: int, envelope: Envelope) -> bool:
        """Record that `receiver` has the message; return whether it is the first copy there."""
        seen = self._seen.get(envelope.content)
        if seen is None:
            seen = self._seen[envelope.content] = bytearray(len(self._world.nodes))
            if len(self._seen) > SEEN_MAX:
                del self._seen[next(iter(self._seen))]  # the oldest
        if seen[receiver]:
            return False
        seen[receiver] = 1
        return True

    # --- votes that wait ------------------------------------------------------------------------------------------

    def _make_batch(self, waiting: Sequence[HeldVote]) -> VoteBatch:
        event = Gathered(EPOCH + self._world.now, tuple(entry.envelope.message for entry in waiting))
        return event, sum(entry.envelope.content for entry in waiting)

    def flush(self, node: int) -> VoteBatch | None:
        """Release the node's held votes, which its engine must receive before a timer fires; None if it has none."""
        waiting = self._tallies[node].flush(self._world.nodes[node].chain.finalized.number)
        return self._make_batch(waiting) if waiting else None

    def on_crash(self, node: int) -> None:
        """Clear the memory of a crashed node."""
        self._tallies[node] = Tally()
        for seen in self._seen.values():
            seen[node] = 0

    def on_restart(self, node: int) -> None:
        """Reset the uplink of a restarting node."""
        self._uplinks.clear_uplink(node)

    # --- blocks that are asked for --------------------------------------------------------------------------------

    def request_block(self, node: Node, receiver: int, block_hash: bytes) -> None:
        """Request a block from one node, and from the next if that one lacks it."""
        node.asked[block_hash] = 0  # counts the empty responses
        if receiver == node.index:
            receiver = (receiver + 1) % len(self._world.nodes)
        if receiver != node.index:
            self._send_block_request(node, receiver, block_hash)

    def _send_block_request(self, node: Node, receiver: int, block_hash: bytes) -> None:
        self._send_fetch_message(node, receiver, BlockRequest(block_hash), "ask", REQUEST_BYTES)

    def _on_block_request(self, node_index: int, asker: int, request: BlockRequest) -> None:
        """Send a block and its missing ancestors. Unlike a real node, this reads the requester's chain directly."""
        node, asker_chain = self._world.nodes[node_index], self._world.nodes[asker].chain
        path: list[tuple[Block, bytes]] = []
        size = REQUEST_BYTES
        block = node.chain.block(request.block_hash)
        # Walk down from the requested block, until genesis or an ancestor that the requester has.
        while block is not None and block.number and (not path or asker_chain.header(block.hash) is None):
            path.append((block, node.chain.certificate(block.hash)))
            block = node.chain.block(block.parent_hash)
        chosen = tuple(reversed(path))[:ANSWER_BLOCKS_MAX]  # the oldest ones
        for included, certificate in chosen:
            size += len(included.header.encoded) + self._world.registry.work.body_bytes(included) + len(certificate)
        self._send_fetch_message(node, asker, BlockResponse(request.block_hash, chosen), "blocks", size)

    def _on_block_response(self, node_index: int, sender: int, answer: BlockResponse) -> None:
        """Deliver the blocks of a response. If it is empty, ask the next node, until all were tried."""
        world = self._world
        node = world.nodes[node_index]
        failures = node.asked.get(answer.block_hash)
        if failures is None:  # the request is no longer open
            return
        if not answer.blocks:
            node.asked[answer.block_hash] = failures + 1
            next_node = (sender + 1) % len(world.nodes)
            if next_node == node.index:
                next_node = (next_node + 1) % len(world.nodes)
            other_node_count = len(world.nodes) - 1
            if failures + 1 < other_node_count:
                self._send_block_request(node, next_node, answer.block_hash)
            return
        del node.asked[answer.block_hash]
        for block, certificate in answer.blocks:
            if node.chain.header(block.parent_hash) is not None:
                event = BlockReceived(EPOCH + world.now, world.nodes[sender].node_id, block, certificate)
                world.deliver_block(node_index, event)

    def _send_fetch_message(
        self, node: Node, receiver: int, message: BlockRequest | BlockResponse, kind: str, size: int
    ) -> None:
        short_hash = int.from_bytes(message.block_hash[:8], "big") >> 1  # 63 bits, as the envelope's `content`
        id_and_message = (node.node_id, message)
        envelope = Envelope(node.index, message, kind, size + FRAME_OVERHEAD_BYTES, short_hash, id_and_message)
        self._transmit(envelope, node.index, (receiver,))


class ReferenceDelivery(Delivery):
    """A `Delivery` that queues one event per copy."""

    kernel = "reference"

    def __init__(
        self,
        world: EngineLoop,
        link_model: LinkModel,
        policies: Mapping[str, Policy],
        default: Policy,
        neighbours: Sequence[Sequence[int]] | None,
    ) -> None:
        super().__init__(world, link_model, policies, default, neighbours)
        self.links = link_model

    def _transmit(self, envelope: Envelope, sender: int, receivers: tuple[int, ...]) -> None:
        world = self._world
        # By receiver: (arrival time, arrival time of a duplicate that the link makes or 0, frame number on the link).
        fates = self.links.launch(world.now, sender, receivers, envelope.size)
        world.trace.update(trace.encode_event(world.now, sender, envelope.size, envelope.content))
        world.trace.update(trace.encode_integers([arrival for arrival, _, _ in fates]))
        if any(duplicate_at for _, duplicate_at, _ in fates):
            world.trace.update(trace.encode_integers([duplicate_at for _, duplicate_at, _ in fates]))
        arriving = 0
        for receiver, (arrival, duplicate_at, number) in zip(receivers, fates, strict=True):
            if arrival < 0:  # a negative time encodes the reason for a loss
                self.lost[LOSS_REASONS[arrival]] += 1
                continue
            arriving += 1
            self._queue(envelope, sender, receiver, (arrival, 0, number))
            if duplicate_at:
                arriving += 1
                self._queue(envelope, sender, receiver, (duplicate_at, 0, number + 1))
        self._count_traffic(envelope, len(receivers), arriving)

    def _queue(self, envelope: Envelope, sender: int, receiver: int, fate: Fate) -> None:
        """Schedule the arrival of one copy. A duplicate needs a call of its own."""
        arrival, _, number = fate
        self._note_arrival(arrival, envelope.kind)
        sort_key = place(Kind.ARRIVAL, receiver, sender)  # orders the events of one instant
        self._world.schedule(
            arrival, sort_key, number, ARRIVAL_STEP, self._arrive, (envelope, sender, receiver, number)
        )

    def _note_arrival(self, arrival: int, kind: str) -> None:
        if not self._world.unfinished_nodes:
            self._late_arrivals.append((arrival, kind))
        elif arrival > self.last_arrival:
            self.last_arrival = arrival
