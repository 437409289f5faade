"""Tests that `raclette dev` prints transactions with the ABIs of the project's compiled files."""

import asyncio
import json

import pytest
from dev_world import World

from raclette.cli.ethereum.dev_functions import FunctionNames
from raclette.cli.ethereum.dev_screen import Screen
from raclette.dev.chain import DevChain
from raclette.dev.plan import Plan, make_genesis
from raclette.lab.ethereum.assembly import assemble

CONTRACT = "0x" + "5b" * 20
REVERTS_AS_CLOSED = assemble("0x6cc09e7b 0 MSTORE 7 32 MSTORE 36 28 REVERT")


@pytest.mark.slow
@pytest.mark.parametrize("data", ["0x12345678", "0x"])
def test_screen_decodes_the_custom_error_of_a_known_contract(data, tmp_path, capsys):
    abi = [{"type": "error", "name": "Closed", "inputs": [{"name": "day", "type": "uint256"}]}]
    (tmp_path / "Door.json").write_text(json.dumps({"abi": abi, "bytecode": REVERTS_AS_CLOSED.hex()}))
    world = World()
    world.ask("anvil_setCode", CONTRACT, "0x" + REVERTS_AS_CLOSED.hex())
    world.send(to=CONTRACT, data=data, gas="0x10000")
    world.close()
    screen = Screen(functions=FunctionNames([tmp_path]))
    screen.code_at = lambda address: REVERTS_AS_CLOSED

    async def print_block():
        screen.block(world.told[-1])
        screen.catch_up()

    asyncio.run(print_block())
    assert "execution reverted: Closed(7)" in capsys.readouterr().out


def test_json_begins_with_ready_even_after_an_early_warning(capsys):
    screen = Screen(json=True)
    screen.trouble("a warning")
    screen.begin(DevChain(make_genesis(Plan(accounts=1))), "http://127.0.0.1:8545", None)
    assert [json.loads(line)["event"] for line in capsys.readouterr().out.splitlines()] == ["ready", "trouble"]
