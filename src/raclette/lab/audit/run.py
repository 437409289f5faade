"""The simulated network of a balance audit: nodes that pay each other, some of them twice with the same money.

The audit asks whether everyone ends up with the right amount. `AuditRun` remembers every payment that it signs.
Afterwards `compute_books` recomputes each balance from the payments and rewards on the chain, and compares it with the
ledger's. The result is the *books*; a balance is *legal* if it follows from valid payments.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from raclette.chain.presets import SAMPLE_BALANCE, sample_key
from raclette.chain.rewards import other_parts, own_part
from raclette.chain.transaction import GAS_PER_TRANSACTION
from raclette.lab.audit.balances import Books, PaidBlock, compute_books
from raclette.lab.audit.wallets import WALLETS, Funds, Payment, check_ledger
from raclette.ledgers import traits_of
from raclette.node.view import NodeView
from raclette.primitives.errors import ConfigError, Misuse, Refused
from raclette.primitives.randomness import Random
from raclette.primitives.units import ETHER, HOUR, MINUTE, SECOND
from raclette.sim.config import SimConfig, Workload
from raclette.sim.double_spends import count_double_spends
from raclette.sim.host import Host
from raclette.sim.kernel import Kind
from raclette.sim.revenue import beneficiary_of
from raclette.sim.simulate import SimReport, Simulation, view_of

NODES_MAX, BLOCKS_MAX = 100, 10_000
# Interval between payments; nodes pay in turn. It is short, since in slow protocols simulating a second takes more CPU
# time than a payment.
PAYMENT_INTERVAL_NS = 2 * SECOND
# A payment moves 1 to COINS_MAX coins and pays 1 to FEES_MAX times FEE. FEE is 0.021 coins, and is a multiple of
# a transfer's gas so that the gas price is an integer.
COINS_MAX, FEES_MAX = 9, 3
FEE = GAS_PER_TRANSACTION * 10**12
# Separates the audit's random numbers from others with the same seed.
_STREAM = 903


@dataclass(frozen=True)
class Plan:
    """Settings of an audit; `parameters` are the protocol's.

    The last `spenders` of the `nodes` double-spend every payment. Payments continue until the chain has `blocks`
    blocks.
    """

    protocol: str = "ballot"
    ledger: str = "bank"
    nodes: int = 6
    spenders: int = 2
    blocks: int = 101
    seed: int = 1
    network: str = "wan"
    parameters: Mapping[str, Any] = field(default_factory=dict)

    def config(self) -> SimConfig:
        """Return the simulation's config. Node n starts with n + 1 times node 0's balance. Raises ConfigError."""
        if not 3 <= self.nodes <= NODES_MAX:
            raise ConfigError(f"nodes: {self.nodes}; accepted are 3 to {NODES_MAX}")
        if not 0 <= self.spenders <= self.nodes:
            raise ConfigError(f"spenders: {self.spenders}; accepted are 0 to {self.nodes}, the number of nodes")
        if not 1 <= self.blocks <= BLOCKS_MAX:
            raise ConfigError(f"blocks: {self.blocks}; accepted are 1 to {BLOCKS_MAX}")
        check_ledger(self.ledger)
        return SimConfig(
            protocol=self.protocol,
            ledger=self.ledger,
            nodes=self.nodes,
            seed=self.seed,
            network=self.network,
            parameters=self.parameters,
            accounts=self.nodes,
            balances=tuple(SAMPLE_BALANCE * (1 + node) for node in range(self.nodes)),
            workload=Workload(count=0),  # the audit sends its own payments
            duration=SECOND,  # only a minimum: the run goes on until the chain has `blocks`
            blocks=self.blocks,
            limit=HOUR + self.blocks * MINUTE,  # simulated time after which the run stops waiting for them
        )


@dataclass(frozen=True)
class Audited:
    """Result of an audit: the books of the final chain and the simulation's report."""

    plan: Plan
    books: Books
    report: SimReport

    @property
    def legal(self) -> bool:
        """Whether all balances are legal and no checker reported a violation."""
        return self.books.legal and self.report.agreed

    def to_json(self) -> dict[str, Any]:
        """Return the result as JSON."""
        books, report = self.books, self.report
        return {
            "protocol": report.protocol,
            "ledger": report.ledger,
            "seed": report.seed,
            "network": report.network,
            "blocks": report.height,
            "head": report.head,
            "legal": self.legal,
            "nodes": [row.to_json() for row in books.rows],
            "total": books.total(),
            "double_spends": report.double_spends,
            "unsigned": list(books.strange),  # the blocks with transactions that no wallet signed
            "violations": report.violations,
        }


