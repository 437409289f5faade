"""Base class of ledger reference models: simple, slow implementations of the documented rules.

A *ledger* is the application that executes transactions. To find its bugs, `run_schedule` gives the same random input
to the ledger and to a model, and compares the results. The model's `read`, `admit`, `perform` and `answers` predict the
ledger's `decode`, `admit` (to the mempool, or *pool*), `execute` and `query`, without using its code.

The model also draws the input. A *case* is a genesis, called its *setting*, and a sequence of blocks of *orders*:
unencoded transactions, typed `Any` because each model has its own `order_type`. For each block, callers use `begin`,
`take` for each order, `settle` and `finish`. A model is optional: a ledger's conformance tests need none.
"""

from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from raclette.chain.presets import sample_key
from raclette.primitives.keys import checksum_address
from raclette.primitives.randomness import Random

# The number of sample accounts (well-known test keys) in a case. The last one usually has nothing in genesis.
ACCOUNTS = 5
# Results of `Model.take`: the block lacks the gas for the order, or the order is invalid at this position.
FULL = "full"
REFUSED = "refused"
# Block rewards to draw from, in wei (the smallest unit of money). Repeating a value makes it more likely.
REWARDS = (0, 0, 1, 2, 10**18, 2**128)


@dataclass(frozen=True)
class Setting:
    """The ledger's part of a genesis, and the mempool limits if the case uses a pool."""

    chain: int = 1  # the chain id
    base_fee: int = 0
    gas_limit: int = 30_000_000
    parameters: Mapping[str, Any] = field(default_factory=dict)  # the ledger's own options
    alloc: Mapping[str, Any] = field(default_factory=dict)  # the initial accounts, as in a genesis file
    pool: Mapping[str, int] = field(default_factory=dict)  # empty if the case has no pool


class Block(NamedTuple):
    """Block context without transactions. `timestamp` is in seconds."""

    number: int
    timestamp: int
    beneficiary: bytes
    reward: int


class Reading(NamedTuple):
    """Expected result of `decode`. Transactions without a nonce exclude each other by a shared key in `conflicts`."""

    sender: bytes
    nonce: int | None
    fee: int  # the offered price per gas; see `Model.price`
    gas: int  # the most that it may use, for which the block must have room
    conflicts: tuple[bytes, ...] = ()


class Standing(NamedTuple):
    """Expected result of `admit`.

    `funds` is the most that the sender's pending transactions may cost together, and `cost` the most that this one can
    cost. A `futile` transaction could be included, but would fail.
    """

    next_nonce: int | None  # None on a ledger without nonces
    funds: int
    cost: int
    futile: bool = False


class Sent(NamedTuple):
    """An order that `Model.read` has accepted, with its encoding and that method's result."""

    order: Any
    raw: bytes
    reading: Reading


class Done(NamedTuple):
    """Result of an included transaction, which may still have failed, and the gas that it used."""

    succeeded: bool
    gas: int


class Answer(NamedTuple):
    """A query of the ledger, by its name (`path`) and arguments, with the expected result."""

    path: str
    arguments: tuple[Any, ...]
    expected: Any


