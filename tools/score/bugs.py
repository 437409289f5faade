"""Published and classic bugs, each as an edit of an example's source."""

from importlib.resources import files
from pathlib import Path
from typing import NamedTuple

EXAMPLES = ("tendermint", "streamlet", "fast_hotstuff", "qbft", "minimmit")


class Bug(NamedTuple):
    """A bug that `source`, an issue or pull request on GitHub, reports for this or a related protocol.

    A bug without a source leaves out one check of the protocol's paper.
    """

    name: str
    example: str
    what: str = ""
    source: str = ""
    edits: tuple[tuple[str, str], ...] = ()

    def write(self, folder: Path) -> None:
        """Write the edited example as the module `name`."""
        text = files("raclette.protocols.kit.examples").joinpath(f"{self.example}.py").read_text("utf-8")
        for old, new in (*self.edits, (f'"{self.example}"', f'"{self.name}"')):
            if text.count(old) != 1:
                raise ValueError(
                    f"{self.name}: {old!r} occurs {text.count(old)} times in {self.example}; expected once"
                )
            text = text.replace(old, new)
        (folder / f"{self.name}.py").write_text(text, "utf-8")


# The tactic `forks` was tuned on these.
KNOWN = (
    Bug(
        "lock_ignored",
        "tendermint",
        "A locked replica prevotes a new block.",
        "ArkEcosystem/mainsail/issues/1450",
        (("is_next and self.may_prevote(block_hash, 0)", "is_next"),),
    ),
    Bug(
        "lock_forgotten",
        "tendermint",
        "The lock does not survive a restart.",
        "tendermint/tendermint/issues/44",
        (("self.keep(Lock(", "self.locked = (Lock("), ("self.kept(Lock)", "getattr(self, 'locked', None)")),
    ),
    Bug(
        "lock_kept",
        "tendermint",
        "A later polka does not release the lock.",
        "0xPolygon/pbft-consensus/issues/82",
        ((" or lock.round < polka_round", ""),),
    ),
    Bug(
        "any_two_chain",
        "fast_hotstuff",
        "Two blocks finalise although their rounds are not consecutive.",
        "relab/hotstuff/pull/55",
        (("return vote.parent_round + 1 == vote.round", "return True"),),
    ),
    Bug(
        "low_certificate",
        "fast_hotstuff",
        "After a timeout, a block need not extend the highest certificate.",
        "Zilliqa/zq2/pull/3212",
        (("return round_in(parent) >= max(round_in(timeout.high) for timeout in timeouts)", "return True"),),
    ),
    Bug(
        "any_three_chain",
        "streamlet",
        "Three blocks finalise although their epochs are not consecutive.",
        "relab/hotstuff/issues/249",
        ((" and parent.word.round + 1 == proposal.round", ""),),
    ),
    Bug(
        "other_block",
        "qbft",
        "A block that is proposed again need not be the prepared one.",
        edits=(
            (
                "self.justifies(round, again.changes, again.block_hash)",
                "self.begins(round, again.changes) and self.required(again.changes) not in (None, NO_BLOCK)",
            ),
        ),
    ),
    Bug(
        "small_quorum",
        "qbft",
        "2f + 1 round changes suffice, also among 3f + 3 replicas.",
        edits=((">= self.committee.quorum", ">= 2 * self.committee.faults + 1"),),
    ),
    Bug(
        "unjustified",
        "qbft",
        "A new block needs no justification.",
        edits=(("if is_justified and ", "if "),),
    ),
    Bug(
        "prepared_forgotten",
        "qbft",
        "A restart forgets the prepared block.",
        edits=(("self.keep(Prepared(quorum))", "pass"),),
    ),
    Bug(
        "author_repeated",
        "qbft",
        "A justification may repeat an author.",
        edits=(("self.seats_of(changes) >=", "sum(self.seats_of([change]) for change in changes) >="),),
    ),
    Bug(
        "old_reports",
        "qbft",
        "A justification may hold the round changes of an earlier round.",
        edits=(("change.round == round and", "change.round <= round and"),),
    ),
    Bug(
        "round_unproven",
        "qbft",
        "A report's round need not be that of its proof.",
        edits=(("vote.round == change.prepared_round and ", ""),),
    ),
    Bug(
        "block_unproven",
        "qbft",
        "A report's block need not be that of its proof.",
        edits=((" and vote.block_hash == change.prepared_hash", ""),),
    ),
    Bug(
        "any_report",
        "qbft",
        "The first report of a prepared block wins, instead of the highest.",
        edits=(
            (
                "key=lambda change: change.prepared_round",
                "key=lambda change: change.prepares.word.height if change.prepares else 0",
            ),
        ),
    ),
    Bug(
        "words_counted",
        "minimmit",
        "A certificate may repeat an author.",
        edits=(("self.seats_of(votes) >= self.small_quorum", "len(votes) >= self.small_quorum"),),
    ),
)
# No draw of `forks` was changed for these; such a change moves a bug to `KNOWN`. `probes` was tuned on both lists.
UNSEEN = (
    Bug(
        "late_precommit",
        "tendermint",
        "A replica precommits in a round that it has left.",
        "ava-labs/Simplex/issues/280",
        ((" and polka.word.round == round:", ":"),),
    ),
    Bug(
        "polka_unshared",
        "tendermint",
        "A replica that has missed a polka never learns it.",
        "renproject/hyperdrive/pull/43",
        (
            ("in (latest.polka, latest.decision, latest.timeout)", "in (latest.decision, latest.timeout)"),
            ("if again is not None:", "if again is not None and round_in(again.polka) == round_in(self.latest.polka):"),
        ),
    ),
    Bug(
        "other_parent",
        "fast_hotstuff",
        "A block's parent need not be the block of its certificate.",
        "relab/hotstuff/pull/284",
        (("else header.parent_hash == parent.word.block_hash", "else True"),),
    ),
    Bug(
        "round_forgotten",
        "fast_hotstuff",
        "A restart forgets the last quorum of timeouts.",
        "radixdlt/babylon-node/pull/243",
        (("self.keep(self.highest)", "self.keep(Highest(self.highest.certificate, ()))"),),
    ),
    Bug(
        "parent_unchecked",
        "streamlet",
        "A replica votes without checking that the parent is notarised.",
        "hot-stuff/libhotstuff/issues/21",
        (("self.is_on_notarised(proposal) and ", ""),),
    ),
    Bug(
        "chain_forgotten",
        "streamlet",
        "A restart forgets the longest notarised chain.",
        "radixdlt/babylon-node/pull/110",
        (("self.keep(Longest(notarised))", "pass"),),
    ),
    Bug(
        "nullifies_voted",
        "minimmit",
        "A replica that has voted nullifies after its timeout.",
        edits=(("(is_late and self.is_undecided(round))", "is_late"),),
    ),
    Bug(
        "any_parent",
        "minimmit",
        "A proposal may extend any block.",
        edits=(("proposal.header.parent_hash in parents", "True"),),
    ),
    Bug(
        "tiny_quorum",
        "minimmit",
        "The small quorum is f + 1.",
        edits=(("2 * self.committee.faults + 1", "self.committee.faults + 1"),),
    ),
    Bug(
        "no_dissent",
        "minimmit",
        "A replica that has voted never nullifies.",
        edits=((" or self.dissent(round) >= self.small_quorum", ""),),
    ),
    Bug(
        "unequal_words",
        "minimmit",
        "A certificate may mix rounds and blocks.",
        edits=(("return are_equal and ", "return "),),
    ),
)

