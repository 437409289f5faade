"""Deviations from the calm schedule that are possible in one round.

A delay (late message, early timer) counts once. A fault (loss, crash, isolation, forged message) counts twice.

The *calm* schedule is the model checker's fault-free one. A *place* is a replica's index, a *liar* the one Byzantine
replica, and a *lie* its forged message. `plan.py` describes each kind of move.

`Machine` interns all values, so these are indices into its tables: `local` (a replica's state), `inbox` (its incoming
pairs of sender and message) and `words` (the messages that it sends). With n places, a state is (n locals, net, packed
transaction count and liar), and `machine.nets[net]` is (n inboxes, delayed messages). Each delayed message is
(receiver, inbox that holds only this message).
"""

from collections.abc import Hashable, Iterator, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from raclette.engine.message import Message, carries_block
from raclette.engine.message_mutation import signed_mutants
from raclette.lab.explore.single_replica import FOUND, OFFER, ExploredReplica, Find, Wait
from raclette.lab.explore.transitions import CLIENT, NOTHING, Broken, Inbox, Machine, State, pack, unpack
from raclette.lab.hunt.outcome import Breach
from raclette.sim.harness.checker import is_omitted

# Most forgeries tried per message.
LIES_MAX = 8
# Kinds of moves that count twice.
FAULTS = ("lost", "lie", "false", "alone", "crash")


class Move(NamedTuple):
    """A deviation at `place`; `what` is a timer's name, or the number of a message, forgery or crash point."""

    kind: str
    place: int
    what: str = "0"


class Turn(NamedTuple):
    """A move's result at one replica: new local state, remaining inbox and delayed messages, or a `breach`.

    `liar` is the place of the replica that sent a forgery, or -1.
    """

    move: Move
    local: int
    inbox: int
    late: Inbox = ()
    breach: Breach | None = None
    liar: int = -1


