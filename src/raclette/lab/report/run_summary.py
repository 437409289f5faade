"""Writes the sentences that summarise a scenario's runs, for the terminal, notebooks and the HTML report.

The first describes the attack or fault and its effect; the last names violations and the responsible nodes. Events are
stated only if they were counted at honest nodes, and a setting is never worded as an event. A sentence about one of
several runs names its seed.

`summarise_runs` joins the sentences of the `_describe_*` functions, which give none if their topic does not apply.
Each run has an optional *analysis* (the `RunAnalysis` of its events) and a *report* (`SimReport.to_json()`). All runs
share their settings, so those are read from the first report. A report's less obvious keys are:

- "height": the length of the chain; missing if the run raised an exception.
- "submitted" and "transactions": how many transactions were sent, and how many executed.
- "fidelity": "instant" for a *race*, which simulates mining without a network.
- "liars": the Byzantine nodes. A *lie* is a *role* with parameters, such as "private-chain confirmations=2".
- "attack": its "groups" of miners are keyed by lie or "honest"; a race's liars are under "attacker". A group has its
  "hash_share", its count of blocks on the "main" chain, and its share of the rewards ("revenue").

A protocol is *mined* if it declares `final_by_work`. A *mining rule* is a variant of Bitcoin's fork choice or rewards.

`say(x, "0 to 1")` formats a fraction as a percentage, and `say_time` takes ms. An analysis has its times in ns unless
noted. `mean` returns an estimate, whose `value` is the number.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from raclette.lab.figures.amounts import digits, say, say_time
from raclette.lab.report.double_spend_texts import say_double_spends, say_give_up, total_double_spends
from raclette.lab.report.fault_texts import describe_faults, format_nodes, prefix_seed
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
POOL_ROLES = ("selfish", "stubborn", "policy")
_CHAIN_SHARE_ROLES = (*POOL_ROLES, "private-chain", "withhold", "time-warp", "nothing-at-stake")


def summarise_runs(
    reports: Sequence[Report], analyses: Sequence[RunAnalysis] = (), scenario: Scenario | None = None
) -> list[str]:
    """Summarise runs of one scenario from their reports (`SimReport.to_json`) and analyses.

    The sentences cover attacks, faults, validator changes, reorganisations and the workload, in this order. If there
    is nothing to say about those, they describe the performance. The checkers' verdict comes last.

    `reports` must not be empty. `analyses` is empty, or has the same runs in the same order.
    """
    # A run that raised an exception has no height.
    completed = [report for report in reports if "height" in report]
    if len(analyses) == len(reports):  # a run that raised has an empty analysis
        analyses = [analysis for report, analysis in zip(reports, analyses, strict=True) if "height" in report]
    sentences: list[str] = []
    if completed and completed[0].get("fidelity") == "instant":
        sentences += _describe_race(completed)
    elif completed:
        plans = _resolve_per_seed(completed, scenario)
        is_mined = declaration_of(completed[0]["protocol"]).final_by_work
        sentences += [
            *_describe_liars(completed, plans),
            *_describe_slippage(completed),
            *_describe_attack_revenue(completed, analyses, scenario),
        ]
        sentences += describe_faults(analyses, mined=is_mined)
        # Without injected faults (`troubles`), no sentence has described the latency yet.
        if sentences and not is_mined and not any(analysis.troubles for analysis in analyses):
            sentences += _describe_latency(completed, analyses)
        sentences += [
            *_describe_validator_changes(analyses),
            *_describe_reorganisation(completed, analyses),
            *_describe_workload(completed, scenario),
        ]
        # Begin with a warning for each share of liars or faults that selected no node.
        sentences = [*say_empty_shares(plans), *(sentences or _describe_performance(completed, analyses))]
        sentences += [*_describe_unexecuted(completed, analyses), *describe_liveness_exceptions(completed)]
    if error := next(filter(None, (report.get("ledger_error") for report in completed)), ""):
        sentences.insert(0, f"The ledger's code failed: {error}.")
    several = len(reports) > 1
    selected_checkers = scenario.checkers if scenario is not None else ()
    ending = _describe_violations(reports, several=several)
    if not ending:
        ending = _describe_passed_checks(completed, analyses, selected_checkers, several=several)
    return [*sentences, *ending]


def attack_result(reports: Sequence[Report]) -> str:
    """State what an attack within the protocol's rules has achieved, which no checker reports; empty without one."""
    completed = [report for report in reports if "height" in report]
    if completed and completed[0].get("fidelity") == "instant":
        return next(_describe_race(completed))
    roles = roles_of(completed)
    # A double spend has succeeded if it replaced an executed payment, or if both payments stayed on honest chains.
    if "private-chain" in roles or any(total_double_spends(completed, key) for key in ("replaced", "both_stayed")):
        return next(say_double_spends(completed), "No double spend was attempted.")
    if "front-run" in roles:
        return next(_describe_slippage(completed), "")
    return next(_describe_attack_revenue(completed, analyses=(), scenario=None), "")


