"""Command `raclette lab attack`: search for the most profitable selfish mining under a mining rule, and print it.

A *mining rule* is a variant of Bitcoin's fork choice, rewards or difficulty. In a *race*, the attacker's withheld
branch competes with the honest branch. A *policy* gives the attacker's action in each state of a race. The search
itself is in `lab.attack.search`.
"""

from contextlib import chdir
from json import dumps
from math import ceil, floor
from pathlib import Path
from time import process_time
from typing import TYPE_CHECKING, Annotated

import typer

from raclette.cli.commands import examples
from raclette.cli.extras import need
from raclette.cli.output import Json, console, one_line_errors, print_json
from raclette.cli.progress_bars import progress_bar
from raclette.cli.results import file_for
from raclette.cli.tables import print_table
from raclette.cli.values import read_values
from raclette.primitives.errors import ConfigError
from raclette.store.files import follow_link, write_file
from raclette.store.paths import parse_path

if TYPE_CHECKING:
    from raclette.lab.attack import Attack

# The printed policy covers races in which neither branch has more blocks than this.
_SHOWN_BLOCKS = 8
_DIGITS = 5


@examples(
    "raclette lab attack nakamoto --share 0.35 --gamma 0.5",
    "raclette lab attack publish-or-perish --share 0.4 --set k=2 --depth 8 --json",
    "raclette lab attack uncle-rewards --save policy.json",
)
@one_line_errors
def attack(
    rule: Annotated[str, typer.Argument(help="nakamoto, a published mining rule, or the name or file of your own.")],
    share: Annotated[float, typer.Option(help="The attacker's share of the hash power, below 0.5.")] = 0.35,
    gamma: Annotated[
        float, typer.Option(help="Share of the honest miners that receive the attacker's block first in a tie.")
    ] = 0.0,
    depth: Annotated[
        int | None,
        typer.Option(help="Longest branch to search, in blocks. Default: the longest that the search can handle."),
    ] = None,
    chosen: Annotated[list[str] | None, typer.Option("--set", metavar="KEY=VALUE", help="A rule's parameter.")] = None,
    save: Annotated[Path | None, typer.Option(help="Write the result to this file, for `raclette sim`.")] = None,
    seconds: Annotated[float, typer.Option(min=0, help="CPU seconds after which the search gives up.")] = 180,
    json: bool = Json,
) -> None:
    """Find the most profitable policy of withholding blocks under a mining rule.

    Also finds the smallest share of hash power at which withholding is profitable.
    """
    need("numpy")  # raises unless it is installed
    from raclette.lab.attack.search import Search, check_share

    check_share(share)
    file_for(save, "--save")  # fail before the search if the file cannot be written
    folder, name = _locate(rule)
    with progress_bar(elapsed=True) as bars:
        bar = bars.add_task(name, total=None)
        deadline = process_time() + seconds

        def on_progress(stage: str) -> None:
            if process_time() > deadline:
                raise ConfigError(
                    f"the search has no result after {seconds:g} CPU seconds ({stage}); lower or omit --depth, "
                    "raise --seconds, or give the rule a summary (raclette docs attacks)"
                )
            bars.update(bar, description=stage)

        with chdir(folder):  # a custom rule is looked up in the working directory
            search = Search(name, gamma, read_values(chosen or []), on_progress)
            result = search.confirm(search.attack(share, depth))  # `confirm` checks the revenue by simulation
    if save is not None:
        write_file(follow_link(save), dumps(result.to_json()) + "\n")
    if json:
        print_json(result.to_json())
        return
    _show(result)
    if save is not None:
        console.print(f"wrote {save}; to run it: raclette docs attacks", markup=False, soft_wrap=True)


def _locate(rule: str) -> tuple[Path, str]:
    """Return the folder in which to look for a rule, and its name. Raises ConfigError."""
    from raclette.protocols import MINING_RULES, PROTOCOLS

    if not rule.endswith(".py"):
        return Path(), rule
    file = parse_path(rule)
    if not file.is_file():
        raise ConfigError(f"{rule}: no such file; expected a module from `raclette new protocol NAME --mining`")
    if file.stem in PROTOCOLS or file.stem in MINING_RULES:
        raise ConfigError(f"{rule}: {file.stem!r} is the name of a built-in protocol; expected another file name")
    return file.parent, file.stem


def _show(best: Attack) -> None:
    """Print the revenue, its upper bound, and the policy as a table."""
    scale = 10**_DIGITS
    # Round the revenue down and its upper bound up. The 0.01 keeps floating-point noise from changing the last digit.
    low, high = floor(best.revenue * scale + 0.01) / scale, ceil(best.bound * scale - 0.01) / scale
    scope = "races of any length" if best.bound_covers_all_races else "the races that were searched"
    threshold = "none     the search found no share below 0.5 that pays"
    if best.threshold is not None:
        threshold = f"{best.threshold:.4f}   an attack pays from this share on; the true threshold is not higher"
    lines = (
        f"{best.rule}, share {best.share:g}, gamma {best.gamma:g}: {best.states:,} states, depth {best.depth}",
        f"revenue    {low:.{_DIGITS}f}  the policy's part of all rewards; honest mining earns {best.share:g}",
        f"bound      {high:.{_DIGITS}f}  no policy earns more in {scope}",
        f"threshold  {threshold}",
        f"simulated  {best.simulated:.3f}    the policy among engines; chance explains ±{best.tolerance:.3f}",
        *best.notes,
    )
    console.print("\n".join(lines), markup=False, highlight=False, soft_wrap=True)
    # (length of the attacker's branch, length of the honest branch) -> letters of the actions; see `legend`.
    cells: dict[tuple[int, int], set[str]] = {}
    for state in best.policy:
        if max(state.attacker, state.honest) <= _SHOWN_BLOCKS and (state.attacker or state.honest):
            letter = "d" if state.action == "adopt" and state.publish else state.action[0]
            cell = cells.setdefault((state.attacker, state.honest), set())
            cell.add(letter.upper() if state.last == "honest" else letter)
    rows = range(max(ours for ours, _ in cells) + 1)
    columns = range(max(theirs for _, theirs in cells) + 1)
    table = ([ours, *("".join(sorted(cells.get((ours, theirs), "."))) for theirs in columns)] for ours in rows)
    print_table("", ("attacker \\ honest", *map(str, columns)), table)
    legend = (
        "Actions by the blocks of both branches: adopt, override, match, publish, wait; d: publish, then adopt. "
        "Capitals follow an honest block. Other differences between states, and longer races, are in --json."
    )
    console.print(legend, markup=False, highlight=False, style="dim")
