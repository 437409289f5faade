"""Resets on the timeline of a run, in the steps of `raclette validators reset` (TERM-41).

A *reset* is the operators' replacement of the validators without a vote, after a quorum was lost. It begins a new
*term*, the period of one validator set. Its file holds a `Border`: the old term's last header, and the new term's
`record`, with the *seats* (voting weights). The *plan* lists the terms that the simulation's config asks for, and a
*place* is an index into it. TERM-n are rules of spec/terms.md.

The simulated operators stop all nodes, make the reset on the one whose last final block is highest, and start the nodes
with its file. They wait until a surviving node has every block that an honest node has adopted, since a reset at a
lower block is unsafe.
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
# Longest time that a reset with `at_block` waits for the next block.
BLOCK_WAIT_NS = SECOND


class MadeReset(NamedTuple):
    """A reset, and the `place` of its term in the plan."""

    place: int
    border: Border


class Resets:
    """The resets of a run: those that are `made`, and each node's files.

    `mistakes` has (node, description) for each honest node that has refused a valid reset, or accepted an invalid
    reset or approval.
    """

    def __init__(self, plan: Sequence[PlannedTerm] = ()) -> None:
        self.plan = plan
        self.made: list[MadeReset] = []
        self.mistakes: list[tuple[int, str]] = []
        # The indexes of the resets in `plan`.
        self._reset_places = [place for place, term in enumerate(plan) if term.change.reset]
        # By node: how many of the resets it has as files.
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
                self._schedule_attempt(world, world.kernel.now + 1)

    def place_of(self, number: int) -> int:
        """Return the place in the plan of term `number`. A reset skips the changes that were not complete."""
        for place, border in reversed(self.made):
            if border.record.number <= number:
                return place + number - border.record.number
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
        for flaw, invalid in _invalid_resets(node) if files and not node.config.byzantine else ():
            if not _try_reset(node, invalid):
                self.mistakes.append((index, f"a reset {flaw} is accepted"))
                return

    def _next_reset(self) -> ValidatorChange | None:
        """Return the first reset that is not made."""
        return (
            self.plan[self._reset_places[len(self.made)]].change if len(self.made) < len(self._reset_places) else None
        )

    def _schedule_next(self, world: World, delay_ns: int = 1) -> None:
        if change := self._next_reset():
            due = change.at + (BLOCK_WAIT_NS if change.at_block else 0)
            self._schedule_attempt(world, max(due, world.kernel.now + delay_ns))

    def _schedule_attempt(self, world: World, time: int) -> None:
        """Schedule an attempt to make the next reset."""
        world.plan(time, Kind.FAULT, node=0, content=0, action=self._make_reset, argument=(world, len(self.made)))

    def _make_reset(self, world_and_number: tuple[World, int]) -> None:
        """Make the run's reset with this number (from 0), unless it is made; retry later if no node is ready."""
        world, number = world_and_number
        if number < len(self.made):
            return
        place = self._reset_places[number]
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
            world.plan(world.kernel.now + delay, Kind.FAULT, node, 0, self._deliver_files, (world, node))
        # All nodes restart now, but the `late` ones do so without the new file.
        on_time = set(range(len(world.hosts))) - dict(planned.change.late).keys()
        self._file_counts.update(dict.fromkeys(on_time, len(self.made)))
        _restart(world, world.hosts)
        self._schedule_next(world)

    def _draft_border(self, world: World, planned: PlannedTerm, rules: int) -> Border | None:
        """Return the reset; None unless a surviving node runs, has the highest block, and has followed all resets.

        `rules` is the version of the consensus rules that the previous change asked for, or 0. The node's term must
        have reached that version.
        """
        nodes = [(host, host.node) for host in world.hosts if host.honest and isinstance(host.node, Node)]
        highest = max(self._top_height, *(node.chain.head.number for _, node in nodes))
        for host, node in nodes:
            terms, final = node.view.terms(), node.chain.finalized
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
