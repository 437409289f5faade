"""Simulated clients that submit each payment once, and record when it reaches each node's mempool and chain.

`run_schedule` uses these times to judge a fault-free network. It sends the load in *episodes*, batches of payments that
run one after the other. Accounts are numbered, and genesis funds those below `ACCOUNTS`. `coins` is the UTXO ledger.
The *world* is the simulated network, in which each *host* runs one node. Times are virtual nanoseconds.
"""

from collections import Counter
from dataclasses import dataclass, field

from raclette.chain.header import Header
from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transfer
from raclette.lab.hunt.healthy.schedule import ACCOUNTS, Episode, has_outputs
from raclette.ledgers.coins.samples import genesis_coin, sign_split
from raclette.ledgers.coins.script import lock_to
from raclette.ledgers.coins.transaction import Coin, Output
from raclette.node.host import Accepted, NewFinal, NewHead, Notice
from raclette.primitives.units import MICROSECOND
from raclette.sim.host import Host
from raclette.sim.kernel import Kind
from raclette.sim.simulate import Simulation, view_of
from raclette.sim.world import World

# In an episode with `passes_on`, each receiver makes the next payment. This is the first amount. Each receiver passes
# on half of what it got, which leaves it enough for the fee.
_FIRST_PASSED_WEI = 10**19
# On `coins`, a payment is padded with extra outputs. Forty make it so large that nodes announce it to their peers and
# wait for a request, instead of sending it at once.
_OUTPUT_BYTES, _EXTRA_OUTPUTS_MAX = 30, 40
_COINS_GAS_MAX = 10**7


@dataclass
class Payment:
    """An accepted payment, with the virtual times at which each node pooled it and confirmed it."""

    number: int  # position in its episode, from 0
    node: int  # the node at which it was submitted
    size: int  # bytes
    accepted_at: int
    pooled_at: dict[int, int] = field(default_factory=dict)
    confirmed_at: dict[int, int] = field(default_factory=dict)


class Clients:
    """Sender and observer of the payments of one episode at a time.

    A node *confirms* a payment when it finalises the payment's block. Under proof of work (`is_mined`), it is enough
    that the block joins the node's current chain.
    """

    def __init__(self, simulation: Simulation, *, is_mined: bool) -> None:
        self._simulation, self._world, self._is_mined = simulation, simulation.world, is_mined
        self._next_nonces: Counter[int] = Counter()
        # The coin that each account spends next; only a UTXO ledger uses it.
        self._unspent_coins: dict[int, Coin | None] = {}
        self._newest_account = ACCOUNTS
        self._final_heights = [0] * len(self._world.hosts)
        self._episode = Episode()
        self._unsent_count = self._first_height = 0
        # The accepted payments of this episode, by hash.
        self.payments: dict[bytes, Payment] = {}
        # For each new height of this episode, the time at which each node's head first reached it.
        self.reached_at: dict[int, dict[int, int]] = {}
        self._world.observers.append(self)

    def begin(self, episode: Episode) -> None:
        """Clear the previous episode's records, and schedule the payments of this one."""
        self._episode, self.payments = episode, {}
        self._first_height = 1 + max(view_of(host).head.number for host in self._world.hosts)
        self.reached_at = {}
        # With `passes_on`, `_confirm_block` schedules each further payment once the previous one is confirmed.
        for number in range(1 if episode.passes_on else episode.count):
            self._schedule_payment(number, delay=number * episode.interval_us * MICROSECOND)

    @property
    def is_done(self) -> bool:
        """Whether all payments are submitted, and every node has confirmed the accepted ones."""
        nodes = len(self._world.hosts)
        return not self._unsent_count and all(len(payment.confirmed_at) == nodes for payment in self.payments.values())

    def _schedule_payment(self, number: int, delay: int) -> None:
        self._unsent_count += 1
        self._world.plan(
            self._world.kernel.now + 1 + delay, Kind.CLIENT, node=0, content=number, action=self._pay, argument=number
        )

    def _pay(self, number: int) -> None:
        """Sign and submit a payment. A refused one leaves its nonce or coin to the sender's next payment."""
        self._unsent_count -= 1
        episode, sender = self._episode, number % self._episode.senders
        node = episode.nodes[sender % len(episode.nodes)]
        receiver, wei = ACCOUNTS, 1_000  # a small amount for the first unfunded account
        if episode.passes_on:
            sender = self._newest_account if number else sender
            self._newest_account += 1
            receiver, wei = self._newest_account, _FIRST_PASSED_WEI >> number
        size = episode.sizes[number % len(episode.sizes)] if number else episode.first_size
        raw, change = self._sign(sender, receiver, wei, size)
        transaction = self._simulation.decode(raw)
        self.payments[transaction.hash] = Payment(number, node, len(raw), self._world.kernel.now)
        self._world.submit(node, transaction)
        if transaction.hash not in self._world.hosts[node].promised:  # the hashes that the node has accepted
            del self.payments[transaction.hash]
            return
        self._next_nonces[sender] += 1
        self._unspent_coins[sender] = change
        # Output 0 is the receiver's.
        self._unspent_coins[receiver] = Coin(transaction.hash, 0, Output(wei, lock_to(sample_key(receiver).address)))

    def _sign(self, sender: int, receiver: int, wei: int, size: int) -> tuple[bytes, Coin | None]:
        """Return a signed payment with about `size` bytes of padding, and the coin that holds its change, if any."""
        genesis, key, to = self._simulation.genesis, sample_key(sender), sample_key(receiver).address
        chain_id, nonce = genesis.chain_id, self._next_nonces[sender]
        if not has_outputs(genesis.ledger):
            fee = 10 * genesis.base_fee  # full blocks raise the base fee
            return sign_transfer(key, chain_id=chain_id, nonce=nonce, to=to, value=wei, data=bytes(size), fee=fee), None
        coin = self._unspent_coins.get(sender) or genesis_coin(key.address, genesis.alloc)
        outputs = [(to, wei)] + [(to, 1)] * min(size // _OUTPUT_BYTES, _EXTRA_OUTPUTS_MAX)
        return sign_split(key, chain_id, [coin] if coin else [], outputs, _COINS_GAS_MAX * genesis.base_fee)

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        """Record the payments that a node has pooled or confirmed. The world calls this for each notice of a node."""
        if isinstance(notice, Accepted) and (payment := self.payments.get(notice.transaction.hash)):
            payment.pooled_at.setdefault(host.index, world.kernel.now)
        elif isinstance(notice, NewHead) and self._is_mined:
            for header in notice.added:
                if header.number >= self._first_height:
                    self.reached_at.setdefault(header.number, {}).setdefault(host.index, world.kernel.now)
                self._confirm_block(host, header)
        elif isinstance(notice, NewFinal) and not self._is_mined:
            final: Header | None = notice.header
            while final is not None and final.number > self._final_heights[host.index]:
                self._confirm_block(host, final)
                final = view_of(host).header(final.parent_hash)
            self._final_heights[host.index] = notice.header.number

    def _confirm_block(self, host: Host, header: Header) -> None:
        """Record the block's payments as confirmed at this node, and schedule the next payment of a chain of them."""
        block, episode = view_of(host).block(header.hash), self._episode
        for payment in filter(None, map(self.payments.get, block.transaction_hashes if block else ())):
            if host.index not in payment.confirmed_at:
                payment.confirmed_at[host.index] = self._world.kernel.now
                if episode.passes_on and host.index == payment.node and payment.number + 1 < episode.count:
                    self._schedule_payment(payment.number + 1, delay=0)
