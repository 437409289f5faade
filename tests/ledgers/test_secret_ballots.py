"""Tests of the chain's rules for secret elections, on `poll` and on `community`."""

import random
from functools import partial

import pytest
from secret_world import (
    CHAIR,
    CLOSES,
    LEDGERS,
    MEMBER,
    MINER,
    NAME,
    ORGANISER,
    SAMPLE_RESULT,
    Hall,
    announcement,
    credential,
    make_genesis,
    sample_election,
    trustee_link,
    trustee_secret,
    trustees_of,
    voter_link,
)

from raclette.chain.ledger import BlockContext
from raclette.chain.state import StateJournal
from raclette.chain.transaction import sign_transaction
from raclette.engine.contract import Draft
from raclette.ledgers import ledger_of
from raclette.ledgers.poll import POLL_ADDRESS, Election, Open, Poll, Vote, sign_action
from raclette.ledgers.poll.actions import decode_action, encode_action
from raclette.ledgers.poll.belenios.ballots import Question, credential_secret, parameters_of
from raclette.ledgers.poll.belenios.ceremony import decryption_key
from raclette.ledgers.poll.belenios.group import ORDER, add, base_times, cut, hash_to_scalar, text_of, times
from raclette.ledgers.poll.belenios.proofs import check_one_of, pack, sign_message
from raclette.ledgers.poll.belenios.tally import Decryption, check_counts, plain_points
from raclette.ledgers.poll.limits import BALLOTS_MAX, WEIGHT_MAX
from raclette.ledgers.poll.secret import claims, queries
from raclette.ledgers.poll.secret.actions import Cast, Close, Invite, Publish, Replace, Restart
from raclette.ledgers.poll.secret.claims import VERDICTS, ProofCheck, Verdicts, binding_text
from raclette.primitives.errors import InvalidBlock, Misuse, Refused
from raclette.primitives.keys import checksum_address
from raclette.sim.config import SimConfig, make_ledger_parameters
from raclette.wallet.secret_elections.board import tally_of
from raclette.wallet.secret_elections.trustee import account_key

pytestmark = pytest.mark.slow
each_ledger = pytest.mark.parametrize("ledger", LEDGERS)

ADDRESSES = [voter_link(number).key.address for number in range(6)]


def bound(hall: Hall, cast: Cast, account: bytes, nonce: int, own: int) -> Cast:
    """Return a ballot with a new binding, signed with a voter's credential."""
    election = parameters_of(hall.ask("election")["election"])
    message, secret = (
        binding_text(election, cast.ballot, account, nonce),
        credential_secret(election.uuid, credential(own)),
    )
    return cast._replace(nonce=nonce, binding=sign_message(message, secret, hall.entropy))


@each_ledger
def test_election_counts_weights_blank_and_last_ballots(ledger: str) -> None:
    hall = sample_election(ledger)
    status = hall.ask("election")
    assert (status["phase"], status["result"]) == ("counted", SAMPLE_RESULT)
    assert [status[field] for field in ("voters", "weight", "voted", "voted_weight", "ballots")] == [
        4,
        1011,
        3,
        1004,
        4,
    ]
    assert [one["decrypted"] for one in status["trustees"]] == [False, True, True]
    assert hall.ledger.query("secret_elections", [0], hall.now_state) == {"entries": ["board"], "next": None}


@each_ledger
def test_copied_ballot_is_refused(ledger: str) -> None:
    hall, copier = Hall(ledger).open(), voter_link(1).key
    author, cast = hall.ballot(0, [0])
    assert hall.refusal(copier, cast) == "bad-proof"
    assert hall.refusal(copier, bound(hall, cast, copier.address, 0, own=1)) == "bad-proof"
    hall.do(author, cast)
    assert hall.refusal(*hall.ballot(1, [1], own=0)) == "duplicate-credential"
    assert hall.count() == [[1, 0]]


