"""Tests of the ledger `community` on both hosts: parts, notary, limit per sender and capabilities."""

import hashlib
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

import pytest

from raclette.chain.dict_state import DictState
from raclette.chain.ledger import BlockContext, Execution, StateReader, optional_members
from raclette.chain.mempool import Mempool
from raclette.chain.transaction import sign_transaction, sign_transfer
from raclette.exams.ledgers import ALICE, BOB, CAROL, CHAIN, MINER, alloc_of
from raclette.ledgers import capabilities_of, make_ledger, traits_of
from raclette.ledgers.community import community, notary
from raclette.ledgers.community.entries import ENTRIES_ADDRESS, sign_entry
from raclette.ledgers.community.notary import NOTARY_ADDRESS, sign_stamp
from raclette.ledgers.community.sender_limit import DAY_S
from raclette.ledgers.poll import POLL_ADDRESS, Election, Open, Poll, Vote, sign_action
from raclette.ledgers.poll.queries import QUERIES
from raclette.primitives.errors import ConfigError, InvalidBlock, Misuse, Refused
from raclette.primitives.keys import AccountKey, checksum_address

FILE = hashlib.sha256(b"photo").digest()
ALLOC = alloc_of({ALICE: 1_000, BOB: 1_000})
DINNER = {"id": "dinner", "question": "What?", "choices": ["raclette", "fondue"], "voters": "alloc"}


class Town:
    """A ledger with its state, which makes blocks."""

    def __init__(self, **parameters: Any) -> None:
        self.ledger: Any = make_ledger("community", {"elections": [DINNER], **parameters}, CHAIN)
        self.state = DictState(self.ledger.genesis(ALLOC))
        self.height = 0

    def block(self, *raws: bytes, time: int = 100, strict: bool = True) -> Execution:
        self.height += 1
        context = BlockContext(self.height, time, MINER, 0, 30_000_000, reward=7)
        result: Execution = self.ledger.execute(context, map(self.ledger.decode, raws), self.state, strict=strict)
        return result

    def ask(self, path: str, *arguments: Any) -> Any:
        return self.ledger.query(path, arguments, self.state)


@pytest.fixture(params=[False, pytest.param(True, marks=pytest.mark.slow)], ids=["bank", "evm"])
def found(request: pytest.FixtureRequest) -> Callable[..., Town]:
    return partial(Town, contracts=request.param)


def pay(key: AccountKey, nonce: int) -> bytes:
    return sign_transfer(key, chain_id=CHAIN, nonce=nonce, to=CAROL.address, value=5)


def stamp(key: AccountKey, nonce: int) -> bytes:
    return sign_stamp(key, chain_id=CHAIN, nonce=nonce, digest=FILE)


def act(key: AccountKey, nonce: int, action: Any) -> bytes:
    return sign_action(key, chain_id=CHAIN, nonce=nonce, action=action)


def test_one_nonce_orders_all_kinds_and_a_failed_action_uses_it(found: Callable[..., Town]) -> None:
    town, add = found(), partial(sign_entry, ALICE, chain_id=CHAIN, data=b"1")
    votes = act(ALICE, 1, Vote(b"dinner", 1)), act(ALICE, 2, Vote(b"dinner", 0))
    raws = pay(ALICE, 0), *votes, add(nonce=3), add(nonce=4), stamp(ALICE, 5), pay(ALICE, 6)
    result = town.block(*raws)
    assert [receipt.succeeded for receipt in result.receipts] == [True, True, False, True, False, True, True]
    assert result.gas_used == sum(town.ledger.gas_for(one.detail.to, one.detail.data) for one in result.included)
    assert (town.ask("nonce", ALICE.address), town.ask("balance", ALICE.address), town.ask("count")) == (7, 990, 1)
    assert town.ask("tally", "dinner")["counts"] == {"raclette": 0, "fondue": 1}


