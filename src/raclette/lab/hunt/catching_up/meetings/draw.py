"""Random test cases (*meetings*) for sync, the state machine by which a node downloads the blocks that it lacks.

In a meeting, one node must catch up with the honest (*true*) chain among scripted peers. Peer 0 has all of that chain,
and no lasting fault. `draw_meeting` first draws a meeting without faults. One *theme*, a function in `THEMES`, then
adds a family of related faults, so that the rare states of that family come often. The parts (see `schedule.py`):

- `rule` says what decides a block: the heaviest branch (WORK), its own certificate (CERTIFICATES), or also that of a
  later block of the same validator set (TERMS). Under TERMS, the sets end at the two heights `BORDERS`.
- `Branch(9)` is the true chain up to height 9. `Branch(9, LIGHT, 4)` leaves it above height 4 (`fork`), with blocks of
  the kind LIGHT (`blocks`). LIGHT and HEAVY blocks weigh less and more than TRUE ones, and EARLY ones are dated in the
  future. `FALSE` lists the invalid kinds, such as INVALID (fails in execution) and BODILESS (no body is served).
- A `Peer` serves its branch. It sends certificates for its head, for borders and at multiples of the height `every`,
  of which there are none with HEIGHT_MAX. It overstates its height by `boast`; an odd value also falsifies its hash.
- A `FaultyResponse` in a peer's `wrongs` corrupts its answer number `place`, and if `lasting` all later ones.
- `Step(after, what, peer)` happens after that many *events* (answers and timers). The peer connects (LINK), disconnects
  (UNLINK), changes its branch (SWITCH), resends its status (REPEAT) or is held up in the node's input queue (QUEUE). Or
  the node's consensus engine asks for a block (FETCH), gets the next true one (GOSSIP) or refuses blocks for a while
  (REFUSE). Or the operator replaces the validators at the height of the step's branch (RESET).

`between` includes both ends, and a repeated entry in a `choice` is more likely. Odds and ranges are tuning choices.
"""

from collections.abc import Callable, Mapping
from dataclasses import replace

from raclette.lab.hunt.catching_up.faulty_responses import GONE, LATE, SILENT, FaultyResponse
from raclette.lab.hunt.catching_up.meetings import schedule
from raclette.lab.hunt.catching_up.meetings.blocks import BORDERS
from raclette.lab.hunt.catching_up.meetings.schedule import (
    BODILESS,
    CERTIFICATES,
    EARLY,
    FALSE,
    HEAVY,
    HEIGHT_MAX,
    INVALID,
    LIGHT,
    LINK,
    TERMS,
    TRUE,
    WAYS,
    WORK,
    Branch,
    Meeting,
    Peer,
    Step,
)
from raclette.primitives.randomness import Random
from raclette.primitives.units import SECOND

type Theme = Callable[[Meeting, Random], Meeting]

