"""Exports a verified election in the archive format of the Belenios voting system (SEC-26).

An archive is a sequence of events and data items. `archive.data` stores an item and returns the hash by which an event
refers to it. Belenios defines the names of the events and their fields.
"""

from typing import BinaryIO

from raclette.ledgers.poll.belenios.archive import Archive
from raclette.ledgers.poll.belenios.ballots import ballot_text, ciphertexts_json, parameters_of
from raclette.ledgers.poll.belenios.ceremony import trustees_text
from raclette.ledgers.poll.belenios.tally import by_question
from raclette.ledgers.poll.secret.records import CLOSED, COUNTED
from raclette.primitives.errors import Refused
from raclette.wallet.secret_elections.verification import Audit


def write_archive(audit: Audit, file: BinaryIO) -> None:
    """Write the election up to its current phase. Raises Refused if it has no key yet.

    If the node had pruned the election's blocks, the archive has only each voter's last ballot.
    """
    board, status = audit.board, audit.board.status
    if status["election"] is None:
        raise Refused(
            "election-pending",
            f"{status['id']} has no key (its trustees have not made one), so voting has not begun and there is "
            "nothing to export",
        )
    election, voted = parameters_of(status["election"]), [voter for voter in board.voters if voter["ballots"]]
    has_weights = any(voter["weight"] != 1 for voter in voted)
    credentials = sorted(voter["credential"] + f",{voter['weight']}" * has_weights for voter in voted)
    archive = Archive(file, board.events[0]["time"])
    setup = {"election": status["election"], "trustees": trustees_text(board.ceremony), "credentials": credentials}
    archive.event("Setup", {field: archive.data(value) for field, value in setup.items()})
    if audit.ballots is None:
        texts = (voter["ballot"] for voter in voted)
    else:
        texts = (ballot_text(election, ballot) for ballot in audit.ballots)
    for text in texts:
        archive.event("Ballot", text)
    if status["phase"] not in (CLOSED, COUNTED):
        return
    archive.event("EndBallots")
    sum_hash = archive.data(by_question(election.questions, ciphertexts_json(board.sum)))
    sizes = {"num_tallied": len(voted), "total_weight": status["voted_weight"]}
    archive.event("EncryptedTally", {**sizes, "encrypted_tally": sum_hash})
    for trustee, decryption in board.decryptions.items():
        archive.event(
            "PartialDecryption", {"owner": trustee, "payload": archive.data(decryption.as_json(election.questions))}
        )
    if status["result"] is not None:
        archive.event("Result", {"result": status["result"]})
