"""Boundary-value tests of `senate`: seats drawn by stake, quorums, leaders, round changes and ticket order.

`senate` is a proof-of-stake BFT protocol; SENATE-n are rules of spec/senate.md. At each height:

- A fixed number n of voting seats is drawn among the *holders*, the nodes with stake. A holder with seats is an *owner*
  (or senator). The list `seats` has each seat's owner, so an owner may repeat; it is empty if nobody has stake.
- Each holder draws a *ticket* from its stake and a *lot*, a verifiable random output. The holder of the best ticket,
  the *director*, writes the block. A round's *leader* is another role: the owner that puts a block to the vote.
- A quorum is always n - f seats, where f = (n - 1) // 3. TIMEOUTs of more than T seats make an owner *join* them with
  its own. T is the parameter `malicious`, or f if that is negative.

The randomised tests call `ask` with a `Case`: nodes (`ids`), stakes and parameters (raw in `complete`, parsed in
`read`). `case.roll(h)` has the stakes after block h, by default genesis. `case.engine(i)` returns a new consensus
engine of node i and its in-memory chain, both typed `Any` here. Engines leave the verification of signatures to their
node, so zero bytes serve as signatures. `expect(what, actual, expected)` compares the engine with the specification,
which the `true_*` functions implement independently.
"""

from collections.abc import Sequence
from dataclasses import replace
from itertools import combinations, cycle, islice
from math import log
from typing import Any

from raclette.chain.header import Header
from raclette.chain.validator_registry import Member
from raclette.engine.effects import Broadcast, Effect, Send, SetTimer
from raclette.engine.events import Received, Started, TimerFired
from raclette.lab.hunt.boundary_values.case import (
    CHAIN_ID,
    EARLY,
    EPOCH_S,
    GENESIS,
    REFUSED,
    SIGNATURES,
    TAKEN,
    Case,
    expect,
    verdict,
)
from raclette.primitives.errors import InvalidCertificate
from raclette.primitives.randomness import Random
from raclette.primitives.signing import LOT_BYTES, SIGNATURE_BYTES, Claim, Lot, digest_of
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.senate.lab.invariants import true_leader, true_seats, true_seed, true_turns, true_weights
from raclette.protocols.senate.lottery import make_ticket
from raclette.protocols.senate.messages import Candidate, Inquiry, Timeout
from raclette.protocols.senate.statements import Extra, read_extra
from raclette.sim.harness.world import EngineWorld

# Number of this module's own stream of random numbers, derived from the run's seed.
_STREAM = 124
# Bounds the cost of a case: at most 2**this sets of signers are tested, and at most this many holders simulated.
OWNERS_MAX = 6
# Numbers of round changes, pairs of tickets and inquiries that each case tests.
ROUNDS = 6
TICKETS = 20
INQUIRIES = 6
# SENATE-53: the most messages with a block that a node buffers for the next height.
EARLY_BLOCKS = 16
# Timeouts and length of the simulation in `_check_stake_age`.
TIMING = {"round_timeout_ms": 400, "round_timeout_cap_ms": 800, "entry_window_ms": 60, "idle_interval_ms": 0}
BLOCKS = 4


def ask(case: Case) -> None:
    """Test all rules on one case. Raises Violation."""
    random = Random(case.seed, _STREAM)
    parameters = case.read
    engine, chain = case.engine(random.below(case.nodes + 1))  # the highest number gives an observer
    seats = true_seats(case.roll(), true_seed(chain, GENESIS), parameters.seats, parameters.seat_draw)
    _check_initial_status(case, engine, chain, seats)
    _check_ticket_order(random)
    _check_timestamps(case, engine, chain, random)
    if random.chance(1, 4):
        _check_early_buffer(case, random)
    if seats:
        _check_inquiries(case, seats, random)
        _check_certificates(case, engine, chain, seats, random)
        _check_round_changes(case, engine, chain, seats, random)  # starts `engine`, and takes it out of round 0
        if random.chance(1, 3) and sum(stake > 0 for stake in case.stakes) <= OWNERS_MAX:
            _check_stake_age(case)


