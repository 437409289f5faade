"""The delays and faults with which the model checker branches off a fault-free run.

`Machine` runs replicas in rounds: each handles its inbox (a *step*), and what it sends arrives in the next round. A
*move* edits the state before a round, at one *place* (a replica's index). There are three kinds of delays:
- "late": a group of messages (see `_groups`) reaches the replica a round later.
- "early": one of the replica's timers fires before it handles its inbox.
- "slow": all messages are held back while the replicas time out.

The other kinds are faults, each of which uses twice as much of the search's budget of moves:
- "lost": a group of messages never reaches the replica.
- "alone": the inboxes of all other replicas are lost.
- "crash": the replica crashes during its step, and restarts.
- "lie": the replica receives a forged variant just before a real message. The sender becomes the *liar*, the run's one
  Byzantine replica.
- "false": the replica becomes the liar, and a forgery replaces its proposal in all inboxes.

`Machine` stores each value once (`intern_*`), and passes around its index in a table:
- `local`: a replica's state, which `machine.replica` turns into an object.
- `message_id`, in `items`: a message, or an input of the pseudo-sender `CLIENT`: `Wait` (time passes) or `Find` (mine).
- `inbox` or `box`, in `inboxes`: an `Inbox`, which is a tuple of pairs (sender, message_id). `EMPTY` has no pairs.
- `output`, in `outputs`: what a replica sends in one step.
- A *net*, in `nets`: (each place's inbox..., late). `late` has the delayed messages. It indexes `inboxes` too, but its
  pairs are (receiver, inbox that holds only the delayed message).

A `State` is (each place's local..., net, `pack`(transactions sent, liar)), so `state[places]` is its net. A *breach* is
a violated invariant, which the exception `Broken` carries.
"""

from collections.abc import Hashable, Iterator, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from raclette.engine.message import Message, carries_block
from raclette.engine.message_mutation import signed_mutants
from raclette.lab.explore.single_replica import MINING_TIMER, OFFER_TIMER, ExploredReplica, Find, Wait
from raclette.lab.explore.transitions import CLIENT, EMPTY, Broken, Inbox, Machine, State, pack, unpack
from raclette.lab.hunt.outcome import Breach
from raclette.sim.harness.checker import is_omitted

# Most forgeries tried per message.
LIES_MAX = 8
NO_LIAR = -1  # as the liar's place: no replica has forged a message
ALL_PLACES = -1  # as `only_place`: no restriction
# The kinds of moves that are not delays.
FAULTS = ("lost", "lie", "false", "alone", "crash")


class Move(NamedTuple):
    """A delay or fault at `place`. `what` tells apart the moves of one kind there; "alone" and "slow" leave it "0".

    It is a timer's name, the number of a group, forgery or crash point, or for "lie" "<group>.<forgery>".
    """

    kind: str
    place: int
    what: str = "0"


class MoveResult(NamedTuple):
    """A move's result at one replica: new local state, remaining inbox and delayed messages, or a `breach`.

    `liar` is the place of the replica that sent a forgery, or `NO_LIAR`.
    """

    move: Move
    local: int
    inbox: int
    late: Inbox = ()
    breach: Breach | None = None
    liar: int = NO_LIAR


