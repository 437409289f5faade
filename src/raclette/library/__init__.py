"""Library API for small programs: a blockchain and peers that store the program's own data.

    from raclette import Blockchain, Peer

    def is_fair(entry, past):               # every peer of the program runs the same rule
        return "cheese" in entry.value

    with Peer("alice", valid=is_fair) as alice, Peer("bob", valid=is_fair) as bob:
        bob.connect(*alice.address)
        answer = alice.add_data({"cheese": "gruyere"})
        assert bob.wait(answer)
        print(bob.get_data())

`Blockchain` is a node without a network that mines on request. `Peer` is a live node on its own thread. Both use the
ledger `data`: signed values in order, validated by a rule.
"""

from raclette.library.answer import Answer, Status
from raclette.library.block import Block
from raclette.library.blockchain import Blockchain
from raclette.library.identity import Identity
from raclette.library.peer import Peer
from raclette.library.peer_lag import Lag
from raclette.library.values import History, Record

__all__ = ["Answer", "Block", "Blockchain", "History", "Identity", "Lag", "Peer", "Record", "Status"]
