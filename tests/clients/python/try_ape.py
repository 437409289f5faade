"""Ape's quick start: through its plugin for Anvil on a development chain, and as a custom network otherwise."""

from pathlib import Path

from checks import IS_NETWORK, KEY, STRANGER, TOKEN, URL, check, failure

# Ape reads the project's settings when it is imported.
Path("ape-config.yaml").write_text(f"foundry:\n  host: {URL}\n")

from ape import accounts, chain, networks  # noqa: E402
from ape.contracts import ContractContainer  # noqa: E402
from ape_accounts import import_account_from_private_key  # noqa: E402
from ethpm_types import ContractType  # noqa: E402

fields = {"contractName": "Token", "abi": TOKEN["abi"], "deploymentBytecode": {"bytecode": TOKEN["code"]}}

with networks.parse_network_choice(URL if IS_NETWORK else "ethereum:local:foundry"):
    if IS_NETWORK:
        alice = import_account_from_private_key("alice", "made up", KEY)
        alice.set_autosign(True, passphrase="made up")
    else:
        alice = accounts.test_accounts[0]
    token = alice.deploy(ContractContainer(ContractType.model_validate(fields)), "Brie", "BRI")

    @check
    def transfer() -> None:
        assert not alice.transfer(STRANGER, "1 ether").failed

    @check
    def transaction_and_event() -> None:
        assert [event.value for event in token.mint(alice, 5, sender=alice).events] == [5]
        assert token.balanceOf(alice) == 5

    @check
    def revert_reason() -> None:
        assert "more than there is" in failure(lambda: token.transfer(STRANGER, 6, sender=alice))

    @check
    def logs() -> None:
        assert [log.value for log in token.Transfer.range(0, chain.blocks.height + 1)] == [5]

    if not IS_NETWORK:

        @check
        def snapshot() -> None:
            with chain.isolate():
                token.mint(alice, 1, sender=alice)
            assert token.balanceOf(alice) == 5

        @check
        def time() -> None:
            before = chain.blocks.head.timestamp
            chain.mine(deltatime=4000)
            assert chain.blocks.head.timestamp >= before + 4000

        @check
        def impersonation() -> None:
            assert not token.approve(alice, 1, sender=accounts.test_accounts.impersonate_account(STRANGER)).failed
