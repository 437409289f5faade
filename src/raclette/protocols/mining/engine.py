"""Consensus engine for users' variants of Bitcoin's proof of work.

A user writes a *rule*, a subclass of `Rule` that sets fork choice, difficulty, references and rewards, and exports
`make_engine = engine_of(MyRule)`. The node calls that `RuleFactory` to get a `RuleEngine`: the ordinary proof-of-work
engine, `nakamoto`, with parts that consult the rule. An engine does no I/O; it maps events to effects.

A block may *reference* *stale* blocks (uncles: mined, but not on its branch) by carrying their headers in its extra
data. Those may have references too. To bound the size, the work is done on a header's *sealed form*, and a reference is
such a form. "Sealed form" says nothing about whether the nonce has been found.

    full header:   extra data = miner's tag + list of references
    sealed form:   extra data = miner's tag + hash of that list       (without references, both are just the tag)

So `RuleMining` keeps each *candidate* (a block being mined) in full, hands its sealed form to the nonce search, and
puts the references back once a nonce is found.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.chain.rewards import Reward
from raclette.engine.contract import ChainView, Draft, EngineSetup, SealCheck
from raclette.engine.effects import Effect, SetTimer
from raclette.engine.events import Event
from raclette.primitives.errors import ConfigError
from raclette.protocols import MINING_RULES, find_protocol, nakamoto
from raclette.protocols.declaration import Declaration, Values
from raclette.protocols.mining import decisions
from raclette.protocols.mining.chain_blocks import ChainBlock
from raclette.protocols.mining.decisions import RuleError
from raclette.protocols.mining.forkchoice import RuleTree
from raclette.protocols.mining.rule import Bitcoin, Parameters, Rule
from raclette.protocols.mining.stale_headers import extra_data, sealed_form
from raclette.protocols.mining.validity import RuleDifficulty, RuleHeaders, common_parameters, reward_of
from raclette.protocols.nakamoto.engine import SETTLE_NS
from raclette.protocols.nakamoto.medians import median_time_past
from raclette.protocols.nakamoto.mining import MINE, TAG_BYTES, Mining
from raclette.protocols.parameters import parse_parameters


class RuleMining(Mining):
    """Builder of candidates with the references that `references(parent)` selects.

    `Mining` decides when to build one, and passes its header fields to `_add_candidate` as a `Draft`. It supplies
    `tag`, and `_candidates`, the latest few blocks built on the head.
    """

    def __init__(
        self, setup: EngineSetup, rule: Rule, difficulty: RuleDifficulty, references: Callable[[Header], list[Header]]
    ) -> None:
        super().__init__(setup, rule.parameters, difficulty)
        self._references = references

    def _add_candidate(self, head: Header, draft: Draft) -> Header:
        """Build and remember a candidate on `head`; return its sealed form, on which the nonce search runs."""
        # The extra data is the miner's tag (a prefix of its node id), followed by the references.
        draft = draft._replace(extra_data=extra_data(self.tag, self._references(head)))
        return sealed_form(super()._add_candidate(head, draft))

    def found(self, sealed: Header) -> Block | None:
        """Return the candidate whose sealed form is `sealed`, with the nonce and its full references; else None."""
        for candidate in self._candidates:
            # The prehash omits the nonce, so it is the same before and after the search.
            if sealed_form(candidate.header).prehash == sealed.prehash:
                return Block(replace(sealed, extra_data=candidate.header.extra_data), candidate.transactions)
        return None


class RuleEngine(nakamoto.Nakamoto):
    """Proof-of-work engine of one node under `rule`; spec/mining.md specifies what it adds to `nakamoto`.

    The base class handles all events, and calls `_receive` for each block. It supplies `_chain`, the stored blocks
    (`_chain.header` looks one up by hash), and `reward(number)`, the amount due at a height. Its constructor creates
    the standard parts, which this one then replaces. `seal_check` verifies proofs of work. `now` is in ns.
    """

    # These replace parts of the base class, under its names. The user's mining rule is `rule`, not `_rule`.
    _tree: RuleTree  # fork choice: contains the hashes of accepted blocks, and `head` is the best one's
    _rules: RuleHeaders  # header validation
    _rule: RuleDifficulty  # difficulty adjustment

    def __init__(self, setup: EngineSetup, rule: Rule, seal_check: SealCheck, name: str) -> None:
        # The base class gets only the parameters that `nakamoto` defines, without the rule's own.
        super().__init__(setup, common_parameters(rule), seal_check)
        self.name = name
        self.rule = rule
        self._rule = RuleDifficulty(rule, setup.chain.genesis)
        self._rules = RuleHeaders(rule, self._rule, seal_check)
        self._tree = RuleTree(rule, setup, self._lowest)  # `_lowest()` is the height of the final block.
        self._mining = self.make_mining(setup) if setup.active else None  # an inactive node only observes

    def make_mining(self, setup: EngineSetup) -> Mining:
        """Create a builder of candidates that reference the blocks which this engine has received."""
        return RuleMining(setup, self.rule, self._rule, self.references)

    def handle(self, event: Event) -> tuple[Effect, ...]:
        self._tree.now = event.now  # the tree records when blocks arrive, which a rule's fork choice may use
        return super().handle(event)

    def _receive(
        self, now: int, peer: bytes | None, received: Block, effects: list[Effect], *, kept: bool = False
    ) -> None:
        """Process a block, and rebuild the candidate if the block is stale, so that it can be referenced.

        Appends to `effects`. `peer` is the block's sender, if any, and `kept` marks a block from the local store.
        """
        old_head = self._tree.head
        is_new = received.hash not in self._tree
        super()._receive(now, peer, received, effects, kept=kept)
        was_added = is_new and received.hash in self._tree
        is_stale = was_added and self._tree.head == old_head
        # The timer `MINE` builds a new candidate; the short delay lets a burst of blocks cause only one. If the miner
        # is postponing its first candidate on this head (`waits`), that timer is running and must not be shortened.
        if is_stale and self.rule.references_max and self._mining and not self._mining.waits:
            effects.append(SetTimer(MINE, SETTLE_NS))

    def references(self, parent: Header) -> list[Header]:
        """Return the sealed forms that a new block on `parent` references."""
        if not self.rule.references_max:  # the most references in one block; 0 if the rule uses none
            return []
        # A reference may be at most `reference_depth` heights below the new block.
        lowest_height = parent.number + 1 - self.rule.reference_depth
        received = self._tree.received(lowest_height, parent.number)  # the sealed forms in this range of heights
        # A rule sees block objects, not headers. Wrap the parent, and each stale header relative to the parent's chain.
        tip = self._tree.block(parent)
        valid = [tip.stale_block(sealed) for sealed in self.valid_references(parent, received)]
        # `decisions.references` lets the user's `rule.references` choose among them, and validates its answer.
        return [stale.header for stale in decisions.references(self.rule, tip, valid)]

    def valid_references(self, parent: Header, sealed: Sequence[Header]) -> list[Header]:
        """Return those sealed forms that a block on `parent` may reference."""
        return self._rules.valid_references(parent, sealed, self._chain.header)

    def difficulty_after(self, parent: Header) -> int:
        """Return the difficulty of a block on `parent`."""
        return self._rule.after(parent, self._chain.header)

    def completed(self, sealed: Header) -> Header:
        """Put the references back into a mined header, for simulations. Return `sealed` if no candidate matches."""
        block = self._mining.found(sealed) if self._mining else None
        return sealed if block is None else block.header

    def would_win(self, now: int, tip: Header) -> bool:
        """Return whether this node would certainly adopt `tip`, a stored but withheld block, if published now.

        This serves simulated attackers, such as a selfish miner.
        """
        self._tree.now = now
        return self._tree.would_win(tip)

    def block(self, header: Header) -> ChainBlock:
        """Return a stored block as the rule's fork choice sees it on this node."""
        return self._tree.block(header)

    def payments(self, header: Header) -> Reward:
        """Return the block reward as the rule shares it out among accounts. Raises RuleError, InvalidHeader."""
        return reward_of(self.rule, header, self._chain.header, self.reward(header.number))

    def likeness(self) -> None:
        """Return None, so that the simulator never reuses one node's results for another.

        The simulator may do so for engines that return equal values here. Under a rule, nodes with the same blocks
        still differ in those blocks' arrival times and in their random tie-breaks.
        """

    def status(self) -> dict[str, Any]:
        return super().status() | {"rule": type(self.rule).__name__}


