"""Random chains with changes of validators, as input for the test in `borders.py`.

That test checks which blocks one node (the `Bench`) accepts around a change. It needs real certificates even on blocks
that break the rules of a change. So each validator set is simulated here with real engines, under a script that
replaces those rules. The words are those of spec/terms.md:

- A *term* is the period of one validator set, above its `base` block; `SpecTerm` models it. Its *record* lists the set.
- A term ends at a *border*, a block that names the next record, with *approvals* (validators' signatures of that
  record). Or it ends at a *reset*, which operators impose without any proof. The type `Border` describes either end.
- A *filler* is an empty block that the old validators add above a border, and whose certificate can prove the border.
- A header's *mark* is its (mix hash, nonce): (record's hash, BORDER) in a border, (border's hash, FILLER) in a filler.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import pairwise
from typing import Any, NamedTuple

from raclette.chain.block import Block
from raclette.chain.header import ZERO_NONCE, Header
from raclette.engine.lightchain import LightChain
from raclette.engine.nesting import UNMARKED, Mark
from raclette.lab.hunt.term_rules.bench import SIGNATURES, Bench, draw_seats
from raclette.lab.hunt.term_rules.spec_terms import SpecTerm
from raclette.primitives.randomness import Random
from raclette.primitives.units import SECOND
from raclette.protocols.terms.record import BORDER, FILLER, Approvals, Border, TermRecord, approve, encode_parameters
from raclette.sim.harness.adapter import Adapter
from raclette.sim.harness.checker import Violation
from raclette.sim.harness.world import EngineWorld

# Limits on the simulator's steps until a border is certified, and for each block above it. The second is low because
# the protocol `mysticeti` makes no such blocks, and so always exhausts it.
ACTIONS_MAX, ACTIONS_ABOVE_MAX = 20_000, 50
# A parameter that no protocol has.
UNKNOWN_PARAMETER = "unknown"


class Certified(NamedTuple):
    """A block with the protocol's own certificate."""

    block: Block
    inner: bytes  # the certificate as the engine made it; `SpecTerm` wraps it in the form that nodes exchange

    @property
    def header(self) -> Header:
        return self.block.header


class Stage(NamedTuple):
    """A term with the chain that its validators have certified: `term.base`, `ordinary`, `marked`, `above`.

    The next term starts above `end.header`. After a reset, the blocks beyond that are an abandoned branch.
    """

    term: SpecTerm
    ordinary: Sequence[Certified]
    marked: Certified  # has a border's mark, even if a reset ends the term before it
    above: Sequence[Certified]  # up to `_ScriptedFrame.ABOVE` blocks, possibly none
    end: Border  # at `marked`; for a reset, at the base or an ordinary block
    is_stopped: bool  # a node cannot run the term, whose rules or parameters are unknown, so it is reset at its base


def approvals_of(record: TermRecord, signers: Sequence[bytes], now_s: int) -> Approvals:
    """Return these signers' approvals of the record."""
    # `approve` returns `Approvals` with a single signature.
    return Approvals(record, tuple(approve(record, SIGNATURES.signer(signer), now_s).signed[0] for signer in signers))


def for_other_chain(record: TermRecord) -> TermRecord:
    """Return the same record for another chain."""
    # `previous` ties a record to one term of one chain, so any other value makes it foreign.
    return replace(record, previous=record.hash)


class _ScriptedFrame:
    """A frame that marks the first block above `height` as the record's border, and then wants `ABOVE` more blocks.

    A *frame* is the hook through which an engine learns how to mark its blocks, which marks to accept, whether an empty
    block is allowed (`worth`), and whether to propose one (`wanted`).
    """

    ABOVE = 5  # one block for each mark that `mark` lists between the border's and UNMARKED

    def __init__(self, record: TermRecord, height: int) -> None:
        self._record, self._height = record, height
        self._child_marks: dict[Mark, Mark] = {}  # a parent's mark -> its child's; empty until a border is a parent

    def mark(self, parent: Header, now: int) -> Mark:
        """Return the mark for a child of `parent`."""
        record = self._record
        is_before_border = parent.number <= self._height and parent.mix_hash != record.hash
        if is_before_border:
            return Mark(record.hash, BORDER) if parent.number == self._height else UNMARKED
        parent_mark = Mark(parent.mix_hash, parent.nonce)
        if parent_mark == (record.hash, BORDER):
            # `parent` is the border. Only now is its hash known, and with it the marks of the blocks above, in order.
            marks = [
                parent_mark,
                Mark(parent.hash, FILLER),  # a true filler
                Mark(parent.parent_hash, FILLER),  # a filler that names the wrong block
                Mark(parent.hash, ZERO_NONCE),  # names the border, but is no filler
                Mark(record.hash, ZERO_NONCE),  # names the record, but is no border
                Mark(for_other_chain(record).hash, BORDER),  # a border of another chain
                UNMARKED,
            ]
            self._child_marks.update(pairwise(marks))
        if self._child_marks:
            return self._child_marks.get(parent_mark, UNMARKED)
        # The border is overdue. Some protocols derive a block's mark from earlier proposals, so keep asking for it.
        return Mark(record.hash, BORDER)

    def check(self, header: Header, parent: Header, now: int) -> None:
        """Accept every mark."""

    def worth(self, block: Block) -> bool:
        return True

    def wanted(self, parent: Header) -> bool:
        return parent.number <= self._height + self.ABOVE


