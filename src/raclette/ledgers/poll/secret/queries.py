"""Handlers of the read-only queries of secret elections; "Queries" in spec/belenios.md documents their JSON.

These queries let anyone follow and audit an election, which runs as follows:

1. The organiser announces it, and gives each voter and trustee an account, called a *link*. The *roll* lists the
   voters' current links.
2. The *trustees* generate the election's key in a *ceremony*, in which each sends one message per round.
3. Voters cast encrypted ballots, of which each voter's last counts. A ballot's hash is its *receipt*.
4. The trustees decrypt only the sum of the ballots, each multiplied by its voter's *weight*.

`SECRET_QUERIES` lists the handlers. Arguments of type `Any` are the client's unchecked JSON values. `Records` reads one
election's part of the state: `get(*label)` returns the stored bytes, or b"" if there are none. records.py lists the
labels. Long lists are returned in pages, each of which costs a few milliseconds.
"""

from bisect import bisect_left
from collections.abc import Callable, Mapping, Sequence
from functools import cache
from hashlib import sha256
from typing import Any

from raclette.chain.ledger import StateReader
from raclette.ledgers.accounts import address_argument, name_argument
from raclette.ledgers.poll.belenios.ballots import ballot_text, ciphertexts_json, parameters_of
from raclette.ledgers.poll.belenios.ceremony import rounds_of
from raclette.ledgers.poll.belenios.group import fingerprint, text_of
from raclette.ledgers.poll.belenios.proofs import proof_json, proofs_json
from raclette.ledgers.poll.belenios.tally import by_question
from raclette.ledgers.poll.records import read_height, read_time
from raclette.ledgers.poll.secret.actions import FIRST_KIND, KINDS, decode_stored
from raclette.ledgers.poll.secret.records import CASTS, TRACE, Event, Records, count_elections, exists, key_of
from raclette.primitives.errors import Misuse
from raclette.primitives.keys import checksum_address

PAGE_ENTRIES = 200  # maximum entries of a page of names or of one log
PAGE_CIPHERTEXTS = 250  # a page of the roll has as many voters as their ballots fit into this many ciphertexts
# Maximum entries of a page of `secret_events`. It is small because the RPC method `page_electionTransactions` may read
# a whole block for each entry, to find its transaction.
PAGE_EVENTS = 50


def trustee_fingerprint(message: str) -> str:
    """Return the first 80 bits of the SHA-256 of a trustee's first message, in groups of four hex digits.

    The trustee reads it aloud, so that others can confirm that the key on the chain is the trustee's own.
    """
    return sha256(message.encode()).digest()[:10].hex(" ", 2)


def _page(start: Any, total: int, page_size: int, entry_at: Callable[[int], Any]) -> dict[str, Any]:
    """Return the entries from index `start`, and as "next" the start of the next page, or None. Raises Misuse."""
    if type(start) is not int or start < 0:
        raise Misuse(f"in this query, the index of the page's first entry is {start!r:.60}; accepted: a number from 0")
    end = min(total, start + page_size)
    return {"entries": [entry_at(index) for index in range(start, end)], "next": end if end < total else None}


def _names(arguments: Sequence[Any], state: StateReader) -> dict[str, Any]:
    """Return a page of the names of all secret elections. The state lists them under the empty election name."""

    def name(index: int) -> str:
        return (state.get(key_of(b"", "name", index)) or b"").decode()

    return _page(arguments[0], count_elections(state), PAGE_ENTRIES, name)


