"""Blocks for which the lemmas forbid a replica's vote, and proposals that ask for that vote.

To find a missing check in a voting rule, `prober` plays a Byzantine leader against a copy of an honest replica, the
*victim*. `targets_of` finds blocks that the victim must not vote for, such as one that conflicts with its lock.
`proposal_of` then makes one random attempt to get that vote, for example with an outdated quorum as justification.

- A *word* is a signed message, and a *kind* a message class. A `BlockWord` proposes a new block; a leader's other words
  may propose an earlier one again.
- A word's *proofs* are the fields that justify it, such as quorums. The others, such as hashes, are its *scalars*.
- A *lemma* is a step of the protocol's safety proof, written as a check of each word.

The `Forger` builds a word in three steps: `draw_proofs`, `fit_scalars` (add the missing scalars as an honest replica
might) and `draft` (leave it unsigned). `forger.quorums` are those that the sent votes and the Byzantine keys can form.
`knowledge.model` has what was learnt about the protocol from its messages. `ODDS` holds tuning constants.
"""

from collections.abc import Hashable, Iterator
from typing import NamedTuple

from raclette.chain.header import Header
from raclette.lab.hunt.probes.flaws import with_flaw
from raclette.lab.hunt.probes.forger import CannotForge, Forger
from raclette.lab.hunt.probes.odds import ODDS
from raclette.lab.hunt.probes.shapes import Fields, Kind, block_field, block_of, fields_of, shapes_of
from raclette.primitives.signing import Claim
from raclette.protocols.kit import BlockWord, Word

# At most this many of the latest proposed blocks are tried, as parents and to be proposed again.
_BLOCKS_MAX = 4


class Target(NamedTuple):
    """A forbidden block, and the `kinds` of words that can propose it."""

    header: Header
    kinds: list[Kind]
    # The hash that the proposal's proofs should name: that of a new block's parent, or of an earlier block itself.
    subject: bytes  # the caller sets `forger.subject` to this before `proposal_of`
    # Targets with an equal `case` test much the same thing, so a frequent case gets fewer attempts.
    case: Hashable
    weight: int  # a higher weight gives more attempts


def targets_of(forger: Forger, round: int) -> Iterator[Target]:
    """Yield new and earlier blocks for which the victim's first vote of the round would break a lemma."""
    victim = forger.victim
    model = forger.knowledge.model
    final = victim.final  # the header of its last final block
    if not model.vote_kinds or victim.round > round:
        return
    vote_kind = model.vote_kinds[0]  # the first voting phase
    # The latest proposals of earlier rounds that lie above the victim's final block.
    earlier = [block.header for block in forger.knowledge.proposed if victim.round_of(block.header) < round]
    earlier = [header for header in earlier[-_BLOCKS_MAX:] if header.number > final.number]
    # The number of quorums between the final block's round and this one. It serves only to tell cases apart.
    quorums_since_final = sum(
        victim.round_of(final) < quorum.word.round < round for quorum in forger.quorums(vote_kind)
    )
    # Try a new block on the final block and on each earlier proposal, and then the earlier proposals themselves.
    new_headers = [forger.block(round, parent.hash).header for parent in (final, *earlier)]
    for header in (*new_headers, *earlier):
        is_new = header not in earlier
        extends_final = header.parent_hash == final.hash
        leader_kinds = [kind for kind in victim.messages if model.is_leader_kind(kind)]  # `messages` lists all kinds
        kinds = [kind for kind in leader_kinds if issubclass(kind, BlockWord) == is_new]
        if kinds and (broken_lemmas := _lemmas_broken_by_vote(forger, vote_kind, round, header)):
            subject = header.parent_hash if is_new else header.hash
            # Whether the subject is final or has a quorum, so that a genuine proof can name it.
            has_quorum = subject in (final.hash, *(block_of(quorum.word) for quorum in forger.quorums(vote_kind)))
            # A height is usual if honest leaders propose there: just above the final block, or higher if `is_chained`.
            weight = ODDS.usual_height_weight if extends_final or model.is_chained else ODDS.unusual_height_weight
            weight *= ODDS.certified_factor if has_quorum else ODDS.uncertified_factor
            case = (*broken_lemmas, is_new, extends_final, has_quorum, min(quorums_since_final, ODDS.case_quorums_max))
            # A block that breaks several lemmas gets fewer attempts: the victim would have to lack several checks.
            yield Target(header, kinds, subject, case, weight // len(broken_lemmas))


def _lemmas_broken_by_vote(forger: Forger, kind: Kind, round: int, header: Header) -> list[str]:
    """Return the names of the lemmas that the victim would break by voting for this block. No replica runs."""
    try:
        given = forger.draw_proofs(kind, round) | _field_naming_block(kind, header)
        fields = forger.fit_scalars(kind, given, likeliest=True)  # as an honest voter most probably would
    except CannotForge:
        return []  # there is no vote to judge, so the block is no target
    # Judge an unsigned vote on a copy of the lemma checker, so that the real history stays unchanged.
    lemmas = forger.network.lemmas.copy()
    history = lemmas.history_of(forger.network[0])  # all replicas share one history, so the first will do
    history.add_header(header)
    unsigned_claim = Claim(forger.victim.node_id, digest=b"", signature=b"")  # only names the author
    return lemmas.broken_by(kind(**fields, claim=unsigned_claim), history)


def _field_naming_block(kind: Kind, header: Header) -> Fields:
    """Return {field name: header or hash} by which this kind names the block; empty if it has no such field."""
    name = block_field(kind)
    if not name:
        return {}
    field_type = shapes_of(kind)[name].base
    return {name: header if field_type is Header else header.hash}


def proposal_of(target: Target, forger: Forger, round: int) -> Word:
    """Draft a word that names the target, mostly with a flaw in another field. Raises CannotForge."""
    random = forger.random
    kind = random.choice(target.kinds)
    examples = forger.sent_messages(kind, round)
    # Start from a recent real message of this kind, or else from fresh proofs.
    is_copy = examples and random.percent(ODDS.copied_proposal_percent)
    fields = fields_of(random.recent(examples)) if is_copy else forger.draw_proofs(kind, round)
    word: Word = forger.draft(kind, forger.fit_scalars(kind, fields | _field_naming_block(kind, target.header)))
    for _ in range(random.pick(ODDS.proposal_flaws)):  # a weighted draw of the number of flaws
        word = with_flaw(forger, word, round, spared=block_field(kind))  # it must still name the target
    return word
