"""Tests of the warnings about unsafe protocol parameters."""

from collections.abc import Mapping
from typing import Any

import pytest

from raclette.protocols import PROTOCOLS, find_protocol

MEMBERS = ["0x" + bytes((number,)).hex() * 32 for number in range(7)]


def told(protocol: str, parameters: Mapping[str, Any], validators: int = 4) -> list[str]:
    """The names that the cautions begin with."""
    found = find_protocol(protocol)
    needed = {"validators": MEMBERS[:validators]} if "validators" in found.parameters.model_fields else {}
    return [" ".join(caution.split(":")[0].split()) for caution in found.cautions({**needed, **parameters})]


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_cautions_are_absent_for_new_genesis(protocol: str) -> None:
    """Except for ballot: its quorum of a third tolerates no fault, and a higher one stalls if few are online."""
    fresh = find_protocol(protocol).parameters.written_out({})
    assert told(protocol, fresh) == (["quorum 1/3"] if protocol == "ballot" else [])


@pytest.mark.parametrize(
    ("protocol", "parameters", "names"),
    [
        (
            "hybrid",
            {},
            [
                "committee_size 8",
                "stable_depth 4",
                "patience 8",
                "ancestor_proofs false",
                "election_interval 0",
                "difficulty_rule asert",
            ],
        ),
        (
            "hybrid",
            {"committee_size": 64, "fruits": 2, "stable_depth": 12, "election_interval": 8, "difficulty_rule": "ema"},
            ["stable_depth 12", "patience 8", "ancestor_proofs false", "fruit_lots equal"],
        ),
        (
            "hybrid",
            {"committee_size": 128, "stable_depth": 20, "election_interval": 8, "difficulty_rule": "ema"},
            ["patience 8", "ancestor_proofs false"],
        ),
        ("senate", {}, ["seats 100", "seat_draw multinomial", "stake_age 8"]),
        ("senate", {"seats": 1_024, "stake_age": 0}, ["seat_draw multinomial", "stake_age 0"]),
        ("senate", {"seats": 301, "seat_draw": "residual", "stake_age": 24}, ["leader_order draw"]),
        ("senate", {"seats": 301, "seat_draw": "residual", "stake_age": 24, "leader_order": "stake"}, []),
        ("nakamoto", {"finality_depth": 3, "difficulty_rule": "ema"}, ["finality_depth 3"]),
        ("nakamoto", {"finality_depth": 30, "difficulty_rule": "fixed"}, []),
        ("nakamoto", {}, ["difficulty_rule asert"]),
        ("nakamoto", {"difficulty_rule": "rising"}, ["difficulty_rule rising"]),
        ("ballot", {"quorum": "2/3"}, ["voting_version 1"]),
        ("ballot", {"quorum": "2/3", "voting_version": 2}, []),
        ("pbft", {"weights": [3, 1, 1, 1]}, ["weights 3", "alternate false"]),
        ("pbft", {"weights": [2, 2, 2, 2]}, []),
        ("pbft", {"view_timeout_ms": 100, "view_timeout_cap_ms": 200}, []),
        ("simplex", {"delta_ms": 20, "delta_cap_ms": 40}, ["delta_ms 20"]),
        ("simplex", {"idle_interval_ms": 5}, ["idle_interval_ms 5"]),
        ("simplex", {"idle_interval_ms": 200}, []),
    ],
)
def test_cautions_name_each_unsafe_parameter(protocol: str, parameters: dict[str, Any], names: list[str]) -> None:
    assert told(protocol, parameters) == names


@pytest.mark.parametrize(
    ("chosen", "names"),
    [
        ({"half_life_s": 60}, ["half_life_s 60"]),
        ({"block_interval_s": 60}, ["block_interval_s 60"]),
        ({"block_interval_s": 60, "half_life_s": 1_800}, []),
        ({"block_interval_s": 5}, []),
        ({"stable_depth": 14}, ["stable_depth 14, patience 14"]),
        ({"committee_size": 96}, ["committee_size 96"]),
        ({"future_limit_s": 600}, ["future_limit_s 600"]),
        ({"timeout_ms": 30_000}, ["timeout_ms 30000"]),
        ({"timeout_ms": 30_000, "stable_depth": 10_000, "patience": 10_000}, []),
    ],
)
@pytest.mark.slow
def test_hybrid_warns_of_its_failure_chance_for_a_year(chosen: dict[str, Any], names: list[str]) -> None:
    assert told("hybrid", find_protocol("hybrid").parameters.written_out(chosen)) == names


@pytest.mark.parametrize("protocol", ["pbft", "simplex", "hybrid"])
def test_of_fewer_than_four_validators_none_may_lie(protocol: str) -> None:
    fresh = find_protocol(protocol).parameters.written_out({})
    assert [told(protocol, fresh, count) for count in (1, 3, 4)] == [["validators 1"], ["validators 3"], []]
