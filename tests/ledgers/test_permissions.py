"""Tests of permissions in the ledgers: admission, block validity, changes, and creations on both machines."""

from dataclasses import replace
from functools import partial

import pytest

from raclette.chain.dict_state import DictState
from raclette.chain.genesis import Genesis, even_alloc, make_genesis_block
from raclette.chain.transaction import sign_transaction
from raclette.chain.trie.bulk import root_of_state
from raclette.exams.ledger.suite import LedgerSamples, check_ledger
from raclette.exams.ledgers import ALICE, BOB, CAROL, CHAIN, CONTEXT, DAVE, GARBAGE, alloc_of
from raclette.lab.ethereum.assembly import assemble
from raclette.ledgers import kit, ledger_of, make_ledger, poll
from raclette.ledgers.bank import Bank
from raclette.ledgers.data import Data, sign_entry
from raclette.ledgers.evm.contract import Authorization, Message
from raclette.ledgers.evm.ledger import Evm
from raclette.ledgers.evm.machines import machine_called
from raclette.ledgers.permissions import PERMISSIONS_ADDRESS, Change, format_subject
from raclette.primitives.errors import ConfigError, InvalidBlock, Misuse, Refused
from raclette.rpc.config import RpcLimits
from raclette.rpc.traces.budget import Bounded, Budget

A, B, C, D = (format_subject(key.address) for key in (ALICE, BOB, CAROL, DAVE))
NODE = b"\x5a" * 32
ALLOC = alloc_of(dict.fromkeys((ALICE, BOB, CAROL, DAVE), 10**18))
ELECTIONS = [{"id": f"e{n}", "question": "?", "choices": ["a", "b"], "voters": "alloc"} for n in range(3)]


class Counter(kit.OwnLedger):
    name = "counter"

    def do_add(self, book, who, number):
        book["sum"] = book.get("sum", 0) + number


def pay(key, nonce, to=DAVE.address, **fields):
    return sign_transaction(key, chain_id=CHAIN, nonce=nonce, to=to, **{"gas": 300_000} | fields)


def evm(machine):
    return lambda chain_id, parameters: Evm(chain_id, parameters=parameters, machine=machine_called(machine))


# Ledger -> its constructor, further parameters, and an account's ordinary transaction with a nonce.
LEDGERS = {
    "bank": (Bank, {}, pay),
    "evm-plain": (evm("plain"), {}, partial(pay, gas=21_000)),
    "evm-native": (evm("native"), {}, partial(pay, gas=21_000)),
    "poll": (
        poll.Poll,
        {"elections": ELECTIONS},
        lambda key, nonce: poll.sign_action(key, chain_id=CHAIN, nonce=nonce, action=poll.Vote(b"e%d" % nonce, 0)),
    ),
    "data": (Data, {}, lambda key, nonce: sign_entry(key, chain_id=CHAIN, data=b"%d" % nonce)),
    "kit": (Counter, {}, lambda key, nonce: kit.sign_action(key, chain_id=CHAIN, nonce=nonce, action=["add", 1])),
}


class World:
    """A ledger on which Alice administers and Bob may send."""

    def __init__(self, name, alloc=ALLOC, **section):
        make, parameters, self.act = LEDGERS[name]
        section = {"admin": [A], "send": [B], "connect": []} | section
        self.make = lambda: make(CHAIN, parameters=parameters | {"permissions": section})
        self.name, self.ledger = name, self.make()
        self.state = DictState(self.ledger.genesis(alloc))

    def change(self, key, nonce, line, **fields):
        data = line.lower().encode()
        if self.name == "data":
            return sign_entry(key, chain_id=CHAIN, data=PERMISSIONS_ADDRESS + nonce.to_bytes(8) + data)
        return pay(key, nonce, PERMISSIONS_ADDRESS, data=data, gas=40_000, **fields)

    def block(self, *raws, strict=True):
        state = DictState(dict(self.state.entries))
        result = self.ledger.execute(CONTEXT, map(self.ledger.decode, raws), state, strict=strict)
        self.state = state
        return result

    def refusal(self, raw):
        """Return the reason for which admission, a proposer and a validator all refuse the transaction."""
        transaction = self.ledger.decode(raw)
        with pytest.raises(Refused) as refused:
            self.ledger.admit(transaction, self.state)
        with pytest.raises(InvalidBlock) as invalid:
            self.block(raw)
        assert self.block(raw, strict=False).refused == [(transaction, refused.value.reason)]
        assert invalid.value.reason == refused.value.reason
        return refused.value.reason

    def held(self, subject):
        return self.ledger.query("permissions", [subject], self.state)


