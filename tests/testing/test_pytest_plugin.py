"""Tests of the pytest plugin: it restores chains when a fixture's scope ends, and not before."""

import pytest

SCOPES = """
import pytest

RICH = 10_000 * 10**18


@pytest.fixture
def token(chain):
    return chain.deploy("Token", "Cheese", "CHS")


@pytest.fixture(scope="session")
def settings():
    return {"amount": 5}


def test_late_fixture_without_changes_keeps_what_the_test_has_made(chain, token, request):
    token.mint(chain.accounts[1], request.getfixturevalue("settings")["amount"])
    assert token.balanceOf(chain.accounts[1]) == 5


def test_state_of_an_earlier_test_is_gone(chain):
    assert chain.height == 0


@pytest.fixture(scope="class")
def poor(chain):
    before = chain.accounts[0].balance
    chain.accounts[0].balance = 5
    yield
    chain.accounts[0].balance = before + 1


class TestPoor:
    def test_fixture_of_a_class_holds(self, chain, poor):
        assert chain.accounts[0].balance == 5
        chain.accounts[0].balance = 6

    def test_fixture_of_a_class_still_holds(self, chain):
        assert chain.accounts[0].balance == 5


def test_fixture_of_a_class_is_undone_after_the_class(chain):
    assert chain.accounts[0].balance == RICH


@pytest.fixture(scope="module")
def deployed(chain):
    return chain.deploy("Token", "Late", "LAT")


class TestLate:
    def test_late_fixture_of_a_module_is_made_after_changes_of_the_test(self, chain, token, request):
        late = request.getfixturevalue("deployed")
        assert (token.name(), late.name(), chain.height) == ("Cheese", "Late", 2)
        late.mint(chain.accounts[1], 5)

    def test_late_fixture_of_a_module_outlasts_its_first_test(self, chain, deployed):
        assert (deployed.name(), deployed.totalSupply(), chain.height) == ("Late", 0, 2)
"""

AFTER = """
def test_fixture_of_a_module_is_undone_after_the_module(chain):
    assert (chain.height, chain.accounts[0].nonce) == (0, 0)


def test_a_snapshot_reverted_by_a_test_does_not_prevent_the_restoration(chain):
    first = chain.request("evm_snapshot")
    chain.mine(2)
    assert chain.request("evm_revert", first)


def test_chain_is_restored_after_that(chain):
    assert chain.height == 0
"""

ORDER = """
import pytest


@pytest.fixture(scope="module")
def late(chain):
    return chain.deploy("Token", "Late", "LAT")


@pytest.fixture
def early(chain):
    token = chain.deploy("Token", "Early", "EAR")
    yield token
    assert token.totalSupply() == 5
    token.mint(chain.accounts[1], 1)


@pytest.fixture(scope="module", params=["A", "B"])
def kind(chain, request):
    return chain.deploy("Token", request.param, request.param)


def test_teardown_of_a_test_with_a_late_fixture_sees_what_the_test_did(chain, early, request):
    request.getfixturevalue("late")
    early.mint(chain.accounts[1], 5)


def test_changes_of_that_teardown_are_undone(chain, late):
    assert chain.height == 2


def test_former_value_of_a_parametrised_fixture_is_undone(chain, kind):
    assert chain.height == 3
"""

REFUSED = """
import pytest


def pytest_configure(config):
    raise pytest.UsageError("set DATABASE_URL first")
"""


def run(folder, **files):
    for name, text in files.items():
        (folder / f"{name}.py").write_text(text)
    return pytest.main(["-q", "-p", "no:cacheprovider", "-p", "no:xdist", "--rootdir", str(folder), str(folder)])


@pytest.mark.slow
def test_plugin_restores_chains_when_the_scope_of_a_fixture_ends(tmp_path, capsys):
    assert run(tmp_path, test_scopes_one=SCOPES, test_scopes_two=AFTER, test_order=ORDER) == 0, capsys.readouterr().out


def test_plugin_keeps_the_message_of_a_refused_configuration(tmp_path, capsys):
    status, said = run(tmp_path, conftest=REFUSED, test_any="def test_any(): pass"), capsys.readouterr()
    assert status == pytest.ExitCode.USAGE_ERROR
    assert "set DATABASE_URL first" in said.err
    assert "Traceback" not in said.err + said.out
