"""Experiment: the senate's seats and blocks are proportional to stake, per holder and by Pearson's chi-square.

At each height a *seed* determines the voting *seats* and each holder's lottery *ticket*. The best ticket's holder, the
*director*, writes the block and draws the next seed. A *lot* is a verifiable random output for an input `alpha`. The
draws use the protocol's code; only the keys are simulated (`IdealSignatures`).
"""

from math import sqrt

from raclette.chain.validator_registry import Member
from raclette.lab.experiments.contract import Experiment, Paper, Parameter, Progress, Result, Row, Settings
from raclette.lab.experiments.plots import points
from raclette.lab.experiments.statistics import (
    EXPECTED_HITS_MIN,
    binomial_tolerance,
    compare,
    compare_to_bounds,
    unless_any_share_passes,
    wilson_interval,
)
from raclette.lab.figures import Axis, Figure, Line
from raclette.primitives.hashing import sha256
from raclette.primitives.signing import IdealSignatures, Lot
from raclette.protocols.senate.lottery import make_ticket
from raclette.protocols.senate.seats import Senate
from raclette.protocols.senate.statements import Statements

DESIGN = Paper("Leader selection in proof of stake (design D)", "seats and lottery in proportion to stake")
CHI_SQUARE = Paper("Pearson 1900; quantile by Wilson and Hilferty 1931", "PNAS 17")
# The 99.9 % quantile of the standard normal distribution.
_Z_THOUSANDTH = 3.0902
_REPORTS = 50  # progress reports in a run


def chi_square_point(degrees: int) -> float:
    """Return the 99.9 % quantile of chi-square, by Wilson and Hilferty's approximation."""
    variance = 2 / (9 * degrees)
    return float(degrees * (1 - variance + _Z_THOUSANDTH * sqrt(variance)) ** 3)


def run(settings: Settings, progress: Progress) -> Result:
    """Return a row for each holder's seats and blocks, and two for chi-square if there are several holders."""
    stakes, seats, heights = settings.wholes("stakes"), settings.whole("seats"), settings.whole("heights")
    seat_counts, block_counts = count(stakes, seats, heights, settings.seed, progress)
    rows = [
        row
        for quantity, counts, trials in (("seats", seat_counts, seats * heights), ("blocks", block_counts, heights))
        for row in _rows(settings, quantity, stakes, counts, trials)
    ]
    return Result(tuple(rows), (_figure(rows),))


def count(
    stakes: tuple[int, ...], seats: int, heights: int, seed: int, progress: Progress
) -> tuple[list[int], list[int]]:
    """Count each holder's seats and blocks over `heights` heights."""
    keys, statements = IdealSignatures(b"senate %d" % seed), Statements(chain_id=1, genesis_hash=bytes(32))
    # A node id repeats its holder's index, so `node[0]` is that index.
    members = tuple(Member(bytes((i,)) * 32, bytes((i,)) * 20, stake) for i, stake in enumerate(stakes))
    height_seed, seat_counts, block_counts = sha256(b"first seed"), [0] * len(stakes), [0] * len(stakes)
    for height in range(1, heights + 1):
        if height % max(1, heights // _REPORTS) == 0:
            progress(height / heights, f"height {height}")
        for node in Senate(members, height_seed, seats).seats:
            seat_counts[node[0]] += 1
        alpha = statements.ticket_alpha(height, height_seed)
        best = None
        for node, _, stake in members:
            ticket = make_ticket(node, stake, Lot(node, alpha, keys.lot(node, alpha)).output)
            best = ticket if best is None or ticket.beats(best) else best
        if best is not None:
            block_counts[best.director[0]] += 1
            alpha = statements.seed_alpha(height, height_seed)
            height_seed = sha256(Lot(best.director, alpha, keys.lot(best.director, alpha)).output)
    return seat_counts, block_counts


def _rows(settings: Settings, quantity: str, stakes: tuple[int, ...], counts: list[int], trials: int) -> list[Row]:
    """Compare each holder's measured share with its share of the stake, and then all of them by chi-square."""
    total, rows = sum(stakes), []
    for holder, (stake, hits) in enumerate(zip(stakes, counts, strict=True)):
        share = stake / total
        rows.append(
            compare(
                f"share of {quantity}",
                {"holder": holder, "stake": stake},
                hits / trials,
                wilson_interval(hits, trials),  # the confidence interval
                published=share,  # the expected value
                tolerance=binomial_tolerance(share, trials),
                grounds=f"4 sigma of the {quantity}",
                trials=trials,
                seed=settings.seed,
                source=str(DESIGN),
            )
        )
    rows = [unless_any_share_passes(row) for row in rows]
    if len(stakes) == 1:  # chi-square has no degree of freedom
        return rows
    expected = [trials * stake / total for stake in stakes]
    chi_square = sum((hits - mean) ** 2 / mean for hits, mean in zip(counts, expected, strict=True))
    rows.append(
        compare_to_bounds(
            f"chi-square of {quantity}",
            {"degrees": len(stakes) - 1},
            chi_square,
            interval=(chi_square, chi_square),
            at_most=chi_square_point(len(stakes) - 1),
            tolerance=0.0,
            grounds="exceeded by luck once in a thousand runs",
            trials=trials,
            seed=settings.seed,
            source=str(CHI_SQUARE),
        ).unjudged_if(
            min(expected) < EXPECTED_HITS_MIN,
            f"the smallest holder expects fewer than {EXPECTED_HITS_MIN} {quantity}; raise `heights` or its stake",
        )
    )
    return rows


def _figure(rows: list[Row]) -> Figure:
    seats = [row for row in rows if row.quantity == "share of seats"]
    blocks = [row for row in rows if row.quantity == "share of blocks"]
    shares = [float(row.published or 0) for row in seats]

    def share_of(row: Row) -> float:
        return float(row.published or 0)

    return Figure(
        "senate-seats",
        "Seats and blocks follow the stake",
        Axis("share of the stake"),
        Axis("share drawn"),
        [
            Line("in proportion", [0.0, max(shares)], [0.0, max(shares)]),
            points("seats", seats, share_of),
            points("blocks written", blocks, share_of),
        ],
        caption="Points: measured, with 95 % intervals; line: exact proportion.",
    )


EXPERIMENT = Experiment(
    id="senate-seats",
    title="A senate drawn by stake: seats and blocks",
    claim="Seats and blocks fall to each holder in proportion to its stake.",
    papers=(DESIGN, CHI_SQUARE),
    parameters=(
        # Name, meaning, default, minimum and maximum; `quick` replaces the default in quick runs.
        Parameter("stakes", "stake of each holder", (1, 2, 3, 5, 8, 13, 21, 47), 1, 10**18, whole=True),
        Parameter("seats", "seats of a senate", 21, 1, 1_024, whole=True),
        Parameter("heights", "heights", 5_000, 10, 10_000_000, quick=500, whole=True),
    ),
    run=run,
    follows="committee",  # the experiment after which this one is listed
    departures="the given number of seats instead of 1,024, and a multinomial draw of them",
)
