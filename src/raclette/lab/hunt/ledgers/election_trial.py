"""A randomised test of secret elections, which tries forbidden actions at each stage of a valid election.

Transactions go straight into blocks, as a Byzantine proposer could put them, so the ledger must refuse them without a
mempool's help. `trials.py` calls `step`. `require(condition, checker name, failure message)` asserts two properties:
- `secret-election`: valid actions succeed, and the count sums each voter's last choices times that voter's weight.
- `permissions`: each forbidden action fails, whether its sender, its timing or its content is wrong.

The scheme is Belenios (spec/belenios.md). Its stages are methods of `_Election`:
1. `announce`: the *organiser* names the questions and the *trustees*.
2. `make_key`: the trustees generate the encryption key together, in a *ceremony* of one or more rounds.
3. `vote`: the organiser invites voters, who cast encrypted ballots. An invitation *link* is here just an account's key.
4. `count`, unless the organiser cancels: a threshold of trustees decrypt the homomorphic sum of the ballots.

A *permission* (ADMIN, ORGANISE, SEND) holds for the whole chain; a *role* (organiser, trustee, voter) for one election.
"""

from collections.abc import Iterator
from dataclasses import replace
from itertools import count
from typing import Any

from raclette.chain.dict_state import DictState
from raclette.chain.ledger import BlockContext
from raclette.chain.transaction import sign_transaction
from raclette.lab.hunt.ledgers.run_pool_schedule import Require
from raclette.ledgers import BUILT_IN, ledger_of, traits_of
from raclette.ledgers.permissions import ADMIN, ORGANISE, PERMISSIONS, PERMISSIONS_ADDRESS, SEND, Change
from raclette.ledgers.poll import Election, Open, sign_action
from raclette.ledgers.poll.belenios import ballots, ceremony, tally
from raclette.ledgers.poll.belenios.group import point_of
from raclette.ledgers.poll.belenios.proofs import sign_message
from raclette.ledgers.poll.secret import actions
from raclette.ledgers.poll.secret.claims import binding_text
from raclette.ledgers.traits import ELECTIONS
from raclette.primitives.errors import InvalidBlock, Refused
from raclette.primitives.keys import AccountKey
from raclette.primitives.randomness import Random
from raclette.primitives.signing import NODE_ID_BYTES
from raclette.sim.config import SimConfig, make_genesis
from raclette.sim.usage.accounts import member_key
from raclette.sim.usage.plan import Usage

_LEDGERS = tuple(name for name in BUILT_IN if ELECTIONS in traits_of(name).capabilities)
_NAME = b"board"  # identifies the election in actions and queries
_NEVER = 2_000_000_000  # a closing time (Unix seconds) that no block of the trial reaches
_CHECKER = "secret-election"
# Voters' weights, whose encodings take one, two and three bytes.
_WEIGHTS = (1, 2, 3, 7, 300, 70_000)
# (trustees needed to decrypt, all trustees). The repeated entry is drawn twice as often.
_COMMITTEES = ((1, 1), (1, 1), (2, 2), (2, 3))
_Action = actions.SecretAction | Open | Change


