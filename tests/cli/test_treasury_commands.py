"""Tests of `raclette treasury` on an in-process node. test_pages_run.py runs its guide on real ones."""

import csv
import re
import shlex
import time
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import patch

import pytest
from rpc_world import CHAIN_ID

from cli.repeating_proxy import repeating
from cli.shell import PASSPHRASE, MiningBackend, serve
from raclette.chain.genesis import Genesis
from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transaction
from raclette.cli import sample_network
from raclette.cli.output import REFUSED, USAGE, WAITS
from raclette.ledgers.community.treasury import queries
from raclette.ledgers.community.treasury.actions import RESERVE, encode_action
from raclette.primitives.errors import Refused
from raclette.primitives.keys import checksum_address
from raclette.primitives.units import ETHER
from raclette.wallet import operations, pending_transactions, submission
from raclette.wallet.invitations import parse_link
from raclette.wallet.send_records import Record
from raclette.webapp.methods import page_methods

pytestmark = pytest.mark.slow
ALICE, BOB, SPARE = (checksum_address(sample_key(index).address) for index in range(3))
NAME = "[red]Laden :smile:"
SECTION = {"name": NAME, "currency": "Taler", "symbol": "T", "decimals": 2, "recoverySeconds": 600}
INVITE = "invite Erin Finn --amount 20 --page https://taler.example.org/ -y"


class Backend(MiningBackend):
    """A node that can halt, or put a rival's transaction into the block of the next one."""

    is_halted = False
    rival = None

    async def submit(self, raw):
        if self.rival is not None:
            (key, *action), self.rival = self.rival, None
            signed = sign_transaction(key, chain_id=CHAIN_ID, nonce=0, to=RESERVE, data=encode_action(*action))
            self._take(self.ledger.decode(signed))
        return self._take(self.ledger.decode(raw)) if self.is_halted else await super().submit(raw)

    async def submit_many(self, raws):
        if self.is_halted:
            return [self._take(self.ledger.decode(raw)) for raw in raws]
        return await super().submit_many(raws)


class Community:
    """The commands of `treasury`, typed as lines."""

    def __init__(self, shell, world):
        self.shell, self.world, self.backend = shell, world, world.backend

    def run(self, line, code=0, **more):
        outcome = self.shell("treasury", *shlex.split(line), **more)
        assert outcome.code == code, outcome.out + outcome.err
        return outcome

    def ask(self, line=""):
        return self.run(f"{line} --json").json

    def links(self, line=INVITE):
        return [one["link"] for one in self.ask(line)["invitations"]]


@contextmanager
def founded(shell, others=0, section=SECTION, is_page=False, **more_parameters):
    balances = {checksum_address(RESERVE): 900, ALICE: 50, BOB: 50} | {f"0x1{one:039}": 1 for one in range(others)}
    alloc = {account: {"balance": str(units * ETHER)} for account, units in balances.items()}
    parameters = {"treasury": section, "permissions": {"admin": [ALICE], "send": "alloc", "issue": []}}
    genesis = Genesis("pbft", "community", CHAIN_ID, alloc=alloc, ledger_parameters=parameters | more_parameters)
    backend = Backend(genesis)
    methods = page_methods(backend.genesis.hash) if is_page else None
    with contextmanager(serve)(backend=backend, methods=methods) as world:
        shell.env["RACLETTE_RPC"] = world.url
        yield Community(shell, world)


