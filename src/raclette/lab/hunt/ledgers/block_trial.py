"""The trial `blocks`: a chain accepts a proposer's block if and only if it is true and within the limits."""

from collections.abc import Iterator
from dataclasses import replace

from raclette.chain.block import Block
from raclette.chain.chain import Chain
from raclette.chain.limits import ChainLimits
from raclette.exams.ledger.equivalence import Plan
from raclette.lab.hunt.ledger_seeds import ledgers_for
from raclette.lab.hunt.ledgers.run_pool_schedule import Claim
from raclette.lab.hunt.reorganisations.world import builder_of, fixture_of
from raclette.ledgers import BUILT_IN
from raclette.primitives.errors import InvalidBlock
from raclette.primitives.randomness import Random

# The header's fields that follow from parent and transactions, so that the proposer has no choice.
_NUMBERS = ("number", "gas_limit", "gas_used", "base_fee")
_DIGESTS = ("state_root", "transactions_root", "receipts_root", "logs_bloom", "uncles_hash")
_OFFERED_MIN, _OFFERED_MAX = 3, 6


class BlockTrial:
    """Blocks on the genesis of a random ledger."""

    def __init__(self, random: Random, claim: Claim) -> None:
        self._random, self._claim = random, claim
        self._fixture = fixture_of(random.choice(ledgers_for(0, BUILT_IN)), False, True)
        # Without a reward, an empty block may leave the state unchanged.
        self._pays = random.chance(1, 3)

    def step(self) -> None:
        """Build a block; offer its forgeries and then itself at its exact limits, and itself at lower ones.

        An empty block is forged too, since a chain may take a shortcut for it.
        """
        first, offered = self._fixture.first, self._fixture.clients[: self._random.between(_OFFERED_MIN, _OFFERED_MAX)]
        builder = builder_of(self._fixture, ChainLimits(), pays=self._pays)
        plan = Plan(first.header.timestamp + 1, b"")
        block, empty = builder.build(first, plan, offered), builder.build(first, plan, ())
        count, size = len(block.transactions), sum(map(len, block.transactions))
        chain = self._chain(count, size)
        for what, forged in (*_forgeries(block), *_forgeries(empty)):
            self._claim(not _accepts(chain, forged), "validity", f"a block with {what} is accepted")
        self._claim(_accepts(chain, block), "validity", "a true block at the limits is refused after its forgeries")
        for unit, lower in (("transaction", self._chain(count - 1, size)), ("byte", self._chain(count, size - 1))):
            self._claim(not _accepts(lower, block), "block-limits", f"a block with one {unit} too many is accepted")

    def _chain(self, transactions_max: int, bytes_max: int) -> Chain:
        return builder_of(self._fixture, ChainLimits(transactions_max, bytes_max), pays=self._pays).chain


def _forgeries(block: Block) -> Iterator[tuple[str, Block]]:
    """Yield copies that are false in one way each, with a description."""
    header, body = block.header, block.transactions
    for name in (*_NUMBERS, *_DIGESTS):
        true = getattr(header, name)
        false = true + 1 if name in _NUMBERS else true[:-1] + bytes([true[-1] ^ 1])
        yield f"a false {name}", Block(replace(header, **{name: false}), body)
    if body:
        yield "a missing transaction", Block(header, body[:-1])
    if len(body) > 1:
        yield "a repeated transaction", Block(header, (*body[:-1], body[0]))
        yield "reordered transactions", Block(header, body[::-1])


def _accepts(chain: Chain, block: Block) -> bool:
    try:
        chain.check(block)
    except InvalidBlock:
        return False
    return True
