"""Why a transaction is in no block, or has failed: the sentences that commands and the explorer share."""

from collections.abc import Mapping
from typing import Any

# Why a transaction has failed on a ledger without traces.
UNRECORDED = "rejected by the ledger, which records no reason"
_OBSTACLES = {
    None: "it is not in the node's mempool",
    "insufficient-funds": "the sender lacks the funds on this branch",
    "unknown-output": "its coins are spent or do not exist on this branch",
}


def say_gap(nonce: int, unused: int) -> str | None:
    """Say which nonce keeps a pooled transaction out of blocks, given its sender's first `unused` one; else None."""
    if nonce <= unused:
        return None
    return (
        f"it waits for an earlier transaction of the sender, with nonce {unused}, which the node lacks; "
        "the sender's next transaction takes that nonce"
    )


def say_removal(removal: Mapping[str, Any], gap: str | None) -> str:
    """Say what became of a transaction in an answer of `raclette_removal`; `gap` is that of a pooled one."""
    cause, reason = f"its block {removal['block']:,} was replaced by another branch", removal["reason"]
    if removal["pending"]:
        return f"{cause}; {gap or 'it waits for a new block'}"
    if reason == "nonce-too-low":
        return f"{cause}, where another transaction of the sender has used its nonce"
    obstacle = _OBSTACLES.get(reason, f"the ledger now refuses it ({reason})")
    return f"{cause}, and {obstacle}; it can still be executed if that changes"
