"""Base of *liars* (simulated Byzantine nodes) that mine in secret, for a pool with a strategy from `sim.attacks`.

Only mining is dishonest. Liars with the same configuration (*accomplices*) share one pool, which *rushes*: it publishes
its competing block before it relays an honest one. Eyal and Sirer's gamma, the share of honest power that receives the
pool's block first, thus follows from the network: 0 in a full mesh of equal links, 1 if honest nodes are linked only
through the pool, and in between with slow honest links. `sim.attacks.run_attack` sets it directly.
"""

from collections.abc import Callable

from raclette.engine.contract import Engine, EngineSetup
from raclette.node.node import Node
from raclette.primitives.errors import Misuse
from raclette.protocols import Protocol, make_engine
from raclette.protocols.nakamoto.parameters import Parameters, parameters_of
from raclette.sim.attacks.miner import Clock, PoolMiner, true_clock
from raclette.sim.attacks.pool import Pool
from raclette.sim.attacks.strategies import Strategy
from raclette.sim.liars.contract import LiarContext
from raclette.sim.liars.liar import Liar

# Key of the pool in `LiarContext.shared`.
POOL = "pool"


def is_proof_of_work(protocol: Protocol) -> bool:
    """Return whether the protocol is a proof-of-work chain that the mining liars can attack.

    Such a protocol's test package (`lab`) has a module `backbone`, which checks guarantees such as the common prefix.
    """
    return protocol.lab("backbone") is not None


class Pooled(Liar):
    """A node that mines for `pool`."""

    def __init__(self, node: Node, pool: Pool) -> None:
        super().__init__(node)
        self.node = node
        self.pool = pool


def make_honest_node(context: LiarContext, disk: str = "") -> Node:
    """Create the liar's honest node on the named `disk` ("": its host's own).

    Raises Misuse unless it is a *whole* node: the real `Node`, not a simplified stand-in.
    """
    node = context.make(disk)
    if not isinstance(node, Node):
        raise Misuse(
            f"node {context.index} is a simplified node, but this attack needs a real `Node` with its consensus engine"
        )
    return node


def attacker_setup(node: Node) -> EngineSetup:
    """Return the node's engine setup without finality by depth, which would keep an attacker from deep forks."""
    return EngineSetup(
        parameters={**node.config.genesis.protocol_parameters, "finality_depth": 0},
        chain=node.chain,
        signer=node.config.signer,
        beneficiary=node.config.beneficiary,
        records={},  # no stored consensus state
        active=node.config.active,
    )


def make_honest_engine(node: Node, setup: EngineSetup) -> Engine:
    """Create an engine of the node's protocol."""
    return make_engine(node.config.genesis.protocol, setup, seal_check=node.config.seal_check)


def pool_of(context: LiarContext, strategy: Callable[[], Strategy]) -> Pool:
    """Return the accomplices' pool, created on first use."""
    if POOL not in context.shared:
        context.shared[POOL] = Pool(strategy())
    pool = context.shared[POOL]
    if not isinstance(pool, Pool):
        raise Misuse(
            f"context.shared[{POOL!r}] is reserved for the attackers' mining pool, but holds a {type(pool).__name__}; "
            "store your own data under another key"
        )
    return pool


def join_pool(
    context: LiarContext,
    strategy: Callable[[], Strategy],
    clock: Callable[[Parameters], Clock] = lambda parameters: true_clock,
) -> Pooled:
    """Create a node that mines for the accomplices' pool; `clock` chooses its timestamps."""
    node = make_honest_node(context)
    setup, pool = attacker_setup(node), pool_of(context, strategy)
    node.engine = PoolMiner(
        make_honest_engine(node, setup),
        setup,
        pool,
        member=context.index,
        polls=len(context.accomplices) > 1,  # each of several members polls the pool for blocks to store or publish
        clock=clock(parameters_of(node.config.genesis.protocol, setup.parameters)),
    )
    return Pooled(node, pool)
