"""What Byzantine replicas learn by listening, so that `forger` can imitate a protocol without knowing its rules.

A message with random fields would nearly always be rejected. So for each field of an honest message, this module lists
where its value might have come from, and counts which guesses were right. If honest votes always have the height after
the sender's final block, the guess "after final" gains weight, and the forger mostly fills in heights that way.

`Knowledge` stores the messages of one *walk* (random run) and lists the guesses. `ProtocolModel` keeps the counts over
all walks of a seed.

- A *word* is a signed message, a *note* an unsigned one, and a *kind* a message class. A `BlockWord` proposes a block.
- A *scalar* field is a number, hash or header. All other fields, such as quorums, count as *proofs*.
- An *origin* is one such guess about a scalar. It has a label, and gives one or more *candidate* values.

`fields` are a message's values by field name. A `Replica` is a consensus engine, and its `final` the header of its last
final block. A *follower* is a replica that does not lead the round. `ODDS` has the forger's tuning constants.
"""

from collections import Counter, defaultdict
from collections.abc import Hashable
from contextlib import suppress
from dataclasses import replace
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.lightchain import LightChain
from raclette.lab.hunt.probes.odds import ODDS
from raclette.lab.hunt.probes.shapes import (
    NO_BLOCK,
    Fields,
    Kind,
    block_of,
    fields_of,
    scalar_names,
    scalars_in,
    shapes_of,
)
from raclette.primitives.errors import PeerFault
from raclette.primitives.signing import Claim
from raclette.protocols.kit import BlockWord, Note, Quorum, Replica, Word

# Candidate values for a scalar field, by the origin's label. For a header, the candidates are hashes of its parent.
type Origins = dict[str, list[Any]]
# The hashes of this many of the latest proposed blocks are candidates.
_RECENT_BLOCKS = 4