def _expected_leader(case: Case, chain: Any, seats: Sequence[bytes], round_number: int) -> str:
    """Return the leader of a round of the first height, as a status shows it."""
    parsed = case.read
    return (
        "0x" + true_leader(seats, true_seed(chain, GENESIS), round_number, parsed.seat_draw, parsed.leader_order).hex()
    )


def _check_initial_status(case: Case, engine: Any, chain: Any, seats: Sequence[bytes]) -> None:
    """Check the validators, seats, thresholds and first leader that a new engine reports."""
    parsed, status = case.read, engine.status()
    faults = (parsed.seats - 1) // 3
    expect("validators", list(engine.validators()), sorted(member.node_id for member in case.roll() if member.stake))
    owners = {"0x" + node.hex(): seats.count(node) for node in sorted(set(seats))}
    expect("seats", status["seats"], owners)
    expect("seats of a quorum", status["quorum"], parsed.seats - faults)
    expect("seats that may be malicious", status["faults"], faults if parsed.malicious < 0 else parsed.malicious)
    expect("who leads round 0", status["leader"], _expected_leader(case, chain, seats, 0) if seats else None)
    # The protocol pays no block reward, and every block has the weight 1 in fork choice.
    expect("rewards and weight", (engine.reward(0), engine.reward(1), engine.weight(GENESIS)), (0, 0, 1))


def _check_ticket_order(random: Random) -> None:
    """Check that the ticket with the lower -log(u) / stake wins, where u is its lot scaled to (0, 1] (SENATE-15)."""
    for _ in range(TICKETS):
        # Two tickets as (random output, stake).
        pair = [(random.bytes(64), random.choice((1, 2, 3, 10**18, 10**18 + 1))) for _ in range(2)]
        first, second = [-log((int.from_bytes(output[:32], "big") + 1) / 2**256) / stake for output, stake in pair]
        tickets = [make_ticket(bytes((index,)) * 32, stake, output) for index, (output, stake) in enumerate(pair)]
        if abs(first - second) > 1e-9 * max(first, second):  # floats cannot decide a near tie
            expect(f"does a ticket of {first} beat one of {second}", tickets[0].beats(tickets[1]), first < second)


def _make_header(chain: Any, parent: Header, time: int, seats: Sequence[bytes], director: bytes) -> Header:
    """Make a child of `parent` with the true seed, the hash of these seats, and dummy lots."""
    weights = sorted((node, seats.count(node)) for node in set(seats))
    root = digest_of("raclette/senate/root", CHAIN_ID, *(part for node_and_count in weights for part in node_and_count))
    extra = Extra(director, true_seed(chain, parent), bytes(LOT_BYTES), b"\1" * LOT_BYTES, root)
    return Header(parent.hash, parent.number + 1, time, extra_data=extra.encode())


def _check_timestamps(case: Case, engine: Any, chain: Any, random: Random) -> None:
    """Check that a timestamp equals the parent's, or is later but at most `clock_drift_s` ahead (SENATE-19)."""
    drift, parent_time = case.read.clock_drift_s, GENESIS.timestamp
    # The node's clock (s) may lag so far that even the parent's timestamp is beyond the allowed drift.
    now = parent_time + random.choice((0, 3)) - random.choice((0, drift, drift + 2))
    for time in {parent_time - 1, parent_time, parent_time + 1, now + drift, now + drift + 1}:
        if time < parent_time:
            expected = REFUSED
        elif time == parent_time or time <= now + drift:
            expected = TAKEN
        else:
            expected = EARLY  # not valid yet
        header = _make_header(chain, GENESIS, time, seats=(), director=case.ids[0])
        description = f"a block {time - parent_time} s after its parent, {time - now} s from now"
        expect(description, verdict(engine, header, GENESIS, chain.header, now * SECOND), expected)


