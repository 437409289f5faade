"""The uses `ballots` and `permissions`, which choose the run's ledger.

A *use* adds one activity to the config of a randomised simulation (`use.py`): here a secret election, or members that
grant and revoke permissions. `Attempt(time, node, member, action)` is a member's transaction that may be refused.
"""

from dataclasses import replace

from raclette.lab.hunt.ledger_seeds import ledger_of_seed
from raclette.lab.hunt.operations.use import Use
from raclette.lab.tolerance import too_many
from raclette.ledgers import traits_of
from raclette.ledgers.permissions import CONNECT, DEPLOY, SEND
from raclette.ledgers.samples import ONE_OUTPUT
from raclette.ledgers.traits import ELECTIONS
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols import find_protocol
from raclette.sim.config import SimConfig
from raclette.sim.liars import LiarSpec, lawless, private_chain
from raclette.sim.settings import Setting
from raclette.sim.usage.accounts import ADMINISTRATORS, SENDERS
from raclette.sim.usage.attempts import draw_attempts
from raclette.sim.usage.plan import ELECTION_VARIANTS, Attempt

# Ledgers whose transactions have a sender, except `community`. `evm` is most likely: only it has the permission
# `deploy`.
_LEDGERS_WITH_SENDERS = ("bank", "evm", "evm", "evm", "data", "data", "poll", "poll")
# The maximum number of groups of attempts. A group changes a member's permissions, and has transactions of that member.
_GROUPS_MAX = 2
# A mempool holds so few transactions of one sender that filling a nonce gap evicts an acknowledged transaction.
_SENDER_POOL_LIMIT = 2


def _with_ledger(config: SimConfig, ledger: str) -> SimConfig:
    """Change the ledger, unless the seed fixes it (`hunt --ledger`) or a double-spending miner depends on it."""
    if ledger_of_seed(config.seed) or any(spec.name == private_chain.NAME for spec in config.liars.values()):
        return config
    # One receiver per payment.
    return replace(config, ledger=ledger, workload=replace(config.workload, outputs=ONE_OUTPUT))


def with_lawless_proposer(config: SimConfig, random: Random) -> SimConfig:
    """Sometimes let the Byzantine nodes, or else the first validator, ignore permissions and the limits of blocks."""
    if not random.chance(1, 3):
        return config
    liars = list(config.liars) or ([0] if _may_node_0_be_byzantine(config) else [])
    return replace(config, liars=dict.fromkeys(liars, LiarSpec.of(lawless.NAME)))


def _may_node_0_be_byzantine(config: SimConfig) -> bool:
    """Return whether the first node may be Byzantine; only for fixed voters of equal weight in a full mesh."""
    # `changes` are changes of the validator set during the run.
    is_plain = not (config.changes or config.hash_shares or {"validators", "weights"} & set(config.parameters))
    voters = config.nodes - config.observers
    # `too_many` says whether these liars exceed what the protocol tolerates. The tuple gives each voter equal power.
    return (
        is_plain
        and config.topology == "full"
        and not too_many(config.protocol, [0], voters, (1,) * voters, lenient=True)
    )


def _add_ballots(config: SimConfig, random: Random) -> SimConfig:
    """Switch to a ledger with elections, and mostly hold a secret election.

    Mined chains (`seals`) get none, since each step of the election waits for finality.
    """
    config = _with_ledger(config, random.choice(("community", "community", "poll")))
    if ELECTIONS not in traits_of(config.ledger).capabilities or find_protocol(config.protocol).seals:
        return config
    variant = random.between(1, ELECTION_VARIANTS) if random.chance(2, 3) else 0  # 0: no election
    return replace(config, usage=replace(config.usage, election=variant))


def _draw_revocation(config: SimConfig, random: Random, node: int) -> list[Attempt]:
    """Draw a revocation of a member's permission `send`, while `node` has pending transactions of that member.

    Other transactions surround the revocation in its block. Afterwards the member tries to send again, also through
    Byzantine nodes, which may relay the forbidden transaction.
    """
    at, member, (admin, other_admin) = random.below(config.duration), random.choice(SENDERS), ADMINISTRATORS
    # Offsets from the member's next nonce. A gap keeps a transaction pending; the second choice then fills the gap.
    nonce_offsets = random.choice(((1,), (1, _SENDER_POOL_LIMIT, 0)))
    attempts = [Attempt(at, node, member, "send", ahead=ahead) for ahead in nonce_offsets]
    at, node = at + random.choice((0, 100 * MILLISECOND)), random.below(config.nodes)
    attempts += [Attempt(at, node, other_admin, "send"), Attempt(at, node, admin, "revoke", SEND, (member,))]
    attempts.append(Attempt(at, node, other_admin, "send"))
    return attempts + [Attempt(at + SECOND, receiver, member, "send") for receiver in (node, *config.liars)]


def _add_permissions(config: SimConfig, random: Random) -> SimConfig:
    """Restrict some permissions in genesis, and let members change and use them."""
    # Keep a ledger that has extra capabilities (`also`), or that the election needs.
    if not (traits_of(config.ledger).also or config.usage.election):
        config = _with_ledger(config, random.choice(_LEDGERS_WITH_SENDERS))
    traits = traits_of(config.ledger)
    if traits.model == "outputs":  # transactions of a UTXO ledger have no sender
        return config
    config = with_lawless_proposer(config, random)
    available = [SEND, *([DEPLOY] if traits.contracts else []), CONNECT]
    restricted = tuple(name for name in available if random.chance(3, 4)) or (SEND,)
    attempts: list[Attempt] = []
    if SEND in restricted and random.chance(2, 3):
        node = random.below(config.nodes)
        attempts += _draw_revocation(config, random, node)
        config = replace(
            config, settings=(*config.settings, Setting("mempool.sender_count_max", _SENDER_POOL_LIMIT, node))
        )
    for _ in range(random.between(0 if attempts else 1, _GROUPS_MAX)):
        attempts += draw_attempts(random, restricted, random.below(config.duration), random.below(config.nodes))
    # With `by_alloc`, genesis permits all funded accounts instead of listing them.
    usage = replace(config.usage, restricted=restricted, by_alloc=random.chance(1, 2), attempts=tuple(attempts))
    return replace(config, usage=usage)


BALLOTS = Use("ballots", _add_ballots, one_in=6)  # applied to one run in six
PERMISSIONS = Use("permissions", _add_permissions)
