"""Probes for missing limits: input that is cheap to send, but costly or fatal for a node.

Each *probe* creates a ledger (the application that executes transactions) and gives it one class of hostile input. It
fails if it raises `Unbounded`, or if the ledger raises anything but a refusal, which would stop a node. The probes
"deep" and "odd" look only for such an exception, and so ignore whether their transaction succeeds.

The randomised tests of ledgers call `draw_probes` and `run_probe`; a new probe belongs in `PROBES` and `draw_probes`.
Test account n has the key `sample_key(n)` and the address `address(n)`, which genesis writes as `text_of(n)`. The
*roll* is the validator registry, which an account enters by a transaction to the address `ROLL`.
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

CHAIN_ID = 21057
BALANCE = 10**18
# A payment may write this many more bytes if its receiver owns many outputs, since the stored numbers are longer.
EXTRA_BYTES_MAX = 64
# Arguments that the author of a custom ledger's action does not expect.
_ODD_ARGUMENTS: tuple[Any, ...] = (-1, 0, 2**31, 10**15, 10**17, 10**79, "\ud800", "", None, [], {"a": [0]}, True)


class Unbounded(Exception):
    """A ledger has no limit where it needs one."""


@dataclass(frozen=True)
class Probe:
    """One probe: `name` is a key of `PROBES`, whose function takes `size` as an amount or to select a variant."""

    name: str = "deep"
    size: int = 0

    def describe(self) -> str:
        """Describe the probe in one line."""
        return f"probe {self.name} {self.size}"


def _succeeds(ledger: Ledger, raw: bytes, state: DictState) -> bool:
    """Admit, propose and verify a transaction; return whether a block has it as successful. `state` is unchanged."""
    context = BlockContext(number=1, timestamp=1, beneficiary=bytes(20), base_fee=0, gas_limit=GAS_LIMIT_DEFAULT)
    try:
        transaction = ledger.decode(raw)
        ledger.admit(transaction, state)
    except Refused:
        return False
    # A proposer leaves out an invalid transaction, while a verifier (`strict`) rejects the whole block.
    proposed = ledger.execute(context, [transaction], DictState(dict(state.entries)), strict=False)
    try:
        verified = ledger.execute(context, [transaction], DictState(dict(state.entries)), strict=True)
    except InvalidBlock:
        return False
    return bool(proposed.included) and verified.receipts[0].succeeded


def _walk(entry: Entry, past: Past) -> bool:
    """Act as a user's validation rule that needs four stack frames for each nesting level of a value."""

    def first_frame(level: int) -> int:
        return second_frame(level) if level else 0

    def second_frame(level: int) -> int:
        return third_frame(level)

    def third_frame(level: int) -> int:
        return fourth_frame(level)

    def fourth_frame(level: int) -> int:
        return first_frame(level - 1)

    return first_frame(entry.data.count(b"[")) == 0  # True, unless the stack overflows


def _probe_deep_nesting(size: int) -> None:
    """Submit `size` nested lists to a recursive rule. No RecursionError may escape from the ledger."""
    ledger = Data(CHAIN_ID, parameters={"rule": "walk"}, rule=_walk)
    _succeeds(ledger, sign_entry(sample_key(0), chain_id=CHAIN_ID, data=b"[" * size + b"]" * size), DictState({}))


class _Own(OwnLedger):
    """A custom ledger whose actions do not validate their arguments. No exception of theirs may escape from it.

    `OwnLedger` executes the action `["date", value]` by calling `do_date`. `book` is the state, and `who` the sender.
    """

    name = "own"

    def do_date(self, book: OpenBook, who: str, value: Any) -> None:
        book["at"] = datetime.fromtimestamp(value, UTC).isoformat()

    def do_repeat(self, book: OpenBook, who: str, value: Any) -> None:
        # The list is either small, or so large that its allocation fails at once.
        book["all"] = ["x"] * (value if value > 10**12 else value % 100)

    def do_sum(self, book: OpenBook, who: str, value: Any) -> None:
        book["sum"] = self._sum(value)

    def do_keep(self, book: OpenBook, who: str, value: Any) -> None:
        book[value] = value

    def _sum(self, value: int) -> int:
        return value + self._sum(value - 1) if value > 0 else 0


