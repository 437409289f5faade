"""Test cases of the tactic `borders`, their schedule, and assertion helpers.

This tactic of the hunt compares a consensus engine's answers at boundary values with the specification. A *schedule*
holds the cases of one seed. Engines run on *light chains*, which are in memory and execute nothing, with simulated
signatures and *seals* (proofs of work).
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any, NoReturn

from raclette.chain.header import Header
from raclette.chain.validator_registry import Member
from raclette.engine.contract import Engine, EngineFactory, EngineSetup, Lookup, SealCheck
from raclette.engine.lightchain import LightChain
from raclette.engine.parameter_bounds import accepts
from raclette.lab.hunt.tactic import Schedule, format_pairs, with_one_key_removed
from raclette.primitives.errors import ConfigError, InvalidHeader, Misuse, NotYet
from raclette.primitives.signing import IdealSignatures
from raclette.protocols import find_protocol
from raclette.protocols.nakamoto.seal import IdealSeal
from raclette.sim.harness.checker import Violation

# The checker's name for an answer that is not what the rule gives.
RULES = "rules"
EPOCH_S = 1_700_000_000
CHAIN_ID = 7
GENESIS = Header(parent_hash=bytes(32), number=0, timestamp=EPOCH_S, extra_data=b"borders")
SIGNATURES = IdealSignatures(b"world")
SEAL = IdealSeal(b"world")


@dataclass(frozen=True)
class Case:
    """One chain to test. `parameters` are those of genesis without the validators; `seed` selects the inputs.

    `stakes` are the nodes' initial stakes, where the protocol uses any; `moved` are those after block 1, 2 and so on.
    """

    protocol: str
    seed: int
    nodes: int
    parameters: Mapping[str, Any] = field(default_factory=dict)
    stakes: tuple[int, ...] = ()
    moved: tuple[tuple[int, ...], ...] = ()

    @cached_property
    def ids(self) -> list[bytes]:
        """Node ids, by number."""
        return [bytes((0xA0, number)) * 16 for number in range(self.nodes)]

    def roll(self, number: int = 0) -> tuple[Member, ...]:
        """Return the validator registry after block `number`."""
        stakes = (self.stakes, *self.moved)[min(number, len(self.moved))]
        # A node's account is the first 20 bytes of its id.
        return tuple(sorted(Member(node, node[:20], stake) for node, stake in zip(self.ids, stakes, strict=False)))

    @cached_property
    def complete(self) -> dict[str, Any]:
        """The parameters, with the validators where genesis names them."""
        model = find_protocol(self.protocol).parameters
        validators = (
            {"validators": ["0x" + node.hex() for node in self.ids]} if "validators" in model.model_fields else {}
        )
        return {**self.parameters, **validators}

    @cached_property
    def read(self) -> Any:
        """The parameters parsed by the protocol's model, with defaults. Raises ConfigError if invalid."""
        model = find_protocol(self.protocol).parameters
        if not accepts(model, self.complete):
            raise ConfigError(f"{self.protocol} does not accept the parameters {self.complete}")
        return model.model_validate(self.complete)

    def factory(self, seal: SealCheck = SEAL) -> EngineFactory:
        """Return a factory of engines on light chains with this case's registry."""
        protocol, roll = find_protocol(self.protocol), self.roll()
        rolls = {number: self.roll(number) for number in range(1, len(self.moved) + 1)}

        def make(setup: EngineSetup) -> Engine:
            if not isinstance(setup.chain, LightChain):
                raise Misuse(
                    "the hunt's engines run on light chains: setup.chain must be a LightChain, not a "
                    f"{type(setup.chain).__name__}"
                )
            setup.chain.roll, setup.chain.rolls = roll, rolls  # the registry at genesis, and by later height
            return protocol.make(setup, seal)

        return make

    def engine(self, number: int = 0, seal: SealCheck = SEAL) -> tuple[Any, LightChain]:
        """Create one engine and its chain. A `number` outside the committee gives an observer."""
        chain = LightChain(CHAIN_ID, GENESIS)
        signer = SIGNATURES.signer(self.ids[number] if number < self.nodes else b"\x0b" * 32)
        return self.factory(seal)(EngineSetup(self.complete, chain, signer, signer.public_key[:20], {})), chain

    def describe(self) -> str:
        """Describe the case in one line."""
        parameters_text = format_pairs(self.parameters, ", ") or "every parameter as usual"
        stakes_text = f" with stakes {list(self.stakes)}" if self.stakes else ""
        moved = f", later {[list(stakes) for stakes in self.moved]}" if self.moved else ""
        return f"{self.nodes} nodes{stakes_text}{moved}: {parameters_text}"


@dataclass(frozen=True)
class BorderSchedule(Schedule):
    """Cases that are tested in order."""

    protocol: str
    seed: int
    cases: tuple[Case, ...]
    parts_field = "cases"  # shrinking a failed schedule removes items of this field

    def simpler(self) -> Iterator[BorderSchedule]:
        """Yield the only remaining case with one parameter removed."""
        if len(self.cases) != 1:
            return
        case = self.cases[0]
        for fewer in with_one_key_removed(case.parameters):
            smaller = replace(case, parameters=fewer)
            if accepts(find_protocol(self.protocol).parameters, smaller.complete):
                yield replace(self, cases=(smaller,))

    def describe(self) -> list[str]:
        return [f"{self.protocol}, {case.describe()}" for case in self.cases]

    def check(self, path: str) -> None:
        for index, case in enumerate(self.cases):
            if case.protocol != self.protocol:
                raise ConfigError(
                    f"{path}.cases.{index}.protocol: {case.protocol!r} differs from the schedule's {self.protocol!r}"
                )


# --- answers ----------------------------------------------------------------------------------------------------------


def fail(detail: str) -> NoReturn:
    """Raise a Violation of the invariant `rules`."""
    raise Violation(RULES, detail)


def expect(what: str, actual: object, expected: object) -> None:
    """Raise Violation unless the engine's value equals the rule's."""
    if actual != expected:
        fail(f"{what}: the engine says {actual!r}, the rule {expected!r}")


# Verdicts on a header: valid, not valid yet, invalid.
TAKEN, EARLY, REFUSED = "taken", "early", "refused"


def verdict(engine: Engine, header: Header, parent: Header, lookup: Lookup, now: int) -> str:
    """Return the engine's verdict on a header: TAKEN, EARLY or REFUSED."""
    try:
        engine.check_header(header, parent, lookup, now)
    except NotYet:
        return EARLY
    except InvalidHeader:
        return REFUSED
    return TAKEN


# A protocol's test of one case; it raises Violation for a wrong answer.
Ask = Callable[[Case], None]
