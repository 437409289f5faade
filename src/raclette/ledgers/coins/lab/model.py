"""Independent reference model of the UTXO ledger `coins`, with a generator of random input for it.

Randomised tests give the same input to the ledger and to this simple second implementation, and compare the results
(`lab.hunt.ledgers.model`). The `draw_*` methods make that input: a *setting* (genesis) and *orders* (unencoded
transactions). They aim at the edges of the rules: `near` draws one of its arguments, sometimes off by one.

- A *coin* is an unspent output. Its *lock* is a script that demands the signature of each of its *owners*.
- An input's *signers* are those who do sign it; in a valid input they equal the owners. Both are tuples of test
  accounts' numbers, whose addresses `address` gives as bytes and `text_of` as text.
- The *registers* are the name directory (at the address DIRECTORY) and the validator registry (at ROLL). A transaction
  may ask one of them to enter its sender, the account of its first input.

Source: the rules in `coins.transaction`, `script` and `limits`.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from raclette.chain.presets import sample_key
from raclette.lab.hunt.ledgers.envelope import Plain, rlp, sign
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
from raclette.ledgers.bank.lab.model import FEES, SUPPLY_MAX, number_of
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import CURVE_ORDER, checksum_address
from raclette.primitives.randomness import Random

INPUTS_MAX, SIGNATURES_MAX, OUTPUTS_MAX, OWNERS_MAX = 64, 64, 256, 16  # owners per coin, the others per transaction
_SIZE_BYTES_MAX = 2**16
GAS_BYTE, GAS_SIGNATURE, GAS_OUTPUT = 16, 3_000, 5_000
# Malformations that the ledger must refuse: a signature with a high s, a byte after the encoding, and r = 0.
_TWISTS = ("high-s", "trailing", "no-signature")
# Unspendable locks: empty, only an address, a check without address, an unknown opcode, truncated addresses.
BAD_LOCKS = ("0x", "0x0114" + "11" * 20, "0x02", "0x03", "0x0114" + "11" * 10, "0x0113" + "11" * 19 + "02")


def push(item: bytes) -> bytes:
    """Encode the script instruction DATA (0x01), which pushes `item` on the stack."""
    return b"\x01" + bytes([len(item)]) + item


def lock_script(owners: Any) -> bytes:
    """Encode DATA <address> CHECK_SIG (0x02) for each owner. `owners` may instead be one of the `BAD_LOCKS`."""
    if isinstance(owners, str):
        return bytes.fromhex(owners[2:])
    return b"".join(push(address(owner)) + b"\x02" for owner in owners)


def listing_address(owners: tuple[int, ...]) -> bytes:
    """Return the account under which a coin with these owners is listed."""
    return address(owners[0]) if len(owners) == 1 else keccak256(lock_script(owners))[-20:]


@dataclass(frozen=True)
class Payment:
    """An unencoded transaction. Hashes, addresses and data are hex text.

    An input is (parent transaction's hash, output index, amount, owners, signers), and an output (amount, owners).
    `asks` are requests to a register, as (its address, data); they become the first outputs, with amount zero. `twist`
    is a malformation from `_TWISTS`, or empty. `chain` is the chain id.
    """

    chain: int = 1
    inputs: tuple[Any, ...] = ()
    outputs: tuple[Any, ...] = ()
    asks: tuple[Any, ...] = ()
    twist: str = ""

    @property
    def output_fields(self) -> list[tuple[int, bytes]]:
        """Amount and script of each output."""
        requests = ((0, _request_script(register, bytes.fromhex(data))) for register, data in self.asks)
        return [*requests, *((amount, lock_script(owners)) for amount, owners in self.outputs)]

    def encode(self, *, signed: bool = True) -> bytes:
        """Encode for the wire. Without `signed`, signatures are zeros, which gives the right length."""
        output_fields = [list(output) for output in self.output_fields]
        input_fields = [
            [bytes.fromhex(parent), output_index, amount, lock_script(owners)]
            for parent, output_index, amount, owners, _ in self.inputs
        ]
        body_hash = keccak256(b"raclette/coins" + rlp([self.chain, input_fields, output_fields]))
        inputs: list[Plain] = []
        for index, (fields, (*_, signers)) in enumerate(zip(input_fields, self.inputs, strict=True)):
            digest = keccak256(b"raclette/coins" + body_hash + index.to_bytes(4))
            signatures = [self._sign(signer, digest) if signed else bytes(65) for signer in signers]
            # The lock pops signatures off a stack, so the first owner's is pushed last.
            inputs.append([*fields, b"".join(map(push, reversed(signatures)))])
        # 0x55 is the type byte of this ledger's transactions.
        encoded = b"\x55" + rlp([self.chain, inputs, output_fields])
        return encoded + b"\x00" if self.twist == "trailing" else encoded

    def _sign(self, signer: int, digest: bytes) -> bytes:
        parity, r, s = sign(signer, digest)
        if self.twist == "high-s":
            parity, s = 1 - parity, CURVE_ORDER - s
        return (0 if self.twist == "no-signature" else r).to_bytes(32) + s.to_bytes(32) + bytes([parity])

    @property
    def input_sum(self) -> int:
        """Sum of the inputs."""
        amounts: list[int] = [amount for _, _, amount, _, _ in self.inputs]
        return sum(amounts)

    @property
    def fee(self) -> int:
        """Inputs minus outputs."""
        amounts: list[int] = [amount for amount, _ in self.outputs]
        return self.input_sum - sum(amounts)

    def gas(self, size: int) -> int:
        """Return the gas for an encoding of `size` bytes."""
        signatures = sum(len(owners) for _, _, _, owners, _ in self.inputs)
        request_gas = sum(
            GAS_ENTRY if bytes.fromhex(register) == ROLL else GAS_REGISTRATION for register, _ in self.asks
        )
        return GAS_BYTE * size + GAS_SIGNATURE * signatures + GAS_OUTPUT * len(self.output_fields) + request_gas


def _request_script(register: str, data: bytes) -> bytes:
    """Encode a request's script. Its data is a node id (32 bytes) and signature, or a public key (33) and name."""
    first_item_bytes = 32 if bytes.fromhex(register) == ROLL else 33
    parts = [data[:first_item_bytes], data[first_item_bytes:]] if data else []
    return b"".join(map(push, (bytes.fromhex(register), *parts)))


class _Coin(NamedTuple):
    """An unspent output. `parent` is the hash of the transaction that created it."""

    parent: bytes
    output_index: int
    amount: int
    owners: tuple[int, ...]


class CoinsModel(Model):
    """Reference model of `coins`.

    `read` predicts decoding, `admit` the mempool's check and `perform` execution; each returns None for a refusal.
    `answers` predicts queries. The base class supplies the `setting` with its `base_fee` (wei per gas) and `gas_limit`,
    the current `block`, and `supply`, the total of all money.
    """

    order_type = Payment

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        # Coins by outpoint (transaction hash, then output index); None once spent.
        self.coins: dict[bytes, _Coin | None] = {}
        for account in range(ACCOUNTS):
            amount = number_of(setting.alloc.get(text_of(account), {}).get("balance", 0))
            self._add_coin(keccak256(b"raclette/coins/genesis" + address(account)), 0, amount, (account,))
            self.supply += amount
        self.refuses = self.supply > SUPPLY_MAX  # whether the ledger must reject this genesis
        self.registers = Registers(dict(setting.alloc))
        self.fees = 0  # collected in the current block, and not yet paid out
        # Balances of block beneficiaries that are not test accounts. No order can spend their coins.
        self.other_balances: dict[bytes, int] = {}
        self.drawn_orders: list[Payment] = []  # `draw_order` sometimes repeats one

    def _add_coin(self, parent: bytes, index: int, amount: int, owners: tuple[int, ...]) -> None:
        if amount:
            self.coins[parent + index.to_bytes(4)] = _Coin(parent, index, amount, owners)

    def read(self, order: Payment, raw: bytes) -> Reading | None:
        inputs, outputs = order.inputs, order.outputs
        outpoints = [bytes.fromhex(parent) + index.to_bytes(4) for parent, index, *_ in inputs]
        input_owners = [owners for *_, owners, _ in inputs]
        if order.chain != self.setting.chain or order.twist or len(raw) > _SIZE_BYTES_MAX:
            return None
        if not (1 <= len(inputs) <= INPUTS_MAX and 1 <= len(order.output_fields) <= OUTPUTS_MAX):
            return None
        spends_twice = len(set(outpoints)) != len(outpoints)
        if spends_twice or sum(map(len, input_owners)) > SIGNATURES_MAX:
            return None
        is_signed = all(owners == signers and 1 <= len(owners) <= OWNERS_MAX for *_, owners, signers in inputs)
        if not is_signed or any(amount <= 0 for _, _, amount, _, _ in inputs) or order.input_sum > SUPPLY_MAX:
            return None
        # Payees that are text stand for one of the `BAD_LOCKS`.
        are_spendable = all(
            amount > 0 and not isinstance(payees, str) and 1 <= len(payees) <= OWNERS_MAX for amount, payees in outputs
        )
        if not are_spendable or order.fee < 0 or not self._has_valid_requests(order, listing_address(input_owners[0])):
            return None
        gas = order.gas(len(raw))
        if gas > self.gas_limit:
            return None
        sender = listing_address(input_owners[0])
        # This `fee` is per gas. Transactions that share one of their `conflicts` exclude each other.
        return Reading(sender, nonce=None, fee=order.fee // gas, gas=gas, conflicts=tuple(outpoints))

    def _has_valid_requests(self, order: Payment, owner: bytes) -> bool:
        """Return whether the order has at most one request to a register, and any such request is well-formed."""
        if len(order.asks) > 1:
            return False
        for register, text in order.asks:
            data = bytes.fromhex(text)
            if bytes.fromhex(register) == DIRECTORY:
                # The data must be the owner's public key (33 bytes), followed by a name.
                keys = [sample_key(account).public_key for account in range(ACCOUNTS) if address(account) == owner]
                return bool(self.setting.parameters.get("names")) and data[:33] in keys and is_name(data[33:])
            try:
                node_entered(data, owner, self.setting.chain)  # raises if the data is invalid
            except ValueError:
                return False
        return True

    def admit(self, sent: Sent) -> Standing | None:
        order: Payment = sent.order
        for parent, index, amount, owners, _ in order.inputs:
            coin = self.coins.get(bytes.fromhex(parent) + index.to_bytes(4))
            if coin is None or (coin.amount, coin.owners) != (amount, owners):
                return None
        if order.fee < self.base_fee * sent.reading.gas:  # `sent.reading` is the result of `read`
            return None
        return Standing(next_nonce=None, funds=order.input_sum, cost=order.input_sum)

    def perform(self, sent: Sent) -> Done | None:
        order: Payment = sent.order
        if self.admit(sent) is None:
            return None
        self.coins |= dict.fromkeys(sent.reading.conflicts)  # marks the inputs as spent
        for index, (amount, owners) in enumerate(order.outputs, len(order.asks)):
            self._add_coin(keccak256(sent.raw), index, amount, owners)
        self.fees += order.fee
        succeeded = True  # if a register turns the request down, the payment still stands
        for register, text in order.asks:
            data, owner = bytes.fromhex(text), sent.reading.sender
            if bytes.fromhex(register) == DIRECTORY:
                succeeded = self.registers.publish(owner, data[33:].decode())
            else:
                # `node_entered` gives the node id to register, or None to deregister.
                succeeded = self.registers.enroll(owner, node_entered(data, owner, self.setting.chain))
        return Done(succeeded, sent.reading.gas)

    def finish(self) -> None:
        """Pay fees and reward as one coin."""
        super().finish()
        # The base class calls `pay`, which adds the fees, only if the block has a reward.
        if self.fees:
            self.pay(self.block.beneficiary, 0)

    def pay(self, account: bytes, amount: int) -> None:
        """Give the account `amount` and the collected fees as one new coin."""
        amount += self.fees
        self.fees = 0
        # No transaction creates this coin, so a hash of the height and the account stands in as its parent.
        parent = keccak256(b"raclette/coins/block" + self.block.number.to_bytes(8) + account)
        matching = [index for index in range(ACCOUNTS) if address(index) == account]
        if matching:
            self._add_coin(parent, 0, amount, (matching[0],))
        else:
            self.other_balances[account] = self.other_balances.get(account, 0) + amount

    def answers(self) -> Iterator[Answer]:
        owned: dict[bytes, list[Any]] = {address(index): [] for index in range(ACCOUNTS)}
        for outpoint, coin in sorted(self.coins.items()):
            expected = None
            if coin is not None:
                parent, index, amount, owners = coin
                expected = {"outpoint": "0x" + outpoint.hex(), "hash": "0x" + parent.hex(), "index": index}
                expected |= {"amount": amount, "lock": "0x" + lock_script(owners).hex()}
                expected |= {"owner": checksum_address(listing_address(owners))}
                owned.setdefault(listing_address(owners), []).append(expected)
            yield Answer("output", (outpoint,), expected)
        for number, (owner, coins) in enumerate(owned.items()):
            if number == self.block.number % len(owned):  # this query is slow, so only one owner per block
                yield Answer("outputs", (owner,), coins)
            yield Answer("balance", (owner,), sum(coin["amount"] for coin in coins))
        for stranger, amount in self.other_balances.items():
            yield Answer("balance", (stranger,), amount)
        yield from self.registers.answers()

    def records(self) -> Mapping[bytes, bytes | None]:
        """Return the expected state by key (None: absent). A coin's key is 0x05 and its outpoint."""
        records = self.registers.roll_record()
        for outpoint, coin in self.coins.items():
            records[b"\x05" + outpoint] = None if coin is None else rlp([coin.amount, lock_script(coin.owners)])
        return records

    @classmethod
    def draw_setting(cls, random: Random) -> Setting:
        fee = random.choice(FEES[:-1])  # any base fee but the highest
        alloc: dict[str, Any] = {}
        for account in range(ACCOUNTS - 1):
            if random.chance(4, 5):
                amount = near(random, 1, 20_000 * (fee + 1), 10**6 * (fee + 1), 10**24, 10**30)
                alloc[text_of(account)] = {"balance": amount}
        if random.chance(1, 12):
            # The last account brings the supply to its limit, give or take one.
            allocated = sum(entry["balance"] for entry in alloc.values())
            alloc[text_of(ACCOUNTS - 1)] = {"balance": hex(near(random, SUPPLY_MAX - allocated))}
        draw_entries(random, alloc)  # gives some accounts a name or a validator node
        parameters = {"names": True} if random.chance(1, 2) else {}
        gas_limit = max(21_000, near(random, 21_000, 25_000, 32_000)) if random.chance(1, 3) else 30_000_000
        chain_id = random.choice((1, 2, 21057))
        return Setting(chain_id, fee, gas_limit, parameters, alloc)

    def draw_order(self, random: Random) -> Payment:
        """Draw a payment of one or two unspent coins, or repeat an earlier order. A third of new ones are mutated."""
        coins = [coin for coin in self.coins.values() if coin is not None]
        if not coins or (self.drawn_orders and random.chance(1, 8)):
            return random.choice(self.drawn_orders) if self.drawn_orders else Payment(self.setting.chain)
        selected = random.sample(coins, random.choice((1, 1, 1, 2)))
        inputs = tuple((parent.hex(), index, amount, owners, owners) for parent, index, amount, owners in selected)
        asks: tuple[Any, ...] = ()
        if random.chance(1, 6):
            register = DIRECTORY if self.setting.parameters.get("names") and random.chance(1, 2) else ROLL
            asks = ((register.hex(), draw_data(random, selected[0].owners[0], self.setting.chain, register).hex()),)
        owners = [self._draw_owners(random) for _ in range(random.between(0 if asks else 1, 3))]
        order = self._draw_outputs(random, Payment(self.setting.chain, inputs, outputs=(), asks=asks), owners)
        self.drawn_orders.append(order)
        return self._mutate(random, order) if random.chance(1, 3) else order

    def _draw_owners(self, random: Random) -> tuple[int, ...]:
        if random.chance(1, 20):
            return tuple(index % ACCOUNTS for index in range(near(random, OWNERS_MAX)))
        return tuple(random.below(ACCOUNTS) for _ in range(random.choice((1, 1, 1, 1, 2))))

    def _draw_outputs(self, random: Random, order: Payment, payees: list[tuple[int, ...]]) -> Payment:
        """Split the inputs among these owners, often leaving exactly the minimum fee."""
        first_amount = order.input_sum // 2 if len(payees) > 1 else 0
        payees = payees[: order.input_sum]  # each output needs at least 1 wei
        # The first payee gets half, the last one what remains after the fee, and any others 1 wei.
        # This takes two passes, since the fee depends on the encoded size, which depends on the outputs.
        for _ in range(2):
            fee = self.base_fee * order.gas(len(order.encode(signed=False)))
            amounts = [first_amount, *[1] * (len(payees) - 2)] if len(payees) > 1 else []
            rest = order.input_sum - sum(amounts)
            if rest > fee:  # otherwise the order cannot afford the fee, and pays none
                rest -= fee
            rest = max(1, rest)
            if payees:
                order = replace(order, outputs=tuple(zip([*amounts, rest], payees, strict=True)))
        if payees and random.chance(1, 4):
            # Perhaps pay one wei more or less in fees.
            *others, (rest, last) = order.outputs
            order = replace(order, outputs=(*others, (near(random, rest), last)))
        return order

    def _mutate(self, random: Random, order: Payment) -> Payment:
        """Return a variant of the order that probes one rule. Most variants are invalid, but not all."""
        (parent, index, amount, owners, signers), *others = order.inputs
        altered_inputs = (
            (parent, index, amount + 1, owners, signers),
            (parent, index, amount - 1, owners, signers),
            (parent, index + 1, amount, owners, signers),
            (parent, index, amount, owners, ((signers[0] + 1) % ACCOUNTS, *signers[1:])),
            (parent, index, amount, owners, signers[1:]),
            (parent, index, amount, owners, signers[::-1]),
            (parent, index, amount, (*owners, 0), (*signers, 0)),
        )
        # Each is (amount, owners). Here and below, the owners `(0,)` are test account 0 alone.
        bad_output = random.choice(
            ((0, (0,)), (SUPPLY_MAX + 1, (0,)), (2**256 - 1, (0,)), (1, random.choice(BAD_LOCKS)))
        )
        # One of these is drawn. Altered inputs are listed twice, which doubles their chance.
        changes: list[dict[str, Any]] = [
            {"inputs": (random.choice(altered_inputs), *others)},
            {"inputs": (random.choice(altered_inputs), *others)},
            {"inputs": (*order.inputs, order.inputs[0])},  # spends a coin twice
            {"outputs": (*order.outputs, bad_output)},
            {"outputs": tuple((amount, random.choice(BAD_LOCKS)) for amount, _ in order.outputs)},
            {"outputs": (*order.outputs, (max(1, order.fee + 1), (0,)))},  # spends more than the inputs
            {"chain": order.chain + 1},
            {"asks": order.asks * 2},
            {"asks": ((DIRECTORY.hex(), (sample_key(signers[0]).public_key + b"a").hex()),)},
            {"twist": random.choice(_TWISTS)},
        ]
        # Rarely, test the limits on amounts and on the numbers of outputs and inputs, with invented inputs.
        if random.chance(1, 12):
            huge_amount = near(random, SUPPLY_MAX)
            return replace(
                order, inputs=(("11" * 32, 0, huge_amount, (0,), (0,)),), outputs=((huge_amount, (0,)),), asks=()
            )
        if random.chance(1, 25):
            outputs = ((1, (0,)),) * near(random, OUTPUTS_MAX)
            invented_inputs = tuple(("11" * 32, index, 1, (0,), (0,)) for index in range(near(random, INPUTS_MAX)))
            changes = [
                {"outputs": outputs, "asks": ()},
                {"inputs": invented_inputs, "outputs": ((1, (0,)),), "asks": ()},
            ]
        return replace(order, **random.choice(changes))


MODEL = CoinsModel
