"""The input (*schedule*) of one run of the randomised test `ledger`: how it is drawn, shrunk and read from JSON.

A *ledger* is the application that executes transactions. The test gives the same blocks to a ledger and to its `Model`,
a simple second implementation, and compares them. A `LedgerSchedule` holds:

- `stories`: *cases*, each a genesis (`setting`) and some blocks (`pages`) of *orders*. An order is an unencoded
  transaction. It is typed `Any`, since each model has its own dataclass for it, `order_type`.
- `probes`, which look for missing limits with costly input, and `trials`, which test one component such as the mempool.

A failing schedule is shrunk by dropping `parts` and trying `simpler` copies; each `with_one_*` helper yields the copies
that differ in one item. The base `Schedule` stores it as JSON, in which a `path` locates a value for error messages.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import MISSING, dataclass, field, fields, replace
from typing import Any, Self

from raclette.lab.hunt import codec
from raclette.lab.hunt.ledger_seeds import ledger_of_seed
from raclette.lab.hunt.ledgers.model import FULL, Block, Model, Sent, Setting
from raclette.lab.hunt.ledgers.probes import PROBES, Probe, draw_probes
from raclette.lab.hunt.ledgers.trials import TRIALS, Trial, draw_trials
from raclette.lab.hunt.shares import turn_of
from raclette.lab.hunt.tactic import Schedule, format_pairs, with_one_key_removed, with_one_removed, with_one_replaced
from raclette.ledgers import BUILT_IN, PerLedger, lab_of, traits_of
from raclette.ledgers.traits import ELECTIONS
from raclette.primitives.errors import ConfigError
from raclette.primitives.hashing import keccak256
from raclette.primitives.randomness import Random
from raclette.primitives.spelling import accepted_are

MODELS: Mapping[str, type[Model]] = PerLedger(lambda name: lab_of(name, "model").MODEL)  # by ledger name
# Ids of independent random streams of a seed.
_STREAM, _STREAM_PROBE, _STREAM_CASES = 113, 134, 136
ORDERS_MAX = 9  # in one block
# Drawing of a block ends after this many orders, counted from the first that did not fit.
_SURPLUS_ORDERS = 2
# Cases of each ledger in one run.
_CASES_PER_LEDGER = 2


def variant_models(ledger: str) -> Mapping[str, type[Model]]:
    """Return the models of a ledger's optional rule sets, by the genesis parameter that selects each."""
    return getattr(lab_of(ledger, "variants"), "MODELS", {})


@dataclass(frozen=True)
class BlockSpec:
    """A block of a case; `beneficiary` is the address, in hex, that gets the `reward`."""

    timestamp: int = 0
    beneficiary: str = "00" * 20
    reward: int = 0
    orders: tuple[Any, ...] = field(default_factory=tuple)

    def block(self, number: int) -> Block:
        """Convert to the model's `Block`."""
        return Block(number, self.timestamp, bytes.fromhex(self.beneficiary), self.reward)


