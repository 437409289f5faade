"""Changes of the validator set during a simulation, and the simulated human operators who bring them about.

A *term* is the period of one validator set (spec/terms.md). Its *record* lists the validators, their *seats* (voting
weights), the parameters and the version of the consensus *rules*. Operators sign *approvals* of the next record. With
enough of them, the chain ends the term with a block called the *border*. If the quorum is lost, operators instead
restart the nodes with a file that names new validators: a *reset*.

1. The simulation's config lists `ValidatorChange`s, such as "at 5 s, add node 4".
2. Before the run, `plan_terms` validates them and makes the *plan*: term 0, and then one term for each change.
3. During the run, `Operators` submits the approvals, and `sim.resets` makes the resets.
4. `Operators.missing` tells the simulation whether it must still wait for a change.

Nodes are named by index, and `ids[index]` is a node's public key. A `Host` is the simulated machine of a node. A `path`
is a position in the config, such as "changes[0]", for error messages.
"""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, NamedTuple

from raclette.node.host import HostEffect
from raclette.node.node import Node
from raclette.primitives.errors import ConfigError, Refused
from raclette.primitives.signing import Signer
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.terms import RULES_KNOWN, Term, TermRecord, Terms, approve
from raclette.protocols.terms.approvals import DRIFT_S
from raclette.protocols.terms.record import BORDER
from raclette.sim.host import Host
from raclette.sim.kernel import Kind
from raclette.sim.world import World
from raclette.sim.wrong_approvals import wrong_approvals

if TYPE_CHECKING:
    from raclette.sim.resets import Resets

# Interval at which operators check whether their node lacks their approval.
POLL_INTERVAL_NS = 200 * MILLISECOND
# If the last change sets `idle_interval_ms` to at most this, the run also waits for an idle (empty) block, which shows
# that the new parameter has taken effect.
AWAITED_IDLE_MS = 1_000


@dataclass(frozen=True, slots=True)
class ValidatorChange:
    """A change that operators approve from virtual time `at` (ns) on, once the change before it is complete."""

    at: int
    add: tuple[int, ...] = ()  # nodes that join with one seat
    remove: tuple[int, ...] = ()
    replace: tuple[tuple[int, int], ...] = ()  # (old node, new node that takes its seats)
    weights: tuple[tuple[int, int], ...] = ()  # (node, seats), applied after the three fields above
    parameters: Mapping[str, Any] = field(default_factory=dict)  # overrides of protocol parameters
    # The new version of the rules; 0 keeps the old one. If the next change is a reset, it waits for this version.
    rules: int = 0
    # A reset needs no approvals, and supersedes earlier changes that are not complete. Only it has the next three.
    reset: bool = False
    lost: tuple[int, ...] = ()  # nodes that stop for good at the reset
    late: tuple[tuple[int, int], ...] = ()  # (node, ns by which it gets the reset's file late)
    # Wait up to a second for the next block, and reset while some nodes still lack its proof of finality.
    at_block: bool = False
    # Nodes that may sign again after the fault `Restore` has made them forget their votes. `sim.config` handles it.
    renew: tuple[int, ...] = ()
    may_wait: bool = False  # the run may end without this change and those after it

    def apply(self, seats: Mapping[int, int], candidates: int, path: str) -> dict[int, int]:
        """Return the seats by node after this change. Nodes from `candidates` on are observers. Raises ConfigError."""
        result = dict(seats)

        def check(node: int, key: str, *, is_validator: bool) -> None:
            if not 0 <= node < candidates:
                accepted = f"0 to {candidates - 1}, the nodes that are not observers"
                raise ConfigError(f"{path}.{key}: node {node} cannot vote; accepted are {accepted}")
            if (node in result) != is_validator:
                state = "not a validator at that time" if is_validator else "a validator already"
                raise ConfigError(f"{path}.{key}: node {node} is {state}; the validators are {list(result)}")

        for old, new in self.replace:
            check(old, "replace", is_validator=True)
            check(new, "replace", is_validator=False)
            result = {new if node == old else node: weight for node, weight in result.items()}
        for node in self.add:
            check(node, "add", is_validator=False)
            result[node] = 1
        for node in self.remove:
            check(node, "remove", is_validator=True)
            del result[node]
        for node, weight in self.weights:
            check(node, "weights", is_validator=True)
            result[node] = weight
        for key in {"validators", "weights"}.intersection(self.parameters):
            raise ConfigError(
                f"{path}.parameters.{key}: cannot be set here; use the keys add, remove, replace or weights"
            )
        if result == seats and not (self.parameters or self.rules or self.reset or self.renew):
            raise ConfigError(f"{path}: changes nothing; accepted keys are add, remove, replace, weights, parameters")
        return result

    def check_reset(self, nodes: int, path: str) -> None:
        """Raise ConfigError for keys that do not fit the value of `reset`, or name an unknown node."""
        forbidden_keys = ("renew", "parameters", "rules") if self.reset else ("lost", "late", "at_block")
        for key in forbidden_keys:
            if getattr(self, key):
                raise ConfigError(f"{path}.{key}: is accepted only with reset = {str(not self.reset).lower()}")
        for key, named in (("lost", self.lost), ("late", dict(self.late))):
            for node in named:
                if not 0 <= node < nodes:
                    raise ConfigError(f"{path}.{key}: there is no node {node}; accepted are 0 to {nodes - 1}")


