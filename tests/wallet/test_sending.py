"""Tests of the send path: a repeated command pays once, on every command that signs."""

import asyncio
import json
import shutil
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from cli.repeating_proxy import repeating
from cli.shell import PASSPHRASE, MiningBackend, Shell, World, serve, up_here
from rpc_world import BALANCE, CHAIN_ID, FakeBackend

from raclette.chain.genesis import Genesis
from raclette.chain.presets import even_alloc, sample_key
from raclette.cli.app import load
from raclette.cli.commands import ENTRIES
from raclette.cli.connection import at_node
from raclette.cli.output import REFUSED, USAGE, WAITS
from raclette.cli.sending import Sender
from raclette.ledgers import written_out
from raclette.primitives.errors import Refused
from raclette.wallet import coins, operations, pending_transactions, send_records, submission
from raclette.wallet.client import RpcClient
from raclette.wallet.folder import Wallet
from raclette.wallet.rpc_errors import RpcError

pytestmark = pytest.mark.slow

SHOP = "0x" + "be" * 20
PAY = ("send", SHOP, "5wei")
DINNER = {"id": "dinner", "question": "What?", "choices": ["raclette", "fondue"], "voters": "alloc"}
# Votes are taken in blocks 1 and 2, revealed in 3 to 8.
BOARD = {**DINNER, "id": "board", "closes": 3, "reveals": 9}
_LEDGER_NUMBERS = count()


class Halted(FakeBackend):
    """Backend of a proof-of-stake chain that is halted by default. `refusal` answers every transaction."""

    refusal: Refused | None = None
    mines_at_once = False

    async def submit(self, raw: bytes) -> bytes:
        if self.refusal is not None:
            raise self.refusal
        taken = await super().submit(raw)
        if self.mines_at_once:
            self.mine(final=True)
        return taken

    def host_info(self) -> dict[str, Any]:
        return super().host_info() | {"conditions": [{"name": "no-quorum", "detail": "no quorum"}]}

    def consensus(self) -> dict[str, Any]:
        return super().consensus() | {"protocol": "senate", "stake_age": 3}


@pytest.fixture(autouse=True)
def quick(people: Wallet, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pending_transactions, "PATIENCE_S", 0)
    monkeypatch.setattr(coins, "PATIENCE_S", 0)
    monkeypatch.setattr(pending_transactions, "STUCK_AFTER_S", 0)


@contextmanager
def node(
    shell: Shell, ledger: str = "bank", kind: type[FakeBackend] = Halted, accounts: int = 5, restricted: bool = False
) -> Iterator[World]:
    """Serve a node with an empty database to `shell`. Equal arguments give the same genesis hash."""
    elections = {"elections": [DINNER, BOARD], "organisers": ["0x" + sample_key(0).address.hex()]}
    parameters = written_out("poll", elections) if ledger == "poll" else {}
    if restricted:
        parameters["permissions"] = {"admin": elections["organisers"], "send": []}
    genesis = Genesis("senate", ledger, CHAIN_ID, ledger_parameters=parameters, alloc=even_alloc(accounts, BALANCE))
    former = shell.env["RACLETTE_RPC"]
    with contextmanager(serve)(backend=kind(genesis)) as world:
        shell.env["RACLETTE_RPC"] = world.url
        yield world
    shell.env["RACLETTE_RPC"] = former


def mine(world: World, *, final: bool = True) -> int:
    """Make a block and return the number of its transactions."""
    return len(world.do(lambda: world.backend.mine(final=final)).transactions)


def paid(shell: Shell) -> int:
    return int(shell("balance", SHOP, "--json").json[SHOP])


def submit(world: World, raw: str) -> str:
    return at_node(world.url, lambda client: client.call("eth_sendRawTransaction", f"0x{raw}"))


def records(people: Wallet) -> list[Path]:
    files = (people.folder / "waiting").rglob("*")
    return sorted(path for path in files if path.is_file() and path.parent.name != "signed")


