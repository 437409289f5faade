"""Run events on a network of real processes under load, then audit it. Exit code 1: the run or the audit failed."""

import argparse
import asyncio
import shutil
import sys
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path

from raclette.deploy.local_network import ProcessFailed
from raclette.protocols import PROTOCOLS, find_protocol
from raclette.protocols.terms import has_terms
from soak.events import EVENTS
from soak.load import ALLOC
from soak.network import Network, SoakFailed
from soak.run import Soak

# Where the defaults never make a block final, or cannot carry the load on a small machine.
WORK = {"initial_difficulty": 1 << 22, "block_interval_s": 2}
PARAMETERS = {
    # More work, or a miner that restarts could make that many blocks before it has links.
    "nakamoto": {**WORK, "initial_difficulty": 1 << 24, "finality_depth": 12},
    "ballot": {**WORK, "quorum": "2/3", "window_ms": 2_000, "transactions_max": 500, "sample": 0},
    "hybrid": WORK,
}
MINED = ("nakamoto", "ballot")
CHECKS = """\
`make soak` takes these as PROTOCOL (pbft), EVENTS, MINUTES, SEED and RATE. The processes' timing varies despite a seed.

The run fails, and keeps its folder of logs and databases, if:

- an acknowledged transfer is lost, a transfer is in two blocks, or a balance is wrong;
- a final block has changed, or the nodes end in different blocks;
- a log has a ban, evidence or an error, or `raclette db check` fails;
- a node with `keep_blocks` deletes nothing, or a new node takes no snapshot;
- an old machine does not become `replaced` and leave the network, or its successor does not vote;
- the replay of a recording has other effects than the real node had, or a recording is empty;
- a command fails, a node exits, or the network does not recover within three minutes.

For each event it reports the longest time in which no transfer became final, and the slowest transfer, to about 0.1 s.
Times fail no run.
"""


def schedule(soak: Soak, names: Sequence[str], minutes: float) -> Iterator[str]:
    """Yield the events in rounds, each in a random order, until the time is up; without a time once, in order."""
    if not minutes:
        yield from names
    while soak.seconds < 60 * minutes:
        yield from (name for name in soak.random.sample(names, len(names)) if soak.seconds < 60 * minutes)


async def run(folder: Path, protocol: str, names: Sequence[str], *, minutes=0.0, seed=0, rate=20.0, size=4) -> Soak:
    """Found a network of `size` nodes in the folder, run the events, and audit it."""
    async with Network(folder) as network:
        soak = Soak(network, rate, seed)
        soak.say(f"{protocol}, seed {seed}, {rate:g} transfers a second, in {folder}")
        await network.found(protocol, size, PARAMETERS.get(protocol, {}), ALLOC)
        async with soak.loaded():
            for name in schedule(soak, names, minutes):
                soak.say(name)
                await EVENTS[name].happen(soak)
    return soak


def _causes(error: BaseException) -> list[BaseException]:
    return [one for inner in error.exceptions for one in _causes(inner)] if hasattr(error, "exceptions") else [error]


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m soak", description=__doc__, epilog=CHECKS, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("protocol", choices=PROTOCOLS)
    parser.add_argument("events", nargs="*", help=f"default: all that the protocol has, of {', '.join(EVENTS)}")
    parser.add_argument("--minutes", type=float, default=0, help="repeat events in random order (default: each once)")
    parser.add_argument("--seed", type=int, default=0, help="selects events, nodes and times")
    parser.add_argument("--rate", type=float, default=20, help="transfers a second (default: 20)")
    given = parser.parse_intermixed_args()
    possible = [name for name, one in EVENTS.items() if has_terms(find_protocol(given.protocol)) or not one.needs_terms]
    possible = [name for name in possible if given.protocol not in MINED or not EVENTS[name].needs_length]
    if unknown := [name for name in given.events if name not in possible]:
        parser.error(f"{given.protocol} has no event {unknown[0]!r}; accepted: {', '.join(possible)}")
    if given.rate <= 0 or given.minutes < 0:
        parser.error(f"--rate {given.rate:g} --minutes {given.minutes:g}; accepted: positive numbers")
    folder, names = Path(tempfile.mkdtemp(prefix="raclette-soak-")), given.events or possible
    try:
        work = run(folder, given.protocol, names, minutes=given.minutes, seed=given.seed, rate=given.rate)
        has_failed = bool(asyncio.run(work).problems)
    except* (SoakFailed, ProcessFailed) as errors:
        print(*_causes(errors), sep="\n")
        has_failed = True
    if has_failed:
        print(f"Logs and databases are in {folder}")
    else:
        shutil.rmtree(folder)
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
