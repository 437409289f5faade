"""Tests of the client library of secret elections: links, finality, and verification against a false or pruned node."""

import tarfile
from collections.abc import Callable
from io import BytesIO
from typing import Any

import pytest
from secret_client import archive_of, run
from secret_world import (
    CLOSES,
    NAME,
    ORGANISER,
    SAMPLE_RESULT,
    Hall,
    credential,
    sample_election,
    secret_of,
    trustee_link,
    trustee_secret,
    voter_link,
)

from raclette.ledgers.poll.limits import WEIGHT_MAX
from raclette.ledgers.poll.secret import queries
from raclette.ledgers.poll.secret.actions import Replace
from raclette.primitives.errors import Misuse, Refused
from raclette.wallet.rpc_errors import RpcError
from raclette.wallet.secret_elections import trustee, voter
from raclette.wallet.secret_elections.links import Link, parse_link
from raclette.wallet.secret_elections.session import Session
from raclette.wallet.secret_elections.verification import verify

pytestmark = pytest.mark.slow


async def reason_of(work: Any) -> str:
    with pytest.raises(Refused) as refused:
        await work
    return refused.value.reason


def pruned(method: str, parameters: tuple[Any, ...], answer: Any) -> Any:
    if method == "debug_getRawBlock":
        raise RpcError(4444, "pruned history unavailable")
    return answer


def test_link_is_parsed_and_its_secret_is_in_no_message() -> None:
    link = Link.new("board")
    url = link.url("https://vote.example.org/chain/")
    assert url == f"https://vote.example.org/chain/elections/board/vote#{link.secret}"
    assert (
        parse_link(f" <{url}>\n")
        == parse_link(url.replace("#", "?from=mail#"))
        == ("https://vote.example.org/chain", link)
    )
    assert link.secret not in repr(link)
    for wrong in (url[:-1], url[:-1] + "0", url.partition("#")[0], link.secret):
        with pytest.raises(Misuse, match=r"give the whole link|accepted: 22 letters") as error:
            parse_link(wrong)
        assert link.secret[:10] not in str(error.value)


def test_voter_learns_why_a_link_cannot_vote() -> None:
    hall = Hall().open()
    hall.do(ORGANISER, Replace(NAME, ((voter_link(1).key.address, voter_link(4).key.address),)))

    async def story(session: Session) -> None:
        await voter.vote(session, voter_link(0), credential(0), [[0]])
        counted = await voter.vote(session, voter_link(0), credential(0).replace("-", " "), [[1]])
        assert (counted.block, hall.ask("receipt", counted.receipt)["counts"]) == (hall.finalized.number, True)
        assert await reason_of(voter.vote(session, voter_link(2), credential(2), [[0, 1]])) == "bad-choice"
        reasons = [await reason_of(voter.check_link(session, voter_link(number))) for number in (0, 1, 5)]
        assert reasons == ["link-used", "link-replaced", "not-enrolled"]
        hall.skip_to(CLOSES)
        assert await reason_of(voter.check_link(session, voter_link(2))) == "election-closed"
        assert await reason_of(Session(session.client, "other").status()) == "unknown-election"

    run(hall, story)
    assert run(Hall(secretBallots=False), lambda session: reason_of(session.status())) == "no-secret-ballots"


def test_ballot_is_not_called_counted_before_its_block_is_final() -> None:
    hall = Hall().open()
    hall.vote(0, [0])

    async def story(session: Session) -> None:
        session.patience, transaction = 0, "0x" + hall.sent[-1].hash.hex()
        assert await reason_of(session.confirm(transaction)) == "not-final"
        assert await reason_of(session.confirm("0x" + "00" * 32)) == "dropped"
        hall.finalise()
        assert await session.confirm(transaction) == hall.head.number

    run(hall, story)


def test_trustee_notices_that_its_link_was_used() -> None:
    hall = Hall().announce(size=3, threshold=2)
    hall.do(*hall.contribution(1, secret=secret_of("organiser")))
    hall.finalise()
    assert run(hall, lambda one: reason_of(trustee.advance(one, trustee_link(1), trustee_secret(1)))) == "link-used"


def test_trustee_notices_that_its_message_was_sent_for_another_account() -> None:
    hall = Hall().announce()
    link, pending = hall.contribution(1)
    hall.do(link, pending._replace(account=ORGANISER.address))
    hall.finalise()
    assert run(hall, lambda one: reason_of(trustee.advance(one, trustee_link(1), trustee_secret(1)))) == "link-used"


def test_voter_and_trustee_refuse_a_status_that_contradicts_the_key_or_the_questions() -> None:
    hall, other = Hall().open(size=2, threshold=2), Hall().open().ask("election")
    hall.finalise()
    lies: list[Callable[[Any], object]] = [
        lambda found: reverse(found["questions"][0]["answers"]),
        lambda found: found.update(election=other["election"]),
        lambda found: found.update(election=other["election"], fingerprint=other["fingerprint"]),
        lambda found: found.update(threshold=3),
        lambda found: found["trustees"][0].update(fingerprint="0000 " * 4 + "0000"),
        lambda found: found.pop("title"),
    ]

    async def story(session: Session) -> None:
        for lie in lies:
            session.client.change = lying("election", lie, is_pruned=False)
            assert await reason_of(voter.vote(session, voter_link(0), credential(0), [[0]])) == "verification-failed"
            assert (
                await reason_of(trustee.advance(session, trustee_link(1), trustee_secret(1))) == "verification-failed"
            )

    run(hall, story)