def _check_certificates(case: Case, engine: Any, chain: Any, seats: Sequence[bytes], random: Random) -> None:
    """Check that certificates need a quorum of seats, whatever the number of signers (SENATE-41)."""
    owners = sorted(set(seats))
    header = _make_header(chain, GENESIS, EPOCH_S, seats, director=owners[0])
    weights = tuple((node, seats.count(node)) for node in owners)
    quorum = len(seats) - (len(seats) - 1) // 3
    subsets = [chosen for count in range(1, len(owners) + 1) for chosen in combinations(owners, count)]
    for signers in random.sample(subsets, min(len(subsets), 2**OWNERS_MAX)):
        votes = tuple((node, bytes(SIGNATURE_BYTES)) for node in signers)  # the engine verifies no signature
        certificate = engine.core.codec.encode_finality(random.below(3), weights, votes)  # of any round
        try:
            # The engine returns what the node must verify: the director's two lots, then the COMMITs.
            accepted_signers = [claim.author for claim in engine.check_certificate(header, certificate)][2:]
        except InvalidCertificate:
            accepted_signers = []
        weight = sum(seats.count(node) for node in signers)
        expected = list(signers) if weight >= quorum else []
        expect(f"a certificate by {weight} of {len(seats)} seats", accepted_signers, expected)


