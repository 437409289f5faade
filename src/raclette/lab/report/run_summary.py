"""Summary sentences of a run's report, generated from its results.

The first describes the attack or fault and its effect; the last names violations and the responsible nodes. Events are
stated only if they were counted at honest nodes, and a setting is never worded as an event. A sentence about one of
several runs names its seed.

Each run has a *report* (`SimReport.to_json()`) and a *course* (the `RunAnalysis` of its events). A *liar* is a
Byzantine node, and its *lie* is a role with parameters. A *race* (fidelity "instant") simulates mining without a
network. A report's `attack.groups` has each group of miners with its `hash_share` and its blocks on the `main` chain. A
*mining rule* is a variant of Bitcoin's rules. `say(x, "0 to 1")` formats a fraction as a percentage.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from raclette.lab.figures.amounts import digits, say, say_time
from raclette.lab.report.double_spend_texts import say_double_spends, total_double_spends
from raclette.lab.report.fault_texts import of_seed, say_troubles, them
from raclette.lab.report.liar_texts import roles_of, say_empty_shares, say_power, say_role, say_shares
from raclette.lab.report.names import capital, counted, listed
from raclette.lab.report.run_analysis import RunAnalysis
from raclette.lab.report.statistics import mean
from raclette.ledgers import traits_of
from raclette.primitives.units import MILLISECOND
from raclette.protocols import declaration_of, has_mining_rule

if TYPE_CHECKING:
    from raclette.lab.scenario.contracts import Call
    from raclette.lab.scenario.model import Scenario
    from raclette.lab.scenario.resolve import Resolved

Report = Mapping[str, Any]

# Matches the digits after a number's second decimal place.
_EXTRA_DECIMALS = re.compile(r"(?<=\.\d\d)\d+")
# Roles of mining pools, and then all roles whose success is measured by their share of the chain's blocks.
POOLS = ("selfish", "stubborn", "policy")
_FOR_BLOCKS = (*POOLS, "private-chain", "withhold", "time-warp", "nothing-at-stake")


def answer(
    reports: Sequence[Report], courses: Sequence[RunAnalysis] = (), scenario: "Scenario | None" = None
) -> list[str]:
    """Summarise runs of one scenario from their reports (`SimReport.to_json`) and courses."""
    # A run that raised an exception has no height.
    ended = [report for report in reports if "height" in report]
    if len(courses) == len(reports):  # a run that raised has an empty analysis
        courses = [course for report, course in zip(reports, courses, strict=True) if "height" in report]
    sentences: list[str] = []
    if ended and ended[0].get("fidelity") == "instant":
        sentences += _race(ended)
    elif ended:
        plans, mined = _plans(ended, scenario), declaration_of(ended[0]["protocol"]).final_by_work
        sentences += [*_liars(ended, plans), *_slippage(ended), *_lies(ended, courses, scenario)]
        sentences += say_troubles(courses, mined=mined)  # "troubles" are injected faults
        if sentences and not mined and not any(course.troubles for course in courses):
            sentences += _waits(ended, courses)
        sentences += [*_borders(courses), *_reorganisation(ended, courses), *_clients(ended, scenario)]
        sentences = [*say_empty_shares(plans), *(sentences or _speed(ended, courses))]
        sentences += _unfinished(ended, courses)
    if error := next(filter(None, (report.get("ledger_error") for report in ended)), ""):
        sentences.insert(0, f"The ledger's code failed: {error}.")
    several = len(reports) > 1
    watched = scenario.checkers if scenario is not None else ()
    return [*sentences, *(_broken(reports, several=several) or _passed(ended, courses, watched, several=several))]


def attack_result(reports: Sequence[Report]) -> str:
    """State what an attack within the protocol's rules has achieved, which no checker reports; empty without one."""
    ended = [report for report in reports if "height" in report]
    if ended and ended[0].get("fidelity") == "instant":
        return next(_race(ended))
    roles = roles_of(ended)
    if "private-chain" in roles or any(total_double_spends(ended, key) for key in ("replaced", "both_stayed")):
        return next(say_double_spends(ended), "No double spend was attempted.")
    if "front-run" in roles:
        return next(_slippage(ended), "")
    return next(_lies(ended, (), None), "")


def _plans(reports: Sequence[Report], scenario: "Scenario | None") -> "list[Resolved]":
    """Return what each run's seed made of the scenario's liars and faults."""
    from raclette.lab.scenario.resolve import resolve_finished  # late, since that package imports this module

    return [] if scenario is None else resolve_finished(scenario, (report["seed"] for report in reports))


