"""Experiment: gain in seats and blocks from grinding the senate's lottery.

`senate` is a proof-of-stake protocol. At each height a *seed* determines two draws, both weighted by stake:

- The voting *seats*. The owner of seat r *leads* round r, in which it may propose one of the r + 1 best blocks.
- Each holder's *ticket*, which ranks its block. The holder whose block is chosen is the *director*.

Tickets and the next seed come from *lots*: outputs of a holder's verifiable random function (VRF) for an input `alpha`.
The next seed is from the director's lot. To *grind* is to try several actions and keep the one with the best next draw.
The attacker splits its stake over several node ids (`names`). Three strategies attack the real rules:

- *contents*: it tries `tries` versions of its block. That should gain nothing, since no lot depends on the block.
- *abstain*: it picks its winning ticket with the best next seed, or stays silent. The gain should be bounded.
- *lead*: it also lets rounds pass while it leads, for more choice (spec/senate.md, "Remaining influence on the seed").

Two more try versions of a block under rules that the protocol rejects, and should show a clear gain:

- *block hash*: the seed comes from the last block's hash (the planted bug S3).
- *parent ticket*: tickets come from the parent's hash, as in the lottery's original design.

Where theory predicts too small a gain for that, as with one try, these two are compared with the predicted share.

The VRF is simulated, and there is no network. Tickets, seats and the real rules' seeds come from the protocol's code.
"""

from collections.abc import Callable
from itertools import accumulate
from math import comb, log, sqrt
from typing import NamedTuple

from raclette.chain.header import Header
from raclette.chain.validator_registry import Member
from raclette.lab.experiments.contract import Experiment, Paper, Parameter, Progress, Result, Row, Settings
from raclette.lab.experiments.statistics import (
    EXPECTED_HITS_MIN,
    SIGMAS,
    compare,
    compare_to_bounds,
    interval_ends,
    unless_any_share_passes,
)
from raclette.lab.figures import Axis, Bars, Figure
from raclette.lab.report.statistics import batched_share
from raclette.primitives.hashing import sha256
from raclette.primitives.signing import IdealSignatures, Lot, digest_of
from raclette.protocols.senate.lottery import Ticket, make_ticket
from raclette.protocols.senate.seats import Senate
from raclette.protocols.senate.statements import Extra, Statements

DESIGN = Paper("Leader selection in proof of stake (design D)", "seed and lottery")
HASHED = Paper("TrueChain, election seeded by block hashes", "mutant S3 of the catalogue")
HONEST_NODES = 12
# Total stake, divisible by every number of names up to 12.
TOTAL_STAKE = 12 * 27_720 * 1_000
_REPORTS = 40  # progress reports for each way to grind


