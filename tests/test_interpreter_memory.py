"""Tests that no code of the product or its tools writes into the interpreter's memory."""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parent.parent
# Ways to reach raw memory, and to reach the interpreter's own functions, objects and state through them.
RAW_MEMORY = re.compile(r"^\s*(import|from) .*\b(_?ctypes|cffi|_testcapi|_testinternalcapi)\b|\bctypeslib\b", re.M)
INTERPRETER = re.compile(r"pythonapi|PyDLL|pydll|PYFUNCTYPE|py_object|(from_address|cast|memmove|memset)\(\s*id\(")
FORBIDDEN = re.compile(
    r"Py(ThreadState|InterpreterState|Frame|Runtime)|from_address\(.*\)(\.\w+|\[.*\]) [-+|&^]?= |from_address\(id\("
)

# Files that use Python's C API as an extension module does.
API_USERS = {
    "src/raclette/compiler/arrays/compiled.py": "links machine code to the API's functions",
    "src/raclette/compiler/bytes_code.py": "links machine code to the API's functions",
    "src/raclette/compiler/machine_code.py": "wraps machine code as a built-in function",
}
OTHER_USERS = {
    "src/raclette/cli/ethereum/dev.py": "hides a secret in the argument area that the kernel shows",
    "src/raclette/lab/ethereum/guard_pages.py": "protects pages that it has mapped",
    "src/raclette/ledgers/evm/native/machine.py": "calls machine code",
    "src/raclette/ledgers/evm/native/memory_pool.py": "fills memory that `regions` has mapped",
    "src/raclette/ledgers/evm/native/regions.py": "maps memory for machine code",
    "src/raclette/live/miner/kernel.py": "calls machine code",
    "src/raclette/system/windows.py": "calls functions of Windows",
    "tools/windows/tour.py": "presses Ctrl-C in a console of Windows",
}


@pytest.mark.slow
def test_only_listed_files_reach_raw_memory_and_none_the_interpreters_state() -> None:
    paths = (path for folder in ("src", "tools", "examples") for path in (ROOT / folder).rglob("*.py"))
    texts = {path.relative_to(ROOT).as_posix(): path.read_text() for path in paths}

    def files_with(pattern: re.Pattern[str]) -> set[str]:
        return {name for name, text in texts.items() if pattern.search(text)}

    assert files_with(RAW_MEMORY) == {*API_USERS, *OTHER_USERS}
    assert files_with(INTERPRETER) == set(API_USERS)
    assert files_with(FORBIDDEN) == set()


@pytest.mark.parametrize(
    ("pattern", "line"),
    [
        (RAW_MEMORY, "    import os, ctypes"),
        (RAW_MEMORY, "from ctypes import c_int"),
        (INTERPRETER, "ctypes.memset(id(text) + 32, 0, 4)"),
        (FORBIDDEN, "ctypes.pythonapi.PyThreadState_Get()"),
        (FORBIDDEN, "c_int.from_address(id(array) + 8).value += 1"),
    ],
)
def test_search_finds_access(pattern: re.Pattern[str], line: str) -> None:
    assert pattern.search(line)