def _averaged(reports: Sequence[Report]) -> str:
    """Return the remark for a sentence whose numbers are means over the runs."""
    return f" (mean of {len(reports)} runs)" if len(reports) > 1 else ""


def _borders(courses: Sequence[RunAnalysis]) -> Iterator[str]:
    """Describe the validator changes that every run completed. A border is the last block of a validator set."""
    if borders := min((course.borders for course in courses), default=0):
        pause = max(course.border_pause or 0 for course in courses)
        waited = f"; payments paused for at most {say_time(pause / MILLISECOND)} at a border" if pause else ""
        least = "at least " if any(course.borders > borders for course in courses) else ""
        yield f"The network completed {least}{counted(borders, 'validator change')}{waited}."


# Races


def _race(reports: Sequence[Report]) -> Iterator[str]:
    """Describe the attacker's revenue or double spends, and the formula's value."""
    groups = [report["attack"]["groups"]["attacker"] for report in reports]
    share, theory = say(groups[0]["hash_share"], "0 to 1"), reports[0]["attack"].get("published", {})
    won = sum(group.get("successes", 0) for group in groups)
    ended = won + sum(group.get("failures", 0) for group in groups)
    if ended:
        depth = _parameter(groups[0]["lie"], "confirmations")
        after = f" against {counted(int(depth), 'confirmation')}" if depth else ""
        yield f"With {share} of the hash power the attacker won {_part(won, ended)} of the races{after}."
        if "success-rate" in theory:
            yield f"The formula of Rosenfeld gives {say(theory['success-rate'], '0 to 1')}."
        return
    heights = sum(report["height"] for report in reports)
    made = _part(sum(group["main"] for group in groups), heights)
    yield f"The attacker had {share} of the hash power and made {made} of the main chain."
    yield from _rewards(groups, reports)
    if "revenue" in theory and theory["revenue"] != groups[0]["hash_share"]:
        yield f"The formula of Eyal and Sirer gives {say(theory['revenue'], '0 to 1')}."


def _rewards(groups: Sequence[Report], reports: Sequence[Report]) -> Iterator[str]:
    """State the attacker's share of the rewards under a mining rule, where it may differ from that of the blocks."""
    if has_mining_rule(reports[0]["protocol"]):
        part = sum(group["revenue"] for group in groups) / len(groups)
        yield f"Under {reports[0]['protocol']} it earned {say(part, '0 to 1')} of the rewards."


def _part(some: int, whole: int) -> str:
    """Format as "47.5 % (38 of 80)"."""
    return f"{say(some / max(1, whole), '0 to 1')} ({some:,} of {whole:,})"


def _parameter(lie: str, name: str) -> str:
    """Extract a parameter from a lie such as "private-chain confirmations=2"."""
    return dict(part.split("=", 1) for part in lie.split()[1:]).get(name, "")


# Liars


def _lies(reports: Sequence[Report], courses: Sequence[RunAnalysis], scenario: "Scenario | None") -> Iterator[str]:
    """Describe what each attack earned."""
    groups = [(report, *item) for report in reports for item in report.get("attack", {}).get("groups", {}).items()]
    for lie in dict.fromkeys(lie for _, lie, _ in groups if lie != "honest"):
        of_lie = [group for _, name, group in groups if name == lie]
        shares, kind = [group["hash_share"] for group in of_lie], lie.split()[0]
        if kind in _FOR_BLOCKS:
            heights = sum(report["attack"]["height"] for report, name, _ in groups if name == lie)
            made = _part(sum(group["main"] for group in of_lie), heights)
            who = "The pool" if kind in (*POOLS, "private-chain") else "The attackers"
            yield f"{who} had {say_shares(shares)} of the hash power and made {made} of the main chain."
            yield from _rewards(of_lie, reports)
            is_one_minority = len(set(shares)) == 1 and 2 * shares[0] < 1
            if kind == "selfish" and is_one_minority and not has_mining_rule(reports[0]["protocol"]):
                yield _formula(shares[0])
            intervals = [course.interval for course in courses if course.interval is not None]
            if kind == "time-warp" and len(intervals) == len(reports):
                target = scenario.protocol.parameters.get("block_interval_s") if scenario is not None else None
                instead = f"; the target is {say(target, 's')}" if target else ""
                interval = say_time(mean(intervals).value / MILLISECOND)
                yield f"A block came every {interval}{_averaged(reports)}{instead}."


