"""Tests that the protocol passes its exam and that replicas agree despite a crash. Run `pytest` in this folder."""

from raclette import SimConfig, simulate
from raclette.exams.protocols import examine
from raclette.primitives.units import SECOND
from raclette.sim.faults import Crash


def test_it_passes_the_exam() -> None:
    examine("example")


def test_replicas_agree_although_one_crashes() -> None:
    report = simulate(SimConfig(protocol="example", faults=(Crash(at=2 * SECOND, node=1, lasting=2 * SECOND),)))
    assert report.agreed, report.violations
    assert report.transactions == 100
