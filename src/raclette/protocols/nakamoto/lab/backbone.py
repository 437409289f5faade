"""Statistical checkers of a whole run: the Bitcoin backbone properties, total work and the pace of blocks.

Source: Garay, Kiayias and Leonardos, "The Bitcoin Backbone Protocol: Analysis and Applications", EUROCRYPT 2015. With
attackers of share a of the hash power, the honest part of any long enough stretch of the chain is at least (1 - 2a) /
(1 - a): in the worst case each of their blocks displaces an honest one.

The properties are probabilistic, so each has a margin of `DEVIATIONS` standard deviations; a run breaks one by chance
less than once in 10**8. Honest blocks that compete with other honest blocks (on a slow network) count as lost work.

Common prefix, quality and growth are checked only in runs without faults (the work that an offline node misses is not
tracked) and with attackers below half. Total work and pace are always checked.

A block's *work* is its difficulty: the expected number of hashes to find it. A `Rate` is in hashes per second.
A `World` is the simulated network of nodes (`hosts`), with its elapsed ns in `kernel.now`. A `Subject` has the run's
configuration and each node's chain (`view_of`).
"""

from collections import Counter
from collections.abc import Iterable
from math import isqrt

from raclette.chain.header import Header
from raclette.node.host import NewHead, Notice
from raclette.primitives.units import SECOND
from raclette.protocols.nakamoto.mining import TAG_BYTES
from raclette.protocols.nakamoto.parameters import parameters_of
from raclette.sim.attacks.depth import SHARE_MAX, safe_depth
from raclette.sim.checkers.contract import Base, Subject
from raclette.sim.hash_rates import ROUNDING_PARTS, Rate, whole_parts
from raclette.sim.host import Host
from raclette.sim.world import World

# Margin of every statement, in standard deviations.
DEVIATIONS = 6
# Chain quality is judged on the last `STRETCH` blocks, and only if the chain has at least `STRETCH_MIN`.
STRETCH = 200
STRETCH_MIN = 20
# A reorganisation of `PREFIX_MIN` blocks is allowed unless the attackers have a majority. `PREFIX_BEYOND` is the limit
# in runs with `beyond` whose attackers have too much for a safe depth, but no majority.
PREFIX_MIN = 12
PREFIX_BEYOND = 24
# A block counts as confirmed at this depth, unless a double spender's victim waits for less.
CONFIRMATIONS = 6
# `Pace` allows `PACE_HALVES` / 2 times the planned number of blocks, before margins. Halves keep this in integers.
PACE_HALVES = 3


def main_head(world: World, subject: Subject) -> Header | None:
    """Return the most common head of running honest nodes (ties: the higher hash); None if none runs."""
    heads = [subject.view_of(host).head for host in world.hosts if host.honest and host.alive]
    counts = Counter(head.hash for head in heads)
    return max(heads, key=lambda head: (counts[head.hash], head.hash), default=None)


def branch(world: World, subject: Subject) -> list[Header]:
    """Return the *main chain*: `main_head` and its stored ancestors, newest first, without genesis."""
    head = main_head(world, subject)
    if head is None:
        return []
    host = next(h for h in world.hosts if h.honest and h.alive and subject.view_of(h).head.hash == head.hash)
    view, headers, header = subject.view_of(host), list[Header](), head
    while header.number:
        headers.append(header)
        parent = view.header(header.parent_hash)
        if parent is None:
            break
        header = parent
    return headers


def miner_tag(header: Header) -> bytes:
    """Return the prefix of the miner's id that a header carries."""
    return header.extra_data[:TAG_BYTES]


class _Backbone(Base):
    """Base class that collects the blocks that honest nodes mined, including those later reverted.

    The simulator calls `observe` for each notice of a node, and `finish` at the end. A `NewHead` notice lists the
    headers `added` to and `removed` from the node's chain. The inherited `report` records a violation under the
    checker's `name`, at a node's index or at -1 for the whole network.
    """

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject.view_of)
        self.subject = subject
        self.parameters = parameters_of(subject.genesis.protocol, subject.genesis.protocol_parameters)
        # Blocks that honest nodes found: height -> hash -> difficulty.
        self.honest_blocks: dict[int, dict[bytes, int]] = {}

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        if isinstance(notice, NewHead) and host.honest:
            tag = host.node_id[:TAG_BYTES]
            for header in notice.added:
                if miner_tag(header) == tag:  # the node has adopted a block that it mined itself
                    self.honest_blocks.setdefault(header.number, {})[header.hash] = header.difficulty

    def bounds_apply(self) -> bool:
        """Return whether honest miners work all the time, as common prefix, quality and growth assume."""
        # Without `mine_empty`, honest miners are idle while no transaction waits.
        return not self.subject.config.faults and self.parameters.mine_empty

    @staticmethod
    def hash_powers(world: World) -> tuple[Rate, Rate]:
        """Return the hashes per second of the honest and of the Byzantine nodes."""
        honest = sum(host.hash_power for host in world.hosts if host.honest)
        return honest, sum(host.hash_power for host in world.hosts) - honest