def _certify_blocks(
    bench: Bench, adapter: Adapter, term: SpecTerm, script: _ScriptedFrame, drawn: Mapping[str, Any]
) -> list[Certified]:
    """Simulate the term's validators under the script; return their certified blocks, and advance the bench's clock."""
    parameters = {**drawn, **term.record.parameters}
    parameters.pop(UNKNOWN_PARAMETER, None)  # so that even a stopped term gets blocks
    make_engine = adapter.factory()
    world = EngineWorld(lambda setup: make_engine(setup._replace(frame=script)), parameters, term.record.validators)
    world.wire = False  # messages pass as objects, which is faster than encoding them
    world.now = bench.now
    # A term signs with its `domain` as the chain id, and treats its base as genesis.
    world.new_chain = lambda: LightChain(term.domain, term.base)  # type: ignore[method-assign]
    world.start()
    world.submit(b"term %d" % term.number)  # an arbitrary transaction
    chain = world[0].chain  # of replica 0
    certified: list[Certified] = []  # consecutive blocks, from the base's child on

    def collect_certified(above: int) -> bool:
        """Extend `certified` from the chain; return whether it has a border and `above` blocks after that."""
        while (header := chain.canonical(term.base.number + len(certified) + 1)) and chain.certificate(header.hash):
            certified.append(Certified(chain.block(header.hash) or Block(header), chain.certificate(header.hash)))
        return any(
            block.header.nonce == BORDER and index + above < len(certified) for index, block in enumerate(certified)
        )

    if not world.run_actions(ACTIONS_MAX, partial(collect_certified, 0)):
        raise Violation("liveness", f"the validators of term {term.number} certify no marked block")
    for above in range(1, script.ABOVE + 1):
        if not world.run_actions(ACTIONS_ABOVE_MAX, partial(collect_certified, above)):
            break
    bench.now = world.now
    return certified


def draw_history(bench: Bench, adapter: Adapter, drawn: Mapping[str, Any], random: Random, terms: int) -> list[Stage]:
    """Draw `terms` stages, from term 0 on. `adapter` makes the protocol's engines, with the parameters `drawn`."""
    stages, term, is_stopped = [], bench.first_term, False
    for _ in range(terms):
        record = term.next_record(draw_seats(random, least=1, most=3), drawn)
        is_reset = is_stopped or random.chance(1, 3)
        next_is_stopped = not is_reset and random.chance(1, 5)  # the next term gets unknown rules or parameters
        if next_is_stopped:
            # Nodes know only version 1 of the `rules`.
            record = random.choice(
                (replace(record, rules=2), replace(record, settings=encode_parameters({UNKNOWN_PARAMETER: 1})))
            )
        script = _ScriptedFrame(record, height=term.base.number + random.between(1, 4))
        blocks = _certify_blocks(bench, adapter, term, script, drawn)
        border_index = [block.header.nonce for block in blocks].index(BORDER)
        ordinary, marked = blocks[:border_index], blocks[border_index]
        above = blocks[border_index + 1 :][: _ScriptedFrame.ABOVE]
        if is_reset:
            reset_points = [term.base] if is_stopped else [term.base, *(block.header for block in ordinary)]
            end = Border(random.choice(reset_points), record)  # a `Border` without a certificate is a reset
        else:
            approvals = approvals_of(record, term.draw_minimal_signers(record, random), bench.now // SECOND)
            if above and random.chance(1, 3):
                filler = above[0]
                certificate = term.border_certificate(approvals, filler.inner, witness=filler.header)
            else:
                certificate = term.border_certificate(approvals, marked.inner)
            end = Border(marked.header, record, certificate)
        stages.append(Stage(term, ordinary, marked, above, end, is_stopped))
        term, is_stopped = term.term_after(end), next_is_stopped
    return stages
