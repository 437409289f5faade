"""Tests of the explorer's contract pages: decoded calls, call forms, and source verification."""

import json
import re
from urllib.parse import urlencode

import pytest
from test_pages import words

from raclette.ledgers.evm.contracts import contract_called
from raclette.ledgers.evm.metadata import digest_of_file, embedded_metadata_digest, proven_sources
from raclette.primitives.hashing import keccak256

# A contract that always returns 7, laid out like compiler output: creation code, runtime code and metadata digest.
SOURCE = "// seven, always\n"
NOTES = json.dumps({"sources": {"contracts/Seven.sol": {"keccak256": "0x" + keccak256(SOURCE.encode()).hex()}}})
RUNTIME = bytes.fromhex("60075f5260205ff3") + b"\x64ipfs\x58\x22\x12\x20" + digest_of_file(NOTES.encode()) + b"\x00\x33"
CREATION = bytes.fromhex("60") + bytes((len(RUNTIME),)) + bytes.fromhex("80600a5f395ff300") + RUNTIME
ABI = [{"type": "function", "name": "seven", "inputs": [], "outputs": [{"type": "uint256"}], "stateMutability": "view"}]
ARTIFACT = {"contractName": "Seven", "abi": ABI, "bytecode": {"object": "0x" + CREATION.hex()}, "rawMetadata": NOTES}


def call(world, function, *arguments, **fields):
    data = "0x" + world.interface.call(function, *arguments).hex()
    return world.send(to=world.token, data=data, **fields)


@pytest.mark.slow
def test_a_payment_in_tokens_reads_like_one_in_coins(world):
    bob = bytes.fromhex(world.accounts[1][2:])
    receipt = call(world, "mint", bob, 15 * 10**17)
    page = world.visit(f"/transaction/{receipt['transactionHash']}")
    assert "minted 1.5 CHS 0xe7f172…0512 for 0x709979…79C8" in words(page)
    assert "Transfer" in words(page)
    assert "State changes" in words(page)


@pytest.mark.slow
def test_contract_form_calls_a_view_function(world):
    query = urlencode({"function": "balanceOf(address)", "0": world.accounts[5]})
    told = words(world.visit(f"/account/{world.token}?{query}"))
    assert re.search(r"balanceOf\(address\) (\w+ )?0 ", told), told
    query = urlencode({"function": "balanceOf(address)", "0": "nobody"})
    assert "There is no account 'nobody'" in words(world.visit(f"/account/{world.token}?{query}"))


@pytest.mark.slow
def test_contract_form_prepares_a_transaction_for_the_wallet(world):
    before = world.number("eth_blockNumber")
    query = urlencode({"function": "mint(address,uint256)", "0": world.accounts[1], "1": "5"})
    page = world.visit(f"/account/{world.token}?{query}")
    data = world.interface.call("mint", bytes.fromhex(world.accounts[1][2:]), 5)
    assert f'data-input="0x{data.hex()}"' in page.text
    assert world.number("eth_blockNumber") == before


@pytest.mark.slow
def test_names_from_contracts_are_html_escaped(world):
    page = world.visit(f"/account/{world.token}?function=name()")
    assert "&lt;b&gt;Cheese&lt;/b&gt;" in page.text
    assert "<b>Cheese" not in page.text


@pytest.mark.slow
def test_explorer_shows_the_revert_reason(world):
    bob = bytes.fromhex(world.accounts[1][2:])
    receipt = call(world, "transfer", bob, 10**30, gas="0x30000")
    told = words(world.visit(f"/transaction/{receipt['transactionHash']}"))
    assert "It failed: the contract reverted, with the reason more than there is" in told
    assert re.search(r"failed transfer .* 0x709979…79C8 1,000,000,000,000 CHS", words(world.visit()))


@pytest.mark.slow
def test_token_symbol_cannot_reverse_text_direction(world):
    address, _ = world.create("Token", "Cheese", "\u202eSHC")
    page = world.visit(f"/account/{address}?function=symbol()")
    assert "Symbol SHC" in words(page)