class Race:
    """A chain under one grinding strategy. Each method in `STRATEGIES` returns whether the attacker built the block.

    These methods update `seed`, and `run` then increments `height`. The first `attacker_nodes` members are the
    attacker's. `seats` is the senate's size, and `share` the attacker's fraction of the stake after rounding.
    """

    def __init__(self, settings: Settings, salt: bytes) -> None:
        # `settings.seed` and `salt` make the run repeatable; `self.seed` is the protocol's seed at `self.height`.
        share, self.attacker_nodes = settings.number("share"), settings.whole("names")
        self.seats, self.tries = settings.whole("seats"), settings.whole("tries")
        self.keys = IdealSignatures(b"grinding %d" % settings.seed + salt)  # simulated keys of all members
        self.statements = Statements(chain_id=1, genesis_hash=bytes(32))  # derives lots' inputs and seeds
        attacker_stake = int(TOTAL_STAKE * share) // self.attacker_nodes
        honest_stake = (TOTAL_STAKE - attacker_stake * self.attacker_nodes) // HONEST_NODES
        stakes = [attacker_stake] * self.attacker_nodes + [honest_stake] * HONEST_NODES
        self.members = tuple(Member(bytes((i,)) * 32, bytes((i,)) * 20, stake) for i, stake in enumerate(stakes))
        self.share = attacker_stake * self.attacker_nodes / sum(stakes)
        self.seed = sha256(b"first seed" + salt)
        self.parent = sha256(b"genesis" + salt)  # the last block's hash; updated only where the draws depend on it
        self.height = 1

    def _is_attacker(self, node_id: bytes) -> bool:
        return node_id[0] < self.attacker_nodes  # every byte of a node id is its member's index

    def attacker_seats(self, seed: bytes) -> int:
        """Return the attacker's seats under that seed."""
        return sum(self._is_attacker(node) for node in Senate(self.members, seed, self.seats).seats)

    def ranked_tickets(self, alpha: bytes, members: tuple[Member, ...]) -> list[Ticket]:
        """Return the members' tickets, best first."""
        ordered: list[Ticket] = []
        for node, _, stake in members:
            ticket = make_ticket(node, stake, Lot(node, alpha, self.keys.lot(node, alpha)).output)
            rank = next((i for i, other in enumerate(ordered) if ticket.beats(other)), len(ordered))
            ordered.insert(rank, ticket)
        return ordered

    def next_seed(self, director: bytes, version: bytes | None = None) -> bytes:
        """Return the protocol's next seed if `director` writes the block; `version` stands for its transactions."""
        lot = self.keys.lot(director, self.statements.seed_alpha(self.height, self.seed))
        # The header only has to yield the next seed, so its ticket and senate root are placeholders.
        extra = Extra(director, self.seed, ticket=lot, next_lot=lot, senate_root=bytes(32)).encode()
        contents = version or bytes(32)
        header = Header(
            parent_hash=self.parent, number=self.height, timestamp=0, extra_data=extra, transactions_root=contents
        )
        return self.statements.seed_after(header)

    def block_versions(self) -> list[bytes]:
        """Return `tries` hashes that stand for versions of the next block. An honest director makes no choice."""
        return [sha256(self.parent + number.to_bytes(4, "big")) for number in range(self.tries)]

    def contents(self) -> bool:
        """Advance one height, varying the block, and keeping the version whose seed gives most seats."""
        best = self.ranked_tickets(self.statements.ticket_alpha(self.height, self.seed), self.members)[0]
        attacker_wins = self._is_attacker(best.director)
        seeds = [
            self.next_seed(best.director, version) for version in (self.block_versions() if attacker_wins else [None])
        ]
        distinct_seeds = dict.fromkeys(seeds)  # only one, unless the protocol wrongly lets contents affect the seed
        self.seed = max(distinct_seeds, key=self.attacker_seats)
        return attacker_wins

    def abstain(self) -> bool:
        """Advance one height. The attacker uses the winning ticket that gives the best seed, or stays silent."""
        ranking = self.ranked_tickets(self.statements.ticket_alpha(self.height, self.seed), self.members)
        first_honest = 0
        while self._is_attacker(ranking[first_honest].director):
            first_honest += 1
        own_seeds = [self.next_seed(ticket.director) for ticket in ranking[:first_honest]]
        chosen = max(own_seeds, key=self.attacker_seats, default=b"")  # empty if the best ticket is honest
        # The honest director's seed is unknown to the attacker, so it keeps any own seed that is at least average.
        if chosen and self.attacker_seats(chosen) >= self.share * self.seats:
            self.seed = chosen
            return True
        self.seed = self.next_seed(ranking[first_honest].director)
        return False

    def lead(self) -> bool:
        """Advance one height. If the attacker leads, it sees the best blocks' seeds and picks one; else `abstain`."""
        ranking = self.ranked_tickets(self.statements.ticket_alpha(self.height, self.seed), self.members)
        first_honest = next(index for index, ticket in enumerate(ranking) if not self._is_attacker(ticket.director))
        seats = Senate(self.members, self.seed, self.seats).seats  # seat r's owner leads round r
        rounds_led = next((index for index, owner in enumerate(seats) if not self._is_attacker(owner)), len(seats))
        if not rounds_led:
            return self.abstain()
        # By withholding its own tickets, the attacker can reach as many honest ones as it leads rounds.
        choices = [
            (ticket.director, self.next_seed(ticket.director)) for ticket in ranking[: first_honest + rounds_led]
        ]
        director, self.seed = max(choices, key=lambda choice: self.attacker_seats(choice[1]))
        return self._is_attacker(director)

    def block_hash(self) -> bool:
        """Advance one height with the block's hash as the seed."""
        best = self.ranked_tickets(self.statements.ticket_alpha(self.height, self.seed), self.members)[0]
        attacker_wins = self._is_attacker(best.director)
        hashes = self.block_versions() if attacker_wins else self.block_versions()[:1]
        self.parent = max(hashes, key=lambda version: self.attacker_seats(sha256(version)))
        self.seed = sha256(self.parent)
        return attacker_wins

    def parent_ticket(self) -> bool:
        """Advance one height with tickets from the parent's hash; the attacker foresees only its own."""

        def alpha(parent: bytes, height: int) -> bytes:
            return digest_of("ticket by parent", height, parent)

        best = self.ranked_tickets(alpha(self.parent, self.height), self.members)[0]
        attacker_wins = self._is_attacker(best.director)
        versions = self.block_versions() if attacker_wins else self.block_versions()[:1]
        best_next_ticket: Ticket | None = None  # the attacker's, over the versions tried so far
        for version in versions:
            own = self.ranked_tickets(alpha(version, self.height + 1), self.members[: self.attacker_nodes])[0]
            if best_next_ticket is None or own.beats(best_next_ticket):
                best_next_ticket = own
                self.parent = version
        self.seed = self.next_seed(best.director)
        return attacker_wins


