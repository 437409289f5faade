"""Boundary values of protocols whose committee is in genesis: seats, quorums, leaders, block times and progress.

Random runs rarely hit an off-by-one error, such as a certificate that is accepted one vote short. So these checks give
a consensus engine inputs on both sides of each limit; `expect(what, actual, expected)` raises Violation on a mismatch.
The entry point `ask` works for any such protocol. `ask_in_dialect` checks more, with messages that a `Dialect` makes.
Checks that need a simulated network (*world*) are slower, and run only for a random share of the small committees.

- A `Case` is one committee. `case.ids` are its members' node ids, `case.complete` its genesis parameters including the
  validators, and `case.read` the same in parsed form. `case.engine(number)` creates an engine and its chain.
- A *seat* is a unit of voting weight, and `weights` are the seats of each member; by default one.
- A *turn* is one leader's view or round. The list `turns` has the leaders' member numbers for one rotation.
- `quorum_of` and `faults_of` are the usual BFT formulas; `quorum_under` and `faults_under` respect a protocol's own.
"""

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import combinations
from typing import Any

from raclette.chain.header import Header
from raclette.engine.events import Received, Started
from raclette.engine.message import Message
from raclette.lab.hunt.boundary_values.case import EARLY, EPOCH_S, GENESIS, REFUSED, TAKEN, Case, expect, fail, verdict
from raclette.primitives.errors import InvalidCertificate
from raclette.primitives.randomness import Random
from raclette.primitives.signing import SIGNATURE_BYTES, Claim
from raclette.primitives.units import SECOND
from raclette.protocols.kit.lab.lemmas import lemma_checkers
from raclette.sim.harness.adapter import find_adapter
from raclette.sim.harness.quorum_rules import Patience, faults_of, quorum_of, turns_of
from raclette.sim.harness.seats import faults_under, quorum_under
from raclette.sim.harness.slots import slots_of
from raclette.sim.harness.world import EngineWorld

_STREAM = 121
# All subsets are tested up to this committee size; for larger committees `SAMPLED_SUBSETS` are drawn.
ALL_SUBSETS_MAX, SAMPLED_SUBSETS = 6, 60
# A certificate may prove a block through the headers of its descendants. The protocol's limit on the number of these
# headers is tested only if that limit is at most `SHORT_CHAIN`.
SHORT_CHAIN = 9
# Largest committee for the timeout test.
TIMEOUT_TEST_NODES = 4
# Progress is tested only up to `SEATS_MAX` seats, since each offline seat may cost a timeout of `TIMEOUT_MS`.
SEATS_MAX, TIMEOUT_MS = 16, 100
# Turn length assumed for an unknown protocol with default parameters.
DEFAULT_TURN_MS = 2_000
_SEAT_PARAMETERS = ("weights", "alternate")  # `alternate` spreads a member's turns over the rotation
# A placeholder for the signature of a message that a dialect makes.
UNSIGNED = Claim(bytes(32), bytes(32), bytes(SIGNATURE_BYTES))


class Dialect(ABC):
    """The messages and certificates of one leader-based protocol, for `ask_in_dialect`."""

    first_round: int  # the number of the protocol's first turn
    # Parameters that make a turn last about `TIMEOUT_MS`.
    timing: Mapping[str, Any]
    # Kinds of messages without which no leader makes progress. The timeout test withholds them.
    lost: Sequence[str]
    # The checker of the protocol's timeout back-off.
    patience: type[Patience]

    @abstractmethod
    def header(self, header: Header, leader: bytes, turn: int) -> Header:
        """Return the header as `leader` would propose it in that turn."""

    @abstractmethod
    def proposal(self, header: Header, turn: int) -> Message:
        """Make an unsigned proposal for that turn."""

    @abstractmethod
    def certificate(self, engine: Any, votes: Sequence[tuple[int, bytes]], above: Sequence[Header]) -> bytes:
        """Encode a finality certificate of (member's number, signature) votes, with its block's descendants `above`."""

    @abstractmethod
    def longest(self, parameters: Any) -> int:
        """Return how many headers a certificate may hold."""

    @abstractmethod
    def gives_up(self, engine: Any, sender: int) -> Message:
        """Make the message with which replica `sender` reports a timeout."""

    @abstractmethod
    def follows(self, status: Mapping[str, Any]) -> bool:
        """Return whether an idle replica with this status has reacted to the others' timeouts."""

    def invalid_headers(
        self, good: Header, turn: int, begun: int, case: Case, turns: Sequence[int]
    ) -> dict[str, Header]:
        """Return variants of a valid header that only this protocol refuses, by description.

        The valid header `good` was proposed in `turn`, and its parent in the turn `begun`.
        """
        return {}

    def blocks_after_loss(self, parameters: Any) -> int:
        """Return how many blocks to make after leaders were lost, before `check_log`."""
        return 2

    def check_log(self, world: EngineWorld, parameters: Any) -> None:  # noqa: B027  # optional
        """Check the replicas' logs after those blocks. Raise Violation if one is wrong."""


