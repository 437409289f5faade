"""Seeded episodes of programs that use only the library's public API, recorded for `history_checker`.

The seed draws the calls; threads and mining still differ from run to run.
"""

import io
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, redirect_stderr
from itertools import count
from random import Random

from history_checker import Event, View
from waiting import PATIENCE_S, eventually

from raclette import Identity, Peer, Tracker

# Longer than `connect` waits for further peers.
STALL_S = 3.5
EPISODES = ("burst", "race", "fork", "restart", "retry", "visit", "slow_visit")


class Recorder(io.TextIOBase):
    """A history, and the stream that adds warnings to it."""

    def __init__(self):
        self.events = []

    def note(self, program, what, value=None, answer=None, began=None):
        now = time.monotonic()
        self.events.append(Event(program, what, value, answer, began or now, now))

    def write(self, text):
        self.note("", "warning", text.strip())
        return len(text)


class Program:
    """A peer whose calls are recorded. It keeps its key and its answers across restarts."""

    def __init__(self, name, recorder, **settings):
        self.name, self.recorder, self.settings = name, recorder, {"identity": Identity(), **settings}
        self.answers, self.forgotten = [], []
        self.peer = Peer(name, **self.settings)

    def note(self, *event):
        self.recorder.note(self.name, *event)

    def connect(self, height, address=()):
        """Connect to peers whose chain has at least this height; by default through the tracker."""
        self.note("connect", height)
        self.peer.connect(*address, timeout=PATIENCE_S)

    def add(self, value):
        began = time.monotonic()
        answer = self.peer.add_data(value)
        self.note("add_data", value, int(answer), began)
        if answer != 0:
            self.answers.append((value, answer))
        return answer

    def follow(self, value, answer):
        self.peer.wait(answer, timeout=PATIENCE_S)
        outcome = int(self.peer.outcome(answer))
        self.note("outcome", value, outcome)
        return outcome

    def read(self):
        self.note("get_data", None, (self._values(), self.peer.head.number))

    def _values(self):
        return [record.value for record in self.peer.get_data()]

    def view(self):
        peer, asked = self.peer, self.forgotten + self.answers
        answers = [(value, int(peer.outcome(answer)), peer.wait(answer, timeout=0)) for value, answer in asked]
        return View(self._values(), answers)

    def is_decided(self):
        return all(self.peer.outcome(answer) != 0 for _, answer in reversed(self.answers))

    def close(self, timeout=0):
        began = time.monotonic()
        self.peer.close(timeout=timeout)
        self.note("close", timeout, None, began)

    def restart(self, timeout, new_name):
        """Close and open the peer. Without a folder it is a new program to the checker, with `new_name`."""
        self.close(timeout)
        if not self.settings["folder"]:
            self.name, self.forgotten, self.answers = new_name, self.forgotten + self.answers, []
        self.peer = Peer(self.name, **self.settings)


