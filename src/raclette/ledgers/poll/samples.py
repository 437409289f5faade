"""Sample workload of the `poll` ledger: signed votes and enrolments, and the genesis elections that they need.

The senders are the first `accounts` sample accounts, whose keys follow from their index (`sample_key`).

*Round* N has two elections. In "sample-N", all genesis accounts ("alloc") vote. "club-N" starts without voters: its
organiser enrols itself and a few others, then votes. Each vote thus depends only on its sender's earlier nonces, and no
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
# Voters that an organiser enrols, including itself, if there are that many accounts.
CLUB_VOTERS = 5
# A round has one vote of each account, and these two further transactions: the enrolment and the vote in "club-N".
_CLUB_ACTIONS = 2


def sample_elections(accounts: int, count: int) -> dict[str, Any]:
    """Return `config.ledger` for `count` transactions of `sample_actions` by `accounts` voters."""
    elections: list[dict[str, Any]] = []
    for number in range(-(-count // (accounts + _CLUB_ACTIONS))):  # the number of rounds, rounded up
        common = {"question": QUESTION, "choices": list(CHOICES)}
        organiser = checksum_address(sample_key(_organiser(number, accounts)).address)
        elections.append({"id": f"sample-{number}", **common, "voters": "alloc"})
        elections.append({"id": f"club-{number}", **common, "voters": [], "organiser": organiser})
    return {"elections": elections}


def _organiser(number: int, accounts: int) -> int:
    """Return the organiser of round `number`, counting down from the last account."""
    return accounts - 1 - number % accounts


def sample_turns(count: int, accounts: int) -> list[int]:
    """Return the index of each transaction's signer: all accounts in turn, a round's organiser three times in a row."""
    signers: list[int] = []
    round_number = 0
    while len(signers) < count:
        organiser = _organiser(round_number, accounts)
        for signer in range(accounts):
            signers += [signer] * (1 + _CLUB_ACTIONS) if signer == organiser else [signer]
        round_number += 1
    return signers[:count]


def sample_actions(count: int, seed: int, chain_id: int, *, accounts: int) -> list[bytes]:
    """Sign `count` votes and enrolments, executable in order on a genesis with `sample_elections`."""
    random = Random(seed)
    keys = [sample_key(index) for index in range(accounts)]
    nonces = [0] * accounts
    transactions: list[bytes] = []
    for position, signer in enumerate(sample_turns(count, accounts)):
        action = _action(position, signer, keys[signer].address, accounts, random)
        transactions.append(sign_action(keys[signer], chain_id=chain_id, nonce=nonces[signer], action=action))
        nonces[signer] += 1
    return transactions


def _action(position: int, signer: int, sender: bytes, accounts: int, random: Random) -> Action:
    """Return the action at `position` in the workload. `signer` is the index of the account with address `sender`."""
    round_number, offset = divmod(position, accounts + _CLUB_ACTIONS)
    club = f"club-{round_number}".encode()
    # Step 0 is the vote in "sample-N". Only the organiser has step 1, the enrolment, and step 2, its vote in "club-N".
    # Each account before it sends once, so its steps begin at the offset that equals its index.
    step = offset - signer if signer == _organiser(round_number, accounts) else 0
    if step == 1:
        others = [sample_key((signer + shift) % accounts).address for shift in range(1, min(CLUB_VOTERS, accounts))]
        return Enrol(club, (sender, *others))
    return Vote(club if step else f"sample-{round_number}".encode(), random.below(len(CHOICES)))


def sample_transactions(genesis: Genesis, demand: Demand) -> list[bytes]:
    """Sign votes and enrolments for this genesis, with the count, seed and number of accounts in `demand`."""
    return sample_actions(demand.count, demand.seed, genesis.chain_id, accounts=demand.accounts)
