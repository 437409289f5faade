"""Tests of trust in contract artifacts: the operator's and verified ones are public, a visitor's stay private."""

import asyncio
import json
import shlex
from types import SimpleNamespace

import httpx
import pytest
from test_contract_pages import ABI, CREATION, RUNTIME
from test_pages import words

from raclette.explorer import Explorer
from raclette.explorer import known_contracts as shelves
from raclette.explorer.known_contracts import ArtifactIndex, parse_upload
from raclette.explorer.pages.accounts import command_for
from raclette.explorer.visitors import CLIENT_BYTES_MAX, VisitorUploads
from raclette.ledgers.evm.contracts import contract_called, is_made_by
from raclette.ledgers.evm.metadata import digest_of_file, embedded_metadata_digest
from raclette.primitives.errors import ConfigError
from raclette.rpc.http.site import Page, PageRequest

FORGED_ABI = [{"type": "function", "name": "claim", "inputs": [], "outputs": [], "stateMutability": "nonpayable"}]


def artifact(name="Forged", abi=FORGED_ABI, code=CREATION, **more):
    return json.dumps({"contractName": name, "abi": abi, "bytecode": "0x" + code.hex(), **more})


def post(world, client, address, *files):
    """Upload files as the form on a contract's page does."""
    told = client.post(
        world.url + "/explorer/contracts",
        data={"back": f"account/{address}"},
        files=[("files", file) for file in files],
    )
    assert told.status_code == 303, told.text


def test_code_match_ignores_only_immutables_and_library_addresses():
    token = contract_called("Token")
    runtime = token.code[-2_000:]
    assert is_made_by(token.code, runtime)
    assert not is_made_by(bytes(len(token.code)), runtime)
    assert not is_made_by(token.code, runtime[:500] + b"\xff" + runtime[501:])
    with_value = b"\x60\x01\x7f%b\x60\x02\x7f"
    template = with_value % bytes(32)
    assert is_made_by(b"\0" + template, with_value % (b"v" * 32))
    assert not is_made_by(b"\0" + template, b"\x60\x09\x7f" + b"v" * 32 + b"\x60\x02\x7f")
    library = b"\x73%b\x30\x14\x60\x80"
    assert is_made_by(b"\0" + library % bytes(20), library % (b"a" * 20))


@pytest.mark.slow
def test_explorer_shows_uploaded_names_only_to_the_uploader(world):
    address = world.send(data="0x" + CREATION.hex())["contractAddress"]
    with httpx.Client() as visitor, httpx.Client() as other:
        post(world, visitor, address, ("a.json", artifact()))
        page = f"{world.url}/explorer/account/{address}"
        assert "claim" in words(visitor.get(page))
        assert "Forged" not in other.get(page).text
        assert "claim" not in other.get(page).text


def test_artifact_index_keeps_artifacts_verified_by_the_code(tmp_path, monkeypatch):
    notes = json.dumps({"settings": {"compilationTarget": {"a.sol": "Seven"}}, "output": {"abi": ABI}, "sources": {}})
    old = embedded_metadata_digest(RUNTIME)
    code = RUNTIME.replace(old, digest_of_file(notes.encode()))
    shown = parse_upload(artifact(rawMetadata=notes), "a.json")
    for shelf in (ArtifactIndex(keep=tmp_path), ArtifactIndex()):
        shelf.publish_verified(code, shown)
        assert (shelf.find(code).name, shelf.find(code).interface.entries[0].name) == ("Seven", "seven")
        assert shelf.find(RUNTIME) is None
    assert ArtifactIndex(keep=tmp_path).find(code).name == "Seven"
    monkeypatch.setattr(shelves, "PROVEN_BYTES_MAX", 10)
    assert ArtifactIndex(keep=tmp_path).find(code) is None


def test_artifact_index_trusts_operator_files_but_not_earlier_uploads(tmp_path):
    text = artifact()
    (tmp_path / f"Forged-{shelves._digest(text)}.json").write_text(text)
    assert ArtifactIndex(keep=tmp_path).find(RUNTIME) is None
    (tmp_path / "mine.json").write_text(text)
    assert ArtifactIndex(keep=tmp_path).find(RUNTIME).name == "Forged"


@pytest.mark.slow
def test_visitors_share_a_bounded_memory():
    visitors, source = VisitorUploads(), parse_upload("x" * 2_000_000, "a.sol")
    tokens = [visitors.add("", client, source) for client in "aaaaabcdefghij"]
    assert len(set(tokens)) == len(tokens)
    assert visitors._used_bytes("a") <= CLIENT_BYTES_MAX
    assert visitors._used_bytes() <= 4 * CLIENT_BYTES_MAX
    wide = [{"type": "function", "name": "f", "inputs": [{"name": "", "type": "bool"}] * 40_000}]
    with pytest.raises(ConfigError, match="ABI of"):
        visitors.add("", "a", parse_upload(artifact(abi=wide), "a.json"))


@pytest.mark.parametrize("typed", ["it's; echo $(id) `id`", '"', "a b", "", "--rpc=http://192.0.2.1", "-5", "\u00e9"])
def test_command_to_copy_is_quoted_for_the_shell(typed):
    found = shlex.split(command_for(b"w" * 20, "say(string)", [typed]))
    assert found[:3] == ["raclette", "contract", "call"]
    assert found.count(typed) == 1
    assert ("--" in found[: found.index(typed)]) is typed.startswith("-")


def test_command_with_control_characters_is_not_offered():
    assert command_for(b"w" * 20, "say(string)", ["a\x15id\r"]) == ""


def test_visitors_with_empty_files_do_not_fill_memory(monkeypatch):
    monkeypatch.setattr("raclette.explorer.visitors.CLIENT_BYTES_MAX", 64 * 1024)
    visitors = VisitorUploads()
    for _ in range(50):
        visitors.add("", "a", parse_upload("", "a.sol"))
    assert len(visitors._uploads) < 16


def test_explorer_that_could_not_be_loaded_is_loaded_for_the_next_visitor():
    failures = [OSError("too many open files")]

    async def answer(visit):
        return Page(b"here")

    class Lookup:
        async def run_in_helper(self, load):
            if failures:
                raise failures.pop()
            return answer

    async def run():
        explorer, visit = Explorer(), PageRequest("", {}, SimpleNamespace(lookup=Lookup()))
        return [(await explorer.answer(visit)).status for _ in range(2)]

    assert asyncio.run(run()) == [503, 200]


def test_refused_upload_keeps_the_visitors_earlier_uploads():
    visitors, source = VisitorUploads(), parse_upload("x" * 2_000_000, "a.sol")
    token = visitors.add("", "client", source)
    used = visitors._used_bytes()
    with pytest.raises(ConfigError, match="too large"):
        visitors.add(token, "client", source * (CLIENT_BYTES_MAX // used + 1))
    assert visitors._used_bytes() == used
