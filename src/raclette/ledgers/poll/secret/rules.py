"""Validation of the actions of secret elections against the state. SEC-n are rules of spec/belenios.md.

Voters cast encrypted ballots, and only their sum is ever decrypted. An *action* is the content of a transaction, and
its `name` is that of its election. After the organiser's `Announce`, an election has these phases:

1. CEREMONY: the *trustees*, numbered from 1, jointly generate the key, with one `Contribute` each per round. `Restart`
   begins a new *attempt*. Success creates the record "election": the public parameters with the key, as JSON.
2. VOTING: voters `Cast` ballots. Each voter's last one counts, multiplied by the voter's *weight*.
3. CLOSED: trustees `Decrypt` the sum partially, by sending *factors*. `threshold` trustees suffice for the result.
4. COUNTED: `Publish` has stored the result. An election may instead end as VOID (too few voters) or CANCELLED.

A *link* is the account that the organiser gives a voter or trustee as an invitation. A *credential* is a second key,
which signs a voter's ballots. A *receipt* is a ballot's hash.

Nothing here changes the state. `examine` applies the quick rules, and returns the slow verification of cryptographic
proofs as a deferred call, a *claim* (`ProofCheck`). `VERDICTS` is the process's cache of their results: `pending_check`
lets another thread fill it in advance, so that `secret_obstacle`, the full validation, need not verify them again.

`Records` reads one election's state: its fixed `terms`, its end time and counters (`progress`), and its trustees
(`committee`). `Records.get(label, ...)` returns a raw record, empty if it is absent; records.py lists the labels.
"""

from collections.abc import Callable
from functools import partial
from typing import assert_never

from raclette.chain.ledger import StateReader
from raclette.ledgers.poll.belenios.ballots import CIPHERTEXT_BYTES, check_shape, parameters_of
from raclette.ledgers.poll.belenios.ceremony import verification_keys
from raclette.ledgers.poll.belenios.group import invalid
from raclette.ledgers.poll.limits import BALLOTS_MAX, WEIGHT_MAX
from raclette.ledgers.poll.records import organiser_key, read_election, read_time
from raclette.ledgers.poll.secret import claims
from raclette.ledgers.poll.secret.actions import (
    Announce,
    Cancel,
    Cast,
    Close,
    Contribute,
    Decrypt,
    Extend,
    Invite,
    Publish,
    Remove,
    Replace,
    Restart,
    SecretAction,
    decode_stored,
)
from raclette.ledgers.poll.secret.claims import VERDICTS, ProofCheck, receipt_of
from raclette.ledgers.poll.secret.records import CANCELLED, CEREMONY, CLOSED, COUNTED, VOID, VOTING, Records, exists
from raclette.primitives.errors import Refused
from raclette.primitives.keys import checksum_address
from raclette.primitives.spelling import quoted

# The election's current phase -> reason code and message for an action that needs another phase.
_WRONG_PHASE = {
    CEREMONY: ("election-pending", "has not begun: its trustees are making the key"),
    VOTING: ("election-open", "is open for voting"),
    CLOSED: ("election-closed", "is closed"),
    COUNTED: ("election-counted", "has its result already"),
    VOID: ("election-void", "ended with fewer ballots than its minimum, and is not counted"),
    CANCELLED: ("election-cancelled", "was cancelled by its organiser, and is not counted"),
}


def secret_obstacle(action: SecretAction, sender: bytes, state: StateReader) -> tuple[str, str] | None:
    """Validate an action, including its proofs, and return None if it succeeds.

    If an organiser's action fails, return (reason code, message): a block may include it as failed. If a voter's or
    trustee's action fails, raise Refused, which keeps it out of the mempool (SEC-21).
    """
    try:
        if (claim := examine(action, sender, state)) is not None:
            VERDICTS.require(claim)  # raises Refused if a proof is false
    except Refused as refused:
        if isinstance(action, (Contribute, Cast, Decrypt)):
            raise
        # Both the organiser and the trustees may publish the result, so the sender decides which rule applies.
        if isinstance(action, Publish) and not _is_organiser(action.name, sender, state):
            raise
        return refused.reason, str(refused)
    return None