class _Chain:
    """A ledger that validates blocks of one transaction each. `holders` lists who has each permission at genesis."""

    def __init__(self, random: Random, require: Require, holders: dict[str, list[AccountKey]]) -> None:
        # No simulation runs: the configuration and the dummy validator serve only to make a genesis.
        config = SimConfig(ledger=random.choice(_LEDGERS), nodes=1, accounts=2, usage=Usage(election=1))
        genesis = make_genesis(config, [bytes(NODE_ID_BYTES)])
        lists = {name: ["0x" + key.address.hex() for key in keys] for name, keys in holders.items()}
        self._genesis = replace(genesis, ledger_parameters={**genesis.ledger_parameters, PERMISSIONS: lists})
        self._ledger = ledger_of(self._genesis)
        self._require = require
        self._height = 0  # of the last valid block
        self._state = DictState(self._ledger.genesis(genesis.alloc))

    def query(self, path: str, argument: bytes = _NAME) -> Any:
        """Return an address's "nonce", or as a dict an election's status ("secret_election") or "secret_tally"."""
        return self._ledger.query(path, [argument], self._state)

    def expect_success(self, key: AccountKey, action: _Action) -> None:
        """Assert that the action succeeds."""
        failure = self._execute(key, action)
        self._require(
            not failure, _CHECKER, f"{self._genesis.ledger}: a valid {type(action).__name__} fails: {failure}"
        )

    def expect_failure(self, key: AccountKey, action: _Action, attempt: str) -> None:
        """Assert that the action fails, or that its block is invalid. `attempt` describes it in the violation."""
        message = f"{self._genesis.ledger}: a block executes the {type(action).__name__} of {attempt}"
        self._require(bool(self._execute(key, action)), PERMISSIONS, message)

    def _execute(self, key: AccountKey, action: _Action) -> str:
        """Execute the action in a new block, which is undone if invalid. Return why it fails, or "" if it succeeds."""
        genesis = self._genesis
        nonce = self.query("nonce", key.address)
        checkpoint = self._state.checkpoint()
        if isinstance(action, Change):  # grants or revokes permissions
            raw = sign_transaction(
                key, chain_id=genesis.chain_id, nonce=nonce, to=PERMISSIONS_ADDRESS, data=action.encode(), gas=100_000
            )
        else:
            raw = sign_action(key, chain_id=genesis.chain_id, nonce=nonce, action=action)
        height, timestamp = self._height + 1, genesis.timestamp + self._height
        context = BlockContext(height, timestamp, beneficiary=bytes(20), base_fee=0, gas_limit=genesis.gas_limit)
        try:
            execution = self._ledger.execute(context, [self._ledger.decode(raw)], self._state, strict=True)
        except InvalidBlock as invalid:
            self._state.revert(checkpoint)
            return invalid.reason
        self._height += 1
        return "" if execution.receipts[0].succeeded else "its receipt says so"


class ElectionTrial:
    """A whole election in each step."""

    def __init__(self, random: Random, require: Require) -> None:
        self._random, self._require = random, require

    def step(self) -> None:
        """Hold an election on a new chain."""
        election = _Election(self._random, self._require)
        election.announce()
        transcript = election.make_key()
        election.vote()
        if self._random.chance(1, 8):
            election.cancel(transcript)
        else:
            election.count(transcript)


