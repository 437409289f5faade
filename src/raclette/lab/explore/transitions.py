"""The model checker's transition system: real consensus engines on a network that advances in rounds.

In a *round*, each replica handles its inbox, and what it sends forms the inboxes of the next round. When no message is
in flight, time jumps to the next timer, or the client sends a transaction. `Machine.calm` plays a round without faults.
`moves.py` adds the deviations: delays, crashes, and forged messages of the one Byzantine replica, the *liar*.

The search visits very many states, but a replica's step depends only on its own state and inbox. So each such pair is
executed once, and cached. To make that cheap, values are *interned*: stored once in a table of `Machine`, and passed
around as their index there. An integer with one of these names is such an index:

- `local`: the state of one replica (`Machine.locals`).
- `item`: a message or another input (`items`).
- `inbox`, `output`: all that one replica gets, or sends, in a round (`inboxes`, `outputs`).
- `net`: all messages in flight (`nets`).

Indices depend on the order of discovery. A *fingerprint* does not: it is a hash of the content, which equivalent values
share. A *place* is a replica's position in the network. A protocol is *clocked* if it acts on the absolute time.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from itertools import islice
from typing import Any, NamedTuple

from raclette.lab.explore.single_replica import (
    Blame,
    CrashPoint,
    ExploredReplica,
    ReplicaHost,
    SentMessage,
    Submit,
    Until,
    Wait,
)
from raclette.lab.hunt.engines.steps import transaction_of
from raclette.lab.hunt.outcome import Breach
from raclette.lab.hunt.raised import breach_of
from raclette.primitives.randomness import mix64
from raclette.sim.harness.checker import is_omitted
from raclette.sim.harness.world import Violation

# With n places: `state[:n]` are the local states, `state[n]` is the net, and `state[n + 1]` comes from `pack`.
type State = tuple[int, ...]
# A replica's incoming (sender's place, item), in order of arrival.
type Inbox = tuple[tuple[int, int], ...]

# Client transactions in a run. Each is sent when all honest replicas have settled the previous one (`LocalSummary`).
TRANSACTIONS = 2
# The index of the empty inbox, the empty net and the empty list of sent messages.
EMPTY = 0
# The sender of inputs that come from no replica: transactions and the passing of time.
CLIENT = -1
# Most replica objects cached, about 20 KB each.
REPLICAS_MAX = 20_000
# A value of `Machine.in_place_from` that no local state reaches.
NEVER_IN_PLACE = 1 << 62
_MASK = (1 << 64) - 1


def pack(sent: int, liar: int) -> int:
    """Encode the number of client transactions and the Byzantine replica's place (-1: none) as one integer."""
    return sent + (TRANSACTIONS + 1) * (liar + 1)


def unpack(number: int) -> tuple[int, int]:
    """Return (sent, liar); the inverse of `pack`."""
    liar, sent = divmod(number, TRANSACTIONS + 1)
    return sent, liar - 1


class Broken(Exception):
    """An invariant violation; `move` is the deviation that caused it directly, if any."""

    def __init__(self, breach: Breach, move: Any = None) -> None:
        super().__init__(str(breach))
        self.breach = breach
        self.move = move


@contextmanager
def _errors_as_broken(place: int) -> Iterator[None]:
    """Convert any exception into `Broken`."""
    try:
        yield
    except Violation as violation:
        raise Broken(Breach(violation.checker, violation.detail, node=place)) from None
    except Exception as error:
        raise Broken(breach_of(error, place)) from None


class LocalSummary(NamedTuple):
    """What the search reads of a replica's state, so that it does not need the replica object.

    A transaction is *settled* if it is final or, in a protocol without finality, in the head's chain.
    """

    rest: int  # ns until its next timer; -1 without a timer
    has: int  # bit n is set if transaction n is settled
    head: int  # the head's fingerprint if the protocol has no finality, else 0
    finals: tuple[int, ...]  # fingerprints of the final blocks, by height
    age: int  # ns since the start if the protocol is clocked, else 0


class Origin(NamedTuple):
    """The step that first led to a local state, which `Machine._rebuild` replays."""

    local: int  # the state before the step; -1 if the step is the replica's first start
    inbox: int  # what was delivered; for a first start, the replica's place instead
    crash: int = -1  # the index of the crash point from which it then restarted; -1 without a crash


