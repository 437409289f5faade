"""Forensics of `hybrid`: finds evidence against committee members, so that the simulator can explain a fork.

After a fork, the simulator demands proof against more voting weight than the protocol tolerates. This module collects
the signatures that honest nodes saw, and decides whether such proof exists, or cannot be expected. In `hybrid`:

- The proof-of-work *snail chain* elects a committee for each period, or *day*. Branches can elect different committees
  for one day number, so a committee is identified by its *election*: the hash of the electing snail block.
- The committee orders the *log*, the chain of transactions, with an *inner* BFT protocol. That tolerates f faulty
  *seats* (votes), of which a member may own several.
- Members then sign an *entry* for each log block: its day, election, height (`number`), hash, and whether it `ends` the
  day. Signatures of more than f seats are the block's *proof*, and a `certificate` is an encoded proof.
- A day that does not end in time is *cut* (its members must stop signing), and later *closed by force*.

Three kinds of evidence convict a member (HYB-n are rules of spec/hybrid.md):

1. Two entries of one member for one position of its day (HYB-27).
2. An entry that contradicts its block's header: another day, or a false end of the day (HYB-21).
3. Any evidence of the inner protocol in that day's signing domain (HYB-30).

Entries alone prove little, since two proofs need not share a signer. Suppose two honest nodes finalise different blocks
on one parent, both of one day and election. If each proof has an honest signer, the inner protocol ordered both, and
its forensics convict more than f seats of that day (3). If a proof has none, its signers signed a block that was never
ordered. That is provable only if they also signed the other block (1); otherwise the signers of one of the proofs are
suspected, and none is convicted.

If the blocks are of different days, one node's snail chain ended the earlier day with the common parent. If it did so
by a signed end, that entry contradicts the parent's header, which convicts more than f seats (2). If it did so by
force, all members may be honest: an assumption about the snail chain failed (`snail_watch`), or the code accepted a
block that no longer counted. Signatures carry no time, so signing after the cut cannot be proved.

Once honest nodes disagree about the *stable* (deep) snail blocks, signatures prove nothing: a committee may honestly
begin one day on two blocks. So messages are recorded only after all honest nodes were seen to agree on those blocks.
"""

from typing import Any

from raclette.chain.genesis import Genesis
from raclette.chain.header import Header
from raclette.engine.contract import Engine
from raclette.node.wire import ConsensusMessage
from raclette.primitives.errors import DecodeError
from raclette.protocols import find_protocol
from raclette.protocols.hybrid.committee_schedule import Entry
from raclette.protocols.hybrid.engine import HybridEngine
from raclette.protocols.hybrid.evidence import check_evidence, decode_inner
from raclette.protocols.hybrid.lab.reference import Committee, day_number
from raclette.protocols.hybrid.lab.snail_watch import SnailWatch
from raclette.protocols.hybrid.messages import Daily, DailyBlock, Logged, Signed, SnailBlock, SnailBlocks
from raclette.protocols.hybrid.parameters import Parameters
from raclette.protocols.hybrid.records import Proof, decode_proof, decode_records
from raclette.protocols.parameters import parse_parameters
from raclette.sim.checkers.forensics import Forensics
from raclette.sim.checkers.fork import Fork, Reading
from raclette.sim.harness.seats import faults_of, weigh