def pending_check(action: SecretAction, sender: bytes, state: StateReader) -> Callable[[], object] | None:
    """Return a function that verifies the action's proofs and caches the result. Any thread may call it.

    Returns None if the action has no proofs, if the result is cached already, or if a quick rule refuses the action.
    """
    try:
        claim = examine(action, sender, state)
    except Refused:
        return None
    return None if claim is None or VERDICTS.knows(claim) else partial(VERDICTS.settle, claim)


def is_invited(action: SecretAction, sender: bytes, state: StateReader) -> bool:
    """Return whether the sender is a voter or trustee of the election, and the action is one of that role (SEC-20).

    Such an action is allowed even on a chain where its sender lacks the permission to send transactions.
    """
    if not exists(action.name, state):
        return False
    records = Records(action.name, state)
    if isinstance(action, Cast):
        return records.voter(sender) is not None
    # A trustee sends round 1 from its link, and names there the `account` that sends its later actions.
    accounts = (account for trustee in records.committee().trustees for account in (trustee.link, trustee.account))
    return isinstance(action, (Contribute, Decrypt, Publish)) and sender in accounts


def _is_organiser(name: bytes, sender: bytes, state: StateReader) -> bool:
    return exists(name, state) and Records(name, state).terms().organiser == sender


def examine(action: SecretAction, sender: bytes, state: StateReader) -> ProofCheck | None:
    """Apply the quick rules, and return the check of the action's proofs; None if it has none. Raises Refused."""
    if isinstance(action, Announce):
        _examine_announcement(action, sender, state)
        return None
    if not exists(action.name, state):
        raise Refused("unknown-election", f"there is no election {quoted(action.name)} with secret ballots")
    records = Records(action.name, state)
    match action:
        case Contribute():
            return _examine_contribution(action, sender, records)
        case Cast():
            return _examine_ballot(action, sender, records)
        case Decrypt():
            return _examine_decryption(action, sender, records)
        case Publish():
            return _examine_result(action, sender, records)
        case Cancel():
            _require_organiser(sender, records)
            _examine_cancellation(records)
        case Invite() | Replace() | Restart() | Close() | Remove() | Extend():
            _require_organiser(sender, records)
            _examine_change(action, records)
        case _:
            assert_never(action)
    return None


def _require_organiser(sender: bytes, records: Records) -> None:
    if sender != records.terms().organiser:
        raise Refused("no-organiser", f"{checksum_address(sender)} is not the organiser of {records.name.decode()}")


def _require_phase(records: Records, *allowed: str) -> None:
    if (phase := records.phase()) not in allowed:
        reason, message = _WRONG_PHASE[phase]
        raise Refused(reason, f"{records.name.decode()} {message}")


def _examine_announcement(action: Announce, sender: bytes, state: StateReader) -> None:
    """Require an organiser, a name that no election of any kind has, and an end in the future (SEC-7)."""
    name = action.name.decode()
    if state.get(organiser_key(sender)) is None:  # this record is the right to open elections
        raise Refused("no-organiser", f"{checksum_address(sender)} may not open elections")
    # `exists` finds elections with secret ballots, and `read_election` those of the other kinds.
    if exists(action.name, state) or read_election(action.name, state) is not None:
        raise Refused("election-exists", f"there is an election {name} already")
    if action.closes <= (time := read_time(state)):  # the chain's time: its greatest block timestamp so far
        raise Refused("election-closed", f"{name} would close at time {action.closes}, but it is already {time}")


def _examine_cancellation(records: Records) -> None:
    """Allow a cancellation only until the first partial decryption (SEC-29)."""
    _require_phase(records, CEREMONY, VOTING, CLOSED)
    if records.decryptions():
        raise Refused("decryption-begun", f"a trustee has decrypted {records.name.decode()}, so it cannot be cancelled")


def _require_unused(account: bytes, records: Records) -> None:
    """Raise Refused unless the account is a current voter's link that has cast no ballot."""
    if _ballots_of(account, records):
        raise Refused(
            "link-used",
            f"{checksum_address(account)} has voted in {records.name.decode()}, so its invitation link cannot be "
            "removed or replaced",
        )


