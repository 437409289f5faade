"""The simulated network of a balance audit: nodes that pay each other, some of them twice with the same money."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from raclette.chain.presets import SAMPLE_BALANCE, sample_key
from raclette.chain.transaction import GAS_PER_TRANSACTION
from raclette.lab.audit.books import Books, PaidBlock, compute_books
from raclette.lab.audit.wallets import WALLETS, Funds, Payment, check_ledger
from raclette.ledgers import traits_of
from raclette.node.view import NodeView
from raclette.primitives.errors import ConfigError, Misuse, Refused
from raclette.primitives.randomness import Random
from raclette.primitives.units import ETHER, HOUR, MINUTE, SECOND
from raclette.sim.config import SimConfig, Workload
from raclette.sim.kernel import Kind
from raclette.sim.simulate import SimReport, Simulation, beneficiary_of, view_of

NODES_MAX, BLOCKS_MAX = 100, 10_000
# One node after the other pays, this long after the one before. In slow protocols a second costs more than a payment.
PAY_EVERY = 2 * SECOND
# Most coins of a payment, and most steps of its fee: 0.021 coins, a whole price for each unit of gas.
COINS_MAX, FEES_MAX = 9, 3
FEE = GAS_PER_TRANSACTION * 10**12
_STREAM = 903


@dataclass(frozen=True)
class Plan:
    """What is audited: the last `spenders` of the `nodes` sign two payments with the same money each time. Payments go
    on until the chain has so many `blocks`. `parameters` are the protocol's."""

    protocol: str = "ballot"
    ledger: str = "bank"
    nodes: int = 6
    spenders: int = 2
    blocks: int = 101
    seed: int = 1
    network: str = "wan"
    parameters: Mapping[str, Any] = field(default_factory=dict)

    def config(self) -> SimConfig:
        """The simulation. Node n begins with n + 1 times as much as node 0. Raises ConfigError."""
        if not 3 <= self.nodes <= NODES_MAX:
            raise ConfigError(f"nodes: {self.nodes}; accepted are 3 to {NODES_MAX}")
        if not 0 <= self.spenders <= self.nodes:
            raise ConfigError(f"spenders: {self.spenders}; accepted are 0 to {self.nodes}, as many as there are nodes")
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
            workload=Workload(count=0),
            duration=SECOND,
            blocks=self.blocks,
            limit=HOUR + self.blocks * MINUTE,
        )


@dataclass(frozen=True)
class Audited:
    """The books of the chain on which the nodes agree, and what the checkers of the simulation found."""

    plan: Plan
    books: Books
    report: SimReport

    @property
    def legal(self) -> bool:
        """Every balance is, and no checker objected."""
        return self.books.legal and self.report.agreed

    def to_json(self) -> dict[str, Any]:
        """JSON-able."""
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
            "unsigned": list(books.strange),
            "violations": report.violations,
        }


class AuditRun(Simulation):
    """A simulation whose clients are its nodes' owners. `signed` has all their payments by raw bytes."""

    def __init__(self, plan: Plan) -> None:
        """Raises ConfigError."""
        self.plan = plan
        self.signed: dict[bytes, Payment] = {}
        self._orders: dict[tuple[int, Any], list[bytes]] = {}
        super().__init__(plan.config())
        wallet = WALLETS[traits_of(plan.ledger).model]
        self._wallets = [wallet(self._ledger, self.genesis.chain_id, n) for n in range(plan.nodes)]
        self._miners = {beneficiary_of(signer.public_key): node for node, signer in enumerate(self._signers)}
        self._random = Random(plan.seed, _STREAM)
        self.world.plan(PAY_EVERY, Kind.CLIENT, 0, 0, self._pay, 0)

    def _sent(self, raw: bytes) -> bool:
        return raw in self.signed or super()._sent(raw)

    def audit(self, progress: Callable[[int], None] = lambda height: None) -> Audited:
        """Run it, and compute the books of the final chain; `progress` hears the height reached."""
        for _ in self.steps():
            progress(self._lowest().head.number)
        report = self.finish()
        return Audited(self.plan, self.books(), report)

    # Payments

    def _pay(self, turn: int) -> None:
        """The next node pays, or sends once more what is not in a block yet."""
        if not self._too_low():
            return
        self.world.plan(self.world.kernel.now + PAY_EVERY, Kind.CLIENT, 0, turn + 1, self._pay, turn + 1)
        node = turn % self.plan.nodes
        view = view_of(self.world.hosts[node])
        state = view.state(view.head.hash)
        pending = {spends for payer, spends in self._orders if payer == node}
        funds = self._wallets[node].funds(state, pending) if state is not None else None
        if funds is None:
            return
        if (node, funds.spends) not in self._orders and not self._sign(node, funds):
            return
        for place, raw in enumerate(self._orders[node, funds.spends]):
            self._submit((node + place * (self.plan.nodes // 2)) % self.plan.nodes, raw)

    def _sign(self, node: int, funds: Funds) -> bool:
        """A payment, or two with the same money. False if there is too little of it."""
        random = self._random
        amount, fee = ETHER * random.between(1, COINS_MAX), FEE * random.between(1, FEES_MAX)
        if amount + fee > funds.amount:
            return False
        cheats = node >= self.plan.nodes - self.plan.spenders
        others = [other for other in range(self.plan.nodes) if other != node]
        raws = self._orders[node, funds.spends] = []
        for to in random.sample(others, 2 if cheats else 1):
            raw = self._wallets[node].sign(funds, to, amount, fee)
            self.signed[raw] = Payment(node, to, amount, fee, funds.spends)
            raws.append(raw)
        return True

    def _submit(self, node: int, raw: bytes) -> None:
        with suppress(Refused):
            self.world.submit(node, self.decode(raw))

    # The chain

    def _lowest(self) -> NodeView:
        """Of the node with the lowest head."""
        return min(map(view_of, self.world.hosts), key=lambda view: view.head.number)

    def books(self) -> Books:
        """Of the chain of the node with the lowest head."""
        view = self._lowest()
        state = view.state(view.head.hash)
        if state is None:
            raise Misuse(f"the state of block {view.head.number} is not there")
        final = [
            sum(self._ledger.query("balance", [account], state) for account in (sample_key(node).address, miner))
            for miner, node in self._miners.items()
        ]
        return compute_books(self.config.balances, self._blocks(view), self.signed, final)

    def _blocks(self, view: NodeView) -> Iterator[PaidBlock]:
        reward = self._any_honest().engine.reward
        for number in range(1, view.head.number + 1):
            header = view.canonical(number)
            block = view.block(header.hash) if header is not None else None
            if header is None or block is None:
                raise Misuse(f"block {number} is not there")
            yield PaidBlock(number, self._miners[header.beneficiary], reward(number), block.transactions)
