"""Independent reference model of `coins`. Source: the rules in `coins.transaction`, `script` and `limits`."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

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

INPUTS_MAX, SIGNATURES_MAX, OUTPUTS_MAX, OWNERS_MAX = 64, 64, 256, 16
GAS_BYTE, GAS_SIGNATURE, GAS_OUTPUT = 16, 3_000, 5_000
_TWISTS = ("high-s", "trailing", "no-signature")
# Unspendable locks: empty, only an address, a check without address, an unknown opcode, truncated addresses.
BAD_LOCKS = ("0x", "0x0114" + "11" * 20, "0x02", "0x03", "0x0114" + "11" * 10, "0x0113" + "11" * 19 + "02")


def push(item: bytes) -> bytes:
    """Encode DATA n <n bytes>."""
    return b"\x01" + bytes([len(item)]) + item


def lock(owners: Any) -> bytes:
    """Encode DATA <address> CHECK_SIG for each owner, or decode a script given as hex text."""
    if isinstance(owners, str):
        return bytes.fromhex(owners[2:])
    return b"".join(push(address(owner)) + b"\x02" for owner in owners)


def holder(owners: tuple[int, ...]) -> bytes:
    """Return the account under which a coin with these owners is listed."""
    return address(owners[0]) if len(owners) == 1 else keccak256(lock(owners))[-20:]


@dataclass(frozen=True)
class Payment:
    """Transaction of the model.

    An input is (hash, index, amount, owners, signers), an output (amount, owners). `asks` are requests to the validator
    registry or the directory, placed first as outputs of amount zero.
    """

    chain: int = 1
    inputs: tuple[Any, ...] = ()
    outputs: tuple[Any, ...] = ()
    asks: tuple[Any, ...] = ()
    twist: str = ""

    @property
    def made(self) -> list[tuple[int, bytes]]:
        """Amount and script of each output."""
        asked = ((0, _request(whom, bytes.fromhex(data))) for whom, data in self.asks)
        return [*asked, *((amount, lock(owners)) for amount, owners in self.outputs)]

    def encode(self, *, signed: bool = True) -> bytes:
        """Encode for the wire. Without `signed`, signatures are zeros, which gives the right length."""
        made = [list(output) for output in self.made]
        spent = [
            [bytes.fromhex(parent), place, amount, lock(owners)] for parent, place, amount, owners, _ in self.inputs
        ]
        body = keccak256(b"raclette/coins" + rlp([self.chain, spent, made]))
        inputs: list[Plain] = []
        for index, (fields, (*_, signers)) in enumerate(zip(spent, self.inputs, strict=True)):
            digest = keccak256(b"raclette/coins" + body + index.to_bytes(4))
            signatures = [self._sign(signer, digest) if signed else bytes(65) for signer in signers]
            inputs.append([*fields, b"".join(map(push, reversed(signatures)))])
        return b"\x55" + rlp([self.chain, inputs, made]) + b"\x00" * (self.twist == "trailing")

    def _sign(self, signer: int, digest: bytes) -> bytes:
        parity, r, s = sign(signer, digest)
        if self.twist == "high-s":
            parity, s = 1 - parity, CURVE_ORDER - s
        return (0 if self.twist == "no-signature" else r).to_bytes(32) + s.to_bytes(32) + bytes([parity])

    @property
    def brought(self) -> int:
        """Sum of the inputs."""
        amounts: list[int] = [amount for _, _, amount, _, _ in self.inputs]
        return sum(amounts)

    @property
    def fee(self) -> int:
        """Inputs minus outputs."""
        amounts: list[int] = [amount for amount, _ in self.outputs]
        return self.brought - sum(amounts)

    def gas(self, size: int) -> int:
        """Return the gas for an encoding of `size` bytes."""
        checks = sum(len(owners) for _, _, _, owners, _ in self.inputs)
        extra = sum(GAS_ENTRY if bytes.fromhex(whom) == ROLL else GAS_REGISTRATION for whom, _ in self.asks)
        return GAS_BYTE * size + GAS_SIGNATURE * checks + GAS_OUTPUT * len(self.made) + extra


def _request(whom: str, data: bytes) -> bytes:
    cut = 32 if bytes.fromhex(whom) == ROLL else 33
    parts = [data[:cut], data[cut:]] if data else []
    return b"".join(map(push, (bytes.fromhex(whom), *parts)))


class CoinsModel(Model):
    """Reference model of `coins`."""

    order_type = Payment

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        # By outpoint: (hash, place, amount, owners), or None once spent.
        self.coins: dict[bytes, tuple[bytes, int, int, tuple[int, ...]] | None] = {}
        for account in range(ACCOUNTS):
            amount = number_of(setting.alloc.get(text_of(account), {}).get("balance", 0))
            self._add(keccak256(b"raclette/coins/genesis" + address(account)), 0, amount, (account,))
            self.supply += amount
        self.refuses = self.supply > SUPPLY_MAX
        self.registers = Registers(dict(setting.alloc))
        self.fees = 0
        # Where no sample account owns the coinbase, its coins cannot be spent.
        self.strangers: dict[bytes, int] = {}
        self.sent: list[Payment] = []

    def _add(self, parent: bytes, place: int, amount: int, owners: tuple[int, ...]) -> None:
        if amount:
            self.coins[parent + place.to_bytes(4)] = (parent, place, amount, owners)

    def read(self, order: Payment, raw: bytes) -> Reading | None:
        inputs, outputs = order.inputs, order.outputs
        points = [bytes.fromhex(parent) + place.to_bytes(4) for parent, place, *_ in inputs]
        owners = [owners for *_, owners, _ in inputs]
        right = order.chain == self.setting.chain and not order.twist and len(raw) <= 2**16
        right = right and 1 <= len(inputs) <= INPUTS_MAX and 1 <= len(order.made) <= OUTPUTS_MAX
        right = right and len(set(points)) == len(points) and sum(map(len, owners)) <= SIGNATURES_MAX
        right = right and all(its == signers and 1 <= len(its) <= OWNERS_MAX for *_, its, signers in inputs)
        right = right and all(amount > 0 for _, _, amount, _, _ in inputs) and order.brought <= SUPPLY_MAX
        right = right and all(
            amount > 0 and not isinstance(whose, str) and 1 <= len(whose) <= OWNERS_MAX for amount, whose in outputs
        )
        if not right or order.fee < 0 or not self._asks_properly(order, holder(owners[0])):
            return None
        gas = order.gas(len(raw))
        return None if gas > self.gas_limit else Reading(holder(owners[0]), None, order.fee // gas, gas, tuple(points))

    def _asks_properly(self, order: Payment, owner: bytes) -> bool:
        if len(order.asks) > 1:
            return False
        for whom, text in order.asks:
            data = bytes.fromhex(text)
            if bytes.fromhex(whom) == DIRECTORY:
                keys = [sample_key(place).public_key for place in range(ACCOUNTS) if address(place) == owner]
                return bool(self.setting.parameters.get("names")) and data[:33] in keys and is_name(data[33:])
            try:
                node_entered(data, owner, self.setting.chain)
            except ValueError:
                return False
        return True

    def admit(self, sent: Sent) -> Standing | None:
        order: Payment = sent.order
        for parent, place, amount, owners, _ in order.inputs:
            coin = self.coins.get(bytes.fromhex(parent) + place.to_bytes(4))
            if coin is None or coin[2:] != (amount, owners):
                return None
        return None if order.fee < self.base_fee * sent.reading.gas else Standing(None, order.brought, order.brought)

    def perform(self, sent: Sent) -> Done | None:
        order: Payment = sent.order
        if self.admit(sent) is None:
            return None
        self.coins |= dict.fromkeys(sent.reading.conflicts)
        for place, (amount, owners) in enumerate(order.outputs, len(order.asks)):
            self._add(keccak256(sent.raw), place, amount, owners)
        self.fees += order.fee
        succeeded = True
        for whom, text in order.asks:
            data, owner = bytes.fromhex(text), sent.reading.sender
            if bytes.fromhex(whom) == DIRECTORY:
                succeeded = self.registers.publish(owner, data[33:].decode())
            else:
                succeeded = self.registers.enroll(owner, node_entered(data, owner, self.setting.chain))
        return Done(succeeded, sent.reading.gas)

    def finish(self) -> None:
        """Pay fees and reward as one coin."""
        super().finish()
        if self.fees:
            self.pay(self.block.beneficiary, 0)

    def pay(self, account: bytes, amount: int) -> None:
        amount, self.fees = amount + self.fees, 0
        parent = keccak256(b"raclette/coins/block" + self.block.number.to_bytes(8) + account)
        ours = [place for place in range(ACCOUNTS) if address(place) == account]
        if ours:
            self._add(parent, 0, amount, (ours[0],))
        else:
            self.strangers[account] = self.strangers.get(account, 0) + amount

    def answers(self) -> Iterator[Answer]:
        owned: dict[bytes, list[Any]] = {address(place): [] for place in range(ACCOUNTS)}
        for point, coin in sorted(self.coins.items()):
            shown = None
            if coin is not None:
                parent, place, amount, owners = coin
                shown = {"outpoint": "0x" + point.hex(), "hash": "0x" + parent.hex(), "index": place}
                shown |= {"amount": amount, "lock": "0x" + lock(owners).hex()}
                shown |= {"owner": checksum_address(holder(owners))}
                owned.setdefault(holder(owners), []).append(shown)
            yield Answer("output", (point,), shown)
        for number, (owner, coins) in enumerate(owned.items()):
            if number == self.block.number % len(owned):  # a slow query
                yield Answer("outputs", (owner,), coins)
            yield Answer("balance", (owner,), sum(coin["amount"] for coin in coins))
        for stranger, amount in self.strangers.items():
            yield Answer("balance", (stranger,), amount)
        yield from self.registers.answers()

    def records(self) -> Mapping[bytes, bytes | None]:
        """Return the expected state records; only unspent outputs have one."""
        found = self.registers.roll_record()
        for point, coin in self.coins.items():
            found[b"\x05" + point] = None if coin is None else rlp([coin[2], lock(coin[3])])
        return found

    @classmethod
    def draw_setting(cls, random: Random) -> Setting:
        fee = random.choice(FEES[:-1])
        alloc: dict[str, Any] = {}
        for account in range(ACCOUNTS - 1):
            if random.chance(4, 5):
                amount = near(random, 1, 20_000 * (fee + 1), 10**6 * (fee + 1), 10**24, 10**30)
                alloc[text_of(account)] = {"balance": amount}
        if random.chance(1, 12):
            rest = sum(given["balance"] for given in alloc.values())
            alloc[text_of(ACCOUNTS - 1)] = {"balance": hex(near(random, SUPPLY_MAX - rest))}
        draw_entries(random, alloc)
        parameters = {"names": True} if random.chance(1, 2) else {}
        gas_limit = max(21_000, near(random, 21_000, 25_000, 32_000)) if random.chance(1, 3) else 30_000_000
        return Setting(random.choice((1, 2, 21057)), fee, gas_limit, parameters, alloc)

    def draw_order(self, random: Random) -> Payment:
        coins = [coin for coin in self.coins.values() if coin is not None]
        if not coins or (self.sent and random.chance(1, 8)):
            return random.choice(self.sent) if self.sent else Payment(self.setting.chain)
        taken = random.sample(coins, random.choice((1, 1, 1, 2)))
        inputs = tuple((parent.hex(), place, amount, whose, whose) for parent, place, amount, whose in taken)
        asks: tuple[Any, ...] = ()
        if random.chance(1, 6):
            whom = DIRECTORY if self.setting.parameters.get("names") and random.chance(1, 2) else ROLL
            asks = ((whom.hex(), draw_data(random, taken[0][3][0], self.setting.chain, whom).hex()),)
        whose = [self._draw_owners(random) for _ in range(random.between(0 if asks else 1, 3))]
        order = self._share(random, Payment(self.setting.chain, inputs, (), asks), whose)
        self.sent.append(order)
        return self._change(random, order) if random.chance(1, 3) else order

    def _draw_owners(self, random: Random) -> tuple[int, ...]:
        if random.chance(1, 20):
            return tuple(place % ACCOUNTS for place in range(near(random, OWNERS_MAX)))
        return tuple(random.below(ACCOUNTS) for _ in range(random.choice((1, 1, 1, 1, 2))))

    def _share(self, random: Random, order: Payment, whose: list[tuple[int, ...]]) -> Payment:
        """Split the inputs among these owners, often leaving exactly the minimum fee."""
        first = order.brought // 2 if len(whose) > 1 else 0
        whose = whose[: order.brought]
        for _ in range(2):  # a smaller amount can be shorter
            fee = self.base_fee * order.gas(len(order.encode(signed=False)))
            amounts = [first, *[1] * (len(whose) - 2)] if len(whose) > 1 else []
            rest = order.brought - sum(amounts)
            rest = max(1, rest - fee if rest > fee else rest)
            if whose:
                order = replace(order, outputs=tuple(zip([*amounts, rest], whose, strict=True)))
        if whose and random.chance(1, 4):
            *others, (rest, last) = order.outputs
            order = replace(order, outputs=(*others, (near(random, rest), last)))
        return order

    def _change(self, random: Random, order: Payment) -> Payment:
        """Change one field by the smallest amount that affects validity."""
        (parent, place, amount, owners, signers), *others = order.inputs
        claims = (
            (parent, place, amount + 1, owners, signers),
            (parent, place, amount - 1, owners, signers),
            (parent, place + 1, amount, owners, signers),
            (parent, place, amount, owners, ((signers[0] + 1) % ACCOUNTS, *signers[1:])),
            (parent, place, amount, owners, signers[1:]),
            (parent, place, amount, owners, signers[::-1]),
            (parent, place, amount, (*owners, 0), (*signers, 0)),
        )
        wrong = random.choice(((0, (0,)), (SUPPLY_MAX + 1, (0,)), (2**256 - 1, (0,)), (1, random.choice(BAD_LOCKS))))
        changes: list[dict[str, Any]] = [
            {"inputs": (random.choice(claims), *others)},
            {"inputs": (random.choice(claims), *others)},
            {"inputs": (*order.inputs, order.inputs[0])},
            {"outputs": (*order.outputs, wrong)},
            {"outputs": tuple((amount, random.choice(BAD_LOCKS)) for amount, _ in order.outputs)},
            {"outputs": (*order.outputs, (max(1, order.fee + 1), (0,)))},
            {"chain": order.chain + 1},
            {"asks": order.asks * 2},
            {"asks": ((DIRECTORY.hex(), (sample_key(signers[0]).public_key + b"a").hex()),)},
            {"twist": random.choice(_TWISTS)},
        ]
        if random.chance(1, 12):
            most = near(random, SUPPLY_MAX)
            return replace(order, inputs=(("11" * 32, 0, most, (0,), (0,)),), outputs=((most, (0,)),), asks=())
        if random.chance(1, 25):
            outputs = ((1, (0,)),) * near(random, OUTPUTS_MAX)
            made_up = tuple(("11" * 32, place, 1, (0,), (0,)) for place in range(near(random, INPUTS_MAX)))
            changes = [{"outputs": outputs, "asks": ()}, {"inputs": made_up, "outputs": ((1, (0,)),), "asks": ()}]
        return replace(order, **random.choice(changes))


MODEL = CoinsModel
