"""The trial `election`: a random secret election on a ledger alone, whose blocks no mempool has filtered.

`trials.py` calls `step`, and `require(condition, checker name, failure message)` asserts for two checkers:
- `secret-election`: the decrypted count is the sum of each voter's last choices times that voter's weight.
- `permissions`: no block executes an action whose sender lacks the permission or role for it.

The scheme is Belenios (spec/belenios.md). An *organiser* announces the election and invites voters, each with a *link*,
which here is the voter's key. *Trustees* make a shared key in a *ceremony*, and a threshold of them decrypt the sum of
the ballots.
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
# The election's name, and a closing time (Unix seconds) that no block of the trial reaches.
_NAME, _NEVER = b"board", 2_000_000_000
_CHECKER = "secret-election"
# Weights of one, two and three bytes.
_WEIGHTS = (1, 2, 3, 7, 300, 70_000)
# (threshold, trustees)
_COMMITTEES = ((1, 1), (1, 1), (2, 2), (2, 3))
_Action = actions.SecretAction | Open | Change


class _Chain:
    """A ledger that validates blocks of one transaction each. `holders` lists who has each permission at genesis."""

    def __init__(self, random: Random, require: Require, holders: dict[str, list[AccountKey]]) -> None:
        config = SimConfig(ledger=random.choice(_LEDGERS), nodes=1, accounts=2, usage=Usage(election=1))
        genesis = make_genesis(config, [bytes(NODE_ID_BYTES)])
        lists = {name: ["0x" + key.address.hex() for key in keys] for name, keys in holders.items()}
        self._genesis = replace(genesis, ledger_parameters={**genesis.ledger_parameters, PERMISSIONS: lists})
        self._ledger, self._require, self._height = ledger_of(self._genesis), require, 0
        self._state = DictState(self._ledger.genesis(genesis.alloc))

    def query(self, path: str, argument: bytes = _NAME) -> Any:
        """Ask the ledger about an election or an account."""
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
        """Return why the action fails in the next block; empty if it succeeds."""
        genesis, nonce, checkpoint = self._genesis, self.query("nonce", key.address), self._state.checkpoint()
        if isinstance(action, Change):
            raw = sign_transaction(
                key, chain_id=genesis.chain_id, nonce=nonce, to=PERMISSIONS_ADDRESS, data=action.encode(), gas=100_000
            )
        else:
            raw = sign_action(key, chain_id=genesis.chain_id, nonce=nonce, action=action)
        context = BlockContext(
            self._height + 1, genesis.timestamp + self._height, bytes(20), base_fee=0, gas_limit=genesis.gas_limit
        )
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
        self._keys: Iterator[AccountKey] = map(member_key, count())
        self._admin, self._organiser, self._outsider = (next(self._keys) for _ in range(3))
        # In half of the elections, sending transactions needs a permission too.
        senders = {SEND: [self._organiser, self._outsider]} if random.chance(1, 2) else {}
        self._chain = _Chain(random, require, {ADMIN: [self._admin], ORGANISE: [self._outsider], **senders})
        self._threshold, size = random.choice(_COMMITTEES)
        self._trustees = {number: next(self._keys) for number in range(1, size + 1)}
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
            _NAME,
            ballots.VERSION,
            "Board",
            "",
            self._questions,
            _NEVER,
            minimum=1,
            threshold=self._threshold,
            trustees=trustees,
        )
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
        chain.expect_failure(lost, self._ballot(lost, self._draw_choices()), "a replaced link")
        replacement = actions.Replace(_NAME, ((late.address, self._outsider.address),))
        chain.expect_failure(self._organiser, replacement, "a link that has voted")
        chain.expect_failure(
            self._organiser, actions.Remove(_NAME, (absent.address, late.address)), "a link that has voted"
        )
        if random.chance(1, 2):
            self._expect_only_from(self._organiser, actions.Remove(_NAME, (absent.address,)))
            chain.expect_failure(absent, self._ballot(absent, self._draw_choices()), "a removed link")
            cast(late)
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
        """Encrypt a vote, and bind it to the voter's account and nonce. The address serves as the secret credential."""
        election, nonce, entropy = self._parameters(), self._chain.query("nonce", key.address), self._random.bytes
        secret = int.from_bytes(key.address)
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
            points = tally.plain_points(encrypted_sum, factors, is_shared=transcript.is_shared)
            decrypted = tally.find_counts(points, total_weight)
        except Refused:
            decrypted = []
        self._require(
            decrypted == counts, _CHECKER, f"the trustees decrypt {decrypted or 'no count'}; the voters chose {counts}"
        )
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
