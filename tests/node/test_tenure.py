"""Tests of a `pbft` primary's tenure on whole nodes (PBFT-80 to PBFT-85)."""

from dataclasses import replace
from itertools import count

import pytest
from cluster import Cluster

from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transfer
from raclette.engine.effects import Send
from raclette.engine.events import Received
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols import find_protocol
from raclette.protocols.pbft.messages import NewView, Status
from raclette.sim.config import with_defaults

TENURE_S = 20
TIMEOUT_MS = 2_000


class Network(Cluster):
    """A cluster with a client that pays from account 0."""

    def __init__(self, replicas: int = 4, **parameters: int) -> None:
        super().__init__(replicas)
        self.genesis = replace(self.genesis, protocol_parameters={**self.genesis.protocol_parameters, **parameters})
        self._nonces = count()

    def payment(self, account: int, nonce: int) -> bytes:
        fee = 100 * max(1, self.node(len(self.nodes) - 1).chain.genesis.base_fee)
        chain_id = self.genesis.chain_id
        return sign_transfer(sample_key(account), chain_id=chain_id, nonce=nonce, to=bytes(20), value=1, fee=fee)

    def pay(self, seconds: int) -> None:
        """Submit a payment a second to node 0, and require that each is final there before the next."""
        for _ in range(seconds):
            height = self.node(0).chain.finalized.number
            self.submit(0, self.payment(0, next(self._nonces)))
            self.run(1_000)
            assert self.node(0).chain.finalized.number > height

    def states(self, key: str, *indexes: int) -> set[object]:
        return {self.node(index).engine.status()[key] for index in indexes or range(len(self.nodes))}

    def given_up(self, *indexes: int) -> set[int]:
        return {self.node(index).engine.health_report().leaders_given_up for index in indexes}


@pytest.mark.slow
def test_calm_views_last_a_whole_tenure_and_count_as_no_failure() -> None:
    network = Network()
    network.start()
    for view in range(3):
        network.pay(TENURE_S - 1)
        assert network.states("view") == {view}
        network.pay(2)
        assert network.states("view") == {view + 1}
        assert network.states("view_timeout_ms") == {TIMEOUT_MS}
    assert network.given_up(0, 1, 2, 3) == {0}


@pytest.mark.slow
def test_crashed_primary_counts_as_a_failure() -> None:
    network = Network()
    network.start()
    network.pay(TENURE_S + 2)
    network.crash(1)
    network.submit(0, network.payment(1, 0))
    network.run(TIMEOUT_MS + 500)
    assert network.states("view", 0, 2, 3) == {2}
    assert network.given_up(0, 2, 3) == {1}


