"""Reads and verifies the *board* of a secret election: its public data in the state of one block.

Elections follow the Belenios protocol. The *trustees* generate a shared key in the *ceremony*. Voters encrypt their
ballots with it, and only the encrypted *sum* of each voter's last ballot is decrypted, by `threshold` trustees.

A dishonest node could present a single ballot as the sum, to have it decrypted. So `check_board` recomputes the key,
the sum and the result from what `read_board` has fetched, without old blocks. A trustee's web page does the same.

`session.ask("x")` runs the ledger's query `secret_x`; "Queries" in spec/belenios.md has all fields. In a `status`:

- "election" is the JSON text with the questions and the public key; None until the ceremony is complete.
- "voters" and "weight" are the number and the total votes of those who may vote; "voted" and "voted_weight" are the
  same for those who did. With fewer than "minimum" of them, nothing may be decrypted.
- "result" has a list of counts for each question; None until it is published.
"""

from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from typing import Any, NamedTuple

from raclette.ledgers.poll.belenios import ceremony as keys
from raclette.ledgers.poll.belenios import tally
from raclette.ledgers.poll.belenios.ballots import Question, ballot_of, election_text, parameters_of
from raclette.ledgers.poll.belenios.group import fingerprint, point_of, text_of
from raclette.ledgers.poll.belenios.proofs import proof_of
from raclette.ledgers.poll.secret import claims
from raclette.ledgers.poll.secret.actions import Cast
from raclette.ledgers.poll.secret.queries import trustee_fingerprint
from raclette.ledgers.poll.secret.records import CANCELLED, CLOSED, COUNTED
from raclette.primitives.errors import DecodeError, Refused
from raclette.primitives.keys import parse_address
from raclette.system.usage import usable_cores
from raclette.wallet.rpc_errors import MALFORMED
from raclette.wallet.secret_elections.session import FINAL, Session

# Reason codes which say that the node cannot answer. They do not mean that the election is invalid.
_UNAVAILABLE_REASONS = (
    "unknown-election",
    "no-secret-ballots",
    "no-blocks",
    "no-proof",
    "node-behind",
    "too-old",
    "reset-unknown",
)


class Board(NamedTuple):
    """An election's public data, as the node's queries return it. It is unverified until `check_board` passes."""

    status: dict[str, Any]  # the answer of `secret_election`
    ceremony: keys.Ceremony  # `messages[round - 1][trustee - 1]` is a text, or "" if it was not sent yet
    voters: list[dict[str, Any]]  # all who may vote; "ballots" is how often one has voted, and "ballot" is the last
    sum: bytes  # for each count of the result, an ElGamal ciphertext: the two curve points alpha and beta
    decryptions: dict[int, tally.Decryption]  # partial decryptions of `sum`, by trustee number from 1
    events: list[dict[str, Any]]  # the log of all the election's actions, in order; not checked in this module

    def with_electorate(self, electorate: dict[str, Any] | None) -> Board:
        """Return a copy whose status has `electorate`: a summary of the voters at the opening, and later changes."""
        return self._replace(status=self.status | {"electorate": electorate})


def mismatch(detail: str) -> Refused:
    """Return the error for data that a valid chain cannot hold."""
    return Refused("verification-failed", detail)


@contextmanager
def verifying(name: str) -> Iterator[None]:
    """Report false or malformed data of an election as `mismatch`."""
    try:
        yield
    except Refused as refused:
        if refused.reason in _UNAVAILABLE_REASONS:
            raise
        raise mismatch(f"{name} fails verification: {refused}") from None
    except (*MALFORMED, DecodeError) as error:
        raise mismatch(f"{name} fails verification: its data is malformed ({error!r:.80})") from error


def refuse_cancelled(status: dict[str, Any]) -> None:
    """Raise Refused if the election was cancelled."""
    if status["phase"] == CANCELLED:
        raise Refused("election-cancelled", f"{status['id']} was cancelled by its organiser, and is not counted")


def ceremony_of(status: dict[str, Any], messages: list[list[str | None]]) -> keys.Ceremony:
    """Convert the answer of `secret_ceremony`."""
    return keys.Ceremony(status["threshold"], tuple(tuple(text or "" for text in texts) for texts in messages))


