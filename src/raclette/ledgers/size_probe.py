"""Trial run that finds a large integer argument used as a size, as in `2 ** n`, `[0] * n` or `sum(range(n))`.

A node limits user code, such as a custom ledger's methods, by counting *steps*: executed lines (`ledgers.steps`). But
`2 ** n` is one step and cannot be interrupted, while refusing all large integers would refuse amounts and times. So
the code first runs with *watched* integers, which charge steps for the size of a result before it is computed. The
result of the trial is discarded. With the argument n = 10**9, for example, `balance + n` costs nothing extra, whereas
`2 ** n` calls `_WatchedInt.__rpow__`, which charges 2 * 10**9 steps and so raises OutOfSteps instead of computing.

The trial does not see an integer that an earlier transaction stored, or sizes passed to other compiled functions
(`math.factorial(n)`). It replaces the builtins `range`, `int` and `type` only in the tried function, and in helpers
of the same module that are reached by their name or through `self`.

Arithmetic on watched integers is slow, so an endless loop takes long to reach the step limit. Where nodes need not
agree on the result (`Steps.is_local`: admission to the mempool, proposals, queries), a trial has up to three runs:

1. With watched integers, aborted after `OPERATIONS_MAX` operations. If it ends before that, the trial is over.
2. With plain integers, which exposes an endless loop quickly. Of the sizes, only those of `range` are charged.
3. With watched integers again, to the end. Where nodes must agree, this is the only run.

Admission and proposals (`Steps.is_screening`) also charge for `round`, and for slices and searches of a `range`.
Validation does not, since stored blocks were judged without that.
"""

import builtins
from collections.abc import Callable, Iterator, Mapping, Sequence, Sized
from contextlib import suppress
from copy import deepcopy
from types import FunctionType, MethodType
from typing import Any, cast

from raclette.ledgers.steps import ITEMS_PER_STEP, RUNNING, OutOfSteps, limited_steps, spend

# No trial is made unless an integer argument exceeds this in absolute value.
SMALL_MAX = 1_000
# Operations on watched integers after which a local trial is aborted for the plain run: a few hundredths of a second.
OPERATIONS_MAX = 30_000
# What `charge_size` charges per item of a list or dictionary. It is not the inverse of `ITEMS_PER_STEP`, which prices
# much cheaper units: characters, bits, and items of a repeated sequence.
STEPS_PER_ITEM = 4
# The operators that `_WatchedInt` overrides; "add" stands for `__add__` and `__radd__`.
_ARITHMETIC = ("add", "sub", "mul", "floordiv", "mod", "divmod", "pow", "lshift", "rshift", "and", "or", "xor")
_UNARY = ("abs", "neg", "pos", "invert", "round")


class _TrialAborted(BaseException):
    """End of a trial's first run, which has reached `OPERATIONS_MAX`."""


def probe_sizes(function: Callable[..., Any], value: Any, arguments: Callable[[Any], Sequence[Any]]) -> None:
    """Try `function(*arguments(value))` if the JSON `value` has a large integer and steps are counted.

    Raises OutOfSteps if the trial exceeds the limit; otherwise it uses up no steps. `arguments` is called before each
    run with a copy of `value`. It returns the function's arguments, including a state whose changes are discarded.
    """
    steps = limited_steps()  # the step counter of the running call; None if it has no limit
    if steps is None:
        return
    # A float needs a trial because `12.5 in range(n)` compares it with every item.
    if largest_integer(value) <= SMALL_MAX and not (steps.is_screening and _may_search_range(function, value)):
        return
    used_before = steps.used
    watched_builtins: dict[str, Any] = {"range": _ChargingRange, "int": _WatchedInt, "type": _trial_type}
    if steps.is_screening:
        watched_builtins |= {"range": _ScreeningRange, "round": _charging_round}
    # The runs still to do, as (replaced builtins, copy of `value`).
    runs = [(watched_builtins, _watched_copy(value))]
    steps.operations_left = OPERATIONS_MAX if steps.is_local else 0  # 0 means that the trial is never aborted
    while runs:
        replaced, trial_value = runs.pop(0)
        try:
            # The function's own errors are left to the real run. `OutOfSteps` and `_TrialAborted` pass through, since
            # neither is an `Exception`.
            with suppress(Exception):
                _with_builtins(function, replaced)(*arguments(trial_value))
        except _TrialAborted:
            # Queue the second and third run. `uncounted` makes the copy without charging steps.
            runs = [
                ({"range": watched_builtins["range"]}, steps.uncounted(deepcopy, value)),
                (watched_builtins, _watched_copy(value)),
            ]
        # The function may have caught `OutOfSteps`. Restore the trace function that counts lines, which Python removes
        # when it raises. Spending nothing then raises again if the limit was exceeded.
        steps.resume()
        steps.spend(0)
        steps.used = used_before  # each run, and the real call, gets the same budget
        steps.operations_left = 0  # only the first run can be aborted


