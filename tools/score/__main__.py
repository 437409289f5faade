"""Hunt each bug and each correct example, and replace the results in the page that the first argument names."""

import sys
from collections.abc import Iterator, Sequence
from contextlib import chdir
from itertools import count
from multiprocessing import Pool
from pathlib import Path
from tempfile import TemporaryDirectory
from time import process_time
from typing import NamedTuple

from raclette import __version__
from raclette.lab.hunt.outcome import Outcome
from raclette.lab.hunt.pool import run_seeds
from score.bugs import EXAMPLES, KNOWN, UNSEEN, Bug

BUG_SECONDS, CORRECT_SECONDS = 60, 120
HEADING = "\n## Results\n"


class Result(NamedTuple):
    """The last run of a hunt, and the CPU time until its end."""

    bug: Bug
    last: Outcome
    seconds: float

    @property
    def cells(self) -> str:
        found = f"`{self.last.checkers[0]}`, by `{self.last.tactic}`" if self.last.failed else "nothing"
        return f"{found} | {self.last.seed + 1:,} | {self.seconds:.0f}"


def hunt(bug: Bug) -> Result:
    """Run the seeds of `raclette hunt` until one fails, or the time is over."""
    with TemporaryDirectory() as folder, chdir(folder):
        bug.write(Path())
        start, limit = process_time(), BUG_SECONDS if bug.edits else CORRECT_SECONDS
        last = next(run for run in run_seeds(bug.name, "", count(), 1) if run.failed or process_time() - start > limit)
    result = Result(bug, last, process_time() - start)
    print(bug.name, result.cells, *last.breaches, file=sys.stderr)
    return result


def source_of(bug: Bug) -> str:
    """Return a link to the bug's report, if it has one."""
    if not bug.source:
        return "a check of the paper"
    owner, repository, _, number = bug.source.split("/")
    return f"[{owner}/{repository} {number}](https://github.com/{bug.source})"


def table(title: str, results: Sequence[Result]) -> Iterator[str]:
    """Yield the lines for one half of the bugs."""
    yield f"\n**{title}: {sum(result.last.failed for result in results)} of {len(results)} found.**\n"
    yield "| example | bug | source | found | seeds | CPU seconds |\n|---|---|---|---|---|---|"
    for result in results:
        bug = result.bug
        yield f"| `{bug.example}` | {bug.what} | {source_of(bug)} | {result.cells} |"


def main(page: Path) -> int:
    """Return 1 if a correct example fails."""
    examples = [Bug(name, name) for name in EXAMPLES]
    with Pool(maxtasksperchild=1) as pool:
        groups = [pool.map_async(hunt, bugs, 1) for bugs in (examples, KNOWN, UNSEEN)]
        correct, known, unseen = (group.get() for group in groups)
    lines = [
        f"Measured with Raclette {__version__} by `make score`, which takes about 20 CPU minutes. Each bug gets the",
        f"ordinary hunt from seed 0, for at most {BUG_SECONDS} CPU seconds.",
        *table("Bugs on which the tactic was tuned", known),
        *table("Bugs on which it was not tuned", unseen),
        "\n| correct example | found | seeds | CPU seconds |\n|---|---|---|---|",
        *(f"| `{result.bug.name}` | {result.cells} |" for result in correct),
    ]
    page.write_text("\n".join([page.read_text("utf-8").partition(HEADING)[0] + HEADING, *lines, ""]), "utf-8")
    return int(any(result.last.failed for result in correct))


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1])))
