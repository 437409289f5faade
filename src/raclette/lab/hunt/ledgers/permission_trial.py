"""The trial `permissions`: a comparison of each ledger's access control with a model, on the state of block 0.

A genesis can restrict who may send, deploy contracts or connect. The comparisons (`Trials`) are those of the
simulator's checker `permissions`; each yields a text for every mismatch. `trials.py` calls `step` repeatedly, and
`require(condition, checker name, failure message)` asserts.
"""

from dataclasses import replace
from itertools import chain, cycle

from raclette.chain.dict_state import DictState
from raclette.chain.header import Header
from raclette.chain.next_block_fees import next_context
from raclette.lab.hunt.ledgers.run_pool_schedule import Require
from raclette.ledgers import BUILT_IN, ledger_of, traits_of
from raclette.ledgers.permissions import CONNECT, DEPLOY, SEND
from raclette.ledgers.traits import CONTRACTS
from raclette.primitives.randomness import Random
from raclette.primitives.signing import NODE_ID_BYTES
from raclette.sim.checkers.permission_model import PermissionModel
from raclette.sim.checkers.permission_trials import Trials, wrong_lists
from raclette.sim.config import SimConfig, make_genesis
from raclette.sim.usage.attempts import sign_attempt
from raclette.sim.usage.plan import CONTRACT_KINDS, MEMBERS, Attempt, Usage

# (ledger, whether its genesis turns on optional contracts). Ledgers of unspent outputs have no senders to restrict.
_CHAINS = (
    *((name, False) for name in BUILT_IN if traits_of(name).model != "outputs"),
    *((name, True) for name in BUILT_IN if traits_of(name).optional_contracts),
)
# Blocks of random attempts that each step executes.
_BLOCKS = 2


class PermissionTrial:
    """A new genesis with random restrictions in each step."""

    def __init__(self, random: Random, require: Require) -> None:
        self._random, self._require = random, require
        self._chains = cycle(_CHAINS)

    def step(self) -> None:
        """Check the next ledger's stored permissions, queries, mempool admission and execution of blocks."""
        random, (name, adds_contracts) = self._random, next(self._chains)
        permissions = [SEND, *([DEPLOY] if adds_contracts or traits_of(name).contracts else []), CONNECT]
        restricted = tuple(permission for permission in permissions if random.chance(3, 4)) or (SEND,)
        usage = Usage(restricted=restricted, by_alloc=random.chance(1, 2))
        genesis = make_genesis(SimConfig(ledger=name, nodes=1, accounts=2, usage=usage), [bytes(NODE_ID_BYTES)])
        if adds_contracts:
            genesis = replace(genesis, ledger_parameters={**genesis.ledger_parameters, CONTRACTS: True})
        # `holders` says who has each permission at genesis, according to the model.
        ledger, holders = ledger_of(genesis), PermissionModel(genesis).first
        state = DictState(ledger.genesis(genesis.alloc))
        header = Header(bytes(32), 0, genesis.timestamp, gas_limit=genesis.gas_limit, base_fee=genesis.base_fee)
        comparisons = Trials(genesis, ledger, state, next_context(ledger, header), holders)
        kinds = CONTRACT_KINDS if DEPLOY in restricted else ()
        # If deploying is restricted, each test account tries each kind of contract transaction.
        attempts = (Attempt(at=0, node=0, member=member, action=kind) for member in range(MEMBERS) for kind in kinds)
        creations = [ledger.decode(sign_attempt(attempt, genesis, 0)) for attempt in attempts]
        blocks = (comparisons.block(random, restricted) for _ in range(_BLOCKS))
        mismatch = next(
            chain(wrong_lists(state, holders), comparisons.queries(), comparisons.admission(creations), *blocks), ""
        )
        self._require(not mismatch, "permissions", f"{name}: {mismatch}")
