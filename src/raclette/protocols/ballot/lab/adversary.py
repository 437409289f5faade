"""Byzantine behaviours of a `ballot` voter or miner in simulations. It signs with its own key only.

In `ballot`, miners propose blocks (`Candidate`), and stakeholders elect one for each height by weighted `Vote`s.
`Ballots` retransmits a batch of votes, and `Elected` announces the winner with its *certificate*: the votes for it and
the weight that they claim. Honest nodes refuse the adversary's votes unless it is a registered voter.

The Byzantine replica runs an unmodified engine. The simulator chooses a misbehaviour, and gets its messages from:
- `lies`: what to send in place of an outgoing message. [] withholds it, and [message] leaves it unchanged.
- `retorts`: extra messages in answer to a received one.
- `forge`, `junk`: an extra message that needs no occasion.
- `rival`, `mutate`, `with_other_proof`: a variant of an outgoing vote, or None. Candidates have no rivals, since mining
  two is legal.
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

# Each lie's name, with the kinds of messages that it can replace. `lies` relies on getting only these pairs.
LIES: Mapping[str, Sequence[str]] = {
    "other-candidate": ("vote",),  # vote for a competing block instead
    "both-candidates": ("vote",),  # vote for all competing blocks too
    "no-candidate": ("vote",),  # vote for a random hash
    "other-round": ("vote",),
    "other-height": ("vote",),  # one higher or lower (base class)
    "repeat": ("vote", "ballots"),  # send a vote three times (base class), a batch twice
    "own-votes": ("ballots",),  # leave out the votes of others
    "false-claim": ("candidate",),  # misstate the time of mining (base class, through `false_header`)
    "false-root": ("candidate",),  # zero the state root (likewise)
    "withheld": ("candidate", "vote", "elected"),
    "heavy-certificate": ("elected", "candidate"),  # a single vote that claims `INFLATED_WEIGHT`
    "thin-certificate": ("elected",),  # a single vote that claims `ORDINARY_WEIGHT`
}
# Weights that a false certificate claims for one vote. With `voting_version` 1, which gives each voter one of three
# fixed weights, the first exceeds the total weight, and the second is that of an ordinary voter.
INFLATED_WEIGHT, ORDINARY_WEIGHT = 1_000_000, 10


class BallotAdversary(Adversary[Core]):
    """Adversary of a voter and miner. Besides `replica` and `random`, it uses these members of its base class.

    - `core`: the state of the replica's engine. `core.own_vote(height, round, hash)` only signs a vote.
    - `changed(message, **fields)`: a copy with other fields, passed through `signed`.
    - `hashes()`: the candidates that `overhear` has noted. `other_hashes(vote)`: those that compete with the vote's.
    """

    LIES = LIES
    RETORTS = ("echo-vote", "counter-vote", "crown")
    # Lies that need a new proof of work (a *seal*), and so work only in simulations of engines without nodes.
    SEALING = ("false-claim", "false-root")
    # Forgeries that a node's checks of format and signatures refuse, and those that pass them and reach the engine.
    REFUSED = ("vote-in-anothers-name", "certificate-in-others-names", "repeated-signer")
    ACCEPTED = (
        "vote-of-a-far-round",
        "vote-for-an-unknown-candidate",
        "vote-before-its-time",
        "vote-for-a-past-height",
    )
    # The classes that propose a block, the gossiped classes that may be altered, and the `kind` strings of votes.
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
        """Return the message's (kind, round, height); for a batch, those of its first vote."""
        return super().position_of(message.votes[0] if isinstance(message, Ballots) else message)

    def is_own(self, message: Message) -> bool:
        """Return whether this is a vote of this replica. Its candidates do not count."""
        return isinstance(message, Vote) and message.voter == self.replica.node_id

    def signed(self, message: Message) -> Message:
        """Sign a vote as this replica; return any other message unchanged."""
        if isinstance(message, Vote):
            return self.core.own_vote(message.height, message.round, message.block_hash)
        return message

    def with_block(self, proposal: Any, block: Block) -> Message:
        """Return the candidate with another block, whose proof of work the simulator grants without mining."""
        header = self.replica.world.seal.seal(block.header)
        return self.core.codec.make_candidate(header, proposal.certificate).with_block(
            Block(header, block.transactions)
        )

    def _single_vote_certificate(self, weight: int, height: int, block_hash: bytes) -> bytes:
        """Forge a certificate that claims `weight` but holds only this node's vote, of round 0."""
        return encode_certificate(make_certificate(weight, 0, [self.core.own_vote(height, 0, block_hash)]))

    def _false_elected(self, weight: int, height: int, block_hash: bytes) -> Message:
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
                return [self._false_elected(weight, message.number, message.block_hash)]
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
            rival_votes = tuple(lie for vote in message.votes if isinstance(lie := self.rival(vote, rivals), Vote))
            return Ballots(rival_votes) if rival_votes else None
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

        The hook asks for a valid variant of a message, in other protocols one with other certificates. A vote has none,
        but stays valid with another candidate: a single such vote is no evidence of misbehaviour.
        """
        others = self.other_hashes(message) if self.is_own(message) else []
        return self.changed(message, block_hash=others[-1]) if others else None

    # --- additional messages ------------------------------------------------------------------------------------------

    def retorts(self, name: str, message: Message) -> Sequence[Message]:
        """Answer another node's vote with the same vote ("echo-vote"), or else with one for a competing block.

        "crown" treats votes like "counter-vote", and also declares each received candidate elected.
        """
        if name == "crown" and isinstance(message, Candidate):
            return [self._false_elected(INFLATED_WEIGHT, message.header.number, message.header.hash)]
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
            signers = (own, own) if name == "repeated-signer" else (validators or (own, sha256(own)))
            votes = [_with_voter(core.own_vote(head.number, 0, head.hash), signer) for signer in signers]
            certificate = encode_certificate(make_certificate(ORDINARY_WEIGHT * len(votes), 0, votes))
            # `proof`, the decoded signatures, may stay empty: receivers decode them from the certificate.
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
        random, head_height = self.random, self.core.chain.head.number
        height = random.choice((head_height + 1, head_height + 2, random.below(FAR)))
        return self.core.own_vote(height, random.choice((0, 1, random.below(FAR))), random.bytes(32))


def _with_voter(vote: Vote, voter: bytes) -> Vote:
    """Return the vote with the same signature in the name of `voter`."""
    return replace(vote, claim=vote.claim._replace(author=voter))


ADVERSARY = BallotAdversary
