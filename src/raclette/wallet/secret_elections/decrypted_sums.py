"""Keeps a trustee from decrypting two different sums of one election's encrypted ballots (SEC-24).

A *trustee* holds a share of the election's key. Two decrypted sums would reveal the ballots in which they differ, so
the wallet records the first sum. The chain cannot keep this record: restoring it from a backup removes decryptions that
others have already seen.
"""

from hashlib import sha256
from pathlib import Path

from raclette.primitives.errors import Refused
from raclette.store.files import create_file, make_folder
from raclette.wallet.secret_elections.board import Board


def claim_sum(wallet: Path, account: bytes, board: Board) -> None:
    """Record the board's sum durably for a trustee's account. Raises Refused if it cannot, or has recorded another."""
    # The uuid comes from the node, so only its hash may be part of a path.
    path = wallet / "decrypted" / sha256(account + board.status["uuid"].encode()).hexdigest()
    record = f"format 1: {sha256(board.sum).hexdigest()}".encode()
    try:
        recorded = _create_or_read(path, record)
    except OSError as error:
        raise Refused(
            "sum-not-recorded",
            f"nothing was decrypted, since the encrypted sum of the ballots cannot be recorded in {path.parent} "
            f"({error.strerror}); make that folder writable, and repeat the command",
        ) from error
    if recorded != record:
        raise Refused(
            "other-sum",
            f"you have already decrypted another sum of {board.status['id']} (the encrypted total of a different set "
            f"of ballots), as recorded in {path.parent}. Two sums would reveal the ballots in which they differ, so "
            "nothing was decrypted. Tell the other trustees not to decrypt, and ask the organiser to cancel the "
            "election",
        )


def _create_or_read(path: Path, content: bytes) -> bytes:
    """Create a file unless it exists, and return what it holds. Of two processes, only one creates it."""
    make_folder(path.parent)
    try:
        create_file(path, content)
    except FileExistsError:
        return path.read_bytes()
    return content
