"""Test fixture for secret elections: a chain with a mempool, and all roles of the election "board"."""

from collections.abc import Sequence
from hashlib import shake_256
from itertools import count
from typing import Any

import pytest
from rpc_world import CHAIN_ID, MINER, FakeBackend

from raclette.chain.genesis import Genesis
from raclette.chain.header import Header
from raclette.chain.ledger import Transaction
from raclette.chain.presets import even_alloc, sample_key
from raclette.engine.contract import Draft
from raclette.ledgers import written_out
from raclette.ledgers.poll import sign_action
from raclette.ledgers.poll.belenios import ceremony, tally
from raclette.ledgers.poll.belenios.ballots import Question, grouped, parameters_of
from raclette.ledgers.poll.belenios.group import Entropy, base58
from raclette.ledgers.poll.secret.actions import Announce, Cast, Contribute, Decrypt, Invite, Publish
from raclette.primitives.errors import Refused
from raclette.primitives.keys import AccountKey
from raclette.wallet.secret_elections.board import ceremony_of, tally_of
from raclette.wallet.secret_elections.links import TRUSTEE, VOTER, Link
from raclette.wallet.secret_elections.trustee import account_key
from raclette.wallet.secret_elections.voter import make_cast

NAME, CLOSES = b"board", 2_000
ORGANISER, MEMBER = sample_key(0), sample_key(1)
CHAIR = Question("Chair?", ("Ann", "Bo"))
QUESTIONS = (Question('Who "leads" \\ é?', ("Zoë", "李", "Bo"), 1, 2, True), Question("Dues?", ("Yes", "No"), 0, 1))
LEDGERS = ("poll", "community")


def seeded(seed: str) -> Entropy:
    """Return reproducible entropy: draw number i is SHAKE-256 of "SEED|i"."""
    draws = count()
    return lambda size: shake_256(f"{seed}|{next(draws)}".encode()).digest(size)


def secret_of(label: str) -> str:
    """Return a reproducible secret."""
    return base58(seeded(label)(32))


def voter_link(number: int) -> Link:
    return Link("board", VOTER, secret_of(f"voter {number}"))


def trustee_link(number: int) -> Link:
    return Link("board", TRUSTEE, secret_of(f"trustee {number}"))


def trustee_secret(number: int) -> str:
    return secret_of(f"secret {number}")


def credential(number: int) -> str:
    return grouped(secret_of(f"credential {number}"))


def trustees_of(size: int) -> tuple[tuple[str, bytes], ...]:
    return tuple((f"Trustee {number}", trustee_link(number).key.address) for number in range(1, size + 1))


def announcement(**changes: Any) -> Announce:
    return Announce(NAME, 1, "Board", "", (CHAIR,), CLOSES, 1, 1, trustees_of(1))._replace(**changes)


def make_genesis(ledger: str = "poll", chain_id: int = CHAIN_ID, **parameters: Any) -> Genesis:
    """Return a new chain's genesis with two members."""
    written = written_out(ledger, parameters)
    return Genesis("pbft", ledger, chain_id, ledger_parameters=written, alloc=even_alloc(2, 10**18), timestamp=1_000)


