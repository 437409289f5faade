"""Seeded episodes of programs on the library's node, in the simulator, recorded for `history_checker`.

A program does in virtual time what `Peer` does with threads, by the same `Fates` and validation. Seeds repeat exactly.
"""

import io
from contextlib import contextmanager, redirect_stderr
from itertools import count
from random import Random

from history_checker import Event, View

from raclette import Identity
from raclette.ledgers.data import sign_entry
from raclette.library import Answer, Status, reading, validation
from raclette.library.fates import Fates
from raclette.library.genesis import make_genesis, make_ledger
from raclette.library.library_node import open_library_node, report_head
from raclette.library.values import encode_value
from raclette.node.config import node_config
from raclette.primitives.errors import Refused
from raclette.primitives.signing import Ed25519Verifier
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim.faults import Impair
from raclette.sim.models import make_model
from raclette.sim.world import World, WorldSetup, make_seal

EPISODES = ("burst", "race", "fork", "restart", "retry", "visit", "detour", "absence", "overtake", "comeback", "losses")
RESIDENTS, VISITORS = 3, 2
DIFFICULTY = 1 << 20
# Virtual seconds: of any wait that must end, and between two looks at its condition.
PATIENCE_S, POLL_S = 600, 0.1


class Recorder(io.TextIOBase):
    """A history, and the stream that adds warnings to it."""

    def __init__(self):
        self.events, self.now = [], lambda: 0

    def note(self, program, what, value=None, answer=None):
        self.events.append(Event(program, what, value, answer, self.now(), self.now()))

    def write(self, text):
        self.note("", "warning", text.strip())
        return len(text)


class Program:
    """The program at one host of the world, whose calls are recorded. It keeps its answers across restarts."""

    def __init__(self, network, index, *, active=True, has_folder=False):
        self.network, self.index, self.active, self.has_folder = network, index, active, has_folder
        self.signer, self.account = Identity(network.random.randbytes(32)).signer, None
        self.renew()

    def renew(self, *, keeps_key=False):
        """Become a new program to the checker, as one without a folder does at each start."""
        self.name = f"peer{next(self.network.numbers):03}"
        self.forgotten = self.forgotten + self.answers if keeps_key else []
        self.answers = []
        if not keeps_key:
            self.account = Identity(self.network.random.randbytes(32)).account

    def make_node(self, store):
        network, author = self.network, self.account.address
        self.fates = Fates(self.name, author, store)
        ledger, seal = make_ledger(network.genesis, network.rule), make_seal(network.seed)
        own = {"active": self.active, "ledger": ledger, "seal_check": seal}
        config = node_config(network.genesis, self.signer, author, Ed25519Verifier(), has_peers=False, **own)
        return open_library_node(config, store, self.fates)

    @property
    def host(self):
        return self.network.world.hosts[self.index]

    @property
    def node(self):
        return self.host.node

    def note(self, *event):
        self.network.recorder.note(self.name, *event)

    def connect(self, *others, is_named=True):
        """Link with these programs, and wait until the first one's head is on this one's branch."""
        first = others[0].node.chain
        self.note("connect", first.head.number if first.is_canonical(self.node.chain.head) else 0)
        for other in others:
            self.network.world.connect((self.index, other.index))
            if is_named:
                self.fates.deliveries.named[f"host {other.index}"] = other.node.node_id
                self.fates.deliveries.names[other.node.node_id] = other.name

        def has_chain():
            said = self.node.links.status(others[0].node.node_id)
            head = said and self.node.chain.header(said.head_hash)
            return head and self.node.chain.is_canonical(head) and not self.node.sync.highest()

        assert self.network.wait(has_chain)

    def unlink(self):
        for index in range(RESIDENTS + VISITORS):
            self.network.world.disconnect((self.index, index))

    def add(self, value):
        raw = sign_entry(self.account, chain_id=self.network.genesis.chain_id, data=encode_value(value))
        transaction = self.node.decode(raw)
        self.fates.submitted(transaction)
        answer = validation.objection_to(self.node, raw)
        if answer is None:
            try:
                self.host.carry_out(self.node.submit(self.host.now, transaction))
                answer = Answer(Status.ACCEPTED, "", transaction.hash)
            except Refused as refusal:
                answer = Answer.refused(refusal, transaction.hash)
        self.note("add_data", value, int(answer))
        if answer != 0:
            self.answers.append((value, answer))
        return answer

    def wait(self, answer):
        self.network.wait(lambda: self.fates.outcome(answer) != 0)

    def ask(self):
        """Record the outcomes that have become -1."""
        for value, answer in self.answers:
            if answer and self.fates.outcome(answer) == -1:
                self.note("outcome", value, -1)

    def values(self):
        return [record.value for record in reading.records(self.node.view, None)]

    def read(self):
        self.note("get_data", None, (self.values(), self.node.chain.head.number))

    def view(self):
        outcomes = [(value, self.fates.outcome(answer)) for value, answer in self.forgotten + self.answers]
        return View(self.values(), [(value, int(outcome), bool(outcome)) for value, outcome in outcomes])

    def is_decided(self):
        return all(self.fates.outcome(answer) != 0 for _, answer in reversed(self.answers))

    def close(self, timeout):
        self.network.wait(lambda: not len(self.node.links) or self.fates.is_settled(), timeout)
        self.fates.warn_of_undelivered()
        self.host.request(lambda now: report_head(self.node, now))
        self.network.world.crash(self.index, "clean")
        self.note("close", timeout)

    def open(self):
        self.network.world.restart(self.index, wipe=not self.has_folder)

    def restart(self, timeout):
        self.close(timeout)
        if not self.has_folder:
            self.renew(keeps_key=True)
        self.open()