class PlannedTerm(NamedTuple):
    """The `seats` by node number that a `change` leads to."""

    seats: Mapping[int, int]
    change: ValidatorChange = ValidatorChange(0)  # term 0 has this empty change

    def record_after(self, term: Term, ids: Sequence[bytes]) -> TermRecord:
        """Return this term's record, which follows `term`. Raises ConfigError."""
        seats = {ids[node]: weight for node, weight in self.seats.items()}
        if self.change.reset:
            # The record does not depend on the block at which the reset happens, so any header will do.
            return term.reset_at(term.base, seats).record
        return term.successor(seats, self.change.parameters, self.change.rules or None)


def plan_terms(first: Term, ids: Sequence[bytes], changes: Sequence[ValidatorChange], voters: int) -> list[PlannedTerm]:
    """Return term 0 and the term of each change; the first `voters` nodes can vote. Raises ConfigError."""
    if not set(first.record.validators) <= set(ids):
        raise ConfigError(
            "changes: the validators of genesis are not nodes of this run; "
            "set the parameter `validators` to a count instead of a list of ids"
        )
    plan = [PlannedTerm({ids.index(node_id): weight for node_id, weight in first.record.seats.items()})]
    term = first
    for index, change in enumerate(changes):
        path = f"changes[{index}]"
        if change.at < plan[-1].change.at:
            raise ConfigError(f"{path}.at: is earlier than the previous change; list the changes in order of time")
        change.check_reset(len(ids), path)
        seats = change.apply(plan[-1].seats, voters, path)
        plan.append(PlannedTerm(seats, change))
        if lost := [node for planned in plan for node in planned.change.lost if node in seats]:
            raise ConfigError(
                f"{path}: node {lost[0]} is lost but still a validator; a node in `lost` never runs again, so list it "
                "in `remove` too, and do not add it again"
            )
        try:
            # Building each record now reveals invalid changes before the run. The real borders are not known yet, so
            # each term borrows term 0's starting block (`base`) and signing domain.
            term = Term(first.protocol, plan[-1].record_after(term, ids), first.base, first.domain)
        except ConfigError as error:
            raise ConfigError(f"{path}: {error}") from None
    # Only the last term must be able to run, since a reset can end an earlier one with unknown rules.
    if term.record.rules > RULES_KNOWN:
        raise ConfigError(
            f"changes: version {term.record.rules} of the rules is unknown and would stop all nodes; set `rules` to "
            f"at most {RULES_KNOWN}, or add a later change with reset = true"
        )
    return plan


def terms_at(host: Host) -> Terms | None:
    """Return the terms that a host knows; None if it is Byzantine, runs no full `Node`, or its protocol has none."""
    return host.node.view.terms() if host.honest and isinstance(host.node, Node) else None


def latest_terms(world: World) -> Terms | None:
    """Return the terms of the honest node that knows the most terms, whether it runs or not."""
    return max(filter(None, map(terms_at, world.hosts)), key=lambda terms: len(terms.all), default=None)


