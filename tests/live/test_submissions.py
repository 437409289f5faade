"""Tests of transaction submission by concurrent clients: batching, individual results, and node failures."""

import asyncio
from collections.abc import Sequence

import pytest
from live_stubs import decode

from raclette.chain.ledger import Transaction
from raclette.live.effects import EffectQueue
from raclette.live.submissions import Submissions
from raclette.primitives.errors import Refused


def test_concurrent_submissions_are_batched_and_get_individual_results() -> None:
    taken: list[list[bytes]] = []

    def judge(raw: bytes) -> Transaction:
        if raw == b"bug":
            raise KeyError("a ledger's own fault")
        return decode(raw)

    def submit(transactions: Sequence[Transaction]) -> list[Refused | None]:
        taken.append([one.raw for one in transactions])
        return [Refused("poor", "0 of 5") if one.raw == b"poor" else None for one in transactions]

    async def story() -> list[object]:
        desk = Submissions(judge, submit, [], lambda: False, threaded=False)  # type: ignore[arg-type]
        hasty = asyncio.create_task(desk.submit(b"sent and gone"))
        clients = [asyncio.create_task(desk.submit(raw)) for raw in (b"one", b"no", b"bug", b"poor", b"two")]
        await asyncio.sleep(0)
        hasty.cancel()
        return await asyncio.gather(*clients, return_exceptions=True)

    one, no, bug, poor, two = asyncio.run(story())
    assert taken == [[b"sent and gone", b"one", b"poor", b"two"]]
    assert (one, two) == (decode(b"one").hash, decode(b"two").hash)
    assert isinstance(bug, KeyError)
    assert [refusal.reason for refusal in (no, poor) if isinstance(refusal, Refused)] == ["bad-transaction", "poor"]


def test_waiting_clients_get_the_error_when_the_node_fails() -> None:
    def submit(transactions: Sequence[Transaction]) -> list[Refused | None]:
        raise OSError("the disk is gone")

    async def story() -> list[object]:
        desk = Submissions(decode, submit, [], lambda: True, threaded=False)  # type: ignore[arg-type]
        return await asyncio.wait_for(asyncio.gather(*map(desk.submit, (b"one", b"two")), return_exceptions=True), 10)

    assert [str(answer) for answer in asyncio.run(story())] == ["the disk is gone"] * 2


@pytest.mark.parametrize("is_alone", [True, False])
def test_submission_is_not_acknowledged_if_its_effects_fail(is_alone: bool) -> None:
    failures: list[BaseException] = []

    def fail(effect: str) -> None:
        raise OSError("the disk is gone")

    async def story() -> None:
        effects = EffectQueue[str](fail, lambda: None, failures.append)

        def submit(transactions: Sequence[Transaction]) -> list[Refused | None]:
            effects.add(["kept"])
            return [None for _ in transactions]

        desk = Submissions(decode, submit, effects, lambda: bool(failures), threaded=False)  # type: ignore[arg-type]
        with pytest.raises(Refused, match="the node has stopped"):
            await (desk.submit(b"one") if is_alone else desk.submit_many([b"one", b"two"]))

    asyncio.run(story())


def test_ledger_error_in_one_transaction_does_not_affect_the_batch() -> None:
    def judge(raw: bytes) -> Transaction:
        return decode(raw) if raw != b"bug" else decode(None)  # type: ignore[arg-type]

    async def story() -> list[bytes | Refused]:
        def submit(transactions: Sequence[Transaction]) -> list[Refused | None]:
            return [None for _ in transactions]

        desk = Submissions(judge, submit, [], lambda: False, threaded=False)  # type: ignore[arg-type]
        return await desk.submit_many([b"one", b"bug", b"two"])

    one, bug, two = asyncio.run(story())
    assert (one, two) == (decode(b"one").hash, decode(b"two").hash)
    assert isinstance(bug, Refused)
    assert bug.reason == "ledger-failed"
