"""Tests that every released command, option, RPC method, setting, scenario key, route and Python name still exists."""

import pytest
from released_names import offered, released

from raclette import __version__


@pytest.mark.slow
def test_no_released_name_is_lost():
    assert sorted(released()[1] - offered()) == []


def test_list_has_the_names_of_this_release():
    assert released()[0] == __version__, "run `make released-names`"
