"""All mutants, by protocol and id."""

from raclette.lab.mutants import ledger, ledger_limits, node_sync
from raclette.lab.mutants.contract import Mutant
from raclette.ledgers.coins.lab import bugs as ledger_coins
from raclette.ledgers.poll.lab import bugs as ledger_poll
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import accepted_are
from raclette.protocols import find_protocol
from raclette.protocols.ballot.lab import bugs as ballot
from raclette.protocols.hotstuff.lab import bugs as hotstuff
from raclette.protocols.hybrid.lab import bugs as hybrid
from raclette.protocols.mysticeti.lab import bugs as mysticeti
from raclette.protocols.nakamoto.lab import bugs as pow
from raclette.protocols.pbft.lab.bugs import durability as pbft_durability
from raclette.protocols.pbft.lab.bugs import ordering as pbft_ordering
from raclette.protocols.pbft.lab.bugs import quorum as pbft_quorum
from raclette.protocols.pbft.lab.bugs import views as pbft_views
from raclette.protocols.senate.lab import bugs as senate
from raclette.protocols.simplex.lab import bugs as simplex

# A new family is one file with its `MUTANTS`, and one entry here.
_FAMILIES = (
    pbft_quorum,
    pbft_ordering,
    pbft_views,
    pbft_durability,
    node_sync,
    pow,
    ledger,
    ledger_coins,
    ledger_limits,
    ledger_poll,
    senate,
    simplex,
    hotstuff,
    mysticeti,
    ballot,
    hybrid,
)
MUTANTS: tuple[Mutant, ...] = tuple(mutant for family in _FAMILIES for mutant in family.MUTANTS)


def mutants_of(protocol: str) -> tuple[Mutant, ...]:
    """All of one protocol, in the order of the catalogue. Raises ConfigError for a protocol that does not exist, or is
    somebody's own: of those no bugs are published."""
    if find_protocol(protocol).own is not None:
        raise ConfigError(f"{protocol} has no known bugs to plant; accepted is a protocol that comes with Raclette")
    return tuple(mutant for mutant in MUTANTS if mutant.protocol == protocol)


def find_mutant(protocol: str, id: str) -> Mutant:
    """The one called `id` (letter case is ignored). Raises ConfigError that lists the accepted ids."""
    for mutant in mutants_of(protocol):
        if mutant.id.lower() == id.lower():
            return mutant
    known = [mutant.id for mutant in mutants_of(protocol)]
    raise ConfigError(f"mutant: {id!r} is unknown for {protocol}; {accepted_are(id, known)}")
