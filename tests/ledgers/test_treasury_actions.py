"""The classes of the treasury's actions, and their lines of text (TRE-8)."""

from typing import get_args

import pytest

from raclette.ledgers.community.treasury import actions

ONE, TWO, KEY = b"\x01" * 20, b"\x02" * 20, b"\x03" * 33
WORDS = {
    actions.Issue(amount=5): ("issue", 5),
    actions.Invite(amount=5, until=7, tickets=(ONE, TWO)): ("invite", 5, 7, ONE, TWO),
    actions.Join(member=ONE): ("join", ONE),
    actions.Recover(old=ONE, new=TWO): ("recover", ONE, TWO),
    actions.Recover(old=ONE, new=TWO, not_before=0): ("recover", ONE, TWO, 0),
    actions.Refuse(): ("refuse",),
    actions.Cancel(old=ONE): ("cancel", ONE),
    actions.Claim(old=ONE, public_key=KEY): ("claim", ONE, KEY),
}


@pytest.mark.parametrize(("action", "words"), WORDS.items())
def test_action_is_written_as_its_words_and_read_from_them(action, words):
    assert actions.words_of(action) == words
    assert actions.parse_action(actions.encode_action(*words)) == action


def test_every_action_has_an_example():
    assert set(map(type, WORDS)) == set(get_args(actions.Action))
