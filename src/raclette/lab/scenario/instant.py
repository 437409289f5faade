"""Scenarios at instant fidelity: mining attacks without a network, as papers model them.

A *scenario* is a TOML file that describes a simulation; its `fidelity` selects how much detail is simulated.
A run here is a *race* of three groups of miners (`sim.attacks.instant`): the attacking pool, the fraction *gamma* of
the honest miners that hears the pool first in a tie, and the rest. There is no latency, gossip or transaction, so only
the attack causes stale blocks. The protocol is `nakamoto` or a *mining rule*: a variant of its fork choice, rewards or
difficulty. The attacker's share and gamma are in parts per million.

`check_instant` rejects parameters that a race would ignore. `run_instant` mines the blocks, applies `CHECKERS`, and
returns the same kind of report as a run of whole nodes, with the network's fields empty. There, node 0 (`ATTACKER`) is
the pool, and each honest group that has hash power is one more node. `record.blocks[0]` is genesis.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from fractions import Fraction
from math import isqrt
from typing import Any

from raclette.lab.scenario.attacker import Attacker
from raclette.lab.scenario.model import Scenario
from raclette.lab.scenario.race import ATTACKER, GROUPS, RaceRecorder
from raclette.lab.scenario.resolve import Resolved
from raclette.lab.scenario.section import ScenarioError
from raclette.lab.scenario.values import MILLION, show_share
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import accepted_are
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols import known_protocol
from raclette.protocols.mining import RuleError
from raclette.protocols.nakamoto import Parameters
from raclette.protocols.nakamoto.lab.backbone import (
    DEVIATIONS,
    STRETCH,
    STRETCH_MIN,
    most_of_attackers,
    prefix_limit,
)
from raclette.protocols.parameters import parse_parameters
from raclette.sim.attacks import InstantWorld, PrivateChain
from raclette.sim.attacks.instant import EPOCH
from raclette.sim.record import RunRecord
from raclette.sim.revenue import DIGITS
from raclette.sim.simulate import SimReport

PROTOCOL = "nakamoto"
# If the attacker is expected to find at least this many blocks, a run without a stale block fails `_attack_happened`.
ATTACKER_BLOCKS_MIN = 50
# The protocol parameters that a scenario may set. The others concern transactions, money or latency.
PARAMETERS = (
    "fork_choice",
    "difficulty_rule",
    "initial_difficulty",
    "minimum_difficulty",
    "block_interval_s",
    "half_life_s",
    "rise_start_digits",
    "rise_bits_per_step",
    "future_limit_s",
)

# The parameters that only some difficulty rules read, each with those rules.
_RULES_BY_PARAMETER = {
    "minimum_difficulty": ("asert", "rising", "ema", "rising-ema"),
    "half_life_s": ("asert", "rising", "ema", "rising-ema"),
    "rise_start_digits": ("rising", "rising-ema"),
    "rise_bits_per_step": ("rising", "rising-ema"),
}


def check_difficulty_parameters(parameters: Mapping[str, Any], default_rule: str) -> None:
    """Raise ScenarioError for a parameter that the difficulty rule (default: `default_rule`) would ignore."""
    rule = parameters.get("difficulty_rule", default_rule)
    for key, rules in _RULES_BY_PARAMETER.items():
        if key in parameters and rule not in rules:
            accepted = " or ".join(f'"{name}"' for name in rules)
            raise ScenarioError(
                f"protocol.{key}", f'does not apply under difficulty_rule = "{rule}"; remove it, or use {accepted}'
            )


def check_instant(scenario: Scenario) -> None:
    """Raise ScenarioError if the scenario cannot run at instant fidelity."""
    protocol = known_protocol(scenario.protocol.name)
    if protocol is None or not (protocol.name == PROTOCOL or protocol.has_mining_rule):
        raise ScenarioError(
            "protocol.name",
            f'{scenario.protocol.name!r} cannot run with fidelity = "instant"; use {PROTOCOL!r} or a mining rule '
            "(raclette docs write-a-mining-rule)",
        )
    # A mining rule's own parameters are all accepted, but of those of `nakamoto` only `PARAMETERS`.
    accepted = [*(key for key in protocol.parameters.names() if key not in Parameters.model_fields), *PARAMETERS]
    for key in scenario.protocol.parameters:
        if key not in accepted:
            message = 'does not apply with fidelity = "instant"' if key in Parameters.model_fields else "unknown key"
            raise ScenarioError(f"protocol.{key}", f"{message}; accepted are name, {', '.join(accepted)}")
    try:
        parse_parameters(protocol.parameters, scenario.protocol.parameters)
        _make_world(scenario, scenario.seeds[0])  # built only for the errors that this may raise
    except RuleError:  # a fault in the mining rule's code, not in a key of the scenario
        raise
    except ConfigError as error:
        # Turn "config.protocol.KEY: problem", which names a key of a genesis file, into an error at "protocol.KEY".
        path, _, message = str(error).removeprefix("config.").partition(": ")
        raise ScenarioError(path, message) from None
    check_difficulty_parameters(scenario.protocol.parameters, default_rule="fixed")  # the default of `InstantWorld`
    for index, name in enumerate(scenario.checkers):
        if name not in CHECKERS:
            raise ScenarioError(
                f"checkers[{index}]",
                f'{name!r} does not apply with fidelity = "instant"; {accepted_are(name, CHECKERS)}',
            )
        if name == DOUBLE_SPEND and scenario.attacker.strategy != "private-chain":
            raise ScenarioError(
                f"checkers[{index}]",
                f'{name!r} needs payments; set attacker.strategy = "private-chain"',
            )


def _make_world(scenario: Scenario, seed: int, watcher: RaceRecorder | None = None) -> InstantWorld:
    attacker = scenario.attacker
    return InstantWorld(
        attacker.make(),
        attacker.share / MILLION,
        attacker.gamma / MILLION,
        seed,
        parameters=scenario.protocol.parameters,
        watcher=watcher,
        protocol=scenario.protocol.name,
    )


def run_instant(resolved: Resolved) -> tuple[SimReport, RunRecord]:
    """Run a scenario under one seed; return its report and the record of its block tree. Raises ConfigError."""
    scenario, seed = resolved.scenario, resolved.seed
    attacker = scenario.attacker
    recorder = RaceRecorder(seed, attacker.powers, scenario.protocol.name)
    world = _make_world(scenario, seed, recorder)
    world.run(attacker.blocks)
    world.finish()
    record = recorder.finish(world, world.now - EPOCH)  # the world's clock starts at `EPOCH`
    # The attacker is recorded as a Byzantine node (a "liar"), with its strategy as the "lie".
    record.liars = {str(ATTACKER): str(attacker.lie)}
    race = Race(attacker, world, record, bool(resolved.beyond))
    checker_names = scenario.checkers or DEFAULT_CHECKERS
    findings = {name: CHECKERS[name](race) for name in checker_names}
    # Node -1 means that a violation concerns no particular node.
    violations = [
        {"checker": name, "time_ms": record.end // MILLISECOND, "node": -1, "detail": detail}
        for name, detail in findings.items()
        if detail
    ]
    report = SimReport(
        protocol=scenario.protocol.name,
        ledger="none",
        nodes=record.nodes,
        seed=seed,
        network="none",
        fidelity="instant",
        agreed=not violations,
        height=race.height,
        head="0x" + world.head.hash.hex(),
        state_root="",
        digest=recorder.digest,
        violations=violations,
        # For checkers that demand an event rather than forbid one: whether it occurred.
        sometimes={ATTACKED: not findings[ATTACKED]} if ATTACKED in findings else {},
        transactions=0,
        submitted=0,
        events=world.ledger.blocks,  # this ledger only tracks who mined each block
        virtual_ms=record.end // MILLISECOND,
        events_per_virtual_s=world.ledger.blocks * SECOND // max(1, record.end),
        p50_ms=None,
        p99_ms=None,
        messages={},
        bytes={},
        lost={},
        liars={"n00": str(attacker.lie)},  # "n00" is the name of node 0
        beyond=bool(resolved.beyond),
        attack=race.attack(),
    )
    return report, record


# Results


@dataclass(frozen=True)
class Race:
    """A finished run, as its checkers see it."""

    attacker: Attacker
    world: InstantWorld
    record: RunRecord
    beyond: bool  # whether the attacker has more hash power than the protocol tolerates

    @property
    def height(self) -> int:
        """Blocks of the main chain."""
        return self.world.head.number

    @property
    def revenue(self) -> Fraction:
        """The attacker's part of the rewards that the main chain pays."""
        return self._revenue_of([ATTACKER])

    def _revenue_of(self, groups: Sequence[int]) -> Fraction:
        """Return these groups' fraction of the main chain's rewards, or 0 if it pays none. They index `GROUPS`."""
        rewards = self.world.ledger.rewards_of_branch(self.world.head.hash)
        return Fraction(sum(rewards.get(group, 0) for group in groups)) / (sum(rewards.values()) or 1)

    @property
    def spends(self) -> PrivateChain | None:
        """The attacker's strategy if it attempts double spends, else None."""
        strategy = self.world.pool.strategy
        return strategy if isinstance(strategy, PrivateChain) else None

    def attack(self) -> dict[str, Any]:
        """Return the report's entry "attack", in the format of `sim.revenue` plus "gamma" and "published"."""
        blocks = self.record.blocks
        honest = [node for node in range(self.record.nodes) if node != ATTACKER]
        attacker_results = self._group([ATTACKER], self.revenue)
        if self.spends is not None:
            attacker_results |= self.spends.counts()
        depths = sorted(self.world.reorganisations.items())
        return {
            "height": self.height,
            "stale": sum(1 for block in blocks if not block.canonical),
            "reorganisations": {str(depth): count for depth, count in depths},
            "gamma": self.attacker.gamma / MILLION,
            "groups": {
                "honest": self._group(honest, self._revenue_of(range(1, len(GROUPS)))),  # group 0 is the attacker
                "attacker": {"lie": str(self.attacker.lie)} | attacker_results,
            },
            "published": published(self.attacker) if self.world.mining_rule is None else {},
        }

    def _group(self, nodes: list[int], revenue: Fraction) -> dict[str, Any]:
        """Return the hash share and revenue of these nodes, and their blocks: mined, on the main chain, and stale."""
        power = self.record.power
        mined = [block for block in self.record.blocks if block.miner in nodes]
        on_main_chain = sum(1 for block in mined if block.canonical)
        return {
            "nodes": nodes,
            "hash_share": round(sum(power[node] for node in nodes) / sum(power), DIGITS),
            "found": len(mined),
            "main": on_main_chain,
            "stale": len(mined) - on_main_chain,
            "revenue": round(float(revenue), DIGITS),
        }


