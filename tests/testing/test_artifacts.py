"""Tests that a contract's name means the project's contract, and never a bundled one in its place."""

import json

import pytest

from raclette.primitives.errors import ConfigError

# Creation code of a contract whose code is one zero byte.
COMPILED = json.dumps({"abi": [], "bytecode": {"object": "0x60015ff3"}})
SOURCE = "pragma solidity ^0.8.0;\ncontract Vault is Owned {}"
BUILD = '[profile.default]\nout = "build"\n[profile.ci]\nout = "ci"'


@pytest.fixture
def project(tmp_path, monkeypatch):
    def write(files):
        for name, text in files.items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(text)

    monkeypatch.chdir(tmp_path)
    return write


@pytest.mark.parametrize(
    ("files", "variables", "folder"),
    [
        ({"foundry.toml": BUILD, "build/Vault.sol/Vault.json": COMPILED, "out/Vault.sol/Vault.json": "old"}, {}, "."),
        ({"foundry.toml": BUILD, "ci/Vault.sol/Vault.json": COMPILED}, {"FOUNDRY_PROFILE": "ci"}, "."),
        ({"foundry.toml": BUILD, "other/Vault.sol/Vault.json": COMPILED}, {"FOUNDRY_OUT": "other"}, "."),
        ({"out/v2/Vault.sol/Vault.0.8.28.json": COMPILED, "Vault/notes.txt": ""}, {}, "."),
        ({"foundry.toml": "", "out/Vault.sol/Vault.json": COMPILED, "test/a.py": ""}, {}, "test"),
        ({"artifacts/a/Vault.sol/Vault.json": COMPILED, "artifacts/a/Vault.sol/Vault.dbg.json": "{}"}, {}, "."),
    ],
)
def test_name_finds_the_projects_contract(chain, project, monkeypatch, files, variables, folder):
    project(files)
    monkeypatch.chdir(folder)
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    assert chain.deploy("Vault").address.code == b"\0"


@pytest.mark.parametrize(
    ("files", "said"),
    [
        (
            {f"out/Vault.sol/Vault.0.8.{minor}.json": COMPILED for minor in (20, 28)},
            "several compiled files of Vault: .*20.*28",
        ),
        ({"foundry.toml": "", "src/Bank.sol": SOURCE}, "Vault of src/Bank.sol is not compiled in out"),
        ({"contracts/Vault.sol": SOURCE}, "is not compiled"),
        ({"contracts/Vault.vy": ""}, "is not compiled"),
    ],
)
def test_bundled_contract_does_not_replace_the_projects(chain, project, files, said):
    project(files)
    with pytest.raises(ConfigError, match=said):
        chain.deploy("Vault")
    assert chain.deploy("Token", "Cheese", "CHS").name() == "Cheese"