_DECIDES_ACROSS_ROUNDS = """self.finalize(word.block_hash, Decision(tuple(kit.words.words_in(quorum))))

    def on_precommit(self, last):
        rounds = range(self.round_of(self.final) + 1, self.round + 1)
        heard = [vote for round in rounds for vote in self.heard(Precommit, round).values()]
        block = last.block_hash, last.height
        votes = {vote.sender: vote for vote in heard if (vote.block_hash, vote.height) == block}
        if self.seats_of(votes.values()) >= self.committee.quorum:
            self.finalize(last.block_hash, Decision(tuple(votes.values())))"""
_PROVES_ACROSS_ROUNDS = """blocks = {(vote.block_hash, vote.height) for vote in proof.votes}
        if len(blocks) != 1 or self.seats_of(proof.votes) < self.committee.quorum:
            raise kit.InvalidCertificate("certificate-votes", "no quorum for one block")
        return proof.votes[0].block_hash"""
_DECIDES_WITH_RIVALS = """        proof = Notarisation(tuple(votes))
        try:
            self.finalize(self.proves(proof), proof)
        except kit.InvalidCertificate:
            pass

"""
_PROVES_WITH_RIVALS = """votes, quorum = proof.votes, self.committee.quorum
        if len({vote.round for vote in votes}) == 1 and self.seats_of(votes) >= quorum:
            for vote in votes:
                backers = [one for one in votes if one.block_hash == vote.block_hash]
                if self.seats_of(backers) >= quorum - self.committee.faults:
                    return vote.block_hash
        raise kit.InvalidCertificate("certificate-votes", "too few votes")"""
# Wrong commit rules that seldom lead to a fork. No tactic was tuned on these.
FINALITY = (
    Bug(
        "one_round_gap",
        "fast_hotstuff",
        "Two blocks finalise although one round lies between them.",
        edits=(("return vote.parent_round + 1 == vote.round", "return vote.parent_round + 2 >= vote.round"),),
    ),
    Bug(
        "mixed_rounds",
        "tendermint",
        "Precommits of different rounds add up to a decision.",
        edits=(
            ("def round_in(", "@message\nclass Decision(Note):\n    votes: tuple[Precommit, ...]\n\n\ndef round_in("),
            ("proof = Quorum[Precommit]", "proof = Decision"),
            ("self.finalize(word.block_hash, quorum)", _DECIDES_ACROSS_ROUNDS),
            ("self.on_quorum(proof)", "pass"),
            ("return proof.word.block_hash", _PROVES_ACROSS_ROUNDS),
        ),
    ),
    Bug(
        "rivals_counted",
        "minimmit",
        "Of the n - f votes that finalise a block, f may be for a rival.",
        edits=(
            ("proof = Quorum[Vote]", "proof = Notarisation"),
            ("self.finalize(quorum.word.block_hash, quorum)", "pass"),
            ("    def on_nullify(", _DECIDES_WITH_RIVALS + "    def on_nullify("),
            ("return proof.word.block_hash", _PROVES_WITH_RIVALS),
        ),
    ),
)