class Model(ABC):
    """Reference model of one chain. A subclass holds the accounts, which it builds from the setting."""

    # A subclass sets this if its setting is invalid. The ledger must then refuse genesis, and the case has no blocks.
    refuses = False
    # Once `take` has returned FULL this often in a block, `run_schedule` expects all further orders to be left out.
    patience = 1
    # The fewest and the most blocks of a case.
    blocks = (2, 4)
    # Class of the orders, for reading them from a file.
    order_type: type[Any]

    def __init__(self, setting: Setting) -> None:
        self.setting = setting
        self.base_fee, self.gas_limit = setting.base_fee, setting.gas_limit
        self.block = Block(number=0, timestamp=0, beneficiary=bytes(20), reward=0)  # `begin` replaces it
        self.used = 0  # gas, in the current block
        # All money that exists, which is compared with the ledger's. `finish` adds rewards; subclasses do the rest.
        self.supply = 0
        # Subclasses count notable situations here by name, to show what the random cases have covered.
        self.happened: Counter[str] = Counter()

    @classmethod
    def versions(cls) -> list[dict[str, Any]]:
        """Return the constructor arguments of each variant of the ledger; all must follow the same rules."""
        return [{}]

    # The rules

    def terms(self, used: int) -> tuple[int, int]:
        """Return the next block's base fee (wei per gas) and gas limit, if this block used `used` gas."""
        return self.base_fee, self.gas_limit

    @abstractmethod
    def read(self, order: Any, raw: bytes) -> Reading | None:
        """Decode an order; None if it is invalid in every state."""

    @abstractmethod
    def admit(self, sent: Sent) -> Standing | None:
        """Check an order against the current state; None if it is refused."""

    @abstractmethod
    def perform(self, sent: Sent) -> Done | None:
        """Apply an order to the model's state; return None if a block cannot include it in this state."""

    @abstractmethod
    def pay(self, account: bytes, amount: int) -> None:
        """Credit `amount` to an account. `finish` pays the block reward this way, and adds it to `supply` itself."""

    @abstractmethod
    def answers(self) -> Iterator[Answer]:
        """Yield the expected results of all queries about the case's accounts."""

    def next_nonce(self, account: bytes) -> int:
        """Return the account's next nonce. Required only if settings have a pool."""
        raise NotImplementedError

    def price(self, sent: Sent) -> int | None:
        """Return the price per gas in the next block; None if that block cannot include the order at any fee."""
        return sent.reading.fee

    def awaited(self, sent: Sent) -> bytes | None:
        """Return the raw unconfirmed transaction for which an order without nonce must wait in the pool, if any."""
        return None

    def records(self) -> Mapping[bytes, bytes | None]:
        """Return state entries whose format is documented; None marks a key that must be absent."""
        return {}

    # Block processing that all ledgers share

    def begin(self, block: Block) -> None:
        """Begin the next block."""
        self.block, self.used = block, 0

    def take(self, sent: Sent) -> Done | str:
        """Try to include a candidate, as a proposer does; return its result, FULL or REFUSED."""
        if self.used + sent.reading.gas > self.gas_limit:
            return FULL
        done = self.perform(sent)
        if done is None:
            return REFUSED
        self.used += done.gas
        return done

    def settle(self) -> set[int]:
        """Apply what follows the block's last order; return the indexes in the block of orders that fail only now."""
        return set()

    def finish(self) -> None:
        """End the block and pay its reward."""
        if self.block.reward:
            self.pay(self.block.beneficiary, self.block.reward)
            self.supply += self.block.reward

    # Drawing cases

    @classmethod
    @abstractmethod
    def draw_setting(cls, random: Random) -> Setting:
        """Draw a genesis, preferring small and unusual values."""

    def draw_block(self, random: Random) -> Block:
        """Draw the next block's time, beneficiary and reward."""
        time = self.block.timestamp + random.choice((0, 1, 12))
        # The zero address, two sample accounts, and an address that is not one.
        beneficiary = random.choice((bytes(20), address(0), address(1), b"\x99" * 20))
        return Block(self.block.number + 1, time, beneficiary, random.choice(REWARDS))

    @abstractmethod
    def draw_order(self, random: Random) -> Any:
        """Draw an order that is valid in the current state, or narrowly invalid."""


def address(account: int) -> bytes:
    """Return a sample account's address."""
    return sample_key(account).address


def text_of(account: int) -> str:
    """Return a sample account's address as genesis writes it."""
    return checksum_address(address(account))


def near(random: Random, *edges: int) -> int:
    """Draw one of `edges` or a neighbour of it, at least 0."""
    return max(0, random.choice(edges) + random.choice((-1, 0, 0, 0, 1)))


def some(random: Random, items: Sequence[Any]) -> list[Any]:
    """Select each item with probability 1/2, keeping their order."""
    return [item for item in items if random.chance(1, 2)]