def _probe_odd_argument(size: int) -> None:
    """Submit the action and unusual argument that `size` selects."""
    actions = ("date", "repeat", "sum", "keep")
    action = [actions[size % len(actions)], _ODD_ARGUMENTS[size // len(actions) % len(_ODD_ARGUMENTS)]]
    _succeeds(_Own(CHAIN_ID), sign_action(sample_key(0), chain_id=CHAIN_ID, nonce=0, action=action), DictState({}))


def _probe_dust(size: int) -> None:
    """Check that `size` tiny outputs of an owner hardly increase the bytes that a later payment to it writes."""
    payer, owner = sample_key(0), sample_key(1).address
    ledger = Coins(CHAIN_ID, parameters={"indexBySize": True})  # the index that must bound this cost
    state = DictState(ledger.genesis({text_of(0): {"balance": BALANCE}}))
    payer_coin = Coin(genesis_hash(payer.address), 0, Output(BALANCE, lock_to(payer.address)))
    bytes_written = []
    # Three blocks pay the owner one output, then `size` outputs, and then one again.
    for number, count in enumerate((1, size, 1), 1):
        raw, fee = b"", 0
        # Vary the fee until the hash begins with a zero byte. This is the worst case without `indexBySize`: an owner's
        # outputs with the same first byte then share one record, which each payment rewrites.
        while not raw or keccak256(raw)[0]:
            fee += 1
            change = Output(payer_coin.output.amount - count - fee, lock_to(payer.address))
            raw = sign_spend(CHAIN_ID, [payer_coin], [Output(1, lock_to(owner))] * count + [change], keys=[[payer]])
        payer_coin, before = Coin(keccak256(raw), count, change), dict(state.entries)  # the change has index `count`
        context = BlockContext(number, timestamp=number, beneficiary=bytes(20), base_fee=0, gas_limit=GAS_LIMIT_DEFAULT)
        ledger.execute(context, [ledger.decode(raw)], state, strict=True)
        bytes_written.append(sum(len(value) for key, value in state.entries.items() if before.get(key) != value))
    bytes_before, _, bytes_after = bytes_written
    if bytes_after > bytes_before + EXTRA_BYTES_MAX:
        raise Unbounded(
            f"a payment to an owner of {size + 1} outputs writes {bytes_after} bytes, before {bytes_before}"
        )


def _probe_closed_elections(size: int) -> None:
    """Check that an election can be opened after `size` others have closed (at time 1, which `_succeeds` uses)."""
    closed_elections = [
        {"id": f"e{number}", "question": "?", "choices": ["a", "b"], "voters": [], "closes": 1, "organiser": text_of(0)}
        for number in range(size)
    ]
    # Under version 1 of the `rules`, closed elections would count towards `ELECTIONS_MAX`. With `keepFailed`, a block
    # includes a failed action, with a receipt that says so.
    ledger = Poll(CHAIN_ID, parameters={"elections": closed_elections, "keepFailed": True, "rules": 2})
    state = DictState(ledger.genesis({text_of(account): {"balance": 1} for account in (0, 1)}))
    election = Election(b"new", b"?", (b"a", b"b"), opens=0, closes=9, reveals=0, organiser=address(1))
    raw = sign_election(sample_key(1), chain_id=CHAIN_ID, nonce=0, action=Open(election, voters=()))
    if not _succeeds(ledger, raw, state):
        raise Unbounded(f"{size} closed elections of one organiser keep another from opening one")


def _probe_full_registry(size: int) -> None:
    """Check that the stake `size` can enter a roll that is full of stakes of 1 if and only if it is greater."""
    # A genesis account with a "node" is on the roll, and its balance is its stake.
    alloc: dict[str, Any] = {
        f"0x{number:040x}": {"balance": 1, "node": f"0x{number:064x}"} for number in range(1, MEMBERS_MAX + 1)
    }
    ledger = Bank(CHAIN_ID, parameters={"rollByStake": True})  # a larger stake displaces the smallest
    state = DictState(ledger.genesis(alloc | {text_of(0): {"balance": size}}))
    data = entry_data(0, address(0), CHAIN_ID)  # account 0 registers test node 0
    raw = sign_transaction(sample_key(0), chain_id=CHAIN_ID, nonce=0, to=ROLL, data=data, gas=100_000)
    if (enters := _succeeds(ledger, raw, state)) != (size > 1):
        raise Unbounded(f"the stake {size} {'displaces' if enters else 'is locked out by'} a full roll of stakes of 1")


# Changes that leave a text looking the same: spaces, invisible characters, a split accent, Cyrillic o and Greek Alpha.
_LOOK_ALIKE_EDITS: tuple[Callable[[str], str], ...] = (
    lambda text: text + " ",
    lambda text: "\u00a0" + text,
    lambda text: text[:1] + "\u200b" + text[1:],
    lambda text: text + "\u2060",
    lambda text: normalize("NFD", text),
    lambda text: text.replace("o", "\u043e"),
    lambda text: text.replace("A", "\u0391"),
    lambda text: text.replace(" ", "  "),
)


def _probe_look_alikes(size: int) -> None:
    """Check that an election with two look-alike choices, which `size` selects, cannot be opened."""
    choice = "Ann Zo\u00e9 Bo"
    first, second = (
        _LOOK_ALIKE_EDITS[number % len(_LOOK_ALIKE_EDITS)](choice) for number in (size, size // len(_LOOK_ALIKE_EDITS))
    )
    # Version 2 of the `rules` is the first that refuses look-alike choices. `everyScript` turns off the test
    # `is_printable`, which would refuse some of them for another reason.
    ledger = Poll(CHAIN_ID, parameters={"keepFailed": True, "everyScript": True, "rules": 2})
    state = DictState(ledger.genesis({text_of(0): {"balance": 1}}))
    choices = tuple(text.encode() for text in (first, choice if second == first else second))  # never equal bytes
    raw = sign_election(
        sample_key(0),
        chain_id=CHAIN_ID,
        nonce=0,
        action=Open(Election(b"new", b"?", choices, opens=0, closes=9, reveals=0, organiser=address(0)), voters=()),
    )
    if _succeeds(ledger, raw, state):
        raise Unbounded(f"an election has the choices {choices[0].decode()!a} and {choices[1].decode()!a}")


PROBES: Mapping[str, Callable[[int], None]] = {
    "deep": _probe_deep_nesting,
    "odd": _probe_odd_argument,
    "dust": _probe_dust,
    "elections": _probe_closed_elections,
    "alike": _probe_look_alikes,
    "roll": _probe_full_registry,
}


def draw_probes(random: Random, turn: int) -> tuple[Probe, ...]:
    """Draw the cheap probes and the costly one that the run's number `turn` selects, with sizes near the limits."""
    deep = Probe("deep", random.choice((1, 30, 150, 250, 1_000, 8_000)))
    cheap = (deep, *(Probe(name, random.below(1 << 16)) for name in ("odd", "odd", "alike")))
    dust, roll = Probe("dust", random.between(1, 100)), Probe("roll", random.choice((1, 2, BALANCE)))
    few, all_allowed = Probe("elections", random.between(1, 3)), Probe("elections", ELECTIONS_MAX)
    costly = (roll, dust, few, roll, dust, few, dust, all_allowed)  # repeats set how often each one runs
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
