"""Revenue of attackers in a proof-of-work run: blocks, stale blocks, reorganisations and double spends.

The result is the field `attack` of the simulator's report. Byzantine nodes with the same behaviour (`LiarSpec`) form a
*group* and share one state, which may hold their mining `Pool`; the honest nodes are one more group. For each group,
`found` counts its mined blocks, `main` those on the main chain, and `stale` the rest. `revenue` is its fraction of the
main chain's blocks, or of the rewards if the protocol has a *mining rule* (a variant of Bitcoin's rules).
"""

from collections import Counter
from collections.abc import Mapping
from hashlib import sha256
from typing import Any

from raclette.chain.header import Header
from raclette.node.host import NewHead, Notice
from raclette.protocols import find_protocol
from raclette.protocols.mining import Number
from raclette.protocols.mining.validity import shares
from raclette.protocols.nakamoto.lab.backbone import branch, miner_tag
from raclette.protocols.nakamoto.mining import TAG_BYTES
from raclette.sim.attacks.pool import Pool
from raclette.sim.attacks.strategies import PrivateChain
from raclette.sim.checkers.contract import Subject
from raclette.sim.host import Host
from raclette.sim.liars.contract import LiarSpec
from raclette.sim.liars.pooled import POOL
from raclette.sim.world import World

# Decimal digits of the fractions in reports.
DIGITS = 6


def beneficiary_of(node_id: bytes) -> bytes:
    """Return the account (20 bytes) that this node's blocks pay."""
    return sha256(node_id).digest()[:20]


class Revenue:
    """Observer of the blocks that honest nodes adopt and revert. `subject` gives the run's config and nodes' chains.

    A block is counted once any honest node has adopted it; a pool's hidden blocks are known to the pool, so its `found`
    counts those too.
    """

    def __init__(self, subject: Subject, shared_states: Mapping[LiarSpec, Mapping[str, Any]]) -> None:
        self._subject = subject
        self._shared_states = shared_states
        # By hash: every header that an honest node has adopted.
        self._seen: dict[bytes, Header] = {}
        self._reorgs_by_depth: Counter[int] = Counter()

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        """Remember what is adopted, and how deep reorganisations go."""
        if isinstance(notice, NewHead) and host.honest:
            self._seen.update((header.hash, header) for header in notice.added)
            if notice.removed:
                self._reorgs_by_depth[len(notice.removed)] += 1

    def report(self, world: World) -> dict[str, Any]:
        """Return nodes, hash share, block counts and share of the rewards for each pool and for the honest nodes."""
        chain = branch(world, self._subject)  # the main chain, newest first, without genesis
        main = {header.hash for header in chain}
        groups: dict[str, Any] = {}
        rewards = self._rewards(world, chain)
        for name, members in self._groups(world).items():
            groups[name] = self._group_figures(world, members, chain, main)
            if rewards is not None:
                earned = sum(rewards.get(beneficiary_of(host.node_id), 0) for host in members)
                groups[name]["revenue"] = round(float(earned / (sum(rewards.values()) or 1)), DIGITS)
        for spec, shared in self._shared_states.items():
            pool = shared.get(POOL)
            if isinstance(pool, Pool):
                groups[str(spec)] |= _pool_counts(pool, groups[str(spec)]["main"])
        return {
            "height": len(chain),
            "stale": sum(group["stale"] for group in groups.values()),
            "reorganisations": {str(depth): self._reorgs_by_depth[depth] for depth in sorted(self._reorgs_by_depth)},
            "groups": groups,
        }

    def _rewards(self, world: World, chain: list[Header]) -> dict[bytes, Number] | None:
        """Return the block rewards that the main chain pays to each account; None without a mining rule."""
        genesis = self._subject.genesis
        rule = find_protocol(genesis.protocol).mining_rule(genesis.protocol_parameters)
        if rule is None:
            return None
        views = (self._subject.view_of(host) for host in world.hosts if host.honest and host.alive)
        view = next((view for view in views if chain and view.head.hash == chain[0].hash), None)
        rewards: dict[bytes, Number] = {}
        for header in chain:
            assert view is not None  # `chain` is the branch of one of these nodes, newest block first
            for account, amount in shares(rule, header, view.header):
                rewards[account] = rewards.get(account, 0) + amount
        return rewards

    def _groups(self, world: World) -> dict[str, list[Host]]:
        groups: dict[str, list[Host]] = {"honest": []}
        for host in world.hosts:
            spec = self._subject.config.liars.get(host.index)
            groups.setdefault("honest" if spec is None else str(spec), []).append(host)
        return groups

    def _group_figures(
        self, world: World, members: list[Host], chain: list[Header], main: set[bytes]
    ) -> dict[str, Any]:
        """Return one group's figures. `chain` is the main chain, and `main` the set of its hashes."""
        # A header names its miner by a tag, the first bytes of the node's id.
        tags = {host.node_id[:TAG_BYTES] for host in members}
        main_count = sum(1 for header in chain if miner_tag(header) in tags)
        stale_count = sum(1 for header in self._seen.values() if miner_tag(header) in tags and header.hash not in main)
        total_power = sum(host.hash_power for host in world.hosts)
        share = float(sum(host.hash_power for host in members) / total_power) if total_power else 0.0
        return {
            "nodes": [host.index for host in members],
            "hash_share": round(share, DIGITS),
            "found": main_count + stale_count,
            "main": main_count,
            "stale": stale_count,
            "revenue": round(main_count / max(1, len(chain)), DIGITS),
        }


def _pool_counts(pool: Pool, main: int) -> dict[str, Any]:
    """Return the counts that include withheld blocks."""
    counts: dict[str, Any] = {"found": pool.found, "stale": pool.found - main}
    if isinstance(pool.strategy, PrivateChain):
        counts |= pool.strategy.counts()
    return counts
