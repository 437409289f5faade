"""Validation and execution of the `poll` ledger's actions in open (public) and sealed (commit and reveal) elections.

An *action* is the command in a transaction. An organiser creates an election of either kind with `Open`, and adds
voters with `Enrol`. Each voter has a `Ballot` record, whose `standing` changes as follows:

    open election:    ENROLLED --Vote--> CAST
    sealed election:  ENROLLED --Commit--> COMMITTED --Reveal--> REVEALED

`Ballot.held` is the commitment (a salted hash) while COMMITTED, and finally the choice, an index into `choices`.
Elections whose ballots stay encrypted are executed by `poll.secret`, but share the namespace with these.

An election is PENDING before `opens`, VOTING before `closes`, if sealed REVEALING before `reveals`, and then CLOSED.
These bounds are *positions*: heights or, in a *timed* election, the greatest block timestamp so far.

Mempool, proposers and validators all call `find_obstacle`, which only reads; `perform` then writes without checking. An
*obstacle* is the pair (reason code, message) that says why an action fails, and None means success. A failing action
costs nothing. The genesis parameter `keepFailed` decides whether a block includes it as failed.
"""

from typing import assert_never

from raclette.chain.ledger import StateReader, StateWriter
from raclette.ledgers.poll.actions import Action, Commit, Enrol, Open, Reveal, Vote
from raclette.ledgers.poll.deadlines import change_deadlines
from raclette.ledgers.poll.election import CLOSED, PENDING, REVEALING, VOTING, Election, commitment
from raclette.ledgers.poll.limits import ELECTIONS_MAX
from raclette.ledgers.poll.records import (
    CAST,
    COMMITTED,
    ENROLLED,
    REVEALED,
    Ballot,
    Tally,
    count_unclosed,
    has_rules_2,
    index_election,
    is_election_key_an_account,
    is_tally_key_an_account,
    organiser_key,
    read_ballot,
    read_election,
    read_names,
    read_position,
    read_tally,
    read_time,
    write_ballot,
    write_election,
    write_names,
    write_tally,
)
from raclette.ledgers.poll.secret.records import exists
from raclette.primitives.errors import Refused, StoreDamaged
from raclette.primitives.keys import checksum_address
from raclette.primitives.rlp import int_to_bytes
from raclette.primitives.spelling import quoted

DUPLICATE = "Invalid/duplicate vote"


def find_obstacle(
    action: Action, sender: bytes, state: StateReader, height: int, chain_id: int
) -> tuple[str, str] | None:
    """Return (reason code, message) if the action fails at `height`. Raises Refused if no block may include it."""
    if isinstance(action, Open):
        return _cannot_open(action, sender, state, height)
    election = _find_election(action.name, state)
    if election is None:
        return "unknown-election", f"there is no election {quoted(action.name)}"
    position = read_position(height, state, is_timed=election.is_timed)
    if isinstance(action, Enrol):
        return _cannot_enrol(action, election, sender, state, position)
    ballot = read_ballot(election.name, sender, state)
    if ballot is None:
        return "not-enrolled", f"{checksum_address(sender)} is not a voter of {election.name.decode()}"
    match action:
        case Vote() | Commit():
            return _cannot_vote(action, election, ballot, sender, position)
        case Reveal():
            return _cannot_reveal(action, election, ballot, sender, position, chain_id)
        case _:
            assert_never(action)


def _cannot_vote(
    action: Vote | Commit, election: Election, ballot: Ballot, sender: bytes, position: int
) -> tuple[str, str] | None:
    if ballot.standing != ENROLLED:  # ENROLLED is the status of a voter that has not voted yet
        return "duplicate-vote", f"{DUPLICATE}: {checksum_address(sender)} has voted in {election.name.decode()}"
    if election.is_sealed != isinstance(action, Commit):
        kind = "sealed: it takes commitments" if election.is_sealed else "open: it takes votes"
        return "wrong-ballot", f"{election.name.decode()} is {kind}"
    if isinstance(action, Vote) and action.choice >= len(election.choices):
        return "unknown-choice", f"{election.name.decode()} has no choice {action.choice}"
    return _phase_obstacle(election, position, VOTING)


def _find_election(name: bytes, state: StateReader) -> Election | None:
    """Return the election, or None. Raises Refused if an account occupies its state key.

    Accounts are stored under their 20-byte address, and elections under a prefix byte plus the name. So a name of 19
    bytes can collide with an account. The same holds for the key of the tally.
    """
    if is_election_key_an_account(name, state):
        raise Refused("no-election", f"{quoted(name)} cannot name an election: it is part of an account's address")
    return read_election(name, state)


def _cannot_open(action: Open, sender: bytes, state: StateReader, height: int) -> tuple[str, str] | None:
    name = action.election.name
    if state.get(organiser_key(sender)) is None:  # this record is the right to open elections
        return "no-organiser", f"{checksum_address(sender)} may not open elections"
    if _find_election(name, state) is not None or exists(name, state):  # `exists` finds those with secret ballots
        return "election-exists", f"there is an election {name.decode()} already"
    # A timed election cannot come too late, since `perform` postpones its ends.
    if not action.election.is_timed and action.election.closes <= height:
        return "election-closed", f"{name.decode()} would close at height {action.election.closes}, before it begins"
    if has_rules_2(state):
        # From version 2 of the genesis parameter `rules`, a tally cannot overwrite an account, and the limit on
        # elections applies to each organiser instead of the whole chain.
        if is_tally_key_an_account(name, state):
            return "no-election", f"the tally of {quoted(name)} would overwrite an account: choose another name"
        if count_unclosed(sender, height, state) >= ELECTIONS_MAX:
            message = (
                f"{checksum_address(sender)} has {ELECTIONS_MAX} elections that have not closed, which is the limit"
            )
            return "too-many-elections", message
    elif len(read_names(state)) >= ELECTIONS_MAX:
        return "too-many-elections", f"there are {ELECTIONS_MAX} elections, which is the limit"
    return None


