"""Tactic `long-chain`: two whole nodes meet on a chain of many hundred blocks, and no event may cost much work.

Short simulations hide work that grows with the chain's length. So this test grows long chains once per process, and
starts two nodes from copies of their disks: the *first* (index 0) at full height, and the *second* (index 1) behind it.
Work is counted in calls of Python functions, so that the verdict is the same on every machine.

The protocol's test *adapter* selects how the chains grow. With `mined_chain`, each node mines its own branch in
isolation. Otherwise both grow one chain, with the parameters of `shared_chain` or else `FAST_IDLE_PARAMETERS`.
Once the second node returns and is linked to the first, these checks apply:

- `work-of-event`: one event of a node costs at most `EVENT_CALLS` calls, `IMPORT_CALLS` for each block that it
  imports, up to one answer's bodies, and `UNDO_CALLS` for each block of its branch that it may have to give up;
- `work-of-return`: all events until the nodes agree cost at most `BLOCK_CALLS` calls for each block that they exchange,
  and the node with the heavier branch fetches no block of the other;
- `catching-up`: they have the same head within `CATCH_UP_S` virtual seconds.

If the adapter has a `shared_chain`, the second node then sends cheap messages about old blocks, each of which may cost
`OLD_MESSAGE_CALLS` calls (`work-of-event`).

A *tactic* is a kind of randomised test: `draw_long_chain` picks its inputs and `play_long_chain` runs it. A *world* is
the simulated network, and `world.hosts[place]` holds a node and its disk. `view_of(host)` is that node's chain.
"""

import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from functools import lru_cache, partial
from itertools import pairwise
from types import FrameType
from typing import Any, NamedTuple

from raclette.chain.header import Header
from raclette.engine.contract import ChainView
from raclette.engine.message import Message
from raclette.lab.hunt.outcome import Breach, Outcome
from raclette.lab.hunt.parameters import of_new_genesis
from raclette.lab.hunt.tactic import Schedule, Sink
from raclette.node.host import Delivered
from raclette.node.sync import BODIES_PER_REQUEST_MAX
from raclette.primitives.randomness import Random
from raclette.primitives.signing import Signer
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols import find_protocol
from raclette.protocols.nakamoto.seal import IdealSeal
from raclette.sim.config import SimConfig, Workload
from raclette.sim.harness.adapter import MinedChain, find_adapter
from raclette.sim.harness.checker import Violation
from raclette.sim.hidden_runs import silenced
from raclette.sim.settings import Setting
from raclette.sim.simulate import Simulation, view_of
from raclette.sim.world import CONNECT_NS, World, make_seal, make_signatures
from raclette.store.memory import MemoryStore

# Select a seed's random sequences: for the schedule, and for the messages about old blocks.
_STREAM, _STREAM_OLD = 153, 155
# The limits described above. For scale: one sync response of headers costs 30,000 calls, and executing a block 500.
EVENT_CALLS, IMPORT_CALLS, UNDO_CALLS, BLOCK_CALLS = 60_000, 1_000, 1_000, 3_000
# Virtual time within which the nodes must agree, and the interval at which that is polled.
CATCH_UP_S, POLL_MS = 60, 200
GROW_S_MAX = 4_000  # virtual seconds after which the chains stop growing, even if they are too short
# Both directions of the link between the two nodes.
BOTH_DIRECTIONS = ((0, 1), (1, 0))
# Heights at which the second node's disk is copied: a newcomer that mines at once, one below and one above the number
# of blocks that fork choice keeps in memory, and one just behind.
COPY_HEIGHTS = (1, 300, 600, 650)
# Default height of the first node: more blocks than fork choice keeps in memory.
DEFAULT_HEIGHT = 660
# Limit on the headers that the first node's sync keeps in memory. It is low, so that the other branch exceeds it.
HEADERS_HELD = 16
# Parameters with which a protocol without settings for this tactic makes empty blocks quickly.
FAST_IDLE_PARAMETERS: Mapping[str, Any] = {"idle_interval_ms": 200}
# `OLD_BLOCKS` blocks are drawn below `OLD_HEIGHT_LIMIT`. A node no longer keeps their states, and reading such a state
# costs over 10,000 calls, far more than a message about the block may cost.
OLD_HEIGHT_LIMIT, OLD_BLOCKS, OLD_MESSAGE_CALLS = 200, 4, 3_000


