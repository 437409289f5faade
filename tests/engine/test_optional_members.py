"""Tests of the engine contract's optional members and message traits, with duck-typed engines and messages."""

from types import SimpleNamespace

import pytest

from raclette.engine.contract import OptionalMembers, optional_members
from raclette.engine.message import counts_as_vote, only_decides_block
from raclette.protocols.kit import Word, message


def test_optional_members_have_defaults() -> None:
    assert optional_members(object()) == OptionalMembers(None, None, None, False, None, False)


def test_optional_members_are_read_through_a_wrapper_and_follow_changes() -> None:
    inner = SimpleNamespace(gathers=True, light_fork_max=0, carried={}.get)

    class Wrapper:
        def __getattr__(self, name: str) -> object:
            return getattr(inner, name)

    wrapper = Wrapper()
    assert optional_members(wrapper) == OptionalMembers(gathers=True, light_fork_max=0, carried=inner.carried)
    inner.light_fork_max = 7
    assert optional_members(wrapper).light_fork_max == 7


@pytest.mark.parametrize(
    ("kind", "traits"),
    [
        *((kind, (True, False)) for kind in ("vote", "dummy", "finalize")),
        *((kind, (True, True)) for kind in ("prepare", "commit")),
        *((kind, (False, True)) for kind in ("pre-prepare", "committed")),
        ("proposal", (False, False)),
    ],
)
def test_message_traits_follow_the_kind_unless_declared(kind: str, traits: tuple[bool, bool]) -> None:
    plain = SimpleNamespace(kind=kind)
    assert (counts_as_vote(plain), only_decides_block(plain)) == traits
    declared = SimpleNamespace(kind=kind, counts_as_vote=not traits[0], only_decides_block=not traits[1])
    assert (not counts_as_vote(declared), not only_decides_block(declared)) == traits


def test_kit_word_of_any_kind_counts_as_vote() -> None:
    @message
    class Echo(Word):
        pass

    assert (counts_as_vote(Echo(1)), only_decides_block(Echo(1))) == (True, False)
