"""Tests of real nodes and the simulator with compiled code disabled, and without llvmlite."""

import asyncio
import json
import os
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from raclette.chain.genesis import CHAIN_ID_DEFAULT, Genesis, even_alloc
from raclette.chain.transaction import sign_transaction
from raclette.compiler.machine_code import SWITCH, MachineCode, disable_compiled_code, is_cached, why_unavailable
from raclette.deploy.ports import free_port
from raclette.lab.ethereum.assembly import assemble
from raclette.ledgers.bank.samples import sample_key
from raclette.live.config import NodeConfigFile, load_config
from raclette.live.keyfile import load_or_create_key
from raclette.live.open_database import LARGE_BYTES
from raclette.primitives.errors import CodeUnavailable, ConfigError
from raclette.primitives.signing import Ed25519Signer
from raclette.primitives.units import ETHER
from raclette.sim.engines import run_engines
from raclette.wallet.client import RpcClient, RpcError, Unreachable

# Runs a command, and then says whether it has imported llvmlite. None in `sys.modules` means "not installed".
COMMAND = """
import atexit, runpy, sys
if sys.argv.pop(1) == "uninstalled":
    sys.modules["llvmlite"] = None
atexit.register(lambda: print("imported llvmlite:", sys.modules.get("llvmlite") is not None))
runpy.run_module("raclette", run_name="__main__")
"""
CONFIG = """
[node]
data_dir = "{name}"
compiled_code = {compiled}
active = {active}
beneficiary = "0x1111111111111111111111111111111111111111"
[network]
listen = "127.0.0.1:{port}"
peers = {peers}
[rpc]
listen = "127.0.0.1:{rpc}"
"""
# Stores the x of 7 * G on BN254, and its hash.
CREATION = "1 0 MSTORE 2 32 MSTORE 7 64 MSTORE 64 0 96 0 7 GAS STATICCALL 0 MLOAD 0 SSTORE 64 0 KECCAK256 1 SSTORE"


def command(how: str, *words: str) -> list[str]:
    return [sys.executable, "-c", COMMAND, how, *words]


async def answer(client: RpcClient, method: str, *parameters: object) -> object:
    """Wait for an answer that is not null."""
    while True:
        try:
            if (found := await client.call(method, *parameters)) is not None:
                return found
        except Unreachable, RpcError:
            pass
        await asyncio.sleep(0.05)


async def results(urls: list[str]) -> list[object]:
    """Send a transfer and a creation to the first node; return each node's receipt and block of the creation."""
    fields = {"chain_id": CHAIN_ID_DEFAULT, "max_fee": 10**10}
    transfer = sign_transaction(sample_key(0), nonce=0, to=sample_key(1).address, value=1, **fields)
    creation = sign_transaction(sample_key(0), nonce=1, to=None, data=assemble(CREATION), gas=200_000, **fields)
    found, name = [], None
    async with asyncio.timeout(120):
        for url in urls:
            async with RpcClient(url) as client:
                for raw in () if name else (transfer, creation):
                    name = await answer(client, "eth_sendRawTransaction", "0x" + raw.hex())
                receipt = await answer(client, "eth_getTransactionReceipt", name)
                block = await answer(client, "eth_getBlockByHash", receipt["blockHash"], False)
                assert receipt["status"] == "0x1"
                assert (
                    int(await answer(client, "eth_getStorageAt", receipt["contractAddress"], "0x0", "latest"), 16) > 2
                )
                found.append((receipt, block["stateRoot"]))
    return found


@pytest.mark.slow
@pytest.mark.live
def test_nodes_without_compiled_code_reach_same_state_and_load_none(tmp_path: Path) -> None:
    """The node with the setting mines; one without llvmlite and one with compiled code execute its blocks."""
    work = {"initial_difficulty": 1 << 10, "difficulty_rule": "fixed", "mine_empty": False}
    genesis = Genesis(protocol="nakamoto", ledger="evm", protocol_parameters=work, alloc=even_alloc(2, ETHER))
    # A large file makes a node enable compiled functions before it opens the database.
    (tmp_path / "genesis.json").write_text(json.dumps(genesis.to_json()) + " " * LARGE_BYTES)
    miner, miner_port = Ed25519Signer(load_or_create_key(tmp_path / "disabled" / "node.key")), free_port()
    nodes, urls = {}, []
    with ExitStack() as stack:
        for name in ("disabled", "uninstalled", "compiled"):
            is_miner, rpc = name == "disabled", free_port()
            peers = [] if is_miner else [f"{miner.public_key.hex()}@127.0.0.1:{miner_port}"]
            values = {"compiled": not is_miner, "active": is_miner, "peers": peers, "rpc": rpc}
            values["port"] = miner_port if is_miner else 0
            config = tmp_path / f"{name}.toml"
            config.write_text(CONFIG.format(name=name, **{key: json.dumps(value) for key, value in values.items()}))
            cache = {} if name == "compiled" else {"XDG_CACHE_HOME": str(tmp_path / "cache")}
            log = stack.enter_context((tmp_path / f"{name}.log").open("w"))
            words = command(name, "node", "--config", str(config))
            nodes[name] = stack.enter_context(subprocess.Popen(words, stdout=log, stderr=log, env=os.environ | cache))
            stack.callback(nodes[name].terminate)
            urls.append(f"http://127.0.0.1:{rpc}")
        first, *others = asyncio.run(results(urls))
    assert others == [first, first]
    assert not (tmp_path / "cache").exists()
    for name, node in nodes.items():
        text = (tmp_path / f"{name}.log").read_text()
        assert node.returncode == 0, text
        assert f"imported llvmlite: {name == 'compiled'}" in text
        assert ("no-compiled-code" in text) == (name != "compiled")
    # Commands that open the node's database execute its blocks, so they take the key from its node.toml.
    (tmp_path / "disabled.toml").rename(tmp_path / "node.toml")
    for words in (["check"], ["index", "--again"], ["alloc"]):
        words = command("disabled", "db", *words, str(tmp_path / "disabled"))
        environment = os.environ | {"XDG_CACHE_HOME": str(tmp_path / "cache")}
        done = subprocess.run(words, env=environment, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
        assert "imported llvmlite: False" in done.stdout


def test_simulator_without_llvmlite_uses_reference_kernel_and_refuses_fast_one(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "llvmlite", None)
    assert run_engines(nodes=4, blocks=1).kernel == "reference"
    with pytest.raises(ConfigError, match="llvmlite is not installed"):
        run_engines(nodes=4, blocks=1, kernel="fast")


def test_disabled_code_is_not_loaded_from_the_cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    five = "define i64 @five() { ret i64 5 }"
    monkeypatch.setenv(SWITCH, "Yes")
    MachineCode("five", five, lambda: five, tmp_path)
    disable_compiled_code()
    with pytest.raises(CodeUnavailable, match="disabled"):
        MachineCode("five", five, lambda: five, tmp_path)
    with pytest.raises(CodeUnavailable, match="disabled"):
        is_cached("five", five, tmp_path)


@pytest.mark.parametrize("value", ["t", "Y", " TRUE", "on", "1", "f", "n", "off", "0", '"false"'])
def test_variable_means_the_same_to_configuration_and_compiler(value: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(SWITCH, value)
    assert load_config(NodeConfigFile, None).node.compiled_code == (not why_unavailable())