@pytest.mark.slow
def test_uploaded_artifact_supplies_the_abi_and_verifies_the_source(world):
    address = world.send(data="0x" + CREATION.hex())["contractAddress"]
    assert "No ABI is known" in words(world.visit(f"/account/{address}"))
    files = [("files", ("Seven.json", json.dumps(ARTIFACT))), ("files", ("Seven.sol", SOURCE))]
    answer = world._client.post("/explorer/contracts", data={"back": f"account/{address}"}, files=files)
    assert (answer.status_code, answer.headers["location"]) == (303, f"/explorer/address/{address}")
    page = words(world.visit(f"/account/{address}?function=seven()"))
    assert "seven() 7" in page
    assert "contracts/Seven.sol // seven, always" in page


def test_changed_source_or_metadata_fails_verification():
    assert proven_sources(RUNTIME, NOTES, {"a": SOURCE}) == {"contracts/Seven.sol": SOURCE}
    assert proven_sources(RUNTIME, NOTES, {"a": SOURCE + " "}) == {}
    assert proven_sources(RUNTIME, NOTES + " ", {"a": SOURCE}) == {}
    assert embedded_metadata_digest(contract_called("Token").code[:8]) is None


@pytest.mark.slow
def test_upload_without_a_contract_is_refused_with_the_reason(world):
    answer = world._client.post("/explorer/contracts", files=[("files", ("a.json", "{}"))])
    assert answer.status_code == 400
    assert "a.json has no contract with code" in words(answer)


@pytest.mark.slow
def test_explorer_shows_token_balances_activity_and_holders(world):
    call(world, "mint", bytes.fromhex(world.accounts[3][2:]), 3 * 10**18)
    page = words(world.visit(f"/account/{world.accounts[3]}"))
    assert re.search(r"Tokens Token Balance CHS 0x\w{40} 3 CHS", page)
    assert re.search(r"Token transfers .* zero address 0x90F79b…b906 3 CHS", page)
    holders = words(world.visit(f"/token/{world.token}")).partition("Holder Balance")[2]
    assert holders.lower().startswith(f" {world.accounts[3]} 3 chs")


@pytest.mark.slow
def test_a_payable_function_takes_an_amount_of_coins(world):
    address, _ = world.create("Vault")
    page = world.visit(f"/account/{address}?{urlencode({'function': 'deposit()', 'amount': '1.5'})}")
    assert f'data-value="{15 * 10**17:#x}"' in page.text
    assert "deposit() --send --value 1.5" in page.text.replace("&#39;", "")
    assert "'much' is not an amount" in words(world.visit(f"/account/{address}?function=deposit()&amount=much"))


def upload(world, address, *files):
    parts = [("files", file) for file in files]
    return world._client.post("/explorer/contracts", data={"back": f"address/{address}"}, files=parts)


@pytest.mark.slow
def test_upload_of_another_contract_is_refused_with_the_reason(world):
    answer = upload(world, world.token, ("Seven.json", json.dumps(ARTIFACT)))
    assert answer.status_code == 400
    assert "No contract in Seven.json matches the code" in words(answer)


@pytest.mark.slow
def test_sources_are_added_later_together_with_their_artifact(world):
    address = world.send(data="0x" + CREATION.hex())["contractAddress"]
    artifact, source = ("Seven.json", json.dumps(ARTIFACT)), ("Seven.sol", SOURCE)
    upload(world, address, artifact)
    assert "together with" in words(upload(world, address, source))
    upload(world, address, artifact, source)
    world._client.cookies.clear()
    assert "seven, always" in words(world.visit(f"/address/{address}"))


@pytest.mark.parametrize("malformed", [[], {}, 7, None])
def test_metadata_with_a_malformed_hash_still_proves_its_other_sources(malformed):
    metadata = json.dumps({"sources": json.loads(NOTES)["sources"] | {"Other.sol": {"keccak256": malformed}}})
    code = RUNTIME.replace(digest_of_file(NOTES.encode()), digest_of_file(metadata.encode()))
    assert proven_sources(code, metadata, {"a": SOURCE}) == {"contracts/Seven.sol": SOURCE}