def _election(records: Records, state: StateReader) -> dict[str, Any]:
    """Return an election's status, from its fixed `terms`, its counters (`progress`) and its trustees (`committee`)."""
    organiser, uuid, announced = records.terms()  # `announced` is the action that created the election
    progress = records.progress()
    committee = records.committee()
    # The election's public definition with its key, as JSON text. It is empty until the ceremony is complete.
    definition = records.get("election").decode()
    counts = records.counts()  # the decrypted totals of all questions in one flat list; None until published
    rounds = rounds_of(committee.threshold, len(committee.trustees))
    scheduled_close = progress.extended_to or announced.closes  # `extended_to` is 0 unless the end was postponed
    trustees = [
        {
            "name": trustee.name,
            "link": checksum_address(trustee.link),
            "account": checksum_address(trustee.account),  # the link, until the trustee names another in round 1
            # The ceremony's messages are stored by round and trustee, both from 1.
            "fingerprint": trustee_fingerprint(first.decode()) if (first := records.get("message", 1, index)) else None,
            # The number of rounds in which this trustee has sent its message.
            "rounds": sum(bool(records.get("message", round_, index)) for round_ in range(1, rounds + 1)),
            "decrypted": bool(records.get("decryption", index)),
        }
        for index, trustee in enumerate(committee.trustees, 1)
    ]
    return {
        "id": records.name.decode(),
        "version": announced.version,
        "uuid": uuid,
        "title": announced.title,
        "description": announced.description,
        "questions": [question.as_json() for question in announced.questions],
        "organiser": checksum_address(organiser),
        "phase": records.phase(),
        "height": read_height(state),
        "time": read_time(state),
        "closes_at": progress.closes,
        "closed_early": progress.closes < scheduled_close,
        "minimum": announced.minimum,  # with fewer voters, the election is not counted
        "attempt": committee.attempt,  # an unfinished ceremony can be started again
        "threshold": committee.threshold,  # trustees needed to decrypt
        "rounds": rounds,
        "trustees": trustees,
        "election": definition or None,
        "fingerprint": fingerprint(definition) if definition else None,  # a full hash, unlike a trustee's
        "voters": progress.voters,  # links on the roll
        "weight": progress.weight,
        "voted": progress.voted,  # links that have cast a ballot
        "voted_weight": progress.voted_weight,
        "late": progress.late,  # links enrolled after the first ballot
        "replaced": progress.replaced,  # links exchanged for new ones
        "ballots": progress.casts,  # includes those that a voter's later ballot has superseded
        "result": None if counts is None else by_question(announced.questions, counts),
        # These keys appear only once the organiser has removed links, or postponed the end.
        **({"removed": progress.removed} if progress.removed else {}),
        **({"extended_from": announced.closes} if progress.extended_to else {}),
    }


def _ceremony(records: Records, state: StateReader) -> list[list[str | None]]:
    """Return the ceremony's messages by round and then by trustee, with None for each that is missing."""
    return [[text or None for text in texts] for texts in records.ceremony().messages]


def _voter_json(records: Records, account: bytes, *, with_ballot: bool) -> dict[str, Any] | None:
    """Describe a voter and its last ballot, in full if `with_ballot`; None if the account was never enrolled."""
    voter = records.voter(account)
    if voter is None:
        return None
    result = {
        "account": checksum_address(account),
        "number": voter.number,  # its index in the roll
        "weight": voter.weight,
        "replaced": not voter.weight,  # also true for a removed link: both have the weight 0
        "ballots": voter.ballots,
        "credential": None,
        "receipt": None,
        **({"removed": True} if voter.removed else {}),
    }
    if not voter.ballots:
        return result
    # The voter's last `Cast` action. Its credential is the ballot's public signing key, and its binding a signature
    # that ties the ballot to the transaction's sender and nonce.
    cast = decode_stored(voter.last)
    text = ballot_text(parameters_of(records.get("election").decode()), cast.ballot)
    details = {"ballot": text, "nonce": cast.nonce, "binding": proof_json(cast.binding)} if with_ballot else {}
    return {**result, "credential": text_of(cast.ballot.credential), "receipt": fingerprint(text), **details}


def _voter(records: Records, state: StateReader, account: Any) -> dict[str, Any] | None:
    return _voter_json(records, address_argument(account), with_ballot=False)


def _roll_handler(*, with_ballot: bool) -> Callable[..., dict[str, Any]]:
    """Return the handler that lists the voters on the roll, in pages."""

    def page(records: Records, state: StateReader, start: Any) -> dict[str, Any]:
        def entry(number: int) -> Any:
            return _voter_json(records, records.get("roll", number), with_ballot=with_ballot)

        # A question's `size` is its number of ciphertexts in each ballot.
        page_size = PAGE_CIPHERTEXTS // sum(question.size for question in records.terms().announced.questions)
        return _page(start, records.progress().voters, page_size, entry)

    return page


