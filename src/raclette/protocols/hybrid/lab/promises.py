"""Test of what a member of a `hybrid` committee must still know after a crash (HYB-37, HYB-51 in spec/hybrid.md).

A committee serves for one *day*, and is identified by its *election*: the hash of the mined block that chose it. A
member signs two kinds of messages that bind it: an *entry* for each ordered block (`Signed`), and the messages of the
committee's *inner* BFT protocol, which are wrapped in `Daily` or `DailyBlock`.
"""

from raclette.engine.message import Message
from raclette.protocols.hybrid.engine import HybridEngine
from raclette.protocols.hybrid.messages import Daily, DailyBlock, Signed


def remembers(engine: HybridEngine, message: Message) -> bool:
    """Return whether a restarted engine is bound by the last message that it signed before the crash."""
    if isinstance(message, Signed):
        entry = message.entry
        # Until the block is final, the member must keep it, and have its hash among those that it signed
        # (`_own_signed_hashes`).
        return entry.number <= engine.log.final.number or (
            entry.block_hash in engine.log._own_signed_hashes and engine.core.chain.block(entry.block_hash) is not None
        )
    # `run` is the day whose inner engine is running. `inner` is that protocol's module like this one, if it has any.
    run, inner = engine.run, engine.core.inner.lab("promises")
    if not isinstance(message, Daily | DailyBlock) or run is None or run.day.snail_hash != message.election:
        return True  # a member signs nothing for a day that does not run
    return inner is None or bool(inner.remembers(run.engine, message.inner))