def draw_parameters(random: Random, nodes: int) -> dict[str, Any]:
    """Draw the seats: one each, a few each, or one replica with about as many as all others together."""
    match random.below(4):
        case 0 | 1:
            return {}
        case 2:
            return {"weights": [random.choice((1, 1, 2, 3, 5)) for _ in range(nodes)]}
    weights = [1] * nodes
    weights[random.below(nodes)] = max(1, nodes - random.below(3))
    return {"weights": weights}


def ask_in_dialect(dialect: Dialect, case: Case) -> None:
    """Check numbers, leaders, certificates, headers and timeouts. Raise Violation for a wrong answer."""
    random, parameters = Random(case.seed, _STREAM), case.read
    weights = list(parameters.weights) or [1] * case.nodes
    turns = turns_of(weights, alternate=parameters.alternate)
    engine, _ = case.engine(random.below(case.nodes + 1))  # any member, or an observer
    _check_committee_numbers(case, engine, weights)
    expect("rewards", [engine.reward(number) for number in (0, 1, 2, 1 << 40)], [0] * 4)
    expect("weight of a block", engine.weight(GENESIS), 1)  # its weight in fork choice, unrelated to seats
    _check_leaders(case, engine, dialect, turns, random)
    _check_certificates(case, engine, dialect, weights, random)
    _check_certificate_headers(case, engine, dialect, parameters)
    _check_headers(case, engine, dialect, turns, random)
    _check_timeout_joining(case, dialect, weights, random)
    if sum(weights) <= SEATS_MAX and random.chance(1, 4):
        _check_progress(case, dialect.timing, weights, TIMEOUT_MS)
    if case.nodes <= TIMEOUT_TEST_NODES and random.chance(1, 3):
        _check_timeout_recovery(case, dialect, weights)


def _check_timeout_recovery(case: Case, dialect: Dialect, weights: Sequence[int]) -> None:
    """Check that timeouts shrink again after leaders were lost for long enough to reach the cap."""
    if max(weights) >= quorum_of(sum(weights)):
        return  # a replica that is a quorum alone never times out
    parameters = {**case.complete, **dialect.timing}
    world = EngineWorld(case.factory(), parameters, case.ids, seed=case.seed, checkers=[dialect.patience()])
    world.wire = False  # pass messages as objects, which is faster than encoding them
    world.start()
    world.withhold(*dialect.lost)  # until `heal`
    world.submit(b"lost")
    world.run_for(8 * TIMEOUT_MS)
    world.heal()
    for number in range(dialect.blocks_after_loss(case.read)):
        world.submit(b"found %d" % number)
        if not world.run_until(lambda: world.included_everywhere(world.submitted), 100 * TIMEOUT_MS):
            fail(f"block {world[0].height + 1} does not come, though nothing is lost any more")
    world.run_for(TIMEOUT_MS)
    dialect.check_log(world, case.read)


def ask(case: Case) -> None:
    """Check the quorum rules of any protocol with a committee in genesis. Raises Violation."""
    random = Random(case.seed, _STREAM)
    weights = list(case.read.weights) or [1] * case.nodes
    engine, _ = case.engine(random.below(case.nodes + 1))
    _check_committee_numbers(case, engine, weights)
    if sum(weights) <= SEATS_MAX // 2 and random.chance(1, 5):
        # No dialect says which parameters set the timeouts, so keep only the seats and use the default timing.
        default_case = replace(
            case, parameters={name: case.parameters[name] for name in _SEAT_PARAMETERS if name in case.parameters}
        )
        slots = slots_of(case.protocol)  # the measured timing if rounds follow the clock, else None
        _check_progress(default_case, {}, weights, max(DEFAULT_TURN_MS, slots.unit_ms if slots else 0))


def _check_committee_numbers(case: Case, engine: Any, weights: Sequence[int]) -> None:
    """Check the engine's validators, seats, tolerated faults and quorum, and that genesis has no reward."""
    seats, status, parameter_class = sum(weights), engine.status(), type(case.read)
    expect("validators", list(engine.validators()), case.ids)
    if "quorum" in status:  # optional for custom engines
        expect("seats", status["seats"], seats)
        expect("faults borne", status["faults"], faults_under(parameter_class, seats))
        expect("seats of a quorum", status["quorum"], quorum_under(parameter_class, seats))
    expect("what genesis earns", engine.reward(0), 0)


