"""Ledger test cases (stories: a genesis and some blocks of orders), with their drawing, JSON form and shrinking."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import MISSING, dataclass, field, fields, replace
from typing import Any

from raclette.lab.hunt import codec
from raclette.lab.hunt.ledgers.model import FULL, Block, Model, Sent, Setting, address
from raclette.lab.hunt.ledgers.probes import PROBES, Probe, draw_probe
from raclette.lab.hunt.tactic import Schedule
from raclette.ledgers import PerLedger, lab_of, traits_of
from raclette.ledgers.bank.lab.model import REWARDS
from raclette.primitives.errors import ConfigError
from raclette.primitives.hashing import keccak256
from raclette.primitives.randomness import Random

MODELS: Mapping[str, type[Model]] = PerLedger(lambda name: lab_of(name, "model").MODEL)
_STREAM, _STREAM_PROBE = 113, 134
BLOCKS_MAX = 4
ORDERS_MAX = 9
# Orders drawn for a block that is full already.
_TOO_LATE = 2


@dataclass(frozen=True)
class Page:
    """A block of a story; `beneficiary` is in hex."""

    timestamp: int = 0
    beneficiary: str = "00" * 20
    reward: int = 0
    orders: tuple[Any, ...] = ()

    def block(self, number: int) -> Block:
        """Convert to the model's `Block`."""
        return Block(number, self.timestamp, bytes.fromhex(self.beneficiary), self.reward)


@dataclass(frozen=True)
class Story:
    """Genesis and blocks of one chain of a ledger."""

    ledger: str
    setting: Setting = field(default_factory=Setting)
    pages: tuple[Page, ...] = ()

    def with_orders(self, kept: Sequence[Any]) -> "Story":
        """Return a copy with only these (page number, order) pairs."""
        pages = (
            replace(page, orders=tuple(order for place, order in kept if place == number))
            for number, page in enumerate(self.pages)
        )
        return replace(self, pages=tuple(pages))

    @property
    def orders(self) -> list[tuple[int, Any]]:
        """All orders, each with its page's number."""
        return [(number, order) for number, page in enumerate(self.pages) for order in page.orders]

    def simpler(self) -> Iterator["Story"]:
        """Yield copies with a smaller genesis, fewer blocks, or simpler orders."""
        setting = self.setting
        for number, page in enumerate(self.pages):
            if not page.orders:
                yield replace(self, pages=(*self.pages[:number], *self.pages[number + 1 :]))
        if setting.pool:
            yield replace(self, setting=replace(setting, pool={}))
        for name in ("alloc", "parameters"):
            held = getattr(setting, name)
            for key in held:
                rest = {other: value for other, value in held.items() if other != key}
                changed: dict[str, Any] = {name: rest}
                yield replace(self, setting=replace(setting, **changed))
        for plain in _plainer(setting):
            yield replace(self, setting=plain)
        for number, page in enumerate(self.pages):
            for simple in _plainer(page):
                yield self._with_page(number, simple)
            for place, order in enumerate(page.orders):
                for simple in _plainer(order):
                    orders = (*page.orders[:place], simple, *page.orders[place + 1 :])
                    yield self._with_page(number, replace(page, orders=orders))

    def _with_page(self, number: int, page: Page) -> "Story":
        return replace(self, pages=(*self.pages[:number], page, *self.pages[number + 1 :]))

    def describe(self) -> list[str]:
        """Describe the story in lines of text."""
        said = {name: value for name, value in codec.write(self.setting).items() if value}
        lines = [f"{self.ledger}: {_words(said)}"]
        for number, page in enumerate(self.pages, 1):
            head = codec.write(replace(page, orders=()))
            lines.append(f"  block {number}: {_words(head)}".rstrip(": "))
            lines += [f"    {_words(codec.write(order)) or 'the plainest order'}" for order in page.orders]
        return lines

    def to_json(self) -> dict[str, Any]:
        """Return the JSON that `read_story` accepts."""
        pages = [codec.write(replace(page, orders=())) for page in self.pages]
        for written, page in zip(pages, self.pages, strict=True):
            written["orders"] = [codec.write(order) for order in page.orders]
        return {"ledger": self.ledger, "setting": codec.write(self.setting), "pages": pages}


def _plainer(held: Any) -> Iterator[Any]:
    """Yield copies with one field reset to its default."""
    for one in fields(held):
        if one.default is not MISSING and getattr(held, one.name) != one.default and one.name != "orders":
            yield replace(held, **{one.name: one.default})


def _words(said: Mapping[str, Any]) -> str:
    return " ".join(f"{key}={value}" for key, value in said.items())


def read_story(values: Any, path: str) -> Story:
    """Read a story from JSON. Raises ConfigError."""
    if not isinstance(values, Mapping) or values.get("ledger") not in MODELS:
        raise ConfigError(f"{path}.ledger: accepted are {', '.join(MODELS)}")
    ledger, pages = values["ledger"], values.get("pages", [])
    if not isinstance(pages, list) or not all(isinstance(page, Mapping) for page in pages):
        raise ConfigError(f"{path}.pages: accepted is a list of objects")
    return Story(
        ledger,
        codec.read(Setting, values.get("setting", {}), f"{path}.setting"),
        tuple(_read_page(ledger, page, f"{path}.pages.{number}") for number, page in enumerate(pages)),
    )


