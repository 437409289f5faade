"""The `[attacker]` table of a scenario file: a mining pool and its strategy, from `sim.attacks.strategies`.

The table applies at *instant fidelity*, where the pool races against honest miners without a simulated network. Shares
are stored in parts per million (ppm).
"""

from collections.abc import Callable, Mapping
from typing import Annotated, Any, ClassVar, Literal, Self

from pydantic import BeforeValidator, Field, PlainSerializer, model_validator

from raclette.lab.scenario.section import Section, key_error
from raclette.lab.scenario.values import MILLION, parse_share, show_share
from raclette.primitives.spelling import quoted
from raclette.sim.attacks import Honest, PrivateChain, SavedPolicy, Selfish, Strategy, Stubborn, Withhold
from raclette.sim.attacks.instant import OVERTIME_MAX
from raclette.sim.liars import LiarSpec

# Maximum number of blocks in a run. About ten thousand are simulated a second, so this takes a minute or two.
BLOCKS_MAX = 1_000_000
# Maximum for confirmations and deficits, in blocks. More would take days, and a pool that far behind never catches up.
DEPTH_MAX = 1_000


def _read_power(value: Any) -> int:
    return _share_up_to(value, MILLION - 1, 'a share of at least 0 and less than 1, as 0.35 or "35%"')


def _read_gamma(value: Any) -> int:
    return _share_up_to(value, MILLION, 'a share from 0 to 1, as 0.5 or "50%"')


def _share_up_to(value: Any, max_ppm: int, accepted: str) -> int:
    try:
        share = parse_share(value)
    except ValueError:
        share = -1  # rejected below
    if not 0 <= share <= max_ppm:
        raise ValueError(f"{quoted(value)}; accepted is {accepted}")
    return share


Power = Annotated[int, BeforeValidator(_read_power), PlainSerializer(show_share)]
"""Parts per million of the hash power, less than all."""
Gamma = Annotated[int, BeforeValidator(_read_gamma), PlainSerializer(show_share)]
"""Parts per million of the honest hash power."""

# Keys that every strategy accepts.
_COMMON_KEYS = frozenset({"share", "gamma", "blocks"})


class Attacker(Section):
    """Instant fidelity: the attacking pool and its strategy."""

    # `choice` names the key that selects a variant. `Section` rejects any key that `belong` does not list for it.
    choice: ClassVar[str] = "strategy"
    belong: ClassVar[Mapping[str, frozenset[str]]] = {
        "honest": _COMMON_KEYS,
        "selfish": _COMMON_KEYS,
        "stubborn": _COMMON_KEYS | {"lead", "equal_fork", "trail"},
        "private-chain": _COMMON_KEYS | {"confirmations", "give_up", "premined"},
        "withhold": _COMMON_KEYS,
        "policy": _COMMON_KEYS | {"policy"},
    }
    strategy: Literal["honest", "selfish", "stubborn", "private-chain", "withhold", "policy"] = Field(
        default="selfish",
        description="`honest`: the control. `selfish`: Eyal and Sirer 2014. `stubborn`: Nayak et al. 2016. "
        "`private-chain`: double spends (Rosenfeld 2014). `withhold`: never publishes. "
        "`policy`: the result of `raclette lab attack`.",
    )
    policy: str = Field(default="", description="policy: the file from `raclette lab attack --save FILE`.")
    share: Power = Field(default=350_000, description="Its share of the hash power.")
    gamma: Gamma = Field(
        default=0,
        description="Share of the honest hash power that receives the attacker's block first in a tie.",
    )
    blocks: int = Field(
        default=2_000,
        ge=1,
        le=BLOCKS_MAX,
        description="Blocks that all miners find together. A double-spend attempt that is then under way is played "
        f"to its end, for at most {OVERTIME_MAX:,} more blocks; if it is still open, it is reported as `censored`.",
    )
    confirmations: int = Field(
        default=6, ge=1, le=DEPTH_MAX, description="private-chain: blocks that the merchant waits for."
    )
    give_up: int = Field(
        default=20, ge=1, le=DEPTH_MAX, description="private-chain: deficit in blocks that ends an attempt."
    )
    premined: bool = Field(
        default=True, description="private-chain: mine one private block before paying, as in Rosenfeld."
    )
    lead: bool = Field(default=True, description="stubborn: match the public chain instead of overriding it.")
    equal_fork: bool = Field(default=False, description="stubborn: withhold the block that would win a tie.")
    trail: int = Field(
        default=0, ge=0, le=DEPTH_MAX, description="stubborn: keep mining up to this many blocks behind."
    )

    @model_validator(mode="after")
    def _has_policy(self) -> Self:
        if self.strategy == "policy" and not self.policy:
            raise key_error("policy", "is missing; give a file saved by `raclette lab attack --save FILE`")
        return self

    def make(self) -> Strategy:
        """Create a new strategy object; strategies have state."""
        return _STRATEGY_FACTORIES[self.strategy](self)

    @property
    def powers(self) -> tuple[int, int, int]:
        """Hash power of the pool, the honest miners that hear it first, and the rest, in parts of 10**12."""
        honest = MILLION - self.share
        hears_pool_first = honest * self.gamma
        return self.share * MILLION, hears_pool_first, honest * MILLION - hears_pool_first

    @property
    def lie(self) -> LiarSpec:
        """The strategy and its own parameters as a `LiarSpec`, the form in which reports name Byzantine behaviour."""
        strategy_keys = sorted(self.belong[self.strategy] - _COMMON_KEYS - {"policy"})
        name = "honest pool" if self.strategy == "honest" else self.strategy
        return LiarSpec.of(name, **{key: int(getattr(self, key)) for key in strategy_keys})


_STRATEGY_FACTORIES: Mapping[str, Callable[[Attacker], Strategy]] = {
    "honest": lambda _: Honest(),
    "selfish": lambda _: Selfish(),
    "stubborn": lambda a: Stubborn(lead=a.lead, fork=a.equal_fork, trail=a.trail),
    "private-chain": lambda a: PrivateChain(a.confirmations, a.give_up, premined=a.premined),
    "withhold": lambda _: Withhold(),
    "policy": lambda a: SavedPolicy.read(a.policy),
}
