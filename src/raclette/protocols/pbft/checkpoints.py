"""PBFT checkpoints: replicas sign every K-th block; a quorum makes it stable and truncates the log.

Castro & Liskov 1999, 4.3. The header holds the state root, so the block hash serves as the state digest.

K is `checkpoint_interval`. A replica votes on heights above the low watermark `core.low`, up to the high watermark
`core.high`; a stable checkpoint advances both. `core.me` is this replica's number, or None if the node has no vote.
The *log* holds the protocol's messages for those heights. PBFT-n are rules of spec/pbft.md.

A block is *final* through a quorum of COMMITs; it is *stable* once a quorum has also signed that it is final for them.
The heights keep the order `core.checkpoint` (the last applied stable one) <= `core.low` <= `core.final`.
"""

from collections.abc import Iterable

from raclette.chain.header import Header
from raclette.protocols.pbft import records
from raclette.protocols.pbft.core import Core
from raclette.protocols.pbft.messages import CheckpointVote
from raclette.protocols.pbft.quorum import Certificate
from raclette.protocols.pbft.statement import Statement


class Checkpoints:
    """Collector of CHECKPOINTs that advances the low watermark."""

    def __init__(self, core: Core) -> None:
        self.core = core
        self.interval = core.parameters.checkpoint_interval
        # Replica number -> height -> vote. Only the `kept_max` highest votes of each replica are retained: enough for
        # every checkpoint from one watermark to the other, both included.
        self.votes: dict[int, dict[int, CheckpointVote]] = {}
        self.kept_max = core.parameters.window // self.interval + 1  # `window` is the distance of the watermarks
        # The highest stable checkpoint that came before its block was final here; `on_final` retries it. If sync takes
        # `core.low` past it, it lingers harmlessly: `learn` ignores it, and any later one replaces it.
        self.pending_stable: Certificate | None = None

    def on_final(self, path: list[Header]) -> None:
        """Sign the checkpoints among these newly final blocks (oldest first)."""
        core = self.core
        for header in path:
            if core.me is not None and header.number % self.interval == 0:
                # PBFT-26: sign and announce every K-th final block.
                vote = core.own_checkpoint(header.number, header.hash, core.me)
                self._record_vote(vote)
                core.broadcast(vote)
                self._check_quorum(vote)
        if core.final.number > core.high:
            # PBFT-30: sync has taken us beyond the high watermark. The block's commit certificate proves as much as a
            # stable checkpoint, so move the low watermark to the last multiple of K without one.
            core.raise_low(core.final.number - core.final.number % self.interval)
        if self.pending_stable is not None:
            self.learn(self.pending_stable)

    def on_checkpoint(self, vote: CheckpointVote) -> None:
        """Process one CHECKPOINT."""
        self.on_checkpoints((vote,))

    def on_checkpoints(self, votes: Iterable[CheckpointVote]) -> None:
        """Record the votes, then count each new (height, hash) once."""
        core = self.core
        me, low, interval = core.me, core.low, self.interval
        new_votes: dict[tuple[int, bytes], CheckpointVote] = {}
        for vote in votes:
            # Record only other replicas' votes, for multiples of K above the low watermark. Those above the high one
            # count too, since their quorum shows that we are behind; `kept_max` bounds their memory.
            if vote.sender != me and vote.height > low and not vote.height % interval and self._record_vote(vote):
                new_votes[vote.height, vote.block_hash] = vote
        for vote in new_votes.values():
            self._check_quorum(vote)

    def repeat_own(self) -> None:
        """Resend own CHECKPOINTs that are not known to be stable after a restart (PBFT-43).

        If all replicas crashed, the votes are lost: the watermarks would never advance, and voting would stop.
        """
        core = self.core
        # Signing again cannot contradict an earlier vote, since final blocks never change.
        # PBFT-30: a low watermark without a certificate may be a checkpoint for which the others still need our vote.
        stable = core.start if core.checkpoint is None else core.checkpoint.height
        settled = max(stable, core.low - 1)
        first_height = settled - settled % self.interval + self.interval
        for height in range(first_height, core.final.number + 1, self.interval):
            header = core.chain.canonical(height)
            if core.me is not None and header is not None:
                vote = core.own_checkpoint(height, header.hash, core.me)
                self._record_vote(vote)
                core.broadcast(vote)
                self._check_quorum(vote)

    def own_votes_above(self, height: int) -> list[CheckpointVote]:
        """Return own CHECKPOINTs above `height`, oldest first."""
        own_votes = self.votes.get(self.core.me) if self.core.me is not None else None
        return [own_votes[number] for number in sorted(own_votes) if number > height] if own_votes else []

    def learn(self, certificate: Certificate) -> None:
        """Apply a verified stable checkpoint: truncate the log, or fetch the missing blocks."""
        core = self.core
        if certificate.height <= core.low:
            return
        if certificate.height > core.final.number:
            # PBFT-30: a quorum is ahead of us. Catch up by fetching the block, its ancestors and their certificates.
            if self.pending_stable is None or certificate.height > self.pending_stable.height:
                self.pending_stable = certificate
                # Fetch the block from the first signer. Each of `votes` is (replica number, signature).
                core.want(certificate.block_hash, core.committee.ids[certificate.votes[0][0]])
            return
        # Without an own vote, as on a node that does not vote, the quorum's hash is trusted unchecked.
        own_vote = self.votes.get(core.me, {}).get(certificate.height) if core.me is not None else None
        if own_vote is not None and own_vote.block_hash != certificate.block_hash:
            # The quorum contradicts our own final block, which takes more than f Byzantine replicas.
            return
        # PBFT-27: the checkpoint is stable. Keep its certificate for VIEW-CHANGEs, and truncate the log.
        core.checkpoint = certificate
        core.persist(records.CHECKPOINT, records.encode_certificate(core.codec, certificate))
        core.raise_low(certificate.height)
        if self.pending_stable is not None and self.pending_stable.height <= core.low:
            self.pending_stable = None
        low = core.low
        # Votes at the watermark itself stay, so that `own_votes_above` still has ours for a replica that lags. The
        # lower ones are listed first, since a dict must not change during iteration.
        for votes, stale_height in [(held, height) for held in self.votes.values() for height in held if height < low]:
            del votes[stale_height]

    def _record_vote(self, vote: CheckpointVote) -> bool:
        """Store the vote unless its sender has one at that height; return whether it is new and was retained."""
        votes = self.votes.setdefault(vote.sender, {})
        if vote.height in votes:
            return False
        votes[vote.height] = vote
        if len(votes) > self.kept_max:
            # PBFT-51: bound the memory per sender. An honest one's lowest vote is obsolete by now.
            del votes[min(votes)]
        return vote.height in votes

    def _check_quorum(self, vote: CheckpointVote) -> None:
        """Apply the checkpoint that `vote` names if the recorded votes for it form a quorum."""
        core = self.core
        signatures = []
        for sender in sorted(self.votes):
            other = self.votes[sender].get(vote.height)
            if other is not None and other.block_hash == vote.block_hash:
                signatures.append((sender, other.claim.signature))
        votes = tuple(signatures)
        # `weigh_votes` sums the signers' voting weights, and `fewest_votes` selects a minimal quorum of them.
        if core.committee.weigh_votes(votes) >= core.committee.quorum:
            # A checkpoint belongs to no view, so its certificate always names view 0.
            self.learn(Certificate(Statement(0, vote.height, vote.block_hash), core.committee.fewest_votes(votes)))