def test_election_with_a_key_as_long_as_an_address_leaves_the_supply(found: Callable[..., Town]) -> None:
    town, election = found(), Election(b"a" * 19, b"Who?", (b"x", b"y"), 0, 5, 0, ALICE.address)
    assert town.block(act(ALICE, 0, Open(election, (CAROL.address,)))).receipts[0].succeeded
    assert town.block(act(CAROL, 0, Vote(b"a" * 19, 0))).receipts[0].succeeded, "a voter needs no money"
    assert town.ledger.supply(town.state.entries.items()) == 2_000 + 2 * 7
    assert town.ledger.idle_seconds == 1
    waits = []
    for _ in range(3):
        waits.append(town.ledger.awaits_block(town.state))
        town.block()
    assert waits == [True, True, False]


@pytest.mark.parametrize("first", [b"\x08", b"\x09"], ids=["election", "tally"])
def test_action_fails_if_its_senders_address_is_a_key_of_the_part(first: bytes) -> None:
    town, election = Town(), Election(b"a" * 19, b"Who?", (b"x", b"y"), 0, 5, 0, ALICE.address)
    odd = first + election.name
    town.block(act(ALICE, 0, Open(election, (odd, BOB.address))))
    vote, bobs = (town.ledger.decode(act(key, 0, Vote(election.name, 0))) for key in (CAROL, BOB))
    vote = replace(vote, sender=odd, inner=replace(vote.inner, sender=odd))
    result = town.ledger.execute(BlockContext(2, 100, MINER, 0, 10**6), [vote, bobs], town.state, strict=True)
    assert [receipt.succeeded for receipt in result.receipts] == [False, True]


@pytest.mark.parametrize("to", [POLL_ADDRESS, ENTRIES_ADDRESS, NOTARY_ADDRESS])
def test_parts_refuse_plain_transfers_and_too_little_gas(to: bytes, found: Callable[..., Town]) -> None:
    ledger = found().ledger
    with pytest.raises(Refused, match="takes no money"):
        ledger.decode(sign_transfer(ALICE, chain_id=CHAIN, nonce=0, to=to, value=1))
    data = ledger.decode(act(ALICE, 0, Vote(b"dinner", 0))).detail.data if to == POLL_ADDRESS else FILE
    with pytest.raises(Refused, match="intrinsic gas too low"):
        ledger.decode(
            sign_transaction(ALICE, chain_id=CHAIN, nonce=0, to=to, data=data, gas=ledger.gas_for(to, data) - 1)
        )


def test_notary_lists_authors_in_order_and_keeps_the_first_stamp(
    found: Callable[..., Town], monkeypatch: pytest.MonkeyPatch
) -> None:
    town = found()
    first = town.block(stamp(BOB, 0), time=100).included[0]
    assert town.ledger.admit(town.ledger.decode(stamp(BOB, 1)), town.state).futile[0] == "duplicate"
    later = town.block(stamp(BOB, 1), stamp(CAROL, 0), stamp(ALICE, 0), time=200)
    assert [receipt.succeeded for receipt in later.receipts] == [False, True, True]
    bobs = {"author": checksum_address(BOB.address), "time": 100, "block": 1, "transaction": "0x" + first.hash.hex()}
    assert town.ask("stamp", FILE.hex(), BOB.address) == bobs
    monkeypatch.setattr(notary, "LISTED_MAX", 2)
    pages = town.ask("stamps", FILE.hex()), town.ask("stamps", FILE.hex(), 2)
    authors = [[one["author"] for one in page["stamps"]] for page in pages]
    assert authors == [[bobs["author"], checksum_address(CAROL.address)], [checksum_address(ALICE.address)]]
    assert town.ask("stamps", "00" * 32) == {"count": 0, "stamps": []}
    with pytest.raises(Misuse, match="64 hex digits"):
        town.ask("stamps", "photo")