class HybridForensics:
    """Collector of a run's signatures; implements `Forensics` and `Attending` of `sim.checkers.forensics`.

    The simulator passes in what honest nodes receive (`hear`) and finalise (`certified`), with verified signatures.
    From time to time it calls `attend` for each running honest node, and then `looked` to say that all were inspected.
    After a fork it reports `culprits` and `remark`, and a violation if `lacking` is not empty.
    """

    def __init__(self, genesis: Genesis) -> None:
        """Raise ConfigError for invalid parameters."""
        self._chain_id = genesis.chain_id
        parameters = parse_parameters(Parameters, genesis.protocol_parameters)
        # `snail.broken` describes a disagreement about stable snail blocks, and is empty while there is none.
        # `snail.days` has the committees by election. A day's `snail_hash` is its election.
        self.snail = SnailWatch(parameters)
        self._inner_forensics = find_protocol(parameters.inner).lab("forensics")  # a module, or None
        # Election -> the inner protocol's own collector (its *judge*), once an honest node has run that committee.
        self._inner: dict[bytes, Forensics] = {}
        # (election, log height, member) -> the entries that it signed there, as an ordered set.
        self._entries: dict[tuple[bytes, int, bytes], dict[Entry, None]] = {}
        # Log block's hash -> (the day that ordered it, the election in charge of the next block), from its header.
        self._marks: dict[bytes, tuple[int, bytes]] = {}
        # Log height -> the entries that are final there at honest nodes -> their signers.
        # One height's value is called `finals` below; it has several entries after a fork.
        self._final: dict[int, dict[Entry, set[bytes]]] = {}
        self._recorded: set[bytes] = set()  # certificates, and hashes of snail blocks, that are already recorded
        # The messages since the last call of `looked`.
        self._waiting: list[ConsensusMessage] = []
        # None until the log forks. Then `snail.broken` as of that moment, so "" if the snail chain was sound: a later
        # failure cannot explain the fork.
        self._broken_assumption: str | None = None

    # --- recording ----------------------------------------------------------------------------------------------------

    def attend(self, index: int, engine: Engine) -> None:
        """Inspect an honest node's snail chain and current committee."""
        if not isinstance(engine, HybridEngine):
            return
        self.snail.sample(index, engine)
        run = engine.run  # the day whose inner engine this node is running, if any
        if run is not None and run.day.snail_hash not in self._inner and self._inner_forensics is not None:
            self._inner[run.day.snail_hash] = self._inner_forensics.make_inner_judge(run.engine)

    def hear(self, content: Any) -> None:
        """Queue a consensus message until `looked` can tell whether it counts. Other traffic is ignored."""
        if isinstance(content, ConsensusMessage) and not self.snail.broken:
            self._waiting.append(content)

    def looked(self, *, forked: bool) -> None:
        """Record the queued messages unless stable snail blocks conflict. `forked` says whether the log has forked."""
        queued, self._waiting = self._waiting, []
        if forked and self._broken_assumption is None:
            self._broken_assumption = self.snail.broken
        if not self.snail.broken:
            for content in queued:
                self._record_message(content)

    def _record_message(self, content: ConsensusMessage) -> None:
        message = content.message
        if isinstance(message, Daily | DailyBlock):  # wrappers of the inner protocol's messages
            inner = self._inner.get(message.election)
            if inner is not None and message.inner is not None:
                inner.hear(content._replace(message=message.inner))
            if isinstance(message, DailyBlock):
                self._record_header(message.header)
        elif isinstance(message, Signed):  # one member's signature of an entry
            self._record_entry(message.entry, message.signer)
        elif isinstance(message, Logged):  # a log block with its proof
            self._record_header(message.header)
            if message.certificate not in self._recorded:
                self._recorded.add(message.certificate)
                self._record_proof(decode_proof(message.certificate))
        elif isinstance(message, SnailBlock):
            self._record_snail_block(message.block.hash, message.block.transactions)
        elif isinstance(message, SnailBlocks):
            for block in message.blocks:
                self._record_snail_block(block.hash, block.transactions)

    def certified(self, header: Header, certificate: bytes) -> None:
        """Record that an honest node finalised this log block; its signatures are evidence unless `snail.broken`."""
        try:
            proof = decode_proof(certificate)
        except DecodeError:
            return  # another checker reports invalid certificates
        self._record_header(header)
        self._final.setdefault(header.number, {}).setdefault(proof.entry, set()).update(proof.nodes)
        if not self.snail.broken:
            self._record_proof(proof)

    def _record_proof(self, proof: Proof) -> None:
        for node_id in proof.nodes:
            self._record_entry(proof.entry, node_id)

    def _record_snail_block(self, block_hash: bytes, records: tuple[bytes, ...]) -> None:
        """Record the proof of a log entry, if the snail block's body (`records`) has one."""
        if block_hash in self._recorded:
            return
        self._recorded.add(block_hash)
        proof = decode_records(self._chain_id, records).proof
        if proof is not None:
            self._record_proof(proof)

    def _record_entry(self, entry: Entry, node_id: bytes) -> None:
        self._entries.setdefault((entry.election, entry.number, node_id), {})[entry] = None

    def _record_header(self, header: Header) -> None:
        next_election = header.mix_hash  # log headers use the field for this
        self._marks[header.hash] = (day_number(header), next_election)

    # --- verdicts -----------------------------------------------------------------------------------------------------

    def convict(self, evidence: bytes) -> tuple[Reading, ...]:
        """Check two conflicting entries, or inner evidence. Raises DecodeError.

        Each returned `Reading` is a set of one member's signatures, which convict it if all are valid.
        """
        try:
            election, inner = decode_inner(evidence)
        except DecodeError:  # not inner evidence, so it must be two entries
            return (check_evidence(self._chain_id, evidence),)
        judge = self._inner.get(election)
        if judge is None:
            raise DecodeError("evidence", f"no honest node ran an inner engine for election {election.hex()[:16]}")
        return judge.convict(inner)

    def culprits(self) -> dict[bytes, str]:
        """Return each convicted member's node id with its offence, by the three kinds of evidence listed above."""
        guilty: dict[bytes, str] = {}
        for offences in self._offences_by_election().values():
            for node_id, offence in offences.items():
                guilty.setdefault(node_id, offence)
        return {node_id: guilty[node_id] for node_id in sorted(guilty)}

    def _offences_by_election(self) -> dict[bytes, dict[bytes, str]]:
        """Return the offences by election and node id."""
        offences: dict[bytes, dict[bytes, str]] = {}
        for (election, number, node_id), entries in self._entries.items():
            day = next(iter(entries)).day
            if len(entries) > 1:
                offence = f"two entries for block {number} of day {day}"
            elif any(self._contradicts_header(entry) for entry in entries):
                offence = f"an entry that belies block {number} of day {day}"
            else:
                continue
            offences.setdefault(election, {})[node_id] = offence
        for election, inner in self._inner.items():
            committee = self.snail.days.get(election)
            name = f"day {committee.number}" if committee is not None else "a day"
            for node_id, offence in inner.culprits().items():
                offences.setdefault(election, {}).setdefault(node_id, f"{offence}, of {name}")
        return offences

    def _contradicts_header(self, entry: Entry) -> bool:
        """Return whether the entry contradicts its block, if that is known (evidence of kind 2 above)."""
        mark = self._marks.get(entry.block_hash)
        if mark is None:
            return False
        ordering_day, next_election = mark
        # A block ends its day exactly if it puts another election in charge of the next block.
        return entry.day != ordering_day or entry.ends != (next_election != entry.election)

    def lacking(self, fork: Fork) -> str:
        """Return the end of the violation "expected proof ...", or "" if no proof is missing or can be expected.

        The cases are those of the module docstring; `remark` must tell the same ones apart.
        """
        finals = self._final.get(fork.height, {})
        if self._convicts_enough(finals) or self._broken_assumption:
            return ""
        if self._count_days(finals) > 1:
            # `late` describes each block that an honest node finalised although its day was cut, which is a bug.
            late = [self.snail.late[entry.block_hash] for entry in finals if entry.block_hash in self.snail.late]
            return f"against any member, and {late[0]}" if late else ""
        if not _each_proof_has_honest_signer(finals, fork):
            # One proof has only Byzantine signers, who need not have signed anything contradictory.
            return ""
        # All entries are of one election here, so there is one committee, or none if it is unknown.
        seats = min((len(day.seats) for day in self._committees_of(finals)), default=0)
        return f"against the owners of {faults_of(seats) + 1} seats of its day"

    def remark(self, fork: Fork) -> str:
        """Explain a fork that convicts too few members; empty if there is nothing to add."""
        finals = self._final.get(fork.height, {})
        if self._convicts_enough(finals):
            return ""
        if self._broken_assumption:
            return f"all members may be honest, since an assumption of the protocol failed: {self._broken_assumption}"
        if self._count_days(finals) > 1:
            return (
                "all members may be honest, since an assumption of the protocol failed: a published block was not "
                "recorded in time, and its day was closed by force below it"
            )
        if _each_proof_has_honest_signer(finals, fork):
            return ""  # nothing excuses the missing evidence, which `lacking` reports
        return "all signers of one of its blocks are suspected, without proof, of signing an unordered block"

    def _convicts_enough(self, finals: dict[Entry, set[bytes]]) -> bool:
        """Return whether more than f seats of one of these days are convicted."""
        offences = self._offences_by_election()
        # `weigh` sums the seats of the convicted members, and `faults_of` gives f for a number of seats.
        return any(
            weigh(day.weights, offences.get(day.snail_hash, {})) > faults_of(len(day.seats))
            for day in self._committees_of(finals)
        )

    def _committees_of(self, finals: dict[Entry, set[bytes]]) -> list[Committee]:
        """Return the committees of these entries, as far as their elections were stable at an honest node."""
        days = self.snail.days
        return [days[election] for election in dict.fromkeys(entry.election for entry in finals) if election in days]

    def _count_days(self, finals: dict[Entry, set[bytes]]) -> int:
        """Count the committees behind these entries; two elections for one day number count as two."""
        return len({entry.election for entry in finals})


def _each_proof_has_honest_signer(finals: dict[Entry, set[bytes]], fork: Fork) -> bool:
    return all(fork.honest & signers for signers in finals.values())  # both are sets of node ids


# The simulator looks this name up in each protocol's `lab.forensics`.
make_judge = HybridForensics
