"""Tests of the shipped alert rules and dashboard."""

import asyncio
import json
import re

import httpx
import pytest
from programs import ROOT, block_of, output_of, program, replaced, running
from waiting import until

from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transfer
from raclette.deploy.local_network import LocalNetwork, NetworkPlan
from raclette.deploy.ports import free_port
from raclette.node.health.condition_rules import RULES

ALERTS = (ROOT / "examples/raclette-alerts.yml").read_text("utf-8")
DASHBOARD = (ROOT / "examples/raclette-dashboard.json").read_text("utf-8")
CONFIG = block_of("monitoring.md", "scrape_configs")


def test_every_health_state_has_an_alert():
    alerted = re.findall(r'expr: raclette_condition\{name="(.+)"\} == 1', ALERTS)
    assert sorted(alerted) == sorted(rule.name for rule in RULES), "edit examples/raclette-alerts.yml"


@pytest.mark.parametrize("text", [ALERTS, DASHBOARD], ids=["alerts", "dashboard"])
def test_every_named_metric_exists(text):
    """test_references.py keeps the reference page equal to what a node serves."""
    served = set(re.findall(r"^\| `(\w+)`", (ROOT / "docs/reference/node-metrics.md").read_text("utf-8"), re.M))
    named = {name.removesuffix("_bucket") for name in re.findall(r"raclette_\w+", text)}
    assert named
    assert named - served == set()


@pytest.mark.long
def test_promtool_accepts_the_files_and_every_alert_fires_on_its_series_alone(tmp_path):
    promtool = program("promtool")
    (tmp_path / "prometheus.yml").write_text(CONFIG)
    (tmp_path / "raclette-alerts.yml").write_text(ALERTS)
    output_of(promtool, "check", "config", "prometheus.yml", cwd=tmp_path)

    def case(alert, series, minutes=35):
        firing = [{"labels": f'{{alertname="Raclette{alert}"}}', "value": 1}] if alert else []
        query = 'count by (alertname) (ALERTS{alertstate="firing"})'
        return {
            "interval": "1m",
            "input_series": [{"series": name, "values": f"{value}+0x{minutes + 5}"} for name, value in series.items()],
            "promql_expr_test": [{"expr": query, "eval_time": f"{minutes}m", "exp_samples": firing}],
        }

    up, pending = 'up{job="raclette"}', 'raclette_mempool_transactions{state="pending"}'
    states = {rule.name: f'raclette_condition{{name="{rule.name}"}}' for rule in RULES}
    healthy = {up: 1, pending: 90, "raclette_mempool_transactions_max": 100} | dict.fromkeys(states.values(), 0)
    cases = [case("", healthy), case("Down", {up: 0}), case("NoTargets", {'up{job="other"}': 0})]
    cases += [case("MempoolFull", healthy | {pending: 91})]
    ours, theirs = (f'raclette_backup_timestamp_seconds{{instance="{name}"}}' for name in "ab")
    cases += [case("BackupOld", healthy | {ours: 0}, 3000), case("", healthy | {ours: 0, theirs: 86400}, 3000)]
    stopped = case("", healthy | {ours: 0}, 3000)
    stopped["input_series"].append({"series": theirs, "values": "86400+0x1500 stale"})
    other_chain = 'raclette_backup_timestamp_seconds{chain="brie"}'
    cases += [stopped, case("BackupOld", healthy | {ours: 0, other_chain: 86400}, 3000)]
    cases += [case(name.title().replace("-", ""), healthy | {series: 1}) for name, series in states.items()]
    (tmp_path / "cases.yml").write_text(json.dumps({"rule_files": ["raclette-alerts.yml"], "tests": cases}))
    output_of(promtool, "test", "rules", "cases.yml", cwd=tmp_path)


@pytest.mark.long
@pytest.mark.live
@pytest.mark.timeout(900)
def test_prometheus_has_data_for_every_panel_and_alerts_when_nodes_are_killed(tmp_path):
    prometheus, address = program("prometheus"), f"127.0.0.1:{free_port()}"
    variables = {"$job": "raclette", "$instance": ".*", "$__rate_interval": "1m"}
    panels = json.loads(replaced(DASHBOARD, variables))["panels"]
    queries = [target["expr"] for panel in panels for target in panel["targets"]]
    assert len(queries) >= len(panels) > 10

    async def ask(query):
        try:
            async with httpx.AsyncClient(trust_env=False, verify=False, timeout=30) as http:
                answer = await http.get(f"http://{address}/api/v1/query", params={"query": query})
        except httpx.ConnectError:
            return []
        if answer.status_code == 503:  # it is starting
            return []
        assert answer.status_code == 200, answer.text
        return [one for one in answer.json()["data"]["result"] if one["value"][1] != "NaN"]

    async def firing():
        found = await ask('ALERTS{alertstate="firing",severity="critical"}')
        return {(one["metric"]["alertname"], one["metric"]["instance"]) for one in found}

    async def scenario():
        async with LocalNetwork(NetworkPlan(tmp_path / "network", accounts=2)) as network:
            assert await network.linked()
            targets = [node.metrics_url.removeprefix("http://") for node in network.nodes]
            places = {f"10.0.0.{number}:9100": target for number, target in enumerate(targets, 1)}
            (tmp_path / "prometheus.yml").write_text(replaced(CONFIG, places | {"15s": "3s"}))
            (tmp_path / "raclette-alerts.yml").write_text(ALERTS)
            paths = ("--config.file=prometheus.yml", "--storage.tsdb.path=data")  # Debian's defaults are the system's
            with running(prometheus, *paths, f"--web.listen-address={address}", cwd=tmp_path):
                await until(lambda: ask("sum(up) == 4"), "four scraped nodes", seconds=120, every=1)
                client, chain_id = network.nodes[0].client, network.genesis.chain_id
                fee = int(await client.call("eth_gasPrice"), 16)
                raw = sign_transfer(sample_key(0), chain_id=chain_id, nonce=0, to=bytes(20), value=1, fee=fee)
                await client.call("eth_sendRawTransaction", f"0x{raw.hex()}")
                await until(lambda: ask("min(raclette_final_number) > 0"), "a final block", seconds=60, every=1)
                for query in queries:
                    await until(lambda query=query: ask(query), query, seconds=60, every=1)
                assert await firing() == set()

                for node in network.nodes[2:]:
                    await node.kill()
                expected = {("RacletteNoQuorum", one) for one in targets[:2]}
                expected |= {("RacletteDown", one) for one in targets[2:]}

                async def has_fired():
                    return await firing() == expected

                await until(has_fired, str(expected), seconds=240, every=2)

    asyncio.run(scenario())
