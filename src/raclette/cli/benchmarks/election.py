"""Command `raclette lab bench election`: CPU time of a ballot, and the cost of a whole secret election.

A secret election has encrypted ballots. In its *ceremony*, the *trustees* generate the shared key that decrypts the
count. The workload is in `secret_ballots`.
"""

from typing import Annotated

import typer

from raclette.cli.commands import examples
from raclette.cli.output import VERDICT_FAILED, Json, one_line_errors, print_json, print_pairs


@examples("raclette lab bench election", "raclette lab bench election --voters 10000 --json")
@one_line_errors
def election(
    voters: Annotated[int, typer.Option(min=1, max=100_000, help="Voters; each casts one ballot.")] = 200,
    json: bool = Json,
) -> None:
    """Measure a ballot with five choices, and an election from its ceremony to its export, on one validator.

    Times are CPU time. The reference is one scalar multiplication by libsodium. The exit code is 1 unless the result
    is right, and the node has verified each ballot once and off its event loop.
    """
    from raclette.cli.benchmarks.secret_ballots import measure

    result = measure(voters)
    if json:
        print_json(result)
    else:
        print_pairs("secret election, five choices, two of three trustees", result)
    if not result["correct"]:
        raise typer.Exit(VERDICT_FAILED)
