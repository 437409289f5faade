"""Interface of a protocol's judge, which identifies a fork's culprits from the messages that honest nodes received.

Source: Sheng et al., "BFT Protocol Forensics", CCS 2021. Every recorded message has passed a gate, so its signatures
are valid and any third party can check the proof.

A node's *gate* decodes and verifies its peers' frames. A *reading* is one interpretation of a piece of evidence:
signatures (*claims*) that convict their author if all are valid. A *term* is the period of one validator set. The *kit*
is the set of base classes for users' own protocols.
"""

from typing import Any, Protocol, cast, runtime_checkable

from raclette.chain.genesis import Genesis
from raclette.chain.header import Header
from raclette.engine.contract import Engine
from raclette.protocols import find_protocol
from raclette.protocols.terms import Term
from raclette.sim.checkers.fork import Fork, Reading
from raclette.sim.wrapped_engine import genesis_of


class Forensics(Protocol):
    """Message log and judge of one protocol."""

    def hear(self, content: Any) -> None:
        """Record content that passed an honest node's gate."""

    def certified(self, header: Header, certificate: bytes) -> None:
        """Record an honest node's certificate for a final block."""

    def convict(self, evidence: bytes) -> tuple[Reading, ...]:
        """Return the evidence's readings; it convicts if the claims of one hold. Raises DecodeError."""

    def culprits(self) -> dict[bytes, str]:
        """Return the offence of each node id that the recorded messages convict."""

    def lacking(self, fork: Fork) -> str:
        """Return "" if the convicted nodes have more than the tolerated weight.

        Otherwise return the end of the message "expected proof ...", such as "against 2".
        """


@runtime_checkable
class Attending(Protocol):
    """A judge that also inspects honest engines, for committees and assumptions that no message shows."""

    def attend(self, index: int, engine: Engine) -> None:
        """Inspect the engine of honest node `index` before it receives its next message."""

    def looked(self, *, forked: bool) -> None:
        """Note that all running honest nodes were inspected; `forked` if two just finalised different blocks."""

    def remark(self, fork: Fork) -> str:
        """Return unproved findings about a fork, such as suspects or a failed assumption; may be empty."""


def judge_of(genesis: Genesis) -> Forensics | None:
    """Return the judge that the protocol's `lab.forensics` makes, or else the kit's; None if neither applies.

    Raises ConfigError.
    """
    from raclette.protocols.kit.lab import forensics as kit_forensics

    judge: Forensics | None = (find_protocol(genesis.protocol).lab("forensics") or kit_forensics).make_judge(genesis)
    return judge


class Judges:
    """One judge per term, since validators' numbers and signatures hold only in their term. `first` judges term 0."""

    def __init__(self, genesis: Genesis, first: Forensics) -> None:
        self._genesis, self.first = genesis, first
        # Label (unique prefix) of a later term -> (its number, its judge).
        self._later_judges: dict[bytes, tuple[int, Forensics]] = {}

    def of(self, term: Term | None) -> Forensics:
        """Return the term's judge."""
        if term is None or not term.number:
            return self.first
        if term.label not in self._later_judges:
            self._later_judges[term.label] = term.number, cast(Forensics, judge_of(genesis_of(self._genesis, term)))
        _, judge = self._later_judges[term.label]
        return judge

    def culprits(self) -> dict[bytes, str]:
        """Return the first offence of each convicted node id, over all terms."""
        guilty = dict(self.first.culprits())
        for number, judge in self._later_judges.values():
            for node_id, offence in judge.culprits().items():
                guilty.setdefault(node_id, f"{offence} in term {number}")
        return guilty