def _formula(share: float) -> str:
    """State the predicted revenue of selfish mining for gamma from 0 to 1.

    Gamma is the share of honest hash power that builds on the attacker's block in a tie. With simulated nodes it
    results from the network and is not a setting.
    """
    from raclette.lab.experiments.selfish import revenue

    low, high = (digits(round(100 * revenue(share, gamma), 1)) for gamma in (0.0, 1.0))
    return f"In the long run the formula of Eyal and Sirer gives it {low} to {high} %, depending on gamma."


def _liars(reports: Sequence[Report], plans: "Sequence[Resolved]") -> Iterator[str]:
    """State the liars' roles and power, except what the sentence about a pool's revenue says."""
    roles = roles_of(reports)
    is_one_pool = len(roles) == 1 and roles[0] in _FOR_BLOCKS
    yield from (say_role(reports, role) for role in roles if not (is_one_pool and role in POOLS))
    yield from say_power(reports, () if is_one_pool else plans)


def _slippage(reports: Sequence[Report]) -> Iterator[str]:
    """State what front-running cost the traders, compared with execution in the order of submission."""
    traded = [report for report in reports if report.get("trades")]
    if traded and "front-run" in roles_of(reports):
        lost = mean([report["trades"]["slippage_percent"] for report in traded]).value
        amount = f"{say(abs(lost), '%')} {'less' if lost >= 0 else 'more'}"
        yield f"Traders received {amount} than in submission order{_averaged(traded)}."


def _reorganisation(reports: Sequence[Report], courses: Sequence[RunAnalysis]) -> Iterator[str]:
    """Describe the deepest reorganisation (`given_up` blocks, at the nodes `by`), if it exceeds one block."""
    if any(course.given_up > 1 for course in courses):
        report, course = max(zip(reports, courses, strict=False), key=lambda run: run[1].given_up)
        others = report["nodes"] - len(report["liars"])
        who = "all honest nodes" if report["liars"] and len(course.by) == others else them(course.by)
        yield of_seed(f"{who} had a reorganisation of {course.given_up} blocks.", course, courses)


def _clients(reports: Sequence[Report], scenario: "Scenario | None") -> Iterator[str]:
    """Describe double spends and contract calls."""
    yield from say_double_spends(reports)
    if scenario is None or (scenario.checkers and "outcomes" not in scenario.checkers):
        return
    # The planned outcomes are facts only if every call was executed and no checker objected ("agreed").
    if all(report["agreed"] and report["transactions"] >= report["submitted"] for report in reports):
        yield from _calls(scenario.workload.calls)


def _calls(calls: "Sequence[Call]") -> Iterator[str]:
    """Describe functions that both succeeded and reverted; a checker has verified the stated outcomes."""
    functions: dict[str, dict[str, list[str]]] = {}
    for call in calls:
        name = f"{call.contract}.{call.function}({', '.join(map(str, call.arguments))})"
        functions.setdefault(call.function, {}).setdefault(call.outcome, []).append(name)
    for outcomes in functions.values():
        if outcomes.keys() == {"succeeds", "reverts"}:
            yield f"{listed(outcomes['succeeds'])} succeeded, and {listed(outcomes['reverts'])} reverted."


# Runs without faults


def _speed(reports: Sequence[Report], courses: Sequence[RunAnalysis]) -> Iterator[str]:
    """Describe an uneventful run: propagation and stale blocks under mining, otherwise latency and messages."""
    first = reports[0]
    # `largest` has the largest miner's shares (of the hash power, of the main chain).
    shares, averaged = [course.largest[0] for course in courses], _averaged(reports)
    if declaration_of(first["protocol"]).final_by_work and courses:
        lost, blocks = sum(course.lost for course in courses), sum(course.made for course in courses)
        if min(shares) > 2 / first["nodes"]:  # more than twice an equal share
            share, made = mean(shares).value, mean([course.largest[1] for course in courses]).value
            parts = f"{say(share, '0 to 1')} of the hash power and made {say(made, '0 to 1')} of the main chain"
            yield f"The largest of {first['nodes']:,} miners had {parts}{averaged}."
        # `spread` has the times for a block to reach (50 %, 90 %) of the miners; 0 if not measured.
        if all(min(course.spread) for course in courses):
            half, most = (say_time(mean([c.spread[part] for c in courses]).value / MILLISECOND) for part in (0, 1))
            yield f"Half of the {first['nodes']:,} miners had a block after {half}, nine tenths after {most}{averaged}."
        if blocks:
            yield f"{_part(lost, blocks)} of the blocks were stale."
        return
    yield from _waits(reports, courses)
    measured = [course.messages for course in courses if course.messages is not None]
    # The reports' totals include the warm-up, so they can replace the measured values only if no run had one.
    is_known = len(measured) == len(reports) or not (measured or any(course.warm_up for course in courses))
    if is_known and all(report["height"] and report["messages"] for report in reports):
        each = mean(measured or [sum(report["messages"].values()) / report["height"] for report in reports]).value
        final = mean([course.final for course in courses]).value if courses and all(c.final for c in courses) else 0
        after = f", and was final after a median of {say_time(final / MILLISECOND)}" if final else ""
        yield f"A block cost {each:,.0f} messages between {first['nodes']:,} nodes{after}{averaged}."


