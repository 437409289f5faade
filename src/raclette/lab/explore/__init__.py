"""Bounded model checking: explores all schedules of a small network up to a number of deviations.

The **calm** schedule is the fault-free one. In each round every replica handles the messages of the previous round,
ordered by sender; a round takes no time. When no message is in flight, time advances to the next timer. Clients send a
transaction when the previous one is final everywhere. So every state has exactly one calm continuation.

A **state** consists of all replicas' memory, disks, clocks and timers, and the messages in flight. States are merged if
they differ only in what no rule may depend on (`fingerprints`): dictionary order, the signers of a certificate, and
absolute time. Block timestamps use a stopped clock, except in clocked protocols (`hunt.engines.slots`), where time is
part of the state.

A **deviation** changes one round (`moves`). A *delay* counts once: a signed message is a round late; all messages
arrive after all timeouts; a timer fires before the round's messages; another miner finds the next nonce. A *fault*
counts twice: a signed message is lost; only one replica gets its messages; a replica crashes between two effects, loses
unsynced writes and restarts; a Byzantine replica first sends a message with one field changed, or broadcasts a false
proposal. At most one replica per schedule is Byzantine. Votes that count only together (`engine.vote_counting`) are
delayed or lost together. Changes without any effect are skipped.

The search is breadth-first by deviations: it applies each one to each state and follows the calm continuation up to a
known state. So the first finding is minimal, and each state is visited once. Each state is checked against the hunt's
engine invariants, and every path must end with all transactions final.

A replica's step depends only on its own state and inbox, so the real engine runs each such pair once and the result is
cached (`transitions`). Throughout this package, a replica's **place** is its index in the network.
"""

from raclette.lab.explore.exploring import ExploreConfig, ExploreReport, explore

__all__ = ["ExploreConfig", "ExploreReport", "explore"]