class ChainQuality(_Backbone):
    """Invariant: attackers own no more of the last blocks than they can have mined meanwhile.

    While honest miners find n blocks, attackers of share a find a negative binomial number with mean n r and variance n
    r (1 + r), where r = a / (1 - a). They may also start with a hidden lead, which reaches m with probability r**m.
    """

    name = "chain-quality"

    def finish(self, world: World) -> None:
        honest, byzantine = self.hash_powers(world)
        headers = branch(world, self.subject)[:STRETCH]  # the latest headers of the main chain
        if not self.bounds_apply() or byzantine >= honest or len(headers) < STRETCH_MIN:
            return
        honest_tags = {host.node_id[:TAG_BYTES] for host in world.hosts if host.honest}
        attacker_blocks = sum(1 for header in headers if miner_tag(header) not in honest_tags)
        found = sum(len(self.honest_blocks.get(header.number, ())) for header in headers)
        # `whole_parts` turns the rates into integers with the same ratio.
        limit = most_of_attackers(found, *whole_parts([byzantine, honest]))
        if attacker_blocks > limit:
            self.report(
                world,
                -1,
                f"attackers with {byzantine} of {honest + byzantine} hashes a second have {attacker_blocks} of the "
                f"last {len(headers)} blocks, at most {limit} while the honest found {found}",
            )


def most_of_attackers(found: int, byzantine: int, honest: int) -> int:
    """Return the most blocks that attackers may have while honest miners find `found`.

    This is the bound that `ChainQuality` derives, with n = `found` and r = `byzantine` / `honest`, the ratio of the
    hash powers. It needs r < 1, or the loop would not end.
    """
    mean = found * byzantine // honest
    deviation = isqrt(found * byzantine * (honest + byzantine)) // honest + 1  # sqrt(n r (1 + r)), rounded up
    # The shortest hidden lead whose probability is about 1 in 10**8.
    lead, odds = 0, 10**8  # `odds` is 10**8 * r**lead, rounded down at each step
    while byzantine and odds > 1:
        odds = odds * byzantine // honest
        lead += 1
    return mean + DEVIATIONS * deviation + lead


def prefix_limit(permille: int, *, beyond: bool, is_majority: bool, confirmations: Iterable[int]) -> int | None:
    """Return the deepest reorganisation that is no violation if attackers have this share; None if any is allowed.

    Up to 45 %, that is the depth at which a double spend succeeds once in 10**9 tries, and at least `PREFIX_MIN`, to
    allow for forks between honest miners. Above, there is no guarantee, so only a run that deliberately exceeds the
    protocol's tolerance (`beyond`) is checked. Against a majority no depth is safe, so such a run fails as soon as a
    confirmed block is replaced. `confirmations` are the depths that the victims of double spenders wait for.
    """
    if permille <= SHARE_MAX:
        return max(PREFIX_MIN, safe_depth(permille))
    if not beyond:
        return None
    return min([CONFIRMATIONS, *confirmations]) - 1 if is_majority else PREFIX_BEYOND