class Hall(FakeBackend):
    """A chain on which a test plays every role. Voters count from 0, trustees from 1."""

    def __init__(self, ledger: str = "poll", **parameters: Any) -> None:
        genesis = make_genesis(ledger, **parameters)
        super().__init__(genesis)
        self.parameters = genesis.ledger_parameters
        self.entropy = seeded("hall")
        self.sent: list[Transaction] = []

    @property
    def now_state(self) -> Any:
        return self.chain.state(self.head.hash)

    def ask(self, path: str, *arguments: Any) -> Any:
        return self.ledger.query(f"secret_{path}", ["board", *arguments], self.now_state)

    def sign(self, key: AccountKey, action: Any) -> Transaction:
        nonce = action.nonce if isinstance(action, Cast) else self.next_nonce(key.address)
        return self.ledger.decode(sign_action(key, chain_id=self.ledger.chain_id, nonce=nonce, action=action))

    def do(self, key: AccountKey, action: Any) -> None:
        """Put an action into a block of its own, in which it must succeed."""
        self.sent.append(self.sign(key, action))
        self._take(self.sent[-1])
        assert [receipt.succeeded for receipt in self.chain.receipts(self.mine().hash)] == [True]

    def refusal(self, key: AccountKey, action: Any) -> str:
        """Return why the mempool refuses an action, after checking that no proposer can make it succeed."""
        transaction = self.sign(key, action)
        block = self.chain.build(self.head, Draft(self.head.timestamp, MINER, transactions=(transaction.raw,)))
        self.chain.check(block)
        assert self.ledger.query("secret_election", ["board"], self.chain.state(block.hash)) == self._one_block_on()
        with pytest.raises(Refused) as refused:
            self.pool.add(transaction, self.now_state)
        return refused.value.reason

    def _one_block_on(self) -> Any:
        status = self.ask("election")
        return status and {**status, "height": status["height"] + 1}

    def skip_to(self, timestamp: int, on: Header | None = None) -> Header:
        """Adopt a block with this time."""
        block = self.chain.build(on or self.head, Draft(timestamp, MINER))
        self.chain.check(block)
        self.chain.adopt(block.hash)
        self.pool.expect(self.head)
        return block.header

    def finalise(self) -> None:
        self.chain.finalize(self.head.hash, b"certificate")

    def announce(self, weights: Sequence[int] = (1, 1, 1), size: int = 1, **changes: Any) -> Hall:
        self.do(ORGANISER, announcement(trustees=trustees_of(size), **changes))
        voters = tuple((voter_link(number).key.address, weight) for number, weight in enumerate(weights))
        self.do(ORGANISER, Invite(NAME, voters))
        return self

    def ceremony(self) -> ceremony.Ceremony:
        return ceremony_of(self.ask("election"), self.ask("ceremony"))

    def contribution(self, trustee: int, message: str = "", secret: str = "") -> tuple[AccountKey, Contribute]:
        """Return a trustee's next action with its sender."""
        held, secret = self.ceremony(), secret or trustee_secret(trustee)
        message = message or ceremony.make_message(held, trustee, secret, self.entropy)
        own, attempt = account_key(secret), self.ask("election")["attempt"]
        sender = trustee_link(trustee).key if held.round == 1 else own
        return sender, Contribute(NAME, attempt, trustee, held.round, message, own.address)

    def hold_round(self) -> None:
        for trustee in range(1, self.ceremony().size + 1):
            self.do(*self.contribution(trustee))

    def open(self, *arguments: Any, **changes: Any) -> Hall:
        """Announce the election and make its key."""
        self.announce(*arguments, **changes)
        while self.ceremony().round:
            self.hold_round()
        return self

    def ballot(self, voter: int, *selected: Sequence[int], own: int | None = None) -> tuple[AccountKey, Cast]:
        """Return a voter's next ballot with its sender; `own` selects another voter's credential."""
        key, secret = voter_link(voter).key, credential(voter if own is None else own)
        election, nonce = self.ask("election")["election"], self.next_nonce(key.address)
        return key, make_cast("board", election, secret, key.address, nonce, selected, self.entropy)

    def vote(self, voter: int, *selected: Sequence[int]) -> None:
        self.do(*self.ballot(voter, *selected))

    def decryption(self, trustee: int, secret: str = "") -> tuple[AccountKey, Decrypt]:
        secret = secret or trustee_secret(trustee)
        share, election = ceremony.decryption_key(self.ceremony(), trustee, secret), self.ask("election")["election"]
        made = tally.decrypt(parameters_of(election), tally_of(self.ask("tally"))[0], share, self.entropy)
        return account_key(secret), Decrypt(NAME, trustee, made)

    def result(self) -> Publish:
        ciphertexts, decryptions = tally_of(self.ask("tally"))
        factors = {trustee: one.factors for trustee, one in decryptions.items()}
        points = tally.plain_points(ciphertexts, factors, is_shared=self.ceremony().is_shared)
        return Publish(NAME, tuple(tally.find_counts(points, self.ask("election")["voted_weight"])))

    def count(self, *trustees: int) -> list[list[int]]:
        """Close the election by time, decrypt it, and return the result."""
        self.skip_to(max(CLOSES, self.head.timestamp))
        for trustee in trustees or (1,):
            self.do(*self.decryption(trustee))
        self.do(ORGANISER, self.result())
        return self.ask("election")["result"]


# The result of `sample_election`.
SAMPLE_RESULT = [[3, 1, 1_000, 1_001], [1_000, 3]]


def sample_election(ledger: str = "poll", size: int = 3, threshold: int = 2) -> Hall:
    """Return a counted election with weights, a blank and a repeated vote, an unused link and a missing trustee."""
    hall = Hall(ledger).open((1, 3, 1_000, 7), size, threshold=threshold, questions=QUESTIONS, description="2027")
    hall.vote(0, [0, 2], [])
    hall.vote(2, [0], [1])
    hall.vote(1, [], [1])
    hall.vote(2, [1, 2], [0])
    hall.count(*range(size, size - threshold, -1))
    hall.finalise()
    return hall
