"""The ledger's rules, applied to the signed transactions of one election on an empty state."""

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
    """An election as its `steps` make it. `ballots` are all accepted ones. Methods raise Refused and DecodeError."""

    def __init__(self, name: str, chain_id: int, organiser: str) -> None:
        self._name, self._chain_id = name.encode(), chain_id
        self._state = DictState({organiser_key(parse_address(organiser)): b"\x01"})
        self._nonces: dict[bytes, int] = {}
        self.steps: list[Step] = []
        self.ballots: list[Ballot] = []

    def apply(self, step: Step) -> None:
        """Verify the next transaction's signature, rules and proofs, and execute it."""
        _, sender, detail = decode_authored(step.raw, self._chain_id)
        action = decode_action(detail.data, sender) if detail.to == POLL_ADDRESS else None
        if not isinstance(action, SecretAction) or action.name != self._name:
            raise mismatch(f"a transaction of block {step.height} is no action of this election")
        advance_time(self._state, step.time)
        perform_secret(action, sender, self._state, step.height, self._chain_id)
        self.steps.append(step)
        if isinstance(action, Cast):
            if action.nonce != detail.nonce:
                raise mismatch(f"a ballot in block {step.height} is bound to another nonce")
            if action.nonce <= self._nonces.get(sender, -1):
                raise mismatch(f"the ballots of {checksum_address(sender)} are not in the order of their nonces")
            self._nonces[sender] = action.nonce
            self.ballots.append(action.ballot)

    def end(self, height: int, time: int) -> None:
        """Advance to the block in which the election is read."""
        advance_time(self._state, time)
        write_height(self._state, height)

    def ask(self, path: str, *arguments: Any) -> Any:
        """Run the query `secret_PATH`."""
        return SECRET_QUERIES[f"secret_{path}"][0]([self._name, *arguments], self._state)

    def _pages(self, path: str) -> list[Any]:
        entries: list[Any] = []
        while page := self.ask(path, len(entries))["entries"]:
            entries += page
        return entries

    def electorate(self) -> dict[str, Any] | None:
        """Return the voters at the opening, and the corrections since."""
        status, trace = self.ask("election"), self._pages("trace")
        needed = events_to_weigh(status, trace)
        transactions = (self.steps[event["place"]].raw for event in needed)
        return electorate_of(status, trace, weigh(needed, transactions, self._chain_id))

    def board(self) -> Board:
        """Return the election's public data."""
        status = self.ask("election")
        events = sorted([*self._pages("trace"), *self._pages("casts")], key=lambda event: event["place"])
        ceremony = ceremony_of(status, self.ask("ceremony"))
        return Board(status, ceremony, self._pages("ballots"), *tally_of(self.ask("tally")), events)
