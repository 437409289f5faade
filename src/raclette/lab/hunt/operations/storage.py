"""Adds pruning, snapshots and trusted blocks to randomised simulations.

A real node keeps thousands of blocks, so a simulated chain of a dozen would never be pruned. This file shrinks the
*windows* (`Retention`): how much a node keeps, puts into a snapshot, and deletes in one *step* of pruning.

Each `Use` below transforms a run's config, or returns it unchanged if it does not fit. `draw.py` applies them in order:

- SHORT_WINDOWS shrinks the windows, if the protocol has *terms* (changeable validator sets). The next three need that.
- PRUNING gives nodes the setting `keep_blocks`, which turns pruning on.
- SNAPSHOTS lets an absent node come back from a snapshot.
- TRUST gives such a node a final block that its chain must contain.
- MINED_PRUNING is for proof-of-work chains, and shrinks the windows itself.

A `Setting` overrides a value of one node's config, or of all if it names no node. With `rejoins`, the operator gives a
snapshot to a node that is too far behind. Times are virtual ns. Repeated values in a `random.choice` are weights.
"""

from dataclasses import replace

from raclette.lab.hunt.operations.use import Use
from raclette.lab.hunt.operations.validators import genesis_seats
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols import find_protocol
from raclette.protocols.terms import has_terms
from raclette.sim.config import SimConfig
from raclette.sim.faults import Crash, FullDisk, Join, Pause, SlowDisk
from raclette.sim.settings import Setting

_RETENTION_PREFIX = "limits.retention."
# Clients send at least `_BLOCKS_MIN` transactions, with gaps so long that each gets a block of its own.
_BLOCKS_MIN, _TRANSACTION_GAP_NS = 12, 250 * MILLISECOND
# The `keep_blocks` of a mined chain: the smallest depth that forks do not exceed under `_MILD_FAULTS`.
_MINED_KEEP_BLOCKS = 6
# Pairs of (limit of a pruning step, value). A run lowers only one, so that no other limit ends the steps before it.
_STEP_LIMITS = (
    ("step_blocks", 1),
    ("step_blocks", 2),
    ("step_transactions", 2),
    ("step_bytes", 1),
    ("step_bytes", 200),
)
_MILD_FAULTS = (Crash, FullDisk, Pause, SlowDisk)  # the faults that a run with mined pruning may have


def _draw_windows(random: Random) -> dict[str, int]:
    """Draw the settings of short windows, by name.

    A snapshot has its whole blocks' headers and `headers_below` more. `snapshot_headers` counts only the ancestors of
    its newest block, so one less than that sum suffices too. `keep_min` makes every node keep enough to serve them.
    """
    headers_below, snapshot_blocks = random.between(1, 2), random.between(1, 3)
    snapshot_headers = headers_below + snapshot_blocks - random.below(2)
    step_limit, step_size = random.choice(_STEP_LIMITS)
    windows = {
        "keep_min": max(2, snapshot_headers),  # the lowest `keep_blocks` that a node accepts
        "headers_below": headers_below,  # headers kept below the first whole block
        "round_blocks": random.between(1, 3),  # new blocks between two series of steps
        step_limit: step_size,
        "step_rows": random.choice((2, 5, 2048)),  # rows of the address index in one step; 2048 is the default
        "snapshot_headers": snapshot_headers,
        "snapshot_blocks": snapshot_blocks,  # the most whole blocks (with bodies) in a snapshot
        "snapshot_bytes": random.choice(
            (500, 1 << 24, 1 << 24)
        ),  # no block is added beyond this; 1 << 24 is the default
    }
    chain_settings = {
        # Past blocks whose state stays readable.
        "history": random.choice((0, 1, windows["keep_min"], windows["keep_min"])),
        "limits.undo_depth": random.choice((1, 256)),  # how many of those states come from undo records
        "limits.flush_blocks": random.between(1, 3),  # blocks whose state changes are written together
    }
    return {_RETENTION_PREFIX + name: value for name, value in windows.items()} | chain_settings


def _add_short_windows(config: SimConfig, random: Random) -> SimConfig:
    """Shorten the windows and lengthen the workload. This use comes first, since others depend on the workload."""
    if not has_terms(find_protocol(config.protocol)):
        return config
    values = _draw_windows(random)
    load = config.workload
    load = replace(load, count=max(load.count, _BLOCKS_MIN), interval=max(load.interval, _TRANSACTION_GAP_NS))
    # Also cap the gaps and the start, since the run is extended to the workload's end.
    load = replace(load, interval=min(load.interval, 2 * _TRANSACTION_GAP_NS), start=min(load.start, SECOND))
    settings = (*config.settings, *(Setting(name, value) for name, value in values.items()))
    return replace(config, settings=settings, workload=load, duration=max(config.duration, load.end(config.seed)))


