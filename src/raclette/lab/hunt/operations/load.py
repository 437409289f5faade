"""The uses `load` and `batching`: bursts of payments against small pools and blocks, and a stream that is batched.

A *use* adds one activity to the config of a randomised simulation (`use.py`). *Batching* is a node's wait for more
transactions before it proposes a block. A `Setting` overrides a field of the nodes' config: `limits.*` bound a block,
and `mempool.*` the pool of pending transactions. `config.usage` describes the clients besides the regular workload.
Times are virtual nanoseconds.
"""

from dataclasses import replace

from raclette.lab.hunt.operations.ledgers import with_lawless_proposer
from raclette.lab.hunt.operations.use import Use
from raclette.ledgers import DEFAULT_LEDGER, traits_of
from raclette.primitives.randomness import Random
from raclette.primitives.units import MICROSECOND, MILLISECOND
from raclette.protocols import find_protocol
from raclette.sim.checkers.contract import on_nodes
from raclette.sim.config import SimConfig
from raclette.sim.settings import Setting
from raclette.sim.usage.plan import PAYERS, Payment

# A little more than a transfer without data takes on the wire, and its gas.
_PAYMENT_BYTES, _PAYMENT_GAS = 110, 21_000
# An upper bound on the size of the workload's transactions and of those that test permissions.
_LARGEST_BYTES = 400
_PAUSE_NS = 200 * MILLISECOND  # between the first batch of a stream and its remainder
# A protocol parameter. If this delay is short, several blocks are in flight.
_DELAY_PARAMETER = "batch_delay_ms"


def _has_account_ledger(config: SimConfig) -> bool:
    return traits_of(config.ledger).model == "accounts"


def _draw_limits(config: SimConfig, random: Random) -> dict[str, int]:
    """Draw a random half of the limits, each within reach of a few transactions."""
    limits = {
        "limits.transactions_max": random.between(2, 5),
        "mempool.count_max": random.between(4, 8),
        "mempool.sender_count_max": random.between(2, 4),
        "mempool.gap_max": random.between(1, 3),  # how far a nonce may be ahead of the first missing one
        "mempool.price_bump": random.choice((0, 50, 100)),
        "mempool.held_max": random.between(1, 4),  # "held" transactions wait for a dependency
        "mempool.held_sender_max": random.between(1, 3),
    }
    has_small_transactions = _has_account_ledger(config) and not config.usage.election
    if has_small_transactions:
        limits["limits.bytes_max"] = _LARGEST_BYTES + random.below(2 * _PAYMENT_BYTES)
        limits["mempool.bytes_max"] = 2 * _LARGEST_BYTES + random.below(_PAYMENT_BYTES)
        limits["mempool.sender_bytes_max"] = _LARGEST_BYTES + random.below(_PAYMENT_BYTES)
    limits = {name: value for name, value in limits.items() if random.chance(1, 2)}
    return limits | ({"mempool.transaction_bytes_max": _LARGEST_BYTES} if has_small_transactions else {})


def draw_burst(config: SimConfig, random: Random, payer: int, start: int) -> list[Payment]:
    """Draw a payer's payments, with nonces in order, reversed or shuffled, at one node or at many.

    Some are followed by a rival: another payment with the same nonce, and the same or a higher fee.
    """
    nonces = list(range(random.between(2, 5)))
    if random.chance(1, 2):
        nonces.reverse()
    elif random.chance(1, 2):
        random.shuffle(nonces)
    nodes = [random.below(config.nodes)] if random.chance(2, 3) else range(config.nodes)
    interval, payments = random.choice((0, 0, 2 * MILLISECOND)), []
    for index, nonce in enumerate(nonces):
        fee, padding = random.choice((0, 2, 2, 4)), random.choice((0, 0, 40, 100))
        payments.append(Payment(start + index * interval, random.choice(nodes), payer, nonce, fee, padding))
        if random.chance(1, 4):
            # The extra padding makes the rival a different transaction even at the same fee.
            payments.append(replace(payments[-1], fee=random.choice((fee, fee + 1, 2 * fee)), padding=padding + 1))
    return payments


def _add_load(config: SimConfig, random: Random) -> SimConfig:
    usage, limits = config.usage, _draw_limits(config, random)
    if _has_account_ledger(config):
        start = random.below(config.duration)
        payers = range(random.between(1, PAYERS))
        bursts = [payment for payer in payers for payment in draw_burst(config, random, payer, start)]
        usage = replace(usage, payments=(*usage.payments, *bursts))
    if config.ledger == DEFAULT_LEDGER and random.chance(1, 3):
        usage = replace(usage, gas_limit=5 * _PAYMENT_GAS - random.below(2))  # exactly five payments fit, or just not
    if "limits.transactions_max" in limits or "limits.bytes_max" in limits:
        config = with_lawless_proposer(config, random)  # sometimes a Byzantine proposer exceeds these limits
    settings = (Setting(name, value) for name, value in limits.items())
    return replace(config, usage=usage, settings=(*config.settings, *settings))


def _add_batching(config: SimConfig, random: Random) -> SimConfig:
    """Lower the thresholds of batching, and add a stream of payments that outlasts several blocks.

    Some gaps in the stream exceed the interval at which a waiting node polls its mempool. Nodes may be slow enough to
    lag.
    """
    if not on_nodes(config.protocol).batches:  # this protocol's nodes do not delay blocks under load
        return config
    # A node waits after a block with `many` transactions, until `enough` are pending. `gather` bounds that wait.
    batching_threshold = random.between(1, 3)
    settings = [
        Setting("batching.many", batching_threshold),
        Setting("batching.enough", random.choice((batching_threshold + 1, batching_threshold + 3, 100, 100))),
    ]
    if random.chance(3, 4):
        settings.append(Setting("gather", random.choice((0, 2, 3, 4, 4, 7, 7, 12)) * MILLISECOND))
    # Add no stream if the use `load` has added payments: its small pools would cause many retries.
    has_stream = _has_account_ledger(config) and not config.usage.payments
    payments, at, node = [], random.below(config.duration), random.below(config.nodes)
    for nonce in range(random.between(10, 16) if has_stream else 0):
        # The first `batching_threshold + 1` payments come at once. The pause after them leaves the chain idle, so that
        # only `gather` bounds the next wait.
        gap = random.choice((0, 0, 500, 1_500, 3_000, 3_000, 4_000, 8_000)) * MICROSECOND
        at += 0 if nonce <= batching_threshold else _PAUSE_NS if nonce == batching_threshold + 1 else gap
        payments.append(Payment(at, node, payer=0, nonce=nonce))
    if random.chance(1, 2) and _DELAY_PARAMETER in find_protocol(config.protocol).parameters.model_fields:
        config = replace(config, parameters={**config.parameters, _DELAY_PARAMETER: random.between(1, 3)})
    return replace(
        config,
        usage=replace(config.usage, payments=(*config.usage.payments, *payments)),
        settings=(*config.settings, *settings),
        cpu_us=random.choice((config.cpu_us, 1_000, 3_000)),  # the time that a node takes for each event
    )


LOAD = Use("load", _add_load, one_in=3)  # applied to one run in three
BATCHING = Use("batching", _add_batching)