def _resolve_per_seed(reports: Sequence[Report], scenario: Scenario | None) -> list[Resolved]:
    """Return each run's plan: the scenario with the concrete liars and faults that the run's seed selects."""
    from raclette.lab.scenario.resolve import resolve_finished  # late, since that package imports this module

    return [] if scenario is None else resolve_finished(scenario, (report["seed"] for report in reports))


def _mean_remark(reports: Sequence[Report]) -> str:
    """Return the remark for a sentence whose numbers are means over the runs."""
    return f" (mean of {len(reports)} runs)" if len(reports) > 1 else ""


def _describe_validator_changes(analyses: Sequence[RunAnalysis]) -> Iterator[str]:
    """Describe the validator changes that every run completed. A border is the last block of a validator set."""
    if borders := min((analysis.borders for analysis in analyses), default=0):
        pause = max(analysis.border_pause or 0 for analysis in analyses)
        waited = f"; payments paused for at most {say_time(pause / MILLISECOND)} at a border" if pause else ""
        least = "at least " if any(analysis.borders > borders for analysis in analyses) else ""
        yield f"The network completed {least}{counted(borders, 'validator change')}{waited}."


# Races


def _describe_race(reports: Sequence[Report]) -> Iterator[str]:
    """Describe the attacker's revenue or double spends, and the formula's value."""
    groups = [report["attack"]["groups"]["attacker"] for report in reports]
    share = say(groups[0]["hash_share"], "0 to 1")
    theory = reports[0]["attack"].get("published", {})  # the values that the papers' formulas predict
    won = sum(group.get("successes", 0) for group in groups)
    attempts = won + sum(group.get("failures", 0) for group in groups)
    if attempts:  # the attacker tried double spends
        depth = _parameter(groups[0]["lie"], "confirmations")
        after = f" against {counted(int(depth), 'confirmation')}" if depth else ""
        yield f"With {share} of the hash power the attacker won {_format_ratio(won, attempts)} of the races{after}."
        if "success-rate" in theory:
            yield f"The formula of Rosenfeld gives {say(theory['success-rate'], '0 to 1')}."
            if give_up := _parameter(groups[0]["lie"], "give_up"):
                yield from say_give_up(groups[0]["hash_share"], int(give_up))
        return
    chain_blocks = sum(report["height"] for report in reports)
    chain_share = _format_ratio(sum(group["main"] for group in groups), chain_blocks)
    yield f"The attacker had {share} of the hash power and made {chain_share} of the main chain."
    yield from _describe_rewards(groups, reports)
    # Mention the formula only if it predicts something other than the fair share.
    if "revenue" in theory and theory["revenue"] != groups[0]["hash_share"]:
        yield f"The formula of Eyal and Sirer gives {say(theory['revenue'], '0 to 1')}."


def _describe_rewards(groups: Sequence[Report], reports: Sequence[Report]) -> Iterator[str]:
    """State the attacker's share of the rewards under a mining rule, where it may differ from that of the blocks."""
    if has_mining_rule(reports[0]["protocol"]):
        part = sum(group["revenue"] for group in groups) / len(groups)
        yield f"Under {reports[0]['protocol']} it earned {say(part, '0 to 1')} of the rewards."


def _format_ratio(count: int, total: int) -> str:
    """Format as "47.5 % (38 of 80)"."""
    return f"{say(count / max(1, total), '0 to 1')} ({count:,} of {total:,})"


def _parameter(lie: str, name: str) -> str:
    """Extract a parameter from a lie such as "private-chain confirmations=2"."""
    return dict(part.split("=", 1) for part in lie.split()[1:]).get(name, "")


# Liars


