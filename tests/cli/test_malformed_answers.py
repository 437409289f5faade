"""Tests that a command gives a result or names the node, whichever field of a real answer is altered."""

import random
import re
import shlex
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import Any

import pytest
import typer
from further_seeds import further
from short_windows import shorten

from cli.kinds_of_nodes import FULL, PRUNED, KindsOfNodes
from cli.shell import Outcome
from cli.test_commands_at_every_node import READS
from cli.test_treasury_commands import BOB, SPARE, founded
from raclette.cli.connection import at_node
from raclette.cli.output import one_line_errors
from raclette.wallet.client import RpcClient

ABSENT = object()
VALUES = (ABSENT, None, True, -1, 2**63, 1e300, "", "[/x]", "0x", "0x" + "f" * 70, [], [None], {}, {"x": 1})
# Alterations for each command and seed.
DRAWS = 8
# These entries of READS could send a transaction, or ask no node.
NOT_READING = ("send", "file stamp", "db alloc")
OF_NODE = ("status", "status --all", "chain peers", "db stats", "validators", "ledger entries", "election tally tea")
OF_TREASURY = (
    "treasury",
    "treasury --csv changes.csv",
    "treasury members",
    "treasury books",
    "treasury invitations",
    "wallet history erin",
    "balance",
)
# Results with an exit code: the altered answer says that something is absent, or an election's proofs do not hold.
VERDICTS = re.compile(
    "there is no |unknown transaction|has no stamp|returned no data"
    "|founded without --currency|the ledger of this chain is|fails verification"
)


def fields(value: Any) -> Iterator[tuple[Any, Any]]:
    """Yield the container and the key of each field, at any depth."""
    if isinstance(value, dict | list):
        for key in value if isinstance(value, dict) else range(len(value)):
            if key != "jsonrpc":
                yield value, key
                yield from fields(value[key])


class Alterations:
    """Runs of commands in which the client receives one altered field."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, seed: int) -> None:
        self.random = random.Random(seed)
        self.count, self.chosen, self.change = 0, None, ""
        self.refusals: set[str] = set()
        exchange = RpcClient._exchange

        async def altering(client, body, tries_max):
            answer, tries = await exchange(client, body, tries_max)
            answers = answer if isinstance(answer, list) else [answer]
            self.refusals.update(one["error"]["message"] for one in answers if "error" in one)
            if self.count == self.chosen:
                self.alter(body, answer)
            self.count += 1
            return answer, tries

        monkeypatch.setattr(RpcClient, "_exchange", altering)

    def alter(self, request: Any, answer: Any) -> None:
        (container, key), value = self.random.choice(list(fields(answer))), self.random.choice(VALUES)
        if value is ABSENT:
            del container[key]
        else:
            container[key] = value
        self.change = f"{key} = {'absent' if value is ABSENT else repr(value)} for {request!s:.130}"

    def explains(self, error: str, url: str) -> bool:
        """Return whether an error names the node, is a verdict, or is the node's refusal of a value passed back."""
        return url in error or bool(VERDICTS.search(error)) or error.removeprefix("error: ").strip() in self.refusals

    def faults(self, run: Callable[[str], Outcome], line: str, url: str) -> Iterator[str]:
        """Yield each alteration that ends in a traceback, or in an error that `explains` rejects."""
        self.count, self.chosen = 0, None
        assert (honest := run(line)).code == 0, (line, honest.err)
        for chosen in self.random.choices(range(self.count), k=DRAWS):
            self.count, self.chosen = 0, chosen
            try:
                outcome = run(line)
            except Exception as error:
                yield f"{line}: {self.change}: raised {error!r}"
            else:
                if outcome.code and not self.explains(outcome.err, url):
                    yield f"{line}: {self.change}: exit code {outcome.code}, {outcome.err.strip()}"


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, *further(1, 2, 3)])
def test_reading_commands_give_a_result_or_name_the_node(shell, tmp_path, monkeypatch, seed):
    monkeypatch.chdir(tmp_path)
    lines = [line for line in (*READS, *OF_NODE) if not line.startswith(NOT_READING)]
    shorten(monkeypatch, keep_min=1)
    with closing(KindsOfNodes(shell)) as net:
        net.start(FULL, PRUNED)
        net.fill()
        altered = Alterations(monkeypatch, seed)
        faults = [fault for line in lines for fault in altered.faults(net.type, line, net.url(FULL))]
    assert not faults, "\n".join(faults)


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, *further(1, 2, 3)])
def test_treasury_reports_give_a_result_or_name_the_node(shell, people, tmp_path, monkeypatch, seed):
    def run(line):
        (tmp_path / "changes.csv").unlink(missing_ok=True)
        return shell(*shlex.split(line))

    monkeypatch.chdir(tmp_path)
    with founded(shell) as town:
        town.run(f"join {town.links()[0]} erin -y")
        town.run(f"recover {BOB} {SPARE} -y")
        assert run("send erin 1").code == 0
        altered = Alterations(monkeypatch, seed)
        faults = [fault for line in OF_TREASURY for fault in altered.faults(run, line, town.world.url)]
    assert not faults, "\n".join(faults)


def test_fault_names_a_node_only_after_its_answer_to_this_command(node, capsys):
    async def ask(client):
        await client.call("eth_chainId")

    async def ask_nothing(client):
        pass

    @one_line_errors
    def command(work=None):
        if work:
            at_node(node.url, work)
        raise KeyError("height")

    with pytest.raises(typer.Exit):
        command(ask)
    said = capsys.readouterr().err
    assert f"{node.url}: cannot use the node's answer" in said
    assert "KeyError('height') in test_malformed_answers.py" in said
    for work in (None, ask_nothing):
        with pytest.raises(KeyError):
            command(work)


@pytest.mark.slow
def test_error_after_a_payment_names_its_hash(shell, people, node, monkeypatch):
    awaited = []

    async def malformed_receipt(client, sent, raw):
        awaited.append(sent)
        return {}

    monkeypatch.setattr("raclette.cli.sending.included", malformed_receipt)
    first, second = shell("console", typed="send bob 1\nsend nobody 1\n").err.splitlines()
    assert f"{awaited[0]} was sent" in first
    assert "was sent" not in second
