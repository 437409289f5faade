"""Hunt each bug and each correct example, and write the results into the file that the first argument names."""

import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import chdir
from functools import partial
from itertools import count
from multiprocessing import Pool
from pathlib import Path
from tempfile import TemporaryDirectory
from time import process_time
from typing import NamedTuple

from raclette import __version__
from raclette.lab.hunt.outcome import PROBES
from raclette.lab.hunt.pool import run_seeds
from score.bugs import EXAMPLES, FINALITY, KNOWN, UNSEEN, Bug

BUG_SECONDS, CORRECT_SECONDS = 60, 120
CORRECT = tuple(Bug(name, name) for name in EXAMPLES)


class Result(NamedTuple):
    """What a hunt found first, if anything, and the seeds and CPU time that it took."""

    invariant: str
    tactic: str
    seeds: int
    seconds: float
    # Probes for each CPU second of their tactic.
    probe_rate: float

    @property
    def cells(self) -> str:
        found = f"`{self.invariant}`, by `{self.tactic}`" if self.invariant else "nothing"
        return f"{found} | {self.seeds:,} | {self.seconds:.0f}"


Results = Mapping[Bug, Result]


def hunt(bug: Bug, without: Sequence[str] = ()) -> Result:
    """Run the seeds of `raclette hunt` until one fails, or the time is over. Raises ValueError if a lemma crashes."""
    with TemporaryDirectory() as folder, chdir(folder):
        bug.write(Path())
        start, limit = process_time(), BUG_SECONDS if bug.edits else CORRECT_SECONDS
        now, probes, probing = start, 0, 0.0
        for last in run_seeds(bug.name, "", count(), 1, without=without):
            before, now = now, process_time()
            if last.tactic == PROBES:
                probes += last.happened.get(PROBES, 0)
                probing += now - before
            if last.failed or now - start > limit:
                break
    rate = probes / probing if probing else 0
    result = Result(last.checkers[0] if last.failed else "", last.tactic, last.seed + 1, now - start, rate)
    print(bug.name, result.cells, *last.breaches, file=sys.stderr)
    for breach in last.breaches:
        if "mistake in the lemma" in str(breach):
            raise ValueError(f"{bug.name}: {breach}; this is no finding, so correct the lemma")
    return result


def source_of(bug: Bug) -> str:
    """Return a link to the bug's report, if it has one."""
    if not bug.source:
        return "a check of the paper"
    owner, repository, _, number = bug.source.split("/")
    return f"[{owner}/{repository} {number}](https://github.com/{bug.source})"


def table(title: str, bugs: Sequence[Bug], with_lemmas: Results, without: Results) -> Iterator[str]:
    """Yield the lines for one group of the bugs."""
    found, found_without = (sum(bool(results[bug].invariant) for bug in bugs) for results in (with_lemmas, without))
    yield f"\n## {title}\n\nOf {len(bugs)} bugs, the hunt finds {found} with lemmas and {found_without} without.\n"
    yield "| example | bug | source | with lemmas | seeds | CPU s | without lemmas | seeds | CPU s |"
    yield "|---" * 9 + "|"
    for bug in bugs:
        yield f"| `{bug.example}` | {bug.what} | {source_of(bug)} | {with_lemmas[bug].cells} | {without[bug].cells} |"


def write_results(page: Path, with_lemmas: Results, without: Results) -> None:
    """Write the tables as Markdown."""
    lines = [
        f"Measured with Raclette {__version__} by `make score`, which takes about 25 CPU minutes. Each bug gets the",
        f"ordinary hunt from seed 0 for at most {BUG_SECONDS} CPU seconds, and the same with `--without lemmas`.",
        *table("Bugs on which the tactic was tuned", KNOWN, with_lemmas, without),
        *table("Other bugs in the same examples", UNSEEN, with_lemmas, without),
        *table("Wrong rules of finality", FINALITY, with_lemmas, without),
        "\n## Correct examples\n\n| example | with lemmas | seeds | CPU s | probes a second |\n|---|---|---|---|---|",
        *(f"| `{one.name}` | {with_lemmas[one].cells} | {with_lemmas[one].probe_rate:.0f} |" for one in CORRECT),
    ]
    page.write_text("\n".join(["# The hunt's score\n", *lines, ""]), "utf-8")


def hunt_all(bugs: Sequence[Bug], without: Sequence[str] = ()) -> Results:
    """Hunt each bug in a process of its own."""
    with Pool(maxtasksperchild=1) as pool:
        return dict(zip(bugs, pool.map(partial(hunt, without=without), bugs, 1), strict=True))


def main(page: Path) -> int:
    """Return 1 if a correct example fails."""
    with_lemmas = hunt_all((*CORRECT, *KNOWN, *UNSEEN, *FINALITY))
    write_results(page, with_lemmas, hunt_all((*KNOWN, *UNSEEN, *FINALITY), without=["lemmas"]))
    return int(any(with_lemmas[example].invariant for example in CORRECT))


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1])))
