"""Division of a scenario's `[stake]` among the sample accounts. Account i belongs to node i.

*Sample accounts* are the numbered, funded accounts of a simulation. *Voters* are all nodes but the observers. If a
protocol declares `enrolls`, votes are weighted by stake: the balance of the voter's account. The distribution in
`[stake]` then normally covers only the voters, so that it describes voting power. Otherwise it covers all accounts.
"""

from collections.abc import Sequence

from raclette.chain.presets import SAMPLE_ACCOUNTS, SAMPLE_BALANCE
from raclette.lab.scenario.model import Scenario
from raclette.lab.scenario.nodes import STREAM_STAKE, divide
from raclette.lab.scenario.values import MILLION
from raclette.primitives.randomness import Random
from raclette.protocols import declaration_of


def divide_stake(scenario: Scenario, seed: int) -> tuple[int, ...]:
    """Return each account's relative wealth. Raises ScenarioError.

    If the distribution covers only the voters, each further account gets the voters' mean.
    """
    accounts, random = scenario.workload.accounts, Random(seed, STREAM_STAKE)
    if not declaration_of(scenario.protocol.name).enrolls or not _describes_voters(scenario):
        return divide(scenario.stake, accounts, scenario.groups, random, "stake")
    voters = min(scenario.nodes - scenario.observers, SAMPLE_ACCOUNTS)
    amounts = divide(scenario.stake, voters, scenario.groups, random, "stake")
    # Everything is multiplied by the number of voters, so that the mean is an integer: the sum of the amounts.
    return tuple(amount * voters for amount in amounts) + (sum(amounts),) * (accounts - voters)


def is_divided_among_voters(scenario: Scenario) -> bool:
    """Return whether `divide_stake` can differ from a division among the workload's accounts."""
    voters, accounts = scenario.nodes - scenario.observers, scenario.workload.accounts
    if not declaration_of(scenario.protocol.name).enrolls or not _describes_voters(scenario):
        return False
    return voters > accounts or scenario.stake.kind != "equal"


def _describes_voters(scenario: Scenario) -> bool:
    """Return whether `[stake]` can be read as a distribution among the voters alone.

    It cannot if the file sets fewer accounts than voters, or lists one value for each account.
    """
    distribution, voters = scenario.stake, set(range(scenario.nodes - scenario.observers))
    if "accounts" in scenario.workload.model_fields_set and scenario.workload.accounts < len(voters):
        return False
    if distribution.kind == "list":
        return len(distribution.values) != scenario.workload.accounts
    # Groups with fixed shares must consist of voters. Unless their shares make 100 %, a voter must remain for the rest.
    named = {node for name in distribution.shares for node in scenario.groups.get(name, ())}
    return named < voters or (named == voters and sum(distribution.shares.values()) == MILLION)


def in_wei(stake: Sequence[int]) -> tuple[int, ...]:
    """Convert relative amounts to balances in wei with the mean `SAMPLE_BALANCE`.

    Equal amounts give (), for which the simulator uses its default balances.
    """
    if len(set(stake)) == 1:
        return ()
    total = SAMPLE_BALANCE * len(stake)
    return tuple(total * each // sum(stake) for each in stake)


def stake_notes(scenario: Scenario) -> list[str]:
    """Return a warning for the report if votes are weighted by stake, but `[stake]` does not cover just the voters."""
    # Only full fidelity, which simulates whole nodes, has accounts.
    if scenario.fidelity != "full" or not declaration_of(scenario.protocol.name).enrolls:
        return []
    accounts, voters = scenario.workload.accounts, scenario.nodes - scenario.observers
    if accounts == voters or _describes_voters(scenario):
        return []
    if accounts < voters:
        return [f"[stake] covers only the first {accounts} of {voters} voters; workload.accounts sets their number."]
    return [f"[stake] divides the money of {accounts} accounts here, not the stake of the {voters} voters."]