def _examine_change(action: Invite | Replace | Restart | Close | Remove | Extend, records: Records) -> None:
    """Check an organiser's change of the voters, the trustees or the end. All are possible only until voting ends."""
    _require_phase(records, CEREMONY, VOTING)
    name, progress = action.name.decode(), records.progress()
    new_links: list[bytes] = []  # voters' links to be added; even a removed or replaced link cannot be added again
    match action:
        case Invite(_, voters):  # SEC-10
            new_links = [account for account, _ in voters]
            if (weight := progress.weight + sum(weight for _, weight in voters)) > WEIGHT_MAX:
                raise Refused(
                    "too-much-weight",
                    f"the voters of {name} would have the total weight {weight}; the limit is {WEIGHT_MAX}",
                )
        case Replace(_, links):  # SEC-11: gives voters new links
            new_links = [new for _, new in links]
            for old, _ in links:
                _require_unused(old, records)
        case Remove(_, accounts):  # SEC-27
            for account in accounts:
                _require_unused(account, records)
        case Extend(_, closes):  # SEC-28
            if closes <= progress.closes:
                message = f"{name} would end at time {closes}; accepted: a time after {progress.closes}"
                raise Refused("not-later", message)
        case Restart():  # SEC-9: begins a new attempt at the ceremony
            if records.get("election"):
                raise Refused(
                    "election-open",
                    f"{name} already has its key for encrypting ballots, which cannot change; open another election",
                )
        case Close():  # SEC-17: ends voting early, if the announced minimum of voters have voted
            if progress.voted < (minimum := records.terms().announced.minimum):
                raise Refused("too-few-ballots", f"{name} has {progress.voted} ballots, but needs {minimum} to close")
        case _:
            assert_never(action)
    for account in new_links:
        if records.voter(account) is not None:
            raise Refused(
                "already-enrolled",
                f"{checksum_address(account)} is already the account of an invitation link of {name}; make a new link",
            )


def _ballots_of(account: bytes, records: Records) -> int:
    """Return how many ballots a link has cast. Raises Refused if the link is unknown, removed or replaced."""
    voter, name = records.voter(account), records.name.decode()
    if voter is None:
        raise Refused("not-enrolled", f"{checksum_address(account)} is not a voter of {name}")
    if voter.removed:
        raise Refused(
            "link-removed",
            f"the organiser of {name} has removed the invitation link with the account {checksum_address(account)}; if "
            "you have the right to vote, tell the election's trustees",
        )
    if not voter.weight:  # replacing a link sets its weight to 0
        raise Refused(
            "link-replaced",
            f"the organiser of {name} has replaced the invitation link with the account {checksum_address(account)}; "
            "vote with your new link, or tell the election's trustees if you did not ask for one",
        )
    return voter.ballots


def _require_trustee(trustee: int, sender: bytes, records: Records) -> None:
    """Raise Refused unless the sender has the `account` of this trustee, which is its link until its first message."""
    trustees = records.committee().trustees
    if not 1 <= trustee <= len(trustees) or trustees[trustee - 1].account != sender:
        raise Refused("no-trustee", f"{checksum_address(sender)} is not trustee {trustee} of {records.name.decode()}")


def _examine_contribution(action: Contribute, sender: bytes, records: Records) -> ProofCheck:
    """Check a trustee's message for the current round of the ceremony (SEC-8)."""
    _require_trustee(action.trustee, sender, records)
    _require_phase(records, CEREMONY)
    attempt, ceremony = records.committee().attempt, records.ceremony()
    if (action.attempt, action.round) != (attempt, ceremony.round):
        expected = f"round {ceremony.round} of attempt {attempt}"
        detail = f"this message is for round {action.round} of attempt {action.attempt}; expected {expected}"
        raise Refused("wrong-round", detail)
    # `messages` has a row for each round, with an entry for each trustee. Rounds count from 1, too.
    round_messages = ceremony.messages[action.round - 1]
    if round_messages[action.trustee - 1]:
        raise Refused(
            "wrong-round",
            f"trustee {action.trustee} has already sent its message of round {action.round} of the ceremony that makes "
            "the election's key",
        )
    if action.round > 1 and action.account != sender:
        raise Refused(
            "bad-action",
            f"only round 1 of the key ceremony changes a trustee's account, and this is round {action.round}",
        )
    if action.message in round_messages:
        raise Refused("duplicate-key", "another trustee has sent the same key setup message; each must make its own")
    # A missing message is "". Only the check of a round's last message can need the others of that round. Blank them
    # otherwise, so that the claim's cache key stays the same when another trustee's message arrives first.
    if round_messages.count("") > 1:  # this trustee is not the only one still to send
        blank = ("",) * len(round_messages)
        rows = tuple(blank if row is round_messages else row for row in ceremony.messages)
        ceremony = ceremony._replace(messages=rows)
    return ProofCheck(claims.contribution_holds, (ceremony, action))


