"""Tests that each module can be a program's first import, which a cycle through a package's `__init__` prevents."""

import subprocess
import sys
from pathlib import Path

import pytest

import raclette

ROOT = Path(raclette.__file__).parent
# Lower packages stay loaded, since they never import this one.
PROGRAM = """
import importlib, sys
for name in sys.argv[1:]:
    for loaded in [one for one in sys.modules if one.split(".")[:2] == name.split(".")[:2]]:
        del sys.modules[loaded]
    importlib.import_module(name)
"""


@pytest.mark.slow
@pytest.mark.parametrize("package", ["explorer", "library", "rpc", "wallet", "webapp"])
def test_module_can_be_the_first_of_its_package(package):
    paths = sorted(path for path in (ROOT / package).rglob("*.py") if not path.stem.startswith("__"))
    names = [".".join(path.relative_to(ROOT.parent).with_suffix("").parts) for path in paths]
    done = subprocess.run([sys.executable, "-c", PROGRAM, *names], capture_output=True, text=True, check=False)
    assert names
    assert done.returncode == 0, done.stderr
