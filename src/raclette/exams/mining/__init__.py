"""The exam of a mining rule: its functions return, are deterministic, pay what they declare, and let nodes converge.

An *exam* is a conformance test, and a *mining rule* a class that varies Bitcoin's fork choice, rewards or difficulty.
`cases` drives engines through scenarios with forks and long chains; `watch` checks each call that they make to the
rule. A `Question` is the title of a property, with a hint for its failure. `exams.protocols` then runs the exam of
engines.
"""

from collections.abc import Iterator
from contextlib import suppress

from raclette.exams.mining.cases import CONVERGES, run_cases
from raclette.exams.mining.watch import DETERMINISTIC, RETURNS, Failure, Watch
from raclette.primitives.question import Question
from raclette.protocols import Protocol
from raclette.protocols.declaration import Values
from raclette.protocols.mining.decisions import Overpayment, RuleError

PAYS = Question(
    "the rule pays at most what it declares",
    "`reward_max` must cover a block with `references_max` references of any kind that `may_reference` accepts",
)


def questions(protocol: Protocol, chosen: Values, seed: int = 1) -> Iterator[Question]:
    """Run all cases, then yield the questions. Raises InvariantBroken, or ConfigError for invalid `chosen` parameters.

    Every case tests all properties at once. After a failure, only the failed question is therefore yielded, and the
    error that follows names the case.
    """
    watch = Watch(protocol)
    try:
        run_cases(watch, chosen, seed)
    except (Failure, RuleError) as caught:
        # The engine wraps an exception from a call of the rule in a RuleError, even a Failure of the watch. Unwrap it.
        error = caught.__cause__ if isinstance(caught.__cause__, Failure) else caught
        failed = error.question if isinstance(error, Failure) else PAYS if isinstance(error, Overpayment) else RETURNS
        yield failed
        raise Failure(failed, f"{error}; case: {watch.case}") from error.__cause__
    yield from (RETURNS, DETERMINISTIC, PAYS, CONVERGES)


def results(protocol: Protocol) -> list[tuple[str, str]]:
    """Return (call, result) as texts for each call of the rule, so that two processes can be compared."""
    watch = Watch(protocol, repeats=0)
    with suppress(Failure, RuleError):
        run_cases(watch, chosen={}, seed=1)
    return watch.calls
