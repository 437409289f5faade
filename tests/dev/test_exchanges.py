"""Tests of `exchanges`, the tool that compares recorded JSON-RPC answers with those of a development chain."""

import json

import exchanges

from raclette.chain.header import Header
from raclette.primitives import rlp


def exchange(folder, name, method, parameters, **answer):
    asked = {"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters}
    (folder / "tests" / method).mkdir(parents=True, exist_ok=True)
    lines = f">> {json.dumps(asked)}\n<< {json.dumps({'jsonrpc': '2.0', 'id': 1, **answer})}\n"
    (folder / "tests" / method / f"{name}.io").write_text(lines)


def test_recorded_answers_are_compared_with_those_on_the_same_chain(tmp_path, capsys):
    """The recorded chain has one block, whose hash differs here and is translated."""
    rich = "0x" + "5b" * 20
    theirs = Header(parent_hash=b"\7" * 32, number=1, timestamp=10, gas_limit=30_000_000, base_fee=10**9)
    exchange(tmp_path, "known", "eth_getBlockTransactionCountByHash", ["0x" + theirs.hash.hex()], result="0x0")
    exchange(tmp_path, "rich", "eth_getBalance", [rich, "latest"], result="0x8")
    exchange(tmp_path, "bad", "eth_getBalance", ["0x1"], error={"code": -32602, "message": "no"})
    exchange(tmp_path, "odd", "eth_chainId", [], error={"code": -32000, "message": "not today"})
    (tmp_path / "tests" / "genesis.json").write_text(json.dumps({"config": {"chainId": 5}, "alloc": {}}))
    (tmp_path / "tests" / "chain.rlp").write_bytes(rlp.encode([rlp.decode(theirs.encoded), [], []]))
    (tmp_path / "tools" / "chain").mkdir(parents=True)
    state = {"accounts": {rich: {"balance": "7", "nonce": 0}}}
    (tmp_path / "tools" / "chain" / "headstate.json").write_text(json.dumps(state))
    assert exchanges.main(tmp_path) == 1
    told = capsys.readouterr().out
    assert "values: eth_getBalance/rich\n  : 0x7 and not 0x8" in told
    assert "words: eth_getBalance/bad" in told
    assert "wrong: eth_chainId/odd" in told
    assert "    1 same " in told
    assert exchanges.main(tmp_path, "ByHash") == 0
