"""Tests of the CSV exports of an account's history and of a tally, by command and from the explorer."""

import asyncio
import csv
import io
from collections.abc import Iterator
from contextlib import closing
from decimal import Decimal
from itertools import count
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import AsyncMock

import httpx
import pytest
from dev_world import World as DevWorld

from cli.shell import BALANCE, MiningBackend, Shell, serve
from raclette.chain.genesis import Genesis, even_alloc
from raclette.cli.accounts import history
from raclette.explorer.pages import exports
from raclette.explorer.site import Explorer
from raclette.ledgers import written_out
from raclette.node.horizon import Horizon
from raclette.primitives.hashing import keccak256
from raclette.rpc import account_history
from raclette.store.spreadsheets import Amount, as_cell, secret_tally_csv, tally_csv, to_csv
from raclette.wallet.client import RpcClient

SIGNS = {"in": 1, "out": -1, "self": 0, "": 0}


def read(content: bytes) -> list[dict[str, str]]:
    assert content.startswith(b"\xef\xbb\xbf")
    return list(csv.DictReader(io.StringIO(content.decode("utf-8-sig"), newline="")))


def net_wei(rows: list[dict[str, str]]) -> int:
    coins = [row for row in rows if not row["token"]]
    assert all(Decimal(row["coins"] + "e18") == int(row["exact"].removesuffix(" wei")) for row in coins)
    return sum(SIGNS[row["direction"]] * int(row["exact"].removesuffix(" wei")) for row in coins)


@pytest.mark.parametrize(
    "text", ["=1+1", "+1", "-1", "@A1", " =1", "\t=1", "\r=1", "\uff1d1", "a;=1", 'a;"=1', "a\n=1"]
)
@pytest.mark.parametrize("separator", ",;")
def test_no_cell_begins_a_formula_with_either_separator(text: str, separator: str) -> None:
    (row,) = csv.reader(io.StringIO(to_csv([("x", text)]).decode("utf-8-sig"), newline=""), delimiter=separator)
    assert [cell for cell in row if cell.strip(' "').startswith(tuple("=+-@\uff1d"))] == []


def test_csv_quotes_both_separators_and_changes_only_the_point_of_amounts() -> None:
    row = (Amount("7.50"), "1.5", "a;b", 'a,"=1')
    assert to_csv([row]).decode("utf-8-sig") == '7.50,1.5,"a;b","a,""=1"\r\n'
    assert to_csv([row], ";").decode("utf-8-sig") == '"7,50";1.5;"a;b";"a,\'""=1"\r\n'


@pytest.mark.slow
def test_history_needs_a_known_zone_only_for_a_period(shell: Shell, node: object) -> None:
    shell.env["TZ"] = "Mars"
    assert shell("wallet", "history", "0x" + "12" * 20).code == 0
    assert "--zone" in shell("wallet", "history", "0x" + "12" * 20, "--year=2026").err


def test_ordinary_cells_are_unchanged() -> None:
    assert list(map(as_cell, ("Käse-Fondue; 寿司", 7, None, True))) == ["Käse-Fondue; 寿司", "7", "", "yes"]


