"""Verification of an election from the chain (SEC-25): its state, then a replay of its signed transactions.

The *board* is the election's public data in the node's state. First its cryptographic proofs are checked. Then the
transactions are executed again locally, and must produce the same board. A *step* is one of these transactions, with
its block's height and time.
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
    """An election that passed verification.

    `ballots` are all accepted ones, in their order. If the node has deleted blocks of the election, `lacks` says what
    is therefore unchecked, `ballots` is None, there are no `steps`, and `electorate` lacks the corrections' weights.
    """

    board: Board
    ballots: list[Ballot] | None
    lacks: str | None
    steps: Sequence[Step] = ()

    @property
    def electorate(self) -> dict[str, Any] | None:
        """The voters at the opening, and the corrections since. Not a field, since callers unpack the tuple."""
        return self.board.status.get("electorate")


async def verify(session: Session, progress: Callable[[int, int], None] = lambda done, count: None) -> Audit:
    """Verify an election as of the last final block. `progress` counts the last ballots. Raises Refused."""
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
    status, chain_id = board.status, int(await session.unproven("eth_chainId"), 16)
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
        return Audit(board.with_electorate(electorate_of(status, board.events, weights={})), ballots=None, lacks=lacks)
    replay = Replay(session.name, chain_id, status["organiser"])
    for step in steps:
        replay.apply(step)
    replay.end(status["height"], status["time"])
    _compare(board, replay.ask)
    return Audit(board.with_electorate(replay.electorate()), replay.ballots, lacks=None, steps=replay.steps)


def _compare(board: Board, ask: Callable[..., Any]) -> None:
    """Raise Refused unless the node's board equals the replayed election, which `ask` queries."""
    status = ask("election")
    # The last two fields are optional, so check them even if only the node reports them.
    for field in (*status, "removed", "extended_from"):
        expect(f"the field {field!r}", board.status.get(field), status.get(field))
    expect("the ceremony", board.ceremony, ceremony_of(status, ask("ceremony")))
    expect("the tally", (board.sum, board.decryptions), tally_of(ask("tally")))
    for voter in board.voters:
        # If the replay lacks the voter, the placeholder makes the comparison fail.
        replayed = ask("voter", voter["account"]) or {"account": None}
        expect(f"the voter {voter['account']}", {field: voter[field] for field in replayed}, replayed)
