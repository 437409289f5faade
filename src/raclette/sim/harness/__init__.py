"""Test harness of consensus engines: a simulation of engines without nodes, with invariants and adversaries.

The exam (conformance tests), the hunt (randomised testing), the explorer of schedules and the protocols' tests all run
on it. Its terms:

- *world*: one simulated network of engines. The rest of `sim` runs *whole nodes*, with ledger, gossip and sync.
- *instance*, or replica: one running engine. Its *place* is its index in the world, its *number* that of its key.
- *twins*: two instances with one key, which therefore equivocate.
- *liar*: a Byzantine replica. A *lie* is a named way in which its *adversary* replaces or adds messages.
- *adapter*: the description of one protocol for the hunt.
"""