def tally_of(found: dict[str, Any]) -> tuple[bytes, dict[int, tally.Decryption]]:
    """Convert the answer of `secret_tally` to the sum and the partial decryptions."""
    ciphertexts = b"".join(point_of(one["alpha"]) + point_of(one["beta"]) for row in found["sum"] for one in row)
    return ciphertexts, {one["trustee"]: tally.Decryption.of(one) for one in found["decryptions"]}


async def read_ceremony(session: Session, status: dict[str, Any]) -> keys.Ceremony:
    """Read the trustees' messages in the block of `status`."""
    return ceremony_of(status, await session.ask("ceremony", block=hex(status["height"])))


async def read_tally(session: Session, status: dict[str, Any]) -> tuple[bytes, dict[int, tally.Decryption]]:
    """Read the sum and the partial decryptions in the block of `status`."""
    return tally_of(await session.ask("tally", block=hex(status["height"])))


async def read_board(session: Session) -> Board:
    """Read an election in the last final block."""
    status = await session.status(FINAL)
    block = hex(status["height"])
    ceremony = await read_ceremony(session, status)
    ballot_sum, decryptions = await read_tally(session, status)
    # The log has two parts: "casts" for ballots, "trace" for all other actions. `place` is the index in the whole log.
    events = [*await session.pages("trace", block), *await session.pages("casts", block)]
    voters = await session.pages("ballots", block)
    return Board(status, ceremony, voters, ballot_sum, decryptions, sorted(events, key=lambda event: event["place"]))


def expect(what: str, stated: object, found: object) -> None:
    """Raise Refused unless the node's statement equals the value that was computed here."""
    if stated != found:
        raise mismatch(f"{what} is {stated!s:.80} on the node, and {found!s:.80} by verification")


def check_setup(status: dict[str, Any], ceremony: keys.Ceremony) -> None:
    """Verify the trustees' messages so far, and recompute the election's text and fingerprints in `status`."""
    threshold, size = ceremony.threshold, ceremony.size  # trustees needed to decrypt, and all trustees
    rounds = len(ceremony.messages)  # includes those that have not begun
    if not 1 <= threshold <= size or rounds != keys.rounds_of(threshold, size):
        raise mismatch(f"the ceremony for {threshold} of {size} trustees has {rounds} rounds")
    for round_, texts in enumerate(ceremony.messages, 1):
        for trustee, text in enumerate(texts, 1):
            if text:
                keys.check_contribution(ceremony, round_, trustee, text)
    # A trustee's fingerprint is a short hash of its message in round 1, by which people confirm its key.
    fingerprints = [trustee_fingerprint(text) if text else None for text in ceremony.messages[0]]
    expect("the list of trustees' fingerprints", [one["fingerprint"] for one in status["trustees"]], fingerprints)
    election = None
    if not ceremony.round:  # `round` is the first unfinished one, or 0 if the ceremony is complete
        key = keys.election_key(ceremony)
        questions = [*map(Question.of, status["questions"])]
        election = election_text(status["title"], status["description"], key, questions, status["uuid"])
    expect("the election", (status["election"], status["fingerprint"]), (election, election and fingerprint(election)))


async def read_setup(session: Session, status: dict[str, Any]) -> keys.Ceremony:
    """Read the ceremony in the block of `status`, and apply `check_setup`. Raises Refused."""
    with verifying(session.name):
        ceremony = await read_ceremony(session, status)
        check_setup(status, ceremony)
    return ceremony


