"""Tests that the programs in examples/ run unchanged and print what they promise."""

import ast
import asyncio
import json
import runpy
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from waiting import eventually

from raclette import Peer
from raclette.deploy.local_network import LocalNetwork, NetworkPlan

EXAMPLES = Path(__file__).parent.parent / "examples"


async def run(name: str, *arguments: str) -> str:
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        str(EXAMPLES / name),
        *arguments,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
    )
    out, errors = await asyncio.wait_for(process.communicate(), 60)
    assert process.returncode == 0, errors.decode()
    return out.decode()


Example = Callable[..., str]


@pytest.fixture
def example(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Example:
    """A function that runs an example in this process and returns its output."""

    def run_here(name: str, *arguments: str) -> str:
        monkeypatch.setattr(sys, "argv", [name, *arguments])
        runpy.run_path(str(EXAMPLES / name), run_name="__main__")
        return capsys.readouterr().out

    return run_here


@pytest.mark.slow
def test_simulate_gives_the_same_run_twice(example: Example) -> None:
    first, second = (example("simulate.py", "5") for _ in range(2))
    assert "agreed: True" in first
    assert first == second


@pytest.mark.slow
def test_attack_leaves_the_honest_in_agreement(example: Example) -> None:
    out = example("attack.py")
    assert out.count("honest nodes agree: True") == 3


@pytest.mark.slow
def test_own_ledger_passes_the_exam_and_runs_under_two_protocols() -> None:
    out = asyncio.run(run("own_ledger.py"))
    assert out.count("agreed: True, 100 lines") == 2
    assert len((EXAMPLES / "own_ledger.py").read_text().splitlines()) < 80


def test_draw_a_crash_draws_the_picture_in_the_readme(tmp_path: Path, example: Example) -> None:
    out = example("draw_a_crash.py", str(tmp_path / "drawn.svg"))
    assert "agreed: True, height 2" in out
    drawn = (tmp_path / "drawn.svg").read_text()
    assert drawn == (EXAMPLES.parent / "docs/img/pbft-crash.svg").read_text(), "`make pictures` draws it anew"
    assert all(words in drawn for words in (">down<", "view-change (", "new-view (", "final 2 "))


@pytest.mark.slow
@pytest.mark.live
def test_pay_with_web3_on_a_real_network(tmp_path: Path) -> None:
    async def story() -> str:
        async with LocalNetwork(NetworkPlan(tmp_path, nodes=1, accounts=20)) as network:
            return await run("pay_with_web3.py", network.nodes[0].rpc_url)

    assert asyncio.run(story()).strip().endswith("has 1")


@pytest.mark.slow
@pytest.mark.live
def test_secret_election_prints_its_counts_and_writes_the_archive(tmp_path: Path, example: Example) -> None:
    out = example("secret_election.py", "--out", str(tmp_path / "board.bel"))
    assert "expected: [[6, 5, 8], [6, 2, 3]]\ncounted:  [[6, 5, 8], [6, 2, 3]]\n" in out
    assert (tmp_path / "board.bel").read_bytes().count(b'"type":"Ballot"') == 5


def said_at(prompt: str, *lines: str) -> str:
    """Join the lines into input for the program's prompts."""
    return "".join(line + "\n" for line in (prompt, *lines))


def voters(name: str, *arguments: str) -> subprocess.Popen[str]:
    """Start the voting program with pipes for its input and output."""
    words = [sys.executable, str(EXAMPLES / "voting.py"), name, *arguments]
    return subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


@pytest.mark.slow
@pytest.mark.live
def test_two_voting_programs_count_the_same_votes() -> None:
    ann, bob = voters("ann"), None
    try:
        assert ann.stdout is not None
        address = ann.stdout.readline().split()[-1]
        bob = voters("bob", address)
        typed = [said_at("a", "ann", "fondue"), said_at("a", "ann", "raclette"), said_at("a", "bob", "fondue")]
        typed += [said_at("a", "cem", "Marie Harel"), said_at("a", "dua", "\x1b[2J")]
        out, _ = bob.communicate("".join(typed) + said_at("a", "eve", "") + "d\nq\n", timeout=60)
        assert "linked with ann" in out
        assert "Enter option ('a' add record, 'd' display tally, 'q' quit): " in out
        assert out.count("Enter voter id: Enter choice: ") == 6
        assert out.count(" added\n") == 4
        assert out.count("Invalid/duplicate Vote!") == 2
        assert "fondue: 2\nMarie Harel: 1\n'\\x1b[2J': 1\n" in out
        out, _ = ann.communicate(said_at("a", "ann", "raclette") + "d\n", timeout=60)
        assert "Invalid/duplicate Vote!" in out, "bob's program has added ann's vote"
        assert "fondue: 2\n" in out
        assert (ann.returncode, bob.returncode) == (0, 0)
    finally:
        for process in (ann, bob):
            if process is not None:
                process.kill()
                process.wait()


@pytest.mark.slow
@pytest.mark.live
def test_voting_programs_that_link_later_agree_and_report_the_lost_vote(tmp_path: Path) -> None:
    folders = {name: ("--folder", str(tmp_path / name)) for name in ("ann", "bob")}
    voters("bob", *folders["bob"]).communicate(said_at("a", "5", "tomme") + said_at("a", "6", "tomme"), timeout=60)
    with voters("ann", *folders["ann"]) as ann:
        address = ann.stdout.readline().split()[-1]
        print(said_at("a", "5", "brie"), end="", file=ann.stdin, flush=True)
        while "Vote of 5 added" not in ann.stdout.readline():
            assert ann.poll() is None
        with voters("bob", address, *folders["bob"]):
            while "Vote of 5 is lost" not in ann.stdout.readline():
                assert ann.poll() is None
            eventually(lambda: "tomme: 2" in tally_at(ann), "both of bob's votes")


@pytest.mark.slow
def test_voting_program_gives_the_loser_of_a_race_one_verdict(capsys: pytest.CaptureFixture[str]) -> None:
    def lose_while_watched(answer: int) -> bool:
        machine.report_lost()
        return False

    peer = SimpleNamespace(add_data=lambda vote: 1, wait=lose_while_watched, outcome=lambda answer: -1)
    machine = runpy.run_path(str(EXAMPLES / "voting.py"))["VotingMachine"](peer)
    machine.mining({"voter": "5", "choice": "brie"})
    assert capsys.readouterr().out == "Invalid/duplicate Vote!\n"


def tally_at(program: subprocess.Popen[str]) -> str:
    print("d", file=program.stdin, flush=True)
    return program.stdout.readline()


@pytest.mark.slow
@pytest.mark.live
def test_idle_peers_with_equally_heavy_branches_come_to_the_same_data() -> None:
    with Peer("ann", wait=True) as ann, Peer("bob", wait=True) as bob:
        assert (ann.add_data("brie"), bob.add_data("tomme")) == (1, 1)
        bob.connect(*ann.address)
        eventually(lambda: ann.get_data() == bob.get_data() and len(ann.get_data()) == 2, "the same data")
        assert sorted(record.value for record in ann.get_data()) == ["brie", "tomme"]


@pytest.mark.slow
@pytest.mark.parametrize("arguments", [["127.0.0.1:99999"], ["--listen", "here"], ["--folder", __file__]])
def test_voting_program_names_a_wrong_argument_in_one_line(arguments: list[str]) -> None:
    words = [sys.executable, str(EXAMPLES / "voting.py"), "ann", *arguments]
    done = subprocess.run(words, input="", capture_output=True, text=True, timeout=60)
    assert (done.returncode, done.stderr[:7], done.stderr.count("\n")) == (1, "error: ", 1)


@pytest.mark.slow
def test_shop_learns_of_its_lost_sale_and_repeats_it(example: Example) -> None:
    assert example("shop.py").splitlines()[-4:] == [
        "market: sale 1 has lost",
        "shop: delivery 2 is accepted",
        "market: sale 1 is accepted",
        "wheels left: 2",
    ]


def test_every_example_is_tested() -> None:
    text = Path(__file__).read_text()
    untested = [path.name for path in EXAMPLES.glob("*.py") if f'"{path.name}"' not in text]
    assert untested == []


@pytest.mark.slow
def test_notebook_runs_and_draws_a_run_and_a_sweep() -> None:
    cells = json.loads((EXAMPLES / "selfish_mining.ipynb").read_text())["cells"]
    names: dict[str, Any] = {}
    shown = []
    for cell in (cell for cell in cells if cell["cell_type"] == "code"):
        assert (cell["outputs"], cell["execution_count"]) == ([], None)
        *statements, last = ast.parse("".join(cell["source"])).body
        exec(compile(ast.Module(statements, []), "cell", "exec"), names)
        shown.append(eval(ast.unparse(last), names))
    run, sweep, revenues = shown
    assert "data:image/svg+xml" in run._repr_html_()
    assert 'alt="Attacker' in sweep._repr_html_()
    assert 0.4 < revenues[0] < revenues[1]
