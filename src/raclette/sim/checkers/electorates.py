"""Voter weights and quorum thresholds for final blocks, computed independently of the engine.

They come from genesis, the parent's state or the snail chain. Only a protocol's rule for turning stakes into weights
(bands, points) is reused.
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
from raclette.sim.harness.seats import genesis_seats, quorum_of, weigh


class Count(NamedTuple):
    """Weight of a certificate's signatures in `unit`: `held` of `total`, where finality needs `needed`."""

    held: int
    total: int
    needed: int
    unit: str


class Proved(NamedTuple):
    """A node's final block with its certificate and the authors of its valid signatures."""

    node: Node
    view: NodeView
    header: Header
    certificate: bytes
    signers: tuple[bytes, ...]


# Returns None if the required state has been pruned.
Electorate: TypeAlias = Callable[[Proved], Count | None]


def committee_of(model: type[CommitteeParameters], genesis: Genesis) -> Electorate:
    """Return the electorate of the committee in genesis."""
    seats = genesis_seats(model, genesis)
    total = sum(seats.values())
    needed = quorum_of(total) if model.bears_liars else total // 2 + 1
    unit = "validators" if total == len(seats) else "seats"
    return lambda proved: Count(weigh(seats, proved.signers), total, needed, unit)


def members_of(genesis: Genesis) -> Callable[[NodeView, bytes], tuple[Member, ...] | None]:
    """Return a function that reads the members and their stakes after a block."""
    ledger = ledger_of(genesis)

    def read(view: NodeView, block_hash: bytes) -> tuple[Member, ...] | None:
        state = view.state(block_hash)
        if state is None:
            return None
        return tuple(Member(node, account, ledger.stake(account, state)) for node, account in read_roll(state))

    return read


def electorate_of(genesis: Genesis) -> Electorate | None:
    """Return the electorate of a chain's protocol; None if its blocks are not signed. Raises ConfigError."""
    make: Callable[[Genesis], Electorate] | None = declared(genesis.protocol, "electorate")
    if make is not None:
        return make(genesis)
    model = find_protocol(genesis.protocol).parameters
    return committee_of(model, genesis) if issubclass(model, CommitteeParameters) else None
