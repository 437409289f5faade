"""Tests that the coins ledger passes the ledger conformance exam."""

from dataclasses import replace

import pytest
from coins_world import ALICE, CAROL, CHAIN, MINER, World

from raclette.exams.ledger.suite import LedgerSamples, check_ledger
from raclette.exams.ledgers import exam_of
from raclette.ledgers.coins import Coins


def samples() -> LedgerSamples:
    return exam_of("coins").samples


@pytest.mark.slow
@pytest.mark.parametrize("beneficiary", [MINER, ALICE.address, CAROL.address], ids=["stranger", "sender", "receiver"])
def test_coins_pass(beneficiary: bytes) -> None:
    check_ledger(lambda: Coins(CHAIN), replace(samples(), context=replace(samples().context, beneficiary=beneficiary)))


def test_exam_samples_are_valid_and_invalid_as_declared() -> None:
    world = World()
    valid, invalid = ([world.coins.decode(raw) for raw in raws] for raws in (samples().valid, samples().invalid))
    execution = world.block(*valid, *invalid, strict=False)
    assert execution.included == valid
    assert [reason for _, reason in execution.refused] == ["unknown-output", "unknown-output"]
    assert world.balance(CAROL) == 950_000
    assert world.balance(MINER) == 1_000 + 1_000