class AuditRun(Simulation):
    """A simulation whose clients are the nodes' owners. `signed` holds all their payments by raw bytes.

    From `Simulation` come `world` (the event queue, and a host for each node), `genesis`, `_ledger`, `_signers` (the
    nodes' keys), `archive` (the run's blocks) and `decode`. `view_of(host)` gives read access to a node's chain.
    """

    def __init__(self, plan: Plan) -> None:
        """Set up the simulation. Raises ConfigError."""
        self.plan = plan
        self.signed: dict[bytes, Payment] = {}
        # Raw payments by (payer, nonce or output that they spend): one, or two for a double spend.
        self._raws_by_spend: dict[tuple[int, Any], list[bytes]] = {}
        super().__init__(plan.config())
        wallet_type = WALLETS[traits_of(plan.ledger).model]  # the model is "accounts" or "outputs" (UTXO)
        self._wallets = [wallet_type(self._ledger, self.genesis.chain_id, n) for n in range(plan.nodes)]
        # Node numbers by the account that receives the node's block rewards. `books` relies on their ascending order.
        self._miners = {beneficiary_of(signer.public_key): node for node, signer in enumerate(self._signers)}
        self._random = Random(plan.seed, _STREAM)
        # `world.plan`, unrelated to `Plan`, schedules the call `action(argument)`: here the first payment.
        self.world.plan(PAYMENT_INTERVAL_NS, Kind.CLIENT, node=0, content=0, action=self._pay, argument=0)

    def _sent(self, raw: bytes) -> bool:
        """Tell the checkers whether a client signed this transaction, so that the wallets' do not look forged."""
        return raw in self.signed or super()._sent(raw)

    def _double_spends(self, honest: Sequence[Host]) -> dict[str, int]:
        """Count the wallets' double spends by their outcome on these hosts, for the report that `finish` makes."""
        return count_double_spends(map(self.decode, self.signed), self.archive, honest)

    def audit(self, progress: Callable[[int], None] = lambda height: None) -> Audited:
        """Run the simulation and compute the final books; `progress` is called with the height reached."""
        for _ in self.steps():
            progress(self._lowest().head.number)
        report = self.finish()
        return Audited(self.plan, self.books(), report)

    # Payments

    def _pay(self, turn: int) -> None:
        """Let the next node pay, or resubmit its payment that is not in a block yet."""
        if not self._too_low():  # inherited; empty once the lowest head has reached `plan.blocks`
            return
        # Schedule the next turn. `content` represents the event in the run's digest.
        next_time = self.world.kernel.now + PAYMENT_INTERVAL_NS
        self.world.plan(next_time, Kind.CLIENT, node=0, content=turn + 1, action=self._pay, argument=turn + 1)
        node = turn % self.plan.nodes
        view = view_of(self.world.hosts[node])
        state = view.state(view.head.hash)
        signed_spends = {spends for payer, spends in self._raws_by_spend if payer == node}
        funds = self._wallets[node].funds(state, signed_spends) if state is not None else None
        if funds is None:  # nothing to spend in this turn
            return
        # `funds.spends` is the next nonce or output; the wallet prefers one of `signed_spends` that is still unspent.
        # Its payment is then sent again. Otherwise sign a new one, or skip the turn if the funds are too low.
        if (node, funds.spends) not in self._raws_by_spend and not self._sign(node, funds):
            return
        # The first payment goes to the payer's node, and a conflicting one to the node half-way round the list.
        for index, raw in enumerate(self._raws_by_spend[node, funds.spends]):
            self._submit((node + index * (self.plan.nodes // 2)) % self.plan.nodes, raw)

    def _sign(self, node: int, funds: Funds) -> bool:
        """Sign a payment, or two conflicting ones for a double spender. Return False if funds are too low."""
        random = self._random
        amount, fee = ETHER * random.between(1, COINS_MAX), FEE * random.between(1, FEES_MAX)
        if amount + fee > funds.amount:
            return False
        is_double_spender = node >= self.plan.nodes - self.plan.spenders
        others = [other for other in range(self.plan.nodes) if other != node]
        raws = self._raws_by_spend[node, funds.spends] = []
        for to in random.sample(others, 2 if is_double_spender else 1):
            raw = self._wallets[node].sign(funds, to, amount, fee)
            self.signed[raw] = Payment(node, to, amount, fee, funds.spends)
            raws.append(raw)
        return True

    def _submit(self, node: int, raw: bytes) -> None:
        with suppress(Refused):  # expected for a repeated or conflicting payment
            self.world.submit(node, self.decode(raw))

    # The chain

    def _lowest(self) -> NodeView:
        """Return the view of the node with the lowest head."""
        return min(map(view_of, self.world.hosts), key=lambda view: view.head.number)

    def books(self) -> Books:
        """Compute the books from the chain of the node with the lowest head."""
        view = self._lowest()
        state = view.state(view.head.hash)
        if state is None:
            raise Misuse(f"the state of block {view.head.number} is missing on the audited node")
        # A node owns two accounts: that of its wallet, and that of its block rewards.
        final_balances = [
            sum(self._ledger.query("balance", [account], state) for account in (sample_key(node).address, miner))
            for miner, node in self._miners.items()
        ]
        return compute_books(self.config.balances, self._blocks(view), self.signed, final_balances)

    def _blocks(self, view: NodeView) -> Iterator[PaidBlock]:
        for number in range(1, view.head.number + 1):
            header = view.canonical(number)
            block = view.block(header.hash) if header is not None else None
            if header is None or block is None:
                raise Misuse(f"block {number} is missing on the audited node")
            reward = view.reward(header)
            # A reward may have parts for other miners than the block's own.
            to_others = [(self._miners[account], amount) for account, amount in other_parts(reward)]
            yield PaidBlock(number, self._miners[header.beneficiary], own_part(reward), block.transactions, to_others)