class Network:
    """Three resident programs and their tracker. Each of `EPISODES` is a method that begins at rest."""

    def __init__(self, kind, random, folder, recorder, ending):
        self.kind, self.random, self.recorder, self.ending = kind, random, recorder, ending
        self.numbers, self.settled = count(1), []
        parameters = {"difficulty_rule": "fixed", "initial_difficulty": random.choice((16, 4_096))}
        self.chain = {"valid": kind.rule and kind.valid, "parameters": parameters}
        self.tracker = ending.enter_context(Tracker("127.0.0.1", 0, **self.chain))
        self.residents = [
            self._start(folder=folder / "first"),
            self._start(folder=None),
            self._start(folder=folder / "third", active=random.random() < 0.5),
        ]
        # Two blocks outweigh the branch of a visitor.
        for value in (self._value(key=0), self._value(change=5)):
            self.residents[0].follow(value, self.residents[0].add(value))
        for program in self.residents:
            program.connect(0)

    def _name(self):
        return f"peer{next(self.numbers):03}"

    def _start(self, active=True, **settings):
        settings |= {"active": active, "host": "127.0.0.1", "tracker": self.tracker.address}
        program = Program(self._name(), self.recorder, **self.chain, **settings)
        self.ending.callback(program.close)
        return program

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
            if waits and program.settings["active"]:
                program.peer.wait(answer, timeout=PATIENCE_S)

    def _others(self, program):
        return [other for other in self.residents if other is not program]

    def _join(self, program):
        others = self._others(program)
        height = others[0].peer.head.number  # only the first link is certain to be new
        for other in others:
            program.connect(height, (*other.peer.address, other.peer.node_id))
            program.read()
        program.connect(0)

    def _await_links(self):
        def is_linked(program):
            wanted = {other.peer.node_id for other in self._others(program)}
            return {neighbour.node_id for neighbour in program.peer.peers} == wanted

        eventually(lambda: all(map(is_linked, self.residents)), "links among the residents only", every=0.05)

    # Episodes

    def burst(self):
        """Add values at one program faster than they are mined."""
        self._write(self.random.choice(self.residents), 6)

    def race(self):
        """Add rival values at all programs at once. A loser refills the stock, which makes its value valid again."""

        def compete(program, values, refill):
            answers = [(value, program.add(value)) for value in values]
            if any(program.follow(value, answer) == -1 for value, answer in answers if answer):
                program.add(refill)

        plans = [(program, self._draw(2), self._value(change=9)) for program in self.residents]
        with ThreadPoolExecutor() as threads:
            list(threads.map(lambda plan: compete(*plan), plans))

    def fork(self):
        """Write on both sides of a partition, perhaps restart the isolated program, and link again."""
        apart, other = self.random.sample(self.residents, 2)
        if self.random.random() < 0.5:
            apart.peer.disconnect(timeout=0)
        else:
            for resident in self._others(apart):
                apart.peer.disconnect(resident.peer.node_id)
        apart.note("fork")
        for program in (apart, other):
            self._write(program, self.random.randint(2, 5), waits=self.random.random() < 0.7)
        apart.read()
        if apart.settings["folder"] and self.random.random() < 0.4:
            apart.restart(0, self._name())
        self._join(apart)
        self._write(apart, self.random.randint(0, 2))

    def restart(self):
        """Refill the stock, which makes lost sales valid again, and restart the program with the most losses."""

        def losses(program):
            return sum(bool(answer) and value not in self.settled for value, answer in program.answers)

        program = max(self.random.sample(self.residents, len(self.residents)), key=losses)
        program.peer.wait(program.add(self._value(change=9)), timeout=PATIENCE_S)
        self._write(program, self.random.randint(0, 2))
        program.restart(self.random.choice((0, PATIENCE_S)), self._name())
        self._join(program)
        self._flush()

    def retry(self):
        """Repeat stored, refused, lost and pending values."""
        for program in self.residents:
            tried = [value for value, _ in program.forgotten + program.answers]
            missing = [value for value in tried if value not in self.settled]
            for value in (*tried[-1:], *missing[-2:], *self._draw(1) * 2):
                program.add(value)

    def visit(self):
        """Run a program that adds values before or after it connects, and ends at once."""
        visitor, host = self._start(active=self.random.random() < 0.7), self.random.choice(self.residents).peer
        if self.random.random() < 0.5:
            visitor.add(self._value())
        visitor.connect(host.head.number, self.random.choice(((), host.address)))
        self._write(visitor, self.random.randint(0, 3))
        visitor.close(self.random.choice((0, PATIENCE_S)))
        self._flush()

    def slow_visit(self):
        """Run a program that joins through the tracker while all residents are too busy to answer."""
        visitor, height = self._start(), self.residents[0].peer.head.number
        with ThreadPoolExecutor() as threads:
            stalled = self.residents if self.kind.rule else []
            refusals = threads.map(lambda program: program.peer.add_data({"stall": STALL_S}), stalled)
            visitor.connect(height)
            self._write(visitor, self.random.randint(0, 2))
            visitor.read()
            assert not any(refusals)
        visitor.close(PATIENCE_S)
        self._flush()

    # Rest

    def _flush(self):
        """Wait for the pending values of an ended program. No call shows them, but new values are mined after them."""
        self._await_links()
        for program, answer in [(program, program.add(self._value())) for program in self.residents]:
            program.peer.wait(answer, timeout=PATIENCE_S)

    def rest(self):
        """Record all residents' views once they agree, or else after `PATIENCE_S`."""
        self._await_links()
        deadline = time.monotonic() + PATIENCE_S
        while True:
            heads = self._settle(deadline)
            views = [program.view() for program in self.residents]
            if heads is None or heads == self._heads():
                break
        now = time.monotonic()
        pairs = zip(self.residents, views, strict=True)
        self.recorder.events += [Event(program.name, "rest", None, view, now, now) for program, view in pairs]
        self.settled = views[0].values

    def _heads(self):
        return {program.peer.head.hash for program in self.residents}

    def _settle(self, deadline):
        """Return `_heads` once there is only one and no answer is undecided; None at the deadline."""
        while time.monotonic() < deadline:
            heads = self._heads()
            if len(heads) == 1 and all(program.is_decided() for program in self.residents):
                return heads
            time.sleep(0.05)
        return None


def record(kind, seed, folder, episodes=()):
    """Run these episodes, by default a conflict and two more that the seed draws, and return the history."""
    random, recorder = Random(seed), Recorder()
    with redirect_stderr(recorder), ExitStack() as ending:
        network = Network(kind, random, folder, recorder, ending)
        network.rest()
        for episode in episodes or (random.choice(("race", "fork")), *random.sample(EPISODES, 2)):
            recorder.note("", "episode", episode)
            getattr(network, episode)()
            network.rest()
        return list(recorder.events)