class ProtocolModel:
    """How honest replicas fill their messages, and who signs which."""

    def __init__(self) -> None:
        # The kinds of votes on a proposal, in order of use. Empty until `draw.py` copies a walk's
        # `Knowledge.vote_kinds()` here.
        self.vote_kinds: list[Kind] = []
        # The kinds of words, besides proposals, that a replica has signed in a round that it did not lead.
        self.follower_kinds: set[Kind] = set()
        # Set once an engine has proposed a block on a parent that was not final there.
        self.is_chained = False
        # By `_statistics_key` and origin: the number of candidates, and how many equalled the honest value.
        self._candidate_counts: defaultdict[Hashable, Counter[str]] = defaultdict(Counter)
        self._matches: defaultdict[Hashable, Counter[str]] = defaultdict(Counter)

    def is_leader_kind(self, kind: Kind) -> bool:
        """Return whether this is a word that nobody but its round's leader has signed."""
        return issubclass(kind, Word) and kind not in self.follower_kinds

    def observe(self, kind: Kind, name: str, fields: Fields, origins: Origins, value: object) -> None:
        """Count, for each origin, how many candidates equal the `value` that an honest replica put in field `name`."""
        key = _statistics_key(kind, name, fields)
        for origin, values in origins.items():
            self._candidate_counts[key][origin] += len(values)
            self._matches[key][origin] += values.count(value)

    def weights(self, kind: Kind, name: str, fields: Fields, origins: Origins) -> list[int]:
        """Return a weight for each origin, which grows steeply with the fraction of its candidates that matched."""
        key = _statistics_key(kind, name, fields)
        matches, candidate_counts = self._matches[key], self._candidate_counts[key]
        # Add half a match and one candidate, so that an origin without statistics has a match rate of one half.
        scale = ODDS.origin_scale  # the rates are integers, in units of 1 / scale
        match_rates = ((scale * matches[origin] + scale // 2) // (candidate_counts[origin] + 1) for origin in origins)
        return [1 + rate**ODDS.origin_exponent for rate in match_rates]  # the 1 keeps every origin possible


def _statistics_key(kind: Kind, name: str, fields: Fields) -> Hashable:
    """Return the key of a field's statistics. It says which proofs are present, since the value may depend on that."""
    proof_names = (other for other in shapes_of(kind) if other not in scalar_names(kind))
    return kind, name, *(bool(fields[proof]) for proof in proof_names)


class Knowledge:
    """The words, notes and blocks that were sent in a walk, oldest first."""

    def __init__(self, blocks: LightChain, model: ProtocolModel) -> None:
        self.blocks = blocks  # validates proposed blocks, and finds them by hash
        self.model = model
        self.proposed = [Block(blocks.genesis)]  # genesis, then the block of each valid proposal
        self.words: defaultdict[Kind, dict[int, list[Word]]] = defaultdict(dict)  # by kind and round
        self.notes: defaultdict[Kind, list[Note]] = defaultdict(list)
        self._known_signatures: set[Claim] = set()  # a word's `claim` is its signature with its author

    def record(self, value: object, sender: Replica | None = None) -> None:
        """Record a message and all that it holds.

        `value` is a message or, in the recursion, any field's value; scalars are ignored. `sender` is the engine that
        has just sent it. For a forged message that is None, so that the model does not learn from forgeries.
        """
        if isinstance(value, tuple):
            for item in value:
                self.record(item, sender)
        elif isinstance(value, Quorum):
            # A quorum is one word with many signatures. Record it as each signer's own word, without training.
            new_votes = (vote for vote in value.votes if vote not in self._known_signatures)
            self.record(tuple(replace(value.word, claim=vote) for vote in new_votes))
        elif isinstance(value, Word | Note) and self._add(value):
            self.record(tuple(fields_of(value).values()), sender)
            # The sender's state explains only its own messages, not the words of others that it passes on.
            if sender is not None and (isinstance(value, Note) or value.sender == sender.node_id):
                self._learn_from(value, sender)

    def _add(self, message: Word | Note) -> bool:
        """Store a message, and return whether it is new."""
        if isinstance(message, Note):
            if message in self.notes[type(message)]:
                return False
            self.notes[type(message)].append(message)
            return True
        if message.claim in self._known_signatures:
            return False
        self._known_signatures.add(message.claim)
        self.words[type(message)].setdefault(message.round, []).append(message)
        if isinstance(message, BlockWord) and message.block is not None:
            with suppress(PeerFault):  # nobody builds on an invalid block
                self.blocks.check(message.block)  # validates and stores the block
                self.proposed.append(message.block)
        return True

    def _learn_from(self, message: Word | Note, sender: Replica) -> None:
        """Train the model with a message that the engine `sender` has just made."""
        kind, fields, model = type(message), fields_of(message), self.model
        if isinstance(message, BlockWord):
            model.is_chained |= message.header.number > sender.final.number + 1
        elif isinstance(message, Word) and not sender.leads(message.round):
            model.follower_kinds.add(kind)
        # Explain each scalar only by the fields that the forger draws before it. `scalar_names` has the order of
        # drawing, so popping from its end leaves the proofs and the earlier scalars.
        for name in reversed(scalar_names(kind)):
            value = fields.pop(name)
            origins = self.origins(kind, name, fields, sender)
            # A new header is explained by the block that it extends; see `Origins`.
            observed = value.parent_hash if isinstance(value, Header) else value
            model.observe(kind, name, fields, origins, observed)

    def vote_kinds(self) -> list[Kind]:
        """Return the kinds of followers' words that name the block of their round, in the order of their first use."""
        proposals = {(word.round, block_of(word)) for word in self._all_words() if isinstance(word, BlockWord)}
        votes = (word for word in self._all_words() if (word.round, block_of(word)) in proposals)
        return [kind for kind in dict.fromkeys(map(type, votes)) if kind in self.model.follower_kinds]

    def _all_words(self) -> list[Word]:
        return [word for rounds in self.words.values() for words in rounds.values() for word in words]

    def origins(self, kind: Kind, name: str, fields: Fields, engine: Replica) -> Origins:
        """Return the candidates for the scalar field `name`, given the other `fields` and a replica's state.

        Labels serve only as keys of the statistics. The less obvious ones are:

        - "current": the engine's round, or the recent blocks of the message's round.
        - "previous": the round before the message's, or the recent blocks of any other round.
        - "nothing": 0, or the placeholder hash `NO_BLOCK`. "absent" is None, for an optional field.
        """
        shape = shapes_of(kind)[name]  # the declared type: `base`, or also None if `is_optional`
        round = fields.get("round") or engine.round  # the engine's stands in if the message's is missing or 0
        # (path, value) of the numbers and hashes in the other fields; a path is dotted, such as "quorum.round".
        # `headers` resolves the hashes, with None for an unknown block.
        scalars = [scalar for other, value in fields.items() for scalar in scalars_in(value, other)]
        headers = [(path, self.blocks.header(value)) for path, value in scalars if isinstance(value, bytes)]
        candidates: list[tuple[str, object]] = [("absent", None)] if shape.is_optional else []
        if shape.base is int:
            numbers = [(path, value) for path, value in scalars if isinstance(value, int)]
            for path, header in headers:
                if header is not None and path in fields:  # a known block in a top-level field
                    parent = self.blocks.header(header.parent_hash) or header  # genesis has no parent
                    candidates += [(f"height of {path}", header.number), (f"round of {path}", engine.round_of(header))]
                    candidates.append((f"round below {path}", engine.round_of(parent)))
            for path, number in (*numbers, ("final", engine.final.number), ("nothing", 0)):
                candidates += [(path, number), (f"after {path}", number + 1)]
            candidates += [("current", engine.round), ("previous", max(0, round - 1))]
        else:  # a hash or a header
            candidates += [(path, header.hash) for path, header in headers if header]
            candidates += [(f"parent of {path}", header.parent_hash) for path, header in headers if header]
            for block in self.proposed[-_RECENT_BLOCKS:]:
                candidates.append(("current" if engine.round_of(block.header) == round else "previous", block.hash))
            candidates += [("final", engine.final.hash), ("genesis", self.blocks.genesis.hash), ("nothing", NO_BLOCK)]
        origins: Origins = {}
        for origin, value in candidates:
            origins.setdefault(origin, []).append(value)
        return origins