@pytest.fixture
def town(shell, people, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    people.keep("spare", sample_key(2), PASSPHRASE)
    with founded(shell) as community:
        yield community


def table(name, *columns):
    rows = csv.DictReader(Path(name).read_text(encoding="utf-8-sig").splitlines())
    return [tuple(row[column] for column in columns) for row in rows]


def test_changes_and_balances_add_up_to_the_circulation(town, shell):
    assert shell("permissions", "grant", "bob", "issue").code == 0
    town.run("issue '500 T' --from bob", typed="y\n")
    town.run("withdraw 120.50 --from bob -y")
    assert NAME in town.run(f"join {town.links()[0]} erin -y").out
    assert NAME in town.run("--csv changes.csv").out
    assert table("changes.csv", "kind", "name", "issued", "withdrawn", "circulation") == [
        ("issue", "", "500.00", "0.00", "600.00"),
        ("withdrawal", "", "0.00", "120.50", "479.50"),
        ("invitation", "erin", "20.00", "0.00", "499.50"),
    ]
    town.run("members --csv members.csv")
    assert set(table("members.csv", "roles", "balance")) == {("admin", "50.00"), ("issue", "429.50"), ("", "20.00")}
    assert shell("permissions", "revoke", "bob", "issue").code == 0
    assert "lacks the permission issue" in town.run("issue 1 --from bob -y", REFUSED).err


def test_bad_input_is_refused_with_its_reason_and_sends_nothing(town):
    for line, code, said in (
        ("issue 1", 1, "not confirmed"),
        ("withdraw 1", 1, "not confirmed"),
        (INVITE.removesuffix("-y"), 1, "not confirmed"),
        ("recover bob spare", 1, "not confirmed"),
        ("issue 0", USAGE, "at least 0.01 T"),
        ("issue -1", USAGE, "below zero"),
        ("issue 1.001", USAGE, "too many decimals"),
        ("issue 901 -y", REFUSED, "holds only 900.00 T"),
        ("withdraw 51 -y", REFUSED, "insufficient funds"),
        ("invite 3", USAGE, "links need --page"),
        ("invite 201", USAGE, "1 to 200"),
        ("invite Erin 20", USAGE, "'20' is not a name"),
        ("invite Erin Erin", USAGE, "twice"),
        (f"{INVITE} --from bob", REFUSED, "permission admin"),
        ("uninvite", USAGE, "--all"),
        ("uninvite Erinn", USAGE, 'did you mean "Erin"'),
        ("uninvite --all", REFUSED, "nothing was withdrawn"),
        (f"join https://example.org/#/join/{'a' * 63} erin", USAGE, "not an invitation"),
        (f"join https://example.org/#/join/{'0' * 64} erin", USAGE, "not an invitation"),
        (f"join https://example.org/#/join/{'a' * 64} erin", REFUSED, "no such invitation"),
        ("recover bob alice -y", REFUSED, "already in use"),
        ("refuse", REFUSED, "no open recovery"),
        ("claim --from spare", REFUSED, "no open recovery"),
    ):
        error = town.run(line, code).err
        assert (said in error, "a" * 63 in error) == (True, False), error
    assert (town.ask()["block"], town.ask("invitations")) == (0, [])


@pytest.mark.parametrize("lie", [{"address": ALICE}, {"symbol": "000 T"}, {"decimals": "two"}])
def test_false_answer_is_named_and_nothing_is_signed(town, shell, monkeypatch, lie):
    answer, head = queries.answer, town.backend.head
    monkeypatch.setattr(queries, "answer", lambda *asked: answer(*asked) | lie)
    assert "is false" in shell("treasury", "recover", BOB, SPARE, "-y").err
    assert town.backend.head == head


def test_send_reads_a_symbol_that_ends_with_a_digit(shell, people):
    with founded(shell, section=SECTION | {"symbol": "CO2"}):
        assert "2.50 CO2 to bob" in shell("send", "bob", "2.5", "CO2").out


def test_link_that_seems_expired_names_the_clock(town):
    link, _ = town.links()
    with patch("raclette.wallet.invitations.time", SimpleNamespace(time=lambda: time.time() + 15 * 86_400)):
        assert "by this machine's clock" in town.run(f"join {link} erin -y", REFUSED).err


def test_chain_without_a_currency_is_named(shell, node):
    assert "without --currency" in shell.refusal(REFUSED, "treasury")


def test_community_without_recovery_says_so(shell, people):
    with founded(shell, section={key: SECTION[key] for key in SECTION if key != "recoverySeconds"}) as town:
        assert "without recovery" in town.run(f"recover bob {SPARE}", REFUSED).err
        assert "has no recovery" in town.run(f"join {town.links()[0]} erin", 1).err


def test_members_are_listed_across_pages_and_batches(shell):
    with founded(shell, others=2_100) as town:
        assert len(set(town.run("members").out.splitlines()[1:])) == 2_102


@pytest.mark.parametrize("line", ["issue 900 -y", "withdraw 50 -y", INVITE, "recover bob spare -y"])
def test_command_that_is_repeated_on_a_halted_chain_sends_once(town, line, monkeypatch):
    monkeypatch.setattr(pending_transactions, "INCLUSION_TIMEOUT_S", 0)
    town.backend.is_halted = True
    assert "/join/" not in town.run(line, WAITS).out
    town.run(line, REFUSED if line.startswith(("issue", "withdraw")) else WAITS)
    assert len(town.backend.pool) == 1
    town.world.mine(final=True)
    assert town.ask(line)["sent_before"]
    assert len(town.backend.pool) == 0


def test_commands_behind_a_repeating_proxy_send_once(town, shell):
    recover = f"recover bob {SPARE} -y"
    lines = ("issue 5 -y", "issue 5 -y", "withdraw 1 -y", INVITE, recover, "refuse --from bob", recover, "cancel bob")
    with repeating(shell) as submissions:
        for count, line in enumerate(lines, 1):
            town.run(line)
            assert len(submissions) == town.backend.head.number == count
        town.run(f"join {town.links()[0]} erin -y")
        assert len(submissions) == town.backend.head.number == len(lines) + 2


def test_issue_is_recorded_with_the_contents_that_earlier_releases_stored(town):
    with patch("raclette.cli.sending.Record", wraps=Record) as record:
        town.run("issue 1 --id may -y")
    _, request, *_ = record.call_args.args
    assert repr(request.contents) == "(('issue', 1000000000000000000),)"


def test_tickets_are_stored_before_sending_and_made_once(town, people):
    with patch.object(submission, "hand_over", side_effect=KeyboardInterrupt):
        town.run(INVITE, 130)
    (file,) = people.folder.glob("invitations/*/*")
    stored = [f"https://taler.example.org/#/join/{one}" for one in re.findall("[0-9a-f]{64}", file.read_text())]
    assert stored == town.links() == town.links(f"{INVITE} --csv links.csv")
    assert {path.stat().st_mode & 0o777 for path in (file, Path("links.csv"))} == {0o600}
    assert town.ask()["block"] == 1
    assert len({*stored, *town.links(f"{INVITE} --again"), *town.links(f"{INVITE} --id may")}) == 6
    assert "other contents" in town.run(f"{INVITE} --id may --days 2", REFUSED).err
    assert [town.run(line).out.count("/join/") for line in ("invitations --json", "invitations --links")] == [0, 6]


def test_uninvite_withdraws_more_than_one_transaction_holds(town):
    town.run(f"join {town.links()[0]} erin -y")
    links = town.links("invite 200 --page https://example.org -y")
    assert "already used, by erin" in town.run("uninvite Erin Finn -y", REFUSED).err
    assert len(town.ask("uninvite --all -y")["tickets"]) == 201
    assert sorted(one["status"] for one in town.ask("invitations")) == ["used", *["withdrawn"] * 201]
    assert "was withdrawn" in town.run(f"join {links[-1]} finn -y", REFUSED).err


def test_join_informs_first_and_continues_after_an_interruption(town, people):
    first, second = town.links(f"invite 2 --page {town.world.url} -y")
    told = town.run("join - erin", 1, typed=f"{first}\nn\n", RACLETTE_RPC=None).err
    assert re.search(r"(?s)are public.*refuse within 10 min.*Join\?", told)
    assert not people.has("erin")
    with patch.object(operations, "register", side_effect=Refused("name-taken", "taken")):
        assert "joined, but without a name" in town.run(f"join {first} erin -y", REFUSED).err
    town.run(f"join {first} erin -y")
    assert "has already joined" in town.run(f"join {first} erin -y").out
    assert "already used" in town.run(f"join {first} finn -y", REFUSED).err
    assert "already taken" in town.run(f"join {second} erin --from spare -y", REFUSED).err
    with patch("raclette.wallet.invitations.time", SimpleNamespace(time=lambda: time.time() + 14 * 86_400)):
        assert "has expired" in town.run(f"join {second} finn -y", REFUSED).err
    assert [(one["status"], one["name"]) for one in town.ask("invitations")] == [("used", "erin"), ("open", None)]


def test_member_needs_only_the_port_of_the_wallet_page(shell, people, monkeypatch):
    monkeypatch.setattr(pending_transactions, "PATIENCE_S", 0)
    monkeypatch.setattr(pending_transactions, "INCLUSION_TIMEOUT_S", 0)
    with founded(shell, is_page=True) as town:
        (link,) = town.links(f"invite 1 --amount 5 --page {town.world.url} -y")
        town.backend.is_halted = True
        assert "waits for a block" in town.run(f"join {link} erin -y", WAITS, RACLETTE_RPC=None).out
        town.world.mine(final=True)
        town.backend.is_halted = False
        town.run(f"join {link} erin -y", RACLETTE_RPC=None)
        assert shell("send", BOB, "1", "--from", "erin").code == 0
        town.run(f"recover erin {SPARE} -y")
        town.run("refuse --from erin")
        (erin,) = town.ask("members erin")
        assert (erin["name"], erin["balance"], erin["recovery"]) == ("erin", str(4 * ETHER), None)


def test_names_resolve_at_the_port_of_the_wallet_page(shell, people):
    with founded(shell, is_page=True) as town:
        assert shell("register", "bakery", "--from", "bob").code == 0
        assert shell("send", "bakery", "1").code == 0
        assert shell("wallet", "history", "bakery", "--json").json[-1]["to"] == BOB
        assert town.ask("members bakery")[0]["balance"] == str(51 * ETHER)
        assert 'did you mean "bakery"' in shell.refusal(USAGE, "wallet", "history", "bakeyr")
        assert "unknown recipient" in shell.refusal(USAGE, "wallet", "history", "no name!")


@pytest.mark.parametrize("lie", [7, "bob", {}, {"address": 7, "public_key": None}, {"address": "0x", "public_key": 1}])
def test_malformed_name_at_the_port_of_the_wallet_page_is_named_and_not_paid(shell, people, monkeypatch, lie):
    with founded(shell, is_page=True) as town:
        query = town.backend.ledger.query
        monkeypatch.setattr(town.backend.ledger, "query", lambda *asked: lie if asked[0] == "whois" else query(*asked))
        assert "is false: it is malformed" in shell("send", "bakery", "1").err
        assert town.backend.head.number == 0


def test_only_a_link_of_the_sample_network_gets_its_wallet(monkeypatch):
    network = sample_network.RunningNetwork("", ["http://127.0.0.1:8545"], "", [8645])
    monkeypatch.delenv(sample_network.SECRET, raising=False)
    monkeypatch.setattr(sample_network, "running_networks", lambda: [network])
    monkeypatch.setattr(sample_network, "has_own_wallet", lambda: False)
    links = ("http://127.0.0.1:8645/#/join/5a", "https://example.org/#/join/5a", "-")
    found = [sample_network._network_for("treasury join", {"link": link, "wallet": None}, "", "") for link in links]
    assert found == [network, None, None]


def test_action_that_fails_in_its_block_has_a_reason(town, shell):
    shell("permissions", "grant", "bob", "issue")
    town.backend.rival = (sample_key(1), "issue", 800 * ETHER)
    failed = town.run("issue 200 -y --json", REFUSED)
    assert "holds only 100.00 T" in failed.json["reason"]
    assert f"there it failed: {failed.json['reason']}" in failed.err
    town.backend.rival = (parse_link(town.links()[0]).key, "join", sample_key(2).address)
    assert f"already used, by {SPARE}" in town.run("uninvite --all -y", REFUSED).err


def test_recovery_waits_by_the_clock_and_can_be_stopped(town, shell):
    shell("permissions", "revoke", "bob", "send")
    for line in ("refuse --from bob", "refuse --from bob", "cancel bob"):
        before = time.time()
        assert town.ask(f"recover bob {SPARE} -y")["due"] >= before + 600  # the blocks' times are years behind
        assert f"recovery to {SPARE}" in town.run("members bob").out
        assert "waiting time ends" in town.run("claim --from spare -y", REFUSED).err
        with patch.object(Record, "succeed", autospec=True, side_effect=_interrupted_if_new(town.backend)):
            town.run(line)
        assert "refused, cancelled" in town.run("claim --from spare -y", REFUSED).err


def _interrupted_if_new(backend):
    """Leave the record of a new transaction open, as a command does that is killed before its end."""
    head, succeed = backend.head, Record.succeed
    return lambda record, is_final: backend.head == head and succeed(record, is_final=is_final)