class Moves:
    """Generator of a machine's deviations."""

    def __init__(self, machine: Machine) -> None:
        self.machine = machine
        self._turns: dict[tuple[int, int, bool], list[Turn]] = {}  # by (local, inbox, faults)
        self._hasty: dict[tuple[int, int], list[Turn]] = {}  # early-timer moves, by (local, inbox)
        self._nets: dict[tuple[int, int, int, Inbox], int] = {}  # the next net, by (net, place, inbox, late)
        self._may_lie = machine.host.adapter.liars_max(machine.places) > 0

    def tables(self) -> list[Any]:
        """Return the append-only caches, like `Machine.tables`."""
        return [self._turns, self._hasty, self._nets]

    def after(self, state: State, part: int = -1, *, faults: bool) -> Iterator[tuple[Move, State]]:
        """Yield (move, next state) for each delay, or each fault if `faults`. Raises Broken with its move.

        If `part` is not negative, only moves at that place are yielded.
        """
        places = self.machine.places
        liar = unpack(state[places + 1])[1]
        for place in range(places) if part < 0 else (part,):
            for turn in self._turns_of(state, place, faults):
                if turn.breach is not None and is_omitted(turn.breach.checker):
                    continue  # the user has turned this invariant off
                if turn.liar < 0 or liar in (-1, turn.liar):  # at most one replica is Byzantine
                    yield turn.move, self._apply(state, turn)
        yield from self._everywhere(state, part, faults)

    def make(self, state: State, move: Move) -> State:
        """Apply a move; return the state unchanged if the move does not apply. Raises Broken."""
        faults = move.kind in FAULTS
        for turn in self._turns_of(state, move.place, faults):
            if turn.move == move:
                return self._apply(state, turn)
        return dict(self._everywhere(state, move.place, faults)).get(move, state)

    def _turns_of(self, state: State, place: int, faults: bool) -> list[Turn]:
        local, inbox = state[place], self.machine.nets[state[self.machine.places]][place]
        turns = self._turns.get((local, inbox, faults))
        if turns is None:
            find = self._faults if faults else self._delays
            turns = self._turns[local, inbox, faults] = list(find(place, local, inbox))
        return turns

    def _apply(self, state: State, turn: Turn) -> State:
        if turn.breach is not None:
            raise Broken(turn.breach, turn.move)
        machine, place = self.machine, turn.move.place
        places = machine.places
        cache_key = (state[places], place, turn.inbox, turn.late)
        next_net = self._nets.get(cache_key)
        if next_net is None:
            net = machine.nets[state[places]]
            late = machine.inbox((*machine.inboxes[net[places]], *turn.late))
            next_net = self._nets[cache_key] = machine.net((*net[:place], turn.inbox, *net[place + 1 : places], late))
        return (*state[:place], turn.local, *state[place + 1 : places], next_net, _since(state[places + 1], turn.liar))

    # --- the whole network ----------------------------------------------------------------------------------------

    def _everywhere(self, state: State, part: int, faults: bool) -> Iterator[tuple[Move, State]]:
        """Yield network-wide moves: delivery to one replica only, a false proposal, or a delay past all timeouts."""
        places, net = self.machine.places, self.machine.nets[state[self.machine.places]]
        receivers = [place for place in range(places) if self._is_mail(net[place])]
        if len(receivers) < 2:
            return
        if not faults:
            yield from self._slow(state, part)
            return
        for place in receivers:
            if part in (-1, place):
                alone = [box if at == place else NOTHING for at, box in enumerate(net[:places])]
                yield Move("alone", place), self._with(state, (*alone, net[places]))
        for place in range(places) if self._may_lie and unpack(state[places + 1])[1] < 0 else ():
            if part in (-1, place):
                yield from self._false(state, place)

    def _with(self, state: State, net: tuple[int, ...], liar: int = -1) -> State:
        """Return the state with other messages in flight."""
        places = self.machine.places
        return (*state[:places], self.machine.net(net), _since(state[places + 1], liar))

    def _slow(self, state: State, part: int) -> Iterator[tuple[Move, State]]:
        """Yield the move that delays all messages until each replica with a timeout has reached its first one.

        The move concerns all replicas, so it is assigned to place 0 and not repeated in the other parts.
        """
        machine, places = self.machine, self.machine.places
        net = machine.nets[state[places]]
        waits = [min(rests) for place in range(places) if (rests := self._patience(state, place))] if part < 1 else []
        if waits:
            late = [(place, machine.inbox((item,))) for place in range(places) for item in machine.inboxes[net[place]]]
            wait = machine.inbox(((CLIENT, machine.item(Wait(max(waits)))),))
            yield (
                Move("slow", 0),
                self._with(state, (*(wait,) * places, machine.inbox((*machine.inboxes[net[places]], *late)))),
            )

    def _false(self, state: State, place: int) -> Iterator[tuple[Move, State]]:
        """Yield the moves that replace this replica's proposal with a forgery."""
        machine = self.machine
        *boxes, late = machine.nets[state[machine.places]]
        sent = {item for box in boxes for sender, item in machine.inboxes[box] if sender == place}
        for item in sorted(sent):
            truth = machine.items[item]
            if not carries_block(truth):
                continue
            for which, lie in enumerate(self._lies_of(place, state[place], truth)):
                # Skip forgeries whose header differs at most in its timestamp.
                if carries_block(lie) and replace(lie.header, timestamp=truth.header.timestamp) != truth.header:
                    forged_inboxes = [self._instead(box, (place, item), (place, machine.item(lie))) for box in boxes]
                    yield Move("false", place, str(which)), self._with(state, (*forged_inboxes, late), liar=place)

    def _instead(self, inbox: int, truth: tuple[int, int], lie: tuple[int, int]) -> int:
        """Return the inbox with the (sender, message) pair `truth` replaced by `lie`."""
        return self.machine.inbox(tuple(lie if one == truth else one for one in self.machine.inboxes[inbox]))

    def _lies_of(self, author: int, local: int, truth: Message) -> list[Message]:
        """Return forgeries of `truth` by `author`, made for a receiver in state `local`."""
        replica, host = self.machine.replica(local), self.machine.host
        hashes = sorted(replica.chain._blocks)
        node_id = host.instances[author].node_id
        return signed_mutants(replica.engine, host.signatures, node_id, truth, hashes, replica.chain)[:LIES_MAX]

    def _is_mail(self, inbox: int) -> bool:
        """Return whether the inbox holds a signed message."""
        return self._matters(self.machine.inboxes[inbox])

    def _patience(self, state: State, place: int) -> list[int]:
        """Return the time left on each timer that makes this replica send a message."""
        replica = self.machine.replica(state[place])
        net = self.machine.nets[state[self.machine.places]]
        names = [turn.move.what for turn in self._early_of(place, state[place], net[place])]
        # `age` is the replica's clock. `FOUND` is no timeout: it is the timer at which a miner finds a block.
        return [max(0, replica.timers[name] - replica.age) for name in names if name != FOUND]

    # --- one place ------------------------------------------------------------------------------------------------

    def _delays(self, place: int, local: int, inbox: int) -> Iterator[Turn]:
        for number, group, rest in self._missing(local, inbox):
            later = tuple((place, self.machine.inbox((item,))) for item in group)
            yield Turn(Move("late", place, str(number)), local, rest, later)
        yield from self._early_of(place, local, inbox)

    def _faults(self, place: int, local: int, inbox: int) -> Iterator[Turn]:
        machine = self.machine
        for number, _, rest in self._missing(local, inbox):
            yield Turn(Move("lost", place, str(number)), local, rest)
        for number, group in self._groups(local, inbox):
            yield from self._lies(place, local, inbox, number, group[0])
        try:
            crashes = machine.crashes(local, inbox)
        except Broken as broken:
            yield Turn(Move("crash", place), local, inbox, breach=broken.breach)
            return
        for number, (after, words) in enumerate(crashes):
            yield Turn(Move("crash", place, str(number)), after, NOTHING, self._late(place, words))

    def _missing(self, local: int, inbox: int) -> Iterator[tuple[int, Inbox, int]]:
        """Yield (number, messages, remaining inbox) for each group whose absence changes the step."""
        machine = self.machine
        for number, group in self._groups(local, inbox):
            rest = machine.inbox(tuple(item for item in machine.inboxes[inbox] if item not in group))
            if self._outcome(local, rest) != self._outcome(local, inbox):
                yield number, group, rest

    def _lies(self, place: int, local: int, inbox: int, number: int, item: tuple[int, int]) -> Iterator[Turn]:
        """Yield the moves in which the sender of `item` first sends a forgery to this replica only."""
        machine, sender = self.machine, item[0]
        if sender == CLIENT or not self._may_lie:
            return
        items = machine.inboxes[inbox]
        index = items.index(item)
        known = {self._outcome(local, inbox)}
        for which, lie in enumerate(self._lies_of(sender, local, machine.items[item[1]])):
            forged_inbox = machine.inbox((*items[:index], (sender, machine.item(lie)), *items[index:]))
            outcome = self._outcome(local, forged_inbox)
            if outcome is None or outcome not in known:
                known.add(outcome)
                yield Turn(Move("lie", place, f"{number}.{which}"), local, forged_inbox, liar=sender)

    def _early_of(self, place: int, local: int, inbox: int) -> list[Turn]:
        """Return the early-timer moves of a replica, at most one per timer."""
        turns = self._hasty.get((local, inbox))
        if turns is None:
            replica = self.machine.replica(local)
            # `OFFER` is the harness's timer for announcing the head, not one of the engine.
            remaining = {name: max(0, at - replica.age) for name, at in sorted(replica.timers.items()) if name != OFFER}
            turns = self._hasty[local, inbox] = [
                turn
                for name, wait_ns in remaining.items()
                for turn in self._early(Move("early", place, name), local, inbox, wait_ns)
            ]
        return turns

    def _early(self, move: Move, local: int, inbox: int, wait_ns: int) -> Iterator[Turn]:
        """Yield the move that fires a timer before this round's messages, if the replica then sends something."""
        machine = self.machine
        item = machine.item(Find() if move.what == FOUND else Wait(wait_ns))
        try:
            after, words = machine.step(local, machine.inbox(((CLIENT, item),)))
        except Broken as broken:
            yield Turn(move, local, inbox, breach=broken.breach)
            return
        if self._is_heard(machine.replica(local), words):
            yield Turn(move, after, inbox, self._late(move.place, words))

    def _outcome(self, local: int, inbox: int) -> tuple[int, int] | None:
        """Return the step's result, used to skip equivalent inboxes; None if it violates an invariant."""
        try:
            return self.machine.step(local, inbox)
        except Broken:
            return None

    def _matters(self, group: Sequence[tuple[int, int]]) -> bool:
        """Return whether a message is signed; unsigned ones decide nothing and are retransmitted."""
        return any(self.machine.items[item].claims() for sender, item in group if sender != CLIENT)

    def _is_heard(self, replica: ExploredReplica, words: int) -> bool:
        """Return whether the replica signed a message or sent a block."""
        signers = (claim.author for word in self.machine.words[words] for claim in word.message.claims())
        return replica.node_id in signers or any(carries_block(word.message) for word in self.machine.words[words])

    def _late(self, place: int, words: int) -> Inbox:
        """Return the messages `words` of this replica as delayed messages, which arrive in the next round."""
        machine = self.machine
        return tuple((receiver, machine.inbox((envelope,))) for receiver, envelope in machine.envelopes(place, words))

    def _groups(self, local: int, inbox: int) -> list[tuple[int, Inbox]]:
        """Return the numbered groups of signed messages; votes that count only together form one group."""
        replica = self.machine.replica(local)
        groups: dict[Hashable, list[tuple[int, int]]] = {}
        for item in self.machine.inboxes[inbox]:
            message = self.machine.items[item[1]]
            ballot = self.machine.host.ballot(replica, message) if item[0] != CLIENT else None
            # `ballot.place` is not a replica: it is the position in the protocol that the vote is for.
            key = item if ballot is None or ballot.alone else (ballot.place, ballot.statement)
            groups.setdefault(key, []).append(item)
        return [(number, tuple(group)) for number, group in enumerate(groups.values()) if self._matters(group)]


def _since(packed: int, liar: int) -> int:
    """Record `liar` in a `pack`ed value, unless it is -1."""
    return packed if liar < 0 else pack(unpack(packed)[0], liar)


__all__ = ["FAULTS", "Move", "Moves"]