def _keep_min(config: SimConfig) -> int:
    """Return the lowest `keep_blocks` that nodes accept under SHORT_WINDOWS; 0 if that use was not applied."""
    return next((setting.value for setting in config.settings if setting.name == _RETENTION_PREFIX + "keep_min"), 0)


def _add_pruning(config: SimConfig, random: Random) -> SimConfig:
    """Let some nodes or all prune. Crash one shortly after a transaction, when the new block may trigger a step."""
    keep_min, honest = _keep_min(config), config.honest
    submission_times = config.workload.times(config.seed)
    if not keep_min or random.chance(1, 4):
        return config
    all_but_one = len(honest) - 1
    pruning_count = random.choice((1, all_but_one, all_but_one, len(honest))) or 1
    pruning_nodes = random.sample(honest, pruning_count)
    keep_settings = [
        Setting("keep_blocks", keep_min + random.choice((0, 0, 1, 2)), node) for node in sorted(pruning_nodes)
    ]
    later_half = submission_times[len(submission_times) // 2 :]  # early on, there is nothing to prune
    at = random.choice(later_half) + random.below(100 * MILLISECOND)
    # "lose" drops all unsynced writes, and "tear" only the later ones.
    crash = Crash(
        at,
        random.choice(pruning_nodes),
        mode=random.choice(("tear", "tear", "lose")),
        lasting=random.between(1, 2 * SECOND),
    )
    return replace(config, settings=(*config.settings, *keep_settings), faults=(*config.faults, crash), rejoins=True)


def _add_mined_pruning(config: SimConfig, random: Random) -> SimConfig:
    """Let one node of a mined chain prune, if no fault can cause a fork below the blocks that it keeps."""
    protocol = find_protocol(config.protocol)
    # A fault with `lasting` 0 never ends.
    has_only_mild_faults = all(
        isinstance(fault, _MILD_FAULTS) and 0 < fault.lasting <= _MINED_KEEP_BLOCKS * SECOND for fault in config.faults
    )
    # `seals` means proof of work, and `liars` are Byzantine nodes. If a run names a `core` of nodes, only those must
    # recover, and the others may stay broken.
    if not protocol.seals or config.liars or config.core or not has_only_mild_faults:
        return config
    values = _draw_windows(random) | {"keep_blocks": _MINED_KEEP_BLOCKS}
    node = random.below(config.nodes)
    # Keep this default, since the checks of a header's timestamp and difficulty read more than one or two ancestors.
    del values[_RETENTION_PREFIX + "headers_below"]
    settings = (*config.settings, *(Setting(name, value, node) for name, value in values.items()))
    # A fast, fully linked network keeps forks short. The run must reach the height `blocks`, well above what is kept.
    return replace(config, settings=settings, network="lan", topology="full", blocks=2 * _MINED_KEEP_BLOCKS + 4)


def _with_join(config: SimConfig, random: Random, *, snapshot: bool, trust: bool) -> SimConfig:
    """Let a node stay away from the start or from a later time, and join while blocks come or after the last."""
    if not _keep_min(config):
        return config
    honest, end = config.honest, config.workload.end(config.seed)
    away_at = random.choice((0, random.below(end // 2)))  # 0 makes it a new node with an empty disk
    back_at = random.choice((random.between(end // 2, end), end + SECOND))
    # Prefer a node that is no validator in genesis, so that the chain grows during its absence.
    followers = [node for node in honest if node not in genesis_seats(config)]
    node = random.choice(followers if followers and random.chance(3, 4) else honest)
    join = Join(away_at, node, lasting=back_at - away_at, snapshot=snapshot, trust=trust)
    return replace(config, faults=(*config.faults, join), rejoins=True)


def _add_snapshot(config: SimConfig, random: Random) -> SimConfig:
    return _with_join(config, random, snapshot=True, trust=False)


def _add_trust(config: SimConfig, random: Random) -> SimConfig:
    """Give a trusted block to a joining node. Reuse an existing join, since a second absence could cost the quorum."""
    if not config.joins:
        return _with_join(config, random, snapshot=False, trust=True)
    faults = (replace(fault, trust=True) if isinstance(fault, Join) else fault for fault in config.faults)
    return replace(config, faults=tuple(faults))


# A use applies to one in `one_in` runs, by default one in two.
SHORT_WINDOWS = Use("short windows", _add_short_windows)
PRUNING = Use("pruning", _add_pruning, one_in=1)  # `_add_pruning` itself skips one run in four
MINED_PRUNING = Use("mined pruning", _add_mined_pruning)
SNAPSHOTS = Use("snapshots", _add_snapshot)
TRUST = Use("trust", _add_trust)
