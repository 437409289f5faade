"""Assembly of a film from a simulation's report and the recorder's recording.

A *film* is the HTML replay of a simulated run; `raclette sim` builds it with `film_run`. The *report* has the run's
results, the *record* has its blocks and their arrival times, and the *recorder* also has its messages.

*Scenes* are the timed events that the film animates, *actors* are the nodes in them, and *steps* are the narration. A
film is *grouped*, and shows groups of nodes, if there are too many nodes or the record has no data per node.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from raclette.explorer.film.contents import read_contents
from raclette.explorer.film.film_from_record import (
    PARTY_NAMES,
    actors_of,
    is_grouped,
    narrate_grouped,
    scenes_from_record,
)
from raclette.explorer.film.narration import describe_violation, narrate
from raclette.explorer.film.page import Film
from raclette.explorer.film.recorder import FilmRecorder
from raclette.explorer.film.scenes import Broken
from raclette.explorer.film.texts import format_duration
from raclette.primitives.units import MILLISECOND
from raclette.protocols import declaration_of
from raclette.protocols.committee import Committee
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
) -> Film:
    """Build the film of a run from its `SimReport.to_json` report.

    `simulation` is the finished simulation, if it ran complete nodes. Without it, `recorder` is not used.
    """
    violations = [
        Broken(each["checker"], each["detail"], each["time_ms"] * MILLISECOND, each["node"])
        for each in report["violations"]
    ]
    contents = {}  # block index -> summary of its transactions
    if simulation is None or is_grouped(record):
        scenes = scenes_from_record(record)
    else:
        scenes = recorder.scenes(actors_of(record), record.end)
        contents = read_contents(simulation, scenes)
        scenes.terms = record.terms
    # The film counts votes towards a quorum only if each validator has one vote; 0 turns that off.
    quorum = (
        quorum_of(record.protocol, record.nodes)
        if simulation is not None and _every_node_has_one_vote(simulation)
        else 0
    )
    if scenes.terms:  # the validators changed; each term is the period of one validator set
        has_equal_votes = all(set(term.weights) == {1} for term in scenes.terms)
        quorum = scenes.terms[0].quorum if has_equal_votes and declaration_of(record.protocol).fixed_committee else 0
    return Film(
        title=title,
        scenes=scenes,
        steps=narrate_grouped(record, scenes, violations)
        if is_grouped(record)
        else narrate(scenes, violations, quorum),
        broken=violations,
        intro=intro,
        outcome=list(describe_outcome(report, violations)),
        command=command,
        facts=_facts(report, record),
        contents=contents,
        quorum=quorum,
    )


def _every_node_has_one_vote(simulation: Simulation) -> bool:
    config = simulation.config
    all_vote = not config.observers and config.parameters.get("validators", config.nodes) == config.nodes
    return all_vote and not config.parameters.get("weights")


def quorum_of(protocol: str, nodes: int) -> int:
    """Return the quorum size in nodes, or 0 if the protocol has no fixed committee."""
    if not declaration_of(protocol).fixed_committee:
        return 0
    # The quorum depends only on the number of members, so dummy ids will do.
    return Committee([b"%d" % node for node in range(nodes)], chain_id=0).quorum


def describe_outcome(report: Mapping[str, Any], violations: Sequence[Broken]) -> Iterator[str]:
    """Yield sentences on the outcome: violations, attacker revenue and blame."""
    yield from summarise_violations(violations)
    for name, group in report.get("attack", {}).get("groups", {}).items():
        if name != "honest":
            yield (
                f"The attackers have {group['hash_share']:.0%} of the hash power, "
                f"and made {group['revenue']:.0%} of the blocks on the chain."
            )
        if group.get("successes"):
            yield f"They reversed {group['successes']} of their own payments."
    if not violations:
        yield "No violation: all checked properties of the protocol held."
    if report.get("verdict"):
        yield f"Blame: {report['verdict']}."


def summarise_violations(violations: Sequence[Broken]) -> Iterator[str]:
    """Yield each checker's first violation, with the number of further ones."""
    counts = Counter(violation.checker for violation in violations)
    # In reverse order, each checker's first violation is written last, and so remains.
    for violation in {violation.checker: violation for violation in reversed(violations)}.values():
        more = counts[violation.checker] - 1
        yield f"{describe_violation(violation)}{f' (and {more} more like this)' if more else ''}."


def _facts(report: Mapping[str, Any], record: RunRecord) -> dict[str, str]:
    """Return the table of facts at the end of the page."""
    sent = sum(report["messages"].values())
    per_block = f", which is {sent // report['height']:,} for each block" if report["height"] else ""
    facts = {
        "Protocol": report["protocol"],
        "Nodes": f"{record.nodes:,}",
        "Simulated time": format_duration(record.end),
        # Block 0 is not counted.
        "Blocks": f"{len(record.blocks) - 1:,}, of which {len(record.stale()):,} are not on the chain",
        "Messages": f"{sent:,}{per_block}" if sent else "",
        "Seed": str(report["seed"]),
        "Digest": report["digest"],
    }
    # The coarsest simulation has three parties instead of nodes, and stores them as regions. Explain the names of the
    # two honest ones. `group` is a phrase such as "hears the attacker first".
    for group, name in PARTY_NAMES.items():
        if group in record.regions and group != "attacker":
            facts[name[:1].upper() + name[1:]] = f"each honest miner that {group}"
    return {name: value for name, value in facts.items() if value}
