"""Independent reference model of `community` without contracts. Source: docs/concepts/ledgers.md.

Randomised tests give the real ledger and this model the same *orders* (unencoded transactions), and compare the
results. The model also draws the orders and the *setting* (genesis). An order's recipient, `to` in hex, gives its kind:

- POLL: an action in an election, which an embedded model of `poll` judges.
- ENTRIES: an *entry*, which stores the payload.
- NOTARY: a *stamp*, which notarises the file hash in the payload.
- Any other: an order of `bank`, such as a payment, which the base class handles.

Each sender is limited by a leaky bucket. The gas that it uses fills the bucket, which drains by `gas_per_day` a day.
While the bucket holds `gas_per_day` or more, blocks refuse the sender's orders.

The tests call `read` to predict decoding, and `admit` for the mempool's check. For a block they call `begin`, `take`
for each candidate, and `finish`. `Sent` is an order with its bytes and the result of `read`.
"""

from collections.abc import Iterator
from dataclasses import replace
from fractions import Fraction
from typing import Any

from raclette.lab.hunt.ledgers.envelope import Order
from raclette.lab.hunt.ledgers.model import (
    ACCOUNTS,
    REFUSED,
    Answer,
    Block,
    Done,
    Reading,
    Sent,
    Setting,
    Standing,
    address,
    near,
    text_of,
)
from raclette.ledgers.bank.lab.model import TRANSFER, BankModel, draw_edge_case, intrinsic_gas_of
from raclette.ledgers.poll.lab.model import POLL, PollModel
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import checksum_address
from raclette.primitives.randomness import Random

ENTRIES, NOTARY = bytes(13) + b"entries", bytes(14) + b"notary"
GAS_RECORD, GAS_BYTE, GAS_STAMP = 40_000, 200, 60_000  # per entry, per byte of it, and per stamp
DATA_MAX = 16 * 1024  # bytes of an entry
GAS_PER_DAY, DAY_S = 200_000_000, 86_400
# The file hashes that drawn orders stamp.
FILES = (b"\x00" * 32, b"\xf1" * 32)
# The defaults that `community` has for the parameters of `poll`. With `keepFailed`, which it requires, a failed action
# is included in the block and uses its nonce. `rules` is the version of the election rules.
_POLL_DEFAULTS = {"keepFailed": True, "idleSeconds": 1, "everyScript": True, "rules": 3}
# Queries about accounts, which the model of `bank` answers instead of that of `poll`.
_ACCOUNT_QUERIES = ("balance", "nonce", "public_key", "whois")


def surcharge(order: Order) -> int:
    """Return the gas of an entry or stamp beyond the intrinsic gas."""
    return GAS_STAMP if order.to == NOTARY.hex() else GAS_RECORD + GAS_BYTE * len(order.payload)