def _describe_attack_revenue(
    reports: Sequence[Report], analyses: Sequence[RunAnalysis], scenario: Scenario | None
) -> Iterator[str]:
    """Compare each attacking group's share of the main chain with its hash power, over all runs that have the group."""
    # (report, lie, results of the miners with that lie), for each group of each run.
    groups = [
        (report, lie, results)
        for report in reports
        for lie, results in report.get("attack", {}).get("groups", {}).items()
    ]
    for lie in dict.fromkeys(lie for _, lie, _ in groups if lie != "honest"):
        attackers = [group for _, name, group in groups if name == lie]
        shares = [group["hash_share"] for group in attackers]  # one for each run
        role = lie.split()[0]
        if role in _CHAIN_SHARE_ROLES:
            chain_blocks = sum(report["attack"]["height"] for report, name, _ in groups if name == lie)
            chain_share = _format_ratio(sum(group["main"] for group in attackers), chain_blocks)
            who = "The pool" if role in (*POOL_ROLES, "private-chain") else "The attackers"
            yield f"{who} had {say_shares(shares)} of the hash power and made {chain_share} of the main chain."
            yield from _describe_rewards(attackers, reports)
            # The formula takes a single share below one half, and assumes Bitcoin's rules.
            is_constant_minority = len(set(shares)) == 1 and 2 * shares[0] < 1
            if role == "selfish" and is_constant_minority and not has_mining_rule(reports[0]["protocol"]):
                yield _describe_selfish_formula(shares[0])
            intervals = [analysis.interval for analysis in analyses if analysis.interval is not None]
            if role == "time-warp" and len(intervals) == len(reports):
                target = scenario.protocol.parameters.get("block_interval_s") if scenario is not None else None
                instead = f"; the target is {say(target, 's')}" if target else ""
                interval = say_time(mean(intervals).value / MILLISECOND)
                yield f"A block came every {interval}{_mean_remark(reports)}{instead}."


def _describe_selfish_formula(share: float) -> str:
    """State the predicted revenue of selfish mining for gamma from 0 to 1.

    Gamma is the share of honest hash power that builds on the attacker's block in a tie. With simulated nodes it
    results from the network and is not a setting.
    """
    from raclette.lab.experiments.selfish import revenue

    low, high = (digits(round(100 * revenue(share, gamma), 1)) for gamma in (0.0, 1.0))
    return f"In the long run the formula of Eyal and Sirer gives it {low} to {high} %, depending on gamma."


def _describe_liars(reports: Sequence[Report], plans: Sequence[Resolved]) -> Iterator[str]:
    """State the liars' roles and voting power, without repeating what `_describe_attack_revenue` says about them."""
    roles = roles_of(reports)
    # The sentence on revenue gives a sole mining attack's hash power, and for `POOL_ROLES` replaces that on the role.
    is_sole_mining_attack = len(roles) == 1 and roles[0] in _CHAIN_SHARE_ROLES
    yield from (say_role(reports, role) for role in roles if not (is_sole_mining_attack and role in POOL_ROLES))
    # Without plans, `say_power` omits the liars' share, and says only whether the protocol's tolerance was exceeded.
    yield from say_power(reports, () if is_sole_mining_attack else plans)


def _describe_slippage(reports: Sequence[Report]) -> Iterator[str]:
    """State what front-running cost the traders, compared with execution in the order of submission."""
    traded = [report for report in reports if report.get("trades")]
    if traded and "front-run" in roles_of(reports):
        lost = mean([report["trades"]["slippage_percent"] for report in traded]).value
        amount = f"{say(abs(lost), '%')} {'less' if lost >= 0 else 'more'}"
        yield f"Traders received {amount} than in submission order{_mean_remark(traded)}."


def _describe_reorganisation(reports: Sequence[Report], analyses: Sequence[RunAnalysis]) -> Iterator[str]:
    """Describe the deepest reorganisation (`given_up` blocks, at the nodes `by`), if it exceeds one block."""
    if any(analysis.given_up > 1 for analysis in analyses):
        report, analysis = max(zip(reports, analyses, strict=False), key=lambda run: run[1].given_up)
        honest_count = report["nodes"] - len(report["liars"])
        who = "all honest nodes" if report["liars"] and len(analysis.by) == honest_count else format_nodes(analysis.by)
        yield prefix_seed(f"{who} had a reorganisation of {analysis.given_up} blocks.", analysis, analyses)


def _describe_workload(reports: Sequence[Report], scenario: Scenario | None) -> Iterator[str]:
    """Describe double spends and contract calls."""
    yield from say_double_spends(reports)
    # The checker "outcomes" verifies the calls' results. An empty `checkers` selects all checkers.
    if scenario is None or (scenario.checkers and "outcomes" not in scenario.checkers):
        return
    # The planned outcomes are facts only if every call was executed and no checker objected ("agreed").
    if all(report["agreed"] and report["transactions"] >= report["submitted"] for report in reports):
        yield from _describe_calls(scenario.workload.calls)