def test_search_for_the_counts_is_bounded_whatever_weight_the_node_states() -> None:
    hall = Hall().open()
    hall.vote(0, [0])
    hall.skip_to(CLOSES)
    hall.do(*hall.decryption(1))
    hall.finalise()
    change = lying("election", lambda found: found.update(voted_weight=WEIGHT_MAX + 1), is_pruned=False)
    assert run(hall, lambda one: reason_of(trustee.publish(one, ORGANISER)), change) == "verification-failed"


def test_trustee_decrypts_only_the_final_sum_after_a_reorganisation_at_closing() -> None:
    hall = Hall().open()
    hall.vote(0, [0])
    hall.finalise()
    fork = hall.head
    hall.vote(1, [1])
    hall.skip_to(CLOSES)
    lost = hall.decryption(1)

    async def story(session: Session) -> None:
        assert hall.ask("election")["phase"] == "closed"
        assert await reason_of(trustee.decrypt(session, trustee_secret(1))) == "not-closed"
        assert await reason_of(trustee.decrypt(session, trustee_secret(1), await verify(session))) == "not-closed"
        hall.skip_to(CLOSES, on=fork)
        hall.finalise()
        assert hall.refusal(*lost) == "bad-proof"
        assert await reason_of(trustee.decrypt(session, secret_of("other"))) == "no-trustee"
        assert (await trustee.decrypt(session, trustee_secret(1)))["result"] == [[1, 0]]

    run(hall, story)


def swap(items: list[Any], first: int, second: int, field: str) -> None:
    items[first][field], items[second][field] = items[second][field], items[first][field]


def reverse(items: list[Any]) -> None:
    items[:] = items[::-1]


# For each query, changes of its answer. Those of `STATE_LIES` are found without blocks.
STATE_LIES: list[tuple[str, Callable[[Any], object]]] = [
    ("election", lambda found: reverse(found["result"][1])),
    ("election", lambda found: found["result"][1].insert(0, found["result"][0].pop())),
    ("election", lambda found: found.update(title="Another")),
    ("election", lambda found: found.update(minimum=4)),
    ("election", lambda found: found.update(voted=4)),
    ("election", lambda found: swap(found["trustees"], 0, 1, "fingerprint")),
    ("ceremony", lambda found: reverse(found[2])),
    ("ballots", lambda found: found["entries"].pop(0)),
    ("ballots", lambda found: swap(found["entries"], 0, 1, "weight")),
    ("ballots", lambda found: swap(found["entries"], 0, 1, "account")),
    ("ballots", lambda found: swap(found["entries"], 0, 1, "receipt")),
    ("ballots", lambda found: found["entries"][0].update(ballot="{}")),
    ("tally", lambda found: reverse(found["sum"][1])),
    ("tally", lambda found: swap(found["decryptions"], 0, 1, "decryption_proofs")),
    ("tally", lambda found: found["decryptions"].pop()),
]
HISTORY_LIES: list[tuple[str, Callable[[Any], object]]] = [
    ("election", lambda found: found.update(closed_early=True)),
    ("election", lambda found: swap(found["trustees"], 0, 1, "name")),
    ("ballots", lambda found: found["entries"][3].update(account="0x" + "11" * 20)),
    ("casts", lambda found: found["entries"].pop(1)),
    ("casts", lambda found: swap(found["entries"], 0, 2, "sender")),
    ("casts", lambda found: found["entries"][3].update(time=CLOSES)),
]


def lying(query: str, lie: Callable[[Any], object], *, is_pruned: bool) -> Any:
    def change(method: str, parameters: tuple[Any, ...], answer: Any) -> Any:
        if parameters[:1] == (f"secret_{query}",):
            lie(answer)
        return pruned(method, parameters, answer) if is_pruned else answer

    return change


def lies_fail(lies: list[tuple[str, Callable[[Any], object]]], *, is_pruned: bool) -> None:
    async def story(session: Session) -> None:
        for query, lie in lies:
            session.client.change = lying(query, lie, is_pruned=is_pruned)
            assert await reason_of(verify(session)) == "verification-failed"

    run(sample_election(), story)


def test_verification_refuses_false_state() -> None:
    lies_fail(STATE_LIES, is_pruned=True)


def test_verification_refuses_state_that_the_blocks_contradict() -> None:
    lies_fail(HISTORY_LIES, is_pruned=False)


def test_trustee_does_not_decrypt_a_single_ballot_that_is_presented_as_the_sum() -> None:
    hall = Hall().open()
    hall.vote(0, [0])
    single = hall.ask("tally")
    hall.vote(1, [1])
    hall.skip_to(CLOSES)
    hall.finalise()
    change = lying("tally", lambda found: found.update(single), is_pruned=True)
    assert run(hall, lambda one: reason_of(trustee.decrypt(one, trustee_secret(1))), change) == "verification-failed"


def test_pruned_node_names_what_is_unverified_and_exports_the_last_ballots(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(queries, "PAGE_ENTRIES", 3)
    monkeypatch.setattr(queries, "PAGE_CIPHERTEXTS", 18)
    hall = sample_election("community")
    whole, partial = run(hall, verify), run(hall, verify, pruned)
    assert whole.board.status["result"] == partial.board.status["result"] == SAMPLE_RESULT
    assert whole.lacks is None
    assert "pruned block 1" in partial.lacks
    assert "Not verified: the signatures" in partial.lacks
    for audit, count in ((whole, 4), (partial, 3)):
        archive = archive_of(audit)
        with tarfile.open(fileobj=BytesIO(archive)) as tar:
            assert tar.getnames()[0] == "BELENIOS"
        assert archive.count(b'"type":"Ballot"') == count
