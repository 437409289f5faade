"""Benchmark of the election of `examples/voting.py` at several sizes, in CPU seconds.

Each operation runs in a new process, with the example's rule and with one that accepts everything. The exit code is 1
if the example's rule more than doubles a cost (triples that of a restart), if a cost grows over 15 times for ten times
the votes, or if a peer needs 300 MB. Proof of work is trivial here, since its luck would hide the other costs.

    python tools/election_sizes.py
    python tools/election_sizes.py --votes 300 3000 --rules accept-all --per-block 12 --json
"""

import argparse
import json
import math
import multiprocessing
import resource
import runpy
import shutil
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor
from functools import cache, partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple
from unittest import mock

from raclette import Blockchain, Peer, Record
from raclette.library.values import History, Valid
from raclette.primitives.units import SECOND

ACCEPT_ALL, EXAMPLE = RULES = ("accept-all", "example")
PEER_OPERATIONS = ("vote", "tally", "restart", "join")
OPERATIONS = (*PEER_OPERATIONS, "load_json", "verify_chain")
RULE_FACTOR_MAX = 2
# A restart builds the index of `past.has` from all records, and has little other work.
RESTART_FACTOR_MAX = 3
TENFOLD_FACTOR_MAX = 15
PEER_MEGABYTES_MAX = 300
PARAMETERS = {"initial_difficulty": 16}
# Longer than the chain's interval, so that the difficulty stays at its minimum.
BLOCK_INTERVAL = 5 * SECOND
# A vote's cost is the mean of this many, since the chain writes its state once in 16 blocks.
FURTHER_VOTES = 16
WAIT_SECONDS = 3_600


class Election(NamedTuple):
    """A prepared election: a peer's folder, its exported chain, and the address of a peer that serves it."""

    votes: int
    folder: Path
    document: Path
    address: tuple[str, int]


class Row(NamedTuple):
    """The cost of one operation, and the peak memory of its process."""

    operation: str
    rule: str
    votes: int
    seconds: float
    megabytes: int


@cache
def example() -> dict[str, Any]:
    """Return the names that the example defines."""
    return runpy.run_path(str(Path(__file__).parents[1] / "examples/voting.py"))


def find_rule(name: str) -> Valid:
    """Return one of `RULES`. Both have the same name and attributes, and so the same genesis."""
    rule: Valid = example()["is_valid_vote"]

    def accept_all(record: Record, past: History) -> bool:
        return True

    accept_all.__name__ = rule.__name__
    vars(accept_all).update(vars(rule))
    return rule if name == EXAMPLE else accept_all


def require(result: object, what: str) -> None:
    """Raise RuntimeError unless `result` is true."""
    if not result:
        raise RuntimeError(f"{what} failed: {result!r}")


def make_vote(number: int) -> Any:
    """Return the vote of the voter with this number."""
    return example()["make_vote"](f"voter {number}", f"candidate {number % 5}")


def make_chain(votes: int, per_block: int) -> Blockchain:
    """Mine an election whose blocks lie in the past."""
    now = time.time_ns() - (votes + 1) * BLOCK_INTERVAL
    with mock.patch("time.time_ns", lambda: now):  # noqa: PT008  # a mock would record every call
        chain = Blockchain(valid=find_rule(ACCEPT_ALL), parameters=PARAMETERS)
        for first in range(0, votes, per_block):
            now += BLOCK_INTERVAL
            for number in range(first, min(first + per_block, votes)):
                require(chain.add_data(make_vote(number)), "a vote")
            while chain.mine_block():
                pass
    return chain


def time_chain(operation: str, rule: Valid, election: Election) -> float:
    """Return the CPU seconds of an operation of `Blockchain`."""
    text = election.document.read_bytes()
    began = time.process_time()
    chain = Blockchain.load_json(text, valid=rule)
    if operation == "verify_chain":
        began = time.process_time()
        require(chain.verify_chain(), operation)
    return time.process_time() - began


def time_peer(operation: str, open_peer: Callable[[], Peer], election: Election) -> float:
    """Return the CPU seconds of an operation of `Peer`."""
    began, added = time.process_time(), 0
    with open_peer() as peer:
        if operation == "join":
            peer.connect(*election.address, timeout=WAIT_SECONDS)
            require(peer.wait_until(lambda: peer.query("count") == election.votes, timeout=WAIT_SECONDS), operation)
        elif operation == "tally":
            began = time.process_time()
            require(list(example()["tally_votes"](peer.get_data())), operation)
        elif operation == "vote":
            began, added = time.process_time(), FURTHER_VOTES
            for number in range(election.votes, election.votes + added):
                require(peer.add_data(make_vote(number), wait=True, timeout=WAIT_SECONDS), operation)
        require(peer.query("count") == election.votes + added, "the count of votes")
        return (time.process_time() - began) / max(added, 1)


