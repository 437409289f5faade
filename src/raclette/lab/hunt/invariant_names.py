"""Names of the invariants that hunts and explorations check.

`exception`, `timeout` and `worker-died` are failures of a run and not invariants, so they cannot be left out.

The names serve to validate the option `--without`. A *hunt* runs random schedules of faults, and an *exploration*
enumerates them. docs/reference/hunt-tactics.md describes the invariants.
"""

from collections.abc import Iterable, Iterator, Sequence

from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import accepted_are
from raclette.protocols import PROTOCOLS
from raclette.protocols.kit.lab.lemmas import lemmas_of
from raclette.sim.checkers.contract import Base, on_nodes

# Invariants that are checked when consensus engines run without their nodes, as they also do in explorations.
OF_ENGINES = (
    *("agreement", "almanac", "bounded-views", "broken-chain", "certificates", "complaints", "cut", "days"),
    *("difficulty", "equivocation", "evidence", "exactly-once", "finality", "finality-kept", "fork-choice"),
    *("freshness", "leaders", "livelock", "liveness", "lots", "memory", "no-false-accusation", "patience"),
    *("proof-of-work", "rounds", "seats", "seed", "stable-seats", "timestamps", "unpunished", "unrecorded-vote"),
    *("validity", "view-base", "view-quorum", "wire"),
)
# Invariants that single tactics (the hunt's kinds of run) check themselves.
_OF_TACTICS = (
    *("accountability", "bans", "calm", "efficiency", "pace", "rules", "gossip", "work-of-event", "work-of-return"),
    *("sync-answers", "sync-back-off", "sync-serving", "sync-state"),
    *("approvals", "borders-of-terms"),
    *("catching-up", "false-certificate", "honest-blamed", "horizon", "left-behind", "left-over", "liar-unblamed"),
    *(f"ledger-{part}" for part in ("admission", "execution", "form", "genesis", "input", "pool", "state", "terms")),
    *(f"undo-{part}" for part in ("blocks", "check", "index", "pool", "records", "state")),
)


def invariant_names(hunted: str = "") -> list[str]:
    """Return the names of all invariants of the hunt, with the lemmas of the protocol `hunted`, sorted."""
    for protocol in PROTOCOLS.values():
        protocol.lab("backbone")  # defines subclasses of Base
    # The engines' invariants that are also checked on whole nodes.
    watched = (name for protocol in PROTOCOLS for name in on_nodes(protocol).watched)
    lemmas = [lemma.name for lemma in lemmas_of(hunted)] if hunted else []
    return sorted({*OF_ENGINES, *_OF_TACTICS, *watched, *lemmas, *_names_below(Base)} - {""})


def _names_below(checker: type[Base]) -> Iterator[str]:
    """Yield the names of a checker class and of all its subclasses that have been imported."""
    yield checker.name
    for subclass in checker.__subclasses__():
        yield from _names_below(subclass)


def check_invariants(names: Iterable[str], accepted: Sequence[str], path: str = "--without") -> None:
    """Raise ConfigError for the first name that is not accepted."""
    for name in names:
        if name not in accepted:
            raise ConfigError(f"{path}: unknown invariant {name!r}; {accepted_are(name, accepted)}")