# By command: its ledger, the commands that prepare it with a block each, its arguments, and other arguments.
SIGNING: dict[str, tuple[str, list[str], str, str]] = {
    "send": ("coins", [], "bob 3", "bob 4"),
    "register": ("bank", ["send zoe 5"], "zoe --from zoe", "zoey --from zoe"),
    "contract deploy": ("evm", [], "Token Brie BRI", "Token Brie BRIE"),
    "contract call": ("evm", [], f"{SHOP} f(uint256) 1 --send", f"{SHOP} f(uint256) 2 --send"),
    "ledger send": ("visitors", ["ledger send name ann"], "write one", "write two"),
    "ledger add": ("data", [], "one", "two"),
    "node enroll": ("bank", [], "data/node.key", "--leave"),
    "file share": ("bank", [], "note.txt --for bob", "note.txt"),
    "file stamp": ("community", [], "note.txt", "other.txt"),
    "election vote": ("poll", [], "board fondue", "board raclette"),
    "election reveal": ("poll", ["election vote board fondue", "election vote dinner fondue"], "board", "dinner"),
    "election open": ("poll", [], "tea Which? -c a -c b -v bob --lasting 50blocks", "tea Which? -c a -c c -v bob"),
    "election add-voters": ("poll", ["election open tea Which? -c a -c b -v bob"], "tea -v zoe", "tea -v alice"),
    "permissions grant": ("bank", [], "zoe send", "bob send"),
    "permissions revoke": ("bank", ["permissions grant zoe send"], "zoe send", "bob send"),
}


def test_every_command_that_signs_is_walked_and_has_id_and_again() -> None:
    commands = {entry.name: load(path) for path, entry in ENTRIES.items()}
    options = {name: {flag for one in command.params for flag in one.opts} for name, command in commands.items()}
    signing = {name for name, flags in options.items() if {"--from", "--wallet"} <= flags} - {"file get", "inbox"}
    # These move no coins, and read from the chain what is left to do: test_secret_elections.py.
    signing -= {f"election {step}" for step in ("close", "replace", "restart", "remove", "extend", "cancel")}
    # These need a currency: test_treasury_commands.py repeats them.
    signing -= {name for name in signing if name.startswith("treasury ")}
    assert signing == set(SIGNING)
    assert [name for name in signing if not {"--id", "--again"} <= options[name]] == []