def _check_leaders(case: Case, engine: Any, dialect: Dialect, turns: Sequence[int], random: Random) -> None:
    """Check the leaders of three rotations (at most 64 turns, to bound the work), and of one much later turn."""
    distant_turn = random.below(1 << 40)
    header = _child(GENESIS, EPOCH_S)
    for turn in (*range(dialect.first_round, min(3 * len(turns), 64)), distant_turn):
        proposal = dialect.proposal(dialect.header(header, case.ids[0], turn), turn)
        # Decoding derives whose signature the proposal needs, which shows whom the engine takes for the leader.
        author = engine.decode(engine.encode(proposal)).claims()[0].author
        expect(f"who leads turn {turn}", case.ids.index(author), turns[turn % len(turns)])


def _check_certificates(case: Case, engine: Any, dialect: Dialect, weights: Sequence[int], random: Random) -> None:
    """Check that exactly a quorum of seats suffices, one seat less does not, and non-members are refused."""
    header = dialect.header(_child(GENESIS, EPOCH_S), case.ids[0], 1)
    quorum = quorum_of(sum(weights))
    for signers in _subsets(weights, random):
        is_quorum = sum(weights[number] for number in signers) >= quorum
        expect(
            f"a certificate by {signers} of seats {list(weights)}",
            _signers(case, engine, header, dialect.certificate(engine, _votes(signers), ())),
            [case.ids[number] for number in signers] if is_quorum else None,
        )
    with_non_member = _votes((*range(case.nodes), case.nodes))
    expect(
        "a stranger's signature", _signers(case, engine, header, dialect.certificate(engine, with_non_member, ())), None
    )


def _subsets(weights: Sequence[int], random: Random) -> list[tuple[int, ...]]:
    """Return sets of signers, as sorted member numbers: all sets in a small committee, else a sample."""
    members = range(len(weights))
    if len(weights) <= ALL_SUBSETS_MAX:
        return [chosen for count in range(len(weights) + 1) for chosen in combinations(members, count)]
    return [tuple(sorted(random.sample(members, random.between(0, len(weights))))) for _ in range(SAMPLED_SUBSETS)]


def _votes(signers: Sequence[int]) -> tuple[tuple[int, bytes], ...]:
    """Return (member's number, placeholder signature) for each signer."""
    return tuple((number, bytes((number,)) * SIGNATURE_BYTES) for number in signers)


def _signers(case: Case, engine: Any, header: Header, certificate: bytes) -> list[bytes] | None:
    """Return the signers of a well-formed certificate, without verifying signatures; None if it is invalid."""
    try:
        return [claim.author for claim in engine.check_certificate(header, certificate)]
    except InvalidCertificate:
        return None


def _check_certificate_headers(case: Case, engine: Any, dialect: Dialect, parameters: Any) -> None:
    """Check that the headers between a certificate and its block are linked, and not too many."""
    longest = dialect.longest(parameters)
    if longest > SHORT_CHAIN:
        return
    # `headers[0]` is the block to prove. Its descendants follow, one a turn, and one more than the limit allows.
    headers = [dialect.header(_child(GENESIS, EPOCH_S), case.ids[0], 1)]
    for number in range(longest + 1):
        headers.append(dialect.header(_child(headers[-1], EPOCH_S), case.ids[0], number + 2))
    all_votes = _votes(range(case.nodes))
    for above, is_valid in ((longest, True), (longest + 1, False)):
        certificate = dialect.certificate(engine, all_votes, headers[1 : above + 1])
        is_accepted = _signers(case, engine, headers[0], certificate) is not None
        expect(f"a certificate {above} headers above its block, at most {longest}", is_accepted, is_valid)
    other = dialect.header(_child(GENESIS, EPOCH_S + 1), case.ids[0], 1)
    is_accepted = _signers(case, engine, other, dialect.certificate(engine, all_votes, headers[1:2])) is not None
    expect("a certificate for the child of another block", is_accepted, False)


def _child(parent: Header, timestamp: int) -> Header:
    return Header(parent_hash=parent.hash, number=parent.number + 1, timestamp=timestamp)


