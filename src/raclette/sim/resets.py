"""Resets on the timeline of a run, in the steps of `raclette validators reset` (TERM-41).

A chain that has lost its quorum cannot vote for new validators. Its operators then impose them by a *reset*: a file,
given to every node, that begins a new *term* (the period of one validator set). The file holds a `Border`: the old
term's last `header`, and the new term's `record`, with its number and *seats* (voting weights). See spec/terms.md.

The *plan* lists term 0 and then one term for each change of validators in the run's config, whether by vote or by
reset. A *place* is an index into the plan. It can exceed the term's number, since a reset skips incomplete changes: in
the plan [genesis, vote, reset], the reset has place 2, but begins term 1 if the vote never completes.

The simulated operators stop all nodes, make the reset on the one whose last final block is highest, and start the nodes
with its file. They wait until a surviving node has every block that an honest node has adopted, since a reset at a
lower block is unsafe. A `Host` is the simulated machine of one node, and times are virtual nanoseconds.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from raclette.node.host import NewHead, Notice
from raclette.node.node import Node
from raclette.primitives.errors import Refused
from raclette.primitives.hashing import ZERO_HASH
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.terms import Border
from raclette.sim.host import Host
from raclette.sim.kernel import Kind
from raclette.sim.upkeep import stored_resets
from raclette.sim.validator_changes import PlannedTerm, ValidatorChange
from raclette.sim.world import World

# Interval at which operators look for a node on which a due reset can be made.
RETRY_NS = 250 * MILLISECOND
# A reset is due at its time `at`. With `at_block` it waits for the next block, at most this long, so that it happens
# while some nodes still lack that block's proof of finality.
BLOCK_WAIT_NS = SECOND


class MadeReset(NamedTuple):
    """A reset, and the `place` of its term in the plan."""

    place: int
    border: Border


class Resets:
    """The resets of a run: those that are `made`, and each node's files.

    `mistakes` has (node's index, description) whenever an honest node forgets or refuses a valid reset, or accepts an
    invalid one. `validator_changes.Operators` adds its own findings, and `checkers.terms` reports them all.
    """

    def __init__(self, plan: Sequence[PlannedTerm] = ()) -> None:
        self.plan = plan
        self.made: list[MadeReset] = []
        self.mistakes: list[tuple[int, str]] = []
        # The indexes of the resets in `plan`.
        self._reset_places = [place for place, term in enumerate(plan) if term.change.reset]
        # By node's index: how many of `made`, from the first on, it has as files. No real file is written.
        self._file_counts: dict[int, int] = {}
        self._top_height = 0  # of the highest block that an honest node has ever adopted

    def start(self, world: World) -> None:
        """Schedule the first reset, and subscribe `observe` to the nodes' notices."""
        if self._reset_places:
            world.observers.append(self)
            self._schedule_next(world)

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        """Record the highest block that an honest node has adopted, and make a reset that has waited for it."""
        if isinstance(notice, NewHead) and host.honest and notice.added and notice.added[-1].number > self._top_height:
            self._top_height = notice.added[-1].number
            if (change := self._next_reset()) and change.at_block and change.at <= world.kernel.now:
                self._schedule_attempt(world, world.kernel.now + 1)  # in an event of its own, right after this one

    def place_of(self, number: int) -> int:
        """Return the place in the plan of term `number`. A reset skips the changes that were not complete."""
        for place, border in reversed(self.made):
            if border.record.number <= number:
                terms_since_reset = number - border.record.number
                return place + terms_since_reset
        return number

    def has_ended(self, number: int) -> bool:
        """Return whether a reset has ended term `number` or a later one."""
        return bool(self.made) and number < self.made[-1].border.record.number

    def files(self, index: int) -> list[Border]:
        """Return the resets in a node's data folder, oldest first."""
        return [made.border for made in self.made[: self._file_counts.get(index, 0)]]

    def apply_files(self, index: int, node: Node) -> None:
        """Apply a node's reset files before it starts, as a real process does; then test that it refuses wrong ones."""
        files = self.files(index)
        for reset in files:
            if not node.config.byzantine and _is_forgotten(node, reset):
                self.mistakes.append((index, f"a restart does not restore term {reset.record.number} of its reset"))
            if (refusal := _try_reset(node, reset)) and not node.config.byzantine:
                self.mistakes.append((index, f"the reset to term {reset.record.number} is refused: {refusal}"))
        if not files or node.config.byzantine:
            return
        for flaw, invalid in _invalid_resets(node):
            refusal = _try_reset(node, invalid)
            if not refusal:
                self.mistakes.append((index, f"a reset {flaw} is accepted"))
                return  # the remaining ones were made for the state before this reset

    def _next_reset(self) -> ValidatorChange | None:
        """Return the first planned reset that is not made yet; None if all are."""
        remaining_places = self._reset_places[len(self.made) :]
        return self.plan[remaining_places[0]].change if remaining_places else None

    def _schedule_next(self, world: World, delay_ns: int = 1) -> None:
        """Schedule an attempt for when the next reset is due, but at least `delay_ns` from now."""
        if change := self._next_reset():
            due = change.at + (BLOCK_WAIT_NS if change.at_block else 0)
            self._schedule_attempt(world, max(due, world.kernel.now + delay_ns))

    def _schedule_attempt(self, world: World, time: int) -> None:
        """Schedule an attempt to make the next reset. Several may be pending; those after a success do nothing."""
        # `world.plan`, unrelated to `self.plan`, schedules `action(argument)`. The kind and `node` only order the
        # events of one instant, and `content` only enters the run's digest.
        world.plan(time, Kind.FAULT, node=0, content=0, action=self._make_reset, argument=(world, len(self.made)))

    def _make_reset(self, attempt: tuple[World, int]) -> None:
        """Make the next reset, unless another attempt already has; retry later if no node is ready."""
        world, made_when_scheduled = attempt
        if made_when_scheduled < len(self.made):
            return
        place = self._reset_places[made_when_scheduled]
        planned = self.plan[place]
        border = self._draft_border(world, planned, self.plan[place - 1].change.rules)
        if border is None:
            self._schedule_next(world, RETRY_NS)
            return
        self.made.append(MadeReset(place, border))
        # Log the reset under the new validator with the lowest index.
        world.note(min(planned.seats), "reset", {"term": border.record.number, "height": border.header.number})
        for node in planned.change.lost:  # these nodes stop for good
            world.crash(node, "clean")
        for node, delay in planned.change.late:
            due = world.kernel.now + delay
            world.plan(due, Kind.FAULT, node, content=0, action=self._deliver_files, argument=(world, node))
        # All running nodes restart now, but the `late` ones do so without the new file.
        on_time = set(range(len(world.hosts))) - dict(planned.change.late).keys()
        self._file_counts.update(dict.fromkeys(on_time, len(self.made)))
        _restart(world, world.hosts)
        self._schedule_next(world)

    def _draft_border(self, world: World, planned: PlannedTerm, rules: int) -> Border | None:
        """Return the reset's file, made on the first honest node that is ready; None if none is.

        A ready node runs, is not `lost` in this reset, has finalised the highest block, and has followed all earlier
        resets. Its term also has at least version `rules` of the consensus rules, which the previous change asked for
        (0 if it asked for none). That wait lets a plan halt the chain with an unknown version, and then reset it.
        """
        nodes = [(host, host.node) for host in world.hosts if host.honest and isinstance(host.node, Node)]
        highest = max(self._top_height, *(node.chain.head.number for _, node in nodes))
        for host, node in nodes:
            terms, final = node.view.terms(), node.chain.finalized  # `terms` is None if the protocol has none
            survives = host.alive and host.index not in planned.change.lost
            if terms is None or terms.current.record.rules < rules:
                continue
            if survives and final.number == highest and not self.has_ended(terms.current.number):
                seats = {world.hosts[index].node_id: weight for index, weight in planned.seats.items()}
                return terms.current.reset_at(final, seats)
        return None

    def _deliver_files(self, world_and_node: tuple[World, int]) -> None:
        """Give a late node the files of all resets so far, and restart it."""
        world, node = world_and_node
        self._file_counts[node] = len(self.made)
        _restart(world, [world.hosts[node]])


def _restart(world: World, hosts: Sequence[Host]) -> None:
    """Stop the running nodes among `hosts` without loss of data, and start them again."""
    running = [host.index for host in hosts if host.alive]
    for index in running:
        world.crash(index, "clean")
    for index in running:
        world.restart(index)


def _is_forgotten(node: Node, reset: Border) -> bool:
    """Return whether the reset is stored and its block final, yet the node has opened without its term (TERM-25)."""
    terms = node.view.terms()
    assert terms is not None
    is_reached = reset.header.number <= node.chain.finalized.number
    return is_reached and reset not in terms.borders and reset in stored_resets(node.store)


def _try_reset(node: Node, reset: Border) -> str:
    """Apply the reset; return why the node refuses it, or an empty string."""
    try:
        node.reset_validators(0, reset)  # at time 0, since the node has not started
    except Refused as refused:
        return refused.detail
    return ""


def _invalid_resets(node: Node) -> Iterator[tuple[str, Border]]:
    """Yield resets that this node must refuse, each with what is wrong with it."""
    terms, final = node.view.terms(), node.chain.finalized
    assert terms is not None
    valid = terms.current.reset_at(final, terms.current.record.seats)
    if (parent := node.chain.header(final.parent_hash)) is not None:
        yield "below the last final block", valid._replace(header=parent)
    yield "at a rival of the last final block", valid._replace(header=replace(final, timestamp=final.timestamp + 1))
    yield "with a certificate", valid._replace(certificate=b"\x01")
    yield "of another chain", valid._replace(record=replace(valid.record, previous=ZERO_HASH))
    yield "with an unknown parameter", valid._replace(record=replace(valid.record, settings=b'{"unknown":1}'))
    yield "to the current term", Border(replace(final, number=final.number + 1), terms.current.record)
