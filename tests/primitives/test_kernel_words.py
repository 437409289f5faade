"""Differential test of the kernel compiler: random functions give the same results compiled and interpreted."""

import ctypes
import operator
from pathlib import Path

import pytest

from raclette.compiler.kernels.translate import translate
from raclette.compiler.machine_code import MachineCode
from raclette.primitives.randomness import Random

HEAD = """
from __future__ import annotations
from raclette.primitives.kernel import *
from raclette.primitives.kernel import u8, u32, u64, u128, u256
TABLE = (3, 1 << 63, 0, 7, 2**64 - 1)
"""
WIDTHS = (8, 32, 64, 128, 256)
# Compiling them is what takes time.
FUNCTIONS = 8
ANSWERS = {
    "+": operator.add,
    "-": operator.sub,
    "*": operator.mul,
    "&": operator.and_,
    "|": operator.or_,
    "^": operator.xor,
    "<<": lambda a, b: a << b if b < 512 else 0,
    ">>": lambda a, b: a >> min(b, 512),
    "//": lambda a, b: a // b if b else 0,
    "%": lambda a, b: a % b if b else 0,
}


class Word:
    """A fixed-width integer that wraps around, as the kernel language specifies."""

    def __init__(self, value, bits):
        self.value, self.bits = int(value) % 2**bits, bits

    def __index__(self):
        return self.value

    def __bool__(self):
        return self.value != 0

    def __eq__(self, other):
        return self.value == int(other)

    def __invert__(self):
        return Word(~self.value, self.bits)

    __hash__ = None
    __int__ = __index__


def _answering(answer, swapped):
    def method(self, other):
        left, right = (int(other), self.value) if swapped else (self.value, int(other))
        return Word(answer(left, right), self.bits)

    return method


NAMES = ("add", "sub", "mul", "and", "or", "xor", "lshift", "rshift", "floordiv", "mod")
for _name, _answer in zip(NAMES, ANSWERS.values(), strict=True):
    setattr(Word, f"__{_name}__", _answering(_answer, swapped=False))
    setattr(Word, f"__r{_name}__", _answering(_answer, swapped=True))


def _comparing(compare):
    return lambda self, other: compare(self.value, int(other))


for _name in ("lt", "le", "gt", "ge"):
    setattr(Word, f"__{_name}__", _comparing(getattr(operator, _name)))

PYTHON = {f"u{bits}": lambda value, bits=bits: Word(value, bits) for bits in WIDTHS} | {
    "range": lambda *ends: (Word(value, 64) for value in range(*map(int, ends))),
    "unrolled": range,
}