class CommonPrefix(_Backbone):
    """Invariant: no honest node reverts more blocks at once than `prefix_limit` allows.

    Forks between honest miners waste honest power, which raises the attackers' share.
    """

    name = "common-prefix"

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject)
        self._deepest: tuple[int, int] = (0, -1)  # (depth, node's index) of the deepest reorganisation

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        super().observe(world, host, notice)
        if isinstance(notice, NewHead) and host.honest:
            self._deepest = max(self._deepest, (len(notice.removed), host.index))

    def finish(self, world: World) -> None:
        limit = self._depth_limit(world)
        depth, node = self._deepest
        if limit is not None and self.bounds_apply() and depth > limit:
            self.report(world, node, f"reorganisation of {depth} blocks exceeds the limit of {limit}")

    def _depth_limit(self, world: World) -> int | None:
        """Return the `prefix_limit` of this run."""
        honest, byzantine = whole_parts(self.hash_powers(world))  # integers with the same ratio
        if honest < ROUNDING_PARTS:  # scale small numbers up, so that rounding `effective` down loses little
            honest, byzantine = honest * ROUNDING_PARTS, byzantine * ROUNDING_PARTS
        found = sum(map(len, self.honest_blocks.values()))
        # Only one honest block at each height extends the chain.
        effective = honest * len(self.honest_blocks) // max(1, found)
        permille = -(-1000 * byzantine // max(1, byzantine + effective))  # the attackers' share, rounded up
        config = self.subject.config
        awaited = (value for liar in config.liars.values() for key, value in liar.parameters if key == "confirmations")
        return prefix_limit(permille, beyond=config.beyond, is_majority=byzantine >= honest, confirmations=awaited)


class ChainGrowth(_Backbone):
    """Invariant: the main chain has at least the honest work, minus that lost in honest forks."""

    name = "chain-growth"

    def finish(self, world: World) -> None:
        headers = branch(world, self.subject)
        if not self.bounds_apply() or not headers:
            return
        honest, _ = self.hash_powers(world)
        # At each height, all honest blocks but the hardest count as lost.
        lost_work = sum(sum(found.values()) - max(found.values()) for found in self.honest_blocks.values())
        # The hashes needed for a block have a variance of about its difficulty squared.
        variance = sum(difficulty**2 for found in self.honest_blocks.values() for difficulty in found.values())
        least_work = honest * world.kernel.now // SECOND - lost_work - DEVIATIONS * isqrt(variance)
        # Allow for the block in progress, whose duration is random.
        least_work -= DEVIATIONS * headers[0].difficulty
        work = sum(header.difficulty for header in headers)
        if work < least_work:
            self.report(world, -1, f"the chain has work {work}; the honest did enough for {least_work}")


class WorkDone(_Backbone):
    """Invariant: the chain claims no more work than all hash power could have done in the time."""

    name = "work-done"

    def finish(self, world: World) -> None:
        headers = branch(world, self.subject)
        work = sum(header.difficulty for header in headers)
        variance = sum(header.difficulty**2 for header in headers)
        hardest = max((header.difficulty for header in headers), default=0)
        # All hashes of the run, plus a margin for luck. As in `ChainGrowth`, a block's variance is its work squared.
        most_work = sum(self.hash_powers(world)) * world.kernel.now // SECOND + DEVIATIONS * (isqrt(variance) + hardest)
        if work > most_work:
            self.report(world, -1, f"the chain claims work {work}; at most {most_work} was possible")


class Pace(_Backbone):
    """Invariant: the chain is not far ahead of one block per `block_interval_s`.

    Simulations start with a difficulty that matches their hash power. There is no lower bound, since miners may be
    down. If clocks were ahead, the latest timestamp counts instead of the elapsed time.
    """

    name = "difficulty"

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        """Ignore the notice: only the final chain counts."""

    def finish(self, world: World) -> None:
        parameters = self.parameters
        if parameters.difficulty_rule not in ("asert", "ema"):  # the rules that aim at that interval
            return
        # Timestamps may run ahead of the clock by `future_limit_s`, which leaves room for this many more blocks.
        future_blocks = parameters.future_limit_s // parameters.block_interval_s
        for host in world.hosts:
            if not (host.honest and host.alive):
                continue
            view = self.view_of(host)
            height = view.head.number
            blocks = [header for number in range(height + 1) if (header := view.canonical(number)) is not None]
            # `world.epoch` is the time at which the run started.
            chain_time_s = max(header.timestamp for header in blocks) - world.epoch // SECOND
            planned = max(world.kernel.now // SECOND, chain_time_s) // parameters.block_interval_s
            # Blocks arrive as a Poisson process, so the standard deviation of their number is the root of its mean.
            limit = planned * PACE_HALVES // 2 + future_blocks + DEVIATIONS * isqrt(max(1, planned))
            if height > limit:
                self.report(world, host.index, f"{height} blocks where {planned} were planned, at most {limit}")
                return


CHECKERS = (Pace, CommonPrefix, ChainQuality, ChainGrowth, WorkDone)
