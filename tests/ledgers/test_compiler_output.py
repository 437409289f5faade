"""Tests of reading the output of contract compilers and tools: each format is read, or refused with the cause."""

import json

import pytest

from raclette.ledgers.evm.compiled import load_contract, load_interface, parse_contracts
from raclette.primitives.errors import ConfigError

CODE = "6001600c60003960016000f300"
ABI = [{"type": "function", "name": "limit", "inputs": [], "outputs": [{"name": "", "type": "uint256"}]}]
ABI_TEXT = json.dumps(ABI)
TWO = {
    "src/a.sol": {"Token": {"abi": ABI, "evm": {"bytecode": {"object": CODE}}}},
    "test/b.sol": {"Token": {"abi": [], "evm": {"bytecode": {"object": "0x00"}}}},
}

WHOLE = {
    "solc --combined-json, before 0.8": {"contracts": {"Vault.sol:Vault": {"abi": ABI_TEXT, "bin": CODE}}},
    "solc --standard-json": {
        "contracts": {"Vault.sol": {"Vault": {"abi": ABI, "evm": {"bytecode": {"object": CODE}}}}}
    },
    "Foundry": {"abi": ABI, "bytecode": {"object": "0x" + CODE}},
    "Hardhat, Truffle": {"contractName": "Vault", "abi": ABI, "bytecode": "0x" + CODE},
    "Hardhat's build info": {
        "input": {"sources": {"Vault.sol": {"content": "…"}}},
        "output": {"contracts": {"Vault.sol": {"Vault": {"abi": ABI, "evm": {"bytecode": {"object": CODE}}}}}},
    },
    "Remix": {"deploy": {}, "data": {"bytecode": {"object": CODE}}, "abi": ABI},
    "Ape": {"contractName": "Vault", "abi": ABI, "deploymentBytecode": {"bytecode": "0x" + CODE}},
    "Vyper": f"{ABI_TEXT}\n0x{CODE}\n",
    "Vyper -f combined_json": {"Vault.vy": {"abi": ABI, "bytecode": "0x" + CODE}, "version": "0.4.3"},
    "solc --bin --abi": f"\n======= Vault.sol:Vault =======\nBinary:\n{CODE}\nContract JSON ABI\n{ABI_TEXT}\n",
}
ONLY_ABI = {
    "solc --abi": ABI_TEXT,
    "Etherscan": {"status": "1", "message": "OK", "result": ABI_TEXT},
    "Hardhat's interface": {"contractName": "Vault", "abi": ABI, "bytecode": "0x"},
}
REFUSED = {
    "": "is empty",
    "pragma solidity ^0.8.0;\ncontract Vault {}": "is a source file: compile it first",
    "limit: public(uint256)\n@deploy\ndef __init__():\n    self.limit = 7": "is a source",
    '{"errors": [{"severity": "error", "message": "Expected semicolon"}]}': "a build that failed: Expected semicolon",
    '{"status": "0", "message": "NOTOK", "result": "Contract source code not verified"}': "not verified",
    '{"abi": [], "bytecode": "0x60__$aa$__00"}': "lacks the address of a library",
    "the cheese": "has no contract",
    "_" * 201: "has no contract",  # takes no exponential time
}


def write(folder, content):
    (folder / "Vault.json").write_text(content if isinstance(content, str) else json.dumps(content))
    return "Vault.json"


@pytest.mark.parametrize("content", WHOLE.values(), ids=WHOLE)
def test_code_and_interface_are_read(content, tmp_path):
    found = load_contract(write(tmp_path, content), tmp_path)
    assert (found.code.hex(), found.interface.function("limit").signature) == (CODE, "limit()")
    assert found.name == "Vault"


@pytest.mark.parametrize("content", ONLY_ABI.values(), ids=ONLY_ABI)
def test_an_interface_needs_no_code(content, tmp_path):
    file = write(tmp_path, content)
    assert load_interface(file, tmp_path).interface.function("limit")
    with pytest.raises(ConfigError, match="Vault has no code: it is an interface"):
        load_contract(file, tmp_path)


@pytest.mark.parametrize(("content", "cause"), REFUSED.items())
def test_the_cause_of_a_refusal_is_named(content, cause, tmp_path):
    with pytest.raises(ConfigError, match=cause):
        load_contract(write(tmp_path, content), tmp_path)


def test_two_contracts_of_one_name_are_told_apart_by_their_sources(tmp_path):
    file = write(tmp_path, {"contracts": TWO})
    with pytest.raises(ConfigError, match=r"src/a.sol:Token, test/b.sol:Token; say which: Vault.json:src/a.sol:Token"):
        load_contract(f"{file}:Token", tmp_path)
    assert load_contract(f"{file}:src/a.sol:Token", tmp_path).code.hex() == CODE
    assert load_contract(f"{file}:test/b.sol:Token", tmp_path).code == b"\0"
    assert len(parse_contracts((tmp_path / file).read_text(), file)) == 2
