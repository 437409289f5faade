"""Checker `terms`: each honest node is in the term that its final blocks and its resets imply, and says so.

A *term* is the period of one validator set. A node in the wrong term would trust the wrong signers. So a `TermArchive`
derives the run's terms without reading any node's own, and this checker compares each node with it.

A term ends with a *border* block that its validators finalise, or by a *reset*: the operators replace the validators
without a vote, by giving each node a file that names the old term's last block. If term 0 ends at block 7, term 1 has:

- `base`: block 7. The new validators sign from block 8.
- `border`: what began the term at block 7, with `is_reset` for a reset. Term 0 has None.
- `record`: its validators, their *seats* (voting weights), and its parameters.

A node runs one *instance* of the consensus protocol per term. The rows that it stores in its consensus table are also
called records in the reports, but are not `term.record`. TERM-n are rules of spec/terms.md.
"""

from collections.abc import Iterator

from raclette.engine.effects import TERMS
from raclette.node.view import NodeView
from raclette.protocols.terms import RULES_KNOWN, Term, Terms
from raclette.protocols.terms.engine import APPROVED, TERMS_BEGUN
from raclette.protocols.terms.instance import RECORDS
from raclette.sim.checkers.contract import Base, Subject
from raclette.sim.checkers.term_archive import TermArchive
from raclette.sim.harness.seats import quorum_under, weigh
from raclette.sim.host import Host
from raclette.sim.upkeep import running_nodes, stored_resets
from raclette.sim.world import World
from raclette.store.contract import Table


