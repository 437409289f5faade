"""The blockchain node: a pure state machine made of engine, ledger, chain, mempool, sync and gossip."""
