"""Trial run that finds a large integer argument used as a size, as in `2 ** n`, `[0] * n` or `sum(range(n))`.

Such an operation is one step and cannot be interrupted, while refusing all large integers would refuse amounts and
times. So the code first runs with integers that charge steps for the size of a result before it is computed. The
result of the trial is discarded.

The trial does not see an integer that was converted (`int(n)`) or stored by an earlier transaction, sizes passed to
other compiled functions (`math.factorial(n)`), and `range` outside the called function.
"""

import builtins
from collections.abc import Callable, Iterator, Mapping, Sequence, Sized
from contextlib import suppress
from types import FunctionType, MethodType
from typing import Any

from raclette.ledgers.steps import RUNNING

# Arguments up to this value need no trial.
SMALL_MAX = 1_000
# Bits of a shifted integer, or items of a repeated sequence, that cost one step.
ITEMS_OF_STEP = 16
_ARITHMETIC = ("add", "sub", "mul", "floordiv", "mod", "pow", "lshift", "rshift", "and", "or", "xor")


def probe_sizes(function: Callable[..., Any], value: Any, arguments: Callable[[Any], Sequence[Any]]) -> None:
    """Try `function(*arguments(value))` if the JSON `value` has a large integer and steps are counted.

    Raises OutOfSteps. Otherwise the trial uses up no steps; `arguments` must give it a state that is discarded.
    """
    steps = RUNNING.get()
    if steps is None or largest_integer(value) <= SMALL_MAX:
        return
    before = steps.used
    with suppress(Exception):
        _with_counted_range(function)(*arguments(_watched(value)))
    steps.spend(0)
    steps.used = before


def largest_integer(value: Any) -> int:
    """Return the largest absolute integer in a JSON value; 0 if it has none."""
    if isinstance(value, Mapping):
        return max(map(largest_integer, value.values()), default=0)
    if isinstance(value, (list, tuple)):
        return max(map(largest_integer, value), default=0)
    return abs(value) if isinstance(value, int) else 0


class _Watched(int):
    """An argument, or an integer computed from one."""


def _watched(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _watched(part) for key, part in value.items()}
    if isinstance(value, list):
        return [_watched(part) for part in value]
    return _Watched(value) if type(value) is int else value


def _spend(count: int) -> None:
    if (steps := RUNNING.get()) is not None:
        steps.spend(max(count, 0))


def _cost(operation: str, left: Any, right: Any) -> int:
    """Return the steps of an operation whose result can be much larger than its operands."""
    if isinstance(left, int) and isinstance(right, int):
        if operation == "pow" and left.bit_length() > 1:
            return left.bit_length() * int(right)
        return int(right) // ITEMS_OF_STEP if operation == "lshift" and left else 0
    items, times = (right, left) if isinstance(left, int) else (left, right)
    return len(items) * int(times) // ITEMS_OF_STEP if operation == "mul" and isinstance(items, Sized) else 0


def _operator(operation: str, *, is_reflected: bool) -> None:
    name = f"__r{operation}__" if is_reflected else f"__{operation}__"

    def apply(self: int, other: Any, *modulus: Any) -> Any:
        if not modulus:
            _spend(_cost(operation, other, self) if is_reflected else _cost(operation, self, other))
        return _watched(getattr(int, name)(self, other, *modulus))

    setattr(_Watched, name, apply)


for _operation in _ARITHMETIC:
    _operator(_operation, is_reflected=False)
    _operator(_operation, is_reflected=True)


class _Range(Sequence[Any]):
    """A `range` that charges a step for each item, also where compiled code such as `sum` iterates."""

    def __init__(self, *bounds: int) -> None:
        self._range = range(*bounds)

    def __len__(self) -> int:
        return len(self._range)

    def __getitem__(self, index: Any) -> Any:
        return self._range[index]

    def __contains__(self, item: object) -> bool:
        return isinstance(item, int) and int(item) in self._range

    def __iter__(self) -> Iterator[int]:
        # `list` and `sorted` allocate for the whole length before they iterate, but do not touch that memory.
        return (_spend(1) or item for item in self._range)  # type: ignore[func-returns-value]

    def __reversed__(self) -> Iterator[int]:
        backwards = self._range[::-1]
        return iter(_Range(backwards.start, backwards.stop, backwards.step))


def _with_counted_range(function: Callable[..., Any]) -> Callable[..., Any]:
    """Return a copy of a function or method in which the name `range` is `_Range`."""
    if isinstance(function, MethodType):
        return MethodType(_with_counted_range(function.__func__), function.__self__)
    if not isinstance(function, FunctionType):
        return function
    names = {**function.__globals__, "__builtins__": {**vars(builtins), "range": _Range}}
    copy = FunctionType(function.__code__, names, function.__name__, function.__defaults__, function.__closure__)
    copy.__kwdefaults__ = function.__kwdefaults__
    return copy
