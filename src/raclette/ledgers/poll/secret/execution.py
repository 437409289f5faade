"""Execution of the actions of secret elections. `rules` validates them, and `records` has the state's layout.

An organiser announces an election and invites voters. The *committee* of trustees generates the election's key in a
*ceremony* of messages (`Contribute`). Voters then cast encrypted ballots, which are multiplied by their weights and
added up while encrypted. `threshold` trustees decrypt only that sum. SEC-n are rules of spec/belenios.md.

- A *link* is the account that the organiser gives a voter or trustee. The *roll* lists the voters' current links.
- A *credential* is the public key of a voter's ballots, and a *receipt* is a ballot's hash.
- `write(state, name, label, value)` stores a record of the election `name` under a tuple such as ("voter", account).
  The value None deletes it. `Records` reads the records. `name` is also each action's first field, the `_` in patterns.
- Trustees and the ceremony's rounds are numbered from 1, and voters from 0.

The chain's time advances only with blocks, so even an idle chain must make one when voting ends. `change_deadlines`
schedules that block if genesis has `deadlineBlocks`. Other chains keep making blocks up to the latest time that
`require_blocks_until` was given. So a new closing time goes to both.
"""

from typing import assert_never

from raclette.chain.ledger import StateWriter
from raclette.ledgers.poll.belenios.ballots import election_text, parameters_of
from raclette.ledgers.poll.belenios.group import base58, subtract
from raclette.ledgers.poll.belenios.tally import combine, empty_sum, weighted
from raclette.ledgers.poll.deadlines import change_deadlines
from raclette.ledgers.poll.records import read_time, require_blocks_until
from raclette.ledgers.poll.secret.actions import (
    FIRST_KIND,
    KINDS,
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
    encodable,
    encode_secret,
)
from raclette.ledgers.poll.secret.claims import VERDICTS, receipt_of
from raclette.ledgers.poll.secret.records import (
    CASTS,
    TRACE,
    Committee,
    Event,
    Progress,
    Records,
    Trustee,
    Voter,
    count_elections,
    write,
)
from raclette.ledgers.poll.secret.rules import examine
from raclette.primitives import rlp
from raclette.primitives.hashing import keccak256


def perform_secret(action: SecretAction, sender: bytes, state: StateWriter, height: int, chain_id: int) -> None:
    """Apply and log an action of the block at `height` (SEC-16). `secret_obstacle` must have found it valid."""
    # `examine` returns the deferred verification of the action's proofs, and `VERDICTS.require` its result, which is
    # normally cached by now. That result is a ballot's weighted ciphertexts, or the election's key for the last message
    # of the ceremony; otherwise it is empty.
    proof_check = examine(action, sender, state)
    check_output = b"" if proof_check is None else VERDICTS.require(proof_check)
    name = action.name
    data = encode_secret(action)
    records = Records(name, state)
    link_count = 0  # for the log: how many voters' links the action affects
    # `progress` has the election's end time and counters. It is stored at the end, after the action has updated it.
    progress = Progress(action.closes) if isinstance(action, Announce) else records.progress()
    match action:
        case Announce():
            _announce(action, sender, data, state, chain_id)
        case Restart(_, threshold, trustees):
            # Delete the messages of the abandoned ceremony.
            for round_, texts in enumerate(records.ceremony().messages, 1):
                for trustee in range(1, len(texts) + 1):
                    write(state, name, ("message", round_, trustee), None)
            _write_committee(name, records.committee().attempt + 1, threshold, trustees, state)
        case Invite(_, voters):
            link_count = len(voters)
            for number, (account, weight) in enumerate(voters, progress.voters):
                _enrol(name, account, Voter(number, weight), state)
            progress = progress._replace(
                voters=progress.voters + link_count,
                weight=progress.weight + sum(weight for _, weight in voters),
                late=progress.late + (link_count if progress.casts else 0),  # enrolled after the first ballot
            )
        case Replace(_, links):
            link_count = len(links)
            for old, new in links:
                voter = _require_voter(old, records)
                write(state, name, ("voter", old), voter._replace(weight=0))  # a link without weight cannot vote
                _enrol(name, new, voter, state)
            progress = progress._replace(replaced=progress.replaced + link_count)
        case Close():
            # Voting ends now, so no block is needed at the former closing time.
            change_deadlines(state, remove=progress.closes)
            progress = progress._replace(closes=read_time(state))
        case Remove(_, accounts):
            link_count = len(accounts)
            for account in accounts:
                progress = _remove(account, progress, records, state)
        case Extend(_, closes):
            # Keep an idle chain going until the new end, which is a time (`is_timed`) and not a height.
            require_blocks_until(closes, state, is_timed=True)
            change_deadlines(state, add=[closes], remove=progress.closes)
            progress = progress._replace(closes=closes, extended_to=closes)
        case Cancel():
            change_deadlines(state, remove=progress.closes)
            progress = progress._replace(closes=min(progress.closes, read_time(state)), cancelled=1)
        case Contribute():
            _contribute(action, check_output, records, state)
        case Cast():
            progress = _cast(action, sender, data, check_output, records, state)
        case Decrypt(_, trustee, decryption):
            write(state, name, ("decryption", trustee), decryption)
        case Publish(_, counts):
            write(state, name, ("result",), counts)
        case _:
            assert_never(action)
    # Ballots go to the log `CASTS`, and all other actions to `TRACE`. A log's name is also the field of `Progress` that
    # holds its length.
    log = CASTS if isinstance(action, Cast) else TRACE
    kind = FIRST_KIND + KINDS.index(type(action))  # the number of the action's type
    sequence = progress.casts + progress.trace  # counts across both logs
    event = Event(sequence, height, read_time(state), sender, data_hash=keccak256(data), kind=kind, size=link_count)
    log_length = getattr(progress, log)
    write(state, name, (log, log_length), event)
    write(state, name, ("progress",), progress._replace(**{log: log_length + 1}))


