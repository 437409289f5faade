"""Verification of an election from the chain (SEC-25): its state, then a replay of its signed transactions.

In a secret election, trustees create an encryption key together (the *ceremony*), voters send encrypted ballots, and
the trustees decrypt only their sum. A voter may vote again, and the last ballot counts. Anyone can verify this:

1. `read_board` fetches the *board*, the election's public data in the node's state. Its `status` is a JSON summary,
   and its `events` are the log of all the election's actions, oldest first.
2. `check_board` verifies the cryptographic proofs, from the ceremony to the result.
3. `_replay` executes the election's transactions locally, which must produce the same board. This also covers
   signatures, times and replaced ballots. A `Step` is one such transaction, with its block's height and time.

A `Session` is a connection to a node, for one election. `with verifying(name)` reports false or malformed data as a
Refused that names the election. SEC-25 is a rule in spec/.
"""

from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from raclette.ledgers.poll.belenios.ballots import Ballot
from raclette.ledgers.poll.secret.electorate import electorate_of
from raclette.rpc.errors import PRUNED
from raclette.wallet.rpc_errors import RpcError
from raclette.wallet.secret_elections.board import (
    Board,
    ceremony_of,
    check_board,
    expect,
    read_board,
    tally_of,
    verifying,
)
from raclette.wallet.secret_elections.replay import Replay, Step
from raclette.wallet.secret_elections.session import Session
from raclette.wallet.secret_elections.transactions import read_steps


class Audit(NamedTuple):
    """An election that passed verification: in full, or without the replay if the node has pruned its blocks."""

    board: Board
    ballots: list[Ballot] | None  # all accepted ones in order, including replaced ones; None without the replay
    lacks: str | None  # without the replay, a message on what is unchecked; otherwise None
    steps: Sequence[Step] = ()  # empty without the replay

    @property
    def electorate(self) -> dict[str, Any] | None:
        """The number and weight (votes) of the voters at the opening, and of those added or removed since.

        None before the opening. Without the replay, the weights that depend on those changes are None.
        This is not a field, since callers unpack the tuple.
        """
        return self.board.status.get("electorate")


async def verify(session: Session, progress: Callable[[int, int], None] = lambda done, count: None) -> Audit:
    """Verify an election as of the last final block. `progress` gets (ballots checked, total). Raises Refused."""
    with verifying(session.name):
        board = await read_board(session)
    return await verify_board(board, session, progress)


async def verify_board(board: Board, session: Session, progress: Callable[[int, int], None]) -> Audit:
    """Verify an election that `read_board` has read. The node need not have that state any more. Raises Refused."""
    with verifying(session.name):
        check_board(board, progress)
        return await _replay(session, board)


async def _replay(session: Session, board: Board) -> Audit:
    """Apply the rules to the transactions that the election's log names, and compare the outcome with the board."""
    status = board.status
    # `unproven` asks the node without a Merkle proof. The signed transactions are checked against this chain id.
    chain_id = int(await session.unproven("eth_chainId"), 16)
    try:
        steps = await read_steps(session, board.events, chain_id)
    except RpcError as error:
        if error.code != PRUNED:
            raise
        oldest = board.events[0]["height"]
        lacks = (
            f"the node has pruned block {oldest}, and {session.name} has transactions there. Verified: the key, "
            "each voter's last ballot, the sum, the decryptions and the result. Not verified: the signatures of "
            "organiser and links, the times, and ballots that were replaced. A node with all blocks has them"
        )
        electorate = electorate_of(status, board.events, weights={})  # only the transactions have the changes' weights
        return Audit(board.with_electorate(electorate), ballots=None, lacks=lacks)
    replay = Replay(session.name, chain_id, status["organiser"])
    for step in steps:
        replay.apply(step)
    replay.end(status["height"], status["time"])  # advance to the block at which the board was read
    _compare(board, replay.ask)
    return Audit(board.with_electorate(replay.electorate()), replay.ballots, lacks=None, steps=replay.steps)


def _compare(board: Board, ask: Callable[..., Any]) -> None:
    """Raise Refused unless the node's board equals the replayed election, on which `ask` runs the node's queries."""
    status = ask("election")
    # A status has "removed" only if voters were removed, and "extended_from" only if the deadline was extended. Check
    # them even if the replay lacks them, or else the node could invent them.
    for field in (*status, "removed", "extended_from"):
        expect(f"the field {field!r}", board.status.get(field), status.get(field))
    expect("the ceremony", board.ceremony, ceremony_of(status, ask("ceremony")))
    expect("the tally", (board.sum, board.decryptions), tally_of(ask("tally")))
    for voter in board.voters:
        # If the replay lacks the voter, the placeholder makes the comparison fail.
        replayed = ask("voter", voter["account"]) or {"account": None}
        expect(f"the voter {voter['account']}", {field: voter[field] for field in replayed}, replayed)