# Fields of `SyncLimits`. Each is lowered to one of its values in half of the meetings, so that short chains reach it.
SMALL_LIMITS: Mapping[str, tuple[int, ...]] = {
    "bodies_per_request": (1, 2, 3),
    "bodies_ahead_max": (1, 2, 3, 5),
    "bytes_ahead_max": (1, 16, 32),
    "requests_per_peer": (1,),
    "imports_at_once": (1, 2, 3),
    "bytes_like_a_block": (16,),
    "fetch_gap": (2, 4),
    "fetch_headers_max": (2, 6),
    "fetches_per_peer": (1, 2),
    "fetch_peers_max": (2,),
    "turn_headers": (4, 8),
    "barren_max": (3, 6),
    "waiting_max": (2,),
    "rounds_max": (1, 2),
    "patience_max": (2, 3),
    "unheard_ticks": (2,),
    "deadline": (SECOND, 3 * SECOND // 2),
    "backoff_max": (3 * SECOND, 8 * SECOND),
    "bad_age": (2 * SECOND,),
}


def draw_meeting(number: int, random: Random) -> Meeting:
    """Draw a meeting; consecutive numbers go through the themes."""
    rule = random.choice((TERMS, TERMS, TERMS, WORK, WORK, CERTIFICATES))
    height = random.between(8, 22)  # of the true chain
    # The node starts with the branch `own`, which is final up to the height `final`.
    final = random.choice((0, random.below(height // 2)))
    own = Branch(final + random.choice((0, 0, 1, 4)))
    if rule == WORK and random.chance(1, 2):
        own = Branch(random.between(final, height), LIGHT, final)
    elif rule == TERMS:
        # A border is the last block of a validator set. The node stores no block above a border that is not final.
        own = Branch(min(own.height, *(end for end in (*BORDERS, height) if end > final)))
    limits = {name: random.choice(values) for name, values in SMALL_LIMITS.items() if random.chance(1, 2)}
    if random.chance(3, 4):
        # `headers_max`, the most headers that sync holds at once, is drawn as a multiple of the size of a request.
        batch_size = random.between(1, 4)
        limits |= {"headers_per_request": batch_size, "headers_max": batch_size * random.choice((4, 4, 5))}
    others = (Peer(Branch(random.choice((height, random.between(1, height))))) for _ in range(random.between(1, 3)))
    peers = (Peer(Branch(height)), *others)
    steps = tuple(Step(0, LINK, index) for index in random.sample(range(len(peers)), len(peers)))
    # All peers store the branch `side` besides their own, so that the engine can fetch blocks of a fork.
    meeting = Meeting(
        rule, own, side=_draw_branch(random, height, LIGHT), final=final, limits=limits, peers=peers, steps=steps
    )
    meeting = THEMES[number % len(THEMES)](meeting, random)
    if meeting.rule != WORK and random.chance(1, 3):
        # Among validators, the node votes too, and their claims start fetches when the main download stalls.
        peers = tuple(replace(peer, is_validator=random.chance(2, 3)) for peer in meeting.peers)
        meeting = replace(meeting, peers=peers)
    return replace(meeting, steps=tuple(sorted(meeting.steps, key=lambda step: step.after)))


def _draw_branch(random: Random, height: int, kind: str) -> Branch:
    """Draw a branch that leaves a true chain of this height, and ends at most three blocks above it."""
    fork = random.below(height)
    return Branch(random.between(fork + 1, height + 3), kind, fork)


def _with_peer(meeting: Meeting, index: int, peer: Peer) -> Meeting:
    return replace(meeting, peers=(*meeting.peers[:index], peer, *meeting.peers[index + 1 :]))


def _with_steps(meeting: Meeting, random: Random, *kinds: str, within: int = 12) -> Meeting:
    """Add each of these kinds of step with probability 1/2, within the first `within` events."""
    height = meeting.peers[0].branch.height
    steps = []
    for what in kinds:
        if random.chance(1, 2):
            branch = Branch(random.between(1, height) if what == schedule.RESET else 0)  # the other kinds ignore it
            steps.append(Step(random.below(within), what, random.below(len(meeting.peers)), branch))
    return replace(meeting, steps=(*meeting.steps, *steps))


def _with_late_honest_peer(meeting: Meeting, random: Random) -> Meeting:
    """Postpone the link to peer 0, so that the node has only the other peers for a while."""
    steps = [step for step in meeting.steps if step.peer != 0 or step.what != LINK]
    return replace(meeting, steps=(*steps, Step(random.choice((0, 4, 12, 30)), LINK, peer=0)))


def _no_faults(meeting: Meeting, random: Random) -> Meeting:
    """Add no fault. Under the rule TERMS, peers may send only every third certificate, or hardly any."""
    every = random.choice((1, 3, HEIGHT_MAX)) if meeting.rule == TERMS else 1
    return replace(meeting, peers=tuple(replace(peer, every=every) for peer in meeting.peers))


def _false_answers(meeting: Meeting, random: Random) -> Meeting:
    """Let all peers but peer 0 corrupt their headers, their bodies or both."""
    for index, peer in enumerate(meeting.peers[1:], 1):
        # `WAYS` maps each kind of answer, "headers" or "bodies", to its possible corruptions.
        answers = random.sample(tuple(WAYS), random.between(1, 2))
        faults = (
            FaultyResponse(kind, random.choice(WAYS[kind]), place=random.below(3), lasting=random.chance(1, 2))
            for kind in answers
        )
        every = random.choice((1, 1, HEIGHT_MAX))
        meeting = _with_peer(meeting, index, replace(peer, every=every, wrongs=tuple(faults)))
    return _with_late_honest_peer(_with_steps(meeting, random, schedule.REPEAT, schedule.REPEAT), random)


def _false_branches(meeting: Meeting, random: Random) -> Meeting:
    """Put all peers but peer 0 on one invalid or rival branch, which peer 1 later extends."""
    height = meeting.peers[0].branch.height
    branch = _draw_branch(random, height, random.choice((*FALSE, BODILESS, INVALID, LIGHT, LIGHT, HEAVY, EARLY)))
    for index in range(1, len(meeting.peers)):
        meeting = _with_peer(meeting, index, Peer(branch, boast=random.choice((0, 0, 1, 50, 51))))
    switch = Step(random.below(20), schedule.SWITCH, peer=1, branch=replace(branch, height=branch.height + 1))
    meeting = replace(meeting, steps=(*meeting.steps, switch))
    return _with_late_honest_peer(_with_steps(meeting, random, *[schedule.REPEAT] * 3, within=20), random)


def _slow_peers(meeting: Meeting, random: Random) -> Meeting:
    """Let peers answer late or never, lose their link, or have their frames wait in the node's input queue."""
    for index, peer in enumerate(meeting.peers):
        way = random.choice((SILENT, LATE, LATE, GONE))
        is_lasting = index > 0 and random.chance(1, 2)
        fault = FaultyResponse(random.choice(tuple(WAYS)), way, random.below(3), is_lasting)
        # The long delays lie around the shortest `deadline` in `SMALL_LIMITS`.
        delay = random.choice((1, 1, 700, 1_000, 1_200)) if index else 1
        meeting = _with_peer(meeting, index, replace(peer, delay_ms=delay, wrongs=(fault,)))
    return _with_late_honest_peer(_with_steps(meeting, random, schedule.QUEUE, schedule.QUEUE), random)


def _pruned_peers(meeting: Meeting, random: Random) -> Meeting:
    """Let peers prune near the node's head, claim more than they have, or leave."""
    for index, peer in enumerate(meeting.peers[1:], 1):
        # `first` is the lowest height that the peer has not pruned.
        first = random.choice((meeting.final, meeting.own.height, random.below(peer.branch.height))) + random.below(4)
        meeting = _with_peer(meeting, index, replace(peer, first=first, boast=random.choice((0, 0, 0, 1, 2))))
    meeting = _with_steps(meeting, random, schedule.UNLINK, schedule.GOSSIP, schedule.GOSSIP, schedule.REPEAT)
    return _with_late_honest_peer(meeting, random)


def _busy_node(meeting: Meeting, random: Random) -> Meeting:
    """Let the node's chain change, or its engine refuse blocks, during the download."""
    kinds = (schedule.RESET, schedule.REFUSE, schedule.UNLINK, LINK, *[schedule.GOSSIP] * 3)
    return _with_steps(_no_faults(meeting, random), random, *kinds)


def _long_header_runs(meeting: Meeting, random: Random) -> Meeting:
    """Let branches have more headers than sync can hold, so that it must download them twice.

    A first pass over the headers lasts until the branch proves itself, by its weight or by a certificate. Around the
    start of the second pass, peers stall, corrupt their answers or switch to another branch.
    """
    height = meeting.peers[0].branch.height
    batch_size = random.between(1, 2)
    limits = {**meeting.limits, "headers_per_request": batch_size, "headers_max": 4 * batch_size}
    meeting = replace(meeting, limits=limits, rule=WORK if meeting.rule == WORK else TERMS, final=0, own=Branch(0))
    if meeting.rule == WORK:
        # A LIGHT block weighs half a true one, so the true chain overtakes this branch only in its second half.
        meeting = replace(meeting, own=Branch(height + random.below(height), LIGHT))
    elif random.chance(2, 3):
        limits["waiting_max"] = 1
        # Stay between the two borders, whose certificates would end the run of unproven headers.
        height = random.between(BORDERS[0] + 4 * batch_size + 1, BORDERS[1])
        meeting = replace(meeting, limits=limits, own=Branch(BORDERS[0]), final=BORDERS[0])
    meeting = _with_peer(meeting, 0, Peer(Branch(height), every=HEIGHT_MAX if meeting.rule == TERMS else 1))
    first_pass_answers = (height - meeting.final) // batch_size  # about how many answers the first pass takes
    for index in range(1, len(meeting.peers)):
        # "blank" omits the certificates, "older" repeats an earlier answer, and "cut" drops the second half.
        way = random.choice(("blank", "blank", LATE, "older", "cut"))
        fault = FaultyResponse(
            "headers", way, random.between(first_pass_answers // 2, first_pass_answers + 2), lasting=way == "blank"
        )
        branch = random.choice((Branch(height), Branch(height), Branch(height + 3, LIGHT, meeting.final)))
        meeting = _with_peer(meeting, index, Peer(branch, every=HEIGHT_MAX, boast=random.below(2), wrongs=(fault,)))
    switch = Step(
        first_pass_answers + random.below(3), schedule.SWITCH, peer=1, branch=_draw_branch(random, height, BODILESS)
    )
    # Replace the step that connects peer 0 by one that may come long after the first pass.
    steps = [step for step in meeting.steps if step.peer != 0] + ([switch] if random.chance(1, 2) else [])
    link_after = random.choice((0, 3 * first_pass_answers, 5 * first_pass_answers))
    return replace(meeting, steps=(*steps, Step(link_after, LINK, peer=0)))


def _fetches(meeting: Meeting, random: Random) -> Meeting:
    """Let the engine ask for blocks by hash: of the true chain, of `side`, or of a HEAVY fork that peers may lack."""
    height, side = meeting.peers[0].branch.height, meeting.side
    steps = []
    if random.chance(1, 2):
        side = replace(side, blocks=random.choice((*FALSE, HEAVY, EARLY)))
    if random.chance(1, 2):
        meeting = _false_answers(meeting, random)
    elif random.chance(2, 3):
        # Peer 1 withholds all bodies, so that other fetches must leave them to it for a while, and then request them.
        withholding = FaultyResponse("bodies", SILENT, place=0, lasting=True)
        meeting = _with_peer(meeting, 1, replace(meeting.peers[1], wrongs=(withholding,)))
    if random.chance(1, 2):
        # Give the other peers no new blocks, so that only fetches cause downloads until peer 0 connects.
        known_branch = Branch(meeting.own.height if meeting.own.blocks == TRUE else meeting.final)
        peers = (meeting.peers[0], *(replace(peer, branch=known_branch) for peer in meeting.peers[1:]))
        meeting = _with_late_honest_peer(replace(meeting, peers=peers), random)
    # Three bursts of requests. Each FETCH asks for the last block of its branch.
    for after in (0, random.below(6), random.below(12)):
        for _ in range(random.between(1, 4)):
            on_side = replace(side, height=random.between(side.fork + 1, side.height))
            branch = random.choice(
                (on_side, on_side, Branch(random.between(1, height)), _draw_branch(random, 4, HEAVY))
            )
            steps.append(Step(after, schedule.FETCH, random.below(len(meeting.peers)), branch))
    peers = tuple(replace(peer, is_validator=random.chance(1, 2)) for peer in meeting.peers)
    meeting = replace(meeting, side=side, peers=peers, steps=(*meeting.steps, *steps))
    return _with_steps(meeting, random, schedule.UNLINK, schedule.REFUSE)


# Used in turn, so a theme that is listed twice gets twice the meetings. The two groups are only for layout.
THEMES: tuple[Theme, ...] = (
    *(_false_answers, _false_branches, _long_header_runs, _fetches, _slow_peers),
    *(_false_answers, _false_branches, _pruned_peers, _fetches, _busy_node, _no_faults),
)
