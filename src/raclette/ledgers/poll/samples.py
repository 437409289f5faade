"""Sample workload of `poll`: rounds of votes and enrolments by the sample accounts.

A *round* has two elections. In the first, all genesis accounts vote. The second starts without voters: its organiser
enrols itself and a few others, then votes. Each vote thus depends only on its sender's earlier nonces, and no
reorganisation can separate it from its enrolment.
"""

from typing import Any

from raclette.chain.genesis import Genesis
from raclette.chain.presets import sample_key
from raclette.ledgers.poll.actions import Action, Enrol, Vote, sign_action
from raclette.ledgers.samples import Demand
from raclette.primitives.keys import checksum_address
from raclette.primitives.randomness import Random

CHOICES = ("raclette", "fondue", "neither")
QUESTION = "What is for dinner?"
# Voters that an organiser registers, if there are so many.
REGISTERED = 5
# Additional transactions of a round: the enrolment and the organiser's vote.
_EXTRA = 2


def sample_elections(accounts: int, count: int) -> dict[str, Any]:
    """Return `config.ledger` for `count` transactions of `sample_actions` by `accounts` voters."""
    elections: list[dict[str, Any]] = []
    for number in range(-(-count // (accounts + _EXTRA))):
        common = {"question": QUESTION, "choices": list(CHOICES)}
        organiser = checksum_address(sample_key(_organiser(number, accounts)).address)
        elections.append({"id": f"sample-{number}", **common, "voters": "alloc"})
        elections.append({"id": f"club-{number}", **common, "voters": [], "organiser": organiser})
    return {"elections": elections}


def _organiser(number: int, accounts: int) -> int:
    """Return the organiser of round `number`, counting down from the last account."""
    return accounts - 1 - number % accounts


def sample_turns(count: int, accounts: int) -> list[int]:
    """Return the signer of each transaction: all accounts in turn, a round's organiser three times."""
    turns: list[int] = []
    number = 0
    while len(turns) < count:
        organiser = _organiser(number, accounts)
        for turn in range(accounts):
            turns += [turn] * (1 + _EXTRA) if turn == organiser else [turn]
        number += 1
    return turns[:count]


def sample_actions(count: int, seed: int, chain_id: int, *, accounts: int) -> list[bytes]:
    """Sign `count` votes and enrolments, executable in order on a genesis with `sample_elections`."""
    random = Random(seed)
    keys = [sample_key(index) for index in range(accounts)]
    nonces = [0] * accounts
    raws: list[bytes] = []
    for place, turn in enumerate(sample_turns(count, accounts)):
        action = _action(place, turn, keys[turn].address, accounts, random)
        raws.append(sign_action(keys[turn], chain_id=chain_id, nonce=nonces[turn], action=action))
        nonces[turn] += 1
    return raws


def _action(place: int, turn: int, sender: bytes, accounts: int, random: Random) -> Action:
    """Return the action of transaction number `place`."""
    number, offset = divmod(place, accounts + _EXTRA)
    club = f"club-{number}".encode()
    step = offset - turn if turn == _organiser(number, accounts) else 0
    if step == 1:
        others = [sample_key((turn + more) % accounts).address for more in range(1, min(REGISTERED, accounts))]
        return Enrol(club, (sender, *others))
    return Vote(club if step else f"sample-{number}".encode(), random.below(len(CHOICES)))


def sample_transactions(genesis: Genesis, demand: Demand) -> list[bytes]:
    """Sign the demanded votes and enrolments."""
    return sample_actions(demand.count, demand.seed, genesis.chain_id, accounts=demand.accounts)