class SharedChain(NamedTuple):
    """An adapter's `shared_chain`: settings for a protocol with cheap blocks whose two nodes grow one chain together.

    `about_old(chain, genesis parameters, signer, seal, header)` makes the sender's messages about that old header.
    The *seal* simulates proofs of work.
    """

    parameters: Mapping[str, Any]
    about_old: Callable[[ChainView, Mapping[str, Any], Signer, IdealSeal, Header], Iterable[Message]]


@dataclass(frozen=True)
class LongSchedule(Schedule):
    """Two nodes: one at `height`, the other started from a disk copied at height `behind`."""

    protocol: str
    seed: int
    height: int
    behind: int
    places = 2  # the number of nodes

    def simpler(self) -> Iterator[LongSchedule]:
        """Yield the schedule with the next lower of `COPY_HEIGHTS`, to shrink a failing run."""
        for lower, higher in pairwise(COPY_HEIGHTS):
            if self.behind == higher:
                yield replace(self, behind=lower)

    def describe(self) -> list[str]:
        return [f"a {self.protocol} node at height {self.height:,} meets one whose disk is of height {self.behind:,}"]


def has_long_chain(protocol: str) -> bool:
    """Return whether two nodes of this protocol make hundreds of blocks in a few CPU seconds."""
    entry = find_protocol(protocol)
    # Mining (`seals`), stake-weighted (`enrolls`) and custom (`own`) protocols need settings from their adapter.
    has_settings = (_mined_chain_settings(protocol) or _shared_chain_settings(protocol)) is not None
    return has_settings or not (entry.seals or entry.enrolls or entry.own)


def draw_long_chain(protocol: str, seed: int) -> LongSchedule:
    """Draw the schedule of this seed."""
    mined = _mined_chain_settings(protocol)
    return LongSchedule(
        protocol, seed, mined.height if mined else DEFAULT_HEIGHT, Random(seed, _STREAM).choice(COPY_HEIGHTS)
    )


def _mined_chain_settings(protocol: str) -> MinedChain | None:
    return find_adapter(protocol).mined_chain


def _shared_chain_settings(protocol: str) -> SharedChain | None:
    return getattr(find_adapter(protocol), "shared_chain", None)


def _config(protocol: str) -> SimConfig:
    chain_settings = _mined_chain_settings(protocol) or _shared_chain_settings(protocol)
    # Complete the parameters with the values that a newly written genesis file would have.
    parameters = of_new_genesis(protocol, chain_settings.parameters if chain_settings else FAST_IDLE_PARAMETERS)
    config = SimConfig(protocol=protocol, nodes=2, accounts=2, parameters=parameters, workload=Workload(count=0))
    # Engine restarts are off, since they would swallow errors, including the violation that `CallCounter` raises.
    settings = (Setting("restarts_engine", 0), Setting("sync.headers_max", HEADERS_HELD, node=0))
    # Only agreement is checked, since the calls of checkers that wrap an engine would count as the node's work.
    return replace(config, checkers=("agreement",), settings=settings)


@dataclass(frozen=True)
class GrownDisks:
    """Disks after a chain has grown: the first node's, and the second one's by height. `now` is the virtual time."""

    first: MemoryStore
    second: Mapping[int, MemoryStore]
    now: int


