"""A well-formed sample of each action that goes to a reserved address, for the tests of pages that word actions."""

from typing import get_args

from raclette.chain.validator_registry import ROLL_ADDRESS
from raclette.ledgers.bank.directory import DIRECTORY_ADDRESS
from raclette.ledgers.community.entries import ENTRIES_ADDRESS
from raclette.ledgers.community.notary import NOTARY_ADDRESS
from raclette.ledgers.community.treasury import actions as treasury
from raclette.ledgers.permissions import PERMISSIONS_ADDRESS
from raclette.ledgers.poll import actions as poll
from raclette.ledgers.poll.belenios.ballots import VERSION, Answer, Ballot, Question
from raclette.ledgers.poll.belenios.group import POINT_BYTES
from raclette.ledgers.poll.belenios.proofs import PROOF_BYTES
from raclette.ledgers.poll.belenios.tally import Decryption
from raclette.ledgers.poll.election import Election
from raclette.ledgers.poll.secret import actions as secret

ANN, BO = b"\x11" * 20, b"\x22" * 20
_NAME, _PROOF, _TRUSTEES = b"fee", bytes(PROOF_BYTES), (("Tea", BO),)
_ELECTION = Election(_NAME, b"Raise?", (b"Yes", b"No"), 0, 9, 0, ANN)
_IN_ELECTIONS = {
    "open": poll.Open(_ELECTION, (BO,)),
    "open timed": poll.Open(_ELECTION._replace(is_timed=True), (BO,)),
    "enrol": poll.Enrol(_NAME, (BO,)),
    "vote": poll.Vote(_NAME, 0),
    "commit": poll.Commit(_NAME, bytes(32)),
    "reveal": poll.Reveal(_NAME, 0, bytes(32)),
    "announce": secret.Announce(_NAME, VERSION, "Fee", "", (Question("Raise?", ("Yes", "No")),), 9, 1, 1, _TRUSTEES),
    "invite voters": secret.Invite(_NAME, ((BO, 1),)),
    "replace": secret.Replace(_NAME, ((ANN, BO),)),
    "restart": secret.Restart(_NAME, 1, _TRUSTEES),
    "close": secret.Close(_NAME),
    "contribute": secret.Contribute(_NAME, 0, 0, 1, "m" * 300, BO),
    "cast": secret.Cast(_NAME, 0, Ballot(bytes(POINT_BYTES), (Answer(b"", b"", b"", b""),), _PROOF), _PROOF),
    "decrypt": secret.Decrypt(_NAME, 0, Decryption(b"", b"", b"")),
    "publish": secret.Publish(_NAME, (1, 0)),
    "remove": secret.Remove(_NAME, (BO,)),
    "extend": secret.Extend(_NAME, 10),
    "cancel election": secret.Cancel(_NAME),
}
_IN_TREASURY = (
    treasury.Issue(5),
    treasury.Invite(5, 9, (BO,)),
    treasury.Join(BO),
    treasury.Recover(ANN, BO),
    treasury.Refuse(),
    treasury.Cancel(BO),
    treasury.Claim(BO, bytes(33)),
)


def sample_actions() -> dict[str, tuple[bytes, bytes]]:
    """Return the recipient and the data of each action, by a label. Fails if a type of action has no sample."""
    sampled = set(map(type, (*_IN_ELECTIONS.values(), *_IN_TREASURY)))
    assert sampled == set(get_args(poll.Action | secret.SecretAction | treasury.Action))
    lines = map(treasury.words_of, _IN_TREASURY)
    return {
        **{label: (poll.POLL_ADDRESS, poll.encode_action(action)) for label, action in _IN_ELECTIONS.items()},
        **{words[0]: (treasury.RESERVE, treasury.encode_action(*words)) for words in lines},
        **{verb: (PERMISSIONS_ADDRESS, f"{verb} send 0x{BO.hex()}".encode()) for verb in ("grant", "revoke")},
        "withdraw": (treasury.RESERVE, b""),
        "register": (DIRECTORY_ADDRESS, bytes(33) + b"ann"),
        "stamp": (NOTARY_ADDRESS, bytes(32)),
        "write": (ENTRIES_ADDRESS, b"cheese"),
        "enter registry": (ROLL_ADDRESS, bytes(96)),
        "leave registry": (ROLL_ADDRESS, b""),
    }