@each_ledger
def test_holder_of_the_link_cannot_replay_or_overwrite_a_ballot(ledger: str) -> None:
    hall = Hall(ledger).open()
    link, withheld = hall.ballot(0, [0])
    _, first = hall.ballot(0, [0])
    assert hall.refusal(link, withheld._replace(binding=first.binding)) == "bad-proof"
    hall.do(link, first)
    hall.vote(0, [1])
    assert hall.refusal(link, withheld._replace(nonce=2)) == "bad-proof"
    with pytest.raises(Refused, match="for nonce 0, but its transaction has 2"):
        hall.ledger.decode(sign_action(link, chain_id=hall.chain_id, nonce=2, action=withheld))
    assert hall.refusal(link, first) == "nonce-too-low"
    assert hall.refusal(link, bound(hall, first, link.address, 2, own=0)) == "duplicate-ballot"
    assert hall.refusal(*hall.ballot(0, [0], own=5)) == "link-used"
    assert hall.refusal(ORGANISER, Replace(NAME, ((link.address, ADDRESSES[5]),))) == "link-used"
    assert hall.count() == [[0, 1]]


@each_ledger
def test_ballots_of_one_block_see_each_other(ledger: str) -> None:
    hall = Hall(ledger).open()
    for voter, selected, own in ((0, [0], 0), (0, [1], 0), (1, [0], 0)):
        hall.pool.add(hall.sign(*hall.ballot(voter, selected, own=own)), hall.now_state)
    hall.mine()
    assert hall.ask("election")["voted"] == 1
    assert sum(hall.count()[0]) == 1


def test_link_casts_a_limited_number_of_ballots() -> None:
    hall = Hall().open()
    for number in range(BALLOTS_MAX):
        hall.vote(0, [number % 2])
    assert hall.refusal(*hall.ballot(0, [0])) == "too-many-ballots"
    assert hall.count() == [[0, 1]]


@each_ledger
def test_replaced_and_late_links_leave_a_trace(ledger: str) -> None:
    hall = Hall(ledger).open((1, 4))
    hall.vote(0, [0])
    assert hall.refusal(*hall.ballot(2, [0])) == "not-enrolled"
    for action in (Invite(NAME, ((ADDRESSES[2], 1),)), Replace(NAME, ((ADDRESSES[1], ADDRESSES[2]),)), Close(NAME)):
        assert hall.refusal(MEMBER, action) == "no-organiser"
    hall.do(ORGANISER, Replace(NAME, ((ADDRESSES[1], ADDRESSES[2]),)))
    hall.do(ORGANISER, Invite(NAME, ((ADDRESSES[3], 9),)))
    assert hall.refusal(*hall.ballot(1, [0])) == "link-replaced"
    assert hall.refusal(ORGANISER, Replace(NAME, ((ADDRESSES[1], ADDRESSES[4]),))) == "link-replaced"
    assert hall.refusal(ORGANISER, Replace(NAME, ((ADDRESSES[2], ADDRESSES[0]),))) == "already-enrolled"
    assert hall.refusal(ORGANISER, Invite(NAME, ((ADDRESSES[1], 1),))) == "already-enrolled"
    assert hall.refusal(ORGANISER, Invite(NAME, ((ADDRESSES[4], WEIGHT_MAX - 13),))) == "too-much-weight"
    hall.vote(2, [1])
    status = hall.ask("election")
    assert [status[field] for field in ("voters", "weight", "late", "replaced")] == [3, 14, 1, 1]
    assert [(one["kind"], one["size"]) for one in hall.ask("trace", 3)["entries"]] == [("replace", 1), ("invite", 1)]
    assert hall.count() == [[1, 4]]