class Author:
    """A generator of random kernel functions. Variables are a letter and a width: `a64`, `b64`, `a256`."""

    def __init__(self, seed):
        self.random = Random(seed)

    def value(self, bits, depth):
        random = self.random
        if not depth or random.chance(1, 5):
            return random.choice((f"a{bits}", f"b{bits}", f"b{bits}", str(random.choice((0, 1, 5, 2**bits - 1)))))
        match random.below(10):
            case 0:
                return f"u{bits}({self.variable(random.choice(WIDTHS), depth)})"
            case 1:
                return f"u{bits}({self.truth(depth - 1)})"
            case 2:
                return f"({self.variable(bits, depth)} if {self.truth(depth - 1)} else {self.value(bits, depth - 1)})"
            case 3 if bits == 64:
                return (
                    f"TABLE[u64({self.variable(random.choice(WIDTHS), depth)}) % 5]"
                    if random.chance(1, 2)
                    else "TABLE[2]"
                )
            case 4:
                return f"(~{self.variable(bits, depth)})"
            case 5 | 6:
                sign, count = random.choice(("<<", ">>")), self.value(random.choice(WIDTHS), depth - 1)
                return f"({self.variable(bits, depth)} {sign} {count})"
        signs = "+-*&|^" if bits > 64 else ("+", "-", "*", "&", "|", "^", "//", "%")
        return f"({self.variable(bits, depth)} {random.choice(signs)} {self.value(bits, depth - 1)})"

    def variable(self, bits, depth):
        """Return an expression of a fixed width, which a constant does not have."""
        return f"(a{bits} ^ {self.value(bits, depth - 1)})" if depth > 1 else f"b{bits}"

    def truth(self, depth):
        random = self.random
        bits = random.choice(WIDTHS)
        if depth > 0 and random.chance(1, 3):
            return f"({self.truth(depth - 1)} {random.choice(('and', 'or'))} {self.truth(depth - 1)})"
        match random.below(6):
            case 0:
                return f"(not {self.truth(depth - 1)})"
            case 1:
                return f"(a{bits} {random.choice(('in', 'not in'))} (3, b{bits}, 0, 3))"
            case 2:
                return f"(3 < a{bits} {random.choice(('<', '>=', '!='))} b{bits})"
        return (
            f"({self.variable(bits, depth)} {random.choice(('==', '!=', '<', '<=', '>', '>='))} {self.value(bits, 1)})"
        )

    def statements(self, depth, indent, in_loop=False):
        lines = []
        for _ in range(self.random.between(1, 4)):
            lines += self.statement(depth, in_loop)
        return [indent * " " + line for line in lines]

    def statement(self, depth, in_loop):
        random = self.random
        bits = random.choice(WIDTHS)
        name = f"{random.choice('ab')}{bits}"
        match random.below(12) if depth else 11:
            case 0 | 1:
                body, other = self.statements(depth - 1, 4, in_loop), self.statements(depth - 1, 4, in_loop)
                return [f"if {self.truth(2)}:", *body, "else:", *other]
            case 2 | 3:
                ends = f"a8 & 3, {random.below(9)}" if random.chance(1, 2) else f"u64({random.below(5)})"
                ends = ends.replace("a8 & 3", "a64 & 3")
                return [f"for i in range({ends}):", *self.statements(depth - 1, 4, True), "    b64 += i", "b64 ^= i"]
            case 4:
                step = f"j{depth}"
                return [f"for {step} in unrolled(3):", *self.statements(depth - 1, 4, True), f"    {name} += {step}"]
            case 5:
                body = [f"case {number}:" for number in ("0 | 1", "5", "_")]
                inner = [self.statements(depth - 1, 8, in_loop) for _ in body]
                return [
                    f"match {name}:",
                    *(x for case, part in zip(body, inner, strict=True) for x in (f"    {case}", *part)),
                ]
            case 6 if in_loop:
                return [f"if {self.truth(1)}:", f"    {random.choice(('break', 'continue'))}"]
            case 7:
                return [f"a{bits}, b{bits} = b{bits}, {self.variable(bits, 2)}"]
            case 8:
                return [f"{name} {random.choice('+-*&|^')}= {self.value(bits, 2)}"]
        return [f"{name} = {self.variable(bits, 3)}"]

    def function(self, name):
        firsts = [f"    a{bits} = u{bits}(x)\n    b{bits} = u{bits}(y)" for bits in WIDTHS]
        firsts.append("    i = u64(0)")
        sums = " ^ ".join(f"u64({letter}{bits})" for letter in "ab" for bits in WIDTHS)
        body = "\n".join([*firsts, *self.statements(2, 4)])
        return f"@exported\ndef {name}(x: u64, y: u64) -> u64:\n{body}\n    return {sums} ^ u64(a256 >> 190)\n"


@pytest.mark.slow
def test_random_functions_compute_the_same_compiled_as_in_python(tmp_path: Path, monkeypatch) -> None:
    names = [f"f{seed}" for seed in range(FUNCTIONS)]
    texts = [Author(seed).function(name) for seed, name in enumerate(names)]
    (tmp_path / "made_up_kernel.py").write_text(HEAD + "\n".join(texts))
    monkeypatch.syspath_prepend(tmp_path)
    module = __import__("made_up_kernel")
    code = MachineCode("test", "", lambda: translate([module]), tmp_path)
    for name, text in zip(names, texts, strict=True):
        compiled = code.function(name, ctypes.c_uint64, ctypes.c_uint64, ctypes.c_uint64)
        python = getattr(module, name)
        vars(module).update(PYTHON)
        for x, y in ((0, 0), (5, 3), (2**64 - 1, 2**63 + 1)):
            assert compiled(x, y) == int(python(Word(x, 64), Word(y, 64))), f"{text}\nfor {x}, {y}"