def _receipt(records: Records, state: StateReader, receipt: Any) -> dict[str, Any] | None:
    """Return who cast the ballot with this receipt, and whether it "counts": only a voter's last ballot does."""
    account = records.get("receipt", name_argument(receipt))
    voter = _voter_json(records, account, with_ballot=False) if account else None
    if voter is None:
        return None
    return {"account": voter["account"], "weight": voter["weight"], "counts": voter["receipt"] == receipt}


def _tally(records: Records, state: StateReader) -> dict[str, Any]:
    """Return the encrypted sum, and the partial decryption of it by each trustee that has sent one."""
    questions = records.terms().announced.questions
    # "bindings" are further proofs by the trustee. `by_question` splits a flat list into one list per question.
    decryptions = [
        {"trustee": number, **part.as_json(questions), "bindings": by_question(questions, proofs_json(part.bindings))}
        for number, part in records.decryptions().items()
    ]
    return {"sum": by_question(questions, ciphertexts_json(records.get("sum"))), "decryptions": decryptions}


def _event_json(event: Event) -> dict[str, Any]:
    hex_fields = {"sender": checksum_address(event.sender), "data_hash": "0x" + event.data_hash.hex()}
    action_class = KINDS[event.kind - FIRST_KIND]  # `KINDS` lists the action classes, numbered from `FIRST_KIND`
    return {**event._asdict(), **hex_fields, "kind": action_class.__name__.lower()}


def _log_handler(log: str) -> Callable[..., dict[str, Any]]:
    """Return the handler that lists one log in pages: `CASTS` (the ballots) or `TRACE` (all other actions)."""

    def page(records: Records, state: StateReader, start: Any) -> dict[str, Any]:
        count = getattr(records.progress(), log)  # a log's name is also the field that holds its length
        return _page(start, count, PAGE_ENTRIES, lambda index: _event_json(records.event(log, index)))

    return page


def _events(records: Records, state: StateReader, start: Any) -> dict[str, Any]:
    """Return a page of both logs together, ordered by `place`, an event's sequence number across both.

    If `TRACE` has the places 0, 1 and 4, then place 3 is a ballot after two of these events: entry 3 - 2 of `CASTS`.
    """
    progress = records.progress()

    @cache
    def trace_event(index: int) -> Event:
        return records.event(TRACE, index)

    def entry(place: int) -> dict[str, Any]:
        traced_before = bisect_left(range(progress.trace), place, key=lambda index: trace_event(index).place)
        if traced_before < progress.trace and trace_event(traced_before).place == place:
            return _event_json(trace_event(traced_before))
        return _event_json(records.event(CASTS, place - traced_before))

    return _page(start, progress.trace + progress.casts, PAGE_EVENTS, entry)


def _with_records(handler: Callable[..., Any]) -> Callable[[Sequence[Any], StateReader], Any]:
    """Make `handler(records, state, *rest)` a query of [election name, *rest]. An unknown election gives None."""

    def query(arguments: Sequence[Any], state: StateReader) -> Any:
        name = name_argument(arguments[0])
        return handler(Records(name, state), state, *arguments[1:]) if exists(name, state) else None

    return query


# Query name -> (handler, number of the client's arguments, including the election's name).
SECRET_QUERIES: Mapping[str, tuple[Callable[[Sequence[Any], StateReader], Any], int]] = {
    "secret_elections": (_names, 1),
    "secret_election": (_with_records(_election), 1),
    "secret_ceremony": (_with_records(_ceremony), 1),
    "secret_voter": (_with_records(_voter), 2),
    "secret_voters": (_with_records(_roll_handler(with_ballot=False)), 2),
    "secret_ballots": (_with_records(_roll_handler(with_ballot=True)), 2),
    "secret_receipt": (_with_records(_receipt), 2),
    "secret_tally": (_with_records(_tally), 1),
    "secret_trace": (_with_records(_log_handler(TRACE)), 2),
    "secret_casts": (_with_records(_log_handler(CASTS)), 2),
    "secret_events": (_with_records(_events), 2),
}