def _announce(action: Announce, sender: bytes, data: bytes, state: StateWriter, chain_id: int) -> None:
    """Create an election's records. Its "terms" never change: organiser, unique id, and the encoded action `data`."""
    uuid = base58(keccak256(rlp.encode(encodable((chain_id, sender, data)))))  # SEC-7
    write(state, action.name, ("terms",), (sender, uuid, data))
    write(state, action.name, ("sum",), empty_sum(action.questions))
    _write_committee(action.name, attempt=1, threshold=action.threshold, trustees=action.trustees, state=state)
    # The list of all secret elections is stored under the empty name.
    count = count_elections(state)
    write(state, b"", ("name", count), action.name)
    write(state, b"", ("count",), count + 1)
    require_blocks_until(action.closes, state, is_timed=True)
    change_deadlines(state, add=[action.closes])


def _write_committee(
    name: bytes, attempt: int, threshold: int, trustees: tuple[tuple[str, bytes], ...], state: StateWriter
) -> None:
    """Store the committee for an `attempt` at the ceremony. `trustees` are (display name, link) pairs.

    A trustee sends its actions from `account`: at first its link, then the account that it names in round 1.
    """
    appointed = tuple(Trustee(name=label, link=link, account=link) for label, link in trustees)
    write(state, name, ("committee",), Committee(attempt, threshold, appointed))


def _enrol(name: bytes, account: bytes, voter: Voter, state: StateWriter) -> None:
    write(state, name, ("voter", account), voter)
    write(state, name, ("roll", voter.number), account)


def _remove(account: bytes, progress: Progress, records: Records, state: StateWriter) -> Progress:
    """Remove a link (SEC-27). The last voter takes its number, so that the roll has no gap."""
    name = records.name
    voter = _require_voter(account, records)
    remaining = progress.voters - 1  # also the last voter's number
    last_link = records.get("roll", remaining)
    # If the removed voter is the last one, the two writes after this call undo it.
    _enrol(name, last_link, _require_voter(last_link, records)._replace(number=voter.number), state)
    write(state, name, ("roll", remaining), None)
    write(state, name, ("voter", account), voter._replace(weight=0, removed=1))
    return progress._replace(voters=remaining, weight=progress.weight - voter.weight, removed=progress.removed + 1)


def _require_voter(account: bytes, records: Records) -> Voter:
    voter = records.voter(account)
    assert voter is not None  # the action was validated
    return voter


def _contribute(action: Contribute, key: bytes, records: Records, state: StateWriter) -> None:
    """Store a trustee's message and account. `key` is the election's key if the ceremony is now complete, or empty."""
    write(state, action.name, ("message", action.round, action.trustee), action.message)
    committee = records.committee()
    trustees = list(committee.trustees)
    trustees[action.trustee - 1] = trustees[action.trustee - 1]._replace(account=action.account)
    write(state, action.name, ("committee",), committee._replace(trustees=tuple(trustees)))
    if key:
        # Storing the election's public definition, with its key, opens the voting.
        _, uuid, announced = records.terms()
        election = election_text(announced.title, announced.description, key, announced.questions, uuid)
        write(state, action.name, ("election",), election)


def _cast(action: Cast, sender: bytes, data: bytes, added: bytes, records: Records, state: StateWriter) -> Progress:
    """Add a ballot to the encrypted sum, in place of the voter's previous one (SEC-15).

    `data` is the encoded action, and `added` its weighted ciphertexts. Returns the counters for the caller to store.
    `combine` adds two sequences of ciphertexts element by element, unless it is given another operation.
    """
    name, voter, progress = action.name, _require_voter(sender, records), records.progress()
    ciphertexts = combine(records.get("sum"), added)
    if voter.ballots:
        # The voter has voted before, and `last` is that encoded action. Take its ballot out of the sum.
        earlier = weighted(decode_stored(voter.last).ballot.ciphertexts, voter.weight)
        ciphertexts = combine(ciphertexts, earlier, subtract)
    else:
        # The first ballot binds its credential to this link.
        write(state, name, ("credential", action.ballot.credential), sender)
        progress = progress._replace(voted=progress.voted + 1, voted_weight=progress.voted_weight + voter.weight)
    write(state, name, ("sum",), ciphertexts)
    election = parameters_of(records.get("election").decode())
    write(state, name, ("receipt", receipt_of(election, action.ballot)), sender)
    write(state, name, ("voter", sender), voter._replace(ballots=voter.ballots + 1, last=data))
    return progress
