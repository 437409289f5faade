"""Test that a node never imports the `lab` packages of protocols and ledgers."""

import subprocess
import sys

import pytest

from raclette.protocols import PROTOCOLS

PROGRAM = """
import sys
from importlib import import_module
import raclette.live.host, raclette.live.process
from raclette.ledgers import LEDGERS
from raclette.protocols import PROTOCOLS
for protocol in PROTOCOLS.values():
    protocol.module.make_engine, protocol.parameters, protocol.is_of_kit
for name in LEDGERS:
    import_module(f"raclette.ledgers.{name}")
print(*sys.modules)
"""


@pytest.mark.slow
def test_node_loads_no_lab_module_with_any_protocol_or_ledger():
    loaded = subprocess.run([sys.executable, "-c", PROGRAM], check=True, capture_output=True, text=True).stdout.split()
    assert {f"raclette.protocols.{name}.engine" for name in PROTOCOLS} <= set(loaded)
    assert [name for name in loaded if name.startswith("raclette.") and "lab" in name.split(".")] == []
