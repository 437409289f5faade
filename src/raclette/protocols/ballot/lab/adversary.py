"""Byzantine behaviours of a `ballot` voter or miner in simulations. It signs with its own key only.

In `ballot`, miners propose *candidate* blocks and stakeholders elect one. `Ballots` retransmits votes, and `Elected`
announces a block's certificate. The base class documents the hooks, which make four kinds of false messages:

- A *lie* replaces a message that the replica's unmodified engine sends.
- A *retort* is an extra message in answer to a received one, and a *forgery* is one made on the simulator's request.
- A *rival* conflicts with the replica's real message. Only votes have rivals, since mining two candidates is legal.

Honest nodes refuse the adversary's votes unless it is a registered voter. `core` is the state of the replica's engine,
and `core.own_vote(height, round, hash)` only signs a vote. `changed` replaces fields of a message and signs it again.
`other_hashes` returns the other candidates that were seen at a message's height.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.message import Message
from raclette.primitives.hashing import sha256
from raclette.protocols.ballot.certificate import encode_certificate, make_certificate
from raclette.protocols.ballot.core import Core
from raclette.protocols.ballot.messages import Ballots, Candidate, Elected, Vote
from raclette.protocols.ballot.rules import claimed_ms, extra_data
from raclette.sim.harness.adversary import FAR, Adversary, Position, rival_hash

# Each lie's name, with the kinds of messages that it can replace. The base class implements those not handled below.
LIES: Mapping[str, Sequence[str]] = {
    "other-candidate": ("vote",),
    "both-candidates": ("vote",),
    "no-candidate": ("vote",),
    "other-round": ("vote",),
    "other-height": ("vote",),
    "repeat": ("vote", "ballots"),
    "own-votes": ("ballots",),
    "false-claim": ("candidate",),
    "false-root": ("candidate",),
    "withheld": ("candidate", "vote", "elected"),
    "heavy-certificate": ("elected", "candidate"),
    "thin-certificate": ("elected",),
}
# Weights that a false certificate claims for one vote. With `voting_version` 1, which gives each voter one of three
# fixed weights, the first exceeds the total weight, and the second is that of an ordinary voter.
INFLATED_WEIGHT, ORDINARY_WEIGHT = 1_000_000, 10


class BallotAdversary(Adversary[Core]):
    """Adversary of a voter and miner."""

    LIES = LIES
    RETORTS = ("echo-vote", "counter-vote", "crown")
    # Lies that need a new proof of work (a *seal*).
    SEALING = ("false-claim", "false-root")
    # Forgeries that a node's checks of format and signatures refuse, and those that pass them and reach the engine.
    REFUSED = ("vote-in-anothers-name", "certificate-in-others-names", "repeated-signer")
    ACCEPTED = (
        "vote-of-a-far-round",
        "vote-for-an-unknown-candidate",
        "vote-before-its-time",
        "vote-for-a-past-height",
    )
    # For the base class: the messages that propose a block, the gossiped ones that may be altered, and the votes.
    PROPOSALS = (Candidate,)
    GOSSIPED = (Vote, Elected)
    votes = ("vote", "ballots")

    def overhear(self, message: Message) -> None:
        if isinstance(message, Candidate):
            self.note_block(message)  # for `hashes` and `other_hashes`

    def intercept(self, message: Message) -> bool:
        """Return whether an outgoing message may be replaced."""
        return isinstance(message, Ballots) or self.is_own(message)

    def position_of(self, message: Any) -> Position:
        """Return where the message belongs in the protocol. Retransmitted votes take the first vote's position."""
        return super().position_of(message.votes[0] if isinstance(message, Ballots) else message)

    def is_own(self, message: Message) -> bool:
        return isinstance(message, Vote) and message.voter == self.replica.node_id

    def signed(self, message: Message) -> Message:
        """Sign a vote as this replica; return any other message unchanged."""
        if isinstance(message, Vote):
            return self.core.own_vote(message.height, message.round, message.block_hash)
        return message

    def with_block(self, proposal: Any, block: Block) -> Message:
        """Return the candidate with another block, sealed at no cost."""
        header = self.replica.world.seal.seal(block.header)
        return self.core.codec.make_candidate(header, proposal.certificate).with_block(
            Block(header, block.transactions)
        )

    def _single_vote_certificate(self, weight: int, height: int, block_hash: bytes) -> bytes:
        """Forge a certificate that claims `weight` but holds only this node's vote, of round 0."""
        return encode_certificate(make_certificate(weight, 0, [self.core.own_vote(height, 0, block_hash)]))

    def _false_result(self, weight: int, height: int, block_hash: bytes) -> Message:
        return self.core.codec.make_elected(
            height, block_hash, self._single_vote_certificate(weight, height, block_hash)
        )

    # --- replacements of own messages ---------------------------------------------------------------------------------

    def lies(self, name: str, message: Any) -> Sequence[Message]:
        match name, message:
            case "withheld", _:
                return []
            case _, Vote():
                return self._false_votes(name, message) if self.is_own(message) else [message]
            case "heavy-certificate", Candidate(header=header, block=block):
                # A candidate carries the certificate of its parent, unless that is genesis.
                if not message.certificate or block is None:
                    return [message]
                forged = self._single_vote_certificate(INFLATED_WEIGHT, header.number - 1, header.parent_hash)
                return [self.core.codec.make_candidate(header, forged).with_block(block)]
            case _, Elected():
                weight = ORDINARY_WEIGHT if name == "thin-certificate" else INFLATED_WEIGHT
                return [self._false_result(weight, message.number, message.block_hash)]
            case _, Ballots():
                own = tuple(filter(self.is_own, message.votes))
                if name == "repeat":
                    return [message] * 2
                return [Ballots(own)] if own else []  # "own-votes"
        return super().lies(name, message)

    def _false_votes(self, name: str, vote: Vote) -> Sequence[Message]:
        others = self.other_hashes(vote) or [self.random.bytes(32)]
        match name:
            case "other-candidate":
                return [self.changed(vote, block_hash=self.random.choice(others))]
            case "both-candidates":
                return [vote, *(self.changed(vote, block_hash=other) for other in others)]
            case "no-candidate":
                return [self.changed(vote, block_hash=self.random.bytes(32))]
            case "other-round":
                return [self.changed(vote, round=vote.round + 1)]
        return super().lies(name, vote)

    def false_header(self, name: str, header: Header) -> Header:
        """Falsify a candidate's header; "false-claim" shifts the time at which it claims to have been mined."""
        if name != "false-claim":
            return super().false_header(name, header)
        false_ms = max(1, claimed_ms(header) + self.random.choice((-60_000, -500, 500)))
        return replace(header, extra_data=extra_data(self.replica.node_id, false_ms), timestamp=false_ms // 1_000)

    def mutate(self, message: Any) -> Message | None:
        return super().mutate(message) if self.is_own(message) else None

    def rival(self, message: Any, rivals: dict[bytes, Any]) -> Message | None:
        """Return a vote for another candidate, or for an invented hash if no other is known.

        `rivals` maps the hash in a real vote to its replacement. Byzantine replicas share it, so that they vote alike.
        """
        if isinstance(message, Ballots):
            own = tuple(lie for vote in message.votes if isinstance(lie := self.rival(vote, rivals), Vote))
            return Ballots(own) if own else None
        if not self.is_own(message):
            return None
        real_hash = message.block_hash
        if real_hash not in rivals:
            others = self.other_hashes(message)
            # `remember` bounds the size of `rivals`. Given an empty mapping, `rival_hash` invents a hash.
            self.remember(rivals, real_hash, self.random.choice(others) if others else rival_hash({}, real_hash))
        return self.changed(message, block_hash=rivals[real_hash])

    def with_other_proof(self, message: Message) -> Message | None:
        """Vote for the other candidate that was seen last.

        This hook asks for a valid variant of a message. A single vote for a wrong candidate leaves no evidence.
        """
        others = self.other_hashes(message) if self.is_own(message) else []
        return self.changed(message, block_hash=others[-1]) if others else None

    # --- additional messages ------------------------------------------------------------------------------------------

    def retorts(self, name: str, message: Message) -> Sequence[Message]:
        """Answer a candidate by declaring it elected ("crown"), and a vote by the same or a different vote."""
        if name == "crown" and isinstance(message, Candidate):
            return [self._false_result(INFLATED_WEIGHT, message.header.number, message.header.hash)]
        if not isinstance(message, Vote) or self.is_own(message):
            return []
        if name == "echo-vote":
            return [self.signed(message)]
        others = self.other_hashes(message)
        return [self.changed(message, block_hash=self.random.choice(others))] if others else []

    def forge(self, name: str) -> Message | None:
        """Return the forgery with this name from `REFUSED` or `ACCEPTED`."""
        core, random, head = self.core, self.random, self.core.chain.head
        if name in ("certificate-in-others-names", "repeated-signer"):
            own, validators = core.node_id, self.replica.engine.validators()
            signers = (own, own) if name == "repeated-signer" else validators or (own, sha256(own))
            votes = [_with_voter(core.own_vote(head.number, 0, head.hash), signer) for signer in signers]
            certificate = encode_certificate(make_certificate(ORDINARY_WEIGHT * len(votes), 0, votes))
            # Receivers decode the signatures from the certificate.
            return Elected(head.number, head.hash, certificate, proof=())
        # A vote in round 0 of the next height. Unchanged, it is the forgery "vote-before-its-time".
        vote = core.own_vote(head.number + 1, 0, random.choice((*self.hashes(), random.bytes(32))))
        match name:
            case "vote-in-anothers-name":
                return _with_voter(vote, sha256(vote.voter))
            case "vote-of-a-far-round":
                return self.changed(vote, round=random.choice((1, 2, FAR)))
            case "vote-for-an-unknown-candidate":
                return self.changed(vote, block_hash=random.bytes(32))
            case "vote-for-a-past-height":
                return self.changed(vote, height=max(1, head.number - random.below(8)))
        return vote

    def junk(self) -> Message:
        """Return a validly signed vote for an invented block. `FAR` exceeds every honest height and round."""
        random, head = self.random, self.core.chain.head.number
        height = random.choice((head + 1, head + 2, random.below(FAR)))
        return self.core.own_vote(height, random.choice((0, 1, random.below(FAR))), random.bytes(32))


def _with_voter(vote: Vote, voter: bytes) -> Vote:
    """Return the vote with the same signature in the name of `voter`."""
    return replace(vote, claim=vote.claim._replace(author=voter))


ADVERSARY = BallotAdversary