def _waits(reports: Sequence[Report], courses: Sequence[RunAnalysis]) -> Iterator[str]:
    """State the percentiles of latency that every run measured."""
    waits = [course.waits for course in courses if course.waits] or [(r["p50_ms"], r["p99_ms"]) for r in reports]
    p50s, p99s = ([wait for each in waits if (wait := each[column]) is not None] for column in (0, 1))
    if len(p50s) == len(waits):
        median, high = mean(p50s).value, mean(p99s).value if len(p99s) == len(waits) else 0
        slow = f", and 99 % within {say_time(high)}" if high > 1.5 * median else ""
        yield f"Half of the {_noun(reports[0])} were executed within {say_time(median)}{slow}{_averaged(reports)}."


def _unfinished(reports: Sequence[Report], courses: Sequence[RunAnalysis]) -> Iterator[str]:
    """State how many submitted transactions were never executed."""
    if waiting := [course.unfinished for course in courses if course.unfinished]:
        runs = f", in {len(waiting)} of {len(reports)} runs" if len(reports) > 1 else ""
        verb = "was" if sum(waiting) == 1 else "were"
        yield f"{sum(waiting):,} of the {_noun(reports[0])} {verb} not executed by the end{runs}."


def _noun(report: Report) -> str:
    """Return the ledger's word for its transactions, such as "payments"."""
    return traits_of(report["ledger"]).noun


# How it ended


def _passed(
    reports: Sequence[Report], courses: Sequence[RunAnalysis], watched: Sequence[str], *, several: bool
) -> list[str]:
    """Describe runs without violations. `watched` is empty if all checkers were active."""
    done, sent = (sum(report[key] for report in reports) for key in ("transactions", "submitted"))
    runs = f" in {counted(len(reports), 'run')}" if several else ""
    mined = reports[0].get("fidelity") == "instant" or declaration_of(reports[0]["protocol"]).final_by_work
    verdict = "All selected checks passed" if watched else "All checks passed"
    # An attack on mining can succeed within the rules, so claim no more than that honest nodes kept them.
    if mined and attack_result(reports):
        return [f"No {'selected ' if watched else ''}check found an honest node breaking a rule{runs}."]
    if mined and reports[0]["liars"]:
        return [f"{verdict}{runs}."]
    executed = "the only transaction was" if sent == 1 else f"all {sent:,} {_noun(reports[0])} were"
    clauses = [f"{executed} executed{runs}"] if sent and done >= sent else []
    if not mined and all(course.has_final for course in courses) and (not watched or "agreement" in watched):
        clauses.append("no two honest nodes finalised different blocks")
    proofs = max(report.get("evidence", 0) for report in reports)
    if proofs:
        clauses.append(f"a node held {'up to ' if several else ''}{counted(proofs, 'proof')} of misbehaviour")
    return [f"{capital(listed(clauses))}."] if clauses else [f"{verdict}{runs}."]


def _broken(reports: Sequence[Report], *, several: bool) -> list[str]:
    """Return a sentence for each violated property, and one for the responsible nodes."""
    first_details: dict[str, str] = {}
    runs: dict[str, int] = {}
    for report in reports:
        for violation in report["violations"]:
            first_details.setdefault(violation["checker"], violation["detail"])
        for checker in {violation["checker"] for violation in report["violations"]}:
            runs[checker] = runs.get(checker, 0) + 1
    # A report's "verdict" names the culprits of a fork, or says why none can be named.
    blamed = next((report for report in reports if report.get("verdict")), None)
    if not first_details and blamed is None:
        return []
    from raclette.explorer.film.texts import what_broke  # late, since it loads the explorer and its server

    how = {
        checker: f" ({runs[checker]} of {len(reports)} runs)" if several else f": {_EXTRA_DECIMALS.sub('', detail)}"
        for checker, detail in first_details.items()
    }
    sentences = [f"{what_broke(checker)}{suffix}." for checker, suffix in how.items()]
    if blamed is not None:
        seed = f" with seed {blamed['seed']}" if several else ""
        sentences.append(f"Responsible{seed}: {blamed['verdict']}.")
    return sentences