@each_ledger
def test_ceremony_needs_every_trustee_and_can_restart_until_it_ends(ledger: str) -> None:
    hall = Hall(ledger).announce(size=3, threshold=2)
    link, first = hall.contribution(1)
    assert hall.refusal(trustee_link(2).key, first) == "no-trustee"
    assert hall.refusal(link, first._replace(trustee=0)) == "no-trustee"
    assert hall.refusal(trustee_link(2).key, first._replace(trustee=2)) == "bad-proof"
    hall.do(link, first)
    assert hall.refusal(link, first) == "no-trustee"
    own = account_key(trustee_secret(1))
    assert hall.refusal(own, first) == hall.refusal(own, first._replace(round=2)) == "wrong-round"
    hall.do(*hall.contribution(2))
    assert [one["rounds"] for one in hall.ask("election")["trustees"]] == [1, 1, 0]
    early = Hall(ledger).open().ballot(0, [0])
    assert hall.refusal(*early) == "election-pending"
    hall.do(ORGANISER, Restart(NAME, 2, trustees_of(2)))
    link, again = hall.contribution(1)
    assert hall.refusal(link, again._replace(attempt=1)) == "wrong-round"
    hall.do(link, again)
    assert hall.refusal(*hall.contribution(2, again.message)) == "duplicate-key"
    hall.do(*hall.contribution(2))
    assert hall.refusal(ORGANISER, Restart(NAME, 1, trustees_of(1))) == "election-open"
    hall.vote(0, [1])
    assert hall.count(1, 2) == [[0, 1]]


@each_ledger
def test_missing_or_lying_trustee_cannot_change_the_result(ledger: str) -> None:
    hall = Hall(ledger).open(size=3, threshold=2)
    hall.vote(0, [0])
    hall.skip_to(CLOSES)
    (first, true), (second, other) = hall.decryption(1), hall.decryption(2)
    assert hall.refusal(second, true) == "no-trustee"
    assert hall.refusal(second, true._replace(trustee=2)) == "bad-proof"
    assert (
        hall.refusal(second, other._replace(decryption=other.decryption._replace(factors=true[2].factors)))
        == "bad-proof"
    )
    hall.do(first, true)
    assert hall.refusal(first, true) == "duplicate-decryption"
    assert hall.refusal(first, Publish(NAME, (1, 0))) == "too-few-trustees"
    hall.do(*hall.decryption(3))
    for counts in ((0, 1), (1,), (1, 0, 0), (2, 0)):
        assert hall.refusal(first, Publish(NAME, counts)) == "bad-proof"
    assert hall.refusal(MEMBER, Publish(NAME, (1, 0))) == "no-trustee"
    hall.do(second, Publish(NAME, (1, 0)))


def test_result_is_verified_only_if_its_gas_covers_the_work() -> None:
    hall = Hall().open()
    hall.vote(0, [0])
    hall.skip_to(CLOSES)
    hall.do(*hall.decryption(1))
    checked = [
        hall.ledger.slow_check(hall.sign(ORGANISER, Publish(NAME, counts)), hall.now_state) is not None
        for counts in ((7,), (1, 1, 0), (2**63, 0), (1, 1))
    ]
    assert checked == [False, False, False, True]


def test_trustee_and_last_voter_cannot_prove_a_false_factor() -> None:
    """The trustee fixes its commitments first; the voter's random numbers then make its proofs of Belenios true."""
    hall = Hall().open()
    hall.vote(0, [0])
    election, share = (
        parameters_of(hall.ask("election")["election"]),
        decryption_key(hall.ceremony(), 1, trustee_secret(1)),
    )
    prefix, shifts = f"decrypt|{election.fingerprint}|{text_of(election.key)}|", (2, -2)

    def alphas() -> list[bytes]:
        return cut(tally_of(hall.ask("tally"))[0], 32)[::2]

    challenges = [hash_to_scalar(f"{prefix}{text_of(base_times(1))},{text_of(alpha)}") for alpha in alphas()]
    chosen = iter([(-shift * one % ORDER).to_bytes(64) for shift, one in zip(shifts, challenges, strict=True)])
    hall.entropy = lambda size, usual=hall.entropy: next(chosen, None) or usual(size)
    hall.vote(1, [0])
    hall.skip_to(CLOSES)
    factors = [add(times(share, alpha), base_times(shift)) for alpha, shift in zip(alphas(), shifts, strict=True)]
    proofs = [pack(challenge, 1 - share * challenge) for challenge in challenges]
    for alpha, factor, proof in zip(alphas(), factors, proofs, strict=True):
        check_one_of(prefix, alpha, [(election.key, factor)], proof, "the proof of Belenios")
    check_counts(plain_points(tally_of(hall.ask("tally"))[0], {1: b"".join(factors)}, is_shared=False), [0, 2])

    sender, true = hall.decryption(1)
    for bindings in (true.decryption.bindings, b"".join(proofs)):
        forged = Decryption(b"".join(factors), b"".join(proofs), bindings)
        assert hall.refusal(sender, true._replace(decryption=forged)) == "bad-proof"
    assert hall.count() == [[2, 0]]


