"""Names of the invariants that hunts and explorations check.

`exception`, `timeout` and `worker-died` are failures of a run and not invariants, so they cannot be left out.
"""

from collections.abc import Iterable, Iterator, Sequence

from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import accepted_are
from raclette.protocols import PROTOCOLS
from raclette.protocols.kit.lab.lemmas import lemmas_of
from raclette.sim.checkers.contract import Base, on_nodes

# Checked in worlds of engines, and so in explorations.
OF_ENGINES = (
    *("agreement", "almanac", "bounded-views", "broken-chain", "certificates", "complaints", "cut", "days"),
    *("difficulty", "equivocation", "evidence", "exactly-once", "finality", "finality-kept", "fork-choice"),
    *("freshness", "leaders", "livelock", "liveness", "lots", "memory", "no-false-accusation", "patience"),
    *("proof-of-work", "rounds", "seats", "seed", "stable-seats", "timestamps", "unpunished", "unrecorded-vote"),
    *("validity", "view-base", "view-quorum", "wire"),
)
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
    watched = (name for protocol in PROTOCOLS for name in on_nodes(protocol).watched)
    lemmas = [lemma.name for lemma in lemmas_of(hunted)] if hunted else []
    return sorted({*OF_ENGINES, *_OF_TACTICS, *watched, *lemmas, *_names_below(Base)} - {""})


def _names_below(checker: type[Base]) -> Iterator[str]:
    yield checker.name
    for subclass in checker.__subclasses__():
        yield from _names_below(subclass)


def check_invariants(names: Iterable[str], accepted: Sequence[str], path: str = "--without") -> None:
    """Raise ConfigError for the first name that is not accepted."""
    for name in names:
        if name not in accepted:
            raise ConfigError(f"{path}: unknown invariant {name!r}; {accepted_are(name, accepted)}")