def test_sender_over_its_limit_waits_until_its_gas_has_drained(found: Callable[..., Town]) -> None:
    town = found(gasPerDay=42_000)
    town.block(pay(ALICE, 0), pay(ALICE, 1), pay(ALICE, 2), time=100)
    free = 100 + DAY_S // 2 + 1
    result = town.block(pay(ALICE, 3), pay(BOB, 0), time=free - 1, strict=False)
    assert ([one.sender for one in result.included], result.refused[0][1]) == ([BOB.address], "sender-limit")
    with pytest.raises(InvalidBlock, match="sender-limit"):
        town.block(pay(ALICE, 3), time=free - 1)
    # The mempool judges by its clock: the state of an idle chain stays as it is.
    waiting = town.ledger.decode(pay(ALICE, 3))
    with pytest.raises(Refused, match="can send again in 10 s"):
        Mempool(town.ledger, clock=lambda: free - 10).add(waiting, town.state)
    Mempool(town.ledger, clock=lambda: free).add(waiting, town.state)
    assert len(town.block(pay(ALICE, 3), time=free).included) == 1


def test_permission_to_send_covers_parts_and_administrators_have_no_limit(found: Callable[..., Town]) -> None:
    town = found(gasPerDay=1, permissions={"admin": [checksum_address(ALICE.address)], "send": []})
    for nonce in range(2):
        result = town.block(pay(ALICE, nonce), stamp(BOB, 0), act(BOB, 0, Vote(b"dinner", 0)), strict=False)
        assert (len(result.included), [reason for _, reason in result.refused]) == (1, ["not-permitted"] * 2)
    assert town.ask("stamps", FILE.hex())["count"] == town.ask("tally", "dinner")["cast"] == 0


def test_community_has_the_optional_members_of_its_parts(found: Callable[..., Town]) -> None:
    def declared(ledger: object) -> set[str]:
        absent = optional_members(None)._asdict()
        return {name for name, member in optional_members(ledger)._asdict().items() if member != absent[name]}

    ledger = found().ledger
    of_parts = {name for part in ledger._parts.values() for name in declared(part.ledger)}
    assert of_parts - declared(ledger) == {"check_after"}, "it does nothing with keepFailed, which community requires"


def test_parameters_and_queries_that_poll_gains_reach_the_host(monkeypatch: pytest.MonkeyPatch) -> None:
    class Richer(Poll):
        def __init__(self, chain_id: int, *, gas_limit: int, parameters: dict[str, Any]) -> None:
            self.colour = parameters.pop("colour")
            super().__init__(chain_id, gas_limit=gas_limit, parameters=parameters)

        def query(self, path: str, arguments: Sequence[Any], state: StateReader) -> Any:
            return self.colour if path == "colour" else super().query(path, arguments, state)

    monkeypatch.setattr(community, "Poll", Richer)
    monkeypatch.setattr(community, "POLL_PARAMETERS", (*community.POLL_PARAMETERS, "colour"))
    town = Town(colour="red")
    assert town.ask("colour") == "red"
    monkeypatch.setitem(QUERIES, "stamps", None)
    with pytest.raises(Misuse, match="two parts of the ledger community define the query 'stamps'"):
        Town(colour="red")


@pytest.mark.parametrize(
    ("parameters", "said"),
    [
        ({"freeGas": False}, "it must be true on community"),
        ({"keepFailed": False}, "it must be true on community"),
        ({"contracts": "yes"}, "accepted: true, false"),
        ({"gasPerDay": -1}, "gasPerDay"),
        ({"fork": "cancun"}, "fork is unknown"),
    ],
)
def test_genesis_refuses_parameters(parameters: dict[str, Any], said: str) -> None:
    with pytest.raises(ConfigError, match=said):
        make_ledger("community", parameters, CHAIN)


def test_genesis_refuses_code_at_the_address_of_a_part() -> None:
    with pytest.raises(ConfigError, match="reserved for notary"):
        make_ledger("community", {"contracts": True}, CHAIN).genesis({"0x" + NOTARY_ADDRESS.hex(): {"code": "0x00"}})


def test_capabilities_follow_from_genesis() -> None:
    plain = ("accounts", "payments", "names", "messages", "elections", "entries", "stamps")
    assert capabilities_of(Town().ledger) == traits_of("community").capabilities == plain
    chosen = traits_of("community", {"contracts": True}).capabilities
    assert capabilities_of(Town(contracts=True).ledger) == chosen == (*plain, "contracts")
    assert "contracts" not in traits_of("bank", {"contracts": True}).capabilities
