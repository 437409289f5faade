"""Tests that each compiled contract matches its own deployed code, and no other contract's.

`compiled_samples/output.json` is the output of solc 0.8.39 (optimised) and Vyper 0.4.3 for the sources beside it.
"""

import json
import re
from pathlib import Path

import pytest
from dev_world import World

from raclette.ledgers.evm.compiled import load_interface, parse_contracts

pytestmark = pytest.mark.slow

SAMPLES = json.loads((Path(__file__).parent / "compiled_samples" / "output.json").read_text())
SHAPES = {
    "Hardhat": lambda creation, runtime: {"bytecode": creation, "deployedBytecode": runtime},
    "Foundry": lambda creation, runtime: {"bytecode": {"object": creation}, "deployedBytecode": {"object": runtime}},
    "only creation code": lambda creation, runtime: {"bin": creation},
}


def deploy(world, name):
    """Deploy a sample, linked to an arbitrary address, and return its address."""
    return world.send(data=re.sub("__.{36}__", "5b" * 20, SAMPLES[name]["bytecode"]))["contractAddress"]


@pytest.fixture(scope="module")
def deployed():
    world = World()
    yield {name: bytes.fromhex(world.ask("eth_getCode", deploy(world, name), "latest")[2:]) for name in SAMPLES}
    world.close()


@pytest.mark.parametrize("shape", SHAPES.values(), ids=SHAPES)
@pytest.mark.parametrize("name", SAMPLES)
def test_compiled_file_matches_only_its_own_contract(name, shape, deployed, tmp_path):
    text = json.dumps({"abi": [], **shape(SAMPLES[name]["bytecode"], SAMPLES[name]["deployedBytecode"])})
    (tmp_path / "a.json").write_text(text)
    own = deployed[name]
    for contract in (parse_contracts(text, "a.json")[0], load_interface("a.json", tmp_path)):
        assert [other for other, code in deployed.items() if contract.runtime.matches(code)] == [name]
        assert not any(map(contract.runtime.matches, (b"", own[:-1], own + b"\1", b"\0" + own[1:])))
