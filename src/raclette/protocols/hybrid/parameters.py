"""Genesis parameters of a hybrid chain (HYB-60). Depths are in snail blocks.

Hybrid consensus lets anyone join by mining, yet finalises at the speed of a BFT protocol. It has two chains: the slow
proof-of-work *snail chain* elects committees, and each committee orders the *log* of transactions for one term, called
a *day* whatever its length. A committee's *seats* (votes) go to the miners of recent snail blocks, or of *fruits*:
easier proofs of work that snail blocks include. The members order log blocks with the BFT protocol `inner`, and then
sign each result. Signatures of a third of the seats are that block's *proof*: they include an honest member's, as long
as an attacker has fewer seats. Miners *record* proofs in snail blocks.

A day ends as follows, counted in snail blocks from the election of the next committee:

- At `stable_depth`, the election is assumed irreversible, and the old committee should hand over.
- At `stable_depth + patience`, a day that has not ended is *cut*: its members stop signing.
- At `stable_depth + 2 * patience`, the day is *closed*: the next committee continues from the last recorded proof.

With too little `patience`, an attacker can mine all blocks from cut to closing and omit proofs, so that final log
blocks are lost. With too much, a dead committee stalls the log longer. A node that sees fewer than `patience` snail
blocks in `3 * patience` block intervals may have missed a cut, and also stops signing until it has caught up (HYB-18).

The fields' defaults are small and unsafe, but existing chains rely on them. `written_out` gives a new genesis safer
values, and `cautions` warns of unsafe ones.

HYB-n are rules of spec/hybrid.md; "the paper" is Pass and Shi's Hybrid Consensus.
"""

from collections.abc import Iterator, Mapping, Sequence
from fractions import Fraction
from types import MappingProxyType
from typing import Any, ClassVar, Literal

from pydantic import Field, field_validator, model_validator

from raclette.primitives.signing import parse_node_id
from raclette.protocols import PROTOCOLS
from raclette.protocols.committee import VALIDATORS_MAX, Committee, ValidatorList, cautions_of
from raclette.protocols.hybrid.fruits import FRESHNESS_MAX, FRUITS_PER_BLOCK_MAX
from raclette.protocols.nakamoto.parameters import cautions_of_difficulty
from raclette.protocols.parameters import ProtocolParameters
from raclette.protocols.probabilities import by_blocks, by_lot, by_reorganisation

# HYB-61: the next four constants are the values of a new genesis. An attacker with a tenth of the hash power, even one
# that withholds blocks, wins a third of these 128 seats in one election of 10**8. With 8 seats it would do so in 7 of
# 100. A larger committee would send too many votes per block.
SEATS = VALIDATORS_MAX
# Snail blocks between elections. Without a fixed interval, a day would last as many blocks as there are seats.
ELECTION_INTERVAL = 8
# A tenth of the hash power replaces a block this deep with a chance of 2e-10; at depth 4 the chance is 1 in 170.
STABLE_DEPTH = 20
# Mining all blocks from a cut to its closing is as hard as replacing as many blocks, hence the same value.
PATIENCE = STABLE_DEPTH
# Attacker share that a new genesis tolerates, and the failure probability per election above which we warn.
ATTACKER = Fraction(1, 10)
CHANCE_MAX = Fraction(1, 1_000_000)
# The chance of a fork within a year (`failure_chance`) above which we warn.
YEARLY_CHANCE_MAX = 0.1
# That warning names the parameters that lie on the unsafe side of a new genesis's values. The block interval is in both
# lists: it must be long compared with network delays, and short compared with `half_life_s`.
_SAFER_IF_GREATER = (
    "committee_size",
    "stable_depth",
    "patience",
    "election_interval",
    "half_life_s",
    "block_interval_s",
)
# A greater `future_limit_s` lets an attacker post-date its blocks further, which lowers their difficulty. A greater
# `timeout_ms` delays repeated signatures, so that a proof is more likely to miss the closing.
_SAFER_IF_LESS = ("block_interval_s", "future_limit_s", "timeout_ms")
# `stable_depth` and `patience` are capped at this when that chance is computed, since the work grows with their cube.
# The cap can only overstate the chance.
_DEPTH_COMPUTED_MAX = 40
# Genesis files without `inner` rely on this value, so it does not follow the default protocol of new networks.
DEFAULT_INNER = "pbft"


