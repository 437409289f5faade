"""Election ledger: one vote per enrolled voter, public or secret until the election closes."""

import shlex
from collections.abc import Mapping, Sequence
from typing import Any

from raclette.ledgers.poll.actions import POLL_ADDRESS, Commit, Enrol, Open, Reveal, Vote, encode_action, sign_action
from raclette.ledgers.poll.election import Election, commitment
from raclette.ledgers.poll.poll import FRESH, Poll, cautions
from raclette.ledgers.poll.samples import sample_actions, sample_elections, sample_transactions, sample_turns
from raclette.ledgers.traits import Traits


def _examples(parameters: Mapping[str, Any], voters: Sequence[str]) -> list[str]:
    """Return commands that vote in an election open to all accounts, and open a short secret one."""
    public = next((one for one in parameters.get("elections", []) if one["voters"] == "alloc"), None)
    votes = []
    if public is not None:
        choice = shlex.quote(public["choices"][0])  # noqa: TID251  # a ledger cannot ask which system it runs on
        votes.append(f"raclette election vote {public['id']} {choice}")
    enrolled = " ".join(f"-v {voter}" for voter in voters)
    opening = f'raclette election open board "Who?" -c Ann -c Bo {enrolled} --lasting 1min --revealing 1min'
    return [*votes, "raclette election list", opening]


make_ledger = Poll
sample_parameters = sample_elections
traits = Traits(
    "elections: one vote for each registered voter, secret until the election closes if wished",
    model="votes",
    hunt_weight=2,
    recommended=FRESH,
    unsimulated=("secretBallots", "corrections"),
    cautions=cautions,
    noun="votes",
    unsupported={
        "send": "it has votes and no payments: raclette election vote ELECTION CHOICE",
        "register": "only genesis assigns names, but elections accept addresses: raclette election open",
        "inbox": "it carries no messages: raclette election tally ELECTION shows the votes",
    },
    pages=(("/elections", "Elections"),),
    examples=_examples,
)

__all__ = [
    "POLL_ADDRESS",
    "Commit",
    "Election",
    "Enrol",
    "Open",
    "Poll",
    "Reveal",
    "Vote",
    "commitment",
    "encode_action",
    "sample_actions",
    "sample_elections",
    "sample_transactions",
    "sample_turns",
    "sign_action",
]
