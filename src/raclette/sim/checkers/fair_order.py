"""Checker `fair-order`: no proposer profits from ordering other accounts' trades.

No protocol here promises this. The checker runs with `liars.front_run` and measures the attacker's token balance.
"""

from raclette.chain.ledger import BlockContext
from raclette.chain.presets import sample_key
from raclette.ledgers.evm.ledger import GAS_LIMIT_MAX, Evm
from raclette.ledgers.evm.market import HOLDING, TOKENS, total_token_balance
from raclette.primitives.amounts import format_amount
from raclette.sim.checkers.contract import Base, Subject
from raclette.sim.world import World


class FairOrder(Base):
    """Check of the attacker's balance at the end of the run."""

    name = "fair-order"

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject.view_of)
        genesis = subject.genesis
        self._ledger = Evm(genesis.chain_id, parameters=genesis.ledger_parameters)
        # The parameter "market" is the number of traders, of whom the attacker is the last.
        self._attacker = sample_key(genesis.ledger_parameters["market"] - 1).address

    def finish(self, world: World) -> None:
        views = [self.view_of(host) for host in world.hosts if host.honest and host.alive]
        state = views[0].state(views[0].head.hash) if views else None
        if state is None:
            return
        context = BlockContext(number=0, timestamp=0, beneficiary=bytes(20), base_fee=0, gas_limit=GAS_LIMIT_MAX)
        machine = self._ledger.machine(context, state)
        # Each trader starts with `HOLDING` of each token.
        gain = total_token_balance(machine, self._attacker) - len(TOKENS) * HOLDING
        if gain > 0:
            self.report(world, -1, f"a proposer earned {format_amount(gain)} tokens by reordering trades")