@each_ledger
def test_election_has_one_tally(ledger: str) -> None:
    hall = Hall(ledger).open()
    hall.vote(0, [0])
    assert hall.refusal(*hall.decryption(1)) == "election-open"
    hall.skip_to(CLOSES - 2)
    hall.vote(1, [0])
    hall.pool.add(hall.sign(*hall.ballot(2, [1])), hall.now_state)
    assert hall.mine().header.timestamp == CLOSES
    hall.skip_to(CLOSES - 100)
    changes = Invite(NAME, ((ADDRESSES[4], 1),)), Replace(NAME, ((ADDRESSES[2], ADDRESSES[4]),)), Close(NAME)
    for action in (*changes, Restart(NAME, 1, trustees_of(1))):
        assert hall.refusal(ORGANISER, action) == "election-closed"
    assert hall.refusal(*hall.ballot(0, [1])) == "election-closed"
    assert hall.count() == [[2, 0]]
    assert hall.refusal(ORGANISER, Publish(NAME, (2, 0))) == hall.refusal(*hall.decryption(1)) == "election-counted"
    assert hall.refusal(ORGANISER, announcement(closes=2 * CLOSES)) == "election-exists"


@each_ledger
def test_election_below_its_minimum_is_never_decrypted(ledger: str) -> None:
    hall = Hall(ledger).open(minimum=2)
    hall.vote(0, [0])
    hall.vote(0, [1])
    assert hall.refusal(ORGANISER, Close(NAME)) == "too-few-ballots"
    hall.skip_to(CLOSES)
    assert hall.refusal(*hall.decryption(1)) == "election-void"


@each_ledger
def test_organiser_closes_early_in_public(ledger: str) -> None:
    hall = Hall(ledger).open()
    hall.vote(0, [0])
    assert hall.ledger.next_deadline(hall.now_state) == CLOSES
    hall.do(ORGANISER, Close(NAME))
    assert hall.ledger.next_deadline(hall.now_state) is None
    assert not hall.ledger.awaits_block(hall.now_state)
    status = hall.ask("election")
    assert (status["phase"], status["closed_early"], status["closes_at"]) == ("closed", True, hall.head.timestamp)
    assert hall.refusal(*hall.ballot(1, [0])) == "election-closed"


@pytest.mark.parametrize(("ledger", "more"), [("poll", {}), ("community", {}), ("community", {"contracts": True})])
def test_links_need_no_permission_and_can_do_nothing_else(ledger: str, more: dict[str, bool]) -> None:
    hall = Hall(ledger, permissions={"admin": [checksum_address(ORGANISER.address)], "send": []}, **more).open()
    election = Election(b"open", b"?", (b"a", b"b"), 0, 100, 0, ORGANISER.address)
    link, trustee = voter_link(0).key, account_key(trustee_secret(1))
    hall.do(ORGANISER, Open(election, (link.address, trustee.address)))
    hall.do(ORGANISER, announcement(name=b"other"))
    _, cast = hall.ballot(0, [0])
    for key, action in (
        (link, Vote(b"open", 0)),
        (link, Publish(NAME, (0, 0))),
        (link, cast._replace(name=b"other")),
        (trustee, Vote(b"open", 0)),
        (trustee, Close(NAME)),
        hall.ballot(5, [0]),
    ):
        assert hall.refusal(key, action) == "not-permitted"
    if ledger == "community":
        raw = sign_transaction(link, chain_id=hall.chain_id, nonce=0, to=MEMBER.address, data=encode_action(cast))
        with pytest.raises(Refused, match="lacks the permission send"):
            hall.pool.add(hall.ledger.decode(raw), hall.now_state)
    hall.do(link, cast)
    assert hall.count() == [[1, 0]]


