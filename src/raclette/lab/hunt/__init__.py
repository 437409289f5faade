"""Randomised fault-injection testing: run seeded schedules until an invariant fails, then shrink the schedule.

This is the *hunt* of `raclette hunt`. A protocol and a seed determine a run on any machine. `hunter.py` has the main
loop, and `pool.py` spreads the seeds over processes. Each seed goes through these steps:

1. `tactics.py` assigns it a *tactic*, by the table in `shares.py`. A tactic is one way to generate and run tests, such
   as whole nodes in the simulator (`nodes/`) or consensus engines alone, message by message (`engines/`).
2. The tactic *draws* a *schedule* from the seed: plain data that fixes the run's nodes, parameters, load and faults.
   `tactic.py` has both interfaces; the subpackages, `bursts.py` and `long_chain.py` implement them.
3. `trial.py` lets the tactic *play* (run) the schedule under a CPU limit, while *checkers* watch the invariants. The
   `Outcome` (`outcome.py`) lists each violation as a *breach*, and counts events, which `coverage.py` sums up.
4. `hunter.py` makes a *finding* of a seed with a breach. For up to three checkers, it draws the schedule of the first
   finding again, and `shrink.py` removes and simplifies its parts for as long as the same checker fires.
5. `finding.py` writes the shrunk schedule as a *replay* file (JSON, by `codec.py`), with a transcript and a diagram.
   `--replay FILE` reads that file, validates it (`checking.py`) and enters at step 3.

Further terms of all tactics:

- A *world* is a simulated network with its nodes and virtual clock. A *place* is the index of a node in it.
- A *liar* is a Byzantine node, and a *lie* is a named way to forge a message.
- An *adapter* (`sim.harness.adapter`) describes one protocol to the hunt: its messages, lies, invariants and timing.
- A *mutant* is a deliberately planted bug, which tests whether the hunt finds it.
- A *stream* is one of a seed's independent random sequences, `Random(seed, stream)`. Adding or reordering draws within
  a stream changes the runs of recorded seeds.
- A check is *excused* if a run skips or relaxes it.

docs/extend/find-bugs.md is the guide, and docs/reference/hunt-tactics.md lists all tactics and invariants.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from raclette.lab.hunt.finding import Replay, keep_finding, read_replay, write_finding
    from raclette.lab.hunt.hunter import Finding, HuntConfig, HuntReport, hunt, replay_command
    from raclette.lab.hunt.outcome import Breach, Outcome
    from raclette.lab.hunt.tactics import TACTICS, tactic_of
    from raclette.lab.hunt.trial import run_schedule, run_seed

__all__ = [
    "TACTICS",
    "Breach",
    "Finding",
    "HuntConfig",
    "HuntReport",
    "Outcome",
    "Replay",
    "hunt",
    "keep_finding",
    "read_replay",
    "replay_command",
    "run_schedule",
    "run_seed",
    "tactic_of",
    "write_finding",
]


def __getattr__(name: str) -> Any:
    """Load a public name on first use (PEP 562), so that importing an adapter does not load every tactic."""
    if name not in __all__:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    modules = (
        import_module(f"{__name__}.{submodule}") for submodule in ("outcome", "tactics", "trial", "finding", "hunter")
    )
    return next(getattr(module, name) for module in modules if hasattr(module, name))