@dataclass(frozen=True)
class RuleFactory:
    """The engine factory that a rule's module exports as `make_engine`. Tools also get the rule from it.

    `kind` is the rule's class, and `model` the class of its parameters.
    """

    kind: type[Rule]
    model: type[Parameters]

    def __call__(self, setup: EngineSetup, *, seal_check: SealCheck | None = None) -> RuleEngine:
        """Create the engine. `seal_check` defaults to real hashing. Raises ConfigError."""
        return RuleEngine(setup, self.rule(setup.parameters), seal_check or nakamoto.HashSeal(), self.kind.__name__)

    def rule(self, parameters: Values) -> Rule:
        """Create the rule from raw parameters, as in the genesis file's `config.protocol`. Raises ConfigError."""
        return decisions.create(self.kind, parse_parameters(self.model, parameters))

    @property
    def declaration(self) -> Declaration:
        """The protocol's metadata if its module has no `DECLARATION`: that of `nakamoto`, adapted to the rule."""
        # One set of parameters for each run of the conformance tests.
        exam: list[Values] = [{"time_refresh_ms": 200}, {"difficulty_rule": "fixed", "finality_depth": 6}]
        explanation = (
            "Any node may mine the next block. Finding a valid one takes many hashes, which makes attacks expensive. "
            f"If two miners find one at once, the chain forks, and the rule {self.kind.__name__} selects a branch."
        )
        # An empty description stands for the first line of the docstring of the rule's module.
        return replace(nakamoto.DECLARATION, description="", draft=self._draft, exam=exam, explanation=explanation)

    def _draft(self, parameters: Values, chain: ChainView, parent: Header, node_id: bytes, now_s: int) -> Draft:
        """Return the header fields for a block on `parent`, without references, for callers that have no engine.

        As in Bitcoin, the timestamp (seconds) must exceed the median of the last 11 blocks.
        """
        difficulty = RuleDifficulty(self.rule(parameters), chain.genesis).after(parent, chain.header)
        timestamp = max(now_s, median_time_past(parent, chain.header) + 1)
        return Draft(timestamp, difficulty=difficulty, extra_data=node_id[:TAG_BYTES])


def engine_of(rule: type[Rule], parameters: type[Parameters] = Parameters) -> RuleFactory:
    """Return the `make_engine` of a module with this rule and this model of its parameters. Raises RuleError."""
    for argument, base in ((rule, Rule), (parameters, Parameters)):
        if not (isinstance(argument, type) and issubclass(argument, base)):
            raise RuleError(f"engine_of: got {argument!r}; expected a subclass of mining.{base.__name__}")
    return RuleFactory(rule, parameters)


def find_rule(name: str, parameters: Values | None = None) -> Rule:
    """Return the rule of a protocol with these parameters; for `nakamoto`, Bitcoin's. Raises ConfigError."""
    protocol = find_protocol(name)
    if protocol.module is nakamoto:
        return engine_of(Bitcoin).rule(parameters or {})
    rule = protocol.mining_rule(parameters or {})
    if rule is None:
        raise ConfigError(
            f"{name!r} has no mining rule; accepted are {nakamoto.Nakamoto.name}, {', '.join(MINING_RULES)}, or a "
            "module from `raclette new protocol NAME --mining`"
        )
    return rule