def charge_size(value: Any) -> None:
    """Spend the steps for encoding a JSON value, before it is encoded. Raises OutOfSteps.

    A value such as `[[0] * n] * n` is cheap to build but large as text, so a shared part is charged at each occurrence.
    A string costs one step per `ITEMS_PER_STEP` characters.
    """
    if not limited_steps():
        return
    parts = [value]
    while parts:
        part = parts.pop()
        if isinstance(part, str):
            spend(len(part) // ITEMS_PER_STEP)
        elif isinstance(part, (dict, list, tuple)):
            spend(len(part) * STEPS_PER_ITEM)
            parts += [*part, *part.values()] if isinstance(part, dict) else part  # a dictionary's keys count too


def largest_integer(value: Any) -> int:
    """Return the largest absolute integer in a JSON value; 0 if it has none."""
    if isinstance(value, Mapping):
        return max(map(largest_integer, value.values()), default=0)
    if isinstance(value, (list, tuple)):
        return max(map(largest_integer, value), default=0)
    return abs(value) if isinstance(value, int) else 0


class _AnyInteger(type):
    """Metaclass that keeps `isinstance(x, int)` true for plain integers while `_WatchedInt` replaces `int`."""

    def __instancecheck__(cls, value: object) -> bool:
        return isinstance(value, int)


class _WatchedInt(int, metaclass=_AnyInteger):
    """An integer argument, or a value computed from it. This class replaces the builtin `int` in the trial.

    `_install_operator` adds its arithmetic methods.
    """


def _trial_type(value: object) -> type:
    """Replace `type` in the trial, so that `type(x) is int` holds for plain and watched integers."""
    return _WatchedInt if type(value) is int else type(value)


def _watched_copy(value: Any) -> Any:
    """Return a copy of a JSON value in which all integers are watched."""
    if isinstance(value, dict):
        return {key: _watched_copy(part) for key, part in value.items()}
    if type(value) in (list, tuple):
        return type(value)(map(_watched_copy, value))
    return _WatchedInt(value) if type(value) is int else value


def _operation_steps(operation: str, left: Any, right: Any) -> int:
    """Return the steps of an operation whose result can be much larger than its operands.

    A power costs about a step per bit of its result, unless its base is 0, 1 or -1. A left shift costs a step per
    `ITEMS_PER_STEP` added bits, and repeating a sequence costs a step per that many items. All else costs 0.
    """
    if isinstance(left, int) and isinstance(right, int):
        if operation == "pow" and left.bit_length() > 1:
            return left.bit_length() * int(right)
        if operation == "lshift" and left:
            return int(right) // ITEMS_PER_STEP
        return 0
    # One operand is no integer, as in `n * [0]` or `[0] * n`.
    items, times = (right, left) if isinstance(left, int) else (left, right)
    if operation == "mul" and isinstance(items, Sized):
        return len(items) * int(times) // ITEMS_PER_STEP
    return 0


def _install_operator(operation: str, *, is_reflected: bool) -> None:
    """Give `_WatchedInt` a method such as `__mul__` or `__rmul__` that charges steps and returns a watched result."""
    name = f"__r{operation}__" if is_reflected else f"__{operation}__"

    compute = getattr(int, name)

    def apply(self: int, *others: Any) -> Any:
        # Every call of a Python function runs the step counter's slow hook, so avoid helpers here.
        if (steps := RUNNING.get()) is not None and steps.operations_left:  # the running call's counter
            steps.operations_left -= 1
            if not steps.operations_left:
                raise _TrialAborted
        if len(others) == 1:  # otherwise it is a unary operation or `pow` with a modulus, whose results stay small
            other = others[0]
            # Only powers, left shifts and the repetition of a sequence are charged.
            if operation in ("pow", "lshift") or not isinstance(other, int):
                left, right = (other, self) if is_reflected else (self, other)
                spend(_operation_steps(operation, left, right))
        result = compute(self, *others)
        # Other results include the pair from `divmod`, and NotImplemented, upon which Python repeats a sequence itself.
        return _WatchedInt(result) if type(result) is int else _watched_copy(result)

    setattr(_WatchedInt, name, apply)


for _operation in _ARITHMETIC + _UNARY:
    _install_operator(_operation, is_reflected=False)
for _operation in _ARITHMETIC:
    _install_operator(_operation, is_reflected=True)


class _ChargingRange(Sequence[Any]):
    """A `range` that charges a step for each item, also where compiled code such as `sum` iterates."""

    def __init__(self, *bounds: int) -> None:
        self._range = range(*bounds)

    def __len__(self) -> int:
        return len(self._range)

    def __getitem__(self, index: Any) -> Any:
        return self._range[index]

    def __contains__(self, item: object) -> bool:
        # `range` tests a plain int at once, but would compare a watched one with each item.
        return isinstance(item, int) and int(item) in self._range

    def __iter__(self) -> Iterator[int]:
        # Charging item by item suffices: `list` and `sorted` allocate for the whole length before they iterate, but do
        # not touch that memory.
        steps = limited_steps()
        for item in self._range:
            if steps is not None:
                steps.used += 1  # `steps.spend(1)`, without the cost of a call
                if steps.used > steps.limit:
                    raise OutOfSteps(steps)
            yield item

    def __reversed__(self) -> Iterator[int]:
        backwards = self._range[::-1]
        return iter(_ChargingRange(backwards.start, backwards.stop, backwards.step))


class _ScreeningRange(_ChargingRange):
    """A `range` that also charges for its slices, and for the search of anything but an integer."""

    def __getitem__(self, index: Any) -> Any:
        part = self._range[index]
        return _Slice(part.start, part.stop, part.step) if isinstance(part, range) else part

    def __contains__(self, item: object) -> bool:
        if not isinstance(item, int):
            bounds = self._range
            is_member = isinstance(item, float) and item.is_integer() and int(item) in bounds
            end = int(cast(float, item)) if is_member else bounds.stop
            spend((end - bounds.start) // bounds.step // ITEMS_PER_STEP)
        return super().__contains__(item)


class _Slice(_ScreeningRange):
    """A slice of a range. In validation's trial that is a real `range`, so this must take code along the same path."""

    def __getattr__(self, name: str) -> Any:
        return getattr(self._range, name)

    def __contains__(self, item: object) -> bool:
        return super().__contains__(item) or (not isinstance(item, int) and item in self._range)

    def __eq__(self, other: object) -> bool:
        return self._range == other

    def __hash__(self) -> int:
        return hash(self._range)


def _charging_round(number: Any, ndigits: Any = None) -> Any:
    """Replace `round`, which computes 10 ** -ndigits for an integer."""
    if isinstance(number, int) and isinstance(ndigits, int):
        spend(_operation_steps("pow", 10, -int(ndigits)))
    return round(number, ndigits)


def _may_search_range(function: Callable[..., Any], value: Any) -> bool:
    """Return whether the function names `range`, and the JSON value has a float."""
    parts = [value] if "range" in getattr(getattr(function, "__code__", None), "co_names", ()) else []
    for part in parts:  # the list grows during the loop
        if isinstance(part, (dict, list, tuple)):
            parts += part.values() if isinstance(part, dict) else part
    return float in map(type, parts)


def _with_builtins(function: Callable[..., Any], replaced: Mapping[str, Any]) -> Any:
    """Return a copy of a function or method in which it and its module's helpers have the `replaced` builtins.

    A function finds its builtins through its globals. So the module's functions are recreated over a copy of those,
    `trial_globals`, where they also find each other. The real module is not patched.
    """
    module_globals = getattr(function, "__globals__", {})
    trial_globals = {"__builtins__": {**vars(builtins), **replaced}}

    def rebind(member: Any) -> Any:
        """Rebind a function or method of the user's module to `trial_globals`; return anything else unchanged."""
        if type(member) is MethodType and getattr(member, "__globals__", None) is module_globals:
            return MethodType(rebind(member.__func__), _SelfProxy(member.__self__, rebind))
        if type(member) is not FunctionType or member.__globals__ is not module_globals:
            return member
        copied = FunctionType(member.__code__, trial_globals, member.__name__, member.__defaults__, member.__closure__)
        copied.__kwdefaults__, copied.__dict__ = member.__kwdefaults__, member.__dict__
        return copied

    # Update in place: the copied functions refer to this very dictionary.
    trial_globals |= {name: rebind(member) for name, member in dict(module_globals).items() if name != "__builtins__"}
    return rebind(function)


class _SelfProxy:
    """Stand-in for `self` in the trial. It rebinds each method that is looked up to the replaced builtins."""

    def __init__(self, target: object, rebind: Callable[[Any], Any]) -> None:
        object.__setattr__(self, "parts", (target, rebind))  # bypasses the forwarding to `target` below

    def __getattribute__(self, name: str) -> Any:
        target, rebind = object.__getattribute__(self, "parts")
        return rebind(getattr(target, name))

    def __setattr__(self, name: str, value: object) -> None:
        target, _ = object.__getattribute__(self, "parts")
        setattr(target, name, value)