def _check_headers(case: Case, engine: Any, dialect: Dialect, turns: Sequence[int], random: Random) -> None:
    """Check the verdicts on headers with boundary timestamps, and on headers with an invalid field.

    A timestamp before the parent's is refused. One that is over `clock_drift_s` ahead of the clock is too early, unless
    it equals the parent's.
    """
    drift, now = case.read.clock_drift_s, EPOCH_S + random.below(1_000)  # seconds
    parent_time = now + random.choice((-5, 0, drift, drift + 7))
    parent_turn = random.between(1, 5)
    parent = dialect.header(
        Header(parent_hash=bytes(32), number=random.between(1, 5), timestamp=parent_time), case.ids[0], parent_turn
    )
    turn = parent_turn + random.between(1, len(turns) + 1)
    leader = case.ids[turns[turn % len(turns)]]
    clock_ns = now * SECOND + random.below(SECOND)

    def verdict_on(header: Header) -> str:
        return verdict(engine, header, parent, lookup=lambda block_hash: None, now=clock_ns)

    for time in {parent_time - 1, parent_time, parent_time + 1, now + drift, now + drift + 1}:
        if time < parent_time:
            expected = REFUSED
        elif time == parent_time or time <= now + drift:
            expected = TAKEN
        else:
            expected = EARLY
        header = dialect.header(_child(parent, time), leader, turn)
        expect(
            f"a block {time - parent_time} s after its parent, {time - now} s from now", verdict_on(header), expected
        )
    good = dialect.header(_child(parent, parent_time), leader, turn)
    invalid = {
        "of difficulty 2": replace(good, difficulty=2),
        "of difficulty 0": replace(good, difficulty=0),
        "with a number too high": replace(good, number=good.number + 1),
        "with a nonce": replace(good, nonce=b"\1" * 8),
        "by a stranger": dialect.header(good, b"\x0b" * 32, turn),
    }
    invalid |= dialect.invalid_headers(good, turn, parent_turn, case, turns)
    for what, header in invalid.items():
        expect(f"a block {what}", verdict_on(header), REFUSED)


def _check_timeout_joining(case: Case, dialect: Dialect, weights: Sequence[int], random: Random) -> None:
    """Check that a replica joins a timeout exactly when more than f seats have reported one."""
    receiver = random.below(case.nodes)
    timed_out_seats = 0
    now = EPOCH_S * SECOND
    engine, _ = case.engine(receiver)
    engine.handle(Started(now))
    for sender in random.sample(range(case.nodes), case.nodes):
        if sender != receiver:
            engine.handle(Received(now, case.ids[sender], dialect.gives_up(engine, sender)))
            timed_out_seats += weights[sender]
            what = f"does a replica follow when {timed_out_seats} of {sum(weights)} seats have given up"
            expect(what, dialect.follows(engine.status()), timed_out_seats > faults_of(sum(weights)))


def _check_progress(case: Case, timing: Mapping[str, Any], weights: Sequence[int], timeout_ms: int) -> None:
    """Check that enough seats decide without the others, and that less than a quorum never does.

    Normally a quorum is enough. A protocol whose rounds might be fixed time slots (`may_be_clocked`) may need several
    live leaders in a row, so it must decide only if no more seats are offline than it tolerates.
    """
    subsets = [chosen for count in range(1, case.nodes + 1) for chosen in combinations(range(case.nodes), count)]
    seats = {chosen: sum(weights[number] for number in chosen) for chosen in subsets}
    quorum = quorum_under(type(case.read), sum(weights))
    tolerated = faults_under(type(case.read), sum(weights))
    needed = sum(weights) - tolerated if find_adapter(case.protocol).may_be_clocked else quorum
    # Test both sides of the boundary: the fewest seats that must decide, and the most seats that must not.
    enough = min((chosen for chosen in subsets if seats[chosen] >= needed), key=lambda chosen: (seats[chosen], chosen))
    too_few = max(
        (chosen for chosen in subsets if seats[chosen] < quorum), key=lambda chosen: seats[chosen], default=()
    )
    for alive, must_decide in ((enough, True), (too_few, False)):
        if alive:  # `too_few` is empty if every member is a quorum alone
            # Allow four timeouts a turn. Wait for a rotation and four turns, or two turns if nothing may be decided.
            turns_to_wait = sum(weights) + 4 if must_decide else 2
            wait_ms = turns_to_wait * 4 * timeout_ms
            decided = _decides(case, timing, alive, wait_ms)
            expect(f"do {alive} of seats {list(weights)} decide", decided, must_decide)


def _decides(case: Case, timing: Mapping[str, Any], alive: Sequence[int], ms: int) -> bool:
    """Return whether a block becomes final within `ms` with only the replicas in `alive` running."""
    parameters = {**case.complete, **timing}
    world = EngineWorld(case.factory(), parameters, case.ids, seed=case.seed, checkers=lemma_checkers(case.protocol))
    world.wire = False  # messages are not encoded
    world.start()
    for place in range(case.nodes):
        if place not in alive:
            world.crash(place)
    world.submit(b"at the border")
    return world.run_until(lambda: any(replica.height for replica in world.alive), ms)
