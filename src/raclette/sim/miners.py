"""Setup of proof-of-work engines over a block relay: hash power and difficulty.

To simulate thousands of miners, each gets only a consensus engine, with no node around it. No hashes are computed for
mining: the time that a nonce search takes is drawn at random. `make_miners` assembles these parts:

- `wiring` (a `RelayNetwork`) is the description of the network, with the run's seed.
- `wires` (a `RelayKernel`) simulate how blocks travel through that network.
- The *relay* (a subclass of `Relayed`) passes events between the wires and the engines. The caller calls its `run`.

The string `kernel` selects the implementation, with equal results: "reference" (Python), "fast" (compiled, and imported
only when chosen), or "auto" (fast if available).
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
_STREAM_POWER = 6  # selects the seed's random sequence for hash power
# How far a block's timestamp may be ahead of the clock: the most that the protocol allows. Timestamps are whole seconds
# and must exceed the median of recent ones, so they outrun the clock where blocks come faster than one a second.
FUTURE_LIMIT_S = 7_200
# A miner renews the timestamp of the block that it is working on this often.
TIME_REFRESH_MS = 3_600_000


def draw_power(nodes: int, seed: int) -> list[int]:
    """Draw each node's hash power, normally distributed as the sum of twelve uniform integers (Irwin-Hall)."""
    random = Random(seed, _STREAM_POWER)
    # Twelve uniform draws below `span` have a sum with the mean 6 * span and the standard deviation `span`.
    span = POWER_DEVIATION
    return [max(1, POWER_MEAN + sum([random.below(span) for _ in range(12)]) - 6 * span) for _ in range(nodes)]


def difficulty_for(hash_power: Sequence[Rate], interval_ms: int) -> int:
    """Return the difficulty (expected hashes per block) for one block every `interval_ms`. Raises ConfigError."""
    if interval_ms < 1 or min(hash_power, default=0) <= 0:
        raise ConfigError(f"interval_ms: {interval_ms}, power: {min(hash_power, default=0)}: both must be above 0")
    return max(1, sum(hash_power) * interval_ms // 1_000)


def blocks_max(interval_s: int) -> int:
    """Return the most blocks that a run with this mean interval can have.

    There are two limits. The wires' events have 20 bits for a block's serial number (`SLOT_MASK`). And their clock ends
    at `NEVER` ns (146 years), of which a run may plan to use half, since its blocks can come slower than the mean.
    """
    return min(SLOT_MASK, NEVER // 2 // (interval_s * SECOND))


def make_draws(nodes: int, seed: int, kernel: str) -> Draws:
    """Return the random source of the nonce searches' durations. `kernel` is "reference" or "fast", not "auto"."""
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
    """Return a relay without engines. `kernel` is an implementation's name, or ready-made wires to use."""
    seed = wiring.seed
    epoch = EPOCH_S * SECOND  # the Unix time (ns) at which the run starts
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

    Node i has `hash_power[i]` hashes a second. `protocol` is `nakamoto` or a *mining rule* (a variant of it), and
    `parameters` override the settings chosen for it here. If `wires` are given, `kernel` is ignored.

    With `share`, one engine's response to an event is reused for other engines in the same state, which saves calls
    (`fast.shared`). It takes effect only with the fast kernel, without `wires`, and without a mining rule.
    """
    nodes, seed = wiring.nodes, wiring.seed
    if len(hash_power) != nodes:
        raise ConfigError(f"power: {len(hash_power)} hash rates for {nodes} nodes; give one for each node")
    difficulty = difficulty_for(hash_power, interval_ms)
    genesis = Header(parent_hash=bytes(32), number=0, timestamp=EPOCH_S, difficulty=difficulty)
    registry = BlockRegistry(genesis, nodes)  # holds each block once; a `LightChain` is one miner's view of it
    seal = make_seal(seed)  # the simulated proof of work
    may_share = share and not has_mining_rule(protocol)
    relay = _make_relay(wires or kernel, wiring, registry, seal, hash_power, share=may_share)
    settings = {
        "difficulty_rule": "fixed",
        "initial_difficulty": difficulty,
        "time_refresh_ms": TIME_REFRESH_MS,
        "future_limit_s": FUTURE_LIMIT_S,
    } | dict(parameters or {})
    signatures = make_signatures(seed)
    for node, node_id in enumerate(node_ids(nodes, seed)):
        chain = LightChain(registry, node, CHAIN_ID_DEFAULT)
        reward_address = sha256(node_id).digest()[:20]
        setup = EngineSetup(settings, chain, signatures.signer(node_id), beneficiary=reward_address, records={})
        relay.join(node_id, chain, make_engine(protocol, setup, seal_check=seal))
    return relay
