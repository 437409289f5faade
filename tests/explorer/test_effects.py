"""Tests that a transaction's page tells in the past tense only what has had an effect."""

import re

import pytest
from test_pages import words

from raclette.lab.ethereum.assembly import assemble
from raclette.primitives.hashing import keccak256

pytestmark = pytest.mark.slow

FAKE, INNER, OUTER = ("0x" + byte * 20 for byte in ("a1", "a2", "a3"))
# Its answer is the ABI's string "T". As decimals, that is the offset 32.
AS_TOKEN = "32 0 MSTORE 1 32 MSTORE 0x54 64 MSTORE8 96 0 RETURN"
UNIT = 10**32


def logging(event: str, amount: int, first: str = "CALLER") -> str:
    """Return code that logs an event from `first` to the first argument of the call."""
    topic = f"0x{keccak256(f'{event}(address,address,uint256)'.encode()).hex()}"
    return f"{amount * UNIT} 0 MSTORE 4 CALLDATALOAD {first} {topic} 32 0 LOG3 "


def place(world, address: str, code: str) -> None:
    world.ask("anvil_setCode", address, "0x" + assemble(code).hex())


def page_of(world, receipt) -> str:
    return words(world.visit(f"/tx/{receipt['transactionHash']}"))


@pytest.mark.parametrize(
    ("function", "code", "told"),
    [
        ("transfer", "", "; no transfer to the named account was logged"),
        ("transfer", logging("Transfer", 100, first="7"), "; no transfer to the named account was logged"),
        ("transfer", logging("Approval", 100), "; no transfer to the named account was logged"),
        ("transfer", logging("Transfer", 90), "sent 90 T 0xa1A1a1…A1a1 to 0x709979…79C8 ; the call named 100 T"),
        ("transfer", logging("Transfer", 60) + logging("Transfer", 40), "sent 100 T 0xa1A1a1…A1a1 to 0x709979…79C8 ."),
        ("mint", logging("Transfer", 100, first="0"), "minted 100 T"),
        ("approve", logging("Transfer", 100), "; no approval to the named account was logged"),
        ("approve", logging("Approval", 100), "to spend 100 T"),
    ],
    ids=["silent", "other-payer", "other-event", "fee", "parts", "mint", "no-approval", "approval"],
)
def test_token_call_is_told_from_its_events(world, function, code, told):
    place(world, FAKE, code + AS_TOKEN)
    data = world.interface.call(function, bytes.fromhex(world.accounts[1][2:]), 100 * UNIT)
    receipt = world.send(to=FAKE, data="0x" + data.hex())
    assert told.lower() in page_of(world, receipt).lower()
    moved = re.findall(r"(?:sent|minted) (\d+) T", told)
    assert re.findall(r" (\d+) T 0x", words(world.visit("/txs"))) == moved


def test_call_inside_a_failed_call_is_marked_as_undone(world):
    pay = f"0 0 0 0 CALLVALUE {world.accounts[1]} GAS CALL POP "
    place(world, INNER, pay + "0 0 REVERT")
    place(world, OUTER, f"0 0 0 0 CALLVALUE {INNER} GAS CALL POP {pay} STOP")
    calls = page_of(world, world.send(to=OUTER, value="0x5", gas="0x30000")).partition(" Calls ")[2].split(" called ")
    assert ["undone" in call for call in calls[1:]] == [False, False, True, False]
