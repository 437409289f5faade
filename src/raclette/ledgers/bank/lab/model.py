"""Independent reference model of the payment ledger `bank`, with a generator of random input for it.

Randomised tests give the ledger and this model the same input, and compare the results. The `draw_*` functions make the
input: a *setting* (genesis) and *orders* (unencoded transactions). An order passes three stages, each of which returns
None for a refusal:

1. `read` predicts decoding, as a `Reading`. The caller bundles order, bytes and reading into a `Sent`.
2. `admit` predicts the mempool's check against the current state, as a `Standing`.
3. `perform` executes the order on the model's state, and returns a `Done`. `answers` then predicts queries.

An order's `envelope` is its EIP-2718 type, and `cap` its maximum fee per gas. Its `bid` is its maximum tip: the field
`tip`, or `cap` in types before EIP-1559. An order to the address DIRECTORY publishes an account's name, and one to ROLL
changes the validator registry; `Registers` models both.

Test accounts are numbered: `address(n)` is an address as bytes, and `text_of(n)` as genesis writes it. `near` draws one
of its arguments, sometimes off by one. In a tuple of choices, a repeated value is drawn more often.

Source: the rules in `bank.bank`, EIP-1559, EIP-161, EIP-2028, EIP-2930.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

from raclette.chain.presets import sample_key
from raclette.lab.hunt.ledgers.envelope import ACCESS_LIST, DYNAMIC_FEE, LEGACY, NONCE_MAX, SIZE_MAX, TWISTS, Order, rlp
from raclette.lab.hunt.ledgers.model import (
    ACCOUNTS,
    Answer,
    Done,
    Model,
    Reading,
    Sent,
    Setting,
    Standing,
    address,
    near,
    text_of,
)
from raclette.lab.hunt.ledgers.pool import draw_limits
from raclette.lab.hunt.ledgers.registers import (
    DIRECTORY,
    GAS_ENTRY,
    GAS_REGISTRATION,
    ROLL,
    Registers,
    draw_data,
    draw_entries,
    is_name,
    node_entered,
)
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import AccountKey
from raclette.primitives.randomness import Random

TRANSFER = 21_000  # gas of a plain transfer
SUPPLY_MAX = 2**192  # the most wei that a genesis may allocate
_KEY_BYTES = 33  # length of a compressed public key
# Storage root and code hash of an account without a contract (Yellow Paper, 4.1).
_NO_CONTRACT_HASHES = [keccak256(rlp(b"")), keccak256(b"")]
# Base fees that a setting draws from, in wei per gas.
FEES = (0, 0, 0, 1, 2, 7, 10**9, 2**64 - 1)


class Accounts(Model):
    """Base of the models with Ethereum accounts.

    `Model` provides the `setting`, its `base_fee` and `gas_limit`, and the current `block`. It pays rewards by `pay`.
    """

    order_type = Order
    accounts = ACCOUNTS  # the number of test accounts

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self.nonces: dict[bytes, int] = {}
        self.balances: dict[bytes, int] = {}
        for account in range(self.accounts):
            entry = setting.alloc.get(text_of(account), {})
            self.nonces[address(account)] = int(entry.get("nonce", 0))
            self.balances[address(account)] = number_of(entry.get("balance", 0))
        self.supply = sum(self.balances.values())
        self.refuses = self.supply > SUPPLY_MAX  # whether the ledger must reject this genesis
        self.registers = Registers(dict(setting.alloc), self.accounts)
        self.sent: list[Order] = []  # drawn orders, before any edge case is applied; `_draw_again` repeats them

    def pay(self, account: bytes, amount: int) -> None:
        """Add `amount`, which may be negative, to the account's balance."""
        self.balances[account] = self.balances.get(account, 0) + amount

    def next_nonce(self, account: bytes) -> int:
        return self.nonces.get(account, 0)

    def answers(self) -> Iterator[Answer]:
        for account in {**self.balances, **self.nonces}:
            yield Answer("balance", (account,), self.balances.get(account, 0))
            yield Answer("nonce", (account,), self.nonces.get(account, 0))
        yield from self.registers.answers()

    def records(self) -> Mapping[bytes, bytes | None]:
        """Return the expected state records; empty accounts are absent (EIP-161)."""
        records: dict[bytes, bytes | None] = self.registers.roll_record()
        for account in {**self.balances, **self.nonces}:
            nonce_and_balance = [self.nonces.get(account, 0), self.balances.get(account, 0)]
            records[account] = rlp([*nonce_and_balance, *_NO_CONTRACT_HASHES]) if any(nonce_and_balance) else None
        return records


