"""The Byzantine node ("liar") `plan`, which makes a list of `moves` on pools, links and frames for as long as it runs.

It knows no protocol's messages, and holds only its own node key and the keys of three accounts, its *purses*.
"""

from collections import Counter, deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from enum import IntEnum
from itertools import cycle, islice
from typing import Any

from raclette.chain.block import BLOCK_BYTES_MAX
from raclette.chain.ledger import Transaction
from raclette.chain.presets import SAMPLE_BALANCE, sample_key
from raclette.chain.transaction import sign_transfer
from raclette.engine.message import carries_block
from raclette.gossip.events import Topic, Verb
from raclette.ledgers import traits_of
from raclette.node import wire
from raclette.node.host import (
    Delivered,
    Drop,
    Fired,
    HostEffect,
    Lane,
    NodeEvent,
    NodeStarted,
    Parcel,
    SetTimer,
    Transmit,
)
from raclette.node.sync import Bodies, Headers
from raclette.primitives.errors import ConfigError, Refused
from raclette.primitives.keys import AccountKey, checksum_address
from raclette.primitives.units import MILLISECOND
from raclette.sim.harness.adversary import keep
from raclette.sim.liars import moves
from raclette.sim.liars.cheap_requests import answers_flood_request
from raclette.sim.liars.contract import LiarContext, LiarKind, LiarSpec, Listed
from raclette.sim.liars.frame_edits import Body, FrameEditor
from raclette.sim.liars.lying_node import CONSENSUS_FIELDS, LyingNode
from raclette.sim.liars.moves import PAYMENT_BYTES_MAX, Move, read_moves
from raclette.sim.liars.private_chain import SIGNED

NAME = "plan"
# The first sample account of the purses, above those of clients and mining pools.
_PURSE_OFFSET = 1 << 21
_PAYEE = b"\x07" * 20
# A filler's payments begin this many nonces ahead, so that none executes.
_FILLER_GAP = 2
# The fewest of the largest payments that exceed a block.
_OVERSIZE_COUNT = BLOCK_BYTES_MAX // PAYMENT_BYTES_MAX + 1
_IDS_PER_REQUEST, _FORWARDED_MAX = 20, 4_096
_TIMER = "liar/move/"
# The group of each field of a frame; a consensus message's depends on its body.
_GROUP_OF_FIELD = dict.fromkeys(wire.ANSWERS.values(), "answers") | dict.fromkeys(wire.RATIONED.values(), "gossip")


class _Purse(IntEnum):
    """The accounts of a liar. Each kind of payment has its own, so that their nonces do not interfere."""

    PLANT = 0
    PAY = 1
    FILLER = 2

    def key(self, node: int) -> AccountKey:
        return sample_key(_PURSE_OFFSET + len(_Purse) * node + self)


