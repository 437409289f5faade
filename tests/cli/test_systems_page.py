"""Tests that the rows of five-designs.md run on the network that their section names, or in a named test."""

import re
import shlex
import threading
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from waiting import eventually

from cli.pages import ROOT, Line, parse
from cli.reader import Reader
from cli.shell import Shell
from raclette import Block, Blockchain, Peer, Tracker
from raclette.cli import prompts
from raclette.cli.nodes import up
from raclette.deploy.kept_network import PersistentNetwork
from raclette.deploy.local_network import NetworkPlan
from raclette.lab.experiments import find
from raclette.lab.scenario.library import library
from raclette.ledgers import LEDGERS
from raclette.live.config import NodeConfigFile, load_config
from raclette.protocols import PROTOCOLS

PAGE = (ROOT / "docs" / "project" / "five-designs.md").read_text("utf-8")
SECTIONS = {text.split()[0].rstrip("."): text for text in PAGE.split("\n## ")[1:]}
SPAN = re.compile("`([^`]+)`")
# The recipient, amount and message for the prompts of `send`.
ANSWERS = "bob\n2.5\nfor the cheese\n"
# The start of commands that need more machines or much time, and the test that runs them.
ELSEWHERE = {
    "raclette node tracker": "tests/cli/test_pages_run.py::test_what_a_page_says_works",
    "raclette join": "tests/cli/test_pages_run.py::test_what_a_page_says_works",
    "raclette node --profile": "tests/cli/test_testbed_run.py::test_",
    "raclette lab audit": "tests/cli/test_testbed_series.py::test_commands_of_the_designs_that_audit",
    "raclette lab testbed": "tests/cli/test_testbed_series.py::test_commands_of_the_designs_that_audit",
    "raclette demo": "tests/cli/test_demo.py::test_demo_scales_both_steps",
    "raclette hunt": "tests/cli/test_hunt_commands.py::test_",
    "raclette lab compare": "tests/lab/test_compare.py::test_",
    "python voting.py": "tests/test_examples.py::test_two_voting_programs_count_the_same_votes",
    "make test": "Makefile::test:",
    "pip wheel": "pyproject.toml::[build-system]",
}


def cells(section: str) -> Iterator[list[str]]:
    """Yield the code spans of the section's start command, then of each row's commands."""
    text = SECTIONS[section]
    yield re.findall(r"Start with `(.+?)`", text)
    for line in text.splitlines():
        if line.startswith("| ") and not line.startswith("| design |"):
            yield SPAN.findall(line.split("|")[3 if section == "Experiments" else 2])


class Student:
    """Runner of a section's rows in order. With `is_real`, networks are processes, else one in-process node."""

    def __init__(self, shell: Shell, home: Path, is_real: bool) -> None:
        self._shell, self._home, self._is_real = shell, home, is_real
        self.reader = Reader(shell, home, is_real)

    def run(self, spans: list[str]) -> None:
        """Run the commands of one cell; what follows `raclette console` is typed at its prompt."""
        for place, code in enumerate(spans):
            if code == "raclette console":
                lines = "".join(f"{line}\n{ANSWERS * (line == 'send')}" for line in spans[place + 1 :])
                done = self._shell("console", typed=lines.replace("NAME", "erin"))
                assert (done.code, "in block" in done.out) == (0, True), done.out + done.err
                return
            self._run(code)

    def _run(self, code: str) -> None:
        scenarios = {entry.name for entry in library()}
        words = shlex.split(code)
        match words:
            case _ if test := next((test for start, test in ELSEWHERE.items() if code.startswith(start)), ""):
                file, _, name = test.partition("::")
                assert name in (ROOT / file).read_text("utf-8"), code
            case [name] if name.startswith("["):  # a table of node.toml
                (self._home / "node.toml").write_text(code)
                load_config(NodeConfigFile, self._home / "node.toml")
            case ["raclette", "sim", name, *_] | [name]:  # tests/lab/test_scenario_running.py runs every scenario
                assert name in {*scenarios, *PROTOCOLS, *LEDGERS}
            case ["raclette", "lab", "run", name, *_]:
                tests = (file.read_text("utf-8") for file in (ROOT / "tests" / "lab").glob("test_*.py"))
                assert find(name)
                assert any(f'"{name}"' in text for text in tests), name
            case ["raclette", "up", *_] if not self._is_real or parse(words[1:])[1]["nodes"] > 4:
                self._write_network(words[1:])
                if not self._is_real:
                    assert self.reader.type(Line("", code, "")) == ""
            case ["raclette", "send"]:
                assert "2.5 to bob: in block" in self._shell("send", typed=ANSWERS).out
            case ["raclette", "chain", "mine"] if not self._is_real:
                parse(words[1:])  # the in-process node has no miner
            case _:
                assert self.reader.type(Line("", code, "")) == "", code

    def _write_network(self, words: list[str]) -> None:
        """Write the files of the network that `raclette up` would start."""
        networks = []

        async def make(plan: NetworkPlan, *_: Any) -> None:
            networks.append(PersistentNetwork(plan))

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(up, "_run", make)
            done = self._shell(*words)
        assert (done.code, len(networks)) == (0, 1), done.err


