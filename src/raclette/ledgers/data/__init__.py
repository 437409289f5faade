"""Ledger of signed data entries, with a user-defined rule that validates each new entry.

The registry in `raclette.ledgers` reads `make_ledger` and `traits`; simulations use `sample_transactions`.
"""

from raclette.ledgers.data.entry import DATA_BYTES_MAX, Entry, sign_entry
from raclette.ledgers.data.ledger import Data, Rule, cautions
from raclette.ledgers.data.records import Past
from raclette.ledgers.data.samples import sample_transactions
from raclette.ledgers.traits import Traits

make_ledger = Data
traits = Traits(
    "signed entries under a rule of your own",
    model="entries",  # the transaction format that commands and tools may rely on
    cautions=cautions,  # yields warnings about risky genesis parameters
    noun="entries",
    # Command -> the explanation that users get when they try it on this ledger.
    unsupported={
        "send": "it has data entries and no payments: raclette ledger add DATA",
        "register": "it has no names: raclette ledger entries shows addresses",
        "enroll": "only genesis defines its validators",
        "inbox": "it has no private messages: raclette ledger entries shows all entries",
    },
    pages=(("/entries", "Entries"),),  # path and title in the block explorer
    # Commands that `raclette up` suggests; these need neither the genesis parameters nor account names.
    examples=lambda _, people: ['raclette ledger add "the cheese has arrived"', "raclette ledger entries"],
)

__all__ = ["DATA_BYTES_MAX", "Data", "Entry", "Past", "Rule", "sample_transactions", "sign_entry"]
