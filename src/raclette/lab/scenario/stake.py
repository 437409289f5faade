"""Division of a scenario's `[stake]` among the sample accounts. Account i belongs to node i."""

from collections.abc import Sequence

from raclette.chain.presets import SAMPLE_ACCOUNTS, SAMPLE_BALANCE
from raclette.lab.scenario.model import Scenario
from raclette.lab.scenario.nodes import STREAM_STAKE, divide
from raclette.lab.scenario.values import MILLION
from raclette.primitives.randomness import Random
from raclette.protocols import declaration_of


def divide_stake(scenario: Scenario, seed: int) -> tuple[int, ...]:
    """Return each account's relative wealth. Raises ScenarioError.

    Where stake votes, the distribution is that of the voters, and further accounts get the mean.
    """
    accounts, random = scenario.workload.accounts, Random(seed, STREAM_STAKE)
    if not declaration_of(scenario.protocol.name).enrolls or not _describes_voters(scenario):
        return divide(scenario.stake, accounts, scenario.groups, random, "stake")
    voters = min(scenario.nodes - scenario.observers, SAMPLE_ACCOUNTS)
    amounts = divide(scenario.stake, voters, scenario.groups, random, "stake")
    return tuple(amount * voters for amount in amounts) + (sum(amounts),) * (accounts - voters)


def is_divided_among_voters(scenario: Scenario) -> bool:
    """Return whether `divide_stake` can differ from a division among the workload's accounts."""
    voters, accounts = scenario.nodes - scenario.observers, scenario.workload.accounts
    if not declaration_of(scenario.protocol.name).enrolls or not _describes_voters(scenario):
        return False
    return voters > accounts or scenario.stake.kind != "equal"


def _describes_voters(scenario: Scenario) -> bool:
    """Return False if the file sets too few accounts, lists them all, or has shares that the voters cannot hold."""
    how, voters = scenario.stake, set(range(scenario.nodes - scenario.observers))
    if "accounts" in scenario.workload.model_fields_set and scenario.workload.accounts < len(voters):
        return False
    if how.kind == "list":
        return len(how.values) != scenario.workload.accounts
    named = {node for name in how.shares for node in scenario.groups.get(name, ())}
    return named < voters or (named == voters and sum(how.shares.values()) == MILLION)


def in_wei(stake: Sequence[int]) -> tuple[int, ...]:
    """Return each sample account's wei, with a constant total; () if all are equal."""
    if len(set(stake)) == 1:
        return ()
    total = SAMPLE_BALANCE * len(stake)
    return tuple(total * each // sum(stake) for each in stake)


def stake_notes(scenario: Scenario) -> list[str]:
    """Return a line for the report if stake votes, and `[stake]` or the number of accounts does not fit the voters."""
    if scenario.fidelity != "full" or not declaration_of(scenario.protocol.name).enrolls:
        return []
    accounts, voters = scenario.workload.accounts, scenario.nodes - scenario.observers
    if accounts == voters or _describes_voters(scenario):
        return []
    if accounts < voters:
        return [f"[stake] covers only the first {accounts} of {voters} voters; workload.accounts sets their number."]
    return [f"[stake] divides the money of {accounts} accounts here, not the stake of the {voters} voters."]
