"""Probes for missing limits: input that is cheap to send, but costly or fatal for a node.

Each *probe* gives a ledger (the application that executes transactions) one class of input with a size: deep values,
odd arguments, tiny outputs, many elections, look-alike choices, or a full *roll* (validator registry). The randomised
tests of ledgers run a few for each seed. A probe needs no model: it fails if it raises `Unbounded`, or if the ledger
raises anything but a refusal.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any
from unicodedata import normalize

from raclette.chain.dict_state import DictState
from raclette.chain.genesis import GAS_LIMIT_DEFAULT
from raclette.chain.ledger import BlockContext, Ledger
from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transaction
from raclette.chain.validator_registry import MEMBERS_MAX
from raclette.lab.hunt.ledgers.model import address, text_of
from raclette.lab.hunt.ledgers.registers import ROLL, entry_data
from raclette.ledgers.bank.bank import Bank
from raclette.ledgers.coins.coins import Coins
from raclette.ledgers.coins.execution import genesis_hash
from raclette.ledgers.coins.script import lock_to
from raclette.ledgers.coins.transaction import Coin, Output, sign_spend
from raclette.ledgers.data import Data, Entry, Past, sign_entry
from raclette.ledgers.kit import OpenBook, OwnLedger, sign_action
from raclette.ledgers.poll import Election, Open, Poll
from raclette.ledgers.poll import sign_action as sign_election
from raclette.ledgers.poll.limits import ELECTIONS_MAX
from raclette.primitives.errors import InvalidBlock, Refused
from raclette.primitives.hashing import keccak256
from raclette.primitives.randomness import Random

CHAIN = 21057
MONEY = 10**18
# Bytes by which a payment may write more to an owner of many outputs than to one of few: numbers become longer.
LONGER_MAX = 64
# Arguments that the author of a custom ledger's action does not expect.
_ODD: tuple[Any, ...] = (-1, 0, 2**31, 10**15, 10**17, 10**79, "\ud800", "", None, [], {"a": [0]}, True)


class Unbounded(Exception):
    """A ledger has no limit where it needs one."""


@dataclass(frozen=True)
class Probe:
    """One probe: `name` is a key of `PROBES`, whose function interprets `size`."""

    name: str = "deep"
    size: int = 0

    def describe(self) -> str:
        """Describe the probe in one line."""
        return f"probe {self.name} {self.size}"


def _succeeds(ledger: Ledger, raw: bytes, state: DictState) -> bool:
    """Admit, propose and verify a transaction; return whether a block contains it as successful."""
    context = BlockContext(1, 1, bytes(20), 0, GAS_LIMIT_DEFAULT)
    try:
        transaction = ledger.decode(raw)
        ledger.admit(transaction, state)
    except Refused:
        return False
    proposed = ledger.execute(context, [transaction], DictState(dict(state.entries)), strict=False)
    try:
        verified = ledger.execute(context, [transaction], DictState(dict(state.entries)), strict=True)
    except InvalidBlock:
        return False
    return bool(proposed.included) and verified.receipts[0].succeeded


def _walk(entry: Entry, past: Past) -> bool:
    """Act as a user's validation rule that needs four stack frames for each nesting level of a value."""

    def enter(level: int) -> int:
        return look(level) if level else 0

    def look(level: int) -> int:
        return into(level)

    def into(level: int) -> int:
        return leave(level)

    def leave(level: int) -> int:
        return enter(level - 1)

    return enter(entry.data.count(b"[")) == 0


def _deep(size: int) -> None:
    """Submit `size` nested lists to a rule that walks them."""
    ledger = Data(CHAIN, parameters={"rule": "walk"}, rule=_walk)
    _succeeds(ledger, sign_entry(sample_key(0), chain_id=CHAIN, data=b"[" * size + b"]" * size), DictState({}))


class _Own(OwnLedger):
    """A custom ledger whose actions do not validate their arguments. `book` is its state, and `who` the sender."""

    name = "own"

    def do_date(self, book: OpenBook, who: str, value: Any) -> None:
        book["at"] = datetime.fromtimestamp(value, UTC).isoformat()

    def do_repeat(self, book: OpenBook, who: str, value: Any) -> None:
        book["all"] = ["x"] * (value if value > 10**12 else value % 100)

    def do_sum(self, book: OpenBook, who: str, value: Any) -> None:
        book["sum"] = self._sum(value)

    def do_keep(self, book: OpenBook, who: str, value: Any) -> None:
        book[value] = value

    def _sum(self, value: int) -> int:
        return value + self._sum(value - 1) if value > 0 else 0


