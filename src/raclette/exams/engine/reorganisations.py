"""Engine exam: an engine that went through a reorganisation behaves as one that went straight to that head.

An engine may keep state that it derived from its head, and forget to recompute it when another branch wins. To find
such state, the exam lets the two halves of a partitioned *world* (a simulated network of engines) build two branches,
with different block times and, where they can, different validators. That world, called `grown`, then stands still.

Its recorded messages are replayed to *followers*, each a single engine in a world of its own. The `reorganised` one
gets the branches in turns: say A up to block 7, B up to 10, then A up to 13. A `straight` one gets only one branch.
Whenever both have the same head, they must name the same validators, mine on the same block with the same target and
time, and accept the same headers. The first must also have restarted the timers that the second restarts at each new
head, and may not finalise more blocks.

A *replica* is an engine with its chain; `world[i]` is one. Its `search` is its running mining job, or None, and
`search.header` its *candidate*. An engine with `needs_certificate` finalises its chain by quorum, so only a separate
mined chain that elects its voters can reorganise. That one is seen here only through the candidate.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from raclette.chain.header import Header
from raclette.chain.validator_registry import Member
from raclette.engine.effects import Accuse, Adopt, Fetch, SetTimer
from raclette.engine.lightchain import LightChain
from raclette.engine.message import Message, author_of, carries_block
from raclette.exams.engine.block_times import TOLERANCE_S
from raclette.exams.engine.orders import NON_MEMBER
from raclette.exams.engine.rules import header_verdict
from raclette.exams.engine.world import ExamWorld, fail
from raclette.primitives.units import HOUR, MILLISECOND, SECOND
from raclette.protocols.mining.engine import RuleEngine
from raclette.sim.harness.replica import Replica

# The branches are delivered alternately, in TURNS turns. The first turn has SHORTEST_TURN blocks, or more until the
# branches' validators differ, but at most LONGEST_TURN. Each further turn extends the other branch until it is
# LEAD_BLOCKS blocks longer.
SHORTEST_TURN, LONGEST_TURN, LEAD_BLOCKS, TURNS = 7, 48, 3, 3
# The branches must grow within this many events.
GROWTH_EVENTS = 8_000
# Factor by which the second half mines more slowly, so that the branches differ in times and difficulty.
SLOWDOWN = 3
# Time for an engine to act on a message.
SETTLE_MS = 10
# A *probe* is a candidate with an ancestor's timestamp. Probes go this many blocks below the head: more than half of
# the ancestors whose median may bound a timestamp.
PROBE_DEPTH = 8
# A stay on one branch that outlasts the time for which an engine waits before it finalises a block.
PAUSE_NS = HOUR


class _ShiftingStakesChain(LightChain):
    """A chain on which each block has its own stakes, and one more validator with the least stake."""

    def members(self, block_hash: bytes) -> tuple[Member, ...]:
        if not self.roll or block_hash == self.genesis.hash:
            return self.roll
        # `roll` is the validator registry of genesis. Each stake grows by 0 to 3, by one byte of the block's hash.
        staked = [
            member._replace(stake=member.stake + byte // 64)
            for member, byte in zip(self.roll, block_hash, strict=False)
        ]
        return tuple(sorted([*staked, Member(block_hash, block_hash[:20], stake=1)]))


class ForkedWorld(ExamWorld):
    """A world in which stakes change with each block, and whose second half mines slowly."""

    def new_chain(self) -> LightChain:
        return self.chain_of(_ShiftingStakesChain)

    def search_time(self, replica: Replica, target: int) -> int | None:
        """Return how long the replica mines its candidate (ns), or None if it never finds a nonce."""
        duration = super().search_time(replica, target)
        is_in_slow_half = replica.place >= len(self.ids) // 2
        return duration * SLOWDOWN if duration and is_in_slow_half else duration


def check_reorganisations(make: Callable[[], ForkedWorld], limit_s: int | None) -> bool:
    """Run the exam; return False if it could provoke no reorganisation. Raises InvariantBroken for a difference.

    `make` creates a new world that has not started. `limit_s` is the time (s) by which a block may be ahead of the
    clock. The followers' clocks lag by almost that much, so that a candidate's timestamp depends on its ancestors, and
    thus on the branch, rather than on the clock. With None they do not lag.
    """
    grown = make()
    first_length = _grow_branches(grown)
    if not first_length:
        return False
    branches = _messages_by_half(grown)
    # `reorganised` gets both branches, and `straight[i]` only branch i.
    reorganised, *straight = (_Follower(make(), grown) for _ in range(3))
    compared = False
    for turn in range(TURNS):
        reference = straight[turn % 2]
        branch = branches[turn % 2]  # an iterator: it resumes where this branch's last turn stopped
        length = first_length + turn * LEAD_BLOCKS
        while not _has_blocks(reference.node, length) and (sent := next(branch, None)) is not None:
            sender, message = sent
            now = max(reorganised.world.now, _delivery_time_ns(message, limit_s, grown))
            for follower in (reorganised, reference):
                follower.receive(now, sender, message)
            # In turn 0 both engines have seen the same single branch, so there is nothing to compare.
            if turn and reorganised.heads == reference.heads:
                compared = True
                _compare(reorganised, reference)
    # An accusation that a straight follower makes too is not caused by the reorganisation.
    reasons = reorganised.accusations - straight[0].accusations - straight[1].accusations
    if reasons:
        fail(
            f"an engine accuses honest peers of {', '.join(sorted(reasons))} only if it has another branch stored; "
            "judge each block by its own ancestors, not by the engine's current head"
        )
    _check_finality(make, grown, first_length)
    return compared


def _check_finality(make: Callable[[], ForkedWorld], grown: ExamWorld, first_length: int) -> None:
    """Check that the time that an engine spent on one branch does not make the blocks of another final."""
    reorganised, straight = (_Follower(make(), grown) for _ in range(2))
    old_branch, new_branch = _messages_by_half(grown)
    while not _has_blocks(reorganised.node, first_length) and (sent := next(old_branch, None)) is not None:
        reorganised.receive(max(reorganised.world.now, grown.now), *sent)
    later = reorganised.world.now + PAUSE_NS
    for sent in new_branch:
        now = max(reorganised.world.now, later)
        for follower in (reorganised, straight):
            follower.receive(now, *sent)
        final, expected = (follower.node.chain.finalized.number for follower in (reorganised, straight))
        if reorganised.heads == straight.heads and final > expected:
            fail(
                f"block {final} is final after a reorganisation, but not at an engine that went straight to that head "
                "(it saw only the winning branch); blocks of the abandoned branch must not count for finality"
            )


def _delivery_time_ns(message: Message, limit_s: int | None, grown: ExamWorld) -> int:
    """Return the earliest time (ns) at which a message of the finished world `grown` is delivered."""
    if limit_s is None or grown[0].engine.needs_certificate:
        return grown.now
    if not carries_block(message):
        return 0  # it need not wait
    ahead_s = max(0, limit_s - TOLERANCE_S)  # just within what the engine must accept
    return (message.header.timestamp - ahead_s) * SECOND


def _grow_branches(world: ForkedWorld) -> int:
    """Let both halves of a fresh world build a branch; return the first turn's length, or 0 if they stay too short."""
    half = len(world.ids) // 2
    world.isolate(*range(half))
    world.start_now()
    # Both halves need transactions, in case they mine no empty blocks.
    world.load(period=2 * SECOND)
    sides = (world[0], world[half])  # one replica of the fast half, and one of the slow half

    def grow_to(length: int) -> bool:
        """Run until both branches have `length` blocks; return False if the events run out first."""
        return all(
            world.run_actions(GROWTH_EVENTS - world.events, partial(_has_blocks, side, length)) for side in sides
        )

    def are_validators_alike() -> bool:
        """Return whether there are validators, and the slow half's still equal the fast half's or the initial ones."""
        fast, slow = (side.engine.validators() for side in sides)
        return bool(fast) and (fast == slow or slow == initial)

    initial = world[half].engine.validators()
    # A stale validator set shows only if the branches' sets differ, so lengthen the first turn until they do.
    first_length = SHORTEST_TURN
    while grow_to(first_length) and are_validators_alike() and first_length < LONGEST_TURN:
        first_length += 1
    # Both branches must be long enough for the last turn but one. The last turn takes what its branch has.
    is_long_enough = grow_to(first_length + (TURNS - 2) * LEAD_BLOCKS)
    return first_length if is_long_enough and _has_blocks(sides[0], first_length + LEAD_BLOCKS) else 0


