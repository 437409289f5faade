"""Tests of parsing host lists: plain text, CSV, hosts files, Ansible inventories and address ranges."""

import pytest

from raclette.deploy.host_lists import expand_range, hosts_in
from raclette.deploy.network_folders import parse_machines
from raclette.primitives.errors import ConfigError

TWO = ["10.0.0.1", "10.0.0.2"]


@pytest.mark.parametrize(
    ("text", "hosts"),
    [
        ("10.0.0.1\n10.0.0.2\n\n\n", TWO),
        ("# ours\n10.0.0.1  # cellar\n10.0.0.2,\n", TWO),
        ("10.0.0.1, 10.0.0.2", TWO),
        ("10.0.0.1-2", TWO),
        ("sep=,\nname,ip\nan\tna,10.0.0.1\n,10.0.0.2\n", TWO),
        ('Name;IP\nanna;"10.0.0.1"\notto;10.0.0.2\n;;\n', TWO),
        ("10.0.0.1 anna anna.local\n10.0.0.2\totto\n", TWO),
        ("[nodes]\n10.0.0.1 ansible_user=alice\n10.0.0.2 ansible_user=alice", ["alice@10.0.0.1", "alice@10.0.0.2"]),
        (
            "[nodes]\nanna ansible_host=10.0.0.1\nnode[08:10].example\n[all:children]\nnodes\n[all:vars]\n"
            "ansible_user = bob\n",
            ["bob@10.0.0.1", "bob@node08.example", "bob@node09.example", "bob@node10.example"],
        ),
        ("alice@10.0.0.1:7000\nfd00::4\n", ["alice@10.0.0.1:7000", "fd00::4"]),
    ],
)
def test_machines_are_read_from_every_kind_of_list(text: str, hosts: list[str]) -> None:
    assert [host.word for host in hosts_in(text).items] == hosts


def test_list_that_is_not_clear_names_the_line() -> None:
    with pytest.raises(ConfigError, match="line 2: 2 words and no address; write one host per line"):
        hosts_in("anna\notto otto.example\n")
    with pytest.raises(ConfigError, match="has no hosts"):
        hosts_in("# none yet\n")


def test_ranges_are_machines_and_wrong_addresses_are_refused() -> None:
    assert [one.host for one in parse_machines("bob@10.0.0.9-11")] == ["10.0.0.9", "10.0.0.10", "10.0.0.11"]
    assert [one.host for one in parse_machines("node-1,a.example")] == ["node-1", "a.example"]
    for text in ("10.0.0.256", "10.0.0", "10.0.0.1.2", "cellar.7", "10.0.0.4-1"):
        with pytest.raises(ConfigError, match="a range must go from" if "-" in text else "not a valid IP address"):
            parse_machines(text)


@pytest.mark.parametrize(
    ("text", "cause"), [("10.0.0.1-10.0.1.4", "only in their last number"), ("n[1:100]x[1:100]", "at most 1,000 hosts")]
)
def test_range_across_networks_or_with_too_many_combinations_is_refused(text, cause):
    with pytest.raises(ConfigError, match=cause):
        hosts_in(text)


def test_range_may_repeat_its_network_and_combine_up_to_the_limit():
    assert list(expand_range("root@10.0.0.1-10.0.0.2:7045")) == ["root@10.0.0.1:7045", "root@10.0.0.2:7045"]
    assert len(set(expand_range("n[1:10]x[1:100]"))) == 1_000
