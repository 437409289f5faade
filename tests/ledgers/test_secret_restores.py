"""Tests of a secret election with two histories: the trustee's record of its sum, and the restore's warnings."""

from pathlib import Path
from typing import Any

import pytest
from secret_client import run
from secret_world import CLOSES, Hall, trustee_secret

from raclette.cli.nodes.restored_state import restored_lines, restored_state
from raclette.primitives.errors import Refused
from raclette.wallet.secret_elections import trustee
from raclette.wallet.secret_elections.decrypted_sums import claim_sum

pytestmark = pytest.mark.slow


def closed_with(*choices: int) -> Hall:
    """Return a history of the sample election. Equal choices give equal ballots, since a hall's entropy is seeded."""
    hall = Hall().open()
    for voter, choice in enumerate(choices):
        hall.vote(voter, [choice])
    hall.skip_to(CLOSES)
    hall.finalise()
    return hall


def count(hall: Hall, wallet: Path, **options: Any) -> Any:
    return run(hall, lambda session: trustee.decrypt(session, trustee_secret(1), wallet=wallet), **options)["result"]


def stop_at_sending(method: str, parameters: tuple[Any, ...], answer: Any) -> Any:
    if method == "eth_sendRawTransaction":
        raise InterruptedError
    return answer


@pytest.mark.parametrize("other", [(0,), (0, 0)], ids=["lost ballot", "same turnout"])
def test_trustee_decrypts_only_the_sum_of_its_first_attempt(tmp_path: Path, other: tuple[int, ...]) -> None:
    with pytest.raises(InterruptedError):
        count(closed_with(0, 1), tmp_path, change=stop_at_sending)
    with pytest.raises(Refused, match="already decrypted another sum of board"):
        count(closed_with(*other), tmp_path, change=stop_at_sending)
    assert count(closed_with(0, 1), tmp_path) == [[1, 1]]


def test_trustee_sends_nothing_that_it_cannot_record(tmp_path: Path) -> None:
    (tmp_path / "decrypted").touch()
    with pytest.raises(Refused, match="cannot be recorded"):
        count(closed_with(0), tmp_path, change=stop_at_sending)


def test_wallet_records_elections_of_one_name_apart(tmp_path: Path) -> None:
    board = run(closed_with(0), trustee.review).board
    claim_sum(tmp_path, bytes(20), board)
    claim_sum(tmp_path, bytes(20), board._replace(status=board.status | {"uuid": "next"}, sum=b"other"))
    assert len(list((tmp_path / "decrypted").iterdir())) == 2


def test_restore_warns_of_a_second_count_and_revived_links_unless_voting_had_ended() -> None:
    voting, closed = (" ".join(restored_lines(restored_state(one.chain))) for one in (Hall().open(), closed_with(0)))
    assert "Election board (closed" in closed
    for warning in ("second count reveals votes", "raclette election cancel board", "can vote again"):
        assert warning in voting
        assert warning not in closed
