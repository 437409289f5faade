"""Checker `relay-budget`: rule 3 of spec/relay.md, on the frames that one honest node gets from another.

The sender has accepted each proposal that it relays (RELAY-7). What else it relays of an author (RELAY-9), and the
transactions that it supplies for liars' blocks (RELAY-10, RELAY-11), stay within the budgets. The numbers are those of
the specification, and are not imported from the node.
"""

from collections import Counter, defaultdict

from raclette.chain.header import Header
from raclette.engine.message import author_of, carries_block
from raclette.node.consensus.acceptance import accepted_block
from raclette.node.host import NewHead, Notice, Parcel
from raclette.node.node import Node
from raclette.node.wire import BlockTransactions, ConsensusMessage
from raclette.primitives.units import KIBIBYTE, MEBIBYTE, SECOND
from raclette.sim.checkers.contract import Base, Subject
from raclette.sim.host import Host
from raclette.sim.log import node_name
from raclette.sim.world import World

_RELAYED_PER_SECOND, _RELAYED_PER_BLOCK = 8 * KIBIBYTE, 4 * KIBIBYTE
_RELAYED_BURST, _RELAYED_BURST_PER_VALIDATOR = 160_000, 32 * KIBIBYTE
# The last proposal that is admitted may exceed the burst of 8 MiB by a block.
_SUPPLIED_PER_SECOND, _SUPPLIED_BURST = 64 * KIBIBYTE, 10 * MEBIBYTE


class RelayBudget(Base):
    """Count of relayed and supplied bytes since the start of the run. It reports each sender and rule once."""

    name = "relay-budget"

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject.view_of)
        self._hosts: dict[bytes, Host] = {}
        self._liars, self._has_changes = len(subject.config.liars), bool(subject.config.changes)
        self._accepted: set[tuple[int, bytes]] = set()  # node and block
        # By (node, author): the peers from which the node has had that author's messages. Each has a budget.
        self._sources: defaultdict[tuple[int, bytes], set[bytes]] = defaultdict(set)
        self._relayed: Counter[tuple[int, int, bytes]] = Counter()  # bytes by sender, receiver and author
        self._free: set[tuple[int, int, bytes]] = set()  # sender, receiver and block of each first relay
        self._liars_blocks: set[bytes] = set()
        self._from_liars: Counter[int] = Counter()  # bytes of liars' answers, by receiver
        self._supplied: Counter[tuple[int, int]] = Counter()  # bytes by sender and receiver
        self._chain_bytes: Counter[int] = Counter()  # of the transactions that a node has included
        self._reported: set[tuple[int, str]] = set()

    def booted(self, world: World, host: Host) -> None:
        """Learn the node's id."""
        self._hosts[host.node_id] = host

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        if type(notice) is NewHead and isinstance(host.node, Node):
            blocks = (host.node.chain.block(header.hash) for header in notice.added if header.gas_used)
            self._chain_bytes[host.index] += sum(sum(map(len, block.transactions)) for block in blocks if block)

    def heard(self, world: World, host: Host, peer: bytes, parcel: Parcel) -> None:
        """Count a frame that an honest node handles."""
        content, sender = parcel.content, self._hosts.get(peer)
        if not host.honest or sender is None:
            return
        if type(content) is BlockTransactions:
            if not sender.honest:
                self._from_liars[host.index] += parcel.size
            elif content.block_hash in self._liars_blocks:
                self._count_supplied(world, sender, host, parcel.size)
        elif type(content) is ConsensusMessage:
            author = author_of(content.message)
            if author is None:  # a certificate, which any engine may send as its own
                return
            self._sources[host.index, author].add(peer)
            if carries_block(content.message) and author in self._hosts and not self._hosts[author].honest:
                self._liars_blocks.add(content.message.header.hash)
                self._has_accepted(host, content.message.header)  # before its engine can forget an old block
            # A restart renews the budgets, and may lose blocks.
            if author != peer and sender.honest and sender.alive and not sender.crashes:
                self._count_relayed(world, sender, host, author, parcel)

    def _count_relayed(self, world: World, sender: Host, receiver: Host, author: bytes, parcel: Parcel) -> None:
        node, (message, short_ids, is_public) = sender.node, parcel.content
        assert isinstance(node, Node)
        if short_ids is not None and carries_block(message):
            header = message.header
            if self._has_accepted(sender, header):
                if (first := (sender.index, receiver.index, header.hash)) not in self._free:
                    self._free.add(first)
                    return
            # Finality, or a change of validators, may have removed the block since it was relayed.
            elif header.number > node.chain.finalized.number and not self._has_changes:
                self._report_once(world, sender, "block", f"relays a {message.kind} whose block it has not accepted")
        if is_public:
            return
        self._relayed[sender.index, receiver.index, author] += parcel.size
        budget = _RELAYED_BURST + _RELAYED_BURST_PER_VALIDATOR * len(world.hosts)
        budget += world.kernel.now * _RELAYED_PER_SECOND // SECOND + node.chain.finalized.number * _RELAYED_PER_BLOCK
        budget *= max(1, len(self._sources[sender.index, author]))
        if (relayed := self._relayed[sender.index, receiver.index, author]) > budget:
            what = f"{relayed:,} bytes of one author to {node_name(receiver.index)}"
            self._report_once(world, sender, "relayed", f"has relayed {what}; the budget is {budget:,}")

    def _has_accepted(self, host: Host, header: Header) -> bool:
        """Return whether the node has the block, or had it when this was last asked."""
        node, key = host.node, (host.index, header.hash)
        assert isinstance(node, Node)
        if node.chain.header(header.hash) or accepted_block(node.engine, node.chain, header.hash):
            self._accepted.add(key)
        return key in self._accepted

    def _count_supplied(self, world: World, sender: Host, receiver: Host, size: int) -> None:
        self._supplied[sender.index, receiver.index] += size
        budget = _SUPPLIED_BURST + world.kernel.now * _SUPPLIED_PER_SECOND // SECOND + self._chain_bytes[sender.index]
        budget = budget * self._liars * (1 + sender.crashes) + self._from_liars[sender.index]
        if (supplied := self._supplied[sender.index, receiver.index]) > budget:
            what = f"{node_name(receiver.index)} {supplied:,} bytes for liars' blocks"
            self._report_once(world, sender, "supplied", f"has sent {what}; the budget is {budget:,}")

    def _report_once(self, world: World, sender: Host, rule: str, detail: str) -> None:
        if (sender.index, rule) not in self._reported:
            self._reported.add((sender.index, rule))
            self.report(world, sender.index, detail)
