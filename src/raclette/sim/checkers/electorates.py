"""Who has to sign for a final block of each protocol, and what each signature weighs.

Counted here, from genesis, from the state below the block or from the snail chain, so that an engine that counts
wrongly cannot vouch for itself: quorums and thresholds are this file's own. Where weights follow from stakes by a rule
(bands, points), the rule's own function is asked.
"""

from collections.abc import Callable
from typing import NamedTuple, TypeAlias

from raclette.chain.genesis import Genesis
from raclette.chain.header import Header
from raclette.chain.validator_registry import Member, read_roll
from raclette.ledgers import ledger_of
from raclette.node.node import Node
from raclette.node.view import NodeView
from raclette.protocols import find_protocol
from raclette.protocols.committee import CommitteeParameters
from raclette.sim.checkers.contract import declared
from raclette.sim.checkers.seats import genesis_seats, quorum_of, weigh


class Count(NamedTuple):
    """A certificate's signatures: they weigh `held` of `total`, and at least `needed` makes final. `unit` says of
    what."""

    held: int
    total: int
    needed: int
    unit: str


class Proved(NamedTuple):
    """What a node holds final, and whose signatures in its certificate hold."""

    node: Node
    view: NodeView
    header: Header
    certificate: bytes
    signers: tuple[bytes, ...]


# None where nobody can tell any more, the state being gone.
Electorate: TypeAlias = Callable[[Proved], Count | None]


def committee_of(model: type[CommitteeParameters], genesis: Genesis) -> Electorate:
    """Seats that stand in genesis, one each as a rule, of which a quorum signs."""
    seats = genesis_seats(model, genesis)
    total = sum(seats.values())
    needed = quorum_of(total) if model.bears_liars else total // 2 + 1
    unit = "validators" if total == len(seats) else "seats"
    return lambda proved: Count(weigh(seats, proved.signers), total, needed, unit)


def members_of(genesis: Genesis) -> Callable[[NodeView, bytes], tuple[Member, ...] | None]:
    """Reads the roll with its accounts' stakes after a block."""
    ledger = ledger_of(genesis)

    def read(view: NodeView, block_hash: bytes) -> tuple[Member, ...] | None:
        state = view.state(block_hash)
        if state is None:
            return None
        return tuple(Member(node, account, ledger.stake(account, state)) for node, account in read_roll(state))

    return read


def electorate_of(genesis: Genesis) -> Electorate | None:
    """Of a chain's protocol; None where nobody signs for blocks. Raises ConfigError."""
    make: Callable[[Genesis], Electorate] | None = declared(genesis.protocol, "electorate")
    if make is not None:
        return make(genesis)
    model = find_protocol(genesis.protocol).parameters
    return committee_of(model, genesis) if issubclass(model, CommitteeParameters) else None
