"""SIMD operations on four 64-bit lanes.

Between operations a vector is one 256-bit integer, so the rest of the translator needs no vector type.
"""

import ast

from raclette.compiler.kernels.flow import ARITHMETIC
from raclette.compiler.kernels.writer import Value, Writer
from raclette.primitives.kernel import Lanes

COUNT = 4
BITS = 64 * COUNT
_VECTOR = f"<{COUNT} x i64>"
_LOWER_HALF = 2**32 - 1
# The same for numbers of any width.
BY_LANE = ARITHMETIC | {ast.RShift: "lshr"}


class LaneWriter(Writer):
    """The IR builder for lane-wise operations."""

    def _vector(self, value: Value) -> str:
        """Return a value as a vector operand; a constant is broadcast."""
        if not value.bits:
            number = int(value.text) & (1 << 64) - 1
            return "<" + ", ".join([f"i64 {number}"] * COUNT) + ">"
        if value.record is not Lanes:
            self._wrong("lanes can be combined only with lanes and constants")
        return self._emit(f"bitcast i{BITS} {value.text} to {_VECTOR}", BITS).text

    def _lanes(self, instruction: str) -> Value:
        """Emit a vector instruction and return its result as a 256-bit value."""
        return self._emit(f"bitcast {_VECTOR} {self._named(instruction)} to i{BITS}", BITS, Lanes)

    def _by_lane(self, operator: ast.operator, left: Value, right: Value) -> Value:
        what = BY_LANE.get(type(operator))
        if what is None:
            self._wrong(f"{type(operator).__name__} is not for lanes")
        if what in ("shl", "lshr"):
            if right.bits:
                self._wrong("lanes are shifted by a constant")
            if int(right.text) >= 64:
                return self._spread(Value("0", 0))
        a, b = self._vector(left), self._vector(right)
        if what == "mul":  # the processor has no wider one
            half = self._vector(Value(str(_LOWER_HALF), 0))
            a, b = (self._named(f"and {_VECTOR} {side}, {half}") for side in (a, b))
        return self._lanes(f"{what} {_VECTOR} {a}, {b}")

    def _spread(self, value: Value) -> Value:
        """Broadcast a word to all lanes."""
        if not value.bits:
            return self._lanes(f"or {_VECTOR} {self._vector(value)}, zeroinitializer")
        first = self._named(f"insertelement {_VECTOR} zeroinitializer, i64 {self._as(value, 64).text}, i64 0")
        return self._lanes(f"shufflevector {_VECTOR} {first}, {_VECTOR} {first}, <{COUNT} x i32> zeroinitializer")

    def _load_lanes(self, address: Value) -> list[Value]:
        return [self._lanes(f"load {_VECTOR}, ptr {self._pointer(address)}, align 8")]

    def _store_lanes(self, address: Value, value: Value) -> list[Value]:
        self._do(f"store {_VECTOR} {self._vector(value)}, ptr {self._pointer(address)}, align 8")
        return []

    def _choose_lanes(self, left: Value, right: Value, *places: Value) -> list[Value]:
        chosen = ", ".join(f"i32 {self._number(place)}" for place in places)
        sides = f"{_VECTOR} {self._vector(left)}, {_VECTOR} {self._vector(right)}"
        return [self._lanes(f"shufflevector {sides}, <{COUNT} x i32> <{chosen}>")]