def check_board(board: Board, progress: Callable[[int, int], None] = lambda done, count: None) -> None:
    """Verify the ceremony, the key, each last ballot, the sum, the decryptions and the result. Raises Refused."""
    status = board.status
    check_setup(status, board.ceremony)
    voted = [voter for voter in board.voters if voter["ballots"]]
    # Each count must match both the distinct accounts and the rows, so that no account is listed twice.
    for count_key, weight_key, voters in (("voters", "weight", board.voters), ("voted", "voted_weight", voted)):
        expect(
            f"the number {count_key!r}", status[count_key], len({parse_address(voter["account"]) for voter in voters})
        )
        expect(f"the number {count_key!r}", status[count_key], len(voters))
        expect(f"the number {weight_key!r}", status[weight_key], sum(voter["weight"] for voter in voters))
    # No two voters may share a credential, the key that signs a ballot.
    expect("the number of credentials", len(voted), len({voter["credential"] for voter in voted}))
    if (status["phase"] in (CLOSED, COUNTED) or board.decryptions) and len(voted) < status["minimum"]:
        raise mismatch(f"the election is counted with {len(voted)} ballots; its minimum is {status['minimum']}")
    ciphertexts = tally.empty_sum([*map(Question.of, status["questions"])])
    # Threads suffice, since libsodium does nearly all the work and releases the interpreter's lock.
    pool = ThreadPoolExecutor(usable_cores())
    try:
        for done, weighted_ballot in enumerate(pool.map(partial(_check_ballot, status), voted), 1):
            ciphertexts = tally.combine(ciphertexts, weighted_ballot)
            progress(done, len(voted))
    finally:
        pool.shutdown(cancel_futures=True)
    expect("the encrypted sum", board.sum.hex(), ciphertexts.hex())
    _check_result(board)


def _check_ballot(status: dict[str, Any], voter: dict[str, Any]) -> bytes:
    """Verify a voter's last ballot, and return its ciphertexts multiplied by the voter's weight.

    The *receipt* is the ballot's hash, and the *credential* is the key that signs the ballot. The *binding* is a second
    signature, which ties the ballot to the account and nonce that sent it.
    """
    election, ballot = status["election"], ballot_of(voter["ballot"])
    what = f"the ballot of {voter['account']}"
    receipt = claims.receipt_of(parameters_of(election), ballot)
    # `receipt` hashes the ballot as encoded here. The node's text must have the same hash, so it is canonical too.
    stated = voter["receipt"], fingerprint(voter["ballot"]), voter["credential"]
    expect(what, stated, (receipt, receipt, text_of(ballot.credential)))
    if voter["weight"] < 1:
        raise mismatch(f"{what} has the weight {voter['weight']}")
    cast = Cast(status["id"].encode(), voter["nonce"], ballot, proof_of(voter["binding"]))
    claim = claims.ProofCheck(claims.ballot_holds, (election, cast, parse_address(voter["account"]), voter["weight"]))
    # `VERDICTS` caches such checks. `settle` calls `ballot_holds` on a miss, and returns its bytes or an error text.
    verdict = claims.VERDICTS.settle(claim)
    if isinstance(verdict, str):
        raise mismatch(f"{what} is invalid: {verdict}")
    return verdict


def _check_result(board: Board) -> None:
    """Verify each partial decryption's proof and, if a result is published, that the decryptions yield it."""
    status, ceremony = board.status, board.ceremony
    for trustee, decryption in board.decryptions.items():
        # Unlike a list index, this lookup also fails for a trustee number below 1.
        key = dict(enumerate(keys.verification_keys(ceremony), 1))[trustee]
        tally.check_decryption(parameters_of(status["election"]), board.sum, key, decryption)
    expect("the existence of a result", status["phase"] == COUNTED, status["result"] is not None)
    if status["result"] is None:
        return
    if len(board.decryptions) < ceremony.threshold:
        raise mismatch(f"the result has {len(board.decryptions)} decryptions; it needs {ceremony.threshold}")
    factors = {trustee: one.factors for trustee, one in board.decryptions.items()}
    counts = [count for row in status["result"] for count in row]
    sizes = [question.size for question in parameters_of(status["election"]).questions]
    expect("the number of counts of each question", [*map(len, status["result"])], sizes)
    if not all(0 <= count <= status["voted_weight"] for count in counts):
        raise mismatch(f"the result {counts!s:.80} has a count outside 0 to {status['voted_weight']}")
    # Removing the trustees' `factors` from a ciphertext leaves the point count * generator. `is_shared` says how they
    # combine: by interpolation if fewer than all trustees suffice, and otherwise by addition.
    decrypted_points = tally.plain_points(board.sum, factors, is_shared=ceremony.is_shared)
    tally.check_counts(decrypted_points, counts)