@dataclass(frozen=True)
class LedgerCase:
    """Genesis and blocks of one chain of a ledger."""

    ledger: str
    setting: Setting = field(default_factory=Setting)
    pages: tuple[BlockSpec, ...] = ()

    def model(self) -> Model:
        """Create the model of the rules that genesis selects."""
        chosen = (kind for name, kind in variant_models(self.ledger).items() if name in self.setting.parameters)
        return next(chosen, MODELS[self.ledger])(self.setting)

    def with_orders(self, kept: Sequence[Any]) -> LedgerCase:
        """Return a copy with only these (block index, order) pairs."""
        pages = (
            replace(block, orders=tuple(order for block_index, order in kept if block_index == number))
            for number, block in enumerate(self.pages)
        )
        return replace(self, pages=tuple(pages))

    @property
    def orders(self) -> list[tuple[int, Any]]:
        """All orders, each with its block's index."""
        return [(number, order) for number, block in enumerate(self.pages) for order in block.orders]

    def simpler(self) -> Iterator[LedgerCase]:
        """Yield copies with a smaller genesis, fewer blocks, or simpler orders."""
        setting = self.setting
        for block, pages in zip(self.pages, with_one_removed(self.pages), strict=True):
            if not block.orders:
                yield replace(self, pages=pages)
        settings = [replace(setting, pool={})] if setting.pool else []  # {}: run without a mempool
        settings += [replace(setting, alloc=rest) for rest in with_one_key_removed(setting.alloc)]  # initial funds
        # A parameter that selects the model must stay.
        variant_keys = variant_models(self.ledger).keys() & setting.parameters.keys()
        fewer = with_one_key_removed(setting.parameters)
        settings += [replace(setting, parameters=rest) for rest in fewer if variant_keys <= rest.keys()]
        yield from (replace(self, setting=simple) for simple in (*settings, *_with_one_field_reset(setting)))
        yield from (replace(self, pages=pages) for pages in with_one_replaced(self.pages, _simpler_blocks))

    def describe(self) -> list[str]:
        """Describe the case in lines of text."""
        setting = {name: value for name, value in codec.write(self.setting).items() if value}
        lines = [f"{self.ledger}: {format_pairs(setting)}"]
        for number, block in enumerate(self.pages, 1):
            values = codec.write(block)
            orders = values.pop("orders")
            lines.append(f"  block {number}: {format_pairs(values)}".rstrip(": "))
            lines += [f"    {format_pairs(order) or 'the plainest order'}" for order in orders]
        return lines

    def with_typed_orders(self, path: str) -> LedgerCase:
        """Return a copy whose orders, still JSON objects, are read as those of its ledger. Raises ConfigError."""
        if self.ledger not in MODELS:
            raise ConfigError(f"{path}.ledger: {self.ledger!r} is unknown; accepted are {', '.join(MODELS)}")
        order_type = MODELS[self.ledger].order_type
        return self.with_orders(
            [
                (number, codec.read(order_type, order, f"{path}.pages.{number}.orders.{index}"))
                for number, block in enumerate(self.pages)
                for index, order in enumerate(block.orders)
            ]
        )


def _simpler_blocks(block: BlockSpec) -> Iterator[BlockSpec]:
    yield from _with_one_field_reset(block)
    yield from (replace(block, orders=orders) for orders in with_one_replaced(block.orders, _with_one_field_reset))


def _with_one_field_reset(instance: Any) -> Iterator[Any]:
    """Yield copies of a dataclass with one field reset to its default; fields with a `default_factory` stay."""
    for attribute in fields(instance):
        if attribute.default is not MISSING and getattr(instance, attribute.name) != attribute.default:
            yield replace(instance, **{attribute.name: attribute.default})


def draw_case(ledger: str, seed: int, variant: str = "") -> LedgerCase:
    """Draw a case, running the model so that orders suit the state. `variant` is a key of `variant_models`, or ""."""
    # A ledger's position in this list selects its random stream. Ledgers with a `hunt_weight` of 0 come last.
    ledger_names = sorted(MODELS, key=lambda name: (not traits_of(name).hunt_weight, name))
    random = Random(seed, _STREAM + ledger_names.index(ledger))
    model_type = variant_models(ledger)[variant] if variant else MODELS[ledger]
    setting = model_type.draw_setting(random)
    model = model_type(setting)
    pages: list[BlockSpec] = []
    # A genesis that the model refuses gets no blocks. `model.blocks` is the (fewest, most) of a case.
    for _ in range(0 if model.refuses else random.between(*model.blocks)):
        block = model.draw_block(random)
        model.begin(block)
        orders = tuple(_draw_orders(model, random))
        pages.append(BlockSpec(block.timestamp, block.beneficiary.hex(), block.reward, orders))
        model.settle()  # applies what follows the block's last order
        model.finish()  # pays the reward
    return LedgerCase(ledger, setting, tuple(pages))


def _draw_orders(model: Model, random: Random) -> Iterator[Any]:
    """Yield one block's orders, and apply them to the model until the block is full."""
    surplus = 0  # the orders from the first that did not fit, which are not applied
    for _ in range(random.between(1, ORDERS_MAX)):
        order = model.draw_order(random)
        yield order
        raw = order.encode()
        reading = model.read(order, raw)  # None if it is invalid in every state; it is in the case all the same
        # `take` applies the order, unless it refuses it or returns FULL: the block has too little gas left.
        if surplus or (reading is not None and model.take(Sent(order, raw, reading)) == FULL):
            surplus += 1
        if surplus == _SURPLUS_ORDERS:
            return


