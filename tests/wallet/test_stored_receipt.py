"""Test that a receipt of an earlier release stays valid. Its `chain receipt` wrote the file; never regenerate it."""

from pathlib import Path

FILE = Path(__file__).parents[1] / "compatibility" / "receipts" / "0.20.0.json"
FINGERPRINT = "0xd7c1ddab0e6540337421e5c93f9fe4447add0eceb5847b8988385a364fd843ee"


def test_receipt_of_an_earlier_release_proves_its_payment(shell):
    checked = shell("chain", "receipt", "--check", str(FILE), "--fingerprint", FINGERPRINT)
    shown = " ".join(checked.out.split())
    assert checked.code == 0, checked.err
    assert "status succeeded" in shown
    assert "to 0x9A73E62b5BD8f295db2f42D05d9eb4C1Bf8C84C8 amount 2.5" in shown
