"""LLVM IR of the nonce search for processors with SHA-256 instructions; same interface as `sha256_ir`.

Each instruction does two rounds and depends on the previous one, so the rounds of a few nonces are interleaved. LLVM
hoists what all nonces share out of the loop.

The eight state words are in two vectors, in the instructions' order: F E B A and H G D C.

Source: Intel SHA Extensions, 2013.
"""

from collections.abc import Sequence
from typing import TypeAlias

from llvmlite import ir

from raclette.live.miner.sha256_ir import FUNCTION, INITIAL_STATE, ROUND_CONSTANTS, WORD_BITS

_WORD, _LONG = ir.IntType(WORD_BITS), ir.IntType(64)
_FOUR = ir.VectorType(_WORD, 4)
State: TypeAlias = tuple[ir.Value, ir.Value]


def _constant(*words: int) -> ir.Constant:
    return ir.Constant(_FOUR, list(words))


_A, _B, _C, _D, _E, _F, _G, _H = INITIAL_STATE
_INITIAL = _constant(_F, _E, _B, _A), _constant(_H, _G, _D, _C)


class _Emitter:
    def __init__(self, module: ir.Module, builder: ir.IRBuilder) -> None:
        self._builder = builder
        self._instructions = {
            name: ir.Function(module, ir.FunctionType(_FOUR, [_FOUR] * count), f"llvm.x86.sha256{name}")
            for name, count in (("rnds2", 3), ("msg1", 2), ("msg2", 2))
        }

    def _do(self, name: str, *operands: ir.Value) -> ir.Value:
        return self._builder.call(self._instructions[name], operands)

    def pick(self, one: ir.Value, other: ir.Value, *places: int) -> ir.Value:
        """Select four of the two vectors' eight words."""
        return self._builder.shuffle_vector(one, other, ir.Constant(ir.VectorType(_WORD, 4), list(places)))

    def compress(self, messages: Sequence[list[ir.Value]]) -> list[State]:
        """Emit the compression of each message (four vectors of four words) from the initial state."""
        states = [_INITIAL] * len(messages)
        for step in range(0, 64, 4):
            constants = _constant(*ROUND_CONSTANTS[step : step + 4])
            for index, words in enumerate(messages):
                if step >= 16:
                    words.append(self._schedule(words[-4:]))
                one, other = states[index]
                sums = self._builder.add(words[step // 4], constants)
                other = self._do("rnds2", other, one, sums)
                states[index] = self._do("rnds2", one, other, self.pick(sums, sums, 2, 3, 2, 3)), other
        add = self._builder.add
        return [(add(one, _INITIAL[0]), add(other, _INITIAL[1])) for one, other in states]

    def _schedule(self, words: Sequence[ir.Value]) -> ir.Value:
        first, second, third, last = words
        early = self._builder.add(self._do("msg1", first, second), self.pick(third, last, 1, 2, 3, 4))
        return self._do("msg2", early, last)


def search_module(lanes: int) -> ir.Module:
    """Build the function of `sha256_ir.search_module`, with `lanes` interleaved nonces."""
    module = ir.Module(name=FUNCTION)
    function = ir.Function(module, ir.FunctionType(_LONG, [_WORD.as_pointer(), _WORD, _LONG, _WORD]), FUNCTION)
    pointer, low, groups, top = function.args
    entry, loop, again, found, missed = (
        function.append_basic_block(name) for name in ("entry", "loop", "again", "found", "missed")
    )
    before, inside = ir.IRBuilder(entry), ir.IRBuilder(loop)
    words = [before.load(before.gep(pointer, [ir.Constant(_WORD, index)])) for index in range(9)]
    early = []
    for first in (0, 4):
        vector: ir.Value = ir.Constant(_FOUR, ir.Undefined)
        for place in range(4):
            vector = before.insert_element(vector, words[first + place], ir.Constant(_WORD, place))
        early.append(vector)
    late = before.insert_element(_constant(0, 0, 0x80000000, 0), words[8], ir.Constant(_WORD, 0))

    group, nonce = inside.phi(_LONG), inside.phi(_WORD)
    emit = _Emitter(module, inside)
    messages = []
    for lane in range(lanes):
        own = inside.insert_element(late, inside.add(nonce, ir.Constant(_WORD, lane)), ir.Constant(_WORD, 1))
        messages.append([*early, own, _constant(0, 0, 0, 40 * 8)])
    padding = _constant(0x80000000, 0, 0, 0), _constant(0, 0, 0, 32 * 8)
    digests = emit.compress(
        [
            [emit.pick(one, other, 3, 2, 7, 6), emit.pick(one, other, 1, 0, 5, 4), *padding]
            for one, other in emit.compress(messages)
        ]
    )
    hit: ir.Value = ir.Constant(ir.IntType(1), 0)
    for one, _ in digests:
        first_word = inside.extract_element(one, ir.Constant(_WORD, 3))
        hit = inside.or_(hit, inside.icmp_unsigned("<=", first_word, top))
    inside.cbranch(hit, found, again)

    more = ir.IRBuilder(again)
    next_group = more.add(group, ir.Constant(_LONG, 1))
    next_nonce = more.add(nonce, ir.Constant(_WORD, lanes))
    more.cbranch(more.icmp_unsigned("<", next_group, groups), loop, missed)
    ir.IRBuilder(found).ret(group)
    ir.IRBuilder(missed).ret(ir.Constant(_LONG, -1))
    for phi, first, following in ((group, ir.Constant(_LONG, 0), next_group), (nonce, low, next_nonce)):
        phi.add_incoming(first, entry)
        phi.add_incoming(following, again)
    before.branch(loop)
    return module
