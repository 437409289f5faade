"""A whole secret election with one trustee and two voters, as signed transactions. Making one takes about 50 ms.

Simulated clients send them. The organiser announces the election and invites the voters. The *trustee* makes the
election's key in a *ceremony*, voters cast encrypted ballots, and the trustee decrypts only their weighted sum.
spec/belenios.md has the protocol and its rules SEC-n.
"""

from functools import cache
from typing import NamedTuple

from raclette.ledgers.poll import sign_action
from raclette.ledgers.poll.belenios import ballots, ceremony, tally
from raclette.ledgers.poll.belenios.group import base58
from raclette.ledgers.poll.belenios.proofs import sign_message
from raclette.ledgers.poll.secret import actions
from raclette.ledgers.poll.secret.claims import binding_text
from raclette.primitives import rlp
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import AccountKey
from raclette.primitives.randomness import Random
from raclette.sim.config import EPOCH_S
from raclette.sim.usage.accounts import member_key, organiser_key
from raclette.sim.usage.plan import DEADLINE_S, MEMBERS, TIMED_ELECTION

NAME = b"board"
_QUESTION = ballots.Question("Chair?", ("Ann", "Bo"))
_WEIGHTS = (1, 3)  # of the two voters
# Of each variant, the ballots in order as (voter, answer). A voter's last one counts.
_BALLOTS = (((0, 0), (1, 1), (1, 0)), ((0, 1), (0, 0), (1, 1)), ((0, 0), (1, 1)))
# A closing time (Unix seconds) after the end of any run, for the elections that the organiser closes.
_CLOSES = 2_000_000_000
_TRUSTEE_SECRET = "simulated trustee"
_TRUSTEE_NUMBER = 1
_THRESHOLD = 1  # how many trustees are needed to decrypt
_UNUSED_NONCE = 9  # above every nonce in the election's steps


class Script(NamedTuple):
    """The transactions of an election, and its expected result.

    `steps` are sent in order, each after the one before is final. An empty step waits for the deadline. `counts` has
    the weighted votes for each answer. `uninvited` are actions outside their senders' roles. A role lets an account act
    without the permission `send`, but that exemption must not cover these.
    """

    steps: tuple[tuple[bytes, ...], ...]
    counts: tuple[int, ...]
    uninvited: tuple[bytes, ...]


@cache
def script_of(variant: int, chain_id: int) -> Script:
    """Make the election with this number, from 1."""
    entropy, organiser = Random(variant).bytes, organiser_key()
    # The election's accounts are numbered after those of the ordinary `MEMBERS`.
    trustee, *voters = (member_key(MEMBERS + number) for number in range(1, 2 + len(_WEIGHTS)))

    def sign(key: AccountKey, nonce: int, action: actions.SecretAction) -> bytes:
        return sign_action(key, chain_id=chain_id, nonce=nonce, action=action)

    trustees = (("Trustee", trustee.address),)
    is_timed = variant == TIMED_ELECTION
    closes = EPOCH_S + DEADLINE_S if is_timed else _CLOSES
    # No description; all voters must vote for the election to be counted.
    announce = actions.Announce(
        NAME, ballots.VERSION, "Board", "", (_QUESTION,), closes, len(voters), _THRESHOLD, trustees
    )
    invite = actions.Invite(NAME, tuple((key.address, weight) for key, weight in zip(voters, _WEIGHTS, strict=True)))
    # The ceremony has one round with the trustee's one message, which is "" until it is sent.
    message = ceremony.make_message(ceremony.Ceremony(_THRESHOLD, (("",),)), _TRUSTEE_NUMBER, _TRUSTEE_SECRET, entropy)
    completed = ceremony.Ceremony(_THRESHOLD, ((message,),))
    id_fields = actions.encodable((chain_id, organiser.address, actions.encode_secret(announce)))
    uuid = base58(keccak256(rlp.encode(id_fields)))  # the election's id, as the ledger derives it (SEC-7)
    election = ballots.parameters_of(
        ballots.election_text("Board", "", ceremony.election_key(completed), [_QUESTION], uuid)
    )

    casts: list[bytes] = []
    last_ballots: dict[int, tuple[int, actions.Cast]] = {}  # by voter: (answer, action)
    for voter, answer in _BALLOTS[variant - 1]:
        nonce = last_ballots[voter][1].nonce + 1 if voter in last_ballots else 0
        secret = ballots.credential_secret(uuid, f"voter {voter}")
        ballot = ballots.make_ballot(election, secret, [[answer]], entropy)
        # This signature ties the ballot to the account and nonce that cast it.
        binding = sign_message(binding_text(election, ballot, voters[voter].address, nonce), secret, entropy)
        last_ballots[voter] = answer, actions.Cast(NAME, nonce, ballot, binding)
        casts.append(sign(voters[voter], nonce, last_ballots[voter][1]))

    counts, encrypted_sum = [0] * len(_QUESTION.answers), tally.empty_sum([_QUESTION])
    for voter, (answer, cast) in last_ballots.items():
        counts[answer] += _WEIGHTS[voter]
        encrypted_sum = tally.combine(encrypted_sum, tally.weighted(cast.ballot.ciphertexts, _WEIGHTS[voter]))
    key_share = ceremony.decryption_key(completed, _TRUSTEE_NUMBER, _TRUSTEE_SECRET)
    decrypt = actions.Decrypt(
        NAME, trustee=_TRUSTEE_NUMBER, decryption=tally.decrypt(election, encrypted_sum, key_share, entropy)
    )
    publish, cast = actions.Publish(NAME, tuple(counts)), last_ballots[0][1]
    steps = (
        (sign(organiser, 0, announce), sign(organiser, 1, invite)),
        # The ceremony's attempt 1, trustee 1 and round 1.
        (sign(trustee, 0, actions.Contribute(NAME, 1, 1, 1, message, trustee.address)),),
        tuple(casts),
        () if is_timed else (sign(organiser, 2, actions.Close(NAME)),),
        (sign(trustee, 1, decrypt),),
        (sign(trustee, 2, publish),),
    )
    # The trustee votes, the trustee closes, and a voter publishes.
    uninvited = (
        sign(trustee, cast.nonce, cast),
        sign(trustee, _UNUSED_NONCE, actions.Close(NAME)),
        sign(voters[0], _UNUSED_NONCE, publish),
    )
    return Script(steps, tuple(counts), uninvited)