def test_poll_refuses_a_block_with_a_failing_ballot() -> None:
    hall = Hall().open()
    copied = hall.sign(voter_link(1).key, hall.ballot(0, [0])[1])
    context = BlockContext(hall.head.number + 1, hall.head.timestamp, MINER, 0, 30_000_000)
    with pytest.raises(InvalidBlock, match="bad-proof"):
        hall.ledger.execute(context, [copied], StateJournal(hall.now_state), strict=True)


@each_ledger
def test_slow_check_follows_the_quick_rules_and_runs_once(ledger: str) -> None:
    hall = Hall(ledger).open()
    VERDICTS.clear()
    enrolled, unknown = (hall.sign(*hall.ballot(voter, [0])) for voter in (0, 5))
    assert hall.ledger.slow_check(unknown, hall.now_state) is None
    hall.ledger.slow_check(enrolled, hall.now_state)()
    assert hall.ledger.slow_check(enrolled, hall.now_state) is None
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(claims, "check_ballot", None)
        assert hall.refusal(*hall.ballot(5, [0])) == "not-enrolled"
        hall.pool.add(enrolled, hall.now_state)
        assert len(hall.mine().transactions) == 1


def test_cache_changes_no_state_and_no_verdict() -> None:
    def root_and_reason() -> tuple[bytes, str]:
        hall = Hall().open((2, 2))
        author, cast = hall.ballot(0, [0])
        hall.ledger.admit(hall.sign(author, cast), hall.now_state)
        reason = hall.refusal(voter_link(1).key, cast)
        hall.do(author, cast)
        return hall.head.state_root, reason

    cached = root_and_reason()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(ProofCheck, "digest", property(lambda _: object()))
        assert root_and_reason() == cached
    VERDICTS.clear()


def test_cache_is_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(claims, "GENERATION_BYTES", 10_000)
    verdicts, made = Verdicts(), [ProofCheck(bytes, (size,)) for size in range(800, 900)]
    assert [len(verdicts.require(claim)) for claim in made] == list(range(800, 900))
    assert 10 <= sum(map(verdicts.knows, made)) <= 20


@each_ledger
def test_name_is_unique_among_all_elections(ledger: str) -> None:
    hall = Hall(ledger).announce()
    election = Election(NAME, b"?", (b"a", b"b"), 0, 100, 0, ORGANISER.address)
    assert hall.refusal(ORGANISER, Open(election, ())) == "election-exists"
    hall.do(ORGANISER, Open(election._replace(name=b"open"), ()))
    assert hall.refusal(ORGANISER, announcement(name=b"open")) == "election-exists"
    assert hall.refusal(ORGANISER, announcement(name=b"past", closes=hall.head.timestamp)) == "election-closed"
    assert hall.refusal(voter_link(0).key, announcement(name=b"own")) == "no-organiser"
    hall.do(ORGANISER, announcement(name=b"twin"))
    assert hall.ledger.query("secret_election", ["twin"], hall.now_state)["uuid"] != hall.ask("election")["uuid"]


@each_ledger
@pytest.mark.parametrize("parameters", [{"secretBallots": False}, {"rules": 2}])
def test_chain_without_the_parameter_has_no_secret_ballots(ledger: str, parameters: dict[str, object]) -> None:
    hall = Hall(ledger, **parameters)
    with pytest.raises(Refused, match="secretBallots"):
        hall.sign(ORGANISER, announcement())
    with pytest.raises(Misuse, match="has no query"):
        hall.ask("election")


def test_parameter_changes_neither_genesis_state_nor_simulations() -> None:
    genesis = make_genesis()
    older = Poll(genesis.chain_id, parameters={**genesis.ledger_parameters, "secretBallots": False})
    assert ledger_of(genesis).genesis(genesis.alloc) == older.genesis(genesis.alloc)
    with pytest.raises(Refused, match="secretBallots"):
        older.decode(sign_action(ORGANISER, chain_id=genesis.chain_id, nonce=0, action=announcement()))
    assert "secretBallots" not in make_ledger_parameters(SimConfig(ledger="poll"))


