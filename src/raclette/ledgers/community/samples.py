"""Sample workload of `community`: the sample accounts in turn pay, vote, add entries and stamp files.

The *sample accounts* have publicly known keys, derived from their index. An *entry* is a value appended to the chain,
and a *stamp* records a file's hash. Demos and simulations get the workload through `ledgers.samples`.
"""

from typing import Any

from raclette.chain.genesis import Genesis
from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transfer
from raclette.ledgers.community.entries import sign_entry
from raclette.ledgers.community.notary import sign_stamp
from raclette.ledgers.community.sender_limit import GAS_PER_DAY, GAS_PER_DAY_DEFAULT
from raclette.ledgers.poll import Vote, sample_elections, sign_action
from raclette.ledgers.poll.samples import CHOICES
from raclette.ledgers.samples import Demand, payers_of
from raclette.primitives.hashing import keccak256
from raclette.primitives.randomness import Random

# The name of the first election of `sample_elections`, in which every genesis account may vote.
ELECTION = "sample-0"
# More gas than any transaction of the workload uses.
_GAS_EACH = 100_000
# Each transaction draws one of eight kinds. One kind each is an entry, a stamp and a vote; the others are payments. A
# sender that has already voted pays instead.
_KINDS = 8
_ENTRY, _STAMP, _VOTE = range(3)


def sample_parameters(accounts: int, count: int) -> dict[str, Any]:
    """Return the ledger's genesis parameters for `count` transactions by `accounts` senders.

    They define `ELECTION`, and raise each sender's daily gas limit if the workload would exceed the default.
    """
    needed = _GAS_EACH * (count // accounts + 1)
    limit = {GAS_PER_DAY: needed} if needed > GAS_PER_DAY_DEFAULT else {}
    return {"elections": sample_elections(accounts, count=1)["elections"][:1], **limit}


def sample_transactions(genesis: Genesis, demand: Demand) -> list[bytes]:
    """Sign the workload: the contract calls `demand.calls`, else payments of `demand.values`, else a random mix.

    The transactions are valid in any order that keeps each sender's nonces ascending.
    """
    chain_id = genesis.chain_id
    if demand.calls:
        from raclette.ledgers.evm.planned_calls import sign_calls

        return sign_calls(demand.calls, chain_id, fee=0)
    random, keys = Random(demand.seed), [sample_key(index) for index in range(demand.accounts)]
    has_election = any(item["id"] == ELECTION for item in genesis.ledger_parameters.get("elections", ()))
    yet_to_vote, transactions = set(range(demand.accounts) if has_election else ()), []
    payers = payers_of(genesis, demand)
    for index in range(demand.count):
        nonce, sender = index // len(payers), payers[index % len(payers)]
        key, kind = keys[sender], None if demand.values else random.below(_KINDS)
        if kind == _ENTRY:
            raw = sign_entry(key, chain_id=chain_id, nonce=nonce, data=b'"sample %d"' % index)
        elif kind == _STAMP:  # the file depends only on the nonce, so several accounts may stamp it, each once
            raw = sign_stamp(key, chain_id=chain_id, nonce=nonce, digest=keccak256(b"file %d" % nonce))
        elif kind == _VOTE and sender in yet_to_vote:
            yet_to_vote.remove(sender)
            vote = Vote(ELECTION.encode(), random.below(len(CHOICES)))
            raw = sign_action(key, chain_id=chain_id, nonce=nonce, action=vote)
        else:
            value = demand.values[index] if demand.values else 1 + random.below(demand.value_max)
            raw = sign_transfer(key, chain_id=chain_id, nonce=nonce, to=random.choice(keys).address, value=value)
        transactions.append(raw)
    return transactions
