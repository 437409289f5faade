"""Sentences about the roles and the voting power that a scenario gives to liars (Byzantine nodes).

They state how a run was set up, and do not claim that a liar actually misbehaved. A run's report maps each liar's name
("n03") to its *lie*: a role followed by parameters, such as "private-chain confirmations=2". A *plan* is the scenario
as resolved for one seed, and its `votes` are the nodes' voting power at genesis.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from raclette.lab.figures.amounts import say
from raclette.lab.report.fault_texts import format_nodes
from raclette.lab.report.names import capital

if TYPE_CHECKING:
    from raclette.lab.scenario.resolve import Resolved

Report = Mapping[str, Any]


def roles_of(reports: Sequence[Report]) -> list[str]:
    """Return the kinds of liars in the runs."""
    return list(dict.fromkeys(lie.split()[0] for report in reports for lie in report["liars"].values()))


def say_shares(shares: Sequence[float]) -> str:
    """Format the runs' shares (0 to 1) as "25 %", or as "9 % to 53 %" if they differ."""
    return " to ".join(dict.fromkeys(say(share, "0 to 1") for share in (min(shares), max(shares))))


def say_role(reports: Sequence[Report], role: str) -> str:
    """Name the nodes that had a role, or their number if the seed chose them."""
    nodes_by_run = [[int(name[1:]) for name, lie in run["liars"].items() if lie.split()[0] == role] for run in reports]
    if all(nodes == nodes_by_run[0] for nodes in nodes_by_run):
        return f"{capital(format_nodes(nodes_by_run[0]))} had the role '{role}'."
    fewest, most = min(map(len, nodes_by_run)), max(map(len, nodes_by_run))
    number = f"{most}" if fewest == most else f"{fewest} to {most}"
    return f"{number} of the nodes, chosen by the seed, had the role '{role}'."


def say_power(reports: Sequence[Report], plans: Sequence[Resolved]) -> Iterator[str]:
    """State the liars' voting power at genesis, if `plans` are known, and whether the protocol tolerates it."""
    if any(plan.liars for plan in plans):
        shares = say_shares([plan.votes.share(plan.liars) for plan in plans])
        yield f"Liars held {shares} of the {plans[0].votes.unit} at the start."
    # A report has `beyond` set if the run deliberately had more liars than the protocol tolerates.
    if beyond := sum(bool(report.get("beyond")) for report in reports):
        who = "The liars" if any(report.get("liars") for report in reports) else "The wiped validators"
        yield f"{who} exceeded what {reports[0]['protocol']} tolerates{_in_some_runs_text(beyond, len(reports))}."


def say_empty_shares(plans: Sequence[Resolved]) -> Iterator[str]:
    """Name each setting that gave liars or faults a share of the voting power, but selected no node with it."""
    # `empty_shares` maps the setting's key to its share in parts per million.
    for key, ppm in {key: ppm for plan in plans for key, ppm in plan.empty_shares.items()}.items():
        runs = _in_some_runs_text(sum(key in plan.empty_shares for plan in plans), len(plans))
        yield f"{say(ppm / 1_000_000, '0 to 1')} of the {plans[0].votes.unit} ({key}) selected no node{runs}."


def _in_some_runs_text(some: int, runs: int) -> str:
    return f" in {some} of {runs} runs" if some < runs else ""