def _describe_calls(calls: Sequence[Call]) -> Iterator[str]:
    """Describe functions that both succeeded and reverted; a checker has verified the stated outcomes."""
    # function name -> outcome -> the calls as text
    functions: dict[str, dict[str, list[str]]] = {}
    for call in calls:
        name = f"{call.contract}.{call.function}({', '.join(map(str, call.arguments))})"
        functions.setdefault(call.function, {}).setdefault(call.outcome, []).append(name)
    for outcomes in functions.values():
        if outcomes.keys() == {"succeeds", "reverts"}:
            yield f"{listed(outcomes['succeeds'])} succeeded, and {listed(outcomes['reverts'])} reverted."


# Runs without faults


def _describe_performance(reports: Sequence[Report], analyses: Sequence[RunAnalysis]) -> Iterator[str]:
    """Describe an uneventful run: propagation and stale blocks under mining, otherwise latency and messages."""
    first = reports[0]
    averaged = _mean_remark(reports)
    # `largest` has the largest miner's shares (of the hash power, of the main chain).
    shares = [analysis.largest[0] for analysis in analyses]
    if declaration_of(first["protocol"]).final_by_work and analyses:
        stale, blocks = sum(analysis.lost for analysis in analyses), sum(analysis.made for analysis in analyses)
        if min(shares) > 2 / first["nodes"]:  # more than twice an equal share
            share, made = mean(shares).value, mean([analysis.largest[1] for analysis in analyses]).value
            parts = f"{say(share, '0 to 1')} of the hash power and made {say(made, '0 to 1')} of the main chain"
            yield f"The largest of {first['nodes']:,} miners had {parts}{averaged}."
        # `spread` has the times for a block to reach (50 %, 90 %) of the miners; 0 if not measured.
        if all(min(analysis.spread) for analysis in analyses):
            p50, p90 = (
                say_time(mean([analysis.spread[part] for analysis in analyses]).value / MILLISECOND) for part in (0, 1)
            )
            yield f"Half of the {first['nodes']:,} miners had a block after {p50}, nine tenths after {p90}{averaged}."
        if blocks:
            yield f"{_format_ratio(stale, blocks)} of the blocks were stale."
        return
    yield from _describe_latency(reports, analyses)
    measured = [analysis.messages for analysis in analyses if analysis.messages is not None]  # per block
    # The reports' totals include the warm-up, so they can replace the measured values only if no run had one.
    can_use_totals = not measured and not any(analysis.warm_up for analysis in analyses)
    is_known = len(measured) == len(reports) or can_use_totals
    if is_known and all(report["height"] and report["messages"] for report in reports):
        per_block = mean(measured or [sum(report["messages"].values()) / report["height"] for report in reports]).value
        has_finality_times = bool(analyses) and all(analysis.final for analysis in analyses)
        finality_ns = mean([analysis.final for analysis in analyses]).value if has_finality_times else 0
        after = f", and was final after a median of {say_time(finality_ns / MILLISECOND)}" if finality_ns else ""
        yield f"A block cost {per_block:,.0f} messages between {first['nodes']:,} nodes{after}{averaged}."
        if measured and (repeated := round(mean([analysis.repeated for analysis in analyses]).value)):
            yield (
                f"Of these messages, {repeated:,} repeated what their sender had sent before: a replica that sees no "
                "progress for a while says it again, in case it was lost."
            )


def _describe_latency(reports: Sequence[Report], analyses: Sequence[RunAnalysis]) -> Iterator[str]:
    """State the median latency, and the 99th percentile if over 1.5 times as high. Omit one that is None in a run."""
    # Each run's (median, 99th percentile) in ms, from the reports if no analysis has them.
    waits = [analysis.waits for analysis in analyses if analysis.waits] or [(r["p50_ms"], r["p99_ms"]) for r in reports]
    p50s = [p50 for p50, _ in waits if p50 is not None]
    p99s = [p99 for _, p99 in waits if p99 is not None]
    if len(p50s) == len(waits):
        median = mean(p50s).value
        p99 = mean(p99s).value if len(p99s) == len(waits) else 0
        slow = f", and 99 % within {say_time(p99)}" if p99 > 1.5 * median else ""
        yield f"Half of the {_noun(reports[0])} were executed within {say_time(median)}{slow}{_mean_remark(reports)}."