def test_action_outside_the_limits_is_refused() -> None:
    many = tuple(f"answer {number}" for number in range(32))
    for action in (
        *(announcement(**{field: 0}) for field in ("version", "minimum", "threshold", "closes")),
        announcement(name=b"Board"),
        announcement(title=""),
        announcement(description="two\nlines"),
        announcement(threshold=2),
        announcement(trustees=trustees_of(17)),
        announcement(trustees=(("Ann", ADDRESSES[0]), ("Ann ", ADDRESSES[1]))),
        announcement(trustees=(("Ann", ADDRESSES[0]), ("Bo", ADDRESSES[0]))),
        *(announcement(questions=questions) for questions in ((), (CHAIR,) * 17, (Question("?", many),) * 4)),
        *(announcement(questions=(CHAIR._replace(**wrong),)) for wrong in ({"most": 3}, {"least": 2}, {"blank": 2})),
        announcement(questions=(Question("?", ("Ann", "\u0410nn")),)),
        Invite(NAME, ((ADDRESSES[0], 0),)),
        Invite(NAME, ((ADDRESSES[0], 1), (ADDRESSES[0], 1))),
        Replace(NAME, ((ADDRESSES[0], ADDRESSES[1]), (ADDRESSES[2], ADDRESSES[1]))),
    ):
        with pytest.raises(Refused, match=r"bad-|accepted|not |twice|same|closes"):
            decode_action(encode_action(action), ORGANISER.address)


def test_damaged_action_is_refused_or_executed_without_another_error() -> None:
    hall, draw, refused = Hall(), random.Random(1), 0
    sample = sample_election(size=2, threshold=1)
    keys = [ORGANISER, *(voter_link(number).key for number in range(3))]
    keys += [key for number in (1, 2) for key in (trustee_link(number).key, account_key(trustee_secret(number)))]
    for true in sample.sent:
        key = next(key for key in keys if key.address == true.sender)
        sign = partial(sign_transaction, key, chain_id=hall.chain_id, nonce=true.nonce, to=POLL_ADDRESS, gas=10**7)
        action = decode_action(true.detail.data, true.sender)
        if type(action).__name__ == "Decrypt":
            hall.skip_to(CLOSES)
        for _ in range(25):
            data = bytearray(true.detail.data)
            data[draw.randrange(min(len(data), draw.choice((60, 10**6))))] = draw.randrange(256)
            try:
                raw = hall.ledger.decode(sign(data=bytes(data))).raw
            except Refused:
                refused += 1
            else:
                hall.chain.check(hall.chain.build(hall.head, Draft(hall.head.timestamp, MINER, transactions=(raw,))))
        hall.do(key, action)
    assert 0 < refused < 25 * len(sample.sent)


def test_queries_are_paged(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(queries, "PAGE_CIPHERTEXTS", 4)
    hall = Hall().open()
    hall.vote(2, [0])
    first, second = hall.ask("ballots", 0), hall.ask("ballots", 2)
    assert (len(first["entries"]), first["next"], second["next"]) == (2, 2, None)
    assert hall.ask("receipt", second["entries"][0]["receipt"])["counts"]
    assert hall.ask("receipt", "unknown") is hall.ask("voter", ADDRESSES[5]) is None
    assert hall.ask("voters", 10**30) == {"entries": [], "next": None}
    with pytest.raises(Misuse, match="a number from 0"):
        hall.ask("voters", -1)


@pytest.mark.parametrize("ledger", ["poll", "community"])
def test_mempool_refuses_answers_and_trustees_that_differ_only_in_later_marks(ledger):
    twins = ("x\U0001e08f\u0334", "x\u0334\U0001e08f")
    trustees = tuple((name, link) for name, (_, link) in zip(twins, trustees_of(2), strict=True))
    hall = Hall(ledger)
    for action in (
        announcement(questions=(CHAIR, Question("Vice?", twins))),
        announcement(trustees=trustees),
        Restart(NAME, 1, trustees),
    ):
        transaction = hall.sign(ORGANISER, action)
        with pytest.raises(Refused, match="look the same"):
            hall.ledger.admit(transaction, hall.now_state)
