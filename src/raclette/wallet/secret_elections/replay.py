"""Rebuilds a secret election by executing its signed transactions on an empty state.

In a secret election, ballots are encrypted and only their sum is decrypted. Trustees generate the key in a *ceremony*.
A verifier compares the rebuilt election with what a node or a record file claims. The election logs each action as an
event: ballots in the log "casts", all others in "trace". An event's `place` is its index among all actions.
"""

from typing import Any, NamedTuple

from raclette.chain.dict_state import DictState
from raclette.chain.transaction import decode_authored
from raclette.ledgers.poll.actions import POLL_ADDRESS, decode_action
from raclette.ledgers.poll.belenios.ballots import Ballot
from raclette.ledgers.poll.records import advance_time, organiser_key, write_height
from raclette.ledgers.poll.secret.actions import Cast, SecretAction
from raclette.ledgers.poll.secret.electorate import electorate_of, events_to_weigh, weigh
from raclette.ledgers.poll.secret.execution import perform_secret
from raclette.ledgers.poll.secret.queries import SECRET_QUERIES
from raclette.primitives.keys import checksum_address, parse_address
from raclette.wallet.secret_elections.board import Board, ceremony_of, mismatch, tally_of


class Step(NamedTuple):
    """A transaction that succeeded, with its block's height and the chain's time."""

    height: int
    time: int
    raw: bytes


class Replay:
    """One election after the `steps` applied so far. Methods raise Refused and DecodeError.

    `ballots` has every accepted ballot, including those that a voter has replaced later.
    """

    def __init__(self, name: str, chain_id: int, organiser: str) -> None:
        self._name, self._chain_id = name.encode(), chain_id
        # The only initial entry allows this account to organise elections.
        self._state = DictState({organiser_key(parse_address(organiser)): b"\x01"})
        self._last_ballot_nonces: dict[bytes, int] = {}
        self.steps: list[Step] = []
        self.ballots: list[Ballot] = []

    def apply(self, step: Step) -> None:
        """Verify the next transaction's signature, rules and proofs, and execute it."""
        _, sender, detail = decode_authored(step.raw, self._chain_id)  # `detail` has the Ethereum fields
        action = decode_action(detail.data, sender) if detail.to == POLL_ADDRESS else None
        if not isinstance(action, SecretAction) or action.name != self._name:
            raise mismatch(f"a transaction of block {step.height} is not an action of this election")
        advance_time(self._state, step.time)
        perform_secret(action, sender, self._state, step.height, self._chain_id)
        self.steps.append(step)
        if isinstance(action, Cast):
            # No account nonces are kept here, so check those of ballots: an old ballot must not replace a newer one.
            if action.nonce != detail.nonce:
                raise mismatch(f"a ballot in block {step.height} is bound to another nonce")
            if action.nonce <= self._last_ballot_nonces.get(sender, -1):
                raise mismatch(f"the ballots of {checksum_address(sender)} are not in the order of their nonces")
            self._last_ballot_nonces[sender] = action.nonce
            self.ballots.append(action.ballot)

    def end(self, height: int, time: int) -> None:
        """Advance to the height and time of the block whose state the queries are to describe."""
        advance_time(self._state, time)
        write_height(self._state, height)

    def ask(self, path: str, *arguments: Any) -> Any:
        """Run the query `secret_PATH`."""
        run_query, _argument_count = SECRET_QUERIES[f"secret_{path}"]
        return run_query([self._name, *arguments], self._state)

    def _all_entries(self, path: str) -> list[Any]:
        """Return the entries of all pages of a query, whose argument is the offset of a page."""
        entries: list[Any] = []
        while page := self.ask(path, len(entries))["entries"]:
            entries += page
        return entries

    def electorate(self) -> dict[str, Any] | None:
        """Return the voters at the opening, and the corrections since."""
        status, trace = self.ask("election"), self._all_entries("trace")
        # `weigh` reads from the transactions how much voting weight each invitation added and each removal took away.
        voter_events = events_to_weigh(status, trace)
        transactions = (self.steps[event["place"]].raw for event in voter_events)
        return electorate_of(status, trace, weigh(voter_events, transactions, self._chain_id))

    def board(self) -> Board:
        """Return the election's public data."""
        status = self.ask("election")
        events = sorted([*self._all_entries("trace"), *self._all_entries("casts")], key=lambda event: event["place"])
        ceremony = ceremony_of(status, self.ask("ceremony"))
        return Board(status, ceremony, self._all_entries("ballots"), *tally_of(self.ask("tally")), events)
