"""Execution of seeds in worker processes.

If a worker dies (killed, out of memory, crashed in native code), its seed is reported as failed and is not retried.

`hunter` calls this module. `mutant` names a bug to plant ("": none), `tactics` restricts the kinds of run (empty: all),
and `without` names invariants to omit. *Lemmas* are the run-time checks of a protocol's safety proof.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial

from raclette.lab.hunt.branches import branches_of
from raclette.lab.hunt.outcome import DIED, Breach, Outcome
from raclette.lab.hunt.tactics import tactic_of
from raclette.lab.hunt.trial import TRIAL_SECONDS_MAX, run_seed
from raclette.lab.workers import Died, Workers
from raclette.protocols.kit.lab.lemmas import recording_lemmas
from raclette.sim.measured_code import measured_code

# Seeds handed to a worker at a time. The pipe costs a tenth of a millisecond, and a seed tens of milliseconds.
BATCH = 4
# Wall-clock timeout of a silent worker: ten times a run's CPU limit, to allow for a busy machine.
SILENCE_SECONDS_MAX = 10 * TRIAL_SECONDS_MAX


def run_one(
    protocol: str, mutant: str, seed: int, *, tactics: Sequence[str] = (), without: Sequence[str] = ()
) -> Outcome:
    """Run a seed and record the branches and lemmas that it reaches."""
    branches = branches_of(protocol)
    with branches.watched(), recording_lemmas() as lemmas_run:
        outcome = run_seed(protocol, seed, mutant, tactics=tactics, without=without)
    return replace(outcome, reached=outcome.reached | branches.passed | lemmas_run)


def run_seeds(
    protocol: str,
    mutant: str,
    seeds: Iterator[int],
    jobs: int,
    *,
    tactics: Sequence[str] = (),
    without: Sequence[str] = (),
) -> Iterator[Outcome]:
    """Yield outcomes as they finish, consuming `seeds` lazily, in `jobs` processes (1: this process)."""
    run = partial(run_one, protocol, mutant, tactics=tactics, without=without)
    if measured_code([protocol]).processes(jobs) == 1:
        yield from map(run, seeds)
        return
    with Workers(run, jobs, ahead=BATCH, silence=SILENCE_SECONDS_MAX) as workers:
        for seed, result in workers.run(seeds):
            if isinstance(result, Died):
                result = Outcome(seed, tactic_of(protocol, seed, tactics, without).name, (Breach(DIED, str(result)),))
            yield result


__all__ = ["run_one", "run_seeds"]