def _check_round_changes(case: Case, engine: Any, chain: Any, seats: Sequence[bytes], random: Random) -> None:
    """Check that a node sends its own TIMEOUT after those of more than T seats, and that a quorum ends the round.

    The rules are SENATE-33 to SENATE-35.
    """
    parameters, core = case.read, engine.core  # `core` has the engine's node id (`me`) and its message codec
    faults = (parameters.seats - 1) // 3 if parameters.malicious < 0 else parameters.malicious
    quorum = parameters.seats - (parameters.seats - 1) // 3
    now = EPOCH_S * SECOND  # the time of genesis, in ns
    round_number = 0
    engine.handle(Started(now))
    others = [node for node in sorted(set(seats)) if node != core.me]
    while round_number < ROUNDS:
        peer_seats = own_seats = 0  # the seats whose TIMEOUTs the engine should have counted in this round
        joined = False  # whether it has actually sent its own
        for sender in random.sample(others, len(others)):
            timeout = core.codec.make_timeout(
                height=1, round_number=round_number, lock=None, sender=sender, signature=bytes(SIGNATURE_BYTES)
            )
            effects = engine.handle(Received(now, sender, timeout))
            peer_seats += seats.count(sender)
            # The node's own seats count once it should have joined. A node without seats never joins.
            own_seats = seats.count(core.me) if peer_seats > faults else own_seats
            joined = joined or any(_is_timeout(effect, core.me, round_number) for effect in effects)
            expect(
                f"does {peer_seats} of {len(seats)} seats, T = {faults}, take a senator along", joined, own_seats > 0
            )
            ended = peer_seats + own_seats >= quorum
            expected_round = round_number + 1 if ended else round_number
            what = f"the round after TIMEOUTs of {peer_seats} of {len(seats)} seats, T = {faults}"
            expect(what, engine.status()["round"], expected_round)
            if ended:
                waits = [e.delay // MILLISECOND for e in effects if isinstance(e, SetTimer) and e.name == "round"]
                timeout_ms = min(parameters.round_timeout_cap_ms, parameters.round_timeout_ms * 2**expected_round)
                expect(f"how long round {expected_round} lasts", waits[-1:], [timeout_ms])
                break
        else:
            return  # the others are no quorum, and too few to make this node join
        round_number += 1
        leader = _expected_leader(case, chain, seats, round_number)
        expect(f"who leads round {round_number}", engine.status()["leader"], leader)


def _check_inquiries(case: Case, seats: Sequence[bytes], random: Random) -> None:
    """Check that a holder without news asks the other owners in the order of their turns (SENATE-54, SENATE-56)."""
    me, now = random.choice(seats), EPOCH_S * SECOND
    engine, chain = case.engine(case.ids.index(me))
    engine.handle(Started(now))
    # The timer "doubt" fires when no block has become final for a round's timeout.
    effects = [effect for _ in range(INQUIRIES) for effect in engine.handle(TimerFired(now, "doubt"))]
    asked = [effect.peer for effect in effects if isinstance(effect, Send) and isinstance(effect.message, Inquiry)]
    # An owner has one turn for each of its seats. The inquiries may begin anywhere in this cycle.
    turns = [node for node in true_turns(seats, true_seed(chain, GENESIS)) if node != me]
    # The `+ 1` gives a sole owner, whose `turns` is empty, one valid outcome: to ask nobody.
    consecutive_turns = (list(islice(cycle(turns), first, first + INQUIRIES)) for first in range(len(turns) + 1))
    expect(
        f"are the asked holders {list(map(case.ids.index, asked))} consecutive turns", asked in consecutive_turns, True
    )


def _check_early_buffer(case: Case, random: Random) -> None:
    """Check that of too many candidate blocks for the next height, the largest holders' are kept (SENATE-53)."""
    stakes = tuple(random.between(1, 9) for _ in range(EARLY_BLOCKS + random.between(1, 4)))
    case = replace(case, nodes=len(stakes), parameters={}, stakes=stakes, moved=())  # `moved` are later stakes
    now = EPOCH_S * SECOND
    engine, _ = case.engine(case.nodes)  # an observer at height 1, for which candidates of height 2 are early
    engine.handle(Started(now))
    for sender in case.ids:
        claim, lot = Claim(sender, bytes(32), bytes(SIGNATURE_BYTES)), Lot(sender, b"", bytes(LOT_BYTES))
        header = Header(parent_hash=bytes(32), number=2, timestamp=EPOCH_S)
        engine.handle(Received(now, sender, Candidate(header, sender, claim, (lot, lot))))
    buffered = sorted(stakes[case.ids.index(sender)] for _, sender in engine._early)  # keyed by (kind, sender)
    expect("the stakes behind the buffered candidates", buffered, sorted(stakes)[-EARLY_BLOCKS:])


def _is_timeout(effect: Effect, sender: bytes, round_number: int) -> bool:
    message = effect.message if isinstance(effect, Broadcast) else None
    return isinstance(message, Timeout) and (message.sender, message.round) == (sender, round_number)


def _winner(members: Sequence[Member], seed: bytes, height: int) -> bytes:
    """Return the node id of the holder with the best ticket for this height."""
    lot_input = digest_of("raclette/senate/ticket", CHAIN_ID, height, seed)

    def score(member: Member) -> float:
        # As in `_check_ticket_order`. A lot's output depends only on its proof, so its author and input can be empty.
        draw = int.from_bytes(Lot(b"", b"", SIGNATURES.lot(member.node_id, lot_input)).output[:32], "big")
        return -log((draw + 1) / 2**256) / member.stake

    return min((member for member in members if member.stake), key=score).node_id


def _check_stake_age(case: Case) -> None:
    """Check that stakes are read `stake_age` blocks before the parent (SENATE-8).

    The case's stakes change from block to block, so reading them at a wrong height gives other seats or directors.
    Without faults, the lowest ticket by those stakes must write the block (SENATE-15, SENATE-17).
    """
    world = EngineWorld(case.factory(), {**case.complete, **TIMING}, case.ids, seed=case.seed)
    world.wire = False  # the simulated network passes messages without encoding them
    world.start()
    age, replica = case.read.stake_age, world[0]
    for number in range(1, BLOCKS + 1):
        world.submit(b"border %d" % number)  # any transaction causes a block
        if not world.run_until(lambda: replica.height >= number, ms=60_000):  # noqa: B023  # called within this pass
            return  # another checker reports liveness
        final = replica.chain.finalized
        proof = replica.engine.core.codec.decode_finality(final, replica.chain.certificate(final.hash))
        if proof.round == 0 and final.number == number:  # later rounds admit worse tickets
            winner = _winner(case.roll(max(0, number - 1 - age)), read_extra(final).seed, number)
            expect(f"who writes block {number}", read_extra(final).director.hex(), winner.hex())
        # The engine's status now shows the next height, whose parent is `final`.
        members = case.roll(max(0, final.number - age))
        weights = true_weights(members, true_seed(replica.chain, final), case.read.seats, case.read.seat_draw)
        expected_seats = {"0x" + node.hex(): count for node, count in sorted(weights.items())}
        expect(f"seats of height {final.number + 1}", replica.engine.status()["seats"], expected_seats)