class TermsKept(Base):
    """Comparison of each honest node's terms, status and stored rows with the archive's terms.

    The simulator calls `look` repeatedly during a run, and `finish` at its end. `Base` provides `report`, which records
    a violation without raising, and `view_of(host)`, which gives read access to the node on a simulated machine.
    """

    name = "terms"

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject.view_of)
        self._archive = TermArchive(subject)
        # The simulated operators. They know each node's reset `files`, and note its `mistakes`, such as refusing one.
        self._resets = subject.resets
        # By node: its terms and final height at the last check, which is repeated only when they change.
        self._checked: dict[int, tuple[Terms | None, int]] = {}
        self._reported: set[tuple[int, str]] = set()  # (node index, message)

    def look(self, world: World) -> None:
        ids = [host.node_id for host in world.hosts]
        for host, node in running_nodes(world):
            view = self.view_of(host)
            # `votes_cast` counts since the node's last start, and it gets reset files before it starts. So these votes
            # cannot predate the reset.
            if node.votes_cast and self._is_below_reset(host, view):
                self._report_once(world, host.index, "it has voted in a term that its reset ends (TERM-43)")
            state = view.terms(), view.finalized.number
            if self._checked.get(host.index) != state:
                self._checked[host.index] = state
                self._archive.follow(view, ids)  # extends the archive up to this node's last final block
                for fault in self._check_terms(view):
                    self._report_once(world, host.index, fault)
        for fault in self._archive.faults:
            self._report_once(world, -1, fault)  # -1: no particular node
        for index, mistake in self._resets.mistakes:
            self._report_once(world, index, mistake)

    def finish(self, world: World) -> None:
        self.look(world)
        for host, _ in running_nodes(world):
            view = self.view_of(host)
            for fault in (
                *self._check_signers(view),
                *self._check_old_records_deleted(host, view),
                *self._check_required_records(host, view),
            ):
                self._report_once(world, host.index, fault)

    def _report_once(self, world: World, node: int, detail: str) -> None:
        if (node, detail) not in self._reported:
            self._reported.add((node, detail))
            self.report(world, node, detail)

    def _is_below_reset(self, host: Host, view: NodeView) -> bool:
        """Return whether the node has the file of a reset whose block it has not finalised yet."""
        return any(view.finalized.number < reset.header.number for reset in self._resets.files(host.index))

    def _check_terms(self, view: NodeView) -> Iterator[str]:
        """Yield the differences between the node's terms, or its status, and the archive's terms."""
        terms, final = view.terms(), view.finalized.number
        assert terms is not None
        possible = [term for term in self._archive.terms if term.base.number <= final]
        # The node must have all of these terms, except that a reset's term may begin one event after its base is final
        # (TERM-42). That one is expected only if the node already has more than the required ones.
        required = [term for term in possible if term.base.number < final or not (term.border and term.border.is_reset)]
        expected = possible[: max(len(required), len(terms.all))]
        if list(map(_compared_fields, terms.all)) != list(map(_compared_fields, expected)):
            actual = [term.base.number for term in terms.all]
            wanted = [term.base.number for term in expected]
            yield f"its terms, above the blocks {actual}, differ from those of the chain, above {wanted}"
        else:
            yield from _check_status(view, expected[-1])

    def _check_signers(self, view: NodeView) -> Iterator[str]:
        """Check that the node names a quorum of each height's validators as the signers of its certificate."""
        for height in range(max(1, view.first), view.finalized.number + 1):  # blocks below `first` are pruned
            header, term = view.canonical(height), self._archive.at(height)
            if header is not None and view.certificate(header.hash):
                signers, seats = view.signers(header.hash), term.record.seats
                if weigh(seats, signers) < _quorum(term) or not set(signers).issubset(seats):
                    yield f"the signers of block {height} are no quorum of term {term.number}"

    def _check_old_records_deleted(self, host: Host, view: NodeView) -> Iterator[str]:
        """Check that only the current term's rows remain once it has a final block (TERM-25)."""
        final = view.finalized.number
        if final == 0:
            return
        term = self._archive.at(final)
        # Term 0 has no earlier rows to delete. A node short of the run's latest term may have rows of its next term.
        if term.number == 0 or term is not self._archive.terms[-1]:
            return
        applied_changes = [each.record.encoded for each in self._archive.terms[1:]]
        for key, value in host.store.scan(Table.CONSENSUS):
            # Keys under TERMS belong to validator changes. Among them, RECORDS + label prefixes the rows of one term's
            # instance. Only the instance of term 0 has no prefix, so all keys outside TERMS are its own.
            is_of_instance = key.startswith(RECORDS) or not key.startswith(TERMS)
            if is_of_instance and not key.startswith(RECORDS + term.label):
                yield f"a record of an earlier term's instance remains in term {term.number}"
            # A stored approval of a validator change contains the encoded record of the term that it proposes.
            if key.startswith(APPROVED) and any(record in value for record in applied_changes):
                yield f"approvals of an earlier change remain in term {term.number}"

    def _check_required_records(self, host: Host, view: NodeView) -> Iterator[str]:
        """Check that the node has stored its resets and, after a border that is no reset, the row `TERMS_BEGUN`.

        That row raises the database's format, so that releases without validator changes refuse to open it.
        """
        for reset in self._resets.files(host.index):
            if reset not in stored_resets(host.store):
                yield f"the reset to term {reset.record.number} is not among its records"
        borders = [term.border for term in self._archive.terms if term.border and not term.border.is_reset]
        has_passed = bool(borders) and borders[0].header.number <= view.finalized.number
        if has_passed and host.store.get(Table.CONSENSUS, TERMS_BEGUN) is None:
            yield "it has passed a border, and earlier releases would still open its database"


def _compared_fields(term: Term) -> tuple[object, ...]:
    return term.record, term.base.hash, term.domain  # `domain` is the chain id in the term's signatures


def _quorum(term: Term) -> int:
    return quorum_under(term.protocol.parameters, sum(term.record.weights))


def _check_status(view: NodeView, term: Term) -> Iterator[str]:
    """Compare the node's status with its term. A custom protocol need not report seats and quorum."""
    status = view.consensus()
    expected = {"validators": term.record.parameters["validators"], "term": term.number}
    expected |= {"seats": sum(term.record.weights), "quorum": _quorum(term)}
    # A missing "term" means term 0. Any other missing key counts as correct.
    reported = {**expected, "term": 0, **status}
    for name, value in expected.items():
        if reported[name] != value:
            yield f"its status in term {term.number} has {name} = {reported[name]}; expected {value}"
    # A node must stop exactly if its term asks for a newer version of the consensus rules than it knows.
    if ("stopped" in status) != (term.record.rules > RULES_KNOWN):
        activity = "has stopped" if "stopped" in status else "runs"
        yield f"it {activity} in term {term.number}, which has rules {term.record.rules} (TERM-40)"