class Operators:
    """The operators of the honest validators. Each submits its approval to its own node whenever that node lacks it.

    Creating it schedules the polling. `signers` has the nodes' keys, by index. Byzantine validators never approve, and
    joining validators' nodes approve automatically.

    An approval is dated by its host's clock (`host.now`), which a fault can set ahead for a while. Such an approval is
    replaced only once `is_workload_done()`: the clients' transactions must be executed without that repair.
    """

    def __init__(
        self,
        world: World,
        plan: Sequence[PlannedTerm],
        signers: Sequence[Signer],
        resets: Resets,
        is_workload_done: Callable[[], bool] = lambda: True,
    ) -> None:
        self._is_workload_done = is_workload_done
        self._world = world
        self._plan = plan
        self._signers = signers
        self._resets = resets
        self._ids = [signer.public_key for signer in signers]
        # Cache of the next record, by (term, its index in the plan). Making a record builds an engine, which is slow.
        self._records: dict[tuple[Term, int], TermRecord] = {}
        # The nodes that may stay down at the end: lost ones, and former validators without a seat in the last term.
        self.removed = {
            node for term in plan for node in (*term.seats, *term.change.lost) if node not in plan[-1].seats
        }
        resets.start(world)  # schedules the first reset
        if len(plan) > 1:
            self._schedule_poll(plan[1].change.at)

    def _schedule_poll(self, time: int) -> None:
        # The kind and `node` only order the events of one instant, and `content` only enters the run's digest.
        self._world.plan(time, Kind.FAULT, node=0, content=0, action=self._poll, argument=None)

    def _poll(self, _: None) -> None:
        """Submit each due approval that a validator's node lacks, and poll again while any may be needed."""
        world, now = self._world, self._world.kernel.now
        current_terms = [(host, terms.current) for host in world.hosts if host.alive and (terms := terms_at(host))]
        pending = [(host, term, planned) for host, term in current_terms if (planned := self._next_planned(term))]
        for host, term, planned in pending:
            # No approval is needed if a reset will end this node's term, or has already ended it elsewhere.
            if planned.change.reset or self._resets.has_ended(term.number):
                continue
            if planned.change.at <= now and host.node_id in term.committee.numbers and isinstance(host.node, Node):
                record = self._record_after(term, planned)
                if self._needs_approval(host, host.node, term, record):
                    host.request(self._approval_request(host, host.node, term, record))
        # A node that is down may need an approval after its restart.
        if pending or not all(host.alive for host in world.hosts):
            change_times = [planned.change.at for planned in self._plan if planned.change.at > now]
            self._schedule_poll(min([now + POLL_INTERVAL_NS, *change_times]))

    def _needs_approval(self, host: Host, node: Node, term: Term, record: TermRecord) -> bool:
        """Return whether this validator's operator should approve `record` now, for the first time or again."""
        # A proposal is a record with the approvals that the node holds. `shortfall` says which are missing, or is "".
        held = [proposal.approvals for proposal in node.view.proposals() if proposal.record == record]
        has_own_or_enough = any(
            host.node_id in approvals.signers or not term.shortfall(record, approvals.signers) for approvals in held
        )
        if not has_own_or_enough:
            return True
        own_issued_s = [
            approval.issued for approvals in held for approval in approvals.signed if approval.signer == host.node_id
        ]
        is_dated_ahead = max(own_issued_s, default=0) > host.now // SECOND + DRIFT_S  # more than nodes tolerate
        return is_dated_ahead and self._is_workload_done()

    def _next_planned(self, term: Term) -> PlannedTerm | None:
        """Return the planned term that follows this one; None after the last."""
        # A term's index in the plan can differ from its number, since a reset skips incomplete changes.
        index = self._resets.place_of(term.number) + 1
        return self._plan[index] if index < len(self._plan) else None

    def _record_after(self, term: Term, planned: PlannedTerm) -> TermRecord:
        key = term, self._resets.place_of(term.number)
        if key not in self._records:
            self._records[key] = planned.record_after(term, self._ids)
        return self._records[key]

    def _approval_request(
        self, host: Host, node: Node, term: Term, record: TermRecord
    ) -> Callable[[int], tuple[HostEffect, ...]]:
        """Return the call that submits the right approval, and then wrong ones, which the node must refuse."""

        def submit(now: int) -> tuple[HostEffect, ...]:
            signer = self._signers[host.index]
            approvals = approve(record, signer, host.now // SECOND)
            effects = node.submit_approvals(now, approvals, self._world.verifier)
            self._world.note(host.index, "approve", {"term": record.number})
            for flaw, invalid in wrong_approvals(term, record, signer, self._signers, host.now // SECOND):
                with suppress(Refused):  # the expected result; `mistakes` collects the failures of approvals too
                    effects += node.submit_approvals(now, invalid, self._world.verifier)
                    self._resets.mistakes.append((host.index, f"an approval {flaw} is accepted"))
            return effects

        return submit

    def missing(self, hosts: Sequence[Host]) -> str:
        """Describe the first change that is not complete at one of these honest nodes; empty if all are."""
        if len(self._plan) <= 1:
            return ""
        for host in hosts:
            terms = terms_at(host)
            if terms is not None and (planned := self._next_planned(terms.current)) and isinstance(host.node, Node):
                if planned.change.may_wait:
                    continue
                if planned.change.reset or self._resets.has_ended(terms.current.number):
                    return f"no reset has ended term {terms.current.number} at node {host.index}"
                obstacles = [proposal.shortfall or "its border is not final" for proposal in host.node.view.proposals()]
                why = obstacles[0] if obstacles else "the node holds no approval"
                for node, node_id in enumerate(self._ids):
                    why = why.replace("0x" + node_id.hex(), f"node {node}")
                return f"the change to term {len(terms.all)} is not complete at node {host.index}: {why}"
            if self._lacks_idle_block(host):
                return f"the last term has made no idle block at node {host.index}"
        return ""

    def _lacks_idle_block(self, host: Host) -> bool:
        """Return whether the last change asks for frequent idle blocks, but the node's last final block is not idle."""
        interval = self._plan[-1].change.parameters.get("idle_interval_ms", 0)
        if not 0 < interval <= AWAITED_IDLE_MS or not isinstance(host.node, Node):
            return False
        final = host.node.chain.finalized
        return bool(final.gas_used) or final.nonce == BORDER  # it has transactions, or is the old term's border
