"""LLVM IR that searches a nonce: sha256d of 40 bytes, many nonces at a time.

This is the proof-of-work search that `kernel.py` compiles. sha256d is SHA-256 applied twice, and the *prehash* is the
hash of a block header without its proof of work.

`search_module` builds the loop, `compress` spells out SHA-256, and `Emitter` turns its operations into instructions.

The message `prehash (32) || nonce (8)` and its padding fill one SHA-256 block; its 32-byte digest fills another. Each
element (*lane*) of a SIMD vector tries its own nonce, and the nonces of one iteration are a *group*. In the first block
only message word 9 (the nonce's low half) varies, so the work that does not depend on it can leave the loop. For that,
each `Value` has the *stage* at which it is known, and an operation runs at the latest stage of its operands:

- CONSTANT: when the IR is built (padding, round constants, initial state): a Python int, folded here;
- SCALAR: when a call begins (prehash, high half of the nonce): one 32-bit operation before the loop;
- LANES: in the loop, one vector operation for all lanes.

Source: FIPS 180-4, sections 4.1.2, 5.3.3 and 6.2.2.
"""

from collections.abc import Callable, Sequence
from enum import IntEnum
from typing import NamedTuple

from llvmlite import ir

FUNCTION = "raclette_search"
WORD_BITS = 32
_MASK = 0xFFFFFFFF


def _primes(count: int) -> list[int]:
    primes: list[int] = []
    candidate = 2
    while len(primes) < count:
        if all(candidate % prime for prime in primes):
            primes.append(candidate)
        candidate += 1
    return primes


