"""Tests of resets that the operator corrects or withdraws, on nodes in this process."""

import re
from pathlib import Path

import pytest
from waiting import eventually

from cli.consortium import founded

pytestmark = pytest.mark.slow
MAKER, LEVEL, BELOW = range(3)


@pytest.fixture
def net(tmp_path, shell):
    """Yield two stopped validators with block 1, of which `MAKER` has made a reset, and a follower without blocks."""
    with founded(tmp_path, shell, 2) as net:
        net.join()
        net.pay()
        net.level()
        net.stop(MAKER, LEVEL)
        net.agree([MAKER], "reset", "--same")
        yield net


def file_of(net, term, node=MAKER):
    return str(net.settings(node).node.data_dir / "resets" / f"term-{term}.json")


def correct(net, *options):
    return net.agree([MAKER], "reset", net.id(MAKER), net.id(BELOW), *options)[0]


@pytest.mark.parametrize("deletes_first", [False, True])
def test_corrected_reset_prints_steps_that_start_the_chain(net, deletes_first):
    if deletes_first:
        Path(file_of(net, 1)).unlink()
    terms = re.findall(r"--file term-(\d)", correct(net).out)
    assert terms == ["1", "2"]
    assert correct(net, "--json").json["files"] == [file_of(net, term) for term in terms]
    for term in terms:
        net.agree([LEVEL, BELOW], "reset", "--file", file_of(net, term))
    net.start(MAKER, LEVEL, BELOW)
    net.await_term(2)
    net.pay()


def test_node_at_the_block_asks_for_the_earlier_reset(net):
    correct(net)
    refused = net.run(LEVEL, "reset", "--file", file_of(net, 2), "--yes")
    assert refused.code == 5
    assert "lacks the reset of term 1; apply the earlier reset first" in refused.err


def test_node_that_has_fetched_the_block_asks_for_the_earlier_reset_and_takes_it(net, shell):
    correct(net)
    net.agree([BELOW], "reset", "--file", file_of(net, 2))
    net.start(MAKER, BELOW)
    eventually(lambda: "apply the earlier reset" in shell("status", "--rpc", net.url(BELOW)).out, "the advice")
    net.stop(MAKER, BELOW)
    assert "apply the earlier reset first" in net.run(BELOW, "reset", "--same", "--yes").err
    assert "shows term 2" in net.agree([BELOW], "reset", "--file", file_of(net, 1))[0].out
    net.start(MAKER, BELOW)
    net.await_term(2)
    net.pay()


def test_reset_marks_changes_only_against_the_term_before_it(net):
    assert re.findall("added|removed", correct(net).out) == ["removed", "added"]
    (taken,) = net.agree([BELOW], "reset", "--file", file_of(net, 2))
    assert re.findall("added|removed", taken.out) == []
    assert "This node is in term 0" in taken.out


def test_reset_whose_file_is_deleted_does_not_begin_at_its_block(net):
    net.agree([BELOW], "reset", "--file", file_of(net, 1))
    Path(file_of(net, 1, BELOW)).unlink()
    net.start(LEVEL, BELOW)
    net.level()
    net.stop(LEVEL, BELOW)
    assert "term 1 begins above block 1" in net.run(BELOW, "reset", net.id(BELOW), typed="n\n").out
