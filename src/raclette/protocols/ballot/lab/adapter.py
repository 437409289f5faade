"""Adapter that describes `ballot` to the hunt (randomised testing with faults): parameters, checkers and liveness.

In `ballot`, miners propose *candidates* for each height, and the accounts in the validator registry (*roll*) elect one
by weighted votes (BAL-n are rules of spec/ballot.md). What the protocol guarantees depends on three parameters:

- `voting_version`: 1 weighs voters by their rank in stake, and 2 by their stake.
- `quorum`: the share that an election's turnout must exceed: of the voters in version 1, of the weight in version 2.
- `faults`: the share of the weight that *liars* (Byzantine replicas) are assumed to have at most.

The hunt calls `draw_parameters`, passes the result (`drawn`) through `parameters`, and builds a *world*, a simulated
network of engines. It then plays a *schedule* of failures. Afterwards the world is *healed*, and must *settle* (agree
and execute all transactions) within `patience_ms`.

Not all parameters guarantee progress, so three methods deal with that: `promises_progress` judges a running world,
`tolerates` a schedule whose failures never end, and `promised` adjusts a test of latency beforehand.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from fractions import Fraction
from typing import Any

from raclette.chain.presets import SAMPLE_BALANCE
from raclette.chain.validator_registry import Member
from raclette.engine.message import Message
from raclette.lab.hunt.engines.latency import Conditions
from raclette.lab.hunt.engines.schedule import EngineSchedule
from raclette.lab.hunt.engines.steps import LinkFaults
from raclette.lab.hunt.long_chain import SharedChain
from raclette.primitives.randomness import Random
from raclette.protocols.ballot.lab.adversary import BallotAdversary
from raclette.protocols.ballot.lab.attacks import PLANS, old_block_messages
from raclette.protocols.ballot.lab.fork_choice import ForkChoice
from raclette.protocols.ballot.lab.invariants import Agreement, Certificates, Honesty, Rounds, StoredCandidates
from raclette.protocols.ballot.lab.plans import planned, stakes_of
from raclette.protocols.ballot.lab.received import ReceivedVotes
from raclette.protocols.ballot.lab.reference import (
    byzantine_share,
    faults_of,
    pseudonym,
    quorum_of,
    stake_weights,
    weighs_by_stake,
)
from raclette.protocols.ballot.messages import Candidate, Vote
from raclette.sim.config import SimConfig
from raclette.sim.harness.adapter import Adapter
from raclette.sim.harness.invariants import Evidence, FinalityKept, Validity
from raclette.sim.harness.world import Checker, EngineWorld, Replica

_STREAM_PLAN = 154  # selects the sequence of random numbers for `plan`
INITIAL_DIFFICULTY = 1 << 20  # expected hashes for a block; mining is simulated
# From this many voters on, the heaviest has at most a third of the weight, which a two-thirds quorum tolerates.
VOTERS_FOR_A_LIAR = 6
# A healed world has the time of this many voting windows, plus this many longest round timeouts, to settle.
WINDOWS_TO_SETTLE, ROUNDS_TO_SETTLE = 40, 24
# Quorums, each with the values of `faults` that are drawn for it.
FAULTS_BY_QUORUM: Mapping[str, Sequence[str]] = {
    "1/3": ("0/1",),
    "1/2": ("0/1",),
    # Repeated values are drawn more often. The first is (2 * quorum - 1) / 3, the most that promises progress in
    # version 1. The last is 2 * quorum - 1, which promises only agreement.
    "2/3": ("1/9", "1/9", "1/9", "1/3"),
    "3/4": ("1/6", "1/6", "1/6", "1/2"),
    "4/5": ("1/5", "1/5", "1/5", "3/5"),
}
# An *idle account* is on the roll, has almost no stake, and never votes. The drawn parameter "names" gives their
# number. The default applies only in voting version 2.
IDLE_ACCOUNT_COUNTS = (0, 0, 1, 3)
IDLE_ACCOUNTS_DEFAULT = 20
# Unusual values of parameters with which a small world still makes progress.
ODD_VALUES: Mapping[str, Sequence[Any]] = {
    "quorum": ("1/3", "3/5", "2/3", "5/7"),
    "faults": ("0/1",),
    "block_interval_s": (1, 2),
    "candidates": (3, 7),
    "window_ms": (210, 333),
    "claim_bound_ms": (1, 77),
    "future_limit_ms": (11_000, 60_000),
    "time_refresh_ms": (33, 250),
    "round_ms": (210, 333),
    "round_cap_ms": (1_000, 1_777),
    "transactions_max": (1, 2, 3, 15),
    "sample": (0, 15, 16),
    "reward": (0, 1, 7),
    "mine_empty": (True, False),
    "idle_interval_ms": (0, 3_000),
}


class Ballot(Adapter):
    """The hunt's adapter for `ballot`.

    The inherited `factory` gives each engine the roll in `_roll`. Every call of `parameters` overwrites that field,
    also through `promised` and `tolerates`, so a world must be built directly after its own call.
    """

    protocol = "ballot"
    # The kinds of messages that the network may lose selectively, and those of them that belong to a round.
    kinds = ("candidate", "vote", "ballots", "elected", "question", "sync")
    phases = ("candidate", "vote")
    adversary = BallotAdversary
    plans = PLANS  # the liars' strategies, by name; unrelated to the method `plan`
    seals = True  # blocks are mined
    # Settings of the test on a long chain. The reward gives each block a different state; otherwise a node would find
    # the roll of an old block in its cache.
    shared_chain = SharedChain(
        {"block_interval_s": 1, "reward": 1, "window_ms": 100, "claim_bound_ms": 20}, old_block_messages
    )
    odd_values = ODD_VALUES
    # Counters of `tally` that a full hunt must raise at least once.
    expected = ("final", "reorganisations", "repeated-votes", "questions", "evidence")

    def draw_parameters(self, random: Random) -> dict[str, Any]:
        quorum = random.choice(tuple(FAULTS_BY_QUORUM))
        window_ms = random.choice((100, 300, 1_000))
        version = random.choice((1, 2))
        faults = random.choice(FAULTS_BY_QUORUM[quorum])
        return {
            "quorum": quorum,
            "faults": faults if version == 1 else FAULTS_BY_QUORUM[quorum][0],  # the first value promises progress
            "voting_version": version,
            "initial_difficulty": INITIAL_DIFFICULTY,
            "block_interval_s": 1,
            "candidates": random.choice((4, 10, 40)),
            "window_ms": window_ms,
            "claim_bound_ms": random.choice((20, 200)),
            "time_refresh_ms": random.choice((20, 200)),
            "round_ms": 200,
            "round_cap_ms": random.choice((200, 1_600)),
        }

    def draw_node_parameters(self, random: Random, plain: bool) -> dict[str, Any]:
        """Draw parameters for a run of full nodes; if `plain`, only the quorum varies."""
        drawn: dict[str, Any] = {"quorum": random.choice(("1/3", "2/3")), "block_interval_s": 1, "window_ms": 500}
        drawn |= {"claim_bound_ms": 200, "time_refresh_ms": 200, "round_ms": 500, "round_cap_ms": 4_000}
        if not plain:
            drawn |= {"window_ms": random.choice((200, 1_000)), "candidates": random.choice((2, 10))}
        return drawn

    def fit_nodes(self, config: SimConfig) -> SimConfig:
        """Make the Byzantine nodes the poorest voters, since a bound on their number ignores weight."""
        balances = (SAMPLE_BALANCE // 2 if node in config.liars else SAMPLE_BALANCE for node in range(config.accounts))
        return replace(config, balances=tuple(balances)) if config.liars else config

    def plan(self, schedule: EngineSchedule) -> EngineSchedule:
        """Replace some of the random schedules by hand-made ones."""
        return planned(schedule, Random(schedule.seed, _STREAM_PLAN))

    def parameters(self, drawn: Mapping[str, Any], ids: Sequence[bytes]) -> dict[str, Any]:
        """Set `_roll` for these node ids, and return `drawn` without the keys that only describe the roll.

        These optional keys are two counts: "names" of idle accounts, and "pseudonyms", which hand-made schedules set.
        """
        node_stakes = list(zip(ids, stakes_of(len(ids)), strict=True))
        by_stake = drawn.get("voting_version") == 2
        if by_stake:  # Make the stakes about equal, so that no replica has an outsized share.
            node_stakes = [(node, 10**9 + stake) for node, stake in node_stakes]
        # Idle accounts get made-up ids of 32 bytes, and a stake of 1.
        idle_count = int(drawn.get("names", IDLE_ACCOUNTS_DEFAULT if by_stake else 0))
        extra_stakes = [(bytes((0xC0, number)) * 16, 1) for number in range(idle_count)]
        # The last member splits its stake evenly between its node and pseudonyms, for which it can sign too.
        if pseudonym_count := int(drawn.get("pseudonyms", 0)):
            node, stake = node_stakes.pop()
            identities = (node, *map(pseudonym, range(pseudonym_count)))
            extra_stakes += [(identity, stake // len(identities)) for identity in identities]
        self._roll = tuple(
            sorted(Member(node, account=node[:20], stake=stake) for node, stake in (*node_stakes, *extra_stakes))
        )
        return {name: value for name, value in drawn.items() if name not in ("names", "pseudonyms")}

    def unit_ms(self, drawn: Mapping[str, Any]) -> int:
        """Return the unit of time by which the hunt scales its faults."""
        return int(drawn["window_ms"]) + int(drawn["round_ms"])

    def power(self, parameters: Mapping[str, Any], nodes: int) -> Sequence[int]:
        """Return equal hashes per second for all replicas, which together meet the difficulty once per interval."""
        return [max(1, parameters["initial_difficulty"] // parameters["block_interval_s"] // nodes)] * nodes

    def liars_max(self, nodes: int) -> int:
        return 1 if nodes >= VOTERS_FOR_A_LIAR else 0

    def with_one_liar(self, parameters: Mapping[str, Any], nodes: int) -> Mapping[str, Any] | None:
        """Set `faults`, unless it is given, to the most that voting version 1 accepts, so that agreement is checked.

        The other invariants hold whatever the liar weighs.
        """
        limit = max(Fraction(0), 2 * Fraction(parameters["quorum"]) - 1)  # the least overlap of two quorums
        if parameters["faults"] or parameters["voting_version"] != 1:
            return parameters
        return {**parameters, "faults": f"{limit.numerator}/{limit.denominator}"}

    def checkers(self) -> list[Checker]:
        received = ReceivedVotes()  # records the votes that the last three checkers read
        general = [Agreement(), FinalityKept(), Validity(), Certificates(), Honesty(), Evidence()]
        return [received, *general, ForkChoice(received), Rounds(received), StoredCandidates(received)]

    def round_of(self, message: Message) -> int | None:
        """Use the height as the round."""
        if isinstance(message, Vote):
            return message.height
        return message.header.number if isinstance(message, Candidate) else None

    def greeting(self, replica: Replica) -> Message | None:
        """Return the head as a candidate, which is resent in place of block sync; None at genesis or for a liar."""
        block = replica.chain.block(replica.chain.head.hash)
        if block is None or not block.number or not replica.honest:
            return None
        certificate = replica.chain.certificate(block.parent_hash)
        candidate: Candidate = replica.engine.core.codec.make_candidate(block.header, certificate)
        return candidate.with_block(block)

    def promises_progress(self, world: EngineWorld) -> bool:
        """Return whether liveness is guaranteed (spec/ballot.md, "Liveness in version 1")."""
        # All three are shares of the weight: `faults` is what liars may have, and `byzantine` what they do have.
        quorum, faults, byzantine = quorum_of(world), faults_of(world), byzantine_share(world)
        # Below one half, split votes still elect a block, so it suffices that the honest voters exceed the quorum.
        if 2 * quorum < 1:
            return byzantine < 1 - quorum
        if weighs_by_stake(world):  # see "No round stalls" in the specification
            weights = stake_weights(self._roll)
            honest_weight = sum(weights[node] for number, node in enumerate(world.ids) if number not in world.liars)
            return byzantine <= faults and honest_weight > quorum * sum(weights.values())
        # Version 1. Liars may be silent, so the honest voters alone must make the turnout (BAL-22).
        honest_count = len(world.ids) - len(world.liars)
        if honest_count <= quorum * len(world.ids):
            return False
        # With a larger `faults`, split votes could leave two candidates possible for ever, and no new round opens.
        return 3 * faults <= 2 * quorum - 1 and byzantine <= faults and byzantine < 1 - quorum

    def unsettled(self, world: EngineWorld) -> str:
        """Return why the world has not settled; empty if it has, or if the check is skipped (`excuse`)."""
        if not self.promises_progress(world):
            world.excuse("liveness: the quorum promises no progress with these liars and this value of faults")
            return ""
        heads = {replica.chain.head.hash for replica in world.alive}  # the honest replicas that run
        missing = sum(1 for tx in world.submitted if any(tx not in replica.chain.included for replica in world.alive))
        if not missing and len({replica.chain.head.number for replica in world.alive}) > 1:
            return ""  # all is executed; unequal heights are taken for a new block on its way, not for a fork
        if len(heads) > 1:
            return f"{len(heads)} different heads"
        return f"{missing} transactions are not executed everywhere" if missing else ""

    def promised(self, conditions: Conditions, random: Random) -> Conditions:
        """Adjust a run's conditions so that progress is promised: version 2, with more than a quorum online."""
        drawn = {**conditions.parameters, "voting_version": 2}
        ids = _stand_in_ids(conditions.nodes)
        quorum = Fraction(drawn["quorum"])
        self.parameters(drawn, ids)  # sets `_roll`
        weights = stake_weights(self._roll)
        offline = list[int]()
        # Keep each member offline only if the rest still exceeds the quorum.
        for member in conditions.offline:
            online = [weights[node] for number, node in enumerate(ids) if number not in (*offline, member)]
            if sum(online) > quorum * sum(weights.values()):
                offline.append(member)
        drawn |= {"faults": FAULTS_BY_QUORUM[drawn["quorum"]][0], "names": random.choice(IDLE_ACCOUNT_COUNTS)}
        return replace(conditions, offline=tuple(offline), parameters=drawn)

    def tolerates(self, schedule: EngineSchedule) -> bool:
        """Return whether progress is promised even if the schedule's faulty members and slow links never recover."""
        drawn = schedule.parameters
        # The longest message delay in ms, among the link faults that have no end.
        delay_ms = max(
            (step.high for step in schedule.steps if isinstance(step, LinkFaults) and not step.lasting), default=0
        )
        if drawn.get("voting_version") != 2 or delay_ms >= drawn["round_cap_ms"]:
            return False
        ids = _stand_in_ids(schedule.nodes)
        self.parameters(drawn, ids)  # sets `_roll`
        weights, quorum = stake_weights(self._roll), Fraction(drawn["quorum"])
        shares = [weights[node] / sum(weights.values()) for node in ids]
        honest = sum(share for number, share in enumerate(shares) if number not in schedule.faulty)
        # `faulty` includes members that only stay down. Only liars and twins (two replicas with one key) equivocate.
        byzantine = sum(shares[number] for number in {*schedule.liars, *schedule.twins})
        return honest > quorum and (2 * quorum < 1 or byzantine <= Fraction(drawn["faults"]))

    def patience_ms(self, world: EngineWorld) -> int:
        """Return the time within which a healed world must settle."""
        parameters = world.parameters
        height_ms: int = parameters["window_ms"] + parameters["claim_bound_ms"] + 1_000  # 1 s for mining
        rounds_ms: int = ROUNDS_TO_SETTLE * parameters["round_cap_ms"]
        return WINDOWS_TO_SETTLE * height_ms + rounds_ms

    def tally(self, world: EngineWorld) -> dict[str, int]:
        """Return the run's counters for the hunt's statistics."""
        statuses = [replica.engine.status() for replica in world.replicas]
        return {
            "blocks": max((replica.chain.head.number for replica in world.replicas), default=0),
            "final": max((replica.height for replica in world.replicas), default=0),  # `height` is the final height
            "reorganisations": sum(int(status["reorganisations"]) for status in statuses),
            "repeated-votes": world.messages["ballots"],
            "questions": world.messages["question"],
            "evidence": sum(bool(effect.evidence) for _, effect in world.accusations),
            "accusations": len(world.accusations),
        }


def _stand_in_ids(nodes: int) -> list[bytes]:
    """Return arbitrary 32-byte node ids, with which the voters can be weighed before a world exists."""
    return [bytes((0xA0, number)) * 16 for number in range(nodes)]


ADAPTER = Ballot
