"""Tests of how many nodes of a new chain may be offline, against simulated draws and the default parameters."""

from fractions import Fraction
from pathlib import Path
from typing import Any

import pytest

from raclette.chain.genesis import Genesis
from raclette.chain.validator_registry import Member
from raclette.primitives.hashing import sha256
from raclette.protocols import PROTOCOLS, find_protocol
from raclette.protocols.outage import Tolerance, tolerance_of
from raclette.protocols.parameters import ProtocolParameters, parse_parameters
from raclette.protocols.senate.parameters import Parameters
from raclette.protocols.senate.seats import Senate

HEIGHTS = 2_000
PAGE = Path(__file__).parents[2] / "docs" / "operate" / "create-a-network.md"


def new_genesis(protocol: str, nodes: int, **chosen: Any) -> Genesis:
    """As `raclette new network` writes it, with equal stakes."""
    ids = ["0x" + bytes((number + 1,)).hex() * 32 for number in range(nodes)]
    model = find_protocol(protocol).parameters
    needed = {"validators": ids} if "validators" in model.model_fields else {}
    alloc = {"0x" + node[2:42]: {"balance": "1000", "node": node} for node in ids}
    return Genesis(protocol, "bank", 1, protocol_parameters=model.written_out(needed | chosen), alloc=alloc)


@pytest.mark.parametrize("protocol", PROTOCOLS)
@pytest.mark.parametrize(("nodes", "offline"), [(4, 1), (7, 2), (10, 3), (16, 5), (31, 10)])
def test_new_genesis_tolerates_a_third_offline_without_warning(protocol: str, nodes: int, offline: int) -> None:
    tolerance = tolerance_of(new_genesis(protocol, nodes), nodes)
    assert tolerance is not None
    # A ballot with a low quorum tolerates more, and one miner is enough for nakamoto.
    assert tolerance.offline >= offline if protocol == "ballot" else tolerance.offline in (offline, nodes - 1)
    assert (tolerance.offline == nodes - 1) == (protocol == "nakamoto")
    assert tolerance.warning is None


@pytest.mark.parametrize("draw", ["multinomial", "residual"])
@pytest.mark.parametrize(("stakes", "offline"), [((1, 1, 1, 1), 1), ((5, 4, 3, 3, 2, 2, 1), 2), ((1,) * 30, 9)])
def test_senate_outage_is_as_frequent_as_in_simulated_draws(draw: Any, stakes: tuple[int, ...], offline: int) -> None:
    """Within four standard deviations; a chance of 0 or 1 has none."""
    parameters = Parameters(seats=21, seat_draw=draw)
    chance = parameters.outage(stakes, offline)
    assert isinstance(chance, Fraction)
    members = tuple(Member(bytes((i,)) * 32, bytes((i,)) * 20, stake) for i, stake in enumerate(stakes))
    halted = 0
    for height in range(HEIGHTS):
        senate = Senate(members, sha256(b"%d" % height), 21, draw)
        halted += 21 - senate.weight([member.node_id for member in members[:offline]]) < senate.quorum
    assert abs(halted - HEIGHTS * chance) <= 4 * float(HEIGHTS * chance * (1 - chance)) ** 0.5


@pytest.mark.parametrize(
    ("version", "quorum", "stakes", "offline", "halts"),
    [
        # Version 2 counts stake; version 1 heads, and from 1/2 on also weights in bands.
        (2, "1/3", (5, 1, 1), 1, True),
        (1, "1/3", (5, 1, 1), 1, False),
        (2, "2/3", (1,) * 4, 1, False),
        (1, "2/3", (1,) * 4, 1, True),
        (2, "2/3", (100,) * 5, 2, True),
        (2, "2/3", (1,) * 10, 3, False),
        (1, "2/3", (1,) * 10, 3, True),
        (2, "2/3", (0, 0), 1, True),
    ],
)
def test_ballot_outage_follows_the_voting_version(
    version: int, quorum: str, stakes: tuple[int, ...], offline: int, halts: bool
) -> None:
    parameters = find_protocol("ballot").parameters(quorum=quorum, voting_version=version)
    assert parameters.outage(stakes, offline) == halts


def test_residual_draw_halts_no_more_often_than_multinomial() -> None:
    """Hoeffding's inequality, wherever the offline nodes expect no more than f = 10 of the 31 seats."""
    compared = 0
    for stakes in ((1, 1, 1, 1), (5, 4, 3, 3, 2, 2, 1), (1,) * 50, (20, *(1,) * 60), (9, 7, 7, 5, 3, 1, 1, 1, 1)):
        for offline in range(1, len(stakes)):
            if 31 * sum(stakes[:offline]) <= 10 * sum(stakes):
                residual, multinomial = (
                    Parameters(seats=31, seat_draw=draw).outage(stakes, offline) for draw in ("residual", "multinomial")
                )
                assert residual <= multinomial
                compared += 1
    assert compared > 20


def test_outage_of_risky_parameters_is_told_with_the_time_until_it() -> None:
    old = tolerance_of(new_genesis("senate", 4, seats=301, seat_draw="multinomial"), 4)
    assert old == Tolerance(4, 0, 730)
    assert old.warning == (
        "if 1 of 4 nodes is offline, the chain halts within 12 minutes on average; use at least 4 nodes of equal weight"
    )
    heavy = tolerance_of(new_genesis("pbft", 4, weights=[3, 1, 1, 1]), 4)
    assert heavy == Tolerance(4, 0, 0)
    assert "halts at once" in str(heavy.warning)
    assert tolerance_of(new_genesis("pbft", 1), 1) == Tolerance(1, 0, None)


def test_outage_is_not_known_of_protocols_that_do_not_say() -> None:
    assert parse_parameters(ProtocolParameters, {}).outage([1, 1], 1) is None


def test_network_page_has_the_table_of_machines_that_may_be_offline() -> None:
    text = PAGE.read_text(encoding="utf-8")
    cases: list[tuple[str, str, dict[str, Any]]] = [(f"`{name}`", name, {}) for name in PROTOCOLS if name != "ballot"]
    cases += [(f"`ballot`, `quorum` {quorum}", "ballot", {"quorum": quorum}) for quorum in ("1/3", "2/3")]
    for title, protocol, chosen in cases:
        cells = [tolerance_of(new_genesis(protocol, nodes, **chosen), nodes) for nodes in (3, 4, 7, 10, 16, 31)]
        assert f"| {title} | {' | '.join(str(cell.offline) for cell in cells if cell)} |" in text
