"""Test fixture: a simulated network, and the commands that its operator runs at a drawn pace."""

from dataclasses import replace

from raclette.ledgers.samples import Demand, sample_transactions
from raclette.live.resets import withdraw_resets
from raclette.node.consensus.lost_record import mark_lost
from raclette.node.health.condition_rules import RULES
from raclette.node.health.conditions import Conditions
from raclette.node.host import Noted
from raclette.node.node import Node
from raclette.primitives.randomness import Random
from raclette.primitives.signing import digest_of
from raclette.primitives.units import MINUTE, SECOND
from raclette.protocols import find_protocol
from raclette.protocols.terms import approve, has_terms
from raclette.protocols.terms.record import withdraw
from raclette.sim.checkers.stored_rows import copy_of
from raclette.sim.config import SimConfig, Workload, make_signers
from raclette.sim.faults import Move, Restore, SignAgain
from raclette.sim.settings import Setting
from raclette.sim.simulate import Simulation
from raclette.sim.upkeep import last_certified

PAUSES = (0, 0, SECOND // 10, SECOND, 3 * SECOND, 10 * SECOND, 10 * SECOND, 30 * SECOND)
# One step of each drill is followed by one of these.
LONG_PAUSES = (MINUTE, 3 * MINUTE, 10 * MINUTE)
IDLE_MS = 8_000
PAYMENTS_MAX = 100
# Longest wait for a result that the manual promises.
PATIENCE = 5 * MINUTE


class Drill:
    """`validators`, in a drawn order, and a `follower`. A last machine never runs, and holds the backup.

    `due` is what needs a block while the operator works: "nothing", a "payment" or an "idle" interval.
    """

    def __init__(self, protocol, validators, seed):
        self.protocol, self.random = protocol, Random(seed, 0)
        self.has_terms = has_terms(find_protocol(protocol))
        self.due = ("payment", "idle", "nothing")[seed % 3]
        parameters = {"validators": validators} if self.has_terms else {}
        if self.due == "idle":
            parameters["idle_interval_ms"] = IDLE_MS
        if protocol == "ballot" and self.random.chance(1, 2):
            parameters["quorum"] = "2/3"
        self._finalises = protocol not in ("nakamoto", "ballot") or "quorum" in parameters
        config = SimConfig(
            protocol,
            nodes=validators + 2,
            observers=1 if self.has_terms else 2,
            seed=seed,
            network=self.random.choice(("lan", "wan")),
            parameters=parameters,
            accounts=validators + 1,
            workload=Workload(count=0),
            checkers=("no-engine-error",),
            settings=(Setting("flood_max", 0),) if seed % 2 else (),
        )
        self.simulation = Simulation(config)
        self.world, self._signers = self.simulation.world, make_signers(config)
        self.validators = self.shuffled(range(validators))
        self.follower, self._backup = validators, validators + 1
        self.machines = [*self.validators, self.follower]
        self.penalties, self.log = [], []
        self._resets = {index: [] for index in range(config.nodes)}
        demand = Demand(PAYMENTS_MAX, seed, config.accounts)
        self._unpaid = map(self.simulation.decode, sample_transactions(self.simulation.genesis, demand))
        self._payments = []
        self.world.observers.append(self)
        self.world.on_boot.append(self._read_resets)
        self.pause(1)
        self.stop(self._backup)

    def observe(self, world, host, notice):
        if isinstance(notice, Noted) and notice.what == "fault":
            self.penalties.append((host.index, notice.detail))

    def _read_resets(self, world, host):
        withdraw_resets(host.node, self._resets[host.index])
        for reset in self._resets[host.index]:
            host.node.reset_validators(0, reset)

    # The pace

    def shuffled(self, machines):
        return self.random.sample(list(machines), len(machines))

    def each(self, command, machines, *arguments):
        """Return the steps that run a command on these machines, in a drawn order."""
        return [(command, machine, *arguments) for machine in self.shuffled(machines)]

    def play(self, *steps):
        """Run steps of the form (command, *arguments), with pauses. One step runs twice, and one pause is long."""
        steps, repeated = list(steps), self.random.below(len(steps))
        steps.insert(repeated, steps[repeated])
        slow = self.random.below(len(steps))
        for place, (command, *arguments) in enumerate(steps):
            self.log.append(f"{self.now / SECOND:.1f} s: {command.__name__} {str(arguments)[:40]}")
            command(*arguments)
            if self.due == "payment":
                self.pay()
            self.pause(self.random.choice(LONG_PAUSES if place == slow else PAUSES))

    def pause(self, duration):
        self.world.run_until(self.now + duration)

    def wait(self, what, condition):
        end = self.now + PATIENCE
        while not condition():
            finals = {index: self.node(index).chain.finalized.number for index in self.running}
            assert self.now < end, "\n".join((f"never {what}; final blocks: {finals}; due: {self.due}", *self.log))
            self.pause(SECOND)

    # What the operator sees

    @property
    def now(self):
        return self.world.kernel.now

    @property
    def running(self):
        return [index for index in self.machines if self.world.hosts[index].alive]

    def node(self, index):
        """Return the node of a machine; that of a stopped one is opened, as by a command."""
        host = self.world.hosts[index]
        return host.node if host.alive else Node(host.node.config, host.store)

    def term(self, index):
        return self.node(index).view.terms().current

    def states(self):
        """Watch the running nodes for two minutes while a payment waits; return their health states and advice."""
        self.pay()
        watched = {index: Conditions(RULES) for index in self.running}
        for _ in range(120):
            self._send_missing()
            self.pause(SECOND)
            for index, conditions in watched.items():
                facts = self.node(index).view.facts()
                wants_vote = facts.wants_vote and index in self.validators  # a follower has `joined = true`
                conditions.look(
                    replace(facts, now=self.now, peers_expected=len(self.machines) - 1, wants_vote=wants_vote)
                )
        return {index: {one.name: one.helps for one in conditions.standing} for index, conditions in watched.items()}

    # Clients

    def pay(self):
        self._payments.append(next(self._unpaid))
        self._send_missing()

    def _send_missing(self):
        """Send a running node the payments that its chain lacks, as their payers would."""
        for index in self.shuffled(self.running)[:1]:
            for payment in self._payments:
                if not self.node(index).view.locate(payment.hash):
                    self.world.submit(index, payment)

    def settle(self):
        """Pay, and wait until all running nodes have that payment in the same final block."""
        self.pay()

        def is_final():
            self._send_missing()
            blocks = {self._final_block_with(self._payments[-1], index) for index in self.running}
            return len(blocks) == 1 and None not in blocks

        self.wait("is a payment final everywhere", is_final)

    def _final_block_with(self, payment, index):
        view = self.node(index).view
        found = view.locate(payment.hash)
        final = view.finalized if self._finalises else view.head
        return found.header.hash if found and found.header.number <= final.number else None

    # Commands on one machine

    def stop(self, index):
        if self.world.hosts[index].alive:
            self.world.crash(index, "clean")

    def start(self, index):
        self.world.restart(index)

    def restart(self, index):
        self.stop(index)
        self.start(index)

    def _apply(self, fault):
        """Stop the fault's node, and change its disk."""
        self.stop(fault.node)
        fault.begin(self.world)
        fault.end(self.world)

    def back_up(self, index):
        self.world.hosts[self._backup].store = copy_of(self.world.hosts[index].store)

    def restore(self, index):
        self._apply(Restore(self.now, index, 0, source=self._backup))

    def move(self, index):
        self._apply(Move(self.now, index, 0))

    def sign_again(self, index):
        self._apply(SignAgain(self.now, index, 0))

    def mark_lost(self, index):
        self.stop(index)
        mark_lost(self.world.hosts[index].store, digest_of("drill", index, self.now))

    def use_first_machine(self, index, is_used=True):
        """Stop the node, and let later commands apply to its first machine, or else to its newest."""
        self.stop(index)
        host = self.world.hosts[index]
        with host.changing_machine():
            host.returned[:] = [(self.now, 0)] if is_used else []

    def trust(self, index):
        source = self.running[0]
        self.world.hosts[source].store.sync()
        self.simulation.upkeep.trusted[index] = last_certified(self.node(source))

    # Changes of validators

    def _seats(self, weights):
        return {self._signers[index].public_key: weight for index, weight in weights.items()}

    def proposal(self, weights=None, **parameters):
        term = max(map(self.term, self.running), key=lambda term: term.number)
        return term.successor(weights and self._seats(weights), parameters)

    def _submit(self, sign, index, record):
        host = self.world.hosts[index]
        signed = sign(record, self._signers[index], host.now // SECOND)
        host.request(lambda now: host.node.submit_approvals(now, signed))

    def approve(self, index, record):
        self._submit(approve, index, record)

    def withdraw(self, index, record):
        self.pause(SECOND)  # it cancels only the approvals of earlier seconds
        self._submit(withdraw, index, record)

    def await_term(self, record):
        self.wait("does the term begin", lambda: all(self.term(index).record == record for index in self.running))

    def make_reset(self, validators, machines):
        """Name the validators on the stopped machine with the highest final block."""
        highest = max(machines, key=lambda index: self.node(index).chain.finalized.number)
        final = self.node(highest).chain.finalized
        terms = self.node(highest).view.terms()
        self._reset = terms.current.reset_at(final, self._seats(dict.fromkeys(validators, 1)))
        self._reset_term = terms.extended(self._reset).current

    def correct_reset(self, validators):
        """Repeat the reset with other validators, which makes a second one at its block."""
        self._correction = self._reset_term.reset_at(self._reset.header, self._seats(dict.fromkeys(validators, 1)))

    def copy_correction(self, index):
        self._resets[index].append(self._correction)

    def copy_reset(self, index):
        self._resets[index].append(self._reset)

    def delete_resets(self, index):
        self._resets[index].clear()