def published(attacker: Attacker) -> dict[str, float]:
    """Return the values that published formulas predict for this attacker, by metric name.

    The formulas are equation 8 of Eyal and Sirer 2014, and equation 1 of Rosenfeld 2014. The first assumes a minority
    attacker, the second one who starts with a block mined in advance. The result is empty if no formula applies.
    """
    from raclette.lab.experiments.double_spend import rosenfeld
    from raclette.lab.experiments.selfish import revenue

    share, gamma = attacker.share / MILLION, attacker.gamma / MILLION
    if attacker.strategy == "honest":
        return {"revenue": share}
    if attacker.strategy == "selfish" and 2 * attacker.share < MILLION:
        return {"revenue": round(revenue(share, gamma), DIGITS)}
    if attacker.strategy == "private-chain" and attacker.premined:
        return {"success-rate": round(rosenfeld(share, attacker.confirmations), DIGITS)}
    return {}


# Checkers: each returns a violation's text, or ""

type Checker = Callable[[Race], str]


def _common_prefix(race: Race) -> str:
    """Check that no reorganisation is deeper than the attacker's hash power explains.

    `CommonPrefix` in `protocols.nakamoto.lab.backbone` is the counterpart for whole nodes.
    """
    share_per_mille = -(-race.attacker.share * 1_000 // MILLION)  # rounded up
    is_majority, awaited = 2 * race.attacker.share >= MILLION, [race.spends.confirmations] if race.spends else []
    limit = prefix_limit(share_per_mille, beyond=race.beyond, is_majority=is_majority, confirmations=awaited)
    depth = max(race.world.reorganisations, default=0)  # the keys are depths
    if limit is None or depth <= limit:
        return ""
    return f"reorganisation of {depth} blocks exceeds the limit of {limit}"


def _chain_quality(race: Race) -> str:
    """Check that a minority attacker has no more of the last `STRETCH` blocks than its hash power explains.

    `ChainQuality` in `protocols.nakamoto.lab.backbone` is the counterpart for whole nodes.
    """
    attacker_share, honest_share = race.attacker.share, MILLION - race.attacker.share
    lowest = race.height - STRETCH
    if attacker_share >= honest_share or race.height < STRETCH_MIN:
        return ""
    recent = [block for block in race.record.blocks[1:] if block.height > lowest and block.height <= race.height]
    attacker_blocks = sum(1 for block in recent if block.canonical and block.miner == ATTACKER)
    # Honest blocks count even if stale: their number measures how long the attacker had to mine.
    honest_mined = sum(1 for block in recent if block.miner != ATTACKER)
    limit = most_of_attackers(honest_mined, attacker_share, honest_share)
    if attacker_blocks <= limit:
        return ""
    window = min(STRETCH, race.height)
    return (
        f"the attacker has {attacker_blocks} of the last {window} blocks, "
        f"at most {limit} while the honest found {honest_mined}"
    )


def _fair_share(race: Race) -> str:
    """Check that the attacker's rewards exceed its share by at most `DEVIATIONS` binomial standard deviations."""
    share, height = race.attacker.share, race.height
    # A fair miner with share p gets height * p blocks, with variance height * p * (1 - p). In millionths of a block.
    deviation = isqrt(height * share * (MILLION - share))
    if height * (race.revenue * MILLION - share) <= DEVIATIONS * deviation:
        return ""
    earned = show_share(int(race.revenue * MILLION))
    what = "chain" if race.world.mining_rule is None else "rewards"
    return f"the attacker has {earned} of the {what} for {show_share(share)} of the hash power"


def _double_spend(race: Race) -> str:
    """Check that the attacker reverted no payment that had the required confirmations."""
    spends = race.spends
    if spends is None or not spends.successes:
        return ""
    ended = spends.successes + spends.failures
    return f"{spends.successes} of {ended} payments were reverted after {spends.confirmations} confirmations"


def _attack_happened(race: Race) -> str:
    """Check that the attack had an effect, since otherwise the run shows nothing."""
    attacker = race.attacker
    if attacker.strategy == "honest" or not attacker.share:
        return ""
    if not any(block.miner == ATTACKER for block in race.record.blocks[1:]):
        return "the attacker found no block, so nothing was attacked: more attacker.blocks, or a larger share"
    if attacker.share * attacker.blocks < ATTACKER_BLOCKS_MIN * MILLION:
        return ""
    return "" if race.record.stale() else "the attacker neither lost a block nor displaced one"


FAIR_SHARE, DOUBLE_SPEND, ATTACKED = "fair-share", "double-spend", "attack-happened"
CHECKERS: Mapping[str, Checker] = {
    "common-prefix": _common_prefix,
    "chain-quality": _chain_quality,
    ATTACKED: _attack_happened,
    FAIR_SHARE: _fair_share,
    DOUBLE_SPEND: _double_spend,
}
# `FAIR_SHARE` and `DOUBLE_SPEND` run only on request: they fail if the attack paid off, which no protocol rules out.
DEFAULT_CHECKERS = ("common-prefix", "chain-quality", ATTACKED)
