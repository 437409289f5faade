"""Who may decide in a filmed run: the senates that stake draws, the committees that mining elects, and elections.

The facts come from the reports that a protocol's `Declaration` offers, as for the terminal's tables.
"""

from collections.abc import Iterator, Mapping, Sequence

from raclette.explorer.film.narration import Step, Weight
from raclette.explorer.film.scenes import NO_ACTOR, Office, Scenes
from raclette.explorer.film.texts import VOTE, kind_of
from raclette.node.view import NodeView
from raclette.primitives.tables import listing
from raclette.protocols import Declaration, declaration_of
from raclette.rpc.block_votes import Election, election_of
from raclette.rpc.committee_texts import say_ends
from raclette.sim.committee_record import DayRecord
from raclette.sim.record import RunRecord
from raclette.sim.simulate import Simulation

# The most members that a sentence lists with their seats.
_MEMBERS_MAX = 6


def read_offices(simulation: Simulation, record: RunRecord, scenes: Scenes) -> list[tuple[Office, Step]]:
    """Return the offices in order of time, each with the sentence that begins it."""
    declared = declaration_of(record.protocol)
    hosts = [host for host in simulation.world.hosts if host.honest and host.alive]
    if record.days:
        return list(_days(record.days, scenes))
    if not hosts or not (declared.draw or declared.election):
        return []
    view = max(map(simulation.archive.view_of, hosts), key=lambda each: each.head.number)
    ids = [host.node_id for host in simulation.world.hosts]
    found = _draws(declared, view, ids, scenes) if declared.draw else _elections(declared, view, ids, scenes)
    return sorted(found, key=lambda each: each[0].start)


def _canonical(view: NodeView, scenes: Scenes) -> Iterator[int]:
    """Yield the film's blocks that are on this node's chain."""
    for index, block in enumerate(scenes.blocks):
        if index and (header := view.canonical(block.height)) is not None and header.hash == block.hash:
            yield index


def _draws(declared: Declaration, view: NodeView, ids: list[bytes], scenes: Scenes) -> Iterator[tuple[Office, Step]]:
    for index in _canonical(view, scenes):
        block, header = scenes.blocks[index], view.canonical(scenes.blocks[index].height)
        if declared.draw is None or header is None or (draw := declared.draw(view, header)) is None:
            continue  # the stakes of that time are pruned
        seats, total = [draw.seats.get(node_id, 0) for node_id in ids], sum(draw.seats.values())
        text = (
            f"A lottery by stake has drawn the senate of block {block.height}: {sum(map(bool, seats))} nodes hold "
            f"{total} seats, and {draw.needed} seats decide."
        )
        leader = ids.index(draw.leader) if draw.leader in ids else NO_ACTOR
        if leader != NO_ACTOR:
            text += f" Node {leader}, with {seats[leader]} of them, leads the vote."
        if (maker := declared.proposer(header, ids)) in ids:
            text += f" Node {ids.index(maker)} has made the block."
        yield Office(block.born, seats, text, leader), Step(block.born, text, Weight.TURN, leader, index)


def _days(days: Sequence[DayRecord], scenes: Scenes) -> Iterator[tuple[Office, Step]]:
    first_final = {scenes.blocks[block].height: time for block, time in reversed(scenes.finalised_at().items())}
    for earlier, day in zip([None, *days], days, strict=False):
        members = sorted(((seats, node) for node, seats in enumerate(day.seats) if seats), key=lambda one: -one[0])
        listed = ", ".join(f"node {node} ({seats})" for seats, node in members[:_MEMBERS_MAX])
        listed += f" and {len(members) - _MEMBERS_MAX} more" if len(members) > _MEMBERS_MAX else ""
        source = f"Mined blocks {say_ends(day.mined)} have elected" if day.mined else "Genesis names"
        text = f"{source} the committee of day {day.day}, which decides the blocks. Its seats: {listed}."
        if earlier is None:
            yield Office(0, day.seats, text), Step(0, text)
        elif earlier.state == "handed over" and earlier.ordered and earlier.ordered[1] in first_final:
            start, ending = first_final[earlier.ordered[1]], f"Block {earlier.ordered[1]} ends day {earlier.day}."
            yield Office(start, day.seats, text), Step(start, f"Handover: {ending} {text}", Weight.TURN)
        elif day.ordered:
            start = min((block.born for block in scenes.blocks if block.height == day.ordered[0]), default=scenes.end)
            ending = f"Day {earlier.day} has ended without a handover."
            yield Office(start, day.seats, text), Step(start, f"{ending} {text}", Weight.TURN)


def _elections(
    declared: Declaration, view: NodeView, ids: list[bytes], scenes: Scenes
) -> Iterator[tuple[Office, Step]]:
    indexes = {block.hash: index for index, block in enumerate(scenes.blocks)}
    voted_at = {
        (each.block, each.teller): each.sent for each in reversed(scenes.said) if kind_of(each.kind).role is VOTE
    }
    for index in _canonical(view, scenes):
        header = view.canonical(scenes.blocks[index].height)
        election = header and election_of(view, declared, header, ())
        if not election or not election.candidates[0].voters:
            continue
        winner, *rivals = (
            f"{_name(scenes, indexes, each.hash)} with {_votes(election, each.voters)}" for each in election.candidates
        )
        against = f", against {' and '.join(rivals)}" if rivals else ""
        voters = sorted(ids.index(voter) for voter in election.candidates[0].voters if voter in ids)
        # It is elected once the last of these voters has voted.
        time = max((voted_at.get((index, voter), 0) for voter in voters), default=0) or scenes.blocks[index].born
        height = scenes.blocks[index].height
        offered = sum(block.height == height and block.born <= time for block in scenes.blocks)
        among = f"Among {offered} mined candidates, the" if offered > 1 else "The"
        text = f"{among} owners elect {winner}{against}. Nodes that voted for it: {listing(voters)}."
        seats = [election.weights.get(node_id, 0) for node_id in ids] if election.weights else []
        if height == 1:
            rule = "Miners offer blocks, and the owners elect one at each height by their voting weight."
            yield Office(0, seats, rule, is_weight=True), Step(0, rule)
        step = Step(time, text, Weight.TURN if offered > 1 or rivals else Weight.STEP, NO_ACTOR, index)
        yield Office(time, seats, text, is_weight=True), step


def _name(scenes: Scenes, indexes: Mapping[bytes, int], block_hash: bytes) -> str:
    if block_hash not in indexes:
        return "another block"
    block = scenes.blocks[indexes[block_hash]]
    return f"block {block.height}, mined by {scenes.actors[block.maker].name},"


def _votes(election: Election, voters: Sequence[bytes]) -> str:
    percent = election.percent_of(*voters)
    return f"{len(voters)} votes" if percent is None else f"{percent:.0f} % of the voting weight"
