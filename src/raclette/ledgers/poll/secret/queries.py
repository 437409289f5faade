"""Handlers of the read-only queries of secret elections; "Queries" in spec/belenios.md documents their JSON.

*Trustees* generate the election's key in a *ceremony*, and later decrypt the sum of the encrypted ballots. A *link* is
the account that the organiser gives a voter or trustee, and the *roll* lists the voters' current links. A *receipt* is
a ballot's hash. Ballots are logged in `CASTS`, and all other actions in `TRACE`; an event's *place* is its sequence
number across both logs.

Long lists are returned in pages, each of which costs a few milliseconds. `Records` reads one election's part of the
state; its `get` returns the bytes stored under a label, or b"" if there are none.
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

# Maximum entries of a page. A page of voters is instead limited by the total ciphertexts of their ballots.
PAGE_ENTRIES, PAGE_CIPHERTEXTS = 200, 250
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
        raise Misuse(f"a page starts at {start!r:.60}; accepted: a number from 0")
    end = min(total, start + page_size)
    return {"entries": [entry_at(index) for index in range(start, end)], "next": end if end < total else None}


def _names(arguments: Sequence[Any], state: StateReader) -> dict[str, Any]:
    """Return a page of the names of all secret elections. The state lists them under the empty election name."""

    def name(index: int) -> str:
        return (state.get(key_of(b"", "name", index)) or b"").decode()

    return _page(arguments[0], count_elections(state), PAGE_ENTRIES, name)


def _election(records: Records, state: StateReader) -> dict[str, Any]:
    """Return an election's status, from its fixed `terms`, its counters (`progress`) and its trustees (`committee`)."""
    # `announced` is the organiser's action that created the election.
    (organiser, uuid, announced), progress, committee = records.terms(), records.progress(), records.committee()
    # "election" is the public definition with the key, as JSON text. It is empty until the ceremony is complete.
    election, counts = records.get("election").decode(), records.counts()
    rounds = rounds_of(committee.threshold, len(committee.trustees))
    trustees = [
        {
            "name": trustee.name,
            "link": checksum_address(trustee.link),
            "account": checksum_address(trustee.account),  # the link, until the trustee names another in round 1
            # The ceremony's messages are stored by round and trustee, both from 1.
            "fingerprint": trustee_fingerprint(first.decode()) if (first := records.get("message", 1, index)) else None,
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
        # `extended_to` is 0 unless the organiser has postponed the announced end.
        "closed_early": progress.closes < (progress.extended_to or announced.closes),
        "minimum": announced.minimum,  # with fewer voters, the election is not counted
        "attempt": committee.attempt,  # an unfinished ceremony can be started again
        "threshold": committee.threshold,  # trustees needed to decrypt
        "rounds": rounds,
        "trustees": trustees,
        "election": election or None,
        "fingerprint": fingerprint(election) if election else None,
        **{
            field: getattr(progress, field)
            # "late" counts the links enrolled after the first ballot, and "replaced" those exchanged for new ones.
            for field in ("voters", "weight", "voted", "voted_weight", "late", "replaced")
        },
        "ballots": progress.casts,
        # `counts` are the decrypted totals in one flat sequence, which `by_question` splits.
        "result": None if counts is None else by_question(announced.questions, counts),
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
        "number": voter.number,
        "weight": voter.weight,
        "replaced": not voter.weight,  # replacing or removing a link sets its weight to 0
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
    return voter and {"account": voter["account"], "weight": voter["weight"], "counts": voter["receipt"] == receipt}


def _tally(records: Records, state: StateReader) -> dict[str, Any]:
    """Return the encrypted sum, and the trustees' partial decryptions with their additional proofs ("bindings")."""
    questions = records.terms().announced.questions
    decryptions = [
        {"trustee": number, **part.as_json(questions), "bindings": by_question(questions, proofs_json(part.bindings))}
        for number, part in records.decryptions().items()
    ]
    return {"sum": by_question(questions, ciphertexts_json(records.get("sum"))), "decryptions": decryptions}


def _event_json(event: Event) -> dict[str, Any]:
    hex_fields = {"sender": checksum_address(event.sender), "data_hash": "0x" + event.data_hash.hex()}
    action_class = KINDS[event.kind - FIRST_KIND]
    return {**event._asdict(), **hex_fields, "kind": action_class.__name__.lower()}


def _log_handler(log: str) -> Callable[..., dict[str, Any]]:
    """Return the handler that lists the events of `TRACE` or of `CASTS`, in pages."""

    def page(records: Records, state: StateReader, start: Any) -> dict[str, Any]:
        count = getattr(records.progress(), log)  # a log's name is also the field that holds its length
        return _page(start, count, PAGE_ENTRIES, lambda index: _event_json(records.event(log, index)))

    return page


def _events(records: Records, state: StateReader, start: Any) -> dict[str, Any]:
    """Return a page of both logs together, in the order of their places."""
    progress = records.progress()

    @cache
    def trace_event(index: int) -> Event:
        return records.event(TRACE, index)

    def entry(place: int) -> dict[str, Any]:
        # `before` events of `TRACE` precede this place. All other preceding events are ballots, which gives the index
        # in `CASTS`.
        before = bisect_left(range(progress.trace), place, key=lambda index: trace_event(index).place)
        is_traced = before < progress.trace and trace_event(before).place == place
        return _event_json(trace_event(before) if is_traced else records.event(CASTS, place - before))

    return _page(start, progress.trace + progress.casts, PAGE_EVENTS, entry)


def _with_records(handler: Callable[..., Any]) -> Callable[[Sequence[Any], StateReader], Any]:
    """Wrap a handler so that it gets the records of the election named first. An unknown election gives None."""

    def query(arguments: Sequence[Any], state: StateReader) -> Any:
        name = name_argument(arguments[0])
        return handler(Records(name, state), state, *arguments[1:]) if exists(name, state) else None

    return query


# Query name -> (handler, number of arguments).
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
