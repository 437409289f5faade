"""Prediction of whether a simulated run keeps a quorum although some validators lose their databases.

After such a *loss* (`config.restores`) a node no longer knows its votes and is *silent*: it signs nothing until a
validator change *renews* it (TERM-50 and TERM-51 in spec/terms.md). The hunt uses the prediction to avoid runs that
would halt without any bug.

A *term* is the period of one validator set, and its last block is the *border*; `config.changes[n]` ends term n.
*Seats* are voting weights. A change that `may_wait` need not complete within the run, nor need those after it.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from raclette.primitives.units import SECOND
from raclette.protocols import find_protocol
from raclette.sim.config import SimConfig, planned_terms
from raclette.sim.harness.seats import quorum_under
from raclette.sim.validator_changes import ValidatorChange

# Time without a fault or a new change within which all changes must be complete.
CALM_NS = 20 * SECOND


def seats_by_term(config: SimConfig) -> list[Mapping[int, int]]:
    """Return the seats by node of term 0 and after each change. Raises ConfigError."""
    # `planned_terms` needs at least one change, so add a placeholder and cut its term off again.
    changes = config.changes or (ValidatorChange(0, reset=True),)
    return [term.seats for term in planned_terms(replace(config, changes=changes))][: 1 + len(config.changes)]


def silent_in(config: SimConfig, term: int) -> set[int]:
    """Return the nodes that may await a renewal at some time in this term, however late its border comes."""
    renewed_at = {node: change.at for change in config.changes[:term] for node in change.renew}
    losses = [loss for loss in config.restores if loss.at > renewed_at.get(loss.node, -1)]
    if term < len(config.changes) and not config.changes[term].may_wait:
        # This term is over by `_complete_at`, so any later loss belongs to a later term.
        losses = [loss for loss in losses if loss.at < _complete_at(config, config.changes[term])]
    return {loss.node for loss in losses}


def _complete_at(config: SimConfig, change: ValidatorChange) -> int:
    """Return the time (ns) by which the change must be complete: after `CALM_NS` without a fault or a new change."""
    busy = [(fault.at, fault.at + fault.lasting) for fault in config.faults]
    quiet_since = change.at
    for begin, end in sorted(busy + [(other.at, other.at) for other in config.changes]):
        if begin < quiet_since + CALM_NS:
            quiet_since = max(quiet_since, end)
    return quiet_since + CALM_NS


def _has_quorum(config: SimConfig, seats: Mapping[int, int], without: Collection[int]) -> bool:
    """Return whether the seats of all other nodes are a quorum."""
    quorum = quorum_under(find_protocol(config.protocol).parameters, sum(seats.values()))
    return sum(weight for node, weight in seats.items() if node not in without) >= quorum


def survives_losses(config: SimConfig) -> bool:
    """Return whether every term keeps a quorum that signs, and every change that must not wait can begin."""
    seats = seats_by_term(config)
    for term, change in enumerate(config.changes):
        old, new, silent = seats[term], seats[term + 1], silent_in(config, term)
        if not _has_quorum(config, old, silent):
            return False
        if change.may_wait:
            return True
        # A change needs the approval of each joining validator, which a silent one does not give.
        if not _has_quorum(config, new, silent) or silent & (new.keys() - old.keys()):
            return False
    return _has_quorum(config, seats[-1], silent_in(config, len(config.changes)))


def without_needless_renewals(config: SimConfig) -> Iterator[ValidatorChange]:
    """Yield the changes, without the renewals of nodes that have lost no database since their last one."""
    renewed_at: dict[int, int] = {}
    for change in config.changes:
        lost = {loss.node for loss in config.restores if renewed_at.get(loss.node, -1) < loss.at <= change.at}
        renewed_at |= dict.fromkeys(change.renew, change.at)
        trimmed = replace(change, renew=tuple(node for node in change.renew if node in lost))
        # Drop a change that has nothing left to do.
        if trimmed != ValidatorChange(change.at, may_wait=change.may_wait):
            yield trimmed
