"""The trial `blocks`: a chain accepts a proposer's block if and only if it is valid and within the limits.

A *trial* is a seeded random test of one component; `trials.py` calls its `step`. It asserts through `require(condition,
checker name, failure message)`.
"""

from collections.abc import Iterator
from dataclasses import replace

from raclette.chain.block import Block
from raclette.chain.chain import Chain
from raclette.chain.limits import ChainLimits
from raclette.exams.ledger.equivalence import Plan
from raclette.lab.hunt.ledger_seeds import ledgers_for
from raclette.lab.hunt.ledgers.run_pool_schedule import Require
from raclette.lab.hunt.reorganisations.world import builder_of, fixture_of
from raclette.ledgers import BUILT_IN
from raclette.primitives.errors import InvalidBlock
from raclette.primitives.randomness import Random

# The header's fields that follow from parent and transactions, so that the proposer has no choice.
_NUMBER_FIELDS = ("number", "gas_limit", "gas_used", "base_fee")
_DIGEST_FIELDS = ("state_root", "transactions_root", "receipts_root", "logs_bloom", "uncles_hash")
# Range of the number of client transactions that the block builder is offered.
_OFFERED_MIN, _OFFERED_MAX = 3, 6


class BlockTrial:
    """Blocks on the genesis of a random ledger."""

    def __init__(self, random: Random, require: Require) -> None:
        self._random, self._require = random, require
        # A fixture is a ledger's genesis with client transactions. Seed 0 selects the ledgers of ordinary test runs.
        narrow_gas_limit, moving_base_fee = False, True
        self._fixture = fixture_of(random.choice(ledgers_for(0, BUILT_IN)), narrow_gas_limit, moving_base_fee)
        # Without a reward, an empty block may leave the state unchanged.
        self._pays_reward = random.chance(1, 3)

    def step(self) -> None:
        """Build a block, and check that a chain with exactly fitting limits refuses its forgeries but accepts it.

        Chains whose limit is one transaction or byte lower must refuse it. An empty block is forged too, since a chain
        may take a shortcut for it.
        """
        genesis_block = self._fixture.first
        offered = self._fixture.clients[: self._random.between(_OFFERED_MIN, _OFFERED_MAX)]
        builder = builder_of(self._fixture, ChainLimits(), pays=self._pays_reward)
        plan = Plan(genesis_block.header.timestamp + 1, extra_data=b"")  # the header fields that a proposer chooses
        block, empty = builder.build(genesis_block, plan, offered), builder.build(genesis_block, plan, ())
        count, size = len(block.transactions), sum(map(len, block.transactions))
        chain = self._chain_with_limits(count, size)
        for flaw, forged in (*_forgeries(block), *_forgeries(empty)):
            self._require(not _accepts(chain, forged), "validity", f"a block with {flaw} is accepted")
        self._require(_accepts(chain, block), "validity", "a true block at the limits is refused after its forgeries")
        for unit, stricter_chain in (
            ("transaction", self._chain_with_limits(count - 1, size)),
            ("byte", self._chain_with_limits(count, size - 1)),
        ):
            self._require(
                not _accepts(stricter_chain, block), "block-limits", f"a block with one {unit} too many is accepted"
            )

    def _chain_with_limits(self, transactions_max: int, bytes_max: int) -> Chain:
        return builder_of(self._fixture, ChainLimits(transactions_max, bytes_max), pays=self._pays_reward).chain


def _forgeries(block: Block) -> Iterator[tuple[str, Block]]:
    """Yield copies that are false in one way each, with a description."""
    header, body = block.header, block.transactions
    for name in (*_NUMBER_FIELDS, *_DIGEST_FIELDS):
        correct = getattr(header, name)
        forged = correct + 1 if name in _NUMBER_FIELDS else correct[:-1] + bytes([correct[-1] ^ 1])
        yield f"a false {name}", Block(replace(header, **{name: forged}), body)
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
