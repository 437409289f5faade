"""The groups of RPC methods. An operator lists the groups that a node serves in `rpc.methods` of node.toml."""

from fnmatch import fnmatchcase

# Patterns of each group's methods; the first match counts. A method without one is in `admin`, so that a new
# `raclette_*` method is not public by accident.
_PATTERNS = {
    "send": "eth_send* raclette_send* raclette_faucet",
    "trace": "debug_* trace_* ots_* raclette_proveCall",
    "read": (
        "eth_* net_* web3_* rpc_* txpool_* erigon_* parity_* raclette_status raclette_supply raclette_consensusState "
        "raclette_blockVotes raclette_committees raclette_books "
        "raclette_votes raclette_leader raclette_certificate raclette_memos raclette_mempool raclette_evidence "
        "raclette_cautions raclette_query raclette_terms raclette_borders raclette_transactionsOf raclette_token* "
        "raclette_holdersOf raclette_history raclette_resolve raclette_genesis raclette_prove* raclette_removal*"
    ),
}
ADMIN = "admin"
GROUPS = (*_PATTERNS, ADMIN)


def group_of(method: str) -> str:
    """Return the group of a node's method."""
    if method.startswith("debug_getRaw"):  # the clients of secret elections read raw blocks
        return "read"
    matching = (
        group
        for group, patterns in _PATTERNS.items()
        if any(fnmatchcase(method, pattern) for pattern in patterns.split())
    )
    return next(matching, ADMIN)
