"""Command `raclette lab bench votes`: votes per second that the simulator delivers to PBFT replicas."""

from typing import Annotated

import typer

from raclette.cli.benchmarks.commands import SIMULATOR_LABELS, show
from raclette.cli.commands import examples
from raclette.cli.output import VERDICT_FAILED, Json, one_line_errors


@examples(
    "raclette lab bench votes",
    "raclette lab bench votes --nodes 31 --policy every --kernel reference",
    "raclette lab bench votes --nodes 100 --blocks 200 --json",
)
@one_line_errors
def votes(
    nodes: Annotated[int, typer.Option(min=1, max=128, help="Replicas of PBFT, each with its own engine.")] = 100,
    blocks: Annotated[int, typer.Option(min=1, help="Blocks to decide.")] = 100,
    policy: Annotated[
        str, typer.Option(help="every: deliver each vote. quorum: the kernel counts votes and delivers quorums.")
    ] = "quorum",
    kernel: Annotated[str, typer.Option(help="auto, reference (plain Python) or fast (compiled).")] = "auto",
    seed: Annotated[int, typer.Option(min=0, help="The same seed gives the same run, on either kernel.")] = 1,
    json: bool = Json,
) -> None:
    """Measure the simulated messages per second among real PBFT engines, against a bare event loop.

    Every vote counts as a message, although an engine gets one event for a whole quorum unless --policy is `every`.
    The digest depends on nodes, blocks, seed and policy, not on the kernel. Figures are CPU seconds of this machine;
    `ratio` is the speed relative to a bare loop over a heap with one event per message.
    """
    from raclette.cli.benchmarks.voting_engines import measure
    from raclette.lab.report.names import counted

    result = measure(nodes, blocks, seed, policy, kernel)
    title = f"PBFT, {counted(nodes, 'replica')}, {counted(blocks, 'block')}, policy {policy}, {result['kernel']} kernel"
    show(result, json, title, SIMULATOR_LABELS)
    if not result["complete"]:
        raise typer.Exit(VERDICT_FAILED)