def _examine_ballot(action: Cast, sender: bytes, records: Records) -> ProofCheck:
    """Check a ballot. A link may vote again, but only with its first ballot's credential (SEC-12, SEC-14, SEC-15)."""
    ballots = _ballots_of(sender, records)  # the number cast before this one
    ballot = action.ballot
    _require_phase(records, VOTING)
    voter, election = records.voter(sender), records.get("election").decode()
    assert voter is not None  # `_ballots_of` has refused unknown senders
    # `voter.last` is the link's last `Cast`, encoded. Whoever else has the link lacks its credential, and so cannot
    # overwrite the vote.
    if ballots and decode_stored(voter.last).ballot.credential != ballot.credential:
        raise Refused(
            "link-used",
            "this invitation link is already used; voting again needs the credential (ballot signing key) from the "
            "receipt of your first vote",
        )
    # The records "credential" and "receipt" exist for each credential and ballot that has been used.
    if not ballots and records.get("credential", ballot.credential):
        raise Refused("duplicate-credential", "this credential (ballot signing key) was used by another voting link")
    if ballots >= BALLOTS_MAX:
        raise Refused(
            "too-many-ballots",
            f"this voting link has cast {ballots} ballots, which is the limit; its last ballot counts",
        )
    # This checks only the numbers of ciphertexts and proofs. The returned claim verifies the proofs themselves.
    check_shape(parameters_of(election), ballot)
    if records.get("receipt", receipt_of(parameters_of(election), ballot)):
        raise Refused("duplicate-ballot", "this ballot was cast before")
    return ProofCheck(claims.ballot_holds, (election, action, sender, voter.weight))


def _examine_decryption(action: Decrypt, sender: bytes, records: Records) -> ProofCheck:
    """Check a partial decryption: each trustee may send one, after voting has closed (SEC-18)."""
    _require_trustee(action.trustee, sender, records)
    _require_phase(records, CLOSED)
    if records.get("decryption", action.trustee):
        raise Refused("duplicate-decryption", f"trustee {action.trustee} already decrypted {action.name.decode()}")
    # The factors are verified against the trustee's public key share and "sum", the encrypted tally.
    key = verification_keys(records.ceremony())[action.trustee - 1]
    return ProofCheck(claims.decryption_holds, (records.get("election").decode(), records.get("sum"), key, action))


def _examine_result(action: Publish, sender: bytes, records: Records) -> ProofCheck:
    """Check the counts to publish, using the `threshold` decryptions with the lowest trustee numbers (SEC-19)."""
    _, threshold, trustees = records.committee()
    if sender not in (records.terms().organiser, *(trustee.account for trustee in trustees)):
        raise Refused("no-trustee", f"{checksum_address(sender)} is neither organiser nor trustee of this election")
    _require_phase(records, CLOSED)
    factors = tuple((trustee, decryption.factors) for trustee, decryption in records.decryptions().items())[:threshold]
    if len(factors) < threshold:
        raise Refused("too-few-trustees", f"{len(factors)} trustees have decrypted; the result needs {threshold}")
    # Gas is charged per submitted count, but verification works on every ciphertext of the sum. Compare their numbers
    # first, so that a short list cannot cause work for which it has not paid.
    size = len(records.get("sum")) // CIPHERTEXT_BYTES  # each ciphertext decrypts to one count
    weight = records.progress().voted_weight  # of all who voted, so no count can be higher
    if len(action.counts) != size or max(action.counts) > weight:
        raise invalid(f"the counts are {list(action.counts)!s:.200}; accepted: {size} numbers from 0 to {weight}")
    is_shared = threshold < len(trustees)  # the key is then secret-shared, and factors are combined by interpolation
    return ProofCheck(claims.result_holds, (records.get("sum"), factors, is_shared, action))