def measure(operation: str, rule_name: str, election: Election) -> Row:
    """Run one operation in this process, after a vote on another chain has loaded the code."""
    rule = find_rule(rule_name)
    open_peer = partial(Peer, "bob", valid=rule, parameters=PARAMETERS)
    with open_peer() as peer:
        require(peer.add_data(make_vote(0), wait=True, timeout=WAIT_SECONDS), "a vote")
    if operation in PEER_OPERATIONS:
        with TemporaryDirectory() as folder:
            if operation != "join":
                shutil.copytree(election.folder, folder, dirs_exist_ok=True)
            seconds = time_peer(operation, partial(open_peer, folder=folder), election)
    else:
        seconds = time_chain(operation, rule, election)
    peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * (1 if sys.platform == "darwin" else 1024)
    return Row(operation, rule_name, election.votes, seconds, peak // 10**6)


def measure_size(votes: int, per_block: int, operations: Sequence[str], rules: Sequence[str]) -> Iterator[Row]:
    """Prepare one election, and yield a row for each operation and rule."""
    chain = make_chain(votes, per_block)
    # A direct child would inherit this process's peak memory.
    context = multiprocessing.get_context("forkserver")
    with TemporaryDirectory() as home, ProcessPoolExecutor(1, context, max_tasks_per_child=1) as pool:
        stored, served, document = Path(home, "stored"), Path(home, "served"), Path(home, "chain.json")
        document.write_text(chain.to_json(), encoding="utf-8")
        Peer("ann", chain=chain, folder=stored).close()
        shutil.copytree(stored, served)
        with Peer("ann", valid=chain.valid, genesis=chain.genesis, folder=served, active=False) as server:
            election = Election(votes, stored, document, server.address)
            for operation in operations:
                for rule in rules:
                    yield pool.submit(measure, operation, rule, election).result()


def exceeded_limits(rows: Sequence[Row]) -> Iterator[str]:
    """Yield a line for each limit that a row exceeds. Growth is measured from the next smaller size."""
    seconds = {(row.operation, row.rule, row.votes): row.seconds for row in rows}
    for row in rows:
        name = f"{row.operation} with {row.votes:,} votes ({row.rule})"
        factor = row.seconds / seconds.get((row.operation, ACCEPT_ALL, row.votes), row.seconds)
        factor_max = RESTART_FACTOR_MAX if row.operation == "restart" else RULE_FACTOR_MAX
        if factor > factor_max:
            yield f"{name} costs {factor:.1f} times as much as with {ACCEPT_ALL}; at most {factor_max}"
        if fewer := max((other.votes for other in rows if other.votes < row.votes), default=0):
            growth = row.seconds / seconds[row.operation, row.rule, fewer]
            allowed = TENFOLD_FACTOR_MAX ** math.log10(row.votes / fewer)
            if growth > allowed:
                yield f"{name} costs {growth:.1f} times as much as with {fewer:,}; at most {allowed:.1f}"
        if row.operation in PEER_OPERATIONS and row.megabytes >= PEER_MEGABYTES_MAX:
            yield f"{name} needs {row.megabytes} MB; expected less than {PEER_MEGABYTES_MAX}"


def main() -> int:
    """Run the benchmark and return the exit code."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--votes", type=int, nargs="+", default=[300, 3_000, 30_000], help="default: %(default)s")
    parser.add_argument("--per-block", type=int, default=1, help="votes in a block (default: 1)")
    parser.add_argument("--rules", nargs="+", choices=RULES, default=RULES)
    parser.add_argument("--only", nargs="+", choices=OPERATIONS, default=OPERATIONS)
    parser.add_argument("--json", action="store_true", help="print JSON; the table goes to standard error")
    options = parser.parse_args()
    if (least := min(*options.votes, options.per_block)) < 1:
        parser.error(f"a number of votes is {least}; expected at least 1")
    table = sys.stderr if options.json else sys.stdout
    rows = []
    for votes in options.votes:
        for row in measure_size(votes, options.per_block, options.only, options.rules):
            rows.append(row)
            cost = f"{row.seconds:9.3f} s {row.megabytes:5} MB"
            print(f"{votes:7,} votes  {row.operation:13}{row.rule:11}{cost}", file=table, flush=True)
    exceeded = list(exceeded_limits(rows))
    if options.json:
        print(json.dumps({"rows": [row._asdict() for row in rows], "exceeded": exceeded}))
    else:
        print("\n".join(exceeded) or "No measurement exceeds its limit.")
    return 1 if exceeded else 0


if __name__ == "__main__":
    sys.exit(main())