class Planned(LyingNode):
    """Liar that makes the moves of `plan`."""

    def __init__(self, context: LiarContext, plan: Sequence[Move]) -> None:
        super().__init__(context)
        self.plan = tuple(plan)
        self._editor = FrameEditor(self.node, context, self._invented_body)
        self._started_at = self._now = 0
        self._kind_numbers: dict[str, int] = {}  # the kinds of frame, from 1 in the order in which it meets them
        self._altered: Counter[tuple[Move, str]] = Counter()  # frames by move and kind
        self._forwarded: dict[tuple[Move, bytes], None] = {}
        self._memories: dict[Move, deque[Transmit]] = {
            move: deque(maxlen=move.memory) for move in plan if isinstance(move, moves.Replay)
        }
        self._listens = any(isinstance(move, moves.Forward | moves.Replay | moves.Ignore) for move in plan)
        self._newest_block = self.node.chain.head.hash
        self._fillers: list[Transaction] = []

    def handle(self, event: NodeEvent) -> tuple[HostEffect, ...]:
        self._now = event.now
        if isinstance(event, NodeStarted):
            self._started_at = event.now
            return (*super().handle(event), *self._first_timers())
        if isinstance(event, Fired) and event.name.startswith(_TIMER):
            move = self.plan[int(event.name.removeprefix(_TIMER))]
            again = [SetTimer(event.name, move.every_ms * MILLISECOND)] if isinstance(move, moves.Periodic) else []
            return (*self._act(move), *again)
        if isinstance(event, Delivered):
            return self._receive(event)
        return super().handle(event)

    def _first_timers(self) -> Iterator[SetTimer]:
        for index, move in enumerate(self.plan):
            if isinstance(move, moves.Periodic):
                yield SetTimer(f"{_TIMER}{index}", (move.after_ms + move.every_ms) * MILLISECOND)
            elif move.pays:  # its filler must reach the peers once, when the links are up
                yield SetTimer(f"{_TIMER}{index}", max(move.after_ms, 500) * MILLISECOND)

    # Selection

    def _active[M: Move](self, kind: type[M]) -> list[M]:
        elapsed_ms = (self._now - self._started_at) // MILLISECOND
        return [move for move in self.plan if isinstance(move, kind) and move.after_ms <= elapsed_ms]

    def _targets(self, move: Move) -> tuple[bytes, ...]:
        return tuple(self.context.ids[node] for node in move.to) or tuple(self.context.peers)

    def _selects(self, move: moves.OnFrames, kind: str, group: Callable[[], str]) -> bool:
        if move.frames not in moves.GROUPS:
            first, last = map(int, move.frames.split("-"))
            return first <= self._kind_numbers.setdefault(kind, len(self._kind_numbers) + 1) <= last
        if move.frames == "consensus":
            return group() in ("proposals", "votes")
        return move.frames == "all" or move.frames == group()  # `group` may have to parse the frame

    # Outgoing frames

    def alter_effects(self, now: int, effects: tuple[HostEffect, ...]) -> tuple[HostEffect, ...]:
        self._now = now
        for move in self.plan:  # kinds are numbered from the start, also for a move that begins later
            if isinstance(move, moves.OnFrames) and move.frames not in moves.GROUPS:
                for effect in effects:
                    if isinstance(effect, Transmit):
                        self._kind_numbers.setdefault(effect.kind, len(self._kind_numbers) + 1)
        return super().alter_effects(now, effects)

    def send(self, now: int, frame: Transmit) -> Iterable[HostEffect]:
        def selected[M: Move](kind: type[M]) -> list[M]:
            group = lambda: _group_of_frame(frame.frame)  # noqa: E731
            return [
                m for m in self._active(kind) if isinstance(m, moves.OnFrames) and self._selects(m, frame.kind, group)
            ]

        frames = [frame]
        for withhold in selected(moves.Withhold):
            frames = [rest for one in frames for rest in _split(one, self._targets(withhold))[1]]
        for alter in selected(moves.Alter):
            frames = [new for one in frames for new in self._alter(alter, one)]
        late: list[HostEffect] = []
        for delay in selected(moves.Delay):
            parts = [_split(one, self._targets(delay)) for one in frames]
            frames = [one for _, rest in parts for one in rest]
            if held := [one for chosen, _ in parts for one in chosen]:
                late.append(self.later(delay.by_ms * MILLISECOND, *held))
        return (*frames, *late)

    def _alter(self, move: moves.Alter, frame: Transmit) -> list[Transmit]:
        chosen, rest = _split(frame, self._targets(move))
        if not chosen or 0 < move.limit <= self._altered[move, frame.kind]:
            return [frame]
        self._altered[move, frame.kind] += 1
        lies = self._edited(move, chosen[0])
        return [*rest, *lies, *(chosen if move.also or not lies else ())]

    def _edited(self, move: moves.Editing, frame: Transmit) -> list[Transmit]:
        return [frame._replace(frame=edited) for edited in self._editor.variants(move, frame.frame, frame.kind)]

    # Incoming frames

    def _receive(self, event: Delivered) -> tuple[HostEffect, ...]:
        content = event.parcel.content
        if isinstance(content, wire.GetBlockTransactions) and (body := self._editor.bodies.get(content.block_hash)):
            items = [item for item in enumerate(body) if not content.indexes or item[0] in content.indexes]
            answer = wire.encode_block_transactions(content.block_hash, items)
            return tuple(self.send(event.now, Transmit((event.peer,), Lane.BLOCKS, answer, "block-transactions")))
        if answers_flood_request(self.node, event):
            return ()
        if isinstance(content, wire.ConsensusMessage) and carries_block(content.message):
            self._newest_block = content.message.header.hash
        if not self._listens:
            return super().handle(event)
        forwarded = tuple(self._pass_on(event.peer, event.parcel))
        is_ignored = any(
            event.peer in self._targets(move) and self._selects(move, event.parcel.kind, lambda: _group_of(content))
            for move in self._active(moves.Ignore)
        )
        return forwarded if is_ignored else (*forwarded, *super().handle(event))

    def _pass_on(self, sender: bytes, parcel: Parcel) -> Iterator[HostEffect]:
        """Remember a received frame for the moves `replay`, and forward it once for each move `forward`."""
        frame = None
        for move in (*self._memories, *self._active(moves.Forward)):
            assert isinstance(move, moves.Editing)
            if not self._selects(move, parcel.kind, lambda: _group_of(parcel.content)):
                continue
            if (frame := frame or self._frame_of(parcel)) is None:
                return
            if not isinstance(move, moves.Forward):
                self._memories[move].append(frame)
            elif (move, frame.frame) not in self._forwarded:
                keep(self._forwarded, (move, frame.frame), None, _FORWARDED_MAX)
                peers = tuple(peer for peer in self._targets(move) if peer != sender)
                copies = self._edited(move, frame._replace(peers=peers))
                yield from [self.later(move.by_ms * MILLISECOND, *copies)] if move.by_ms and copies else copies

    def _frame_of(self, parcel: Parcel) -> Transmit | None:
        """Encode a received consensus message or gossip again, without receivers; None for any other frame."""
        match parcel.content:
            case wire.ConsensusMessage(message, short_ids, public):
                frame = wire.encode_engine(self.node.engine.encode(message), short_ids, public=public)
                return Transmit((), Lane.CONSENSUS, frame, parcel.kind)
            case wire.Announced() as announced:
                return Transmit((), Lane.TRANSACTIONS, wire.encode_announcement(*announced), parcel.kind)
            case wire.Transactions(transactions):
                return _payments((), [transaction.raw for transaction in transactions])
        return None

    # Moves on a timer

    def _act(self, move: Move) -> Iterator[HostEffect]:
        peers = self._targets(move)
        match move:
            case moves.Plant():
                nonce = self._next_nonce(_Purse.PLANT) + move.gap
                for value, peer in enumerate(peers, start=1):
                    yield _payments((peer,), [self._sign(_Purse.PLANT, nonce, move.size, value).raw])
            case moves.Pay():
                for _ in range(move.count):
                    with suppress(Refused):  # its pool has no room for more of this account
                        yield from self.submit(
                            self._now, self._sign(_Purse.PAY, self._next_nonce(_Purse.PAY), move.size)
                        )
            case moves.Report():
                yield Transmit(peers, Lane.CONSENSUS, self._false_status(move), "status")
            case moves.Ask():
                yield self._request(move)
            case moves.Reconnect():
                yield from (Drop(peer, "reconnect", ban=0) for peer in peers)
            case moves.Replay() if memory := self._memories[move]:
                for _ in range(move.count):
                    old = memory[self.context.random.below((len(memory) + 1) // 2)]
                    yield from self._edited(move, old._replace(peers=peers))
            case _ if move.pays and not isinstance(move, moves.Replay):
                yield from (_payments(peers, [filler.raw]) for filler in self._filler(getattr(move, "distinct", 1)))

    def _false_status(self, move: moves.Report) -> bytes:
        status = self.node.sync.own_status()
        if move.ahead:
            height, weight, final = (number + move.ahead for number in (status.height, status.weight, status.finalized))
            status = wire.Status(self.context.random.bytes(32), height, weight, final)
        unlinked = frozenset(self.context.ids[node] for node in move.unlinked)
        return wire.encode_status(status._replace(neighbours=wire.Neighbours(unlinked, all_but=True)))

    def _request(self, move: moves.Ask) -> Transmit:
        peers = self._targets(move)
        if move.what == "body":
            request = wire.encode_get_block_transactions(wire.GetBlockTransactions(self._newest_block, indexes=()))
            return Transmit(peers, Lane.BLOCKS, request, "get-block-transactions")
        ids = list(islice(self.node.mempool.hashes(), _IDS_PER_REQUEST))
        if move.what == "offer":  # also of an item that no node has
            ids.append(self.context.random.bytes(32))
            frame = wire.encode_announcement(Verb.IHAVE, Topic.TRANSACTIONS, ids, [PAYMENT_BYTES_MAX] * len(ids))
        else:
            frame = wire.encode_announcement(
                Verb.PRUNE if move.what == "prune" else Verb.GRAFT, Topic.TRANSACTIONS, ids
            )
        return Transmit(peers, Lane.TRANSACTIONS, frame, "announcement")

    # Payments

    def choose(self, pending: Iterator[Transaction]) -> Iterable[Transaction]:
        for move in self._active(moves.Choose):
            if move.body == "filler":
                return islice(cycle(self._filler(move.distinct)), _OVERSIZE_COUNT)
            own = _Purse.PAY.key(self.context.index).address if move.body == "own" else None
            return (transaction for transaction in pending if transaction.sender == own)
        return pending

    def _invented_body(self, move: moves.Editing) -> Body:
        if move.body == "filler":
            return (self._filler(1)[0].raw,) * _OVERSIZE_COUNT
        pool = self.node.mempool
        return tuple(pooled.raw for pooled in map(pool.get, islice(pool.hashes(), 500)) if pooled is not None)

    def _filler(self, count: int) -> list[Transaction]:
        for number in range(len(self._fillers), count):
            self._fillers.append(self._sign(_Purse.FILLER, _FILLER_GAP + number, PAYMENT_BYTES_MAX))
        return self._fillers[:count]

    def _next_nonce(self, purse: _Purse) -> int:
        state = self.node.view.state(self.node.chain.head.hash)
        assert state is not None
        return self.node.mempool.next_nonce(purse.key(self.context.index).address, state)

    def _sign(self, purse: _Purse, nonce: int, size: int, value: int = 1) -> Transaction:
        """Sign a payment at the base fee, since a higher one would keep others out by right."""
        key, chain_id = purse.key(self.context.index), self.node.config.genesis.chain_id
        fee = self.node.chain.head.base_fee
        raw = sign_transfer(key, chain_id=chain_id, nonce=nonce, to=_PAYEE, value=value, data=bytes(size), fee=fee)
        self.context.shared.setdefault(SIGNED, set()).add(raw)
        return self.node.decode(raw)


def _payments(peers: tuple[bytes, ...], raws: Sequence[bytes]) -> Transmit:
    return Transmit(peers, Lane.TRANSACTIONS, wire.encode_transactions(raws), "transactions")


def _split(frame: Transmit, targets: Sequence[bytes]) -> tuple[list[Transmit], list[Transmit]]:
    """Return the frame for its receivers among `targets`, and for the others; a list is empty without receivers."""
    chosen = tuple(peer for peer in frame.peers if peer in targets)
    rest = tuple(peer for peer in frame.peers if peer not in targets)
    return [frame._replace(peers=chosen)] * bool(chosen), [frame._replace(peers=rest)] * bool(rest)


def _group_of_frame(frame: bytes) -> str:
    parsed = wire.parse(frame)
    if (field := parsed.WhichOneof("content")) in CONSENSUS_FIELDS:
        return "proposals" if getattr(parsed, field).HasField("body") else "votes"
    return _GROUP_OF_FIELD.get(field, "")


def _group_of(content: object) -> str:
    if isinstance(content, wire.ConsensusMessage):
        return "votes" if content.short_ids is None else "proposals"
    if isinstance(content, Headers | Bodies | wire.BlockTransactions):
        return "answers"
    return "gossip" if isinstance(content, wire.Announced | wire.Transactions) else ""


def spec_of(plan: Iterable[Move]) -> LiarSpec:
    """Return the behaviour that makes these moves."""
    return LiarSpec.of(NAME, moves=tuple(map(str, plan)))


def plan_of(spec: LiarSpec) -> tuple[Move, ...]:
    """Return the moves of a valid behaviour; none for another kind of liar."""
    return read_moves(dict(spec.parameters)["moves"], "moves") if spec.name == NAME else ()


def has_transfers(ledger: str) -> bool:
    """Return whether the ledger takes Ethereum's transfers, with which a plan pays."""
    return traits_of(ledger).model == "accounts"


def check_plan(spec: LiarSpec, nodes: int, ledger: str, path: str) -> None:
    """Raise ConfigError if a move names a node that the run lacks, or pays on a ledger without transfers."""
    for index, move in enumerate(plan_of(spec)):
        if (highest := max((*move.to, *getattr(move, "unlinked", ())), default=0)) >= nodes:
            raise ConfigError(f"{path}.moves[{index}]: there is no node {highest}; accepted are 0 to {nodes - 1}")
        if move.pays and not has_transfers(ledger):
            raise ConfigError(f"{path}.moves[{index}]: `{move}` cannot pay on the ledger {ledger}; use bank or evm")


def purses(liars: Mapping[int, LiarSpec]) -> dict[str, Any]:
    """Return the genesis balances (`alloc`) of those among `liars` whose plans pay."""
    paying = (node for node, spec in sorted(liars.items()) if any(move.pays for move in plan_of(spec)))
    addresses = (purse.key(node).address for node in paying for purse in _Purse)
    return {checksum_address(address): {"balance": str(SAMPLE_BALANCE)} for address in addresses}


KIND = LiarKind(
    NAME,
    "makes a list of moves on pools, links and frames",
    lambda context: Planned(context, context.parameters["moves"]),
    lists={"moves": Listed(read_moves, "[its moves](#moves-of-a-plan)")},
    drawn=False,  # only the tactic `node-liars` picks it
)