class Network:
    """Three resident programs, and hosts for visitors. Each of `EPISODES` is a method that begins at rest."""

    def __init__(self, kind, seed, recorder):
        self.kind, self.seed, self.recorder, self.random = kind, seed, recorder, Random(seed)
        self.numbers, self.settled, self.rule = count(1), [], kind.rule
        parameters = {"difficulty_rule": "fixed", "initial_difficulty": DIFFICULTY}
        self.genesis = make_genesis(self.rule, "nakamoto", parameters, ())
        self.residents = [
            Program(self, 0, has_folder=True),
            Program(self, 1, active=self.random.random() < 0.5),
            Program(self, 2, active=self.random.random() < 0.3, has_folder=True),
        ]
        self.visitors = [Program(self, RESIDENTS + place) for place in range(VISITORS)]
        programs = self.residents + self.visitors
        # Each miner needs a twentieth of a second for a block, a second, or ten.
        power = self.random.choice((DIFFICULTY * 20, DIFFICULTY, DIFFICULTY // 10))
        model = make_model(self.random.choice(("lan", "wan")), len(programs), seed)
        setup = WorldSetup([[] for _ in programs], seed, model, hash_power=[power] * len(programs))
        self.world = World(setup, lambda index, store: programs[index].make_node(store), Ed25519Verifier())
        recorder.now = lambda: self.world.kernel.now / SECOND
        self.pause(0.01)
        for visitor in self.visitors:
            self.world.crash(visitor.index)
        # Two blocks outweigh the branch of a visitor.
        for value in (self._value(key=0), self._value(change=5)):
            self.residents[0].wait(self.residents[0].add(value))
        for program in self.residents:
            self._join(program)

    def pause(self, seconds):
        self.world.run_until(self.world.kernel.now + round(seconds * 1000) * MILLISECOND)

    def wait(self, condition, seconds=PATIENCE_S):
        """Let time pass until the condition holds, and return whether it does."""
        for _ in range(round(seconds / POLL_S)):
            if condition():
                break
            self.pause(POLL_S)
        return condition()

    def _value(self, **fields):
        return dict(sorted({"id": next(self.numbers), **fields}.items()))  # the order in which warnings show it

    def _draw(self, length):
        """Return values that build on each other, some of them invalid."""
        known, drawn = list(self.settled), []
        for _ in range(length):
            drawn.append(value := self._value(**self.kind.draw(self.random, known)))
            if self.kind.allows(value, known):
                known.append(value)
        return drawn

    def _write(self, program, length, *, waits=False):
        for value in self._draw(length):
            answer = program.add(value)
            if waits and program.active:
                program.wait(answer)
            self.pause(self.random.choice((0, 0, 0.01)))

    def _others(self, program):
        return [other for other in self.residents if other is not program and other.host.alive]

    def _join(self, program):
        program.connect(*sorted(self._others(program), key=lambda other: -other.node.sync.weight), is_named=False)
        program.read()

    def _visitor(self, place, *, active):
        visitor = self.visitors[place]
        visitor.renew()
        visitor.active = active
        visitor.open()
        return visitor

    def _compete(self, programs):
        """Add rival values and refills at the same instant, so that the mempools have different orders."""
        for program in programs:
            for value in self.random.sample([*self._draw(2), self._value(change=9)], self.random.randint(1, 2)):
                program.add(value)

    def _follow(self, programs, seconds):
        """Let the programs ask for their outcomes for a while."""
        for _ in range(3):
            self.pause(seconds / 3)
            for program in programs:
                program.ask()

    @contextmanager
    def _rare_blocks(self):
        """Let each miner need a minute for a block."""
        powers = [host.hash_power for host in self.world.hosts]
        for host in self.world.hosts:
            host.hash_power = DIFFICULTY // 60
        yield
        for host, power in zip(self.world.hosts, powers, strict=True):
            host.hash_power = power

    # Episodes

    def burst(self):
        """Add values at one program faster than they are mined."""
        self._write(self.random.choice(self.residents), 6)

    def race(self):
        """Add rival values at all programs at once, and then refill the stock, which makes lost sales valid again."""
        self._compete(self.residents)
        self._follow(self.residents, self.random.choice((0.3, 9)))
        self.random.choice(self.residents).add(self._value(change=9))

    def fork(self):
        """Write on both sides of a partition, perhaps restart the isolated program, and link again."""
        apart, other = self.random.sample(self.residents, 2)
        apart.unlink()
        apart.note("fork")
        for program in (apart, other):
            has_miner = program is apart or any(one.active for one in self._others(apart))
            self._write(program, self.random.randint(2, 5), waits=has_miner and self.random.random() < 0.7)
        apart.read()
        if apart.has_folder and self.random.random() < 0.4:
            apart.restart(0)
        self._join(apart)
        self._write(apart, self.random.randint(0, 2))

    def restart(self):
        """Refill the stock, which makes lost sales valid again, and restart the program with the most losses."""

        def losses(program):
            return sum(bool(answer) and value not in self.settled for value, answer in program.answers)

        program = max(self.random.sample(self.residents, len(self.residents)), key=losses)
        program.wait(program.add(self._value(change=9)))
        self._write(program, self.random.randint(0, 2))
        program.restart(self.random.choice((0, PATIENCE_S)))
        self._join(program)

    def retry(self):
        """Repeat stored, refused, lost and pending values."""
        for program in self.residents:
            tried = [value for value, _ in program.forgotten + program.answers]
            missing = [value for value in tried if value not in self.settled]
            for value in (*tried[-1:], *missing[-2:], *self._draw(1) * 2):
                program.add(value)

    def visit(self):
        """Run a program that adds values before or after it connects, and ends at once."""
        visitor = self._visitor(0, active=self.random.random() < 0.7)
        if self.random.random() < 0.5:
            visitor.add(self._value())
        visitor.connect(self.random.choice(self.residents), is_named=self.random.random() < 0.5)
        self._write(visitor, self.random.randint(0, 3))
        visitor.close(self.random.choice((0, PATIENCE_S)))

    def detour(self):
        """Let a visitor share its values with another one, which leaves, and then connect to a resident and end."""
        visitor, companion = self._visitor(0, active=True), self._visitor(1, active=self.random.random() < 0.5)
        resident, is_named = self.random.choice(self.residents), self.random.random() < 0.5
        visitor.connect(resident, is_named=False)
        visitor.unlink()
        visitor.note("fork")
        companion.connect(visitor)
        visitor.wait(visitor.add(self._value()))
        self.pause(1)
        stays = is_named and self.random.random() < 0.5
        if not stays:
            companion.close(0)
        visitor.read()
        visitor.connect(resident, is_named=is_named)
        visitor.close(self.random.choice((0, PATIENCE_S)))
        if stays:
            companion.close(0)

    def absence(self):
        """Add values that build on other programs' pending ones while no program mines, and restart one of them."""
        first, second, third = self.residents
        first.close(PATIENCE_S)
        second.active = third.active = False
        for program in (second, third):
            program.restart(PATIENCE_S)
            self._join(program)
        refill = self._value(change=9, key=next(self.numbers))
        second.add(refill)
        self.pause(1)
        third.add(self._value(after=refill["id"], change=-9 - sum(one.get("change", 0) for one in self.settled)))
        self.pause(1)
        third.restart(0)
        self._join(third)
        self._follow([second, third], self.random.choice((0.3, 9)))
        first.open()
        self._join(first)

    def overtake(self):
        """Let a block from elsewhere meet mempools with different orders, long before the next block."""
        visitor = self._visitor(0, active=True)
        visitor.connect(self.residents[0], is_named=False)
        visitor.unlink()
        visitor.note("fork")
        self._write(visitor, 2, waits=True)
        visitor.read()
        with self._rare_blocks():
            self._compete(self.residents)
            self.pause(1)
            visitor.connect(self.residents[0], is_named=False)
            self._follow(self.residents, 12)
        visitor.close(PATIENCE_S)

    def comeback(self):
        """Let a program miss a block that forbids its sale, which the others hold behind a pending refill."""
        first, second, third = self.residents
        first.wait(first.add(self._value(change=1)))
        self.rest()
        visitor = self._visitor(0, active=True)
        visitor.connect(first, is_named=False)
        visitor.unlink()
        visitor.note("fork")
        visitor.wait(visitor.add(self._value(change=-1)))
        visitor.read()
        with self._rare_blocks():
            third.unlink()
            second.add(self._value(change=9))
            third.add(self._value(change=-sum(one.get("change", 0) for one in self.settled)))
            self.pause(1)
            self._join(third)
            self.pause(2)
            third.unlink()
            visitor.connect(first, is_named=False)
            self.pause(1)
            if self.random.random() < 0.5:
                third.restart(0)
            self._join(third)
            self._follow([third], self.random.choice((0.3, 9)))
        visitor.close(PATIENCE_S)

    def losses(self):
        """Add values at one program while the links lose a third of all frames."""
        fault = Impair(0, 0, loss_ppm=333_333)
        fault.begin(self.world)
        self._write(self.random.choice(self.residents), 4)
        self.pause(3)
        fault.end(self.world)

    def rest(self):
        """Record all residents' views once they agree and have nothing pending, or else after `PATIENCE_S`."""

        def is_at_rest():
            if len({program.node.chain.head.hash for program in self.residents}) > 1:
                return False
            return all(not len(program.node.mempool) and program.is_decided() for program in self.residents)

        # Frames of an ended program may still be on their way.
        for _ in range(2):
            self.pause(0.5)
            self.wait(is_at_rest)
        views = [program.view() for program in self.residents]
        for program, view in zip(self.residents, views, strict=True):
            program.note("rest", None, view)
        self.settled = views[0].values


def record(kind, seed, episodes=()):
    """Run these episodes, by default a conflict and two more that the seed draws, and return the history."""
    recorder = Recorder()
    with redirect_stderr(recorder):
        network = Network(kind, seed, recorder)
        network.rest()
        random = network.random
        for episode in episodes or (random.choice(("race", "fork", "overtake")), *random.sample(EPISODES, 2)):
            recorder.note("", "episode", episode)
            getattr(network, episode)()
            network.rest()
    return recorder.events