def _read_page(ledger: str, values: Mapping[str, Any], path: str) -> Page:
    page = codec.read(Page, {**values, "orders": []}, path)
    orders = values.get("orders", [])
    if not isinstance(orders, list):
        raise ConfigError(f"{path}.orders: accepted is a list")
    kind = MODELS[ledger].order_type
    read = (codec.read(kind, order, f"{path}.orders.{place}") for place, order in enumerate(orders))
    return replace(page, orders=tuple(read))


def draw_story(ledger: str, seed: int) -> Story:
    """Draw a story, running the model so that each order suits the state that it meets."""
    random = Random(seed, _STREAM + sorted(MODELS).index(ledger))
    setting = MODELS[ledger].draw_setting(random)
    model = MODELS[ledger](setting)
    pages: list[Page] = []
    time = 0
    for number in range(1, random.between(2, BLOCKS_MAX) + 1 if not model.refuses else 1):
        time += random.choice((0, 1, 12))
        whose = random.choice((bytes(20), address(0), address(1), b"\x99" * 20))
        page = Page(time, whose.hex(), random.choice(REWARDS))
        model.begin(page.block(number))
        pages.append(replace(page, orders=tuple(_draw_orders(model, random))))
        model.finish()
    return Story(ledger, setting, tuple(pages))


def _draw_orders(model: Model, random: Random) -> Iterator[Any]:
    late = 0
    for _ in range(random.between(1, ORDERS_MAX)):
        order = model.draw_order(random)
        yield order
        raw = order.encode()
        reading = model.read(order, raw)
        if late or (reading is not None and model.take(Sent(order, raw, reading)) == FULL):
            late += 1
        if late == _TOO_LATE:
            return


@dataclass(frozen=True)
class LedgerSchedule(Schedule):
    """One story for each ledger, and probes. `protocol` only names the hunt."""

    protocol: str
    seed: int
    stories: tuple[Story, ...]
    probes: tuple[Probe, ...] = ()

    @property
    def parts(self) -> Sequence[Any]:
        """All orders, each with the numbers of its story and page; and the probes."""
        orders = [(place, *part) for place, story in enumerate(self.stories) for part in story.orders]
        return [*orders, *self.probes]

    def with_parts(self, kept: Sequence[Any]) -> "LedgerSchedule":
        """Return a copy with only these parts; a story that lost all its orders is removed."""
        probes = tuple(part for part in kept if isinstance(part, Probe))
        orders = [part for part in kept if not isinstance(part, Probe)]
        stories = (
            story.with_orders([part[1:] for part in orders if part[0] == place])
            for place, story in enumerate(self.stories)
        )
        told = (new for new, old in zip(stories, self.stories, strict=True) if new.orders or not old.orders)
        return replace(self, stories=tuple(told), probes=probes)

    def simpler(self) -> Iterator["LedgerSchedule"]:
        """Yield each story alone, then the simplifications of each story."""
        if len(self.stories) > 1:
            yield from (replace(self, stories=(story,)) for story in self.stories)
        for place, story in enumerate(self.stories):
            for simple in story.simpler():
                yield replace(self, stories=(*self.stories[:place], simple, *self.stories[place + 1 :]))

    def describe(self) -> list[str]:
        told = [line for story in self.stories for line in story.describe()]
        return [*told, *(probe.describe() for probe in self.probes)]

    def to_json(self) -> dict[str, Any]:
        return {
            "seed": self.seed,
            "stories": [story.to_json() for story in self.stories],
            "probes": [codec.write(probe) for probe in self.probes],
        }


def read_probe(values: Any, path: str) -> Probe:
    """Read a probe from JSON. Raises ConfigError."""
    probe = codec.read(Probe, values, path)
    if probe.name not in PROBES:
        raise ConfigError(f"{path}.name: {probe.name!r} is unknown; accepted are {', '.join(PROBES)}")
    return probe


def read_schedule(protocol: str, values: Mapping[str, Any], path: str) -> LedgerSchedule:
    """Read a schedule from JSON. Raises ConfigError."""
    stories, probes, seed = values.get("stories"), values.get("probes", []), values.get("seed", 0)
    if not isinstance(stories, list) or not isinstance(probes, list) or type(seed) is not int:
        raise ConfigError(f"{path}: accepted are a seed, a list of stories and one of probes")
    read = (read_story(story, f"{path}.stories.{place}") for place, story in enumerate(stories))
    asked = (read_probe(probe, f"{path}.probes.{place}") for place, probe in enumerate(probes))
    return LedgerSchedule(protocol, seed, tuple(read), tuple(asked))


def draw_schedule(protocol: str, seed: int) -> LedgerSchedule:
    """Draw the stories of this seed; they differ by protocol, so that hunts do not repeat each other."""
    own = seed + (int.from_bytes(keccak256(protocol.encode())[:4]) << 32)
    probe = draw_probe(Random(own, _STREAM_PROBE))
    # The order is part of a seed's run: alphabetical, with the slow ledgers that run contracts last.
    ledgers = sorted(MODELS, key=lambda name: (traits_of(name).contracts, name))
    return LedgerSchedule(protocol, seed, tuple(draw_story(ledger, own) for ledger in ledgers), (probe,))
