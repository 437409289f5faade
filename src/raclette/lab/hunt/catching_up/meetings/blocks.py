"""Prepared blocks of meetings, and as much of a chain and an engine as sync reads.

A *meeting* tests the sync state machine against scripted peers. Each block has its kind in `extra_data`: TRUE for the
honest chain, or one of the side branches and defects that `schedule.py` lists. A *term* is the period of one validator
set. It ends at a *border* block, or where the operator orders a *reset*.
"""

from collections.abc import Callable, Sequence
from functools import cache

from raclette.chain.block import Block
from raclette.chain.header import ZERO_NONCE, Header
from raclette.chain.roots import ordered_root
from raclette.engine.contract import Lookup
from raclette.lab.hunt.catching_up.meetings.schedule import (
    EARLY,
    HEAVY,
    LIGHT,
    MISNUMBERED,
    TERMS,
    TRUE,
    UNSEALED,
    WORK,
    Branch,
)
from raclette.primitives.errors import InvalidCertificate, InvalidHeader, NotYet
from raclette.primitives.units import SECOND
from raclette.protocols.terms.record import BORDER

GENESIS = Block(Header(parent_hash=bytes(32), number=0, timestamp=0, extra_data=TRUE.encode()))
# Heights of the true chain's borders. They matter only under the rule TERMS.
BORDERS = (6, 19)
# Sync fetches a branch that forks more than this many blocks below the head only if it outweighs the node's own.
LIGHT_FORK_MAX = 3
_DIFFICULTY = {TRUE: 2, LIGHT: 1, HEAVY: 4}  # other kinds have 3, and so outweigh true blocks
_FAR_FUTURE_S = 10**9

root_of: Callable[[Sequence[bytes]], bytes] = cache(ordered_root)


@cache
def blocks_of(branch: Branch) -> tuple[Block, ...]:
    """Return the blocks from genesis on. Each has one transaction, except every fifth."""
    number, kind = branch.height, branch.blocks
    if kind != TRUE and number <= branch.fork:
        return blocks_of(Branch(number))  # up to its fork, a side branch is the true chain
    if not number:
        return (GENESIS,)
    below = blocks_of(Branch(number - 1, kind, branch.fork))
    body = (f"{kind} {number} ".encode() * (1 + number % 4),) if number % 5 else ()
    header = Header(
        parent_hash=below[-1].hash,
        number=number - (kind == MISNUMBERED),
        timestamp=_FAR_FUTURE_S if kind == EARLY else 0,
        transactions_root=root_of(body),
        gas_used=60_000 if body else 0,  # so that a first request has eight bodies
        difficulty=_DIFFICULTY.get(kind, 3),
        extra_data=kind.encode(),
        nonce=BORDER if kind == TRUE and number in BORDERS else ZERO_NONCE,
    )
    return (*below, Block(header, body))


def kind_of(header: Header) -> str:
    """Return the kind of a prepared block."""
    return header.extra_data.decode()


def certificate_of(header: Header) -> bytes:
    """Return the only valid certificate of a block."""
    return header.hash[:8]


class StoredBlocks:
    """Stand-in for a chain: a tree of blocks with one canonical `branch`. The blocks `beside` it are only stored."""

    genesis = GENESIS.header

    def __init__(self, branch: Sequence[Block], beside: Sequence[Block] = ()) -> None:
        self.blocks = {block.hash: block for block in (*branch, *beside)}
        self.branch = [block.header for block in branch]
        self.certificates: dict[bytes, bytes] = {}
        self.finalized = self.genesis

    @property
    def head(self) -> Header:
        """The last canonical block."""
        return self.branch[-1]

    def weight(self) -> int:
        """Return the weight of the canonical branch."""
        return sum(header.difficulty for header in self.branch)

    def block(self, block_hash: bytes) -> Block | None:
        """Return a stored block."""
        return self.blocks.get(block_hash)

    def header(self, block_hash: bytes) -> Header | None:
        """Return the header of a stored block."""
        block = self.blocks.get(block_hash)
        return None if block is None else block.header

    def canonical(self, number: int) -> Header | None:
        """Return the canonical header at this height."""
        return self.branch[number] if 0 <= number < len(self.branch) else None

    def certificate(self, block_hash: bytes) -> bytes:
        """Return a block's certificate; empty if it has none."""
        return self.certificates.get(block_hash, b"")

    def path_to(self, header: Header) -> list[Header]:
        """Return the headers from genesis to this one, whose parent is stored."""
        path = [header]
        while (parent := self.blocks.get(path[-1].parent_hash)) is not None:
            path.append(parent.header)
        return path[::-1]


class HeaderRules:
    """Stand-in for an engine's checks. `reset` is the hash of the block at which a reset is ordered, or empty.

    With the `rule` WORK the heaviest branch wins. The other rules need certificates, and TERMS also has borders.
    """

    def __init__(self, rule: str, chain: StoredBlocks, validators: tuple[bytes, ...]) -> None:
        self.needs_certificate = rule != WORK
        self.light_fork_max = LIGHT_FORK_MAX if rule == WORK else None
        self.ends_term = self._ends_term if rule == TERMS else None
        self.reset = b""
        self._chain, self._validators = chain, validators

    def _ends_term(self, header: Header) -> bool:
        return header.nonce == BORDER or header.hash == self.reset

    def is_unfinalised_term_end(self, header: Header) -> bool:
        """Return whether the block ends a term and is not final here."""
        return self.ends_term is not None and header.number > self._chain.finalized.number and self._ends_term(header)

    def check_header(self, header: Header, parent: Header, lookup: Lookup, now: int) -> None:
        """Raise InvalidHeader, or NotYet for an early header or one above the end of the term."""
        if lookup(header.parent_hash) is not parent:
            raise InvalidHeader("unknown-parent")
        if kind_of(header) == UNSEALED:
            raise InvalidHeader("bad-seal")
        if header.timestamp * SECOND > now or self.is_unfinalised_term_end(parent):
            raise NotYet("not-yet")

    def check_certificate(self, header: Header, certificate: bytes) -> tuple[()]:
        """Raise InvalidCertificate for a false certificate. Return the signatures left to verify: always none."""
        if certificate != certificate_of(header):
            raise InvalidCertificate("bad-certificate")
        return ()

    def weight(self, header: Header) -> int:
        """Return the block's weight in fork choice."""
        return header.difficulty

    def validators(self) -> tuple[bytes, ...]:
        """Return the peers that are validators."""
        return self._validators
