"""The development chain for contract authors (`raclette dev`).

One process makes all blocks. Test-only RPC methods move the clock, revert blocks, edit accounts and impersonate
senders. Ledger, state, blocks and the other RPC methods are those of an ordinary node. `start` creates the chain,
`chain` holds it, `backend` and `view` connect it to RPC, and `rpc_table` assembles the methods.
"""