class CommunityModel(BankModel):
    """Reference model of `community`.

    It inherits `setting`, the current `block`, the accounts' `nonces`, and `pay`, which adds to a balance. These nonces
    count orders of all kinds, so `self.poll` gets a copy of them before it judges or draws an order.
    """

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        rules = {**_POLL_DEFAULTS, **setting.parameters}
        # The administrators' checksum addresses, which are exempt from the limit per sender. Other permissions are not
        # modelled: `draw_setting` restricts only `connect`, which does not affect transactions.
        self.administrators = rules.pop("permissions", {}).get("admin", ())
        self.poll = PollModel(replace(setting, parameters=rules))
        self.refuses |= self.poll.refuses or not rules["keepFailed"]  # whether genesis is invalid
        self.entries: list[tuple[bytes, bytes]] = []  # (author, data)
        self.stamps: dict[bytes, dict[bytes, dict[str, Any]]] = {}  # by file hash, then by author
        self.gas_per_day = rules.get("gasPerDay", GAS_PER_DAY)  # 0: no limit
        # Gas in each sender's bucket before this block, and the gas that it has used in this block.
        self.buckets: dict[bytes, Fraction] = {}
        self.gas_this_block: dict[bytes, int] = {}

    def read(self, order: Order, raw: bytes) -> Reading | None:
        """Return the decoded order with the gas that it will use; None if it is invalid in every state."""
        reading = super().read(order, raw)
        to = bytes.fromhex(order.to)
        if reading is None or to not in (POLL, ENTRIES, NOTARY):
            return reading
        if to == POLL:
            poll_reading = self.poll.read(order, raw)
            return None if poll_reading is None else reading._replace(gas=poll_reading.gas)
        has_valid_size = len(order.payload) == 32 if to == NOTARY else len(order.payload) <= DATA_MAX
        gas = reading.gas + surcharge(order)
        return reading._replace(gas=gas) if has_valid_size and not order.value and gas <= order.gas else None

    def _is_duplicate(self, order: Order) -> bool:
        """Return whether the order is an entry or a stamp that its sender has made already."""
        if order.to == NOTARY.hex():
            return order.sender in self.stamps.get(order.payload, {})
        return order.to == ENTRIES.hex() and (order.sender, order.payload) in self.entries

    def admit(self, sent: Sent) -> Standing | None:
        """Return None if the mempool refuses the order. It is `futile` if a block can include it, but it would fail."""
        order = sent.order
        standing = super().admit(sent)
        if standing is None:
            return None
        if order.to != POLL.hex():
            return standing._replace(futile=self._is_duplicate(order))
        self.poll.nonces = dict(self.nonces)
        poll_standing = self.poll.admit(sent)
        return None if poll_standing is None else standing._replace(futile=poll_standing.futile)

    def begin(self, block: Block) -> None:
        # Buckets leak `gas_per_day` a day. `self.block` is still the previous block.
        drained = Fraction(self.gas_per_day * (block.timestamp - self.block.timestamp), DAY_S)
        self.buckets = {sender: max(Fraction(0), gas - drained) for sender, gas in self.buckets.items()}
        super().begin(block)
        self.poll.begin(block)

    def is_limited(self, order: Order) -> bool:
        """Return whether the limit per sender applies to the order. `TreasuryRules` overrides this."""
        return checksum_address(order.sender) not in self.administrators

    def take(self, sent: Sent) -> Done | str:
        """Add an order to the block, or return FULL or REFUSED. Only earlier blocks count towards a sender's limit."""
        is_limited = self.gas_per_day and self.is_limited(sent.order)
        if is_limited and self.buckets.get(sent.order.sender, 0) >= self.gas_per_day:
            return REFUSED
        return super().take(sent)

    def perform(self, sent: Sent) -> Done | None:
        """Execute an order that the inherited `take` has found to fit the block; None if it cannot be included."""
        order = sent.order
        # Not `self.admit`: an action that `poll` would refuse is still included, fails, and pays its fee.
        standing = BankModel.admit(self, sent)
        if standing is None or order.nonce != standing.next_nonce:
            return None
        self.gas_this_block[order.sender] = self.gas_this_block.get(order.sender, 0) + sent.reading.gas
        if bytes.fromhex(order.to) not in (POLL, ENTRIES, NOTARY):
            return super().perform(sent)
        succeeded = self._apply_action(sent)
        # `poll` refuses a genesis with a base fee, so the price per gas is only the tip (`bid`), up to the fee cap.
        fee = sent.reading.gas * min(order.cap, order.bid)
        self.nonces[order.sender] += 1
        self.pay(order.sender, -fee)
        self.pay(self.block.beneficiary, fee)
        return Done(succeeded, sent.reading.gas)

    def _apply_action(self, sent: Sent) -> bool:
        """Apply a vote, entry or stamp; return its success."""
        order = sent.order
        if order.to == POLL.hex():
            self.poll.nonces = dict(self.nonces)
            self.poll.used = 0  # its count of the block's gas; this model has already checked that the order fits
            done = self.poll.take(sent)
            return isinstance(done, Done) and done.succeeded
        if self._is_duplicate(order):
            return False
        if order.to == ENTRIES.hex():
            self.entries.append((order.sender, order.payload))
        else:
            self.stamps.setdefault(order.payload, {})[order.sender] = {
                "author": checksum_address(order.sender),
                "time": self.block.timestamp,
                "block": self.block.number,
                "transaction": "0x" + keccak256(sent.raw).hex(),
            }
        return True

    def finish(self) -> None:
        for sender, gas in self.gas_this_block.items():
            self.buckets[sender] = self.buckets.get(sender, Fraction(0)) + gas
        self.gas_this_block = {}
        self.poll.finish()
        super().finish()

    def answers(self) -> Iterator[Answer]:
        """Yield queries as (path, arguments, expected result)."""
        yield from super().answers()
        yield from (answer for answer in self.poll.answers() if answer.path not in _ACCOUNT_QUERIES)
        expected = [{"author": checksum_address(signer), "data": "0x" + data.hex()} for signer, data in self.entries]
        yield Answer("count", (), len(expected))
        yield Answer("entries", (0, 1_000), expected)  # a range that covers all entries
        for file in FILES:
            by_author, text = self.stamps.get(file, {}), "0x" + file.hex()
            stamps = list(by_author.values())
            yield Answer("stamps", (text,), {"count": len(stamps), "stamps": stamps})
            yield Answer("stamps", (text, 1), {"count": len(stamps), "stamps": stamps[1:]})  # from offset 1
            for author in map(address, range(ACCOUNTS)):
                yield Answer("stamp", (text, author), by_author.get(author))

    @classmethod
    def draw_setting(cls, random: Random) -> Setting:
        """Draw a genesis of `poll`, often with a limit that a few transactions reach exactly, and an administrator."""
        setting = PollModel.draw_setting(random)
        rules = dict(setting.parameters)
        if random.chance(2, 3):
            # `near` draws one of its arguments, sometimes off by one. TRANSFER is the gas of one plain transfer.
            rules["gasPerDay"] = near(random, 0, TRANSFER, TRANSFER, 2 * TRANSFER, 100_000)
            if random.chance(1, 2):
                rules["permissions"] = {"admin": [text_of(random.below(2))], "connect": []}  # test account 0 or 1
        return replace(setting, parameters=rules)

    def draw_order(self, random: Random) -> Order:
        """Draw a valid or narrowly invalid order. `signer` is the index of one of the `ACCOUNTS` test accounts."""
        # Under a low limit, send many plain transfers from two accounts, so that they reach it.
        if 0 < self.gas_per_day < GAS_PER_DAY and random.chance(1, 2):
            signer = random.below(2)
            return Order(signer, chain=self.setting.chain, nonce=self.nonces[address(signer)], to=address(2).hex())
        recipient = random.choice((None, POLL, POLL, ENTRIES, NOTARY))  # None draws an order of `bank`
        if recipient is None:
            return super().draw_order(random)
        if recipient == POLL:
            self.poll.nonces = dict(self.nonces)
            return self.poll.draw_order(random)
        # Few signers and payloads, so that duplicates occur.
        signer = random.below(3)
        data = random.choice(FILES if recipient == NOTARY else (b"", b"a", b"\x00b"))
        order = Order(signer, chain=self.setting.chain, nonce=self.nonces[address(signer)], to=recipient.hex())
        padding = near(random, 1, DATA_MAX - len(data)) if random.chance(1, 10) else 0
        order = replace(order, data=data.hex(), ones=padding)  # `ones` appends that many bytes 0x01
        # `draw_edge_case` draws a value and often moves one field to a boundary. A value above 0 makes this order
        # invalid, so it is usually removed again.
        changed = draw_edge_case(random, replace(order, gas=intrinsic_gas_of(order) + surcharge(order)), self)
        return replace(changed, value=0) if random.chance(14, 15) else changed


MODEL = CommunityModel