@dataclass(frozen=True)
class LedgerSchedule(Schedule):
    """Cases for each ledger (`stories`), probes, and trials. No consensus runs, so `protocol` is only a label."""

    protocol: str
    seed: int
    stories: tuple[LedgerCase, ...]
    probes: tuple[Probe, ...] = ()
    trials: tuple[Trial, ...] = ()
    uses_protocol = False  # makes `Schedule` omit `protocol` from the JSON

    @property
    def parts(self) -> Sequence[Any]:
        """The pieces that shrinking may remove: each (case index, block index, order), probe and trial."""
        orders = [(index, *part) for index, case in enumerate(self.stories) for part in case.orders]
        return [*orders, *self.probes, *self.trials]

    def with_parts(self, kept: Sequence[Any]) -> LedgerSchedule:
        """Return a copy with only these parts; a case that lost all its orders is removed."""
        probes = tuple(part for part in kept if isinstance(part, Probe))
        trials = tuple(part for part in kept if isinstance(part, Trial))
        orders = [part for part in kept if not isinstance(part, Probe | Trial)]
        stories = (
            case.with_orders([(block_index, order) for case_index, block_index, order in orders if case_index == index])
            for index, case in enumerate(self.stories)
        )
        kept_cases = (new for new, old in zip(stories, self.stories, strict=True) if new.orders or not old.orders)
        return replace(self, stories=tuple(kept_cases), probes=probes, trials=trials)

    def simpler(self) -> Iterator[LedgerSchedule]:
        """Yield each case alone, then the simplifications of each case and trial."""
        if len(self.stories) > 1:
            yield from (replace(self, stories=(case,)) for case in self.stories)
        yield from (replace(self, stories=stories) for stories in with_one_replaced(self.stories, LedgerCase.simpler))
        yield from (replace(self, trials=trials) for trials in with_one_replaced(self.trials, Trial.simpler))

    def describe(self) -> list[str]:
        lines = [line for case in self.stories for line in case.describe()]
        return [*lines, *(probe.describe() for probe in self.probes), *(trial.describe() for trial in self.trials)]

    @classmethod
    def from_json(cls, protocol: str, values: Mapping[str, Any], path: str) -> Self:
        """Read a schedule, whose "seed" is optional; then its orders, whose type depends on each case's ledger."""
        schedule = super().from_json(protocol, {"seed": 0, **values} if isinstance(values, Mapping) else values, path)
        typed = (case.with_typed_orders(f"{path}.stories.{index}") for index, case in enumerate(schedule.stories))
        return replace(schedule, stories=tuple(typed))

    def check(self, path: str) -> None:
        for index, probe in enumerate(self.probes):
            if probe.name not in PROBES:
                accepted = ", ".join(PROBES)
                raise ConfigError(f"{path}.probes.{index}.name: {probe.name!r} is unknown; accepted are {accepted}")
        for index, trial in enumerate(self.trials):
            if trial.name not in TRIALS:
                raise ConfigError(f"{path}.trials.{index}.name: {trial.name!r}; {accepted_are(trial.name, TRIALS)}")


def draw_schedule(protocol: str, seed: int) -> LedgerSchedule:
    """Draw the cases of this seed; they differ by protocol, so that testing another protocol tries new cases."""
    salted_seed = seed + (int.from_bytes(keccak256(protocol.encode())[:4]) << 32)
    # `turn` numbers this test's runs, so that costly probes and trials can rotate.
    turn, random = turn_of("ledger", seed), Random(salted_seed, _STREAM_CASES)
    if only_ledger := ledger_of_seed(seed):  # each built-in ledger has a range of seeds that test it alone
        ledgers = [only_ledger]
        trials = draw_trials(salted_seed, has_election=ELECTIONS in traits_of(only_ledger).capabilities)
    else:
        # The order is part of a seed's run: alphabetical, with the slow ledgers that run contracts last.
        ledgers = sorted(BUILT_IN, key=lambda name: (traits_of(name).contracts, name))
        trials = draw_trials(salted_seed, turn)
    cases = tuple(draw_case(name, random.below(1 << 32)) for name in ledgers for _ in range(_CASES_PER_LEDGER))
    cases += tuple(
        draw_case(name, random.below(1 << 32), variant) for name in ledgers for variant in variant_models(name)
    )
    return LedgerSchedule(protocol, seed, cases, draw_probes(Random(salted_seed, _STREAM_PROBE), turn), trials)