def _cannot_enrol(
    action: Enrol, election: Election, sender: bytes, state: StateReader, position: int
) -> tuple[str, str] | None:
    if sender != election.organiser:
        return "no-organiser", f"{checksum_address(sender)} is not the organiser of {election.name.decode()}"
    if position >= election.closes:
        when = "" if election.is_timed else f" at height {election.closes}"
        return "election-closed", f"voting in {election.name.decode()} closed{when}"
    for voter in action.voters:
        if read_ballot(election.name, voter, state) is not None:
            return "already-enrolled", f"{checksum_address(voter)} is a voter of {election.name.decode()} already"
    return None


def _cannot_reveal(
    action: Reveal, election: Election, ballot: Ballot, sender: bytes, position: int, chain_id: int
) -> tuple[str, str] | None:
    name = election.name.decode()
    if ballot.standing != COMMITTED:
        if ballot.standing == REVEALED:
            return "duplicate-vote", f"{DUPLICATE}: {checksum_address(sender)} has revealed its vote in {name}"
        return "nothing-to-reveal", f"{checksum_address(sender)} has no sealed vote to reveal in {name}"
    if action.choice >= len(election.choices):
        return "unknown-choice", f"{name} has no choice {action.choice}"
    if commitment(chain_id, election.name, sender, action.choice, action.salt) != ballot.held:
        return "wrong-reveal", f"this choice and salt are not what {checksum_address(sender)} committed to in {name}"
    return _phase_obstacle(election, position, REVEALING)


def _phase_obstacle(election: Election, position: int, wanted: str) -> tuple[str, str] | None:
    """Return the obstacle unless the election is in the phase `wanted`, which is VOTING or REVEALING."""
    phase = election.phase(position)
    if phase == wanted:
        return None
    if phase == PENDING:  # never a timed election, which is stored with `opens` = 0
        return "election-pending", f"{election.name.decode()} opens at height {election.opens}; now it is {position}"
    if phase == CLOSED or wanted == VOTING:
        when = "" if election.is_timed else f" at height {position}"
        return ("election-closed", f"it is too late{when}: {election.name.decode()} is {phase}")
    # The remaining case is a reveal while voting is still going on.
    until = "" if election.is_timed else f" until height {election.closes}"
    return "election-open", f"voting in {election.name.decode()} goes on{until}"


def perform(action: Action, sender: bytes, state: StateWriter, height: int) -> None:
    """Apply an action that passed `find_obstacle` in a block at `height`."""
    match action:
        case Open(election, voters):
            # `started` begins voting now. If the requested `opens` has passed, it postpones `closes` and `reveals` by
            # that delay, so that no phase is shortened.
            begin(election.started(read_time(state)) if election.is_timed else election, voters, state, height)
        case Enrol(name, voters):
            enrol(name, voters, state)
        case Vote(name, choice):
            write_ballot(name, sender, Ballot(CAST, int_to_bytes(choice)), state)
            _add_to_tally(name, state, cast=1, choice=choice)
        case Commit(name, digest):
            write_ballot(name, sender, Ballot(COMMITTED, digest), state)
            _add_to_tally(name, state, cast=1)
        case Reveal(name, choice, _):
            write_ballot(name, sender, Ballot(REVEALED, int_to_bytes(choice)), state)
            _add_to_tally(name, state, choice=choice)
        case _:
            assert_never(action)


def begin(election: Election, voters: tuple[bytes, ...], state: StateWriter, height: int = 0) -> None:
    """Store a new election with its voters. `height` is that of the block that creates it, 0 for genesis."""
    write_election(election, state)
    write_tally(election.name, Tally(enrolled=0, cast=0, counts=(0,) * len(election.choices)), state)
    if has_rules_2(state):
        # This lists the name and records when the election ends. Until then it counts in `count_unclosed`, and even an
        # idle chain makes blocks so that the end is reached.
        index_election(election, height, state)
    else:
        write_names(state, [*read_names(state), election.name])
    if election.is_timed:
        # Ask for a block at the end of each phase, since the chain's time advances only with blocks. An open election's
        # `reveals` is 0, which is ignored.
        change_deadlines(state, add=(election.closes, election.reveals))
    enrol(election.name, voters, state)


def enrol(name: bytes, voters: tuple[bytes, ...], state: StateWriter) -> None:
    """Give each voter an unused ballot, and count them in the tally. None of them may be enrolled already."""
    for voter in voters:
        write_ballot(name, voter, Ballot(ENROLLED), state)
    tally = _tally(name, state)
    write_tally(name, tally._replace(enrolled=tally.enrolled + len(voters)), state)


def _add_to_tally(name: bytes, state: StateWriter, *, cast: int = 0, choice: int | None = None) -> None:
    """Add `cast` ballots, and one vote for `choice`. A commitment adds only the ballot, and its reveal the vote."""
    tally = _tally(name, state)
    counts = tuple(count + (number == choice) for number, count in enumerate(tally.counts))
    write_tally(name, tally._replace(cast=tally.cast + cast, counts=counts), state)


def _tally(name: bytes, state: StateReader) -> Tally:
    tally = read_tally(name, state)
    if tally is None:
        raise StoreDamaged(f"election {name.decode()} has no tally")
    return tally
