"""Ledger instance for `raclette exam evm`, with the sample transactions of `bank`."""

from raclette.exams.ledgers import CHAIN, Exam
from raclette.ledgers.bank.lab import exam as bank
from raclette.ledgers.evm.ledger import Evm

EXAM = Exam(lambda: Evm(CHAIN), bank.EXAM.samples)