@pytest.mark.slow
@pytest.mark.parametrize("ledger", ["bank", "coins"])
def test_history_adds_up_to_the_balance_over_several_pages(
    ledger: str, shell: Shell, people: object, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(history, "_PAGE", 1)
    for world in serve(backend=MiningBackend(Genesis("pbft", ledger, 4242, alloc=even_alloc(5, BALANCE), base_fee=7))):
        shell.env["RACLETTE_RPC"] = world.url
        for words in (("bob", "1.000000000000000001"), ("alice", "0.5", "--from", "bob"), ("bob", "2")):
            assert shell("send", *words).code == 0
        assert "rows to" in shell("wallet", "history", "alice", "--csv", str(tmp_path / "a.csv")).out
        rows = read((tmp_path / "a.csv").read_bytes())
        assert BALANCE + net_wei(rows) == int(shell("balance", "alice", "--json").json["alice"])
        assert [row["coins"] for row in rows if row["kind"] == "payment" and row["direction"] != "self"] == [
            "1.000000000000000001",
            "0.5",
            "2",
        ]
        assert len(shell("wallet", "history", "alice", "--json").json) == len(rows)
        assert "fee" in shell("wallet", "history", "alice").out


@pytest.fixture
def world(shell: Shell) -> Iterator[DevWorld]:
    with closing(DevWorld()) as made:
        shell.env["RACLETTE_RPC"] = made.url
        yield made


@pytest.mark.slow
def test_history_has_transfers_by_contracts_and_tokens_and_is_never_cut(
    shell: Shell, world: DevWorld, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    owner = world.accounts[1]
    before = world.number("eth_getBalance", owner, "latest")
    (vault, of_vault), (token, of_token) = world.create("Vault"), world.create("Token", "=Cheese", "CHS")
    world.send(to=token, data="0x" + of_token.call("mint", bytes.fromhex(owner[2:]), 2**200).hex())
    for fields in (
        {"to": vault, "value": "0x9", "data": "0x" + of_vault.call("deposit").hex()},
        {"to": vault, "data": "0x" + of_vault.call("withdraw").hex()},
        {"to": token, "value": "0x5", "gas": hex(100_000)},
    ):
        world.send(**{"from": owner}, **fields)
    link = f"/history.csv/{owner.lower()}"
    assert f'href="/explorer{link}"' in world.visit(f"/address/{owner}").text
    answer = world.visit(link)
    assert answer.headers["content-disposition"].startswith("attachment")
    rows = read(answer.content)
    assert [(row["kind"], row["exact"], row["succeeded"]) for row in rows if row["kind"] != "fee"] == [
        ("token", f"{2**200} units", "yes"),
        ("payment", "9 wei", "yes"),
        ("payment", "0 wei", "yes"),
        ("internal", "9 wei", "yes"),
        ("payment", "0 wei", "no"),
    ]
    assert before + net_wei(rows) == world.number("eth_getBalance", owner, "latest")
    assert shell("wallet", "history", owner, "--zone=UTC", "--csv", str(tmp_path / "a.csv")).code == 0
    assert (tmp_path / "a.csv").read_bytes() == answer.content
    monkeypatch.setattr(exports, "ROWS_MAX", len(rows) - 1)
    assert (world.visit(link).status_code, "raclette wallet history" in world.visit(link).text) == (422, True)
    assert [world.visit(place).status_code for place in ("/history.csv/x", "/tally.csv/x")] == [404, 404]


@pytest.mark.slow
def test_history_of_a_development_chains_beneficiary_has_the_fees_of_impersonated_senders(world: DevWorld) -> None:
    miner, whale = "0x" + "77" * 20, "0x" + "88" * 20
    world.ask("anvil_setCoinbase", miner)
    world.ask("anvil_setBalance", whale, hex(10**19))
    world.ask("anvil_impersonateAccount", whale)
    for fees in ({"maxPriorityFeePerGas": "0x7"}, {"gasPrice": hex(3 * 10**9)}):
        world.send(**{"from": whale}, to=world.accounts[1], **fees)
    rows = read(world.visit(f"/history.csv/{miner}").content)
    assert [(row["kind"], row["transaction"], row["from"]) for row in rows] == [("fee-income", "", "")] * 2
    assert net_wei(rows) == world.number("eth_getBalance", miner, "latest")


@pytest.mark.slow
def test_history_prints_tokens_in_their_unit_and_never_without_the_address(shell: Shell, world: DevWorld) -> None:
    owner = world.accounts[1]
    token, of_token = world.create("Token", "Cheese", "CHS\x1b[2J")
    world.send(to=token, data="0x" + of_token.call("mint", bytes.fromhex(owner[2:]), 12345 * 10**16).hex())
    assert f'123.45 "chs[2j" {token.lower()}' in shell("wallet", "history", owner).out.lower()
    world.ask("anvil_setCode", token, "0x5f5ffd")
    assert f"{12345 * 10**16} units of {token.lower()}" in shell("wallet", "history", owner).out.lower()


@pytest.mark.slow
@pytest.mark.parametrize(
    "page",
    [
        {"entries": [], "next": "0x01"},
        {"entries": [{}], "next": None},
        {"entries": [{"time": -(2**60), "amount": "1", "token": None}], "next": None},
        None,
    ],
)
def test_history_writes_nothing_after_a_false_page(
    page: object, shell: Shell, node: object, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    call = RpcClient.call

    async def answer(client: RpcClient, method: str, *params: object) -> object:
        return page if method == "raclette_history" else await call(client, method, *params)

    monkeypatch.setattr(RpcClient, "call", answer)
    outcome = shell("wallet", "history", "0x" + "12" * 20, "--csv", str(tmp_path / "a.csv"))
    assert (outcome.code > 0, "node's answer" in outcome.err, (tmp_path / "a.csv").exists()) == (True, True, False)


@pytest.mark.slow
@pytest.mark.parametrize("rows", [0, 100])
def test_history_ends_if_the_pages_do_not(
    rows: int, shell: Shell, node: object, monkeypatch: pytest.MonkeyPatch
) -> None:
    call, pages = RpcClient.call, count()

    async def answer(client: RpcClient, method: str, *params: object) -> object:
        if method != "raclette_history":
            return await call(client, method, *params)
        page = next(pages)
        assert page < 20
        return {"entries": [{}] * rows, "next": f"0x{(1 << 87) - page:022x}"}

    monkeypatch.setattr(RpcClient, "call", answer)
    monkeypatch.setattr(history, "ROWS_MAX", 1_000, raising=False)
    outcome = shell("wallet", "history", "0x" + "12" * 20)
    assert outcome.code > 0
    assert ("more than 1,000 rows" if rows else "do not advance") in outcome.err


@pytest.mark.slow
def test_history_of_an_unknown_name_does_not_blame_the_node(shell: Shell, node: object) -> None:
    said = shell.refusal(2, "wallet", "history", "zebra")
    assert ("zebra" in said, "malformed" in said) == (True, False)


@pytest.mark.slow
def test_history_shows_a_note_of_the_node_everywhere(
    shell: Shell, world: DevWorld, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    world.send(to=world.accounts[1], value="0x5")
    notes_of = account_history.notes_of
    pruned = SimpleNamespace(view=SimpleNamespace(genesis=SimpleNamespace(number=7, timestamp=0), first=0))
    pruned.horizon = lambda: Horizon(0, 8, 8)
    monkeypatch.setattr("raclette.rpc.methods.explorers.notes_of", lambda context: notes_of(pruned))
    outcome = shell("wallet", "history", world.accounts[1], "--zone=UTC", "--csv", str(tmp_path / "a.csv"))
    first, payment = read((tmp_path / "a.csv").read_bytes())
    assert (first["kind"], payment["exact"], payment["note"]) == ("note", "5 wei", "")
    assert "begins after block 7" in first["note"]
    assert first["note"] in outcome.err
    assert read(world.visit(f"/history.csv/{world.accounts[1]}").content) == [first, payment]


@pytest.mark.slow
def test_history_yields_to_the_node_within_one_large_log(world: DevWorld, monkeypatch: pytest.MonkeyPatch) -> None:
    # Logs TransferBatch from and to the caller, with the call's data.
    topic = keccak256(b"TransferBatch(address,address,address,uint256[],uint256[])").hex()
    world.ask("anvil_setCode", contract := "0x" + "c0" * 20, f"0x365f5f373333337f{topic}365fa4")
    world.send(to=contract, data="0x" + b"".join(n.to_bytes(32) for n in (64, 64, 500, *range(500))).hex())
    monkeypatch.setattr(asyncio, "sleep", turns := AsyncMock(wraps=asyncio.sleep))
    assert len(world.ask("raclette_history", world.accounts[0])["entries"]) == 502
    assert turns.await_count > 500


@pytest.mark.slow
def test_tally_is_the_same_file_by_command_and_download(shell: Shell, people: object, tmp_path: Path) -> None:
    election = {"id": "dinner", "question": "=1+1", "choices": ["@SUM(A1)", 'Käse, "alt"'], "voters": "alloc"}
    parameters = written_out("poll", {"elections": [election]})
    genesis = Genesis("pbft", "poll", 4242, ledger_parameters=parameters, alloc=even_alloc(5, BALANCE))
    for world in serve(backend=MiningBackend(genesis), site=Explorer()):
        shell.env["RACLETTE_RPC"] = world.url
        assert shell("election", "vote", "dinner", "@SUM(A1)").code == 0
        assert shell("election", "tally", "dinner", "--csv", str(tmp_path / "t.csv")).code == 0
        content = (tmp_path / "t.csv").read_bytes()
        assert [(row["question"], row["choice"], row["votes"], row["final"]) for row in read(content)] == [
            ("'=1+1", "'@SUM(A1)", "1", "no"),
            ("'=1+1", 'Käse, "alt"', "0", "no"),
        ]
        assert httpx.get(f"{world.url}/explorer/tally.csv/dinner", trust_env=False).content == content


def test_results_keep_answers_that_look_like_numbers_as_text():
    public = {"id": "rooms", "question": "Which?", "choices": ["007"], "counts": {"007": 4}, "winners": []}
    secret = {"id": "rooms", "questions": [{"question": "Which?", "answers": ["1-2"]}], "result": [[4]]}
    assert b"Which?,'007,4," in tally_csv(public)
    assert b"Which?,'1-2,4," in secret_tally_csv(secret)