def inner_protocols() -> list[str]:
    """Return the names of the protocols that a committee can run. Imports all built-in protocols."""
    # A protocol declares `nests` if its engine can run inside this one.
    return [name for name, protocol in PROTOCOLS.items() if protocol.declared.nests]


class Parameters(ProtocolParameters):
    """Consensus parameters, which all nodes of a chain must share."""

    # The base class warns if one of these timeouts is very short.
    timeout_names = ("timeout_ms", "complain_ms")

    # The base class's name for the values of a new genesis; unrelated to the fruits' `freshness`.
    fresh: ClassVar[Mapping[str, Any]] = MappingProxyType(
        {
            "committee_size": SEATS,
            "election_interval": ELECTION_INTERVAL,
            "stable_depth": STABLE_DEPTH,
            "patience": PATIENCE,
            "ancestor_proofs": True,
            "fruit_lots": "work",
            "difficulty_rule": "ema",
        }
    )

    validators: ValidatorList  # the node ids of the first day's committee, which is not elected
    inner: str = Field(
        DEFAULT_INNER,
        description="BFT protocol that a committee runs.",
        json_schema_extra=lambda schema: schema.update(enum=[*inner_protocols()]),
    )
    # The paper's csize. Fewer than a third of the seats may be Byzantine; `captured` gives the chance that this fails.
    committee_size: int = Field(
        8,
        ge=1,
        le=VALIDATORS_MAX,
        description="Seats of a committee; without election_interval also the length of a day in snail blocks.",
    )
    election_interval: int = Field(
        0,
        ge=0,
        le=10_000,
        description="Snail blocks between elections. With 0, an election comes after committee_size blocks, or as "
        "soon as a third of the seats complain (see complain_ms).",
    )
    # The paper's lambda. After a deeper reorganisation, nodes may follow two different committees for the same day.
    stable_depth: int = Field(4, ge=2, le=10_000, description="Depth at which a snail block counts as stable.")
    # The module's docstring has the timeline.
    patience: int = Field(
        8,
        ge=1,
        le=10_000,
        description="Snail blocks in which a committee must end its day; miners get as many more to record its blocks.",
    )
    # A committee may go offline when log block 9 has a proof, but block 8 has too few signatures. With this rule, the
    # recorded proof of 9 finalises 8 too (HYB-25). Without it, the log waits for the members to return and sign 8.
    ancestor_proofs: bool = Field(
        False, description="Whether a proof that the snail chain records also finalises the unproved blocks below it."
    )
    fruits: int = Field(
        0,
        ge=0,
        le=FRUITS_PER_BLOCK_MAX,
        description="Expected fruits per snail block. Their miners get the seats; with 0, the miners of blocks do.",
    )
    fruit_lots: Literal["equal", "work"] = Field(
        "equal",
        description="Chance of a fruit to give its finder a seat: the same for each, or in proportion to its work.",
    )
    # Each fruit names an earlier snail block and has its difficulty. Expiry keeps a miner from hoarding many fruits for
    # one election. The default is the default `stable_depth` times 17, the FruitChains paper's `fruits.RECENCY`.
    freshness: int = Field(
        68, ge=2, le=FRESHNESS_MAX, description="A fruit expires this many snail blocks after the one it names."
    )
    timeout_ms: int = Field(
        2_000, ge=10, le=600_000, description="Leader timeout of the BFT protocol, in milliseconds."
    )
    tenure_ms: int = Field(
        20_000,
        ge=0,
        le=86_400_000,
        description="With inner pbft, how long a primary leads, in milliseconds, among at most 16 members; 0: until it "
        "fails.",
    )
    complain_ms: int = Field(
        20_000,
        ge=10,
        le=3_600_000,
        description="Time without a block before a member complains on the snail chain, in milliseconds; only "
        "without election_interval.",
    )
    # `asert` steers towards one block per interval since genesis; `ema` follows a moving average of recent block times.
    difficulty_rule: Literal["fixed", "asert", "ema"] = Field(
        "asert", description="Difficulty rule of the snail chain."
    )
    initial_difficulty: int = Field(1 << 20, ge=1, le=2**200, description="Expected hashes of the first snail block.")
    block_interval_s: int = Field(10, ge=1, le=86_400, description="Target time between snail blocks, in seconds.")
    half_life_s: int = Field(
        300, ge=1, le=2**40, description="Seconds of lag that halve the difficulty of asert and ema; a lead doubles it."
    )
    future_limit_s: int = Field(
        15, ge=0, le=7_200, description="How far a block's time may be ahead of the local clock, in seconds."
    )
    reward: int = Field(0, ge=0, le=2**128, description="New money for the proposer of a block, in the smallest unit.")

    @field_validator("inner", mode="before")
    @classmethod
    def _inner_nests(cls, name: object) -> str:
        if isinstance(name, str) and name in PROTOCOLS and PROTOCOLS[name].declared.nests:
            return name
        raise ValueError(f"accepted: {', '.join(inner_protocols())}")

    @model_validator(mode="after")
    def _fruits_can_be_fresh(self) -> Parameters:
        # A new fruit names a block that is already `stable_depth` deep, which uses up that much of its `freshness`. The
        # factor 2 leaves miners at least as many blocks again to include the fruit.
        if self.fruits and self.freshness < 2 * self.stable_depth:
            raise ValueError(
                f"freshness {self.freshness} is less than twice stable_depth {self.stable_depth}; "
                "raise freshness, or lower stable_depth"
            )
        return self

    @model_validator(mode="after")
    def _complaints_are_heard(self) -> Parameters:
        if self.election_interval and "complain_ms" in self.model_fields_set:
            raise ValueError(
                "complain_ms does not apply with an election_interval, since complaints then trigger no election; "
                "remove one of the two"
            )
        return self

    @classmethod
    def written_out(cls, chosen: Mapping[str, Any]) -> dict[str, Any]:
        """Return the parameters for a new genesis: the user's `chosen` values, completed from `fresh` (HYB-61).

        The added values adapt to the choices, so as not to conflict with them. `chosen` is not validated yet: a value
        of the wrong type is passed on for validation to report.
        """
        defaults = dict(cls.fresh)
        size = chosen.get("committee_size", SEATS)
        if "complain_ms" in chosen:
            del defaults["election_interval"]  # the two exclude each other
        elif isinstance(size, int) and size >= 1:
            defaults["election_interval"] = min(size, ELECTION_INTERVAL)  # at most the length of a day with interval 0
        if not chosen.get("fruits"):
            del defaults["fruit_lots"]
        freshness = chosen.get("freshness")
        if isinstance(freshness, int) and chosen.get("fruits"):
            # Validation requires 2 <= stable_depth <= freshness / 2.
            defaults["stable_depth"] = max(2, min(STABLE_DEPTH, freshness // 2))
        depth = chosen.get("stable_depth", defaults["stable_depth"])
        if isinstance(depth, int):
            # `patience` follows a lower depth (see PATIENCE), but not below its field's default.
            defaults["patience"] = max(cls.model_fields["patience"].default, min(PATIENCE, depth))
        return {**defaults, **chosen}

    @property
    def voters(self) -> int:
        """Number of validators of the first day."""
        return len(self.validators)

    def outage(self, stakes: Sequence[int], offline: int) -> Fraction | None:
        """Return 1 if `offline` validators leave the first committee without a quorum, else 0.

        This is the base class's probability of a halt. Stake plays no part here, and later committees are elected from
        the online miners.
        """
        # `may_be_offline` is the most validators that a quorum can do without. Nothing is signed, so any chain id does.
        halts = offline > Committee(self.node_ids, chain_id=0).may_be_offline
        return Fraction(1 if halts else 0)

    def cautions(self) -> Iterator[str]:
        """Warn of values that do not tolerate an attacker with a tenth of the hash power (HYB-61)."""
        # This warns if one Byzantine validator can break the first committee, in which each has one seat.
        yield from cautions_of([1] * len(self.validators))
        if size_cautions := list(self._cautions_of_sizes()):
            yield from size_cautions
        else:
            yield from self._cautions_of_failure_chance()
        if not self.ancestor_proofs:
            yield (
                "ancestor_proofs false: if a committee goes offline before it has signed all its blocks, the chain "
                "can stop until members with a third of its seats return; true is safe"
            )
        if not self.election_interval:
            yield (
                "election_interval 0: a member can time an election by complaining, and so choose the committee; "
                f"{ELECTION_INTERVAL} is safe"
            )
        if self.fruits and self.fruit_lots == "equal":
            yield (
                "fruit_lots equal: a miner whose fruits point to the easiest recent block gets about 12 % more "
                'seats for the same work, and about 50 % more after a pause in mining; the value "work" is safe'
            )
        if self.difficulty_rule == "asert":
            yield (
                "difficulty_rule asert: after a pause in mining, blocks come 4 times too fast, and 64 times from a "
                "miner that ignores this limit, which gets more seats; forks deeper than stable_depth can then halt or "
                "fork the chain for good; difficulty_rule ema prevents this"
            )
        else:
            yield from cautions_of_difficulty(self.difficulty_rule)

    def _cautions_of_sizes(self) -> Iterator[str]:
        """Warn if `committee_size`, `stable_depth` or `patience` alone lets an attack succeed too often."""
        # The values of a new genesis, and greater ones, are known to be safe and need no computation.
        if self.committee_size < SEATS and (chance := self.captured(ATTACKER)) > CHANCE_MAX:
            yield (
                f"committee_size {self.committee_size}: an attacker with a tenth of the hash power wins a third of the "
                f"seats, enough to finalise blocks alone, in one election of {round(1 / chance):,}; {SEATS} are safe"
            )
        # `by_reorganisation` is the chance that the attacker replaces so many consecutive honest blocks.
        if self.stable_depth < STABLE_DEPTH and (chance := by_reorganisation(ATTACKER, self.stable_depth)) > CHANCE_MAX:
            yield (
                f"stable_depth {self.stable_depth}: a tenth of the hash power can replace one election of "
                f"{round(1 / chance):,}, and so split the chain; {STABLE_DEPTH} is safe"
            )
        if self.patience < PATIENCE and (chance := by_reorganisation(ATTACKER, self.patience)) > CHANCE_MAX:
            yield (
                f"patience {self.patience}: an attacker with a tenth of the hash power can make the next committee "
                f"ignore final blocks, which stops the chain, in one hand-over of {round(1 / chance):,}; "
                f"{PATIENCE} is safe"
            )

    def _cautions_of_failure_chance(self) -> Iterator[str]:
        """Warn of values that together make a fork within a year too likely; name those that may raise the chance."""
        from raclette.protocols.hybrid.failure_chance import of_new_genesis, total_per_year  # it imports this module

        baseline = of_new_genesis()  # the recommended `Parameters`
        names = [name for name in _SAFER_IF_GREATER if getattr(self, name) < getattr(baseline, name)]
        names += [name for name in _SAFER_IF_LESS if getattr(self, name) > getattr(baseline, name)]
        if not names or not self.election_interval:  # a missing interval has a warning of its own
            return
        capped = {name: min(getattr(self, name), _DEPTH_COMPUTED_MAX) for name in ("stable_depth", "patience")}
        # `total_per_year` validates these again, with a dummy validator; `complain_ms` would clash with the interval.
        values = self.model_dump(exclude={"validators", "complain_ms"}) | capped
        chance = total_per_year(float(ATTACKER), **values)
        if chance > YEARLY_CHANCE_MAX:
            actual = ", ".join(f"{name} {getattr(self, name)}" for name in names)
            safe = ", ".join(f"{name} {getattr(baseline, name)}" for name in names)
            yield (
                f"{actual}: a tenth of the hash power can fork the log within a year with a chance of up to "
                f"{100 * chance:.0f} %; recommended: {safe}"
            )

    def captured(self, share: Fraction) -> Fraction:
        """Return the probability that this share of the hash power wins a third of the seats in an election."""
        third = (self.committee_size + 2) // 3  # rounded up
        if self.fruits:
            # Seats are independent draws (`by_lot`) from the fruits of 10 windows of `freshness` blocks; 10 is
            # `snail_chain.SEGMENT_WINDOWS`. An attacker can add the fruits that it hoarded during one earlier window.
            # Its share is then 11 * share / (10 + share), which is at most:
            share_with_hoard = share + share * (1 - share) / 10
            return by_lot(share_with_hoard, self.committee_size, third)
        # The chance that a selfish miner makes a third of `committee_size` consecutive blocks.
        return by_blocks(share, self.committee_size, third)

    @property
    def node_ids(self) -> tuple[bytes, ...]:
        """The committee of the first day as bytes."""
        return tuple(parse_node_id(text) for text in self.validators)

    @property
    def snail(self) -> dict[str, Any]:
        """The parameters for `nakamoto`, the proof-of-work engine that runs the snail chain."""
        shared = ("difficulty_rule", "initial_difficulty", "block_interval_s", "half_life_s", "future_limit_s")
        return {"fork_choice": "heaviest", "reward": 0} | {name: getattr(self, name) for name in shared}
