"""Setup of proof-of-work engines over a block relay: hash power and difficulty.

`make_miners` assembles a simulation of thousands of miners that have a consensus engine but no node around it. The
*wiring* describes their network, the *wires* simulate it, and the *relay* (`relay.py`) drives the engines over the
wires. The `kernel` selects the implementation: "reference" (Python) or "fast" (compiled), with equal results. No hashes
are computed for mining: the duration of each nonce *search* is drawn. A *mining rule* is a variant of `nakamoto`.
"""

from collections.abc import Mapping, Sequence
from hashlib import sha256
from typing import Any

from raclette.chain.genesis import CHAIN_ID_DEFAULT
from raclette.chain.header import Header
from raclette.engine.contract import EngineSetup
from raclette.primitives.errors import ConfigError
from raclette.primitives.randomness import Random
from raclette.primitives.units import SECOND
from raclette.protocols import has_mining_rule, make_engine
from raclette.protocols.nakamoto.seal import IdealSeal
from raclette.sim.block_relay import make_wires
from raclette.sim.config import EPOCH_S
from raclette.sim.fast import choose_kernel
from raclette.sim.hash_rates import Rate
from raclette.sim.light import BlockRegistry, LightChain
from raclette.sim.relay import Draws, Relay, Relayed
from raclette.sim.relay_network import NEVER, SLOT_MASK, RelayKernel, RelayNetwork
from raclette.sim.world import make_seal, make_signatures, node_ids

# Hashes a second of a node: normal with this mean and deviation (as in the simulator SimBlock).
POWER_MEAN, POWER_DEVIATION = 400_000, 100_000
_STREAM_POWER = 6
# A block's time may be as far ahead of the clock as the protocol allows: where blocks come faster than one a second,
# their timestamps (whole seconds, each after the median) run ahead of it.
FUTURE_LIMIT_S = 7_200
# A miner renews the timestamp of the block that it is working on this often.
TIME_REFRESH_MS = 3_600_000


def draw_power(nodes: int, seed: int) -> list[int]:
    """Draw each node's hash power, normally distributed as the sum of twelve uniform integers (Irwin-Hall)."""
    random = Random(seed, _STREAM_POWER)
    span = POWER_DEVIATION
    return [max(1, POWER_MEAN + sum([random.below(span) for _ in range(12)]) - 6 * span) for _ in range(nodes)]


def difficulty_for(hash_power: Sequence[Rate], interval_ms: int) -> int:
    """Return the difficulty that gives one block every `interval_ms`. Raises ConfigError."""
    if interval_ms < 1 or min(hash_power, default=0) <= 0:
        raise ConfigError(f"interval_ms: {interval_ms}, power: {min(hash_power, default=0)}: both must be above 0")
    return max(1, sum(hash_power) * interval_ms // 1_000)


def blocks_max(interval_s: int) -> int:
    """Return the most blocks that a run with this mean interval can have.

    Events address a block with 20 bits (`SLOT_MASK`). The clock ends at `NEVER`, after 146 years, of which half is left
    as a margin for chance.
    """
    return min(SLOT_MASK, NEVER // 2 // (interval_s * SECOND))


def make_draws(nodes: int, seed: int, kernel: str) -> Draws:
    """Return the source of search durations for `kernel`."""
    if kernel == "reference":
        return Draws(nodes, seed)
    from raclette.sim.fast.relay import FastDraws

    return FastDraws(nodes, seed)


def _make_relay(
    kernel: str | RelayKernel,
    wiring: RelayNetwork,
    registry: BlockRegistry,
    seal: IdealSeal,
    hash_power: Sequence[Rate],
    *,
    share: bool,
) -> Relayed:
    seed, epoch = wiring.seed, EPOCH_S * SECOND
    if share and isinstance(kernel, str) and choose_kernel(kernel) == "fast":
        from raclette.sim.fast.relay import FastRelay
        from raclette.sim.fast.shared import SharedRelay

        return SharedRelay(FastRelay(wiring), registry, seal, seed=seed, hash_power=hash_power, epoch=epoch)
    wires = make_wires(wiring, kernel) if isinstance(kernel, str) else kernel
    draws = make_draws(wiring.nodes, seed, wires.name)
    return Relay(wires, registry, seal, draws=draws, hash_power=hash_power, epoch=epoch)


def make_miners(
    wiring: RelayNetwork,
    hash_power: Sequence[Rate],
    interval_ms: int,
    *,
    kernel: str = "auto",
    wires: RelayKernel | None = None,
    parameters: Mapping[str, Any] | None = None,
    share: bool = True,
    protocol: str = "nakamoto",
) -> Relayed:
    """Return a relay of mining engines that find one block every `interval_ms` on average. Raises ConfigError.

    Node i has `hash_power[i]` hashes a second. With `share`, the fast kernel memoises engine results (`fast.shared`).
    `wires` replaces the kernel's own wires. That disables sharing, as does a mining rule. `parameters` are added to
    those of `protocol`, which is `nakamoto` or a mining rule.
    """
    nodes, seed = wiring.nodes, wiring.seed
    if len(hash_power) != nodes:
        raise ConfigError(f"power: {len(hash_power)} hash rates for {nodes} nodes; give one for each node")
    difficulty = difficulty_for(hash_power, interval_ms)
    registry = BlockRegistry(Header(parent_hash=bytes(32), number=0, timestamp=EPOCH_S, difficulty=difficulty), nodes)
    seal = make_seal(seed)  # the simulated proof of work
    relay = _make_relay(
        wires or kernel, wiring, registry, seal, hash_power, share=share and not has_mining_rule(protocol)
    )
    settings = {
        "difficulty_rule": "fixed",
        "initial_difficulty": difficulty,
        "time_refresh_ms": TIME_REFRESH_MS,
        "future_limit_s": FUTURE_LIMIT_S,
    } | dict(parameters or {})
    signatures = make_signatures(seed)
    for node, node_id in enumerate(node_ids(nodes, seed)):
        chain = LightChain(registry, node, CHAIN_ID_DEFAULT)
        # The last two arguments are the account that gets the rewards, and the engine's stored records (none).
        setup = EngineSetup(settings, chain, signatures.signer(node_id), sha256(node_id).digest()[:20], {})
        relay.join(node_id, chain, make_engine(protocol, setup, seal_check=seal))
    return relay
