"""Rebuilds a secret election by executing its signed transactions on an empty state.

In a secret election, ballots are encrypted and only their sum is decrypted. Trustees generate the key in a *ceremony*.
A verifier need not trust what a node or a record file says of the election: it calls `Replay.apply` for each of the
election's transactions in the chain's order, then `end`, and compares `board()` and `electorate()` with the claim.

The replay runs the ledger's own code, and reads the result by the queries that a node serves:

- "election", "ceremony", "tally": the status, the key generation, and the encrypted sum with its partial decryptions.
- "ballots": an entry for each voter.
- "casts", "trace": the event logs of the ballots cast, and of all other actions. Each transaction makes one event,
  whose "place" is its position in both logs together, and so its index in `Replay.steps`.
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
    time: int  # seconds since 1970
    raw: bytes  # the signed transaction


class Replay:
    """One election after the `steps` applied so far. Methods raise Refused and DecodeError.

    Discard it after an error, since a refused step is not undone. `organiser` is the address that created the election.
    `ballots` has every accepted ballot, including those that a voter has replaced later.
    """

    def __init__(self, name: str, chain_id: int, organiser: str) -> None:
        self._name, self._chain_id = name.encode(), chain_id
        # The only initial entry allows this account to organise elections.
        self._state = DictState({organiser_key(parse_address(organiser)): b"\x01"})
        self._last_ballot_nonces: dict[bytes, int] = {}  # by the voter's address
        self.steps: list[Step] = []
        self.ballots: list[Ballot] = []

    def apply(self, step: Step) -> None:
        """Verify the next transaction's signature, rules and proofs, and execute it."""
        _, sender, transaction = decode_authored(step.raw, self._chain_id)  # recovers the sender from the signature
        action = decode_action(transaction.data, sender) if transaction.to == POLL_ADDRESS else None
        if not isinstance(action, SecretAction) or action.name != self._name:
            raise mismatch(f"a transaction of block {step.height} is not an action of this election")
        advance_time(self._state, step.time)
        perform_secret(action, sender, self._state, step.height, self._chain_id)
        self.steps.append(step)
        if isinstance(action, Cast):
            # A voter's last ballot counts, so reordering ballots could change the result. On the chain, account nonces
            # prevent that. Here a voter's other transactions are missing, so its nonces must rise but may have gaps.
            if action.nonce != transaction.nonce:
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
        """Return the JSON answer of a query about this election: `ask("tally")` runs the ledger's `secret_tally`."""
        run_query, _argument_count = SECRET_QUERIES[f"secret_{path}"]
        return run_query([self._name, *arguments], self._state)

    def _all_entries(self, path: str) -> list[Any]:
        """Return the entries of all pages of a query, whose argument is the offset of a page."""
        entries: list[Any] = []
        while page := self.ask(path, len(entries))["entries"]:
            entries += page
        return entries

    def electorate(self) -> dict[str, Any] | None:
        """Return the number and weight of voters when voting opened, and of those added or removed; None until then."""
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
        voters = self._all_entries("ballots")
        encrypted_sum, decryptions = tally_of(self.ask("tally"))
        return Board(status, ceremony, voters, encrypted_sum, decryptions, events)