class Moves:
    """The moves of a machine: `after` lists those of a state for the search, and `make` replays a given one."""

    def __init__(self, machine: Machine) -> None:
        self.machine = machine
        self._results: dict[tuple[int, int, bool], list[MoveResult]] = {}  # by (local, inbox, faults)
        self._early_timer_results: dict[tuple[int, int], list[MoveResult]] = {}  # by (local, inbox)
        self._nets: dict[tuple[int, int, int, Inbox], int] = {}  # the next net, by (net, place, inbox, late)
        self._may_lie = machine.host.adapter.liars_max(machine.places) > 0

    def tables(self) -> list[Any]:
        """Return the append-only caches, which the search truncates along with `Machine.tables` to roll back."""
        return [self._results, self._early_timer_results, self._nets]

    def after(self, state: State, only_place: int = ALL_PLACES, *, faults: bool) -> Iterator[tuple[Move, State]]:
        """Yield (move, next state) for each delay, or each fault if `faults`. Raises Broken with its move.

        Unless `only_place` is `ALL_PLACES`, only moves at that place are yielded.
        """
        places = self.machine.places
        _, liar = unpack(state[places + 1])
        for place in range(places) if only_place == ALL_PLACES else (only_place,):
            for result in self._results_at(state, place, faults):
                if result.breach is not None and is_omitted(result.breach.checker):
                    continue  # the user has turned this invariant off
                if result.liar == NO_LIAR or liar in (NO_LIAR, result.liar):  # at most one liar
                    yield result.move, self._apply(state, result)
        yield from self._network_moves(state, only_place, faults)

    def make(self, state: State, move: Move) -> State:
        """Apply a move; return the state unchanged if the move does not apply. Raises Broken."""
        faults = move.kind in FAULTS
        for result in self._results_at(state, move.place, faults):
            if result.move == move:
                return self._apply(state, result)
        return dict(self._network_moves(state, move.place, faults)).get(move, state)

    def _results_at(self, state: State, place: int, faults: bool) -> list[MoveResult]:
        """Return the result of each delay, or of each fault if `faults`, that concerns only this replica."""
        local, inbox = state[place], self.machine.nets[state[self.machine.places]][place]
        results = self._results.get((local, inbox, faults))
        if results is None:
            find = self._faults if faults else self._delays
            results = self._results[local, inbox, faults] = list(find(place, local, inbox))
        return results

    def _apply(self, state: State, result: MoveResult) -> State:
        """Return the state with the result's local state, inbox, delayed messages and liar. Raises Broken."""
        if result.breach is not None:
            raise Broken(result.breach, result.move)
        machine, place = self.machine, result.move.place
        places = machine.places
        cache_key = (state[places], place, result.inbox, result.late)
        next_net = self._nets.get(cache_key)
        if next_net is None:
            *boxes, earlier_late = machine.nets[state[places]]
            late = machine.intern_inbox((*machine.inboxes[earlier_late], *result.late))
            boxes[place] = result.inbox
            next_net = self._nets[cache_key] = machine.intern_net((*boxes, late))
        return (
            *state[:place],
            result.local,
            *state[place + 1 : places],
            next_net,
            _with_liar(state[places + 1], result.liar),
        )

    # --- the whole network ----------------------------------------------------------------------------------------

    def _network_moves(self, state: State, only_place: int, faults: bool) -> Iterator[tuple[Move, State]]:
        """Yield network-wide moves: delivery to one replica only, a false proposal, or a delay past all timeouts."""
        places, net = self.machine.places, self.machine.nets[state[self.machine.places]]
        receivers = [place for place in range(places) if self._has_signed_message(net[place])]
        if len(receivers) < 2:  # the moves at one place already cover a single receiver
            return
        if not faults:
            yield from self._delay_past_timeouts(state, only_place)
            return
        for place in receivers:
            if only_place in (ALL_PLACES, place):
                alone = [box if receiver == place else EMPTY for receiver, box in enumerate(net[:places])]
                yield Move("alone", place), self._with_net(state, (*alone, net[places]))
        _, liar = unpack(state[places + 1])
        if not self._may_lie or liar != NO_LIAR:
            return
        for place in range(places):
            if only_place in (ALL_PLACES, place):
                yield from self._false_proposals(state, place)

    def _with_net(self, state: State, net: tuple[int, ...], liar: int = NO_LIAR) -> State:
        """Return the state with other messages in flight."""
        places = self.machine.places
        return (*state[:places], self.machine.intern_net(net), _with_liar(state[places + 1], liar))

    def _delay_past_timeouts(self, state: State, only_place: int) -> Iterator[tuple[Move, State]]:
        """Yield the move that delays all messages until each replica with a timeout has reached its first one.

        The move concerns all replicas, so it is assigned to place 0 and not repeated for the other places.
        """
        machine, places = self.machine, self.machine.places
        net = machine.nets[state[places]]
        if only_place not in (ALL_PLACES, 0):
            return
        waits = [min(timeouts) for place in range(places) if (timeouts := self._timeouts_left_ns(state, place))]
        if waits:
            late = [
                (place, machine.intern_inbox((pair,)))
                for place in range(places)
                for pair in machine.inboxes[net[place]]
            ]
            # Each replica's inbox is replaced by this one, which only lets the time pass.
            wait = machine.intern_inbox(((CLIENT, machine.intern_item(Wait(max(waits)))),))
            all_late = machine.intern_inbox((*machine.inboxes[net[places]], *late))
            yield Move("slow", 0), self._with_net(state, (*(wait,) * places, all_late))

    def _false_proposals(self, state: State, place: int) -> Iterator[tuple[Move, State]]:
        """Yield the moves that replace this replica's proposal with a forgery."""
        machine = self.machine
        *boxes, late = machine.nets[state[machine.places]]
        sent = {message_id for box in boxes for sender, message_id in machine.inboxes[box] if sender == place}
        for message_id in sorted(sent):
            original = machine.items[message_id]
            if not carries_block(original):
                continue
            for forgery_number, lie in enumerate(self._forgeries_of(place, state[place], original)):
                # Skip forgeries whose header differs at most in its timestamp.
                if carries_block(lie) and replace(lie.header, timestamp=original.header.timestamp) != original.header:
                    forged_inboxes = [
                        self._replace_in_inbox(box, (place, message_id), (place, machine.intern_item(lie)))
                        for box in boxes
                    ]
                    yield (
                        Move("false", place, str(forgery_number)),
                        self._with_net(state, (*forged_inboxes, late), liar=place),
                    )

    def _replace_in_inbox(self, inbox: int, original: tuple[int, int], lie: tuple[int, int]) -> int:
        """Return the inbox with the (sender, message) pair `original` replaced by `lie`."""
        return self.machine.intern_inbox(
            tuple(lie if pair == original else pair for pair in self.machine.inboxes[inbox])
        )

    def _forgeries_of(self, author: int, local: int, original: Message) -> list[Message]:
        """Return altered copies of `original` that `author` signs, using the engine and blocks of the state `local`."""
        replica, host = self.machine.replica(local), self.machine.host
        hashes = sorted(replica.chain._blocks)  # the block hashes that a forgery may name
        node_id = host.instances[author].node_id
        return signed_mutants(replica.engine, host.signatures, node_id, original, hashes, replica.chain)[:LIES_MAX]

    def _has_signed_message(self, inbox: int) -> bool:
        return self._any_signed(self.machine.inboxes[inbox])

    def _timeouts_left_ns(self, state: State, place: int) -> list[int]:
        """Return the time left on each timer that makes this replica send a message."""
        replica = self.machine.replica(state[place])
        net = self.machine.nets[state[self.machine.places]]
        names = [result.move.what for result in self._early_timer_moves(place, state[place], net[place])]
        # `age` is the replica's clock. `MINING_TIMER` is no timeout: it is the timer at which a miner finds a block.
        return [max(0, replica.timers[name] - replica.age) for name in names if name != MINING_TIMER]

    # --- one place ------------------------------------------------------------------------------------------------

    def _delays(self, place: int, local: int, inbox: int) -> Iterator[MoveResult]:
        for number, group, rest in self._removable_groups(local, inbox):
            later = tuple((place, self.machine.intern_inbox((pair,))) for pair in group)
            yield MoveResult(Move("late", place, str(number)), local, rest, later)
        yield from self._early_timer_moves(place, local, inbox)

    def _faults(self, place: int, local: int, inbox: int) -> Iterator[MoveResult]:
        machine = self.machine
        for number, _, rest in self._removable_groups(local, inbox):
            yield MoveResult(Move("lost", place, str(number)), local, rest)
        for number, group in self._groups(local, inbox):
            yield from self._forgery_moves(place, local, inbox, number, group[0])  # only a group's first message
        try:
            crashes = machine.crashes(local, inbox)  # (local, output) after a restart from each point in the step
        except Broken as broken:
            yield MoveResult(Move("crash", place), local, inbox, breach=broken.breach)
            return
        for number, (restarted, output) in enumerate(crashes):
            yield MoveResult(Move("crash", place, str(number)), restarted, EMPTY, self._as_delayed(place, output))

    def _removable_groups(self, local: int, inbox: int) -> Iterator[tuple[int, Inbox, int]]:
        """Yield (number, messages, remaining inbox) for each group whose absence changes the step."""
        machine = self.machine
        for number, group in self._groups(local, inbox):
            rest = machine.intern_inbox(tuple(pair for pair in machine.inboxes[inbox] if pair not in group))
            if self._outcome(local, rest) != self._outcome(local, inbox):
                yield number, group, rest

    def _forgery_moves(
        self, place: int, local: int, inbox: int, number: int, pair: tuple[int, int]
    ) -> Iterator[MoveResult]:
        """Yield the moves in which the sender of `pair` first sends a forgery to this replica only."""
        machine, (sender, message_id) = self.machine, pair
        if sender == CLIENT or not self._may_lie:
            return
        pairs = machine.inboxes[inbox]
        index = pairs.index(pair)
        known_outcomes = {self._outcome(local, inbox)}
        for forgery_number, lie in enumerate(self._forgeries_of(sender, local, machine.items[message_id])):
            forged_inbox = machine.intern_inbox((*pairs[:index], (sender, machine.intern_item(lie)), *pairs[index:]))
            outcome = self._outcome(local, forged_inbox)
            if outcome is None or outcome not in known_outcomes:  # a violation, or a new behaviour
                known_outcomes.add(outcome)
                yield MoveResult(Move("lie", place, f"{number}.{forgery_number}"), local, forged_inbox, liar=sender)

    def _early_timer_moves(self, place: int, local: int, inbox: int) -> list[MoveResult]:
        """Return the early-timer moves of a replica, at most one per timer."""
        results = self._early_timer_results.get((local, inbox))
        if results is None:
            replica = self.machine.replica(local)
            # `OFFER_TIMER` is the harness's timer for announcing the head, not one of the engine.
            remaining = {
                name: max(0, at - replica.age) for name, at in sorted(replica.timers.items()) if name != OFFER_TIMER
            }
            results = self._early_timer_results[local, inbox] = [
                result
                for name, wait_ns in remaining.items()
                for result in self._fire_early(Move("early", place, name), local, inbox, wait_ns)
            ]
        return results

    def _fire_early(self, move: Move, local: int, inbox: int, wait_ns: int) -> Iterator[MoveResult]:
        """Yield the move that fires a timer before this round's messages, if the replica then sends something."""
        machine = self.machine
        item = machine.intern_item(Find() if move.what == MINING_TIMER else Wait(wait_ns))
        try:
            after, output = machine.step(local, machine.intern_inbox(((CLIENT, item),)))
        except Broken as broken:
            yield MoveResult(move, local, inbox, breach=broken.breach)
            return
        if self._signs_or_sends_block(machine.replica(local), output):
            yield MoveResult(move, after, inbox, self._as_delayed(move.place, output))

    def _outcome(self, local: int, inbox: int) -> tuple[int, int] | None:
        """Return the step's (local, output), used to skip equivalent inboxes; None if it violates an invariant."""
        try:
            return self.machine.step(local, inbox)
        except Broken:
            return None

    def _any_signed(self, group: Sequence[tuple[int, int]]) -> bool:
        """Return whether any of the messages is signed; unsigned ones decide nothing and are retransmitted."""
        return any(self.machine.items[message_id].claims() for sender, message_id in group if sender != CLIENT)

    def _signs_or_sends_block(self, replica: ExploredReplica, output: int) -> bool:
        """Return whether the output has a block, or a signature (*claim*) of this replica."""
        signers = (claim.author for sent in self.machine.outputs[output] for claim in sent.message.claims())
        return replica.node_id in signers or any(carries_block(sent.message) for sent in self.machine.outputs[output])

    def _as_delayed(self, place: int, output: int) -> Inbox:
        """Return this replica's `output` as delayed messages, which arrive in the next round."""
        machine = self.machine
        return tuple(
            (receiver, machine.intern_inbox((envelope,))) for receiver, envelope in machine.envelopes(place, output)
        )

    def _groups(self, local: int, inbox: int) -> list[tuple[int, Inbox]]:
        """Split the inbox into the units that are lost or delayed together; return the signed ones with their numbers.

        Votes for the same value form one group, since they count only together. Any other message is a group of one.
        """
        replica = self.machine.replica(local)
        groups: dict[Hashable, list[tuple[int, int]]] = {}
        for pair in self.machine.inboxes[inbox]:
            sender, message_id = pair
            message = self.machine.items[message_id]
            ballot = self.machine.host.ballot(replica, message) if sender != CLIENT else None
            # A ballot describes a vote: its `place` is the phase, view and height (not a replica), and its `statement`
            # the value that it supports. A vote marked `alone` matters by itself.
            key = pair if ballot is None or ballot.alone else (ballot.place, ballot.statement)
            groups.setdefault(key, []).append(pair)
        return [(number, tuple(group)) for number, group in enumerate(groups.values()) if self._any_signed(group)]


def _with_liar(packed: int, liar: int) -> int:
    """Record `liar` in a `pack`ed value, unless it is `NO_LIAR`."""
    transactions, _ = unpack(packed)
    return packed if liar == NO_LIAR else pack(transactions, liar)


__all__ = ["FAULTS", "Move", "Moves"]
