"""Brownie's quick start, with the default settings of its development networks or of its live ones."""

import subprocess
import sys
from pathlib import Path
from urllib.parse import urlsplit

from checks import IS_NETWORK, KEY, STRANGER, TOKEN, URL, check, failure

# Brownie reads its list of networks when it is imported.
if IS_NETWORK:
    settings = ["Ethereum", "raclette", f"host={URL}", "chainid=1"]
else:
    settings = ["Development", "raclette", "cmd=anvil", "host=http://127.0.0.1", f"port={urlsplit(URL).port}"]
subprocess.run([Path(sys.executable).with_name("brownie"), "networks", "add", *settings], check=True)

from brownie import Contract, accounts, chain, network, web3  # noqa: E402

network.connect("raclette")
alice = accounts.add(KEY) if IS_NETWORK else accounts[0]
# The contract is precompiled: Brownie downloads solc, and fails on the output of the Vyper that it installs.
creation = web3.eth.contract(abi=TOKEN["abi"], bytecode=TOKEN["code"]).constructor("Brie", "BRI").data_in_transaction
token = Contract.from_abi("Token", alice.transfer(data=creation).contract_address, TOKEN["abi"], persist=False)


@check
def transfer() -> None:
    before = alice.balance()
    sent = alice.transfer(STRANGER, "1 ether")
    assert sent.status == 1
    assert IS_NETWORK or alice.balance() == before - "1 ether"


@check
def transaction_and_event() -> None:
    assert token.mint(alice, 5, {"from": alice}).events["Transfer"]["value"] == 5
    assert token.balanceOf(alice) == 5


@check
def revert_reason() -> None:
    assert "more than there is" in failure(lambda: token.transfer(STRANGER, 6, {"from": alice}))


if not IS_NETWORK:

    @check
    def snapshot() -> None:
        chain.snapshot()
        token.mint(alice, 1, {"from": alice})
        chain.revert()
        assert token.balanceOf(alice) == 5

    @check
    def time() -> None:
        before = chain[-1].timestamp
        chain.sleep(4000)
        chain.mine()
        assert chain[-1].timestamp >= before + 4000

    @check
    def impersonation() -> None:
        assert token.approve(alice, 1, {"from": accounts.at(STRANGER, force=True)}).sender == STRANGER

    @check
    def trace() -> None:
        assert "SSTORE" in {step["op"] for step in token.mint(alice, 1, {"from": alice}).trace}