each_ledger = pytest.mark.parametrize("name", LEDGERS)


@pytest.mark.slow
@each_ledger
def test_send_follows_grant_and_revocation_from_the_next_block(name):
    world = World(name)
    assert world.refusal(world.act(CAROL, 0)) == "not-permitted"
    grant = world.change(ALICE, 0, f"grant send {C}")
    with pytest.raises(InvalidBlock, match="transaction 1"):
        world.block(grant, world.act(CAROL, 0))
    world.block(grant)
    assert world.held(C) == ["send"]
    done = world.block(world.change(ALICE, 1, f"revoke send {C} {B}"), world.act(CAROL, 0), world.act(BOB, 0))
    assert [receipt.succeeded for receipt in done.receipts] == [True] * 3
    assert world.refusal(world.act(CAROL, 1)) == world.refusal(world.act(BOB, 1)) == "not-permitted"
    assert world.refusal(grant) in ("nonce-too-low", "duplicate")


@pytest.mark.slow
@each_ledger
def test_admission_reports_a_repetition_before_a_revocation(name):
    world = World(name)
    raw = world.act(BOB, 0)
    world.block(raw, world.change(ALICE, 0, f"revoke send {B}"))
    with pytest.raises(Refused) as refused:
        world.ledger.admit(world.ledger.decode(raw), world.state)
    assert refused.value.reason == ("duplicate" if name == "data" else "nonce-too-low")


@pytest.mark.slow
@each_ledger
def test_ledger_exam_passes_with_permissions(name):
    world = World(name)
    valid = [world.act(BOB, 0), world.change(ALICE, 0, f"grant send {D}"), world.act(ALICE, 1), world.act(BOB, 1)]
    invalid = [world.act(CAROL, 0), world.change(BOB, 0, f"grant admin {B}")]
    check_ledger(world.make, LedgerSamples(ALLOC, CONTEXT, valid, invalid, GARBAGE))


@pytest.mark.slow
@each_ledger
def test_one_administrator_always_remains(name):
    world = World(name)
    assert world.refusal(world.change(ALICE, 0, f"revoke admin,send {B} {A}")) == "own-admin"
    world.block(world.change(ALICE, 0, f"grant admin {C}"))
    done = world.block(world.change(CAROL, 0, f"revoke admin {A}"), world.change(ALICE, 1, f"revoke admin {C}"))
    assert [receipt.succeeded for receipt in done.receipts] == [True, False]
    assert (world.held(A), world.held(C)) == ([], ["admin", "send"])


@pytest.mark.parametrize(
    "line",
    ["", "grant", "grant send", f"give send {C}", f"grant sned {C}", f"grant deploy {C}", f"grant send {C} ",
     f"grant connect {C}", f"grant send 0x{NODE.hex()}", f"grant send,connect {C}", f"grant send {C[:-1]}g",
     f"grant send {C[:20]}é{C[22:]}", f"grant send 0x{'0' * 19}  {'0' * 19}"],
)  # fmt: skip
def test_malformed_change_is_invalid(line):
    world = World("bank")
    assert world.refusal(world.change(ALICE, 0, line)) == "bad-permission-change"


def test_change_takes_no_money_and_round_trips():
    world, change = World("bank"), Change(True, ("connect",), (NODE,))
    assert Change.decode(change.encode()) == change
    assert world.refusal(world.change(ALICE, 0, change.encode().decode(), value=1)) == "bad-permission-change"
    world.block(world.change(ALICE, 0, change.encode().decode()))
    assert world.ledger.query("permissions", [], world.state) == {
        "admin": {"count": 1, "holders": [A]},
        "send": {"count": 1, "holders": [B]},
        "connect": {"count": 1, "holders": [f"0x{NODE.hex()}"]},
    }
    assert world.held(NODE.hex()) == ["connect"]
    for arguments in (["bob"], [5], [A, B], ["z" * 64]):
        with pytest.raises(Misuse):
            world.ledger.query("permissions", arguments, world.state)


@pytest.mark.parametrize("name", ["bank", "evm-plain"])
@pytest.mark.parametrize("code", [None, "", "0x"])
def test_account_of_genesis_with_empty_code_may_send(name, code):
    assert World(name, {C: {"balance": 1, "code": code}}, send="alloc").held(C) == ["send"]


def test_data_change_is_no_entry_and_skips_the_rule():
    world = World("data")
    section = {"admin": [A], "send": []}
    world.ledger = Data(CHAIN, parameters={"rule": "none", "permissions": section}, rule=lambda entry, past: False)
    world.block(world.change(ALICE, 0, f"grant send {C}"))
    assert (world.held(C), world.ledger.query("count", [], world.state)) == (["send"], 0)