@lru_cache(maxsize=2)
@silenced()
def grow_chains(protocol: str, height: int) -> GrownDisks:
    """Run both nodes until the first reaches `height`. Nodes that can mine alone are disconnected meanwhile."""
    world = Simulation(_config(protocol)).world
    world.observers.clear()  # removes the checkers, since this run only prepares the disks
    if _mined_chain_settings(protocol):
        world.block(BOTH_DIRECTIONS)
    copies: dict[int, MemoryStore] = {}
    while view_of(world.hosts[0]).head.number < height and world.kernel.now < GROW_S_MAX * SECOND:
        world.run_until(world.kernel.now + SECOND)
        for wanted in COPY_HEIGHTS:
            if wanted not in copies and view_of(world.hosts[1]).head.number >= wanted:
                copies[wanted] = _copy_disk(world, 1)
    return GrownDisks(_copy_disk(world, 0), copies, world.kernel.now)


def _copy_disk(world: World, place: int) -> MemoryStore:
    """Copy a node's disk and restart the node."""
    world.crash(place, "clean")
    snapshot = world.hosts[place].store
    # `MemoryStore.crash` closes the store and returns an open copy. The closed original can be copied so again.
    world.hosts[place].store = snapshot.crash()
    world.restart(place)
    return snapshot


class CallCounter:
    """Counter of the Python function calls that each event of a node costs."""

    def __init__(self, calls_max: int) -> None:
        self.calls = 0  # of all events so far, on both nodes
        self.longest = 0  # calls of the costliest event
        self._calls_max = calls_max  # the limit of `calls`
        # Calls that one event may cost, by place. It is read anew for each event, so the caller may change it.
        self.limits: dict[int, int] = {}

    def watch(self, world: World, place: int, limit: int) -> None:
        """Patch the node's `handle`, until it restarts, to raise Violation once an event exceeds `limit` calls."""
        self.limits[place] = limit
        node: Any = world.hosts[place].node
        handle = node.handle

        def handle_and_count(event: Any) -> Any:
            calls, limit, height = 0, self.limits[place], node.chain.head.number

            def imported() -> int:
                return int(min(max(node.chain.head.number - height, 0), BODIES_PER_REQUEST_MAX))

            def count_call(frame: FrameType, trace_event: str, argument: Any) -> None:
                nonlocal calls
                if trace_event == "call":
                    calls += 1
                if calls > limit and calls > (allowed := limit + IMPORT_CALLS * imported()):
                    # Name the event by its received message (`parcel`) if it has one, and otherwise by its class.
                    kind = getattr(getattr(event, "parcel", None), "kind", type(event).__name__)
                    raise Violation("work-of-event", f"one event ({kind}) costs more than {allowed:,} calls", place)

            # Prefer `settrace`, which is cheaper as it sees no returns here. If a debugger holds it, use `setprofile`.
            install_hook: Any
            install_hook, previous_hook = (
                (sys.settrace, None) if sys.gettrace() is None else (sys.setprofile, sys.getprofile())
            )
            install_hook(count_call)
            try:
                return handle(event)
            finally:
                install_hook(previous_hook)
                self.calls += calls
                self.longest = max(self.longest, calls)
                if self.calls > self._calls_max:
                    detail = f"the nodes make more than {self._calls_max:,} calls and have not agreed yet"
                    raise Violation("work-of-return", detail, place)

        node.handle = handle_and_count


def _announce_head(world: World, mined: MinedChain) -> None:
    """Publish the second node's low head, like a miner that finds a block before it has synchronised."""
    world.run_until(world.kernel.now + CONNECT_NS)
    second: Any = world.hosts[1].node
    block = second.chain.block(second.chain.head.hash)
    # `out` collects a node's effects during an event. No event is running here, so this code passes them to the host.
    second.out.begin(world.kernel.now)
    second.consensus_gossip.publish(mined.announce(block))
    world.hosts[1].carry_out(second.out.take())


def _send_about_old_blocks(simulation: Simulation, shared: SharedChain, random: Random) -> None:
    """Deliver the second node's messages about some old blocks to the first."""
    world, seed = simulation.world, simulation.config.seed
    receiver, sender = world.hosts
    first: Any = receiver.node
    second: Any = sender.node
    signer, parameters = make_signatures(seed).signer(sender.node_id), simulation.genesis.protocol_parameters
    for number in random.sample(range(1, OLD_HEIGHT_LIMIT), OLD_BLOCKS):
        for message in shared.about_old(
            second.chain, parameters, signer, make_seal(seed), second.chain.canonical(number)
        ):
            # The frame is marked as gossip (`public`) or as direct. The receiver's `gate` decodes and verifies it.
            parcel = first.gate.open(second.intake.frame(message, public=random.chance(1, 2)), world.verifier)
            receiver.handle((Delivered, (sender.node_id, parcel)))  # a host takes (event class, fields)


