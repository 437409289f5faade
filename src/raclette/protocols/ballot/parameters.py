"""Genesis parameters of a ballot chain (`config.protocol`).

At each height, miners find several *candidate* blocks by proof of work, and voters elect one of them. Voters are the
nodes with stake in the chain's validator registry. After a node adopts a block:

1. Miners search for candidates on that block. Each candidate states a time of creation, which its miner can falsify.
2. After `window_ms`, each voter votes for the best candidate that it knows. If it knows none yet, it votes
   `claim_bound_ms` after the first one arrives.
3. Once the turnout exceeds `quorum`, the candidate whose votes weigh most wins. With a quorum of 1/2 or more, the
   winner's own share of all weight must exceed the quorum too. With 2/3 or more, the elected block is final.
4. If none is elected after `round_ms`, votes are resent. With a quorum of 1/2 or more, a split vote opens a new round.

So a low quorum risks forks, and a high one lets a few offline voters halt the chain. The rules have two versions:

                      version 1                           version 2 (new chains)
    a vote's weight   one of three, by rank in stake      proportional to stake
    turnout           share of the voters                 share of the stake
    voters prefer     the earliest time of creation       the hardest proof of work
    phases            one                                 choose, then confirm, if quorum >= 1/2

With two phases, the votes of step 2 only choose a candidate, and a second vote for that choice elects it by step 3.

`Fraction` is this package's pair (part, whole): `f.is_at_least(a, b)` means f >= a/b, and `f.is_exceeded(a, b)` means
a/b > f. The standard library's class is `Rational` here. BAL-n are rules of spec/ballot.md.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from fractions import Fraction as Rational
from types import MappingProxyType
from typing import Annotated, Any, ClassVar, Literal

from pydantic import Field, ValidationError, field_validator, model_validator

from raclette.chain.validator_registry import Member
from raclette.protocols.ballot.election import is_decisive
from raclette.protocols.ballot.fractions import Fraction
from raclette.protocols.ballot.weights import register_of
from raclette.protocols.parameters import ProtocolParameters

Positive = Annotated[int, Field(ge=1, le=2**63 - 1)]
Milliseconds = Annotated[int, Field(ge=1, le=3_600_000)]
_FRACTION = re.compile(r"(0|[1-9]\d{0,8})/([1-9]\d{0,8})")


def parse_fraction(text: str) -> Fraction:
    """Parse a fraction from 0 to below 1, such as "1/3". Raises ValueError."""
    match = _FRACTION.fullmatch(text)
    if match is None:
        raise ValueError(f"{text!r} is not written as numerator/denominator; write it like '2/3', or '0/1' for zero")
    if int(match[1]) >= int(match[2]):
        raise ValueError(f"{text!r} is not a fraction from 0 to below 1 as in '1/3'")
    return Fraction(int(match[1]), int(match[2]))


class Parameters(ProtocolParameters):
    """Consensus parameters, which all nodes of a chain must share.

    Attributes:
        initial_difficulty: hashes that all miners together are expected to make in `block_interval_s`. The value is
            never adjusted to the real hash rate, so too high a value makes voters wait for candidates.
        block_interval_s: the period, in seconds, that `initial_difficulty` refers to. Health checks use it as an
            expected time per block, but it does not pace the chain; `window_ms` does.
        candidates: candidate blocks expected in `block_interval_s`; each costs initial_difficulty / candidates hashes.
        window_ms: time from adopting a block to voting on the next. If candidates cannot spread in it, votes split.
        claim_bound_ms: how long a voter whose window ended without candidates waits after the first one arrives. With
            voting_version 1 it also limits backdating: a candidate counts as created at most this long before arrival.
        future_limit_ms: how far a candidate's time may be ahead of a node's clock before the node drops the candidate.
        time_refresh_ms: interval at which a miner updates the time and transactions of the candidate that it works on.
        quorum: more than this fraction of the stake must vote (of the voters, with voting_version 1). If it is 1/2 or
            more, the winner must also exceed this fraction of the weight. If it is 2/3 or more, elections are final.
        faults: fraction of the weight that may be Byzantine without two rounds of a height electing different blocks.
            If empty, (2 quorum - 1) / 3, at least 0. Only voting_version 1 allows more, at the risk of stalling.
        round_ms: timeout before votes are repeated and a next round may open; doubles each time it expires.
        round_cap_ms: upper limit of the doubled `round_ms`. It should exceed the network's delay.
        transactions_max: most transactions of a block.
        sample: a miner draws this many pending transactions at random and keeps those with the highest fees; with 0,
            the miner chooses among all.
        reward: paid to the beneficiary of an elected block, in the ledger's smallest unit.
        mine_empty: whether miners also search for candidates while no transaction waits.
        voting_version: 2: votes weigh by stake, voters prefer the hardest candidate, and with a quorum of 1/2 or more a
            second vote confirms the choice; 1: votes weigh by rank in stake, turnout counts voters, voters prefer the
            earliest candidate, and there is no confirmation.
    """

    # The base class warns if this timeout is very short.
    timeout_names = ("round_ms",)

    # The base class's `written_out` puts these values into a new genesis file. The defaults below apply if a file
    # omits a parameter, so changing one would change existing chains.
    fresh: ClassVar[Mapping[str, Any]] = MappingProxyType({"voting_version": 2})

    initial_difficulty: Annotated[int, Field(ge=1, le=2**200)] = 1 << 20
    block_interval_s: Positive = 5
    candidates: Annotated[int, Field(ge=1, le=1_000)] = 4
    window_ms: Milliseconds = 5_000
    claim_bound_ms: Milliseconds = 2_000
    future_limit_ms: Milliseconds = 15_000
    time_refresh_ms: Milliseconds = 1_000
    quorum: str = "1/3"
    faults: str = ""
    round_ms: Milliseconds = 2_000
    round_cap_ms: Milliseconds = 30_000
    transactions_max: Annotated[int, Field(ge=1, le=20_000)] = 10
    sample: Annotated[int, Field(ge=0, le=20_000)] = 15
    reward: Annotated[int, Field(ge=0, le=2**128)] = 0
    mine_empty: bool = True
    voting_version: Literal[1, 2] = 1

    @field_validator("quorum", "faults", mode="before")
    @classmethod
    def _is_fraction(cls, value: Any) -> Any:
        # Floats are rejected: 0.6667 is not two thirds, and replicas must agree exactly.
        if value != "":  # empty selects the default of `faults`; `_check_consistency` rejects it for `quorum`
            parse_fraction(str(value))
        return value

    @model_validator(mode="after")
    def _check_consistency(self) -> Parameters:
        if not self.quorum:
            raise ValueError("quorum is empty; give a fraction such as '2/3'")
        if self.sample and self.sample < self.transactions_max:
            raise ValueError(
                f"sample is below transactions_max ({self.sample} < {self.transactions_max}), so no block could be "
                "full; raise sample, or set it to 0 to choose among all pending transactions"
            )
        if self.round_cap_ms < self.round_ms:
            raise ValueError(
                f"round_cap_ms is below round_ms ({self.round_cap_ms} < {self.round_ms}); raise round_cap_ms"
            )
        part, whole = self.quorum_fraction
        # Let q be the quorum and f the Byzantine share. Two quorums overlap in more than 2q - 1 of the weight, which
        # must include an honest voter, so f <= 2q - 1. With two phases, a candidate is chosen by more than (1 + f) / 2
        # (BAL-48), and a quorum's honest part must suffice for that: q - f >= (1 + f) / 2, so f <= (2q - 1) / 3.
        overlap = Fraction(max(0, 2 * part - whole), whole)
        faults_max = Fraction(overlap.part, 3 * overlap.whole) if self.two_phase else overlap
        if self.faults and not faults_max.is_at_least(*self.fault_bound):
            raise ValueError(
                f"faults is {self.faults}; quorum {self.quorum} tolerates at most {faults_max.part}/{faults_max.whole}"
            )
        return self

    def outage(self, stakes: Sequence[int], offline: int) -> Rational | None:
        """Return the probability, 0 or 1, that the chain halts while the `offline` largest stakers are offline.

        `stakes` has one amount per voter. The return type is the base class's; this protocol never returns None.
        """
        ranked = sorted(stakes, reverse=True)
        # Made-up ids, each used as node id and account. Version 1 ranks equal stakes by account, so the ids descend
        # like the stakes: the first `offline` voters are then also those with the greatest weights.
        names = [index.to_bytes(4, "big") for index in range(len(ranked), 0, -1)]
        members = [Member(node_id=name, account=name, stake=stake) for name, stake in zip(names, ranked, strict=True)]
        register = register_of(members, by_stake=self.voting_version == 2)  # each voter's weight, and their total
        online = names[offline:]
        online_weight = sum(register.weights.get(name, 0) for name in online)
        quorum = self.quorum_fraction
        if not register.has_turnout(online, quorum):
            return Rational(1)
        # A quorum of 1/2 or more is decisive: the winner must exceed it, and at best gets all the online weight.
        if is_decisive(quorum) and not quorum.is_exceeded(online_weight, register.total):
            return Rational(1)
        return Rational(0)

    @classmethod
    def written_out(cls, chosen: Mapping[str, Any]) -> dict[str, Any]:
        """Return the parameters for a new genesis, from those `chosen` by the user.

        The base class adds `fresh`, and thereby version 2. But version 1 allows a greater `faults`. So if the user
        chose `faults` but no version, and validation fails, this falls back to version 1. An error with another cause
        remains in the result, and is reported when the parameters are parsed.
        """
        values = super().written_out(chosen)
        if chosen.get("faults") and "voting_version" not in chosen:
            try:
                cls.model_validate(values)
            except ValidationError:
                values["voting_version"] = 1
        return values

    def cautions(self) -> Iterator[str]:
        """Warn of a quorum that allows forks, and of voting version 1. spec/ballot.md explains both risks."""
        if not self.quorum_fraction.is_at_least(1, 2):
            yield (
                f"quorum {self.quorum}: blocks are never final, and a partition can fork the chain, permanently after "
                "a few hundred blocks; quorum 2/3 is safe while at most a ninth of the stake is Byzantine, but the "
                "chain then halts unless more than two thirds of the stake are online"
            )
        if self.voting_version == 1:
            yield (
                "voting_version 1: accounts with almost no money can halt the chain by registering as voters and never "
                "voting, and a miner with a false clock wins most blocks; voting_version 2 prevents both"
            )

    @property
    def two_phase(self) -> bool:
        """BAL-47: whether a choice must be confirmed in a second phase before it elects."""
        return self.voting_version == 2 and self.quorum_fraction.is_at_least(1, 2)

    @property
    def difficulty(self) -> int:
        """Expected hashes to find one candidate. In voting version 2 this is the minimum: candidates may be harder."""
        return max(1, self.initial_difficulty // self.candidates)

    @property
    def quorum_fraction(self) -> Fraction:
        """The parameter `quorum` as an exact fraction."""
        return parse_fraction(self.quorum)

    @property
    def fault_bound(self) -> Fraction:
        """The fraction of the weight that may be Byzantine: `faults`, or else (2 quorum - 1) / 3, at least 0."""
        if self.faults:
            return parse_fraction(self.faults)
        part, whole = self.quorum_fraction
        return Fraction(max(0, 2 * part - whole), 3 * whole)
