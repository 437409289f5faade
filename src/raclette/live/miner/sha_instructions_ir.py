"""LLVM IR of the nonce search for processors with SHA-256 instructions; same interface as `sha256_ir`.

The proof-of-work search hashes 40 bytes twice with SHA-256: a block header's 32-byte *prehash*, then a 64-bit nonce.
`kernel.py` compiles and calls the code.

Each instruction does two rounds and depends on the previous one, so the rounds of a few nonces are interleaved. LLVM
hoists what all nonces share out of the loop.

The eight state words are in two vectors, in the instructions' order: F E B A and H G D C.

Source: Intel SHA Extensions, 2013.
"""

from collections.abc import Sequence

from llvmlite import ir

from raclette.live.miner.sha256_ir import FUNCTION, INITIAL_STATE, ROUND_CONSTANTS, WORD_BITS

_WORD, _LONG = ir.IntType(WORD_BITS), ir.IntType(64)
_FOUR = ir.VectorType(_WORD, 4)
# (ABEF, CDGH), as Intel names them: from the highest element down, so A is element 3 of the first vector.
type State = tuple[ir.Value, ir.Value]


def _constant(*words: int) -> ir.Constant:
    return ir.Constant(_FOUR, list(words))


_A, _B, _C, _D, _E, _F, _G, _H = INITIAL_STATE
_INITIAL = _constant(_F, _E, _B, _A), _constant(_H, _G, _D, _C)


class _Emitter:
    """An emitter of SHA-256 on vectors of four 32-bit words, by the x86 intrinsics."""

    def __init__(self, module: ir.Module, builder: ir.IRBuilder) -> None:
        self._builder = builder
        self._instructions = {
            name: ir.Function(module, ir.FunctionType(_FOUR, [_FOUR] * arity), f"llvm.x86.sha256{name}")
            for name, arity in (("rnds2", 3), ("msg1", 2), ("msg2", 2))
        }

    def _intrinsic(self, name: str, *operands: ir.Value) -> ir.Value:
        return self._builder.call(self._instructions[name], operands)

    def pick(self, one: ir.Value, other: ir.Value, *places: int) -> ir.Value:
        """Select four words by their indexes `places`: 0 to 3 are those of `one`, and 4 to 7 those of `other`."""
        return self._builder.shuffle_vector(one, other, ir.Constant(ir.VectorType(_WORD, 4), list(places)))

    def compress(self, messages: Sequence[list[ir.Value]]) -> list[State]:
        """Emit the compression of each message (four vectors of four words) from the initial state.

        The lists in `messages` are extended in place with their message schedules.
        """
        states = [_INITIAL] * len(messages)
        for first_round in range(0, 64, 4):
            constants = _constant(*ROUND_CONSTANTS[first_round : first_round + 4])
            for index, words in enumerate(messages):
                if first_round >= 16:
                    words.append(self._schedule(words[-4:]))
                abef, cdgh = states[index]
                sums = self._builder.add(words[first_round // 4], constants)
                # Four rounds. `rnds2` uses the low two sums and returns the new ABEF, while the old ABEF becomes CDGH.
                # So the two variables swap roles after the first call, and swap back after the second.
                cdgh = self._intrinsic("rnds2", cdgh, abef, sums)
                states[index] = self._intrinsic("rnds2", abef, cdgh, self.pick(sums, sums, 2, 3, 2, 3)), cdgh
        add = self._builder.add
        return [(add(abef, _INITIAL[0]), add(cdgh, _INITIAL[1])) for abef, cdgh in states]

    def _schedule(self, words: Sequence[ir.Value]) -> ir.Value:
        """Emit the next four words of the message schedule from the previous sixteen."""
        first, second, third, last = words
        # `msg1` and `msg2` add the two sigma terms. The `pick` supplies the words from seven positions back.
        partial = self._builder.add(self._intrinsic("msg1", first, second), self.pick(third, last, 1, 2, 3, 4))
        return self._intrinsic("msg2", partial, last)


def search_module(lanes: int) -> ir.Module:
    """Build `int64 raclette_search(const uint32 *words, uint32 low, uint64 groups, uint32 top)`.

    `words` are the prehash's eight words and the nonce's high half. The function tries `groups` groups of `lanes`
    interleaved nonces, whose low halves start at `low`. It returns the index of the first group in which a digest's
    first word is at most `top`, or -1.
    """
    module = ir.Module(name=FUNCTION)
    function = ir.Function(module, ir.FunctionType(_LONG, [_WORD.as_pointer(), _WORD, _LONG, _WORD]), FUNCTION)
    pointer, low, groups, top = function.args
    entry, loop, again, found, missed = (
        function.append_basic_block(name) for name in ("entry", "loop", "again", "found", "missed")
    )
    # `setup` emits the code that runs once before the loop, and `body` the code that tries one group.
    setup, body = ir.IRBuilder(entry), ir.IRBuilder(loop)
    words = [setup.load(setup.gep(pointer, [ir.Constant(_WORD, index)])) for index in range(9)]
    prehash = []
    for first in (0, 4):
        vector: ir.Value = ir.Constant(_FOUR, ir.Undefined)
        for element in range(4):
            vector = setup.insert_element(vector, words[first + element], ir.Constant(_WORD, element))
        prehash.append(vector)
    # Message words 8 to 11: the nonce's high half, a gap for its low half, and the start of SHA-256's padding (a 1 bit,
    # zeros, and the message's length in bits).
    template = setup.insert_element(_constant(0, 0, 0x80000000, 0), words[8], ir.Constant(_WORD, 0))

    group, nonce = body.phi(_LONG), body.phi(_WORD)  # the loop's variables; `nonce` is a low half
    emit = _Emitter(module, body)
    messages = []
    for lane in range(lanes):
        nonce_words = body.insert_element(template, body.add(nonce, ir.Constant(_WORD, lane)), ir.Constant(_WORD, 1))
        messages.append([*prehash, nonce_words, _constant(0, 0, 0, 40 * 8)])
    padding = _constant(0x80000000, 0, 0, 0), _constant(0, 0, 0, 32 * 8)
    # Reorder each first digest into A B C D and E F G H, and hash it again.
    digests = emit.compress(
        [
            [emit.pick(abef, cdgh, 3, 2, 7, 6), emit.pick(abef, cdgh, 1, 0, 5, 4), *padding]
            for abef, cdgh in emit.compress(messages)
        ]
    )
    hit: ir.Value = ir.Constant(ir.IntType(1), 0)
    for abef, _ in digests:
        first_word = body.extract_element(abef, ir.Constant(_WORD, 3))
        hit = body.or_(hit, body.icmp_unsigned("<=", first_word, top))
    body.cbranch(hit, found, again)

    advance = ir.IRBuilder(again)
    next_group = advance.add(group, ir.Constant(_LONG, 1))
    next_nonce = advance.add(nonce, ir.Constant(_WORD, lanes))
    advance.cbranch(advance.icmp_unsigned("<", next_group, groups), loop, missed)
    ir.IRBuilder(found).ret(group)
    ir.IRBuilder(missed).ret(ir.Constant(_LONG, -1))
    for phi, first, following in ((group, ir.Constant(_LONG, 0), next_group), (nonce, low, next_nonce)):
        phi.add_incoming(first, entry)
        phi.add_incoming(following, again)
    setup.branch(loop)
    return module