class _Election:
    """The clients of one election. The `_outsider` may send and organise, but has no role in this election."""

    def __init__(self, random: Random, require: Require) -> None:
        self._random, self._require = random, require
        self._keys: Iterator[AccountKey] = map(member_key, count())  # an endless supply of unused accounts
        self._admin, self._organiser, self._outsider = (next(self._keys) for _ in range(3))
        # In half of the elections, sending transactions needs a permission too.
        senders = {SEND: [self._organiser, self._outsider]} if random.chance(1, 2) else {}
        self._chain = _Chain(random, require, {ADMIN: [self._admin], ORGANISE: [self._outsider], **senders})
        self._threshold, size = random.choice(_COMMITTEES)
        self._trustees = {number: next(self._keys) for number in range(1, size + 1)}
        # One or two questions. A voter selects `least` to `most` of the two answers, or none if `blank` allows it.
        self._questions = tuple(
            ballots.Question(text, ("Ann", "Bo"), least=1, most=random.between(1, 2), blank=random.chance(1, 3))
            for text in ("Chair?", "Board?")[: random.choice((1, 1, 2))]
        )
        # By voter's address: the weight, and the last ballot's chosen answers for each question.
        self._votes: dict[bytes, tuple[int, list[list[int]]]] = {}

    def _expect_only_from(self, key: AccountKey, action: _Action) -> None:
        """Assert that the action fails for the outsider, and then succeeds for its rightful sender."""
        self._chain.expect_failure(self._outsider, action, "an account without that role")
        self._chain.expect_success(key, action)

    def announce(self) -> None:
        """Announce the election while the organiser has the permission, and then revoke that permission.

        The organiser may still run this election, but may open no other, whether secret or public.
        """
        chain, organiser = self._chain, self._organiser
        trustees = tuple((f"Trustee {number}", key.address) for number, key in self._trustees.items())
        announce = actions.Announce(
            name=_NAME,
            version=ballots.VERSION,
            title="Board",
            description="",
            questions=self._questions,
            closes=_NEVER,
            minimum=1,  # the turnout needed for a count
            threshold=self._threshold,
            trustees=trustees,
        )
        # An election with unencrypted votes. It only tests that `Open` needs the same permission as `Announce`.
        public = Election(
            b"public", b"Chair?", (b"Ann", b"Bo"), opens=0, closes=_NEVER, reveals=0, organiser=organiser.address
        )
        # The grant names the organiser and a bystander, in random order. Either permission allows organising.
        subjects = self._random.sample([organiser.address, next(self._keys).address], 2)
        grant = Change(grants=True, names=(self._random.choice((ORGANISE, ADMIN)),), subjects=tuple(subjects))
        chain.expect_failure(organiser, announce, "an account that may not organise")
        self._expect_only_from(self._admin, grant)
        chain.expect_success(organiser, announce)
        chain.expect_success(organiser, Open(public, (organiser.address,)))
        self._expect_only_from(self._admin, grant._replace(grants=False))
        chain.expect_failure(organiser, announce._replace(name=b"other"), "a revoked organiser")
        chain.expect_failure(
            organiser, Open(public._replace(name=b"other"), (organiser.address,)), "a revoked organiser"
        )
        # Only the organiser may restart the key ceremony.
        self._expect_only_from(organiser, actions.Restart(_NAME, self._threshold, trustees))

    def make_key(self) -> ceremony.Ceremony:
        """Hold the trustees' ceremony, and return its messages."""
        election = self._chain.query("secret_election")
        # The transcript starts with an empty message for each round and trustee.
        empty_round = ("",) * len(self._trustees)
        transcript = ceremony.Ceremony(self._threshold, (empty_round,) * election["rounds"])
        # `round` is the first round that lacks a message, or 0 when the ceremony is complete.
        while round_ := transcript.round:
            for number, key in self._trustees.items():
                # The text is the seed of the trustee's secret keys; `_decryption` must use the same one.
                message = ceremony.make_message(transcript, number, f"trustee {number}", self._random.bytes)
                self._expect_only_from(
                    key, actions.Contribute(_NAME, election["attempt"], number, round_, message, key.address)
                )
                transcript = transcript.with_message(round_, number, message)
        return transcript

    def vote(self) -> None:
        """Let one voter vote three times, one abstain or leave, one get a new link, and one come late; then close."""
        chain, random = self._chain, self._random
        # `renewed` is the key that replaces `lost`.
        repeating, absent, lost, late, renewed = (next(self._keys) for _ in range(5))
        voters = [key.address for key in (repeating, absent, lost, late)]
        invited = list(zip(voters, random.sample(_WEIGHTS, len(voters)), strict=True))
        weights = dict(invited)
        weights[renewed.address] = weights[lost.address]

        def cast(key: AccountKey) -> None:
            """Cast a random ballot, which supersedes the voter's earlier one."""
            choices = self._draw_choices()
            chain.expect_success(key, self._ballot(key, choices))
            self._votes[key.address] = weights[key.address], choices

        *early_invitations, late_invitation = invited
        self._expect_only_from(self._organiser, actions.Invite(_NAME, tuple(random.sample(early_invitations, 3))))
        cast(repeating)
        self._expect_only_from(self._organiser, actions.Invite(_NAME, (late_invitation,)))
        self._expect_only_from(self._organiser, actions.Replace(_NAME, ((lost.address, renewed.address),)))
        for key in random.sample([repeating, repeating, renewed, late], 4):
            cast(key)
        # A replaced or removed link cannot vote, and one that has voted can be neither replaced nor removed.
        chain.expect_failure(lost, self._ballot(lost, self._draw_choices()), "a replaced link")
        replacement = actions.Replace(_NAME, ((late.address, self._outsider.address),))
        chain.expect_failure(self._organiser, replacement, "a link that has voted")
        chain.expect_failure(
            self._organiser, actions.Remove(_NAME, (absent.address, late.address)), "a link that has voted"
        )
        if random.chance(1, 2):
            self._expect_only_from(self._organiser, actions.Remove(_NAME, (absent.address,)))
            chain.expect_failure(absent, self._ballot(absent, self._draw_choices()), "a removed link")
            cast(late)  # the remaining voters can still vote
        # The closing time can only move later, and only while the election is open.
        chain.expect_failure(
            self._organiser, actions.Extend(_NAME, _NEVER - random.below(2)), "an end that is not later"
        )
        self._expect_only_from(self._organiser, actions.Extend(_NAME, _NEVER + 1))
        self._expect_only_from(self._organiser, actions.Close(_NAME))
        chain.expect_failure(self._organiser, actions.Extend(_NAME, _NEVER + 2), "an election that has ended")
        chain.expect_failure(absent, self._ballot(absent, self._draw_choices()), "a voter after closing")

    def _draw_choices(self) -> list[list[int]]:
        """Draw a valid vote: the indexes of the selected answers for each question."""
        sizes = [self._random.between(0 if question.blank else 1, question.most) for question in self._questions]
        return [self._random.sample(range(2), size) for size in sizes]

    def _parameters(self) -> ballots.Parameters:
        return ballots.parameters_of(self._chain.query("secret_election")["election"])

    def _ballot(self, key: AccountKey, choices: list[list[int]]) -> actions.Cast:
        """Encrypt a vote, and bind it to the voter's account and nonce, so that it cannot be copied or replayed."""
        election = self._parameters()
        nonce = self._chain.query("nonce", key.address)
        entropy = self._random.bytes
        secret = int.from_bytes(key.address)  # the key that signs the ballot; the test needs no real secrecy
        ballot = ballots.make_ballot(election, secret, choices, entropy)
        binding = sign_message(binding_text(election, ballot, key.address, nonce), secret, entropy)
        return actions.Cast(_NAME, nonce, ballot, binding)

    def _encrypted_sum(self) -> bytes:
        """Return the ledger's sum of the ballots: one ElGamal ciphertext (alpha, beta) for each count."""
        pairs = (pair for row in self._chain.query("secret_tally")["sum"] for pair in row)
        return b"".join(point_of(pair["alpha"]) + point_of(pair["beta"]) for pair in pairs)

    def _decryption(self, transcript: ceremony.Ceremony, number: int) -> actions.Decrypt:
        """Return the action with which trustee `number` submits its partial decryption (*factors*) of the sum."""
        share = ceremony.decryption_key(transcript, number, f"trustee {number}")
        return actions.Decrypt(
            _NAME, number, tally.decrypt(self._parameters(), self._encrypted_sum(), share, self._random.bytes)
        )

    def cancel(self, transcript: ceremony.Ceremony) -> None:
        """Cancel the closed election, which no trustee may then decrypt."""
        self._expect_only_from(self._organiser, actions.Cancel(_NAME))
        self._chain.expect_failure(self._trustees[1], self._decryption(transcript, 1), "a cancelled election")

    def count(self, transcript: ceremony.Ceremony) -> None:
        """Let enough trustees decrypt the sum; check that it gives the true count, and no other is published."""
        chain, random, expected = self._chain, self._random, self._expected_counts()
        encrypted_sum, factors = self._encrypted_sum(), {}
        for number in random.sample(list(self._trustees), self._threshold):
            self._expect_only_from(self._trustees[number], action := self._decryption(transcript, number))
            chain.expect_failure(self._organiser, actions.Cancel(_NAME), "an election that is being decrypted")
            factors[number] = action.decryption.factors
        counts = [votes for row in expected for votes in row]
        total_weight = sum(weight for weight, _ in self._votes.values())
        try:
            # Decryption gives the curve point count * G, from which a search recovers the count.
            # `is_shared` means that fewer than all trustees suffice.
            points = tally.plain_points(encrypted_sum, factors, is_shared=transcript.is_shared)
            decrypted = tally.find_counts(points, total_weight)
        except Refused:
            decrypted = []
        self._require(
            decrypted == counts, _CHECKER, f"the trustees decrypt {decrypted or 'no count'}; the voters chose {counts}"
        )
        # Make one count wrong by one; 0 becomes 1.
        index = random.below(len(counts))
        false_counts = (*counts[:index], abs(counts[index] - 1), *counts[index + 1 :])
        chain.expect_failure(self._organiser, actions.Publish(_NAME, false_counts), "a false count")
        self._expect_only_from(self._organiser, actions.Publish(_NAME, tuple(counts)))
        published = chain.query("secret_election")
        for name, correct in {"result": expected, "voted": len(self._votes), "voted_weight": total_weight}.items():
            self._require(
                published[name] == correct, _CHECKER, f"the election's {name} is {published[name]}; expected {correct}"
            )

    def _expected_counts(self) -> list[list[int]]:
        """Count the plain votes: for each question the blank ones, if it allows them, and then each answer's."""
        rows = []
        for index, question in enumerate(self._questions):
            votes = [(weight, choices[index]) for weight, choices in self._votes.values()]
            blank = [sum(weight for weight, chosen in votes if not chosen)] if question.blank else []
            rows.append(blank + [sum(weight for weight, chosen in votes if answer in chosen) for answer in range(2)])
        return rows
