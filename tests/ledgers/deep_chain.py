"""A custom ledger with a recursive action, and the writer of `deep_chain.json`.

The file holds blocks of release 0.11.0, whose proposer put actions at and over each limit into them. To write it, run
`python deep_chain.py > deep_chain.json` with that release.
"""

import json

from raclette.chain.genesis import Genesis
from raclette.chain.presets import sample_key
from raclette.engine.contract import Draft
from raclette.ledgers.kit import OwnLedger, sign_action
from raclette.node.node import Node, NodeConfig
from raclette.primitives.signing import Ed25519Signer
from raclette.store.memory import MemoryStore

SIGNER = Ed25519Signer(bytes(32))
PARAMETERS = {"with stepLimit": {"stepLimit": True}, "without": {}}
# The first block is an honest proposer's; the second has what only a Byzantine one includes.
HONEST = [["nest", 795], ["nest", 796], ["survive"], ["loop", 300_000], ["loop", 500_000]]
BYZANTINE = [*(["nest", levels] for levels in (796, 1_995, 1_996, 1_999, 2_000, 5_000)), ["loop", 2_100_000]]


def nest(levels):
    return levels and nest(levels - 1)


class Deep(OwnLedger):
    name = "deep"

    def do_nest(self, book, who, levels):
        book[who] = nest(int(levels))

    def do_survive(self, book, who):
        try:
            nest(-1)
        except RecursionError as error:
            book[who] = type(error).__name__

    def do_loop(self, book, who, times):
        for _ in range(int(times)):
            pass
        book[who] = times


class Unchecked(Deep):
    def execute(self, context, transactions, state, *, strict):
        return super().execute(context, transactions, state, strict=True)


def new_chain(ledger_class, parameters):
    validators = {"validators": ["0x" + SIGNER.public_key.hex()]}
    genesis = Genesis("pbft", "deep", protocol_parameters=validators, ledger_parameters=parameters)
    ledger = ledger_class(genesis.chain_id, parameters=parameters)
    return Node(NodeConfig(genesis, SIGNER, bytes(20), ledger=ledger), MemoryStore()).chain


def propose(chain, actions, first_account):
    chain_id = chain.ledger.chain_id
    raws = tuple(
        sign_action(sample_key(account), chain_id=chain_id, nonce=0, action=[name, *map(str, arguments)])
        for account, (name, *arguments) in enumerate(actions, first_account)
    )
    return chain.build(chain.head, Draft(chain.head.timestamp + 1, transactions=raws))


def adopt(chain, block):
    """Validate and adopt a block; return whether each action has succeeded."""
    chain.check(block)
    chain.adopt(block.hash)
    return [receipt.succeeded for receipt in chain.executed(block.hash).receipts]


def write(parameters):
    chain = new_chain(Unchecked, parameters)
    first = propose(new_chain(Deep, parameters), HONEST, 0)
    outcomes = adopt(chain, first)
    second = propose(chain, BYZANTINE, len(HONEST))
    return {"blocks": [first.encoded.hex(), second.encoded.hex()], "succeeded": [outcomes, adopt(chain, second)]}


if __name__ == "__main__":
    print(json.dumps({name: write(parameters) for name, parameters in PARAMETERS.items()}, indent=1))
