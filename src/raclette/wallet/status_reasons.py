"""Why a transaction is in no block, or has failed: the sentences that commands and the explorer share."""

from collections.abc import Mapping
from typing import Any

# Why a transaction has failed on a ledger without traces.
UNRECORDED = "rejected by the ledger, which records no reason"
# Why a transaction has not returned to the mempool after a reorganisation, by the node's reason code.
_OBSTACLES = {
    None: "it is not in the node's mempool",
    "insufficient-funds": "the sender lacks the funds on this branch",
    "unknown-output": "its coins are spent or do not exist on this branch",
}


def explain_gap(nonce: int, unused: int) -> str | None:
    """Explain that a transaction waits for the sender's first `unused` nonce; return None if it does not."""
    if nonce <= unused:
        return None
    return (
        f"it waits for an earlier transaction of the sender, with nonce {unused}, which the node lacks; "
        "the sender's next transaction takes that nonce"
    )


def explain_removal(removal: Mapping[str, Any], gap: str | None) -> str:
    """Explain what became of a transaction that a reorganisation has removed from the chain.

    `removal` is the answer of `raclette_removal`. `gap` is the result of `explain_gap`, if it is in the mempool again.
    """
    cause, reason = f"its block {removal['block']:,} was replaced by another branch", removal["reason"]
    if removal["pending"]:
        return f"{cause}; {gap or 'it waits for a new block'}"
    if reason == "nonce-too-low":
        return f"{cause}, where another transaction of the sender has used its nonce"
    obstacle = _OBSTACLES.get(reason, f"the ledger now refuses it ({reason})")
    return f"{cause}, and {obstacle}; it can still be executed if that changes"