def number_of(value: int | str) -> int:
    """Parse a decimal or hexadecimal genesis number."""
    return int(str(value), 0)


def intrinsic_gas_of(order: Order) -> int:
    """Return the intrinsic gas: 16 per byte of data, but 4 per zero byte, plus the access list (EIP-2930)."""
    data = order.payload
    zero_bytes = data.count(0)
    gas = TRANSFER + 16 * (len(data) - zero_bytes) + 4 * zero_bytes
    return gas + sum(2_400 + 1_900 * len(slots) for _, *slots in order.access)


class BankModel(Accounts):
    """Reference model of `bank`."""

    def answers(self) -> Iterator[Answer]:
        yield from super().answers()
        for index in range(ACCOUNTS):
            owner = address(index)
            name = self.registers.names.get(owner)
            # An account publishes its key together with its name.
            key = None if name is None else "0x" + sample_key(index).public_key.hex()
            account = {"balance": self.balances.get(owner, 0), "nonce": self.nonces.get(owner, 0)}
            yield Answer("account", (owner,), account | {"name": name, "public_key": key})

    def read(self, order: Order, raw: bytes) -> Reading | None:
        unprotected = bool(self.setting.parameters.get("allowUnprotected"))  # without a chain id
        envelopes = (LEGACY, ACCESS_LIST, DYNAMIC_FEE)
        if not order.is_readable(raw, self.setting.chain, envelopes, unprotected=unprotected):
            return None
        to = bytes.fromhex(order.to)
        gas = intrinsic_gas_of(order)  # the gas that it will use; `order.gas` is the sender's limit
        if not to or order.bid > order.cap:  # no receiver means a contract creation, which `bank` lacks
            return None
        if to in (DIRECTORY, ROLL):
            gas += GAS_REGISTRATION if to == DIRECTORY else GAS_ENTRY
            if order.value or not is_valid_request(order, self.setting.chain):
                return None
        if not gas <= order.gas <= self.gas_limit:
            return None
        return Reading(order.sender, order.nonce, fee=min(order.cap, self.base_fee + order.bid), gas=gas)

    def admit(self, sent: Sent) -> Standing | None:
        order = sent.order
        balance = self.balances[order.sender]
        cost = order.gas * order.cap + order.value  # the most that the order can cost
        if order.nonce < self.nonces[order.sender] or order.cap < self.base_fee or cost > balance:
            return None
        return Standing(next_nonce=self.nonces[order.sender], funds=balance, cost=cost)

    def perform(self, sent: Sent) -> Done | None:
        order, standing = sent.order, self.admit(sent)
        if standing is None or order.nonce != standing.next_nonce:  # only the mempool accepts a later nonce
            return None
        fee = sent.reading.gas * min(order.cap, self.base_fee + order.bid)
        self.nonces[order.sender] += 1
        self.pay(order.sender, -fee - order.value)
        self.pay(self.block.beneficiary, fee)  # unlike in EIP-1559, the base fee is not burnt
        self.pay(bytes.fromhex(order.to), order.value)
        # A request that the registers turn down is still included, and pays its fee.
        succeeded = register(self.registers, order, self.setting.chain)
        return Done(succeeded=succeeded, gas=sent.reading.gas)

    @classmethod
    def draw_setting(cls, random: Random) -> Setting:
        base_fee = random.choice(FEES)
        alloc = draw_alloc(random, base_fee)
        draw_entries(random, alloc)  # gives some accounts a name or a validator node
        parameters = {"allowUnprotected": True} if random.chance(1, 4) else {}
        # The chain id is small, medium or very large.
        chain = random.choice((1, 1, 2, 21057, 4503599627370477))
        return Setting(chain, base_fee, draw_gas_limit(random), parameters, alloc, pool=draw_limits(random))

    def draw_order(self, random: Random) -> Order:
        if self.sent and random.chance(1, 6):
            return self._draw_again(random)
        order = draw_transfer(random, self)
        to = bytes.fromhex(order.to)
        if to in (DIRECTORY, ROLL):
            data = draw_data(random, order.signer, self.setting.chain, to)
            order = replace(order, data=data.hex(), value=0)
        gas = intrinsic_gas_of(order) + {DIRECTORY: GAS_REGISTRATION, ROLL: GAS_ENTRY}.get(to, 0)
        order = replace(order, gas=gas)
        self.sent.append(order)
        return draw_edge_case(random, order, self)

    def _draw_again(self, random: Random) -> Order:
        """Draw an earlier order, unchanged or priced at the mempool's replacement threshold."""
        order = random.choice(self.sent[-3:])
        replacement_percent = 100 + self.setting.pool.get("price_bump", 0)  # of the old price
        cap = near(random, -(-order.cap * replacement_percent // 100))  # the division rounds up
        return order if random.chance(1, 2) else replace(order, cap=cap, tip=cap)


def is_valid_request(order: Order, chain: int) -> bool:
    """Return whether a request to the directory or the validator registry is well-formed."""
    if bytes.fromhex(order.to) == DIRECTORY:
        key: AccountKey = sample_key(order.signer)
        # The data is the sender's public key, then the name.
        return order.payload[:_KEY_BYTES] == key.public_key and is_name(order.payload[_KEY_BYTES:])
    try:
        node_entered(order.payload, order.sender, chain)  # parses a node's id and signature
    except ValueError:
        return False
    return True


def register(registers: Registers, order: Order, chain: int) -> bool:
    """Apply a request to the directory or the validator registry; return its success (True for other orders)."""
    if bytes.fromhex(order.to) == DIRECTORY:
        return registers.publish(order.sender, order.payload[_KEY_BYTES:].decode())
    if bytes.fromhex(order.to) == ROLL:
        return registers.enroll(order.sender, node_entered(order.payload, order.sender, chain))
    return True


def draw_gas_limit(random: Random) -> int:
    """Draw a block gas limit, often one that a few transactions fit exactly."""
    exact = random.choice((TRANSFER, 2 * TRANSFER, TRANSFER + 16, 3 * TRANSFER, 62_000, 100_000))
    return max(TRANSFER, near(random, exact)) if random.chance(1, 2) else 30_000_000


def draw_alloc(random: Random, fee: int) -> dict[str, Any]:
    """Draw genesis balances: zero, the exact cost of a transfer, sometimes the maximum supply. `fee` is per gas."""
    transfer_cost = max(1, fee) * TRANSFER
    alloc: dict[str, Any] = {}
    for account in range(ACCOUNTS - 1):
        if random.chance(4, 5):
            rich = 10**20 + 1_000 * transfer_cost
            # 128 is the smallest number whose RLP encoding has two bytes.
            wei = near(random, 0, transfer_cost, 2 * transfer_cost, 40 * transfer_cost, 128, rich, rich, rich, rich)
            alloc[text_of(account)] = {"balance": str(wei)}
        if random.chance(1, 12):
            alloc.setdefault(text_of(account), {})["nonce"] = near(random, 1, 2**32, NONCE_MAX - 1)
    if random.chance(1, 12):
        # The last account brings the total to the supply limit, give or take one.
        allocated = sum(number_of(entry.get("balance", 0)) for entry in alloc.values())
        alloc[text_of(ACCOUNTS - 1)] = {"balance": hex(near(random, SUPPLY_MAX - allocated))}
    return alloc


def draw_transfer(random: Random, model: Accounts) -> Order:
    """Draw an order with its signer's next nonce and a sufficient fee. The caller sets its gas and value."""
    chain, base_fee = model.setting.chain, model.base_fee
    funded = [index for index in range(ACCOUNTS) if model.balances[address(index)] >= TRANSFER * base_fee]
    signer = random.choice(funded) if funded and random.chance(7, 8) else random.below(ACCOUNTS)
    envelope = random.choice((DYNAMIC_FEE, DYNAMIC_FEE, DYNAMIC_FEE, LEGACY, ACCESS_LIST))
    receivers = [address(random.below(ACCOUNTS)), address(signer), model.block.beneficiary, bytes(20), DIRECTORY, ROLL]
    # Prefer the first receiver, an ordinary test account.
    to = random.choice([receivers[0], *receivers]) if random.chance(3, 4) else receivers[0]
    cap = base_fee + random.choice((0, 0, 0, 1, 10, 1_000))
    data = random.choice(("", "", "", "00", "01", "0001ff"))  # zero and non-zero bytes cost different gas
    access: tuple[Any, ...] = ()
    # An entry of the access list is (address, *storage slots).
    if envelope != LEGACY and random.chance(1, 6):
        access = tuple((address(index).hex(), *range(random.below(3))) for index in range(random.below(3)))
    return Order(
        signer,
        envelope,
        chain,
        model.nonces[address(signer)],
        tip=random.choice((0, cap - base_fee, cap)),
        cap=cap,
        to=to.hex(),
        data=data,
        access=access,
    )


def draw_edge_case(random: Random, order: Order, model: Accounts) -> Order:
    """Choose an amount that may empty the account, and often move one field to a boundary value."""
    spendable = model.balances[order.sender] - order.gas * order.cap  # negative if the fee is unaffordable
    if bytes.fromhex(order.to) not in (DIRECTORY, ROLL):
        # The last choice aims at a remaining balance of 128, where the RLP encoding changes its length.
        value = random.choice(
            (0, min(1, spendable), spendable // 2, spendable // 4, spendable, spendable, spendable + 1, spendable - 128)
        )
        order = replace(order, value=max(0, value))
    if random.chance(3, 5):
        return order
    if random.chance(1, 40):
        # Pad the data with 0x01 bytes (`ones`) up to about the size limit of a transaction.
        spare_bytes = SIZE_MAX - len(order.encode()) - 6  # longer length prefixes take some bytes
        return replace(order, ones=near(random, spare_bytes), gas=order.gas + 16 * (spare_bytes + 1))
    nonce_step = random.choice((-1, 1))
    changes: tuple[dict[str, Any], ...] = (
        {"nonce": max(0, order.nonce + nonce_step)},
        {"nonce": random.choice((NONCE_MAX, NONCE_MAX + 1, 2**64))},
        {"gas": order.gas - 1},
        {"gas": order.gas + 1},
        {"gas": near(random, model.gas_limit)},
        {"cap": max(0, model.base_fee - 1), "tip": 0},
        {"cap": model.base_fee, "tip": 0},
        {"tip": order.cap + 1},
        {"tip": order.cap},
        {"value": random.choice((1, 2**256 - 1, 2**256, 2**64))},
        {"chain": order.chain + 1},
        {"chain": order.chain + 1, "envelope": LEGACY, "access": ()},
        {"chain": 0, "envelope": LEGACY, "access": ()},  # no chain id
        {"signer": (order.signer + 1) % ACCOUNTS},
        {"to": ""},  # a contract creation
        {"to": order.to[2:]},  # an address that is one byte short
        {"envelope": random.choice((3, 4, 5, 127))},  # types that `bank` does not support
        {"twist": random.choice(TWISTS)},  # a malformed encoding or signature
    )
    return replace(order, **random.choice(changes))


MODEL = BankModel  # the name under which the tests find a ledger's model
