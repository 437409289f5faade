"""Tests of the checker that counts the sample market's tokens at every node."""

from types import SimpleNamespace
from typing import Any

from stub import StubNode

from raclette.chain.dict_state import DictState
from raclette.chain.genesis import Genesis
from raclette.chain.presets import even_alloc
from raclette.chain.storage_keys import slots_of
from raclette.ledgers import ledger_of
from raclette.ledgers.evm.market import HOLDING, TOKENS, minted
from raclette.primitives import rlp
from raclette.primitives.rlp import int_to_bytes
from raclette.primitives.units import ETHER
from raclette.sim.checkers import Market, Subject
from raclette.sim.config import SimConfig
from raclette.sim.topology import full_mesh
from raclette.sim.world import World, WorldSetup

GENESIS = Genesis("pbft", "evm", ledger_parameters={"market": 2}, alloc=even_alloc(2, ETHER))


def found(*states: DictState) -> list[str]:
    """What the checker says of nodes that have these states, and all the same head."""
    world = World(WorldSetup(graph=full_mesh(len(states))), StubNode)

    def view_of(host: Any) -> Any:
        return SimpleNamespace(head=SimpleNamespace(hash=bytes(32)), state=lambda _: states[host.index])

    checker = Market(Subject(SimConfig(), GENESIS, view_of, None, None, None))  # type: ignore[arg-type]
    checker.finish(world)
    return [f"{violation.node}: {violation.detail}" for violation in checker.violations]


def test_market_checker_finds_excess_supply_and_differing_balances() -> None:
    entries = ledger_of(GENESIS).genesis(GENESIS.alloc)
    holding = rlp.encode(int_to_bytes(HOLDING))
    first, second = (key for key, value in entries.items() if key.startswith(slots_of(TOKENS[0])) and value == holding)
    more, less = (rlp.encode(int_to_bytes(HOLDING + change)) for change in (1, -1))
    assert found(DictState(entries), DictState(entries)) == []
    dearer, moved = found(DictState(entries), DictState(entries | {first: more}))
    assert f"{minted(2) + 1} in all balances; genesis minted {minted(2)}" in dearer
    assert "balances differ" in moved
    (moved,) = found(DictState(entries), DictState(entries | {first: more, second: less}))
    assert moved.startswith("1: balances differ from a node with the same head")
