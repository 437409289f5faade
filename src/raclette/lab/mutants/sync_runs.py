"""Bugs of sync at blocks without certificates of their own, and in its back-off (TERM-35 to TERM-37, REP-6).

Each bug is planted on purpose by `Swap`s (monkey-patches), and randomised testing must find it. The rules are in
`spec/terms.md` and `spec/repetition.md`. A *certificate* proves that a block, and so each ancestor, is final.
"""

from raclette.chain.header import Header
from raclette.engine.contract import Lookup
from raclette.lab.mutants.contract import Mutant
from raclette.lab.mutants.planting import PROGRESS, Swap, do_nothing, mutant
from raclette.node.sync.header_download import HeaderCheck, HeaderDownload
from raclette.node.sync.machine import Sync
from raclette.node.sync.peers import SyncPeer
from raclette.node.sync.queue import BlockQueue, Wanted

_admits, _release = HeaderCheck._admits, HeaderCheck._release


def _admits_only_certified(
    self: HeaderCheck, now: int, download: HeaderDownload, header: Header, proof: bytes, parent: Header, lookup: Lookup
) -> bool:
    """Reject a header without a certificate (`proof`), unless the download is for one requested `target` block."""
    return bool(proof or download.target) and _admits(self, now, download, header, proof, parent, lookup)


def _release_whole_answer(self: HeaderCheck, now: int, download: HeaderDownload, proof: Header | None) -> None:
    """Queue all downloaded headers for import, instead of only those up to the certified header `proof`."""
    _release(self, now, download, proof and download.tip)


def _every_peer_must_have(self: Sync, peer: bytes, wanted: Wanted) -> bool:
    """Expect every peer to have a block's body, even if the block is undecided and another peer sent its header."""
    return True


def _bug(id: str, protocol: str, rule: str, title: str, *swaps: Swap) -> Mutant:
    """Build a mutant that breaks `rule`; one of the checkers of sync or of progress must report it."""
    invariants = ("sync-requests", "sync-answers", "sync-back-off", "sync-state", "catching-up", *PROGRESS)
    source = f"raclette docs {'terms' if rule.startswith('TERM') else 'repetition'}, {rule}"
    return mutant(id, protocol, title, source=source, invariants=invariants, swaps=swaps)


# fmt: off
MUTANTS: tuple[Mutant, ...] = (
    _bug("R100", "mysticeti", "TERM-36", "sync stops for good at a final block without a certificate of its own",
         Swap(HeaderCheck, "_admits", _admits_only_certified), Swap(BlockQueue, "prove", do_nothing)),
    _bug("R101", "mysticeti", "TERM-37", "sync asks again at once after an answer that brought nothing",
         Swap(SyncPeer, "pause", do_nothing), Swap(SyncPeer, "note_unfulfilled_claim", do_nothing)),
    _bug("R102", "pbft", "TERM-36", "a certificate also proves the headers that follow it in the answer",
         Swap(HeaderCheck, "_release", _release_whole_answer)),
    _bug("R160", "nakamoto", "REP-6", "sync backs off an honest peer that lacks the bodies of another peer's branch",
         Swap(Sync, "_must_have", _every_peer_must_have)),
    _bug("R161", "pbft", "TERM-36", "sync keeps the blocks that it has proven when the operator orders a reset",
         Swap(BlockQueue, "clear", do_nothing)),
)
# fmt: on