STRATEGIES: dict[str, Callable[[Race], bool]] = {
    "contents": Race.contents,
    "abstain": Race.abstain,
    "lead": Race.lead,
    "block hash": Race.block_hash,
    "parent ticket": Race.parent_ticket,
}


def run(settings: Settings, progress: Progress) -> Result:
    """Return the attacker's seats and blocks for each way to grind."""
    rows: list[Row] = []
    for number, (strategy, step) in enumerate(STRATEGIES.items()):
        race = Race(settings, strategy.encode())
        seats, blocks, heights = [], [], settings.whole("heights")
        for height in range(heights):
            if height % max(1, heights // _REPORTS) == 0:
                progress((number + height / heights) / len(STRATEGIES), strategy)
            seats.append(race.attacker_seats(race.seed) / race.seats)
            blocks.append(float(step(race)))
            race.height += 1
        rows += _rows(settings, strategy, race.share, seats, blocks)
    note = f"An attacker that varies its block chooses the best of {settings.whole('tries'):,} versions."
    return Result(tuple(rows), (_figure(rows),), notes=(note,))


def _rows(settings: Settings, strategy: str, share: float, seats: list[float], blocks: list[float]) -> list[Row]:
    """Judge the attacker's mean shares. By height, `seats` has its fraction, and `blocks` 1.0 if it wrote the block."""
    heights, senate_size = len(seats), settings.whole("seats")
    rows = {}
    for quantity, values, draws_per_height in (("seats", seats, senate_size), ("blocks", blocks, 1)):
        # The choice of a seed at one height affects the next height, so the interval comes from batch means.
        wins_by_height = [round(value * draws_per_height) for value in values]
        estimate = batched_share([wins_by_height], draws_per_height)
        mean, interval = estimate.value, interval_ends(estimate)
        sigma = sqrt(share * (1 - share) / (heights * draws_per_height))  # the standard error without grinding
        name, row_parameters = f"share of {quantity}, {strategy}", {"share": share, "names": settings.whole("names")}
        noise = SIGMAS * sigma
        if strategy == "contents" or (strategy, quantity) in (("block hash", "blocks"), ("parent ticket", "seats")):
            # The attacker's choice does not affect this quantity, so it must equal the share of the stake.
            rows[quantity] = compare(
                name,
                row_parameters,
                mean,
                interval,
                published=share,
                tolerance=noise,
                grounds="4 sigma of the draws",
                source=str(DESIGN),
                trials=heights,
                seed=settings.seed,
            )
        elif strategy in ("abstain", "lead"):
            # The protocol allows a gain, up to a proven bound.
            gain_bounds = abstaining if strategy == "abstain" else leading
            gain, grounds = gain_bounds(share, senate_size)[quantity]
            rows[quantity] = compare_to_bounds(
                name,
                row_parameters,
                mean,
                interval,
                at_most=share + gain,
                tolerance=noise,
                grounds=grounds,
                trials=heights,
                seed=settings.seed,
            )
        elif (predicted := _predict(settings, quantity, share)).share - SIGMAS * predicted.error < share + noise:
            # Chance could hide the gain under this rejected rule.
            rows[quantity] = compare(
                name,
                row_parameters,
                mean,
                interval,
                published=predicted.share,
                tolerance=SIGMAS * predicted.error,
                grounds="4 sigma of the draws; the predicted gain is too small to stand out",
                source="the best of `tries` independent draws",
                trials=heights,
                seed=settings.seed,
            ).unjudged_if(
                share * heights < EXPECTED_HITS_MIN,
                f"the attacker expects fewer than {EXPECTED_HITS_MIN} blocks to grind; raise `heights` or `share`",
            )
        else:
            # Under a rule that the protocol rejects, the gain must stand out from the noise.
            grounds = "what the rule is for: without it the gain is beyond 4 sigma"
            rows[quantity] = compare_to_bounds(
                name,
                row_parameters,
                mean,
                interval,
                at_least=share + noise,
                tolerance=0.0,
                grounds=grounds,
                source=str(HASHED),
                trials=heights,
                seed=settings.seed,
            )
    return [unless_any_share_passes(row) for row in rows.values()]


class _Prediction(NamedTuple):
    """The attacker's expected share in a run, and its standard error."""

    share: float
    error: float


def _predict(settings: Settings, quantity: str, share: float) -> _Prediction:
    """Predict the share of "blocks" under *parent ticket*, or of "seats" under *block hash*."""
    tries, seats, heights = (settings.whole(name) for name in ("tries", "seats", "heights"))
    if quantity == "blocks":
        # A Markov chain of two states: after a block of its own, the attacker's stake counts `tries` times.
        correlation = tries * share / (tries * share + 1 - share) - share
        mean = share / (1 - correlation)
        variance = mean * (1 - mean) * (1 + correlation) / (1 - correlation)
    else:
        # The seats are binomial after an honest block, and the greatest of `tries` such draws after the attacker's.
        binomial = accumulate(comb(seats, won) * share**won * (1 - share) ** (seats - won) for won in range(seats))
        more_than = [1 - (1 - share) * at_most - share * at_most**tries for at_most in binomial]
        mean = sum(more_than) / seats
        variance = sum((2 * won + 1) * chance for won, chance in enumerate(more_than)) / seats**2 - mean**2
    return _Prediction(mean, sqrt(variance / heights))


def abstaining(share: float, seats: int) -> dict[str, tuple[float, str]]:
    """Return upper bounds on the gain from `abstain`, with their reasons.

    Exactly g own tickets beat all honest ones with probability share^g (1 - share). The attacker then chooses among
    their g seeds and the honest one. The best of c seeds gives on average at most sqrt(2 ln c) standard deviations more
    than the mean share of seats. The sum over g stops where its terms are negligible.
    """
    deviation = sqrt(share * (1 - share) / seats)
    terms = (share**g * (1 - share) * sqrt(2 * log(g + 1)) for g in range(1, 200))
    return {
        "seats": (deviation * sum(terms), "the greatest of g + 1 draws, g own tickets in front"),
        "blocks": (0.0, "silence costs blocks"),
    }


def leading(share: float, seats: int) -> dict[str, tuple[float, str]]:
    """Return upper bounds on the gain from `lead`, with their reasons.

    If the attacker has the g best tickets and leads the first l rounds, it chooses among c = g + max(1, l) seeds. The
    seed that decides l was itself the best of c, so P(l or more) <= E[c] share^l. Hence E[c] <= 1 + share / (1 - share)
    + E[c] share^2 / (1 - share), whose solution is `choices`. By concavity, E[sqrt(2 ln c)] <= sqrt(2 ln E[c]). To take
    a block from an honest winner, the attacker must lead the first two rounds.
    """
    choices = 1 / (1 - share - share**2)
    # `choices` is positive for shares below 0.618, which the parameter's maximum ensures.
    return {
        "seats": (sqrt(share * (1 - share) / seats * 2 * log(choices)), "the greatest of c draws, E c as proven"),
        "blocks": ((1 - share) * choices * share**2, "two own seats in front, an honest ticket"),
    }


def _figure(rows: list[Row]) -> Figure:
    names = [row.quantity.removeprefix("share of ") for row in rows]
    shares = [float(row.parameters["share"]) for row in rows]
    gains = [row.simulated - stake_share for row, stake_share in zip(rows, shares, strict=True)]
    low = [row.low - stake_share for row, stake_share in zip(rows, shares, strict=True)]
    high = [row.high - stake_share for row, stake_share in zip(rows, shares, strict=True)]
    return Figure(
        "grinding",
        "What grinding adds to a share of the stake",
        Axis("what is counted, and how it is ground"),
        Axis("gain (part of all seats or blocks)"),
        [Bars("beyond the share of the stake", names, gains, low, high)],
        caption="Gain of an attacker in seats and in blocks, with 95 % intervals. The first six bars are under the "
        "protocol's rules: varying a block, keeping silent, leading. The last four are under rules that it refused.",
    )


EXPERIMENT = Experiment(
    id="grinding",
    title="Grinding attacks on the senate's lottery",
    claim="A director gains nothing by varying its block; it would if seeds or tickets came from block hashes.",
    papers=(DESIGN, HASHED),
    parameters=(
        # Name, meaning, default, minimum and maximum; `quick` replaces the default in quick runs.
        Parameter("share", "attacker's share of the stake", 0.3, 0.01, 0.6),
        Parameter("names", "identities that hold its stake", 4, 1, 12, whole=True),
        Parameter("seats", "seats of a senate", 21, 1, 1_024, whole=True),
        Parameter("tries", "versions of a block that it tries", 32, 1, 100_000, quick=16, whole=True),
        Parameter("heights", "heights", 3_000, 50, 10_000_000, quick=400, whole=True),
    ),
    run=run,
    follows="senate-seats",  # the experiment after which this one is listed
    departures="the given number of seats instead of 1,024, a multinomial draw, and leaders in the order of seats",
)