def _describe_unexecuted(reports: Sequence[Report], analyses: Sequence[RunAnalysis]) -> Iterator[str]:
    """State how many submitted transactions were never executed."""
    if waiting := [analysis.unfinished for analysis in analyses if analysis.unfinished]:
        runs = f", in {len(waiting)} of {len(reports)} runs" if len(reports) > 1 else ""
        verb = "was" if sum(waiting) == 1 else "were"
        yield f"{sum(waiting):,} of the {_noun(reports[0])} {verb} not executed by the end{runs}."


def _noun(report: Report) -> str:
    """Return the ledger's word for its transactions, such as "payments"."""
    return traits_of(report["ledger"]).noun


# How it ended


def describe_liveness_exceptions(reports: Sequence[Report]) -> Iterator[str]:
    """Name the nodes of which liveness was not demanded, and a goal that was dropped, each for the first such run."""

    def sentence(text: str, report: Report) -> str:
        return f"With seed {report['seed']}, {text}." if len(reports) > 1 else f"{capital(text)}."

    if report := next((report for report in reports if report.get("excused") and report["agreed"]), None):
        excused = [f"{format_nodes(nodes)} ({reason})" for reason, nodes in report["excused"].items()]
        yield sentence(f"progress was not demanded of {listed(excused)}", report)
    if report := next((report for report in reports if report.get("unreachable_goal")), None):
        yield sentence(f"the scenario has a mistake: {report['unreachable_goal']}", report)


def _describe_passed_checks(
    reports: Sequence[Report], analyses: Sequence[RunAnalysis], selected_checkers: Sequence[str], *, several: bool
) -> list[str]:
    """Describe runs without violations. `selected_checkers` is empty if all checkers were active."""
    done, sent = (sum(report[key] for report in reports) for key in ("transactions", "submitted"))
    runs = f" in {counted(len(reports), 'run')}" if several else ""
    is_mined = reports[0].get("fidelity") == "instant" or declaration_of(reports[0]["protocol"]).final_by_work
    verdict = "All selected checks passed" if selected_checkers else "All checks passed"
    # An attack on mining can succeed within the rules, so claim no more than that honest nodes kept them.
    if is_mined and attack_result(reports):
        return [f"No {'selected ' if selected_checkers else ''}check found an honest node breaking a rule{runs}."]
    if is_mined and reports[0]["liars"]:
        return [f"{verdict}{runs}."]
    executed = "the only transaction was" if sent == 1 else f"all {sent:,} {_noun(reports[0])} were"
    clauses = [f"{executed} executed{runs}"] if sent and done >= sent else []
    # Claim agreement only if it was checked, and every run finalised a block.
    if (
        not is_mined
        and all(analysis.has_final for analysis in analyses)
        and (not selected_checkers or "agreement" in selected_checkers)
    ):
        clauses.append("no two honest nodes finalised different blocks")
    proofs = max(report.get("evidence", 0) for report in reports)  # stored at one node
    if proofs:
        clauses.append(f"a node held {'up to ' if several else ''}{counted(proofs, 'proof')} of misbehaviour")
    return [f"{capital(listed(clauses))}."] if clauses else [f"{verdict}{runs}."]


def _describe_violations(reports: Sequence[Report], *, several: bool) -> list[str]:
    """Return a sentence for each violated property, and one for the responsible nodes."""
    # By checker: the text of its first violation, shown for a single run; its failed runs, shown for `several`.
    first_details: dict[str, str] = {}
    run_counts: dict[str, int] = {}
    for report in reports:
        for violation in report["violations"]:
            first_details.setdefault(violation["checker"], violation["detail"])
        for checker in {violation["checker"] for violation in report["violations"]}:
            run_counts[checker] = run_counts.get(checker, 0) + 1
    # A report's "verdict" names the culprits of a fork, or says why none can be named.
    blamed = next((report for report in reports if report.get("verdict")), None)
    if not first_details and blamed is None:
        return []
    from raclette.explorer.film.texts import what_broke  # late, since it loads the explorer and its server

    suffixes = {
        checker: f" ({run_counts[checker]} of {len(reports)} runs)"
        if several
        else f": {_EXTRA_DECIMALS.sub('', detail)}"
        for checker, detail in first_details.items()
    }
    sentences = [f"{what_broke(checker)}{suffix}." for checker, suffix in suffixes.items()]
    if blamed is not None:
        seed = f" with seed {blamed['seed']}" if several else ""
        sentences.append(f"Responsible{seed}: {blamed['verdict']}.")
    return sentences