@pytest.fixture
def prepared(
    command: str, shell: Shell, people: Wallet, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Iterator[World]:
    """A halted node on which the command of SIGNING can run."""
    ledger, preparation, _, _ = SIGNING[command]
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    people.keep("zoe", sample_key(9), PASSPHRASE)
    (tmp_path / "note.txt").write_text("for bob")
    (tmp_path / "other.txt").write_text("for zoe")
    if command == "node enroll":
        shell("node", "--id")
    if command == "ledger send":
        ledger = f"guests_{next(_LEDGER_NUMBERS)}"
        shell("new", "ledger", ledger)
    with node(shell, ledger, restricted=command.startswith("permissions")) as world:
        for line in preparation:
            assert (shell(*line.split(), "--no-wait").code, mine(world)) == (0, 1)
        yield world


@pytest.mark.parametrize("command", SIGNING)
@pytest.mark.parametrize("named", [(), ("--id", "order-7")], ids=["unnamed", "named"])
def test_repeated_command_sends_once(command: str, named: tuple[str, ...], shell: Shell, prepared: World) -> None:
    _, _, arguments, others = SIGNING[command]
    words = (*command.split(), *arguments.split(), *named, "--json")
    first = shell(*words)
    assert first.code == WAITS, first.err
    assert shell(*words).code in (WAITS, REFUSED)
    assert mine(prepared) == 1
    for _ in range(2 if named else 1):
        repeated = shell(*words)
        assert repeated.code == 0, repeated.err
        assert (repeated.json["hash"], repeated.json["sent_before"]) == (first.json["hash"], True)
    if named:
        assert "other contents" in shell.refusal(REFUSED, *command.split(), *others.split(), *named)
    assert mine(prepared) == 0


EQUAL_IDS = ("März 1", "März 1\r", " März 1\t", "\ufeffMärz\u00a01", "Ma\u0308rz 1", "Mä\u200b\u00adrz 1")


@pytest.mark.parametrize("first", EQUAL_IDS)
@pytest.mark.parametrize("is_old", [False, True], ids=["today", "0.22"])
def test_ids_that_look_equal_pay_once(first: str, is_old: bool, shell: Shell, monkeypatch) -> None:
    with node(shell, "bank", MiningBackend):
        with monkeypatch.context() as patch:
            if is_old:  # it named the record by the id as given
                patch.setattr(send_records, "id_key", str)
            sent = shell(*PAY, "--id", first, "--json").json
        for spelling in EQUAL_IDS:
            assert shell(*PAY, "--id", spelling, "--json").json == sent | {"sent_before": True, "id": spelling}
        for other in ("märz 1", "März1", "März 1."):
            assert "sent_before" not in shell(*PAY, "--id", other, "--json").json
        assert paid(shell) == 20


def test_two_records_of_0_22_whose_ids_look_equal_stay_apart(shell: Shell, monkeypatch) -> None:
    rows = (("5wei", "a\r"), ("6wei", "a "))
    with node(shell, "bank", MiningBackend):
        with monkeypatch.context() as patch:
            patch.setattr(send_records, "id_key", str)
            assert [shell("send", SHOP, amount, "--id", name).code for amount, name in rows] == [0, 0]
        assert all(shell("send", SHOP, amount, "--id", name, "--json").json["sent_before"] for amount, name in rows)
        assert paid(shell) == 11


@pytest.mark.parametrize("ledger", ["bank", "coins"])
def test_refusal_of_a_used_id_says_what_it_has_paid(ledger: str, shell: Shell) -> None:
    with node(shell, ledger) as world:
        sent = shell("send", SHOP, "9", "--id", "rent", "--json").json["hash"]
        other = ("send", SHOP, "8", "--id", "rent")
        assert f"{sent}, which is pending and will pay 9 to {SHOP}" in shell.refusal(REFUSED, *other).lower()
        mine(world)
        assert f"{sent}, which has paid 9 to {SHOP} in block 1" in shell.refusal(REFUSED, *other).lower()
    with node(shell, ledger):
        assert f"{sent}, which this node lacks and which may have been paid" in shell.refusal(REFUSED, *other)


@pytest.mark.parametrize("command", SIGNING)
@pytest.mark.parametrize("is_executed", [False, True], ids=["pending", "executed"])
def test_command_behind_a_repeating_proxy_sends_once(
    command: str, is_executed: bool, shell: Shell, prepared: World
) -> None:
    prepared.backend.mines_at_once = is_executed
    with repeating(shell) as submissions:
        sent = shell(*command.split(), *SIGNING[command][2].split(), "--json")
    assert (sent.code, len(submissions)) == (0 if is_executed else WAITS, 1), sent.err
    assert sent.json["already_known"]
    assert "already had" not in sent.err
    assert mine(prepared) == (0 if is_executed else 1)


@pytest.mark.parametrize("ledger", ["bank", "coins", "evm", "community"])
def test_equal_payments_all_arrive_behind_a_repeating_proxy(ledger: str, shell: Shell) -> None:
    with node(shell, ledger, MiningBackend), repeating(shell):
        for more in ((), (), ("--again",), ("--id", "a"), ("--id", "b"), ("--id", "a")):
            assert shell(*PAY, *more).code == 0
        assert paid(shell) == 25


@pytest.mark.parametrize(("ledger", "has_wallet"), [("bank", True), ("coins", True), ("bank", False)])
def test_equal_payments_of_the_same_moment_all_arrive(
    ledger: str, has_wallet: bool, shell: Shell, people: Wallet
) -> None:
    key, shop = sample_key(0), operations.Recipient(bytes.fromhex(SHOP[2:]), None, "shop")

    async def work(client: RpcClient) -> None:
        async def pay(keep: Any = None) -> Any:
            return await operations.send(client, key, shop, 5, keep=keep)

        sender = Sender("test", people.folder, True, False, None)
        await asyncio.gather(*(sender.send(client, key, (), pay) if has_wallet else pay() for _ in range(4)))

    with node(shell, ledger, MiningBackend), repeating(shell):
        at_node(shell.env["RACLETTE_RPC"], work)
        assert paid(shell) == 20


@pytest.mark.parametrize("ledger", ["bank", "coins"])
def test_faucet_behind_a_repeating_proxy_pays_once(ledger: str, shell: Shell, tmp_path: Path) -> None:
    with up_here(ledger, tmp_path / "network", shell), repeating(shell):
        shell("wallet", "new", "erin")
        assert shell("register", "erin", "--from", "erin", "--fund", "25", "--json").json["block"] == 2
        assert list(shell("balance", "erin", "--json").json.values()) == [str(25 * 10**18)]


def test_payment_with_a_stale_nonce_is_not_taken_for_an_earlier_one(shell: Shell) -> None:
    with node(shell) as lagging, node(shell, kind=MiningBackend) as world:
        stale = [lagging.url]

        def route(body: bytes) -> tuple[str, str]:
            return world.url, stale.pop() if stale and b"eth_getTransactionCount" in body else world.url

        shell(*PAY)
        with repeating(shell, route):
            assert (shell(*PAY).code, paid(shell), stale) == (0, 10, [])


@pytest.mark.parametrize("ledger", ["bank", "coins"])
@pytest.mark.parametrize("named", [(), ("--id", "rent")], ids=["unnamed", "named"])
@pytest.mark.parametrize("fault", ["lookup-lags", "lookup-fails", "second-node-refuses"])
def test_refused_copy_that_is_not_found_is_paid_once(
    ledger: str, named: tuple[str, ...], fault: str, shell: Shell, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(submission, "INCLUSION_TIMEOUT_S", 0)
    with node(shell, ledger) as lagging, node(shell, ledger, MiningBackend) as world:
        lagging.backend.refusal = Refused("pool-full")
        if fault == "lookup-fails":
            monkeypatch.setattr(lagging.backend.view, "locate", Mock(side_effect=OSError))

        def route(body: bytes) -> tuple[str, str]:
            if fault != "second-node-refuses" and b"eth_getTransactionByHash" not in body:
                return world.url, world.url
            return world.url, lagging.url

        with repeating(shell, route) as submissions:
            assert (shell(*PAY, *named).code, len(submissions)) == (REFUSED, 1)
        assert shell(*PAY, *named, "--json").json["sent_before"]
        assert paid(shell) == 5
        assert (shell(*PAY, *named).code, paid(shell)) == (0, 5 if named else 10)


@pytest.mark.parametrize("is_final", [False, True])
def test_pending_rival_does_not_free_a_payment(is_final: bool, shell: Shell) -> None:
    with node(shell) as first, node(shell) as second:
        shell("send", "bob", "1", "--no-wait")
        if is_final:
            mine(second)
        with repeating(shell, lambda _: (first.url, second.url if submissions else first.url)) as submissions:
            assert (shell(*PAY).code, len(submissions)) == ((WAITS, 2) if is_final else (REFUSED, 1))
        mine(second)
        shell(*PAY)
        mine(second)
        assert paid(shell) == 5


def test_refused_payment_binds_neither_its_id_nor_its_bytes(shell: Shell) -> None:
    with node(shell) as world:
        world.backend.refusal = Refused("pool-full")
        for key in "ab":
            shell.refusal(REFUSED, *PAY, "--id", key)
        world.backend.refusal, world.backend.mines_at_once = None, True
        for words in (PAY, (*PAY, "--id", "b"), ("send", SHOP, "1wei", "--id", "a")):
            assert shell(*words).code == 0
        assert paid(shell) == 11


@pytest.mark.parametrize("ledger", ["bank", "coins"])
def test_record_survives_a_node_that_has_not_synced(ledger: str, shell: Shell, people: Wallet) -> None:
    people.keep("zoe", sample_key(9), PASSPHRASE)
    with node(shell, ledger) as world:
        shell("send", "zoe", "1", "--no-wait")
        mine(world)
        assert shell(*PAY, "--from", "zoe").code == WAITS
        mine(world)
        with node(shell, ledger):
            assert shell(*PAY, "--from", "zoe").code in (REFUSED, WAITS)
        assert shell(*PAY, "--from", "zoe", "--json").json["sent_before"]
        assert (mine(world), paid(shell)) == (0, 5)


@pytest.mark.parametrize("ledger", ["bank", "coins"])
def test_record_ends_when_a_final_block_has_used_its_nonce_or_coin(ledger: str, shell: Shell) -> None:
    with node(shell, ledger):
        lost = shell(*PAY, "--json").json["hash"]
    with node(shell, ledger) as world:
        shell("send", "bob", "1", "--no-wait")
        mine(world, final=False)
        world.backend.refusal = Refused("conflict")
        assert f"sent before as {lost}" in shell.refusal(REFUSED, *PAY)
        world.backend.refusal = None
        mine(world)
        assert shell(*PAY, "--json").json["hash"] != lost
        assert (mine(world), paid(shell)) == (1, 5)


@pytest.mark.parametrize(("reason", "is_kept"), [("pool-full", False), ("node-failed", True)])
def test_first_refusal_ends_the_record_only_if_it_is_certain(
    reason: str, is_kept: bool, shell: Shell, people: Wallet
) -> None:
    with node(shell) as world:
        world.backend.refusal = Refused(reason)
        shell.refusal(REFUSED, *PAY)
    assert [path.suffix for path in records(people) if path.suffix] == [".open" if is_kept else ".refused"]


@pytest.mark.parametrize("named", [(), ("--id", "rent")])
def test_chain_with_the_same_id_leaves_the_record_alone(named: tuple[str, ...], shell: Shell) -> None:
    with node(shell) as world:
        assert shell(*PAY, *named).code == WAITS
        with node(shell, kind=MiningBackend, accounts=6):
            assert (shell(*PAY, *named).code, paid(shell)) == (0, 5)
        mine(world)
        assert (shell(*PAY, *named).code, mine(world), paid(shell)) == (0, 0, 5)


def test_each_payment_of_again_has_its_own_record(shell: Shell, people: Wallet) -> None:
    with node(shell) as world:
        sent = [shell(*PAY, *more, "--json").json["hash"] for more in ((), ("--again",))]
        mine(world)
        assert [shell(*PAY, "--json").json["hash"] for _ in sent] == sent
        assert records(people) == []


def test_ids_tell_equal_payments_apart_for_ever(shell: Shell, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(send_records, "RETRIES_S", -1)
    with node(shell, kind=MiningBackend):
        assert [shell(*PAY, "--id", key).code for key in ("März/../1", "april", "März/../1", "april")] == [0] * 4
        assert "another account" in shell.refusal(REFUSED, *PAY, "--id", "april", "--from", "bob")
        for wrong in (("--id", ""), ("--id", " "), ("--id", "\u00ad"), ("--id", "\ufe0f")):
            assert "--id" in shell.refusal(USAGE, *PAY, *wrong)
        assert paid(shell) == 10


@pytest.mark.parametrize("first", [("--id", "march"), ("--no-wait",)])
def test_node_that_is_behind_does_not_merge_two_payments(first: tuple[str, ...], shell: Shell) -> None:
    with node(shell) as world:
        shell(*PAY, *first)
        mine(world, final=False)
        with node(shell, kind=MiningBackend):
            assert "another command has sent" in shell.refusal(REFUSED, *PAY, "--id", "april")
        assert (shell(*PAY, "--id", "april").code, mine(world), paid(shell)) == (WAITS, 1, 10)


def test_record_of_a_success_is_deleted_after_the_pause(
    shell: Shell, people: Wallet, monkeypatch: pytest.MonkeyPatch
) -> None:
    with node(shell):
        shell(*PAY, "--no-wait")
        assert [path.suffix for path in records(people) if path.suffix] == [".done"]
        monkeypatch.setattr(send_records, "RETRIES_S", -1)
    with node(shell, kind=MiningBackend):  # it has lost the payment
        assert (shell(*PAY).code, paid(shell)) == (0, 5)
    assert records(people) == []


def test_failed_transaction_is_sent_anew_only_after_its_block_is_final(shell: Shell) -> None:
    with node(shell, "evm") as world:
        shell("contract", "deploy", "Token", "Brie", "BRI")
        mine(world)
        token = shell("contract", "deploy", "Token", "Brie", "BRI", "--json").json["address"]
        first = shell("send", token, "1", "--json").json["hash"]
        for is_final, included in ((False, 1), (True, 0)):
            assert mine(world, final=is_final) == included
            assert "That was an earlier attempt" in shell.refusal(REFUSED, "send", token, "1")
        assert shell("send", token, "1", "--json").json["hash"] != first


@pytest.mark.parametrize(("named", "code", "total"), [((), 0, 10), (("--id", "rent"), REFUSED, 5)])
def test_running_command_keeps_its_record(
    named: tuple[str, ...], code: int, total: int, shell: Shell, monkeypatch: pytest.MonkeyPatch
) -> None:
    call, meanwhile = RpcClient.call, []

    async def starts_another(client: RpcClient, method: str, *parameters: Any) -> Any:
        if method == "eth_getTransactionReceipt":
            monkeypatch.setattr(RpcClient, "call", call)
            with ThreadPoolExecutor(1) as thread:
                meanwhile.append(thread.submit(shell, *PAY, *named).result().code)
        return await call(client, method, *parameters)

    monkeypatch.setattr(RpcClient, "call", starts_another)
    with node(shell, kind=MiningBackend):
        assert (shell(*PAY, *named).code, meanwhile, paid(shell)) == (0, [code], total)


def test_wallet_that_cannot_record_a_payment_does_not_send_it(shell: Shell, people: Wallet) -> None:
    (people.folder / "waiting").touch()
    with node(shell, kind=MiningBackend):
        for options in ((), ("--id", "rent"), ("--again",)):
            assert str(people.folder / "waiting") in shell.refusal(USAGE, *PAY, *options)
        assert paid(shell) == 0


@pytest.mark.parametrize("damage", [lambda text: text[:20], lambda text: json.dumps(json.loads(text) | {"format": 3})])
def test_unreadable_record_stops_the_command(damage: Callable[[str], str], shell: Shell, people: Wallet) -> None:
    with node(shell) as world:
        shell(*PAY)
        mine(world)
        (record,) = people.folder.glob("waiting/*.open")
        record.write_text(damage(record.read_text()))
        assert str(record) in shell.refusal(USAGE, *PAY)
        assert mine(world) == 0


def test_command_of_several_transactions_resumes(shell: Shell, people: Wallet) -> None:
    key, shop, ran = sample_key(0), operations.Recipient(bytes.fromhex(SHOP[2:]), None, "shop"), []

    async def work(client: RpcClient) -> dict[str, Any]:
        async def step(keep: Any) -> Any:
            ran.append(keep.step)
            if ran == [0, 1]:
                raise RpcError(-32005, "limit exceeded")
            keep.details["place"] = keep.step
            return await operations.send(client, key, shop, 10**keep.step, keep=keep)

        return await Sender("test", people.folder, True, False, None).send(client, key, (), step, step, step)

    with node(shell, kind=MiningBackend) as world:
        with pytest.raises(RpcError):
            at_node(world.url, work)
        result = at_node(world.url, work)
        assert (ran, paid(shell), result["place"], "sent_before" in result) == ([0, 1, 1, 2], 111, 0, False)


# What version 0.2.0 left after `raclette send SHOP 5wei` on a halted chain.
FORMER = Path(__file__).with_name("waiting_of_0_2_0")


@pytest.mark.parametrize("tries_other_chain", [False, True])
def test_record_of_format_1_is_honoured_once(tries_other_chain: bool, shell: Shell, people: Wallet) -> None:
    with node(shell) as world:
        (stored,) = FORMER.iterdir()
        sent = submit(world, stored.read_text().split()[0])
        mine(world)
        shutil.copytree(FORMER, people.folder / "waiting", copy_function=shutil.copyfile)
        if tries_other_chain:
            with node(shell, kind=MiningBackend, accounts=6):
                assert ([shell(*PAY).code for _ in range(2)], paid(shell)) == ([0, 0], 10)
        assert (shell(*PAY, "--json").json["hash"], mine(world)) == (sent, 0)
        assert (shell(*PAY).code, mine(world)) == (WAITS, 1)


def test_refused_record_of_0_21_keeps_its_id_from_paying_twice(shell: Shell, people: Wallet) -> None:
    with node(shell, kind=MiningBackend) as world:
        (stored,) = FORMER.with_name("refused_of_0_21").glob("named/*")
        sent = submit(world, json.loads(stored.read_text())["steps"]["0"]["raw"])  # as if by a proxy
        shutil.copytree(FORMER.with_name("refused_of_0_21"), people.folder / "waiting", copy_function=shutil.copyfile)
        assert (shell(*PAY, "--id", "rent", "--json").json["hash"], paid(shell)) == (sent, 5)


def test_command_that_meets_a_pending_rival_without_finality_ends_and_names_its_record(
    shell: Shell, people: Wallet, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(submission, "PATIENCE_S", 0)
    monkeypatch.setattr(submission, "POLL_S", None)  # a wait fails
    with node(shell, kind=FakeBackend) as stale, node(shell, kind=FakeBackend) as world:
        monkeypatch.setattr(world.backend, "consensus", lambda: {"mines_on_request": True})
        shell("send", "bob", "1")
        with repeating(shell, lambda body: (world.url, stale.url if b'"pending"' in body else world.url)):
            shell.refusal(REFUSED, *PAY)
        (record,) = people.folder.glob("waiting/*.open")
        mine(world, final=False)
        said = shell.refusal(REFUSED, *PAY)
        assert f"delete {record}" in said
        assert "only a fork can still pay it" in said
        record.unlink()
        assert (shell(*PAY).code, mine(world), paid(shell)) == (0, 1, 5)


def test_payment_on_a_chain_without_stake_names_that_cause(shell: Shell, monkeypatch: pytest.MonkeyPatch) -> None:
    with node(shell) as world:
        host = world.backend.host_info() | {"conditions": [{"name": "no-stake", "detail": "no stake"}]}
        monkeypatch.setattr(world.backend, "host_info", lambda: host)
        assert shell(*PAY, "--json").json["waits"] == "no stake"