@pytest.mark.slow
@pytest.mark.parametrize("is_real", [False, pytest.param(True, marks=[pytest.mark.long, pytest.mark.live])])
@pytest.mark.parametrize("section", [name for name in SECTIONS if name != "C"])
def test_rows_of_a_design_run_on_its_network(
    section: str, is_real: bool, shell: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(prompts, "is_terminal", lambda: True)
    (tmp_path / "scan.dcm").write_bytes(b"a scan")
    (tmp_path / "home").mkdir()
    student = Student(shell, tmp_path / "home", is_real)
    try:
        for spans in cells(section):
            student.run(spans)
    finally:
        student.reader.leave()


def test_names_of_design_c_exist() -> None:
    rows = [line.split("|") for line in SECTIONS["C"].splitlines() if "| the same |" in line]
    names = {span.partition("(")[0] for row in rows for span in SPAN.findall(row[1])} - {"Block", "Blockchain"}
    assert len(names) > 15
    assert [name for name in names if not any(hasattr(one, name) for one in (Block, Blockchain, Peer))] == []


@pytest.mark.slow
def test_chain_of_design_c_works_under_its_names() -> None:
    (written,) = re.findall(r"`(Blockchain\(parameters=.+?)`", PAGE)
    chain = eval(written)
    first = chain.difficulty
    for _ in range(6):
        block = chain.mine_block({"vote": "fondue"}, chain.get_last_hash())
        assert chain.verify_block(block) == chain.add_block(block) == 1
    assert (chain.length, chain.get_length(), len(chain.chain)) == (7, 7, 7)
    assert chain.difficulty != first
    assert isinstance(block, Block)
    assert (block.index, block.data, block.prev_hash) == (6, {"vote": "fondue"}, chain.chain[5].hash)
    assert block.nonce.to_bytes(8) == block.header.nonce
    assert chain.verify_chain()
    assert [record.value for record in Blockchain.load_json(chain.to_json()).get_data()] == [{"vote": "fondue"}] * 6


@pytest.mark.slow
def test_chain_of_design_c_keeps_the_earlier_branch_until_the_other_has_more_work() -> None:
    chain = Blockchain()
    earlier, later = (chain.mine_block(data, chain.get_last_hash()) for data in ("earlier", "later"))
    assert (chain.add_block(earlier), chain.add_block(later)) == (1, 1)
    assert chain.get_last_hash() == earlier.hash
    assert chain.add_block(chain.mine_block("longer", later.hash)) == 1
    assert [record.value for record in chain.get_data()] == ["later", "longer"]


@pytest.mark.slow
def test_peers_of_design_c_work_under_its_names() -> None:
    def data_crit(record: Any, past: Any) -> bool:
        return record.value != "milk"

    (written,) = re.findall(r"`(Peer\(name, .+?)`", PAGE)
    with closing(Tracker("127.0.0.1", 0, valid=data_crit)) as tracker:
        tracker.start_listening()
        with Peer("cem", valid=data_crit, tracker=tracker.address) as cem:
            cem.connect()  # the tracker starts its disk thread for the first member
        before = set(threading.enumerate())
        code = written.replace("host:port", f"127.0.0.1:{tracker.address[1]}")
        with (
            eval(code, {"Peer": Peer, "name": "ann", "data_crit": data_crit}) as ann,
            eval(code, {"Peer": Peer, "name": "ben", "data_crit": data_crit}) as ben,
        ):
            ann.connect()
            ben.connect()
            eventually(lambda: [peer.name for peer in ann.peer_list] == ["ben"], "a link")
            assert (ann.add_data("brie"), ann.add_data("milk")) == (1, -1)
            assert [record.value for record in ann.get_data()] == ["brie"]
            assert ben.wait_until(lambda: ben.get_data() == ann.get_data())
            ann.disconnect()
            ben.disconnect()
            eventually(lambda: set(threading.enumerate()) <= before and not tracker.peer_list, "all threads end")


def test_voting_program_of_design_c_is_saved_as_the_page_says(shell: Shell) -> None:
    assert "`raclette docs voting.py > voting.py`" in SECTIONS["C"]
    assert shell("docs", "voting.py").out == (ROOT / "examples" / "voting.py").read_text("utf-8")
