"""Builds the *film* of a simulated run: the data of the HTML page on which `raclette sim` replays it.

`film_run` combines three sources:

- `report`: the run's results as JSON, such as totals and the violations that the property checkers have found;
- `record`: the blocks, and when they arrived where;
- `recorder`: the individual messages, if complete nodes were simulated.

From them it makes *scenes*, the timed events that the page animates, and *steps*, the narration. Scenes show messages
between nodes (*actors*) if possible, and otherwise only the record's blocks. A film is *grouped*, and shows groups of
nodes, if there are too many nodes or the record has no data per node.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from raclette.explorer.film.contents import read_contents
from raclette.explorer.film.double_spends import narrate_double_spends
from raclette.explorer.film.film_from_record import (
    PARTY_NAMES,
    actors_of,
    is_grouped,
    narrate_grouped,
    scenes_from_record,
)
from raclette.explorer.film.inspection import inspector_data
from raclette.explorer.film.narration import Step, describe_violation, narrate
from raclette.explorer.film.offices import read_offices
from raclette.explorer.film.page import Film
from raclette.explorer.film.pauses import narrate_pauses
from raclette.explorer.film.recorder import FilmRecorder
from raclette.explorer.film.scenes import Broken
from raclette.explorer.film.texts import format_duration
from raclette.primitives.units import MILLISECOND
from raclette.protocols import declaration_of
from raclette.protocols.committee import Committee
from raclette.sim.inspection.reading import Reading
from raclette.sim.record import RunRecord
from raclette.sim.simulate import Simulation


def film_run(
    report: Mapping[str, Any],
    record: RunRecord,
    recorder: FilmRecorder,
    simulation: Simulation | None = None,
    *,
    title: str,
    intro: str = "",
    command: str = "",
    answer: Sequence[str] = (),
    tables: Sequence[Any] = (),
) -> Film:
    """Build the film of a run from its `SimReport.to_json` report.

    `simulation` is the finished simulation, if it ran complete nodes. Without it, `recorder` is not used.
    `title`, `intro` and `command` (which repeats the run) are texts for the page. `answer` and `tables` are the
    terminal's conclusion and its tables of committees.
    """
    # `Broken` is the film's type for a violation.
    violations = [
        Broken(each["checker"], each["detail"], each["time_ms"] * MILLISECOND, each["node"])
        for each in report["violations"]
    ]
    contents = {}  # block index -> summary of its transactions
    more: list[Step] = []
    share = _share_of(record)
    if simulation is None or is_grouped(record):
        scenes = scenes_from_record(record)
    else:
        scenes = recorder.scenes(actors_of(record), record.end)
        contents = read_contents(simulation, scenes)
        scenes.terms = record.terms
        offices = read_offices(simulation, record, scenes)
        scenes.offices = [office for office, _ in offices]
        more += (step for _, step in offices)
        if offices and (first := offices[0][0]).is_weight and len(set(first.seats)) > 1:
            share, shares = "voting weight", (weight / sum(first.seats) for weight in first.seats)
            scenes.actors = [actor._replace(power=power) for actor, power in zip(scenes.actors, shares, strict=True)]
        more += (*narrate_double_spends(simulation, scenes), *narrate_pauses(record, scenes, simulation.slow_mining))
    # The film counts voters, not weights, so it shows quorums only if each validator has one vote. 0 shows none.
    quorum = 0
    if simulation is not None and _every_node_has_one_vote(simulation):
        quorum = quorum_of(record.protocol, record.nodes)
    # If the validators changed, `terms` lists the successive sets. The first one then gives the initial quorum.
    if scenes.terms:
        has_equal_votes = all(set(term.weights) == {1} for term in scenes.terms)
        quorum = scenes.terms[0].quorum if has_equal_votes and declaration_of(record.protocol).fixed_committee else 0
    steps = (
        narrate_grouped(record, scenes, violations)
        if is_grouped(record)
        else narrate(scenes, record.protocol, violations, quorum, more)
    )
    return Film(
        title=title,
        scenes=scenes,
        steps=steps,
        broken=violations,
        intro=intro,
        outcome=list(describe_outcome(report, violations, answer)),
        tables=tables,
        share=share,
        elected={
            height: day.day for day in record.days if day.mined for height in range(day.mined[0], day.mined[1] + 1)
        },
        command=command,
        facts=_facts(report, record),
        contents=contents,
        quorum=quorum,
        inspection=inspector_data(
            Reading(recorder.inspector, {at for at, actor in enumerate(scenes.actors) if actor.lie})
        ),
    )


def _every_node_has_one_vote(simulation: Simulation) -> bool:
    config = simulation.config
    # Observers are nodes without a vote. The parameter "validators" is a count here, by default of all nodes.
    all_vote = not config.observers and config.parameters.get("validators", config.nodes) == config.nodes
    return all_vote and not config.parameters.get("weights")


def quorum_of(protocol: str, nodes: int) -> int:
    """Return the quorum size in nodes, or 0 if the protocol has no set list of voters, as with mining."""
    if not declaration_of(protocol).fixed_committee:
        return 0
    # The quorum depends only on the number of members, so dummy ids will do.
    return Committee([b"%d" % node for node in range(nodes)], chain_id=0).quorum


def _share_of(record: RunRecord) -> str:
    """Name what the nodes' `power` is a share of; "" if all are equal."""
    declared = declaration_of(record.protocol)
    if len(set(record.power)) < 2:
        return ""
    return "hash power" if declared.seals else "stake" if declared.enrolls else "seats"


def describe_outcome(report: Mapping[str, Any], violations: Sequence[Broken], answer: Sequence[str]) -> Iterator[str]:
    """Yield sentences on the outcome: violations, the terminal's `answer`, and blame."""
    yield from summarise_violations(violations)
    yield from answer or ([] if violations else ["No violation: all checked properties of the protocol held."])
    if report.get("verdict"):  # a text on who is at fault
        yield f"Blame: {report['verdict']}."


def summarise_violations(violations: Sequence[Broken]) -> Iterator[str]:
    """Yield each checker's first violation, with the number of further ones."""
    counts = Counter(violation.checker for violation in violations)
    # In reverse order, each checker's first violation is written last, and so remains.
    first_by_checker = {violation.checker: violation for violation in reversed(violations)}
    for violation in first_by_checker.values():
        more = counts[violation.checker] - 1
        yield f"{describe_violation(violation)}{f' (and {more} more like this)' if more else ''}."


def _facts(report: Mapping[str, Any], record: RunRecord) -> dict[str, str]:
    """Return the table of facts at the end of the page, without the empty ones."""
    sent = sum(report["messages"].values())
    facts = {
        "Protocol": report["protocol"],
        "Nodes": f"{record.nodes:,}",
        "Simulated time": format_duration(record.end),
        # Block 0 is not counted.
        "Blocks": f"{len(record.blocks) - 1:,}, of which {len(record.stale()):,} are not on the chain",
        "Messages": f"{sent:,}" if sent else "",
        "Seed": str(report["seed"]),
        "Digest": report["digest"],  # a hash by which two runs can be compared
    }
    # A mining race without a network has three parties: the attacker, and two groups of honest miners that differ in
    # whose block they hear first. The record stores their descriptions in `regions`. Add a legend for the honest two,
    # such as "The near group": "each honest miner that hears the attacker first".
    for description, name in PARTY_NAMES.items():
        if description in record.regions and description != "attacker":
            facts[name[:1].upper() + name[1:]] = f"each honest miner that {description}"
    return {name: value for name, value in facts.items() if value}