def _agree(world: World, height: int) -> bool:
    """Return whether both nodes have the same block at this height."""
    chains = [view_of(host) for host in world.hosts]
    return all(chain.head.number >= height for chain in chains) and len({one.canonical(height) for one in chains}) == 1


def play_long_chain(schedule: LongSchedule, tactic: str, sink: Sink | None = None) -> Outcome:
    """Start the nodes from their disks, link them, and judge their work. `tactic` only labels the outcome."""
    disks = grow_chains(schedule.protocol, schedule.height)
    mined = _mined_chain_settings(schedule.protocol)
    # Wrapped, the sink gets only the log. Engines' steps are recorded inside events, and would count as their work.
    simulation = Simulation(_config(schedule.protocol), partial(sink) if sink else None)
    world = simulation.world
    # Cut the link, stop the fresh nodes, and advance the clock to the time of the grown disks.
    world.block(BOTH_DIRECTIONS)
    for place in range(2):
        world.crash(place, "clean")
    world.run_until(disks.now)
    # Take the copy at the requested height or the next above it; failing that, the highest.
    behind = min((height for height in disks.second if height >= schedule.behind), default=max(disks.second))
    for place, disk in enumerate((disks.first, disks.second[behind])):
        world.hosts[place].store = disk.crash()  # an open copy, so that the cached disk can be used again
        world.restart(place)
    total_blocks = sum(view_of(host).head.number for host in world.hosts)
    height = view_of(world.hosts[0]).head.number
    work = CallCounter(EVENT_CALLS + BLOCK_CALLS * total_blocks)
    breaches: tuple[Breach, ...] = ()
    try:
        # With mining, the second node has the lighter branch, and shares only genesis with the first.
        blocks_to_undo = view_of(world.hosts[1]).head.number if mined else 0
        # Block 1 of that branch. If the first node has it in the end, it has fetched the branch needlessly.
        lighter_root = view_of(world.hosts[1]).canonical(1) if mined else None
        work.watch(world, place=0, limit=EVENT_CALLS)
        work.watch(world, place=1, limit=EVENT_CALLS + UNDO_CALLS * blocks_to_undo)
        world.unblock(BOTH_DIRECTIONS)
        end = world.kernel.now + CATCH_UP_S * SECOND
        if mined:
            _announce_head(world, mined)
        while not _agree(world, height):
            if world.kernel.now > end:
                heights = " and ".join(str(view_of(host).head.number) for host in world.hosts)
                raise Violation("catching-up", f"{CATCH_UP_S} s after they were linked, the nodes are at {heights}")
            world.run_until(world.kernel.now + POLL_MS * MILLISECOND)
        if lighter_root is not None and view_of(world.hosts[0]).header(lighter_root.hash) is not None:
            raise Violation("work-of-return", f"it has fetched blocks of a lighter branch of {blocks_to_undo:,}", 0)
        if shared := _shared_chain_settings(schedule.protocol):
            work.limits[0] = OLD_MESSAGE_CALLS
            _send_about_old_blocks(simulation, shared, Random(schedule.seed, _STREAM_OLD))
    except Violation as violation:
        breaches = (Breach(violation.checker, violation.detail, world.kernel.now, violation.node),)
    # The number of calls is not reported, since it depends on what this process has cached.
    happened = {"blocks": schedule.height}
    run_digest = view_of(world.hosts[0]).head.hash.hex()[:16]
    return Outcome(schedule.seed, tactic, breaches, happened, run_digest)


__all__ = ["LongSchedule", "SharedChain", "draw_long_chain", "has_long_chain", "play_long_chain"]