def _has_blocks(replica: Replica, length: int) -> bool:
    """Return whether the replica's chain, or the separate one that it mines, has reached the height `length`."""
    return _mining_height(replica) > length


def _mining_height(replica: Replica) -> int:
    """Return the number of the block that the replica mines, or would mine."""
    return max(replica.chain.head.number + 1, replica.search.header.number if replica.search is not None else 0)


def _messages_by_half(world: ExamWorld) -> list[Iterator[tuple[bytes, Message]]]:
    """Return the messages of each half of a finished world."""
    half = len(world.ids) // 2
    return [iter(_messages(world, senders)) for senders in (world.ids[:half], world.ids[half:])]


def _messages(world: ExamWorld, senders: Sequence[bytes]) -> list[tuple[bytes, Message]]:
    """Return these nodes' messages as (sender, message). If a quorum finalises blocks, omit votes and proposals."""
    sent = [(sender, message) for sender, message in world.sent if sender in senders]
    if not world[0].engine.needs_certificate:
        return sent
    return [(sender, message) for sender, message in sent if author_of(message) is None and not carries_block(message)]


class _Follower:
    """An engine under test: `node`, the only replica of `world` that is started.

    It is no validator and never finds a nonce, so it builds candidates but adds no block. Unless a quorum finalises
    blocks, its requests for missing ones are answered from `grown`.
    """

    def __init__(self, world: ForkedWorld, grown: ExamWorld) -> None:
        self.world = world
        self.node = world[0]
        self._grown = grown
        self._fetched: set[bytes] = set()
        world.finds_nonces = False
        if not grown[0].engine.needs_certificate:
            world.fetch = self._fetch  # type: ignore[method-assign]
        # The engine only listens: a silent node's messages are dropped.
        world.silent, world.silent_from = NON_MEMBER, world.now
        self.node.node_id = NON_MEMBER
        self.node.start()
        self.node.submit(b"pending")  # a transaction, in case the engine mines no empty blocks

    def _fetch(self, replica: Replica, effect: Fetch) -> None:
        def answer() -> None:
            for source in self._grown.instances:
                self.world.transfer(source, replica, effect.block_hash)

        # Answer once per block: an engine that refuses a block may request it again for each of its descendants.
        if effect.block_hash not in self._fetched:
            self._fetched.add(effect.block_hash)
            self.world.at(MILLISECOND, answer)

    def receive(self, now: int, sender: bytes, message: Message) -> None:
        """Deliver a message at the time `now` (ns), and give the engine time to act."""
        self.world.skip_to(now)
        # `arrival` returns the action that delivers the message; it is run at once. The sender does not run in this
        # world, so the node stands in for its replica.
        self.world.arrival(self.node, self.node, message, sender)()
        self.world.run_for(SETTLE_MS)

    @property
    def heads(self) -> tuple[bytes, bytes]:
        """The hashes of the head, and of the head of a separate chain that the engine mines (empty if it has none)."""
        search = self.node.search
        if search is not None and self.node.chain.header(search.header.parent_hash) is None:
            # The candidate's parent is not in the node's chain, so it is the head of a separate one.
            return self.node.chain.head.hash, search.header.parent_hash
        return self.node.chain.head.hash, b""

    @property
    def accusations(self) -> set[str]:
        """The reasons of the engine's accusations."""
        return {effect.reason for effect in self.node.effects() if isinstance(effect, Accuse)}

    def restarted_timers(self) -> list[set[str]]:
        """Return, for each change of the head, the timers that were set in the same event."""
        adopting = [step.effects for step in self.node.history if any(isinstance(one, Adopt) for one in step.effects)]
        return [{effect.name for effect in effects if isinstance(effect, SetTimer)} for effects in adopting]

    def observations(self, probes: Sequence[Header]) -> Iterator[tuple[str, Any]]:
        """Yield (description, value) for each property of the engine that must depend on its head alone."""
        node, search = self.node, self.node.search  # without a search, the three values read from it are None
        yield "set of validators", node.engine.validators()
        yield "block to mine on", search and search.header.parent_hash
        yield "difficulty", search and (search.header.difficulty, search.target)
        # Timestamps behind the clock may differ, since the candidates may be built at different times. One that is
        # ahead of the clock can only result from its ancestors.
        yield "time in its candidate", search and max(search.header.timestamp, self.world.now // SECOND)
        yield "verdict on a header", [self.verdict(header) for header in probes]

    def verdict(self, header: Header, miner: _Follower | None = None) -> str:
        """Give a header a proof of work and check it as a child of the head; return "taken" or the reason for refusal.

        `miner` is the follower whose candidate it is, if any.
        """
        chain, sealed = self.node.chain, self.world.sealed_again(header)
        # A `RuleEngine` mines a header without its references to stale blocks; `completed` puts them back.
        if miner is not None and isinstance(miner.node.engine, RuleEngine):
            sealed = miner.node.engine.completed(sealed)
        return header_verdict(self.node.engine, sealed, chain.head, chain.header, self.world.now)


def _compare(reorganised: _Follower, straight: _Follower) -> None:
    """Fail if two engines with the same head differ in their observations, candidates or timers."""
    probes = list(_probes(straight))
    for (name, actual), (_, expected) in zip(
        reorganised.observations(probes), straight.observations(probes), strict=True
    ):
        if actual != expected:
            fail(
                f"an engine has another {name} after a reorganisation than one that went straight to that head (it "
                "saw only the winning branch); recompute this value when the head moves to another branch"
            )
    # The straight engine must judge the other's candidate as it judges its own. Without probes, it has no candidate on
    # its head, and `verdict` does not apply.
    verdicts = [
        straight.verdict(miner.node.search.header, miner)
        for miner in (reorganised, straight)
        if probes and miner.node.search
    ]
    if len(set(verdicts)) > 1:
        fail(f"after a reorganisation an engine mines a block that others refuse: {verdicts[0]}")
    timers_per_head = straight.restarted_timers()
    if timers_per_head:
        always_restarted = set.intersection(*timers_per_head)
        for name in sorted(always_restarted - reorganised.restarted_timers()[-1]):
            fail(f"timer {name!r} is restarted at each new head, but not after a reorganisation")


def _probes(follower: _Follower) -> Iterator[Header]:
    """Yield the engine's candidate with its own and its ancestors' times; nothing unless it mines on its head."""
    search, chain = follower.node.search, follower.node.chain
    if search is None or search.header.parent_hash != chain.head.hash:
        return
    ancestors = filter(None, map(chain.canonical, range(chain.head.number - PROBE_DEPTH, chain.head.number + 1)))
    for timestamp in sorted({search.header.timestamp, *(header.timestamp for header in ancestors)}):
        yield replace(search.header, timestamp=timestamp)