class Machine:
    """Replicas of one protocol on a network that delivers each round's messages in the next round.

    `host` runs one replica at a time, and leaves what it has just sent in `host.outbox`. `host.slots` is None unless
    the protocol is clocked. With `exact`, equivalent states are not merged; this is for replaying one schedule.
    """

    def __init__(self, host: ReplicaHost, *, exact: bool = False) -> None:
        self.host = host
        self.exact = exact
        # The host serves all paths of the search, so its checkers count every transaction as submitted from the start.
        host.submitted = {transaction_of(number): None for number in range(TRANSACTIONS)}
        self.places = len(host.instances)
        self.locals: list[LocalSummary] = []
        # Cached replica objects by local state; the others are rebuilt on demand.
        self._replicas: dict[int, ExploredReplica] = {}
        self._origins: list[Origin] = []  # by local state
        # Running hash of all states reached by `calm`; kept only with `exact`.
        self.digest = 0
        # The fingerprints of `locals`, `items` and `nets`, by index. With `exact`, they only identify the entries.
        self._local_keys: list[int] = []
        self._item_keys: list[int] = []
        self._net_keys: list[int] = [0]
        # The search lowers this where new local states are rarely needed twice. A step from this index or a later one
        # uses up the cached replica instead of copying it.
        self.in_place_from = NEVER_IN_PLACE
        self.items: list[Any] = []  # messages and other inputs
        host.items = self.items  # shared, so that the host can look up proposed headers
        self.inboxes: list[Inbox] = [()]
        # A net is (inbox of each place..., delayed). `delayed` has the messages that a deviation holds back for one
        # round. It also indexes `inboxes`, but its pairs are (receiver, inbox that holds only the delayed message).
        self.nets: list[tuple[int, ...]] = [(EMPTY,) * (self.places + 1)]
        self.outputs: list[tuple[SentMessage, ...]] = [()]  # what one replica sends in one round
        self._steps: dict[tuple[int, int], tuple[int, int]] = {}  # (local, inbox) -> (next local, output)
        self._routes: dict[tuple[int, ...], int] = {}  # (output of each place..., delayed messages) -> net
        # By key of `_routes`: the places that the round's evidence (`Blame`) convicts, if any.
        self._blamed: dict[tuple[int, ...], frozenset[int]] = {}
        # The reverse of the tables above: a value's index by its key.
        self._local_of: dict[int, int] = {}
        self._item_of: dict[tuple[type, int], int] = {}
        self._inbox_of: dict[Inbox, int] = {(): EMPTY}
        self._net_of: dict[tuple[int, ...], int] = {self.nets[0]: EMPTY}
        self._output_of: dict[tuple[Any, ...], int] = {(): EMPTY}
        self._agreed: set[tuple[tuple[int, ...], ...]] = set()  # combinations of final chains that are known to agree

    # --- interning ------------------------------------------------------------------------------------------------

    def intern_item(self, item: Any) -> int:
        """Intern a message or another input of a replica; return its number."""
        key = id(item) if self.exact else self.host.fingerprints.of(item, self.host.start_time)
        number = self._item_of.get((type(item), key))
        if number is None:
            number = self._item_of[type(item), key] = len(self.items)
            self.items.append(item)
            self._item_keys.append(key)
        return number

    def intern_inbox(self, inbox: Inbox) -> int:
        """Intern an inbox; return its number."""
        number = self._inbox_of.get(inbox)
        if number is None:
            number = self._inbox_of[inbox] = len(self.inboxes)
            self.inboxes.append(inbox)
        return number

    def intern_net(self, net: tuple[int, ...]) -> int:
        """Intern the messages in flight; return their number."""
        number = self._net_of.get(net)
        if number is None:
            number = self._net_of[net] = len(self.nets)
            self.nets.append(net)
            late = [(receiver, self._key_of_inbox(box)) for receiver, box in self.inboxes[net[-1]]]
            self._net_keys.append(hash((*map(self._key_of_inbox, net[:-1]), *late)))
        return number

    def _key_of_inbox(self, inbox: int) -> int:
        return hash(tuple([(sender, self._item_keys[item]) for sender, item in self.inboxes[inbox]]))

    def key(self, state: State) -> int:
        """Return a state's process-independent hash."""
        places, keys = self.places, self._local_keys
        return hash((*[keys[local] for local in state[:places]], self._net_keys[state[places]], state[places + 1]))

    def coarse_hash(self, state: State) -> int:
        """Like `key`, but hash only each replica's summary. The search puts off states that resemble known ones."""
        places, locals = self.places, self.locals
        return hash((*[locals[local] for local in state[:places]], self._net_keys[state[places]], state[places + 1]))

    def intern_output(self, messages: Sequence[SentMessage]) -> int:
        """Intern the messages that a replica sends in a round; return their number."""
        key = tuple((sent.to, self.intern_item(sent.message)) for sent in messages)
        number = self._output_of.get(key)
        if number is None:
            number = self._output_of[key] = len(self.outputs)
            self.outputs.append(tuple(messages))
        return number

    def _intern_local(self, replica: ExploredReplica, origin: Origin) -> int:
        """Intern a replica's state and cache the replica object; return the state's number."""
        # An exact run gives each state a new key, so that none are merged.
        key = -len(self.locals) if self.exact else self.host.fingerprint_of(replica)
        number = self._local_of.get(key)
        if number is None:
            number = self._local_of[key] = len(self.locals)
            self.locals.append(self._summarise(replica))
            self._local_keys.append(key)
            self._origins.append(origin)
            self._cache_replica(number, replica)
        return number

    def _cache_replica(self, local: int, replica: ExploredReplica) -> None:
        """Cache a replica object; a full cache drops its older half."""
        replicas = self._replicas
        replicas[local] = replica
        if len(replicas) > REPLICAS_MAX and not self.exact:
            for old in list(islice(replicas, REPLICAS_MAX // 2)):
                del replicas[old]

    def _summarise(self, replica: ExploredReplica) -> LocalSummary:
        chain, hash_of = replica.chain, self.host.fingerprints.hash_string
        has_finality = replica.engine.needs_certificate
        settled_height = chain.finalized.number if has_finality else chain.head.number
        settled_mask = 0
        for number in range(TRANSACTIONS):
            included_at = chain.included.get(transaction_of(number))  # its block's height
            if included_at is not None and included_at <= settled_height:
                settled_mask |= 1 << number
        finals = [chain.canonical(height) for height in range(1, chain.finalized.number + 1)]
        return LocalSummary(
            rest=min(replica.timers.values()) - replica.age if replica.timers else -1,  # both in ns since its start
            has=settled_mask,
            head=0 if has_finality else hash_of(chain.head.hash),
            finals=tuple(hash_of(header.hash) for header in finals if header is not None),
            age=0 if self.host.slots is None else replica.age,
        )

    def tables(self) -> list[Any]:
        """Return the append-only tables. The search rolls back by truncating them all, and then calls `forget`."""
        numbered = (self.locals, self.items, self.inboxes, self.nets, self.outputs, self._origins)
        keys = (self._local_keys, self._item_keys, self._net_keys)
        indices = (self._local_of, self._item_of, self._inbox_of, self._net_of, self._output_of)
        return [*numbered, *keys, *indices, self._steps, self._routes, self._blamed]

    def forget(self, locals: int) -> None:
        """Drop the cached replicas of local states from number `locals` on."""
        for local in [local for local in self._replicas if local >= locals]:
            del self._replicas[local]

    # --- transitions ----------------------------------------------------------------------------------------------

    def start(self) -> State:
        """Start all replicas and return the initial state."""
        outputs, local_states = [], []
        for place, instance in enumerate(self.host.instances):
            replica = self.host.boot(place, instance.number)
            outputs.append(self.intern_output(self.host.outbox))
            local_states.append(self._intern_local(replica, Origin(local=-1, inbox=place)))
        return self._next_state(tuple(local_states), self._route(tuple(outputs), EMPTY), pack(sent=0, liar=-1))

    def replica(self, local: int) -> ExploredReplica:
        """Return a replica in this local state. The caller must not modify it."""
        cached = self._replicas.get(local)
        if cached is None:
            cached = self._rebuild(local)
            self._cache_replica(local, cached)
        return cached

    def _mutable_replica(self, local: int) -> ExploredReplica:
        """Return a replica in this local state that the caller may modify."""
        if local >= self.in_place_from:
            cached = self._replicas.pop(local, None)
            return cached if cached is not None else self._rebuild(local)
        return self.host.copier.copy(self.replica(local))

    def _rebuild(self, local: int) -> ExploredReplica:
        """Rebuild a replica by replaying its steps from the nearest cached state."""
        path: list[Origin] = []
        while local not in self._replicas:
            path.append(self._origins[local])
            local = path[-1].local
            if local < 0:
                break
        if local < 0:
            place = path.pop().inbox  # an initial state's `Origin` stores the place in this field
            replica = self.host.boot(place, self.host.instances[place].number)
        else:
            replica = self.host.copier.copy(self._replicas[local])
        for origin in reversed(path):
            if origin.crash < 0:
                self.deliver(replica, origin.inbox)
            else:
                crash_points, _ = self._run_with_crash_points(replica, origin.inbox)
                replica = self.host.restart_from(replica, crash_points[origin.crash])
        return replica

    def step(self, local: int, inbox: int) -> tuple[int, int]:
        """Return a replica's (local state, sent messages) after a round with this inbox. Raises Broken."""
        result = self._steps.get((local, inbox))
        if result is None:
            result = self._steps[local, inbox] = self._run(local, inbox)
        return result

    def _run(self, local: int, inbox: int) -> tuple[int, int]:
        replica = self._mutable_replica(local)
        self.deliver(replica, inbox)
        output = self.intern_output(self.host.outbox)
        return self._intern_local(replica, Origin(local, inbox)), output

    def deliver(self, replica: ExploredReplica, inbox: int) -> None:
        """Deliver an inbox to a replica. Raises Broken."""
        with _errors_as_broken(replica.place):
            self.host.deliver_inbox(replica, [(sender, self.items[item]) for sender, item in self.inboxes[inbox]])

    def crashes(self, local: int, inbox: int) -> list[tuple[int, int]]:
        """Return the distinct (local state, output) after a restart from each crash point of this round.

        A *crash point* is a moment within the step, with the disk that would survive a crash there.
        """
        replica = self.host.copier.copy(self.replica(local))
        crash_points, messages = self._run_with_crash_points(replica, inbox)
        results: dict[tuple[int, int], None] = {}
        for number, point in enumerate(crash_points):
            with _errors_as_broken(replica.place):
                restarted = self.host.restart_from(replica, point)
            # The replica sent `point.out` messages before the crash, and those in the outbox at its restart.
            output = self.intern_output([*messages[: point.out], *self.host.outbox])
            results[self._intern_local(restarted, Origin(local, inbox, number)), output] = None
        return list(results)

    def _run_with_crash_points(
        self, replica: ExploredReplica, inbox: int
    ) -> tuple[list[CrashPoint], list[SentMessage]]:
        """Run a round; return its crash points and the messages sent without a crash."""
        host = self.host
        host.crash_points = []
        try:
            self.deliver(replica, inbox)
            return host.crash_points, host.outbox
        finally:
            host.crash_points = None

    def _route(self, outputs: tuple[int, ...], late: int) -> int:
        """Return the next net, given each replica's output and the old net's delayed messages; update `_blamed`."""
        key = (*outputs, late)
        net = self._routes.get(key)
        if net is None:
            boxes: list[list[tuple[int, int]]] = [[] for _ in range(self.places)]
            for receiver, delayed_inbox in self.inboxes[late]:
                sender, message_index = self.inboxes[delayed_inbox][0]
                boxes[receiver].append((sender, message_index))
            messages = [sent.message for output in outputs for sent in self.outputs[output]]
            blamed = [message.node_id for message in messages if isinstance(message, Blame)]
            if blamed:
                self._blamed[key] = frozenset(map(self.host.ids.index, blamed))
            for sender, output in enumerate(outputs):
                for receiver, envelope in self.envelopes(sender, output):
                    boxes[receiver].append(envelope)
            net = self._routes[key] = self.intern_net((*(self.intern_inbox(tuple(box)) for box in boxes), EMPTY))
        return net

    def envelopes(self, sender: int, output: int) -> list[tuple[int, tuple[int, int]]]:
        """Return (receiver, (sender, message)) for each delivery of these messages."""
        deliveries = []
        for sent in self.outputs[output]:
            item = self.intern_item(sent.message)
            for receiver, instance in enumerate(self.host.instances):
                if receiver != sender and sent.to in (None, instance.node_id):  # `to` is None for a broadcast
                    deliveries.append((receiver, (sender, item)))
        return deliveries

    def calm(self, state: State) -> State | None:
        """Return the state after one fault-free round, or None if the run is complete. Raises Broken."""
        places, steps = self.places, self._steps
        if state[places] == EMPTY:  # `_next_state` leaves the net empty only at the end
            return None
        net = self.nets[state[places]]
        delayed = net[places]
        packed = state[places + 1]
        # Each pair is (local, inbox). Reading the caches of `step` and `_route` here saves calls in the hottest loop.
        results = [steps.get(pair) or self.step(*pair) for pair in zip(state, net[:places], strict=False)]
        outputs = tuple([output for _, output in results])
        route_key = (*outputs, delayed)
        next_net = self._routes.get(route_key)
        if next_net is None:
            next_net = self._route(outputs, delayed)
        if route_key in self._blamed:
            _, liar = unpack(packed)
            convicted = self._blamed[route_key] - {liar}
            if convicted and not is_omitted("evidence"):  # the user can turn invariants off
                raise Broken(Breach("evidence", "an honest replica is convicted", node=min(convicted)))
        after = self._next_state(tuple([local for local, _ in results]), next_net, packed)
        if self.exact:
            state_hash = hash((*map(self._fingerprint_of, after[:places]), after[places + 1])) & _MASK
            self.digest = mix64(self.digest ^ state_hash)
        return after

    def _next_state(self, local_states: tuple[int, ...], net: int, packed: int) -> State:
        """Check agreement and build the state. An empty net gets a wait or a transaction, unless the run is over."""
        sent, liar = unpack(packed)
        honest = local_states if liar < 0 else local_states[:liar] + local_states[liar + 1 :]
        self._check_agreement(honest, liar)
        if net == EMPTY:
            if not self._all_settled(honest, sent):
                item: Any = self._next_timer(local_states)
            elif sent < TRANSACTIONS:
                item = Submit(transaction_of(sent))
                sent += 1
            else:
                return (*local_states, EMPTY, packed)
            # Every replica gets this one input, and no message is delayed.
            inbox = self.intern_inbox(((CLIENT, self.intern_item(item)),))
            net = self.intern_net((inbox,) * self.places + (EMPTY,))
        return (*local_states, net, pack(sent, liar))

    def _next_timer(self, local_states: Sequence[int]) -> Wait | Until:
        """Return the wait for the first timer. In a clocked protocol it is absolute, so lagging clocks catch up."""
        waiting = [self.locals[number] for number in local_states if self.locals[number].rest >= 0]
        # `age` is 0 unless the protocol is clocked, so the sum is a duration for `Wait`, and a time for `Until`.
        first = min((local.age + local.rest for local in waiting), default=0)
        return Wait(first) if self.host.slots is None else Until(first)

    def _fingerprint_of(self, local: int) -> int:
        return self.host.fingerprint_of(self.replica(local))

    def _all_settled(self, local_states: Sequence[int], sent: int) -> bool:
        """Return whether these replicas have settled all `sent` transactions and, without finality, share one head."""
        summaries = [self.locals[number] for number in local_states]
        return (
            all(local.has == (1 << sent) - 1 for local in summaries) and len({local.head for local in summaries}) == 1
        )

    def _check_agreement(self, local_states: tuple[int, ...], liar: int) -> None:
        """Check that each final chain is a prefix of the longest. The states omit that of `liar`, unless it is -1."""
        finals = tuple([self.locals[number].finals for number in local_states])
        if finals in self._agreed or is_omitted("agreement"):
            return
        longest = max(finals, key=len)
        for index, own in enumerate(finals):
            if own != longest[: len(own)]:
                height = next(at for at, (one, other) in enumerate(zip(own, longest, strict=False), 1) if one != other)
                place = index + 1 if 0 <= liar <= index else index
                raise Broken(Breach("agreement", f"height {height}: two final blocks", node=place))
        self._agreed.add(finals)


__all__ = ["CLIENT", "EMPTY", "TRANSACTIONS", "Broken", "Inbox", "LocalSummary", "Machine", "State", "pack", "unpack"]