def test_kit_ledger_keeps_its_own_parameter_called_permissions():
    own = type("Own", (Counter,), {"parameters": ("permissions",)})(CHAIN, parameters={"permissions": 7})
    assert (own.chosen, own.permission_rules) == ({"permissions": 7}, None)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["evm-plain", "evm-native"])
@pytest.mark.parametrize("creation", ["0 0 0 CREATE", "0 0 0 0 CREATE2"])
@pytest.mark.parametrize("through", ["0 {} GAS CALL", "{} GAS DELEGATECALL", "0 {} GAS CALLCODE"])
def test_creation_is_judged_by_the_origin(name, creation, through):
    factory, proxy = b"\xfa" * 20, b"\xfb" * 20
    inner = through.format(f"0x{factory.hex()}")
    codes = {factory: f"{creation} 0 SSTORE", proxy: f"0 0 0 0 {inner} 0 MSTORE 32 0 RETURN"}
    contracts = {format_subject(at): {"code": assemble(code).hex()} for at, code in codes.items()}
    world = World(name, ALLOC | contracts, send="alloc", deploy=[format_subject(factory)])
    assert (world.held(C), world.held(format_subject(proxy))) == (["send"], [])
    ledger, call = world.ledger, Message(BOB.address, 0, factory, 0, b"", 300_000)
    assert world.refusal(pay(BOB, 0, None)) == "not-permitted"
    assert ledger.call(call, CONTEXT, world.state).error == "creation-not-permitted"
    traced = ledger.call_and_write(
        call, CONTEXT, DictState(dict(world.state.entries)), strict=True, watcher=Bounded(Budget(RpcLimits()))
    )
    assert traced.error == "creation-not-permitted"
    assert ledger.call(call._replace(to=proxy), CONTEXT, world.state).output == bytes(32)
    delegation = (Authorization(CHAIN, factory, 0, CAROL.address),)
    for forbidden in (call._replace(to=None), call._replace(authorizations=delegation)):
        with pytest.raises(Refused, match=f"raclette permissions grant {B} deploy"):
            ledger.call(forbidden, CONTEXT, world.state)
    signed = ledger.decode(pay(BOB, 0))
    with pytest.raises(Refused, match="deploy"):
        ledger.admit(replace(signed, detail=signed.detail._replace(authorizations=delegation)), world.state)

    done = world.block(world.change(ALICE, 0, f"grant deploy {B}"), pay(BOB, 0, factory), pay(BOB, 1, proxy))
    assert [receipt.succeeded for receipt in done.receipts] == [True, False, True]
    assert ledger.slot(factory, 0, world.state) == ledger.slot(proxy, 0, world.state) == 0
    assert ledger.call(call, CONTEXT, world.state).succeeded
    assert all(receipt.succeeded for receipt in world.block(pay(BOB, 2, proxy), pay(BOB, 3, None)).receipts)
    assert ledger.slot(factory if through.endswith(" CALL") else proxy, 0, world.state) != 0


@pytest.mark.parametrize(
    ("ledger", "section", "words"),
    [
        ("bank", True, "administrators and a restriction"),
        ("bank", {"admin": [], "send": []}, "administrators and a restriction"),
        ("bank", {"admin": [A]}, "administrators and a restriction"),
        ("bank", {"admin": "alloc", "send": []}, "admin is 'alloc'; accepted: a list of addresses"),
        ("bank", {"admin": [A], "sned": []}, 'did you mean "send"'),
        ("bank", {"admin": [A], "deploy": []}, "deploy needs a ledger with contracts"),
        ("evm", {"admin": [A], "send": ["bob"]}, r"send\[0\]"),
        ("poll", {"admin": [A], "connect": [A]}, "is not a node id"),
        ("coins", {"admin": [A], "send": []}, "no senders"),
    ],
)
def test_genesis_with_bad_permissions_is_refused(ledger, section, words):
    with pytest.raises(ConfigError, match=words):
        make_ledger(ledger, {"permissions": section}, CHAIN)


@pytest.mark.parametrize(
    ("ledger", "expected"),
    [
        ("bank", "c7315bc08f5c81f9"),
        ("evm", "264ece31f75c7199"),
        ("poll", "1c0af2a361d8d9ce"),
        ("data", "379330d5192afbbd"),
    ],
)
def test_genesis_without_permissions_keeps_its_hash(ledger, expected):
    genesis = Genesis("nakamoto", ledger, alloc=even_alloc(3, 10**18))
    assert make_genesis_block(genesis, ledger_of(genesis), root_of_state)[0].hash.hex()[:16] == expected
