"""Lives of a few servers that Hypothesis draws. RACLETTE_LIVES=2000 plays more than the gate's."""

import os
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule, run_state_machine_as_test
from server_lives import DAY, HOUR, NO_LISTING, SHORT_LISTING, Life
from server_machines import SharedReaders

from raclette.deploy.server import retention

LIVES = int(os.environ.get("RACLETTE_LIVES", "15"))
PLACES = st.integers(0, 3)
PAUSES = st.sampled_from([DAY, 4 * HOUR, 0])
FAULTS = st.sampled_from(
    [
        "backup hangs",
        "backup is locked out",
        "forget is locked out",
        NO_LISTING,
        SHORT_LISTING,
        "killed during backup",
        "killed during forget",
        "killed after snapshots",
        "killed after backup",
        "killed after forget",
    ]
)
KINDS = [{}, {"prunes": True}, {"has_peer": True}, {"is_0_19": True}]


class Lives(RuleBasedStateMachine):
    """A rule acts on the machine at its `place`, counted from the newest. Most end with the timer, which checks."""

    def __init__(self):
        super().__init__()
        self.stack, self.machines = ExitStack(), []

    @initialize(kind=st.just({}) | st.sampled_from(KINDS))
    def found(self, kind):
        root = Path(self.stack.enter_context(tempfile.TemporaryDirectory()))
        patch, readers = (
            self.stack.enter_context(pytest.MonkeyPatch.context()),
            self.stack.enter_context(SharedReaders()),
        )
        for module in ("raclette.live.backup", "raclette.deploy.server.backup", "server_lives"):
            patch.setattr(f"{module}.open_existing", readers)
        self.life = Life(root, patch, idles=True, **kind)
        patch.setattr(retention, "KEPT", retention.Policy(last=1, hourly=0, daily=0, monthly=0))
        self.machines = [self.life.founder]

    def teardown(self):
        with self.stack:
            if self.machines and sys.exception() is None:
                self.wait_for_all_timers(2 * DAY)
                self.restore(earlier=None, fault=None)

    def machine(self, place):
        return self.machines[place % len(self.machines)]

    def snapshot(self, place):
        snapshots = self.life.snapshots()
        return snapshots[place % len(snapshots)]

    @rule(place=PLACES, blocks=st.integers(0, 3), fault=st.none() | FAULTS)
    def power_on_and_work(self, place, blocks=1, fault=None):
        machine = self.machine(place)
        machine.is_on = True
        if blocks and machine.signs:
            self.life.pay(machine, blocks)
        self.life.timer(machine, fault)

    @rule(place=PLACES, hours=st.integers(1, 3))
    def stay_idle(self, place, hours):
        machine = self.machine(place)
        for _ in range(hours if machine.signs else 0):
            self.life.make_empty_block(machine)
        self.power_on_and_work(place, blocks=0)

    @rule(place=PLACES, pause=PAUSES)
    def back_up_at_once(self, place, pause):
        if len(self.machines) == 1:
            self.move_or_clone(place, retires=True, upgrades=True)
        twin = self.machine(place + 1)
        twin.is_0_19 = False
        self.life.timer(twin)
        self.life.wait(pause)
        self.life.timer(self.machine(place), twin=twin)

    @rule(seconds=PAUSES)
    def wait_for_all_timers(self, seconds):
        self.life.wait(seconds)
        self.monitors_notice_silence()
        for machine in [*self.machines, self.life.peer]:
            if machine and machine.is_on:
                self.life.timer(machine)

    @rule(place=PLACES, ahead=st.sampled_from([0, 2 * HOUR, -2 * DAY, 365 * DAY]))
    def set_clock(self, place, ahead):
        self.life.set_clock(self.machine(place), ahead)
        self.power_on_and_work(place)

    @rule(place=PLACES, loses_folder=st.booleans())
    def power_off(self, place, loses_folder):
        machine = self.machine(place)
        machine.is_on = False
        if loses_folder and len(self.machines) > 1:
            self.machines.remove(machine)
            self.life.delete(machine)

    @rule(place=PLACES, retires=st.booleans(), upgrades=st.booleans())
    def move_or_clone(self, place, retires, upgrades):
        new = (self.life.move if retires else self.life.clone)(self.machine(place))
        new.is_0_19 &= not upgrades
        self.machines.insert(0, new)
        self.power_on_and_work(0)

    @rule(place=PLACES, blocks=st.integers(0, 2), hours=st.integers(0, 3))
    def roll_back(self, place, blocks, hours):
        image = self.life.clone(self.machine(place))
        self.power_on_and_work(place)
        self.machines[place % len(self.machines)] = image
        if hours:
            self.stay_idle(place, hours)
        self.power_on_and_work(place, blocks)

    @rule(earlier=st.none() | PLACES, fault=st.none() | FAULTS)
    def restore(self, earlier, fault):
        if fault in (NO_LISTING, SHORT_LISTING):
            self.life.fail_to_restore(fault)
        new = self.life.restore(None if earlier is None else self.snapshot(earlier), fault)
        if new is None and self.life.advised:
            new = self.life.restore(self.life.advised, fault)
        if new:
            self.machines.insert(0, new)

    @rule(place=PLACES, drops_repository=st.booleans(), loses_database=st.booleans())
    def restore_copy(self, place, drops_repository, loses_database):
        if drops_repository:
            self.life.drop_repository(self.machine(place))
        new = self.life.restore_copy(self.machine(place))
        self.machines.insert(0, new)
        if loses_database:
            self.power_on_and_work(0)
            self.life.restore_database(new)
            self.life.timer(new)

    @rule(place=PLACES, earlier=st.none() | PLACES, fault=st.none() | FAULTS, pause=PAUSES)
    def sign_again(self, place, earlier, fault, pause):
        machine = self.machine(place)
        machine.is_0_19 = False
        self.power_on_and_work(place)
        if earlier is None:
            self.life.sign_again(machine)
        else:
            self.life.restore_database(machine, self.snapshot(earlier))
        self.life.wait(pause)
        self.life.timer(machine, fault)

    @invariant()
    def monitors_notice_silence(self):
        for machine in self.machines:
            self.life.check_age(machine)


@pytest.mark.slow
@pytest.mark.timeout(300 + 10 * LIVES)
def test_drawn_lives_keep_the_invariants():
    run_state_machine_as_test(Lives, settings=settings(max_examples=LIVES, stateful_step_count=8))
