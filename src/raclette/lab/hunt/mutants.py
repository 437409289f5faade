"""Hunts of all mutants in turn: whether each is caught, by which invariant, and after how many seeds.

A *mutant* is a deliberately planted bug, and a *hunt* runs seeded fault-injection tests until an invariant fails. The
results therefore measure the hunt itself.
"""

from collections.abc import Iterator, Sequence
from typing import Any

from raclette.lab.hunt.hunter import HuntConfig, hunt
from raclette.lab.mutants import mutants_of
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import did_you_mean


def hunt_all(
    protocols: Sequence[str], only: Sequence[str], *, seeds: int, seconds: float, first: int, jobs: int
) -> Iterator[dict[str, Any]]:
    """Yield a result row for each mutant. Raises ConfigError and KeyboardInterrupt.

    `only` holds lower-case ids (empty: all that a hunt can catch). A row's `expected` says whether the invariant that
    fired is one that the mutant names.
    """
    known = {mutant.id.lower(): mutant.id for protocol in protocols for mutant in mutants_of(protocol)}
    for id in only:
        if id not in known:
            hint = did_you_mean(id, known)
            raise ConfigError(f"--only {id}: no such mutant; {hint}accepted are {', '.join(known.values())}")
    for protocol in protocols:
        for mutant in mutants_of(protocol):
            is_selected = mutant.id.lower() in only if only else mutant.is_hunted
            if not is_selected:
                continue
            config = HuntConfig(
                protocol, seeds=seeds, seconds=seconds, first=first, mutant=mutant.id, jobs=jobs, dissect=False
            )
            report = hunt(config)
            if report.interrupted:
                raise KeyboardInterrupt  # an interrupted hunt has no valid result
            result = report.to_json()
            yield {
                "protocol": protocol,
                "id": mutant.id,
                "title": mutant.title,
                "source": mutant.source,
                "caught": result["caught"],
                "invariant": result["invariant"],
                "expected": result["invariant"] in mutant.invariants,
                "seed": result["seed"],
                "seeds": result["seeds_tried"],
                "seconds": result["seconds"],
                "replay": result["replay"],
            }
