"""Tests of status, metrics, inspection commands and explorer pages of live nodes across a border."""

import re
import shutil
from unittest.mock import patch
from urllib.request import urlopen

import pytest
from prometheus_client import generate_latest
from waiting import eventually, until

from cli.consortium import founded
from raclette.cli.nodes.screen import NodeSample, Rates, draw
from raclette.deploy.ports import free_port
from raclette.live.metrics import HostCollector
from raclette.live.transport import tls_transport
from raclette.node.health.conditions import ROLES
from raclette.node.host import Lane
from raclette.node.wire import encode_transactions
from raclette.protocols.terms import history


def page(net, index, path):
    """Return the text of an explorer page."""
    with urlopen(f"{net.url(index)}/explorer{path}") as answer:
        return " ".join(re.sub(r"<[^>]+>", " ", answer.read().decode()).split())


def conditions(net, index):
    return [condition.name for condition in net.running[index].host.watch.conditions.standing]


@pytest.mark.slow
def test_commands_and_metrics_follow_a_change(tmp_path, shell):
    with founded(tmp_path, shell, 4) as net:
        new = net.join()
        net.start(new)

        def run(index, *words):
            outcome = shell(*words, "--rpc", net.url(index))
            assert outcome.code == 0, outcome.err
            return outcome

        assert "follower: it has no vote" in run(new, "status").out
        assert [net.running[index].node.config.joined for index in (0, new)] == [False, True]
        words = ("change", "--replace", f"{net.id(0)}={net.id(new)}", "--remove", net.id(1))
        net.agree([1], *words)
        eventually(lambda: run(new, "status", "--json").json["term"]["role"] == "newcomer", "the proposal")
        assert "0: validators 4, quorum 3, 1 may be offline; open proposals 1" in run(1, "status").out
        assert re.search(
            r"Open proposals .* added; .* removed .* Waiting: 1 of the 4 seats", page(net, 1, "/consensus")
        )
        net.agree([2, 3], *words)
        net.await_term(1)
        eventually(lambda: not run(new, "status", "--json").json["term"]["unlinked"], "the newcomer's links")
        assert run(new, "status", "--json").json["term"] == {
            "silent": [],
            "unlinked": 0,
            "number": 1,
            "role": "validator",
            "validators": 3,
            "seats": 3,
            "quorum": 2,
            "may_be_offline": 1,
            "active": True,
            "proposals": 0,
            "waiting": [],
        }
        removed = net.running[0]
        eventually(lambda: removed.host.watch.facts.term == 1 and not conditions(net, 0), "a health check")
        assert re.match(r"(?s)healthy.*removed validator", run(0, "status").out)
        samples = [NodeSample(f"n{i}", "", 1, True, term=run(i, "status", "--json").json["term"]) for i in (0, 2)]
        lines = [part.plain for part in draw(samples, Rates(), {}, "").renderables[2:-1]]
        assert lines == ["term 1: validators 3, quorum 2, 1 may be offline", f"n0: {ROLES['removed']}"]
        metrics = generate_latest(HostCollector(removed.host, removed.transport, removed.node.view)).decode()
        assert {"raclette_term 1.0", 'raclette_role{name="removed"} 1.0'} <= set(metrics.splitlines())
        assert run(2, "chain", "leader").out.strip() == net.id(new)
        assert "no votes are open" in run(2, "chain", "votes").out
        assert "(border: the last block of its term" in run(2, "chain", "block", str(net.term(2).base.number)).out

        net.await_term(1, 2, 3)
        net.approve_rules(2, 2, 3)
        net.await_term(2)
        first, second = (
            page(net, 2, f"/block/{term.base.number}") for term in net.running[2].node.view.terms().all[1:]
        )
        assert re.search(r"ends term 0\..* added(; [0-9a-f]{16}( \S+)? removed){2}\..* of 4 votes; 3 are needed", first)
        assert re.search(r"ends term 1\..* rules: 1 → 2\..* of 3 votes; 2 are needed", second)
        assert re.search(r"has stopped: .* 2 \(current\) .* 2 of 3 0 .* genesis 4 3 of 4", page(net, 2, "/consensus"))
        eventually(lambda: "upgrade-needed" in conditions(net, 2), "the condition")
        for words in (["status"], ["chain", "leader"], ["chain", "votes"]):
            assert "install a newer release" in " ".join(run(2, *words).out.split())
        net.stop(2)
        assert shell("db", "check", str(net.settings(2).node.data_dir)).code == 0


@pytest.mark.long
def test_clones_and_their_peers_report_one_key_on_two_machines(tmp_path, shell):
    with founded(tmp_path, shell, 4) as net:
        folder = tmp_path / "net" / "clone"
        shutil.copytree(net.configs[0].parent, folder, ignore=shutil.ignore_patterns("db"))
        file = folder / "node.toml"
        file.write_text(re.sub(r'(?m)^(listen = ".*:)\d+', lambda found: f"{found[1]}{free_port()}", file.read_text()))
        net.configs.append(file)
        net.start(4)
        eventually(lambda: "twin" in conditions(net, 0) and "twin" in conditions(net, 4), "both clones")
        eventually(lambda: any("cloned-validator" in conditions(net, peer) for peer in (1, 2, 3)), "a peer")


@pytest.mark.slow
def test_restore_names_the_upgrade_for_a_backup_with_later_rules(tmp_path, shell):
    file = str(tmp_path / "chain.backup")
    with patch.object(history, "RULES_KNOWN", 2), founded(tmp_path, shell, 1) as net:
        assert "genesis fixes" in net.run(0, "change", "--set", "ledger.fork=osaka").err
        net.approve_rules(2, 0)
        net.await_term(1)
        net.pay()
        net.stop(0)
        assert shell("db", "backup", str(net.settings(0).node.data_dir), file).code == 0
    refused = shell("db", "restore", file, str(tmp_path / "data"), "--genesis", str(net.settings(0).node.genesis))
    assert (refused.code, "install a newer release" in refused.err, "forged" in refused.err) == (3, True, False)


@pytest.mark.slow
@pytest.mark.parametrize(("rules", "is_penalised"), [(1, True), (2, False)])
def test_node_excuses_unreadable_transactions_only_of_a_newer_peer(tmp_path, shell, rules, is_penalised):
    with patch.object(tls_transport, "RULES_KNOWN", rules), founded(tmp_path, shell, 2) as net:
        sender, receiver = net.running.values()

        async def relay():
            frame = encode_transactions([b"\x7e of later rules"])
            sender.transport.send((receiver.node.node_id,), Lane.TRANSACTIONS, frame, "transactions")
            await until(lambda: receiver.host.faults["bad-transaction"], "the frame")
            return receiver.node.penalties.score(sender.node.node_id)

        assert (net._do(relay()) < 0) == is_penalised