@pytest.mark.slow
def test_restarted_replica_follows_a_routine_change_without_counting_a_failure() -> None:
    network = Network()
    network.start()
    network.pay(TENURE_S // 2)
    network.crash(3)
    network.start(3)
    network.pay(TENURE_S // 2 + 2)
    assert network.states("view") == {1}
    assert network.states("view_timeout_ms") == {TIMEOUT_MS}
    assert network.given_up(3) == {0}


@pytest.mark.slow
@pytest.mark.parametrize(("tenure_ms", "is_final"), [(TENURE_S * 1_000, True), (0, False)])
def test_primary_that_orders_only_its_own_payments_is_replaced(tenure_ms: int, is_final: bool) -> None:
    network = Network(tenure_ms=tenure_ms)
    network.start()
    network.node(0).transactions.received = lambda peer, transactions: None
    omitted = network.payment(1, 0)
    network.submit(1, omitted)
    network.pay(TENURE_S + 2)
    chain = network.node(1).chain
    blocks = [chain.block(chain.canonical(number).hash) for number in range(chain.finalized.number + 1)]
    assert any(omitted in block.transactions for block in blocks) == is_final


@pytest.mark.slow
def test_validator_that_is_down_is_skipped() -> None:
    network = Network()
    network.start(0, 2, 3)
    network.pay(TENURE_S + 2)
    assert network.states("view", 0, 2, 3) == {2}
    assert network.given_up(0, 2, 3) == {0}


@pytest.mark.slow
def test_validator_that_lags_is_skipped() -> None:
    network = Network()
    network.keep = lambda sender, receiver, sent: receiver != 2  # it sends its STATUS, but learns of no block
    network.start()
    network.pay(2 * TENURE_S + 3)
    assert network.states("view", 0, 1, 3) == {3}
    assert network.given_up(0, 1, 3) == {0}


@pytest.mark.slow
def test_replica_joins_a_single_view_change_near_the_end_of_the_tenure() -> None:
    network = Network()
    network.start(0).run(1_500).start(1, 2, 3)  # so the tenure ends 1.5 s earlier at node 0
    network.pay(TENURE_S)
    assert network.states("view") == {1}
    assert network.states("active") == {True}


@pytest.mark.slow
def test_new_view_is_repeated_by_three_replicas_and_by_more_while_it_is_still_missing() -> None:
    network = Network(replicas=10)
    network.start().run(TENURE_S * 1_000)
    network.pay(1)
    assert network.states("view") == {1}
    asker, status = network.signers[5].public_key, Status(view=1, active=False, final=1, tip=0, low=0)

    def repeaters(seconds_later: int) -> list[int]:
        event = Received(network.now + seconds_later * SECOND, asker, status)
        effects = {index: network.node(index).engine.inner.handle(event) for index in range(10) if index != 5}
        return [
            index
            for index, some in effects.items()
            if any(isinstance(effect, Send) and isinstance(effect.message, NewView) for effect in some)
        ]

    assert repeaters(1) == [6, 7, 8]
    assert repeaters(2) == [0, 1, 6, 7, 8, 9]
    assert len(repeaters(3)) == 9


@pytest.mark.slow
def test_single_view_change_does_not_end_a_view_without_a_block() -> None:
    network = Network()
    network.start().run(2 * TENURE_S * 1_000)
    liar = network.node(3).engine.inner.core
    change = liar.own_view_change(10**9, None, None, liar.me)
    for index in range(3):
        network.node(index).engine.inner.handle(Received(network.now, network.signers[3].public_key, change))
    assert network.states("view") == {0}


@pytest.mark.slow
@pytest.mark.parametrize(("replicas", "tenure_ms", "doublings"), [(4, 20_000, 0), (10, 20_000, 2), (4, 0, 1)])
def test_failures_of_f_primaries_lengthen_no_tenure_and_the_first_no_timeout(replicas, tenure_ms, doublings) -> None:
    faults = (replicas - 1) // 3
    network = Network(replicas, tenure_ms=tenure_ms)
    network.start(*range(faults, replicas))
    network.submit(faults, network.payment(0, 0))
    timeouts, tenures = set(), set()
    while not network.node(faults).chain.finalized.number:
        network.run(1)
        timeouts |= network.states("view_timeout_ms", faults)
        tenures.add(network.node(faults).engine.inner.tenure._length)
    assert max(timeouts) == TIMEOUT_MS << doublings
    assert len(tenures) == 1


@pytest.mark.slow
def test_timeout_and_tenure_grow_once_more_than_f_primaries_have_failed() -> None:
    network = Network()
    network.keep = lambda sender, receiver, sent: sent.kind != "pre-prepare"
    network.start()
    network.submit(0, network.payment(0, 0))
    network.run(2 * TIMEOUT_MS + 1_000)
    assert network.states("view") == {2}
    assert network.states("view_timeout_ms") == {2 * TIMEOUT_MS}
    network.run(2 * TIMEOUT_MS)
    assert network.node(0).engine.inner.tenure._length == 4 * 4 * TIMEOUT_MS * MILLISECOND


@pytest.mark.parametrize("members", [4, 22, 101])
@pytest.mark.parametrize("block_interval_s", [2, 10, 600])
def test_day_of_hybrid_holds_four_tenures(members: int, block_interval_s: int) -> None:
    parameters = with_defaults("hybrid", {"election_interval": 24, "block_interval_s": block_interval_s})
    tenure_ms = find_protocol("hybrid").declared.tenure_ms(parameters, members)
    unlimited_ms = find_protocol("pbft").declared.tenure_ms(with_defaults("pbft", {}), members)
    assert tenure_ms == pytest.approx(min(unlimited_ms, 24 * block_interval_s * 1_000 // 4), rel=0.01)


@pytest.mark.parametrize("protocol", ["pbft", "hybrid"])
def test_new_genesis_omits_the_tenure_which_older_releases_reject(protocol: str) -> None:
    assert "tenure_ms" not in find_protocol(protocol).parameters.written_out({})