def _odd(size: int) -> None:
    """Submit the action and unusual argument that `size` selects."""
    actions = ("date", "repeat", "sum", "keep")
    action = [actions[size % len(actions)], _ODD[size // len(actions) % len(_ODD)]]
    _succeeds(_Own(CHAIN), sign_action(sample_key(0), chain_id=CHAIN, nonce=0, action=action), DictState({}))


def _dust(size: int) -> None:
    """Check that a payment writes hardly more bytes after its receiver got `size` outputs of 1 than before."""
    payer, owner = sample_key(0), sample_key(1).address
    ledger = Coins(CHAIN, parameters={"indexBySize": True})
    state = DictState(ledger.genesis({text_of(0): {"balance": MONEY}}))
    purse = Coin(genesis_hash(payer.address), 0, Output(MONEY, lock_to(payer.address)))
    bytes_written = []
    for number, count in enumerate((1, size, 1), 1):
        raw, fee = b"", 0
        # Raise the fee until the hash begins with a zero byte, so that all outputs share a hash prefix.
        while not raw or keccak256(raw)[0]:
            fee += 1
            change = Output(purse.output.amount - count - fee, lock_to(payer.address))
            raw = sign_spend(CHAIN, [purse], [Output(1, lock_to(owner))] * count + [change], [[payer]])
        purse, before = Coin(keccak256(raw), count, change), dict(state.entries)
        context = BlockContext(number, number, bytes(20), 0, GAS_LIMIT_DEFAULT)
        ledger.execute(context, [ledger.decode(raw)], state, strict=True)
        bytes_written.append(sum(len(value) for key, value in state.entries.items() if before.get(key) != value))
    if bytes_written[2] > bytes_written[0] + LONGER_MAX:
        raise Unbounded(
            f"a payment to an owner of {size + 1} outputs writes {bytes_written[2]} bytes, before {bytes_written[0]}"
        )


def _elections(size: int) -> None:
    """Open an election after `size` elections of another organiser have closed."""
    listed = [
        {"id": f"e{number}", "question": "?", "choices": ["a", "b"], "voters": [], "closes": 1, "organiser": text_of(0)}
        for number in range(size)
    ]
    ledger = Poll(CHAIN, parameters={"elections": listed, "keepFailed": True, "rules": 2})
    state = DictState(ledger.genesis({text_of(account): {"balance": 1} for account in (0, 1)}))
    election = Election(b"new", b"?", (b"a", b"b"), 0, 9, 0, address(1))
    raw = sign_election(sample_key(1), chain_id=CHAIN, nonce=0, action=Open(election, ()))
    if not _succeeds(ledger, raw, state):
        raise Unbounded(f"{size} closed elections of one organiser keep another from opening one")


def _full_roll(size: int) -> None:
    """Check that the stake `size` can enter a roll that is full of stakes of 1 if and only if it is greater."""
    alloc: dict[str, Any] = {
        f"0x{number:040x}": {"balance": 1, "node": f"0x{number:064x}"} for number in range(1, MEMBERS_MAX + 1)
    }
    ledger = Bank(CHAIN, parameters={"rollByStake": True})
    state = DictState(ledger.genesis(alloc | {text_of(0): {"balance": size}}))
    data = entry_data(0, address(0), CHAIN)
    raw = sign_transaction(sample_key(0), chain_id=CHAIN, nonce=0, to=ROLL, data=data, gas=100_000)
    if (enters := _succeeds(ledger, raw, state)) != (size > 1):
        raise Unbounded(f"the stake {size} {'displaces' if enters else 'is locked out by'} a full roll of stakes of 1")


# Changes that leave a word looking the same.
_ALIKE: tuple[Callable[[str], str], ...] = (
    lambda text: text + " ",
    lambda text: "\u00a0" + text,
    lambda text: text[:1] + "\u200b" + text[1:],
    lambda text: text + "\u2060",
    lambda text: normalize("NFD", text),
    lambda text: text.replace("o", "\u043e"),
    lambda text: text.replace("A", "\u0391"),
    lambda text: text.replace(" ", "  "),
)


def _alike(size: int) -> None:
    """Check that an election with two look-alike choices, which `size` selects, cannot be opened."""
    choice = "Ann Zo\u00e9 Bo"
    first, second = (_ALIKE[number % len(_ALIKE)](choice) for number in (size, size // len(_ALIKE)))
    ledger = Poll(CHAIN, parameters={"keepFailed": True, "everyScript": True, "rules": 2})
    state = DictState(ledger.genesis({text_of(0): {"balance": 1}}))
    choices = tuple(text.encode() for text in (first, choice if second == first else second))
    raw = sign_election(
        sample_key(0), chain_id=CHAIN, nonce=0, action=Open(Election(b"new", b"?", choices, 0, 9, 0, address(0)), ())
    )
    if _succeeds(ledger, raw, state):
        raise Unbounded(f"an election has the choices {choices[0].decode()!a} and {choices[1].decode()!a}")


PROBES: Mapping[str, Callable[[int], None]] = {
    "deep": _deep,
    "odd": _odd,
    "dust": _dust,
    "elections": _elections,
    "alike": _alike,
    "roll": _full_roll,
}


def draw_probes(random: Random, turn: int) -> tuple[Probe, ...]:
    """Draw the cheap probes and one costly one, with sizes near the limits. The run's number `turn` selects that."""
    deep = Probe("deep", random.choice((1, 30, 150, 250, 1_000, 8_000)))
    cheap = (deep, *(Probe(name, random.below(1 << 16)) for name in ("odd", "odd", "alike")))
    dust, roll = Probe("dust", random.between(1, 100)), Probe("roll", random.choice((1, 2, MONEY)))
    few, all_allowed = Probe("elections", random.between(1, 3)), Probe("elections", ELECTIONS_MAX)
    costly = (roll, dust, few, roll, dust, few, dust, all_allowed)
    return (*cheap, costly[turn % len(costly)])


def run_probe(probe: Probe) -> str | None:
    """Run a probe; return a description of its finding, or None."""
    try:
        PROBES[probe.name](probe.size)
    except Unbounded as unbounded:
        return str(unbounded)
    except Exception as error:
        return f"{probe.name} {probe.size}: a node stops with {type(error).__name__}"
    return None
