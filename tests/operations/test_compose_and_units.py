"""Tests of the files for Docker Compose and systemd that `raclette new network` writes."""

import errno
import json
import os
import re
import shutil

import pytest
from cli.shell import Shell
from programs import ROOT, block_of, output_of, program

from raclette.deploy.compose import METRICS_INSIDE, RPC_INSIDE
from raclette.deploy.network_folders import write_service
from raclette.live.config import NodeConfigFile, load_config
from raclette.version import fingerprint, software

DOCKERFILE = (ROOT / "Dockerfile").read_text()


def create(folder, *options):
    """Create a network; return its Compose files."""
    alloc = folder.with_name("alloc.csv")  # no wallet, whose encryption is slow
    alloc.write_text(f"address,balance\n0x{'12' * 20},5 wei\n")
    done = Shell(folder.parent)("new", "network", str(folder), "--compose", "--alloc", str(alloc), "--json", *options)
    assert done.code == 0, done.err
    return done.json["compose"]


@pytest.mark.slow
def test_compose_builds_this_code_without_keys_and_links_the_services(tmp_path):
    folder = tmp_path / "Cheese"
    assert create(folder) == [str(folder / "compose.yaml")]
    image, text = folder / "image", (folder / "compose.yaml").read_text()
    assert software().endswith(fingerprint(image / "src/raclette"))
    assert sorted(path.name for path in image.iterdir()) == ["Dockerfile", "requirements", "src"]
    assert [(image / source).exists() for source in re.findall(r"^COPY (\S+)", DOCKERFILE, re.M)] == [True, True]
    assert f"RPC__LISTEN=0.0.0.0:{RPC_INSIDE} RACLETTE_METRICS__LISTEN=0.0.0.0:{METRICS_INSIDE}" in DOCKERFILE
    services = set(re.findall(r'^  "(.+)":$', text, re.M))
    assert len(services) == 4
    (user,) = {int(found) for found in re.findall(r"RACLETTE_UID:-(\d+)", text)}
    assert user != 0
    for number in range(1, 5):
        config = load_config(NodeConfigFile, folder / f"Cheese-{number}/node.toml")
        assert {peer.host for peer in config.peers} == services - {f"cheese-{number}"}
        assert config.key_path.stat().st_uid == config.node.genesis.stat().st_uid == user


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "cause"),
    [
        (("--hosts", "127.0.0.1"), "would point each container to itself"),
        (("--tracker", "10.0.0.9"), "without --tracker"),
    ],
)
def test_compose_refuses_before_it_writes(tmp_path, options, cause):
    assert cause in Shell(tmp_path).refusal(2, "new", "network", str(tmp_path / "cheese"), "--compose", *options)
    assert list(tmp_path.iterdir()) == []


@pytest.mark.slow
def test_full_disk_leaves_no_network_so_that_the_command_can_be_repeated(tmp_path, monkeypatch):
    def fail(source, target, **_):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), str(target))

    monkeypatch.setattr(shutil, "copyfile", fail)
    with pytest.raises(AssertionError, match="No space left on device") as failure:
        create(tmp_path / "cheese")
    assert str(failure.value).count("No space") == 1
    assert [path.name for path in tmp_path.iterdir()] == ["alloc.csv"]


@pytest.mark.long
def test_new_node_joins_the_founders_network_on_the_next_ports(tmp_path):
    compose = program("docker-compose")
    files = [*create(tmp_path / "Cheese"), tmp_path / "Cheese/Cheese-new/compose.yaml"]
    founders, new = (json.loads(output_of(compose, "-f", file, "config", "--format", "json")) for file in files)
    assert new["networks"]["default"]["name"] == founders["networks"]["default"]["name"]
    assert [port["published"] for port in new["services"]["cheese-new"]["ports"]] == ["8549", "9104"]


@pytest.mark.long
@pytest.mark.parametrize(
    ("options", "published"),
    [
        ((), [[(8545 + number, "127.0.0.1"), (9100 + number, "127.0.0.1")] for number in range(4)]),
        (("--hosts", "10.0.0.1,10.0.0.2"), [[(8545, "127.0.0.1"), (9100, "127.0.0.1"), (7045, None)]] * 2),
    ],
)
def test_docker_compose_accepts_the_files(tmp_path, options, published):
    compose = program("docker-compose")
    files = create(tmp_path / "Cheese", *options)
    projects = [json.loads(output_of(compose, "-f", file, "config", "--format", "json")) for file in files]
    services = [service for project in projects for service in project["services"].values()]
    assert [[(int(port["published"]), port.get("host_ip")) for port in one["ports"]] for one in services] == published
    for service in services:
        assert (service["read_only"], service["cap_drop"]) == (True, ["ALL"])
        assert service["logging"] == {"driver": "json-file", "options": {"max-size": "20m", "max-file": "5"}}
        assert "ulimits" not in service
        assert os.path.isfile(f"{service['build']['context']}/Dockerfile")
        node, data = service["volumes"]
        assert (node["read_only"], data.get("read_only", False)) == (True, False)
        assert os.path.isfile(f"{node['source']}/node.toml")
        assert os.path.isfile(f"{data['source']}/node.key")


@pytest.mark.long
def test_systemd_accepts_the_unit_and_finds_it_less_exposed_than_a_plain_one(tmp_path):
    analyze, unit = program("systemd-analyze"), tmp_path / "cheese-1.service"
    write_service(tmp_path, "cheese-1", "raclette")
    written, environment = unit.read_text(), os.environ | {"XDG_RUNTIME_DIR": str(tmp_path)}

    def exposure(text):
        unit.write_text(text)
        assert unit.name not in output_of(analyze, "--user", "verify", unit, env=environment)
        rating = output_of(analyze, "--user", "security", "--offline=true", unit, env=environment)
        return float(re.search(r"Overall exposure level for \S+ ([\d.]+)", rating)[1])

    plain = exposure("[Service]\nExecStart=/usr/bin/env raclette\nNoNewPrivileges=yes\nUMask=0077\n")
    assert exposure(written + block_of("containers.md", "[Service]")) < exposure(written) < plain - 2
