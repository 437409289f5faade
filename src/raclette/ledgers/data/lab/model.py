"""Independent reference model of `data`: every new signed entry is appended. Source: docs/concepts/ledgers.md.

Randomised tests compare the ledger with this model (`lab.hunt.ledgers.model`). `read` predicts decoding, `admit` the
mempool's check and `perform` execution; each returns None for a refusal. `answers` predicts queries. The `draw_*`
methods make the input: a *setting* (genesis) and *orders* (unencoded entries). `near` draws one of its arguments,
sometimes off by one. Test accounts are numbered; `address` and `text_of` give their addresses.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any

from raclette.lab.hunt.ledgers.envelope import rlp, sign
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
from raclette.ledgers.bank.lab.model import SUPPLY_MAX, TRANSFER, number_of
from raclette.primitives.errors import DecodeError
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import CURVE_ORDER, checksum_address, recover_compact
from raclette.primitives.randomness import Random
from raclette.primitives.signing import digest_of

DATA_MAX = 16 * 1024
# Malformations that the ledger must refuse: a high s, a byte after the encoding, a parity above 1, a short signature.
_TWISTS = ("high-s", "trailing", "parity", "short")


@dataclass(frozen=True)
class ModelEntry:
    """Entry of the model: `text` plus `more` padding bytes, signed by account `signer` for `chain`."""

    signer: int = 0
    chain: int = 1
    text: str = ""
    more: int = 0
    twist: str = ""

    @property
    def data(self) -> bytes:
        """Content of the entry."""
        return self.text.encode() + b"x" * self.more

    @property
    def signature(self) -> bytes:
        """Signature of 65 bytes, possibly malformed by `twist`."""
        parity, r, s = sign(self.signer, digest_of("raclette/data", self.chain, self.data))
        if self.twist == "high-s":
            parity, s = 1 - parity, CURVE_ORDER - s
        return r.to_bytes(32) + s.to_bytes(32) + bytes([parity + 2 * (self.twist == "parity")])

    def encode(self) -> bytes:
        """Encode for the wire."""
        signature = self.signature[: 64 if self.twist == "short" else 65]
        return rlp([self.data, signature]) + b"\x00" * (self.twist == "trailing")


class DataModel(Model):
    """Reference model of `data`."""

    order_type = ModelEntry

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        allocated = {address(index): setting.alloc.get(text_of(index), {}) for index in range(ACCOUNTS)}
        self.balances = {owner: number_of(entry.get("balance", 0)) for owner, entry in allocated.items()}
        self.supply = sum(self.balances.values())
        # Whether the ledger must reject this genesis.
        self.refuses = self.supply > SUPPLY_MAX or setting.base_fee > 0
        self.entries: list[tuple[bytes, bytes]] = []  # (author, data)
        self.drawn_orders: list[ModelEntry] = []  # `draw_order` sometimes repeats one

    def read(self, order: ModelEntry, raw: bytes) -> Reading | None:
        # Ethereum's intrinsic gas: that of a transfer, and 16 a byte. The model's texts have no (cheaper) zero bytes.
        gas = TRANSFER + 16 * len(order.data)
        if order.twist or len(order.data) > DATA_MAX or gas > self.gas_limit:
            return None
        try:
            # An entry signed for another chain recovers to a random author.
            author = recover_compact(digest_of("raclette/data", self.setting.chain, order.data), order.signature)
        except DecodeError:
            return None
        return Reading(author, nonce=None, fee=0, gas=gas, conflicts=(keccak256(author + order.data),))

    def admit(self, sent: Sent) -> Standing | None:
        is_duplicate = (sent.reading.sender, sent.order.data) in self.entries
        return None if is_duplicate else Standing(next_nonce=None, funds=0, cost=0)

    def perform(self, sent: Sent) -> Done | None:
        if self.admit(sent) is None:
            return None
        self.entries.append((sent.reading.sender, sent.order.data))
        return Done(succeeded=True, gas=sent.reading.gas)

    def pay(self, account: bytes, amount: int) -> None:
        self.balances[account] = self.balances.get(account, 0) + amount

    def answers(self) -> Iterator[Answer]:
        expected = [{"author": checksum_address(author), "data": "0x" + data.hex()} for author, data in self.entries]
        yield Answer("count", (), len(expected))
        # The arguments of "entries" are (start, count). "by" lists an author's entries, newest first.
        yield Answer("entries", (0, 1_000), expected)
        yield Answer("entries", (max(0, len(expected) - 1), 1), expected[-1:])
        yield Answer("entries", (len(expected), 1), [])
        for account, balance in self.balances.items():
            yield Answer("balance", (account,), balance)
            authored = [entry for entry in expected if entry["author"] == checksum_address(account)]
            yield Answer("by", (account,), authored[::-1])

    @classmethod
    def draw_setting(cls, random: Random) -> Setting:
        alloc: dict[str, Any] = {}
        for account in range(random.below(ACCOUNTS)):
            alloc[text_of(account)] = {"balance": near(random, 0, 1, 10**18, SUPPLY_MAX if account == 0 else 5)}
        tight_limit = TRANSFER * random.between(1, 3) + 16 * random.below(20)
        gas_limit = random.choice((tight_limit, 30_000_000))
        # The first two fields are the chain id and the base fee, which is rarely 1 and thus invalid.
        return Setting(random.choice((1, 2, 21057)), int(random.chance(1, 30)), gas_limit, {}, alloc)

    def draw_order(self, random: Random) -> ModelEntry:
        if self.drawn_orders and random.chance(1, 4):
            order = random.choice(self.drawn_orders)
        else:
            text = random.choice(("", "a", "b", "é", "promise"))
            order = ModelEntry(random.below(ACCOUNTS), self.setting.chain, text)
            # Sometimes pad the entry to about the block's gas limit, or to about the size limit.
            spare_bytes = (self.gas_limit - TRANSFER) // 16 - len(order.data)
            if random.chance(1, 5) and spare_bytes < DATA_MAX:
                order = replace(order, more=near(random, max(0, spare_bytes)))
            elif random.chance(1, 30):
                order = replace(order, more=near(random, DATA_MAX - len(order.data)))
            self.drawn_orders.append(order)
        if random.chance(1, 5):
            changes: tuple[dict[str, Any], ...] = (
                {"chain": order.chain + 1},
                {"signer": (order.signer + 1) % ACCOUNTS},
                {"text": order.text + "c"},
                {"twist": random.choice(_TWISTS)},
            )
            order = replace(order, **random.choice(changes))
        return order


MODEL = DataModel
