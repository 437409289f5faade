"""Tests that steps count as by `sys.settrace`, in a process of any age, and that a failed counter is no verdict."""

import subprocess
import sys
import textwrap
from concurrent.futures import ThreadPoolExecutor

import pytest

from raclette.ledgers import steps as steps_module
from raclette.ledgers.size_probe import probe_sizes
from raclette.ledgers.steps import CALLS_CHECKED, Steps
from raclette.ledgers.user_code import TooLarge, call_user_code

CONSTRUCTS = [
    "for i in range(9): pass",
    "i = 0\nwhile i < 9:\n    i += 1\n    if i % 2: continue",
    "while True: pass",
    "[j for i in range(5) for j in range(i) if j]",
    "{i:\n  i\n  for i in range(5)}",
    "any(i > 3 for i in range(9))",
    "sorted(range(9), key=lambda i: -i)",
    "def g():\n    try:\n        yield from range(3)\n    finally:\n        x = 1\nh = g()\nnext(h)\nh.close()",
    "def g():\n    while True:\n        try: yield\n        except KeyError: pass\nh = g()\nnext(h)\nh.throw(KeyError)",
    "async def g():\n    return 1\nasync def h():\n    await g()\ntry: h().send(None)\nexcept StopIteration: pass",
    "for i in range(3):\n    with contextlib.suppress(KeyError):\n        {}[i]",
    "for i in range(3):\n    try: 1 // i\n    except ZeroDivisionError: continue\n    finally: x = 1",
    "match [1, {'a': 2}]:\n    case [0, _]: pass\n    case [_, {'a': x}]: pass",
    "class A:\n    def __init__(self): self.x = 1\n    @property\n    def y(self): return 2\nfor _ in range(99): A().y",
    "re.sub('a', lambda found: 'b', 'aaa')\nx = 1",
    "try: re.compile('(')\nexcept re.error: x = 1\ny = 2",
    "copy.deepcopy({'a': [1, (2, 3)]})\njson.dumps([1, 2], indent=1)",
    "def g(): g()\ng()",
    "def g(): g()\ntry: g()\nexcept RecursionError: pass\nfor i in range(9):\n    x = i",
    "try:\n    while True: pass\nexcept BaseException: pass\nwhile True: pass",
]


class SystemTracer:
    """The reference: `sys.settrace`, by which nodes on Python 3.11 and 3.12 have counted the steps of stored blocks."""

    get, set = sys.gettrace, sys.settrace

    def open(self):
        return None

    def close(self, suspended):
        pass

    def follow(self, frame, function):
        frame.f_trace = function


def function_of(body):
    namespace = {"__name__": "user"}
    exec("import contextlib, copy, json, re\ndef f():\n" + textwrap.indent(body, "    "), namespace)
    return namespace["f"]


def count(function):
    steps = Steps(5_000)
    try:
        call_user_code(function, steps=steps)
    except TooLarge as excess:
        return steps.used, str(excess)
    return steps.used, ""


@pytest.mark.parametrize("body", CONSTRUCTS)
def test_monitoring_counts_as_settrace_does(body, monkeypatch):
    function = function_of(body)
    monitored = {count(function) for _ in range(3)}
    monkeypatch.setattr(steps_module, "TRACER", SystemTracer())
    assert monitored == {count(function_of(body))}


@pytest.mark.slow
def test_threads_that_share_a_function_have_their_own_counts():
    function = function_of("for i in range(2_000):\n    x = i")
    with ThreadPoolExecutor(4) as pool:
        counts = set(pool.map(lambda turn: count(function) if turn % 4 else function(), range(200)))
    assert counts == {count(function), None}


PROGRAM = """
import contextlib, sys
from raclette.ledgers.steps import Steps
from raclette.ledgers.user_code import call_user_code
def rule():
    return True
def outcome():
    steps = Steps(9)
    try:
        call_user_code(rule, steps=steps)
    except Exception as error:
        return type(error).__name__
    return steps.used
def age():
    try:
        while True:
            sys.monitoring.restart_events()
    except OverflowError:
        sys.monitoring.use_tool_id(1, "other")
        with contextlib.suppress(OverflowError):  # a restart needs two versions, so one may be left
            sys.monitoring.set_events(1, sys.monitoring.events.RAISE)
def forbid(event, arguments):
    if event in ("sys.settrace", "sys.monitoring.register_callback"):
        raise RuntimeError
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("before", "calls", "expected"),
    [
        ("outcome(); age()", 99, "{1}"),
        ("age()", 3, "{'MachineRefuses'}"),
        ("sys.monitoring.use_tool_id(4, 'other')", 3, "{1}"),
        ("[sys.monitoring.use_tool_id(i, 'other') for i in (3, 4)]", 3, "{'MachineRefuses'}"),
        ("rule = lambda: sys.monitoring.set_events(4, 0)", 3, "{'MachineRefuses'}"),
        ("sys.addaudithook(forbid)", 3, "{'MachineRefuses'}"),
        pytest.param("", 9_000_000, "{1}", marks=pytest.mark.long),
    ],
)
def test_counter_counts_or_fails_as_the_machine(before, calls, expected):
    code = f"{PROGRAM}{before}\nprint({{outcome() for _ in range({calls})}})"
    assert subprocess.check_output([sys.executable, "-c", code], text=True).strip() == expected


@pytest.mark.parametrize(
    ("function", "small", "large"),
    [
        (lambda n: sum(range(n)[::2]), 1_500, 200_000),
        (lambda n: sum(reversed(range(n)[1:][::-2])), 1_500, 200_000),
        (lambda n: round(5, -n), 1_001, 20_000),
        (lambda n: n in range(1, 500_000), 12.0, 12.5),
    ],
)
def test_only_admission_and_proposals_charge_slices_searches_and_rounding(function, small, large):
    def trial(value, steps):
        call_user_code(probe_sizes, function, value, lambda watched: (watched,), steps=steps)
        return steps.used

    assert trial(small, Steps(10_000, is_local=True)) == 0
    with pytest.raises(TooLarge):
        trial(large, Steps(10_000, is_local=True))
    for unchanged in (Steps(10_000), Steps(10_000, CALLS_CHECKED), Steps(10_000, CALLS_CHECKED, is_local=True)):
        assert trial(large, unchanged) == 0