def _root(value: int, degree: int) -> int:
    """Return floor(value ** (1 / degree)), by bisection."""
    low, high = 0, 1 << (value.bit_length() // degree + 1)
    while high - low > 1:
        middle = (low + high) // 2
        low, high = (middle, high) if middle**degree <= value else (low, middle)
    return low


# The first 32 fractional bits of the cube roots of the first 64 primes, and of the square roots of the first 8 primes.
# Shifting a prime by 32 bits for each degree shifts its root by 32 bits.
ROUND_CONSTANTS = [_root(prime << 96, 3) & _MASK for prime in _primes(64)]
INITIAL_STATE = [_root(prime << 64, 2) & _MASK for prime in _primes(8)]


class Stage(IntEnum):
    """When a value is known."""

    CONSTANT = 0
    SCALAR = 1
    LANES = 2


class Value(NamedTuple):
    """A 32-bit word: a Python int (CONSTANT) or an IR value."""

    stage: Stage
    content: int | ir.Value


type State = Sequence[Value]


def constant(word: int) -> Value:
    """Return a compile-time constant word."""
    return Value(Stage.CONSTANT, word & _MASK)


class Emitter:
    """Emits 32-bit operations, each at the earliest stage.

    `before` appends to the block before the search loop, and `inside` to the loop's body.
    """

    def __init__(self, module: ir.Module, before: ir.IRBuilder, inside: ir.IRBuilder, lanes: int) -> None:
        self._module = module
        self._before = before
        self._inside = inside
        self._word = ir.IntType(WORD_BITS)
        self._vector = ir.VectorType(self._word, lanes)
        self._lanes = lanes
        # `id` of a scalar IR value -> its broadcast vector, so that each is emitted once.
        self._splats: dict[int, ir.Value] = {}

    def add(self, *terms: Value) -> Value:
        """Emit the sum modulo 2**32. Terms of earlier stages are added first, so that less is left for the loop."""
        total = constant(0)
        for term in sorted(terms, key=lambda value: value.stage):
            total = self._combine(total, term, lambda a, b: a + b, "add")
        return total

    def xor(self, a: Value, b: Value) -> Value:
        """Emit a bitwise exclusive or."""
        return self._combine(a, b, lambda x, y: x ^ y, "xor")

    def and_(self, a: Value, b: Value) -> Value:
        """Emit a bitwise and."""
        return self._combine(a, b, lambda x, y: x & y, "and_")

    def rotate(self, value: Value, bits: int) -> Value:
        """Emit a right rotation, as LLVM's funnel shift `fshr`, which shifts the word joined to a copy of itself."""
        if value.stage is Stage.CONSTANT:
            word = _int(value)
            return constant(word >> bits | word << (WORD_BITS - bits))
        builder, kind = self._builder_and_type(value.stage)
        name = f"llvm.fshr.{'i32' if value.stage is Stage.SCALAR else f'v{self._lanes}i32'}"
        function = self._module.globals.get(name) or ir.Function(self._module, ir.FunctionType(kind, [kind] * 3), name)
        amount = self._literal(bits, kind)
        return Value(value.stage, builder.call(function, [value.content, value.content, amount]))

    def shift(self, value: Value, bits: int) -> Value:
        """Emit a logical right shift."""
        return self._combine(value, constant(bits), lambda x, n: x >> n, "lshr")

    def lanes(self, value: Value) -> ir.Value:
        """Broadcast the word to every lane."""
        if value.stage is Stage.LANES:
            return value.content
        if value.stage is Stage.CONSTANT:
            return self._literal(_int(value), self._vector)
        key = id(value.content)
        if key not in self._splats:
            # Put the scalar into lane 0; a shuffle with a mask of zeros then copies that lane to all.
            undefined = ir.Constant(self._vector, ir.Undefined)
            first = self._before.insert_element(undefined, value.content, ir.Constant(self._word, 0))
            shuffle_mask = ir.Constant(ir.VectorType(self._word, self._lanes), [0] * self._lanes)
            self._splats[key] = self._before.shuffle_vector(first, undefined, shuffle_mask)
        return self._splats[key]

    def _combine(self, a: Value, b: Value, fold: Callable[[int, int], int], operation: str) -> Value:
        """Emit the IRBuilder method `operation` at the later operand's stage; for two constants, compute `fold`."""
        stage = max(a.stage, b.stage)
        if stage is Stage.CONSTANT:
            return constant(fold(_int(a), _int(b)))
        if operation == "add" and a == constant(0):  # `add` starts each sum with 0, which needs no instruction
            return b
        builder, _ = self._builder_and_type(stage)
        return Value(stage, getattr(builder, operation)(self._operand(a, stage), self._operand(b, stage)))

    def _operand(self, value: Value, stage: Stage) -> ir.Value:
        if stage is Stage.LANES:
            return self.lanes(value)
        return self._literal(_int(value), self._word) if value.stage is Stage.CONSTANT else value.content

    def _builder_and_type(self, stage: Stage) -> tuple[ir.IRBuilder, ir.Type]:
        return (self._inside, self._vector) if stage is Stage.LANES else (self._before, self._word)

    def _literal(self, word: int, kind: ir.Type) -> ir.Value:
        return ir.Constant(kind, [word] * self._lanes if kind == self._vector else word)


def _int(value: Value) -> int:
    if not isinstance(value.content, int):
        raise TypeError("not a constant")
    return value.content


def _sigma(emit: Emitter, value: Value, rotations: tuple[int, int], last: Value) -> Value:
    """Emit a sigma function: the XOR of two rotations of `value` with `last`, its third rotation or its shift."""
    first, second = rotations
    return emit.xor(emit.xor(emit.rotate(value, first), emit.rotate(value, second)), last)


def compress(emit: Emitter, message: Sequence[Value], rounds: int = 64) -> list[Value]:
    """Emit the SHA-256 of one padded block of 16 words, and return the digest's 8 words. Names follow FIPS 180-4."""
    words = list(message)
    a, b, c, d, e, f, g, h = initial = [constant(word) for word in INITIAL_STATE]
    for index in range(rounds):
        if index >= 16:
            words.append(_schedule(emit, words, index))
        big_sigma1 = _sigma(emit, e, (6, 11), emit.rotate(e, 25))
        choose = emit.xor(g, emit.and_(e, emit.xor(f, g)))  # Ch: the bit of f where e has 1, else that of g
        t1 = emit.add(h, big_sigma1, choose, constant(ROUND_CONSTANTS[index]), words[index])
        big_sigma0 = _sigma(emit, a, (2, 13), emit.rotate(a, 22))
        majority = emit.xor(emit.and_(a, b), emit.and_(c, emit.xor(a, b)))
        a, b, c, d, e, f, g, h = emit.add(t1, big_sigma0, majority), a, b, c, emit.add(d, t1), e, f, g
    return [emit.add(old, new) for old, new in zip(initial, (a, b, c, d, e, f, g, h), strict=True)]


def _schedule(emit: Emitter, words: Sequence[Value], index: int) -> Value:
    """Emit word `index` of the message schedule."""
    back_15, back_2 = words[index - 15], words[index - 2]
    sigma0 = _sigma(emit, back_15, (7, 18), emit.shift(back_15, 3))
    sigma1 = _sigma(emit, back_2, (17, 19), emit.shift(back_2, 10))
    return emit.add(words[index - 16], sigma0, words[index - 7], sigma1)


def search_module(lanes: int) -> ir.Module:
    """Build `int64 raclette_search(const uint32 *words, uint32 low, uint64 groups, uint32 top)`.

    `words` are message words 0..8 (prehash and the nonce's high half) as native integers. It tries `groups` groups of
    `lanes` nonces whose low halves start at `low`, and returns the index of the first group in which a digest's first
    word is at most `top`, or -1. The digest's other words are not compared, so the caller must check that group.

    `top` is the highest 32 bits of the proof-of-work target. The first group is tried even if `groups` is 0. The low
    halves wrap around at 2**32 without a carry into the high half.
    """
    word, long = ir.IntType(WORD_BITS), ir.IntType(64)
    module = ir.Module(name=FUNCTION)
    signature = ir.FunctionType(long, [word.as_pointer(), word, long, word])
    function = ir.Function(module, signature, FUNCTION)
    pointer, low, groups, top = function.args
    # `entry` runs once, `loop` hashes one group, `again` advances to the next, and the last two return.
    entry, loop, again, found, missed = (
        function.append_basic_block(name) for name in ("entry", "loop", "again", "found", "missed")
    )
    before, inside = ir.IRBuilder(entry), ir.IRBuilder(loop)
    emit = Emitter(module, before, inside, lanes)
    # The message words that all lanes share: eight of the prehash, and the nonce's high half.
    shared = [Value(Stage.SCALAR, before.load(before.gep(pointer, [ir.Constant(word, index)]))) for index in range(9)]
    vector = ir.VectorType(word, lanes)
    lane_offsets = ir.Constant(vector, list(range(lanes)))
    first_nonces = before.add(emit.lanes(Value(Stage.SCALAR, low)), lane_offsets)
    limit = emit.lanes(Value(Stage.SCALAR, top))

    # The loop's variables: the index of the group, and the low half of each lane's nonce.
    group, nonces = inside.phi(long), inside.phi(vector)
    # SHA-256's padding is a 1 bit, zeros, and the message's length in bits.
    padding = [constant(0x80000000), *[constant(0)] * 4, constant(40 * 8)]
    inner = compress(emit, [*shared, Value(Stage.LANES, nonces), *padding])
    padding = [constant(0x80000000), *[constant(0)] * 6, constant(32 * 8)]
    digest = compress(emit, [*inner, *padding])
    hits = inside.icmp_unsigned("<=", emit.lanes(digest[0]), limit)
    mask = inside.bitcast(hits, ir.IntType(lanes))  # one bit for each lane
    inside.cbranch(inside.icmp_unsigned("!=", mask, ir.Constant(mask.type, 0)), found, again)

    advance = ir.IRBuilder(again)
    next_group = advance.add(group, ir.Constant(long, 1))
    next_nonces = advance.add(nonces, ir.Constant(vector, [lanes] * lanes))
    advance.cbranch(advance.icmp_unsigned("<", next_group, groups), loop, missed)
    ir.IRBuilder(found).ret(group)
    ir.IRBuilder(missed).ret(ir.Constant(long, -1))

    # The loop's variables get their first values from `entry`, and all later ones from `again`.
    group.add_incoming(ir.Constant(long, 0), entry)
    group.add_incoming(next_group, again)
    nonces.add_incoming(first_nonces, entry)
    nonces.add_incoming(next_nonces, again)
    before.branch(loop)  # only now, since `compress` has also appended its SCALAR operations to `entry`
    return module
